//! Session commands, and parts of them, that need no core: only their arguments, the command table, or the client's options.
//!
//! The server lists these rows among its own, and runs them like any other session command.

pub mod built_in;
pub mod client;
pub mod command;
pub mod debug;
pub mod hello;
pub mod module;

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::spec::{HandlerKind, SessionHandler};
use crate::resp::reply::ReplyWriter;

/// Result of a handler that has written its reply, unless it fails.
pub type Done = Result<(), CommandError>;

/// Handler that needs nothing but its arguments, as its row names it: `Run::Session(&Stateless(count))`.
pub struct Stateless(pub fn(&Args<'_>, &mut ReplyWriter<'_>) -> Done);

impl SessionHandler for Stateless {
    fn kind(&self) -> HandlerKind {
        HandlerKind::Stateless
    }
}
