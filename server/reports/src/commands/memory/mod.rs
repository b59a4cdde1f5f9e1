//! MEMORY: reports and manages memory. MEMORY USAGE is among the commands on data, as it inspects a key.

mod doctor;
mod stats;

use crate::commands::{OF_ALL_SHARDS, OnRecords, OnReport, RecordsCall};
use crate::info::section::Detail;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::help::{Help, session_help_row};
use engine::command::row::container;
use engine::command::spec::{Arity, Command, Docs, SessionHandler};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;
use runtime::allocator;

const SUBCOMMANDS: &[&Command] = &[&DOCTOR, &HELP, &MALLOC_STATS, &PURGE, &STATS];

const fn row(
    head: Head,
    handler: &'static dyn SessionHandler,
    tips: &'static [&'static str],
    docs: Docs,
) -> Command {
    Command {
        tips,
        ..engine::command::row::row(head, handler, Arity::Exactly(2), Flags::empty(), docs)
    }
}

/// MEMORY
pub const MEMORY: Command = container(
    Head::server("memory", Route::Local),
    Docs::new(
        "server",
        "4.0.0",
        "Depends on the subcommand",
        "Reports and manages the use of memory",
    ),
    SUBCOMMANDS,
);
const DOCTOR: Command = row(
    Head::server("doctor", Route::Local),
    &OnReport {
        detail: Detail::Totals,
        write: doctor::doctor,
    },
    OF_ALL_SHARDS,
    Docs::new(
        "server",
        "4.0.0",
        "O(1)",
        "Reports memory problems with advice",
    ),
);
const HELP: Command = session_help_row(
    "server",
    "4.0.0",
    &Help(&[
        "DOCTOR",
        "    Looks for problems with memory and names them.",
        "MALLOC-STATS",
        "    Shows the allocator's own report.",
        "PURGE",
        "    Returns unused memory to the system.",
        "STATS",
        "    Shows what takes how much memory.",
        "USAGE <key> [SAMPLES <count>]",
        "    Tells the bytes that a key takes with its value. Nothing is estimated, so samples change nothing.",
    ]),
);
const MALLOC_STATS: Command = row(
    Head::server("malloc-stats", Route::Local),
    &OnRecords(malloc_stats),
    OF_ALL_SHARDS,
    Docs::new(
        "server",
        "4.0.0",
        "Depends on how much memory is allocated",
        "Returns the statistics of the memory allocator",
    ),
);
const PURGE: Command = row(
    Head::server("purge", Route::Local),
    &OnRecords(purge),
    &["request_policy:all_shards", "response_policy:all_succeeded"],
    Docs::new(
        "server",
        "4.0.0",
        "Depends on how much memory is unused",
        "Returns unused memory to the operating system",
    ),
);
const STATS: Command = row(
    Head::server("stats", Route::Local),
    &OnReport {
        detail: Detail::Totals,
        write: stats::stats,
    },
    OF_ALL_SHARDS,
    Docs::new(
        "server",
        "4.0.0",
        "O(1)",
        "Returns how much memory each part of the server uses",
    ),
);

/// All cores share one allocator, so no other core has to be asked.
fn malloc_stats(_: &RecordsCall<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.verbatim("txt", &allocator::report());
    Ok(())
}

fn purge(call: &RecordsCall<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    allocator::purge();
    call.records.memory.forget_sample();
    reply.ok();
    Ok(())
}
