//! SCRIPT DEBUG and SCRIPT HELP.

use super::row;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::help::{help, help_row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::{Done, Stateless};

/// SCRIPT DEBUG <YES | SYNC | NO>
pub const DEBUG: Command = row(
    Head::server("debug", Route::Local),
    &Stateless(debug),
    Arity::Exactly(3),
    Flags::NOSCRIPT,
    Docs::new(
        "scripting",
        "3.2.0",
        "O(1)",
        "Sets the debug mode for scripts",
    )
    .arguments(&[Argument::new(
        "mode",
        ArgumentKind::OneOf(&[
            Argument::word("yes", "YES"),
            Argument::word("sync", "SYNC"),
            Argument::word("no", "NO"),
        ]),
    )]),
);

fn debug(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if !args.is(2, "no") {
        return Err(CommandError::new(
            "ERR the script debugger is not part of this server",
        ));
    }
    reply.ok();
    Ok(())
}

/// SCRIPT HELP
pub const HELP: Command = help_row("scripting", "5.0.0", Acl::SCRIPTING, |_, _, reply| {
    help("SCRIPT", LINES, reply);
    Ok(())
});

const LINES: &[&str] = &[
    "DEBUG (YES|SYNC|NO)",
    "    Debugs scripts from now on, or not.",
    "EXISTS <sha1> [<sha1> ...]",
    "    Tells which of these scripts are known.",
    "FLUSH [ASYNC|SYNC]",
    "    Forgets all scripts.",
    "KILL",
    "    Ends the script that runs, unless it has written.",
    "UNDO",
    "    Ends the script that runs, and undoes its writes.",
    "LOAD <script>",
    "    Keeps a script for those who name it.",
    "SHOW <sha1>",
    "    Returns the source of a script.",
];
