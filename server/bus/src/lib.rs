//! The thread of the cluster bus, and nodes.conf.
