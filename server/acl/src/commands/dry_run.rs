//! ACL DRYRUN: checks whether a user may run a command, without running it.

use super::{ADMIN, AclCall, OnUsers};
use crate::check::may_run;
use crate::command_rules::as_clients_know_it;
use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::head::{Head, Route};
use engine::command::listing::reads_subcommands;
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::table::{CommandId, table};
use engine::command::traits::Secrets;
use engine::resp::reply::ReplyWriter;
use engine::session::Done;

/// ACL DRYRUN name command [arg ..]
pub const DRYRUN: Command = row(
    Head::server("dryrun", Route::Local).secrets(Secrets::InCommand(3)),
    &OnUsers(dry_run),
    Arity::AtLeast(4),
    ADMIN,
    Docs::new(
        "server",
        "7.0.0",
        "O(1).",
        "Checks whether a user may run a command, without running it",
    )
    .arguments(&[
        Argument::new("username", ArgumentKind::String),
        Argument::new("command", ArgumentKind::String),
        Argument::new("arg", ArgumentKind::String)
            .optional()
            .multiple(),
    ]),
);

fn dry_run(call: &AclCall<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let user = call.users.find(args.at(2)).ok_or_else(|| {
        CommandError::with(format!("ERR User '{}' not found", printed(args.at(2))))
    })?;
    let words = args.skip(3);
    let command = named(&words).ok_or_else(|| {
        CommandError::with(format!("ERR Command '{}' not found", printed(words.at(0))))
    })?;
    if !table().row(command).arity.admits(words.len()) {
        return Err(CommandError::arity(table().full_name(command)));
    }
    match may_run(user, call.db, command, &words) {
        Ok(()) => reply.ok(),
        Err(denial) => reply.bulk(denial.message(user, command, &words).as_bytes()),
    }
    Ok(())
}

/// Finds the command. A container that parses its subcommands itself, such as DEBUG, is found with any subcommand.
fn named(words: &Args<'_>) -> Option<CommandId> {
    let top = || table().top(words.at(0));
    table()
        .find_command(words)
        .map(as_clients_know_it)
        .or_else(|| top().filter(|top| reads_subcommands(*top)))
}
