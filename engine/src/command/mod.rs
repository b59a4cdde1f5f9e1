//! Commands as data: each has a row beside its handler. COMMAND, ACL categories, key extraction, arity and all checks before
//! execution use that row.

pub mod blocking_kind;
pub mod bounded_number;
pub mod common_arguments;
pub mod cursor;
pub mod error;
pub mod execute;
pub mod flags;
pub mod head;
pub mod help;
pub mod id;
pub mod key_arguments;
pub mod keys;
pub mod listing;
pub mod long_double;
pub mod look;
pub mod missing;
pub mod name;
pub mod number;
pub mod payload;
pub mod relation;
pub mod route;
pub mod row;
pub mod scan_options;
pub mod spec;
pub mod steps;
pub mod syntax;
pub mod table;
pub mod task;
pub mod timeout;
pub mod traits;
pub mod value_use;
pub mod waits;

pub use crate::resp::args;
