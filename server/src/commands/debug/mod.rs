//! DEBUG: subcommands for tests and developers, refused unless `enable-debug-command` allows them.
//!
//! To clients it is a single command: COMMAND does not list the subcommands, and INFO counts them as DEBUG. Subcommands that
//! inspect data are defined in the engine.

mod append_only;
mod bus;
mod crashes;
mod protocol;
mod reload;
mod replies;
pub(crate) mod sleep;
mod switches;
mod tables;

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Route};
use engine::command::help::help;
use engine::command::spec::{Arity, Command, Docs};
use engine::commands::keyspace_admin::DEBUG_ROWS;
use engine::resp::reply::ReplyWriter;

use super::row::{container, joined};
use crate::commands::call::{Answered, Call, Handler};

const FLAGS: Flags = Flags::ADMIN
    .union(Flags::NOSCRIPT)
    .union(Flags::LOADING)
    .union(Flags::STALE)
    .union(Flags::PROTECTED);

const fn row(
    head: Head,
    handler: &'static Handler,
    words: usize,
    summary: &'static str,
) -> Command {
    let docs = Docs::new("server", "1.0.0", "O(1)", summary);
    let flags = FLAGS.union(Flags::UNLISTED);
    super::row::row(head, handler, Arity::Exactly(words), flags, docs)
}

pub(super) const DEBUG: Command = Command {
    flags: FLAGS,
    ..container(
        Head::server("debug", Route::Local).known_as(Known::Debug),
        Docs::new(
            "server",
            "1.0.0",
            "Depends on the subcommand",
            "Contains commands for tests and debugging",
        )
        .internal(),
        &SUBCOMMANDS,
    )
};

const OWN: &[&Command] = &[
    &row(
        Head::server("aof-flush-sleep", Route::Local),
        &Handler(append_only::flush_sleep),
        3,
        "Delays every write to the append-only file",
    ),
    &row(
        Head::server("change-repl-id", Route::Local),
        &Handler(switches::change_replication_id),
        2,
        "Starts a new replication history with a new id",
    ),
    &row(
        Head::server("clusterlink", Route::Local),
        &Handler(bus::close_links),
        5,
        "Closes links of the cluster bus",
    ),
    &row(
        Head::server("config-rewrite-force-all", Route::Local),
        &Handler(switches::rewrite_everything),
        2,
        "Writes all parameters to the configuration file",
    ),
    &row(
        Head::server("dict-resizing", Route::Local),
        &Handler(switches::accept),
        3,
        "Accepts the switch, which has no effect",
    ),
    &row(
        Head::server("drop-cluster-packet-filter", Route::Local),
        &Handler(bus::ignore_messages),
        3,
        "Ignores one type of messages on the cluster bus",
    ),
    &row(
        Head::server("error", Route::Local),
        &Handler(replies::error),
        3,
        "Replies with the given error",
    ),
    &row(
        Head::server("fail-snapshot", Route::Local),
        &Handler(reload::fail_snapshot),
        2,
        "Fails the running snapshot, as a disk error would",
    ),
    &row(
        Head::server("help", Route::Local),
        &Handler(show_help),
        2,
        "Lists the subcommands",
    ),
    &row(
        Head::server("htstats", Route::Local),
        &Handler(tables::table_stats),
        3,
        "Returns statistics of the tables of a database",
    ),
    &row(
        Head::server("loadaof", Route::Local),
        &Handler(append_only::load),
        2,
        "Replaces all data with that of the append-only file",
    ),
    &row(
        Head::server("log", Route::Local),
        &Handler(replies::log),
        3,
        "Writes a line to the log",
    ),
    &row(
        Head::server("panic", Route::Local),
        &Handler(crashes::panic),
        2,
        "Crashes the server with a panic",
    ),
    &row(
        Head::server("pause-cron", Route::Local),
        &Handler(switches::pause_cron),
        3,
        "Pauses periodic work, or resumes it",
    ),
    &row(
        Head::server("protocol", Route::Local),
        &Handler(protocol::protocol),
        3,
        "Replies with an example of a protocol type",
    ),
    &row(
        Head::server("quicklist-packed-threshold", Route::Local),
        &Handler(switches::packed_threshold),
        3,
        "Sets the size from which a list element gets a node of its own",
    ),
    &Command {
        arity: Arity::AtLeast(2),
        ..row(
            Head::server("reload", Route::Local),
            &Handler(reload::reload),
            2,
            "Saves all data and loads it again",
        )
    },
    &row(
        Head::server("replybuffer", Route::Local),
        &Handler(switches::reply_buffer),
        4,
        "Has no effect, as reply buffers are not resized periodically",
    ),
    &Command {
        arity: Arity::AtLeast(3),
        ..row(
            Head::server("replicate", Route::Local),
            &Handler(replies::replicate),
            3,
            "Puts a command into the replication stream",
        )
    },
    &row(
        Head::server("segfault", Route::Local),
        &Handler(crashes::fault),
        2,
        "Crashes the server with a segmentation fault",
    ),
    &row(
        Head::server("set-disable-deny-scripts", Route::Local),
        &Handler(switches::allow_in_scripts),
        3,
        "Allows scripts to call commands that are refused in scripts",
    ),
    &row(
        Head::server("set-skip-checksum-validation", Route::Local),
        &Handler(switches::skip_checksums),
        3,
        "Chooses whether RESTORE checks checksums",
    ),
    &row(
        Head::server("sleep", Route::Local).known_as(Known::DebugSleep),
        &Handler(sleep::sleep),
        3,
        "Blocks the whole server for some seconds",
    ),
    &sleep::ON_SHARDS,
];
const SUBCOMMANDS: [&Command; OWN.len() + DEBUG_ROWS.len()] = joined(OWN, DEBUG_ROWS);

type Done = Result<Answered, CommandError>;

fn show_help(_: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    help(
        "DEBUG",
        &[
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
        ],
        reply,
    );
    Ok(Answered::Now)
}
