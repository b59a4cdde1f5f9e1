//! LATENCY: reports latency events and the durations of commands.

mod doctor;
mod graph;
mod histogram;
mod history;

use crate::commands::{OnRecords, OnReport};
use crate::info::section::Detail;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::help::{Help, session_help_row};
use engine::command::row::container;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, SessionHandler};

/// Tips of subcommands that a cluster client sends to all nodes.
const OF_ALL_NODES: &[&str] = &[
    "nondeterministic_output",
    "request_policy:all_nodes",
    "response_policy:special",
];

const fn row(
    head: Head,
    handler: &'static dyn SessionHandler,
    arity: Arity,
    docs: Docs,
) -> Command {
    let flags = Flags::ADMIN
        .union(Flags::NOSCRIPT)
        .union(Flags::LOADING)
        .union(Flags::STALE);
    Command {
        tips: OF_ALL_NODES,
        ..engine::command::row::row(head, handler, arity, flags, docs)
    }
}

const fn docs(since: &'static str, complexity: &'static str, summary: &'static str) -> Docs {
    Docs::new("server", since, complexity, summary)
}

const EVENT: Argument = Argument::new("event", ArgumentKind::String);

/// LATENCY
pub const LATENCY: Command = container(
    Head::server("latency", Route::Local),
    docs(
        "2.8.13",
        "Depends on the subcommand",
        "Reports latency events and the latency of commands",
    ),
    &[
        &DOCTOR, &GRAPH, &HELP, &HISTOGRAM, &HISTORY, &LATEST, &RESET,
    ],
);
const DOCTOR: Command = row(
    Head::server("doctor", Route::Local),
    &OnRecords(doctor::doctor),
    Arity::Exactly(2),
    docs(
        "2.8.13",
        "O(1)",
        "Reports latency problems with possible causes",
    ),
);
const GRAPH: Command = row(
    Head::server("graph", Route::Local),
    &OnRecords(history::graph),
    Arity::Exactly(3),
    docs("2.8.13", "O(1)", "Draws the latency of an event over time").arguments(&[EVENT]),
);
const HELP: Command = session_help_row(
    "server",
    "2.8.13",
    &Help(&[
        "DOCTOR",
        "    Explains in words what took long.",
        "GRAPH <event>",
        "    Draws how long an event took, each time.",
        "HISTORY <event>",
        "    Lists Unix times and milliseconds of an event.",
        "LATEST",
        "    Shows name, Unix time, last and longest milliseconds of each event.",
        "RESET [<event> ...]",
        "    Forgets these events, or all.",
        "HISTOGRAM [COMMAND ...]",
        "    Counts runs of these commands, or of all, by microseconds: each number holds those before it.",
    ]),
);
const HISTOGRAM: Command = row(
    Head::server("histogram", Route::Local),
    &OnReport {
        detail: Detail::Commands,
        write: histogram::histogram,
    },
    Arity::AtLeast(2),
    docs(
        "7.0.0",
        "O(N) for N commands reported",
        "Returns the distribution of latencies of commands",
    )
    .arguments(&[Argument::new("command", ArgumentKind::String)
        .optional()
        .multiple()]),
);
const HISTORY: Command = row(
    Head::server("history", Route::Local),
    &OnRecords(history::history),
    Arity::Exactly(3),
    docs("2.8.13", "O(1)", "Lists the recorded latencies of an event").arguments(&[EVENT]),
);
const LATEST: Command = row(
    Head::server("latest", Route::Local),
    &OnRecords(history::latest),
    Arity::Exactly(2),
    docs("2.8.13", "O(1)", "Returns the latest latency of each event"),
);
const RESET: Command = Command {
    tips: &["request_policy:all_nodes", "response_policy:agg_sum"],
    ..row(
        Head::server("reset", Route::Local),
        &OnRecords(history::reset),
        Arity::AtLeast(2),
        docs("2.8.13", "O(1)", "Deletes recorded latency events")
            .arguments(&[EVENT.optional().multiple()]),
    )
};
