//! Tests of other crates' code that need the rows of the server's own commands.

mod command;
mod permissions;
mod secrets;
