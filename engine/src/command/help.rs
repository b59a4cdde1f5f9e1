//! HELP subcommands: a heading, then each subcommand with its arguments, and below it an indented description.

use super::flags::{Acl, Flags};
use super::head::{Head, Route};
use super::spec::{Arity, Command, Docs, Handler, HandlerKind, Run, SessionHandler};
use crate::resp::reply::ReplyWriter;

/// Command row for a container's HELP, with the container's group, its first version and its ACL category. `handler` calls
/// [`help`].
pub const fn help_row(
    group: &'static str,
    since: &'static str,
    acl: Acl,
    handler: Handler,
) -> Command {
    Command {
        head: Head::server("help", Route::Local),
        arity: Arity::Exactly(2),
        flags: Flags::LOADING.union(Flags::STALE),
        acl,
        keys: &[],
        tips: &[],
        docs: Docs::new(group, since, "O(1)", "Lists the subcommands"),
        run: Run::OneShard(handler),
        subcommands: &[],
    }
}

/// The lines of a HELP subcommand for [`help`], which take the place of a handler in the row of a session command.
pub struct Help(pub &'static [&'static str]);

impl SessionHandler for Help {
    fn kind(&self) -> HandlerKind {
        HandlerKind::Help
    }
}

/// As [`help_row`] without a category, for a HELP that runs as a session command.
pub const fn session_help_row(
    group: &'static str,
    since: &'static str,
    help: &'static Help,
) -> Command {
    Command {
        run: Run::Session(help),
        ..help_row(group, since, Acl::empty(), |_, _, _| Ok(()))
    }
}

/// Writes the help of `container`: one status reply for each of `lines`, then HELP itself as the last subcommand. Lines with a
/// description begin with four blanks.
pub fn help(container: &str, lines: &[&str], reply: &mut ReplyWriter<'_>) {
    reply.array(lines.len() + 3);
    reply.simple(&format!(
        "{container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"
    ));
    for line in lines.iter().chain(&["HELP", "    Prints this help."]) {
        reply.simple(line);
    }
}
