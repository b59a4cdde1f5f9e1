//! A Sentinel's files, scripts and child process.
