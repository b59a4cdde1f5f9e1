//! The start of Darter's process: logging, crash reports, signals, PID file and limits.
