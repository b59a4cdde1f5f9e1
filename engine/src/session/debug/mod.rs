//! The subcommands of DEBUG that only reply, and the form of all its rows.

mod protocol;

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::command::head::{Head, Route};
use crate::command::help::Help;
use crate::command::number::integer;
use crate::command::spec::{Arity, Command, Docs, SessionHandler};
use crate::resp::reply::ReplyWriter;
use crate::session::{Done, Stateless};

/// Flags of DEBUG.
pub const FLAGS: Flags = Flags::ADMIN
    .union(Flags::NOSCRIPT)
    .union(Flags::LOADING)
    .union(Flags::STALE)
    .union(Flags::PROTECTED);

/// Creates the row of a subcommand with this number of words.
pub const fn row(
    head: Head,
    handler: &'static dyn SessionHandler,
    words: usize,
    summary: &'static str,
) -> Command {
    let docs = Docs::new("server", "1.0.0", "O(1)", summary);
    let flags = FLAGS.union(Flags::UNLISTED);
    crate::command::row::row(head, handler, Arity::Exactly(words), flags, docs)
}

/// DEBUG DICT-RESIZING
pub const DICT_RESIZING: Command = row(
    Head::server("dict-resizing", Route::Local),
    &Stateless(accept),
    3,
    "Accepts the switch, which has no effect",
);

/// DEBUG ERROR
pub const ERROR: Command = row(
    Head::server("error", Route::Local),
    &Stateless(error),
    3,
    "Replies with the given error",
);

/// DEBUG HELP
pub const HELP: Command = row(
    Head::server("help", Route::Local),
    &Help(&[
        "AOF-FLUSH-SLEEP <microseconds>",
        "    Makes every write to the append-only file wait so long.",
        "CHANGE-REPL-ID",
        "    Begins a new history of replication. Only for tests.",
        "CLUSTERLINK KILL <TO|FROM|ALL> <node-id>",
        "    Closes the link of the cluster bus to a node, the one from it, or both.",
        "CONFIG-REWRITE-FORCE-ALL",
        "    Like CONFIG REWRITE, with all parameters, also those that have their default.",
        "DICT-RESIZING <0|1>",
        "    Taken for the sake of tests. Tables here grow and shrink as they need.",
        "DIGEST",
        "    Answers with a checksum of all data.",
        "DIGEST-VALUE <key> [<key> ...]",
        "    Answers with a checksum of each value.",
        "DROP-CLUSTER-PACKET-FILTER <type>",
        "    Ignores received messages of this type on the cluster bus; -1 ignores none.",
        "ERROR <message>",
        "    Answers with this error.",
        "FAIL-SNAPSHOT",
        "    Ends the snapshot under way, for whatever it is taken, as if the disk had failed.",
        "HTSTATS <dbid>",
        "    Tells of the tables of a database, core by core.",
        "LISTPACK <key>",
        "    Shows the bytes of a small collection, element by element.",
        "LOADAOF",
        "    Writes what is to be appended, and loads the append-only file in place of what is there.",
        "LOG <message>",
        "    Writes a line to the log.",
        "OBJECT <key>",
        "    Shows the inside of a value.",
        "PANIC",
        "    Ends the process as a mistake in the program does.",
        "PAUSE-CRON <0|1>",
        "    Stops what the cores do without being asked, such as expiring keys, or lets them go on.",
        "POPULATE <count> [<prefix>] [<size>]",
        "    Creates so many strings, named by the prefix (`key`) and a number, of this size.",
        "PROTOCOL <type>",
        "    Answers with an example of a type: string, integer, double, bignum, null, array, set, map,",
        "    attrib, push, verbatim, true, false.",
        "QUICKLIST-PACKED-THRESHOLD <size>",
        "    Gives elements of lists from this size on nodes of their own; 0 for those beyond list-max-listpack-size.",
        "RELOAD [NOSAVE] [NOFLUSH] [MERGE]",
        "    Writes a snapshot and loads it in place of what is there; each word leaves out a step, MERGE replaces keys",
        "    that are there already.",
        "REPLYBUFFER PEAK-RESET-TIME <NEVER|RESET|milliseconds>",
        "REPLYBUFFER RESIZING <0|1>",
        "    Taken for the sake of tests. Reply buffers here go back as soon as they are sent.",
        "REPLICATE <word> [<word> ...]",
        "    Tells replicas this command, whatever it is. Only for tests: their data may not be the same any more.",
        "SEGFAULT",
        "    Ends the process as a fault of the processor does.",
        "SET-ACTIVE-EXPIRE <0|1>",
        "    Says whether expired keys go before anybody asks for them.",
        "SET-DISABLE-DENY-SCRIPTS <0|1>",
        "    Lets scripts call what is denied to them.",
        "SET-SKIP-CHECKSUM-VALIDATION <0|1>",
        "    Lets RESTORE take payloads whatever their checksum.",
        "SLEEP <seconds>",
        "    Stops all cores for some seconds, which may be a fraction.",
        "STRINGMATCH-LEN <pattern> <string>",
        "    Says whether a pattern describes a text.",
        "TRIM-SLOTS <first> <last> [<first> <last> ...]",
        "    Deletes the keys of these ranges of hash slots.",
    ]),
    2,
    "Lists the subcommands",
);

/// DEBUG PROTOCOL
pub const PROTOCOL: Command = row(
    Head::server("protocol", Route::Local),
    &Stateless(protocol::protocol),
    3,
    "Replies with an example of a protocol type",
);

/// DEBUG REPLYBUFFER
pub const REPLYBUFFER: Command = row(
    Head::server("replybuffer", Route::Local),
    &Stateless(reply_buffer),
    4,
    "Has no effect, as reply buffers are not resized periodically",
);

/// DEBUG REPLYBUFFER PEAK-RESET-TIME time | RESIZING flag
fn reply_buffer(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if args.is(2, "peak-reset-time") {
        if !args.is(3, "never") && !args.is(3, "reset") {
            integer(args.at(3))?;
        }
    } else if !args.is(2, "resizing") {
        return Err(CommandError::subcommand_syntax("DEBUG", args.at(1)));
    }
    reply.ok();
    Ok(())
}

/// Accepts a switch that has no effect.
fn accept(_: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.ok();
    Ok(())
}

/// DEBUG ERROR message
fn error(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.error(&String::from_utf8_lossy(args.at(2)));
    Ok(())
}
