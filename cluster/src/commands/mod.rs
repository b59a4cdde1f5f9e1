//! Arguments and replies of CLUSTER and its relatives. Their rows and handlers are in the server.

pub mod question;
