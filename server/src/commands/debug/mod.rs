//! DEBUG: subcommands for tests and developers, refused unless `enable-debug-command` allows them.
//!
//! To clients it is a single command: COMMAND does not list the subcommands, and INFO counts them as DEBUG. Subcommands that
//! inspect data or need no core are defined in the engine.

mod append_only;
mod bus;
mod crashes;

mod reload;
mod replies;
mod sleep;
mod switches;
mod tables;

use crate::commands::call::Handler;
use engine::command::head::{Head, Known, Route};
use engine::command::row::container;
use engine::command::spec::{Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::session::debug::{self, FLAGS, row};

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
        SUBCOMMANDS,
    )
};

const SUBCOMMANDS: &[&Command] = &[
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
        Head::server("clusterlink", Route::Local).with(Traits::AWAITS_LOCKS),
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
    &debug::DICT_RESIZING,
    &row(
        Head::server("drop-cluster-packet-filter", Route::Local).with(Traits::AWAITS_LOCKS),
        &Handler(bus::ignore_messages),
        3,
        "Ignores one type of messages on the cluster bus",
    ),
    &debug::ERROR,
    &row(
        Head::server("fail-snapshot", Route::Local),
        &Handler(reload::fail_snapshot),
        2,
        "Fails the running snapshot, as a disk error would",
    ),
    &debug::HELP,
    &row(
        Head::server("htstats", Route::Local),
        &Handler(tables::table_stats),
        3,
        "Returns statistics of the tables of a database",
    ),
    &row(
        Head::server("loadaof", Route::Local).with(Traits::AWAITS_LOCKS),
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
    &debug::PROTOCOL,
    &row(
        Head::server("quicklist-packed-threshold", Route::Local),
        &Handler(switches::packed_threshold),
        3,
        "Sets the size from which a list element gets a node of its own",
    ),
    &Command {
        arity: Arity::AtLeast(2),
        ..row(
            Head::server("reload", Route::Local).with(Traits::AWAITS_LOCKS),
            &Handler(reload::reload),
            2,
            "Saves all data and loads it again",
        )
    },
    &debug::REPLYBUFFER,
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
        Head::server("sleep", Route::Local),
        &Handler(sleep::sleep),
        3,
        "Blocks the whole server for some seconds",
    ),
    &sleep::ON_SHARDS,
];
