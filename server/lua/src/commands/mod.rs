//! The rows of the commands that run scripts, and the subcommands of SCRIPT and FUNCTION that need no core.

pub mod eval;
pub mod fcall;
pub mod function;
pub mod script;

use engine::command::flags::{Acl, Flags};
use engine::command::head::Head;
use engine::command::spec::{Arity, Command, Docs, SessionHandler};

/// Creates the row of a subcommand of SCRIPT or FUNCTION.
pub const fn row(
    head: Head,
    handler: &'static dyn SessionHandler,
    arity: Arity,
    flags: Flags,
    docs: Docs,
) -> Command {
    Command {
        acl: Acl::SCRIPTING,
        ..engine::command::row::row(head, handler, arity, flags, docs)
    }
}
