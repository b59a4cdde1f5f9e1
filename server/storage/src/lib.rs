//! The threads that write and read Darter's files: AOF, snapshots and the tier.
