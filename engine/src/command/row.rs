//! Table rows of commands that the connection's core runs.

use crate::command::flags::{Acl, Flags};
use crate::command::head::Head;
use crate::command::spec::{Arity, Command, Docs, Run, SessionHandler};

/// Tips of a command that cluster clients send to every node and that has to succeed on all of them.
pub const ON_ALL_NODES: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

/// Creates a row without keys, tips, subcommands and ACL categories other than those derived from its flags.
pub const fn row(
    head: Head,
    handler: &'static dyn SessionHandler,
    arity: Arity,
    flags: Flags,
    docs: Docs,
) -> Command {
    Command {
        run: Run::Session(handler),
        arity,
        flags,
        ..container(head, docs, &[])
    }
}

/// Creates the row of a command that only contains subcommands.
pub const fn container(
    head: Head,
    docs: Docs,
    subcommands: &'static [&'static Command],
) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(2),
        flags: Flags::empty(),
        acl: Acl::empty(),
        keys: &[],
        tips: &[],
        docs,
        run: Run::Container,
        subcommands,
    }
}
