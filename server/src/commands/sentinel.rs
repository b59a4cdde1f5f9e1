//! SENTINEL, which only exists in Sentinel mode. The state machine runs all subcommands; these rows describe them.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;

use super::row::{container, row};
use crate::commands::call::{Answered, Call, Handler};

const ADMIN: Flags = Flags::ADMIN
    .union(Flags::SENTINEL)
    .union(Flags::ONLY_SENTINEL);

pub(super) const SENTINEL: Command = Command {
    flags: ADMIN,
    ..container(
        "sentinel",
        Docs::new(
            "sentinel",
            "2.8.4",
            "Depends on the subcommand",
            "Shows and changes the groups that this Sentinel monitors",
        ),
        &[
            &CKQUORUM,
            &CONFIG,
            &DEBUG,
            &FAILOVER,
            &FLUSHCONFIG,
            &GET_MASTER_ADDR_BY_NAME,
            &HELP,
            &INFO_CACHE,
            &IS_MASTER_DOWN_BY_ADDR,
            &MASTER,
            &MASTERS,
            &MONITOR,
            &MYID,
            &PENDING_SCRIPTS,
            &REMOVE,
            &REPLICAS,
            &RESET,
            &SENTINELS,
            &SET,
            &SIMULATE_FAILURE,
            &SLAVES,
            &GET_PRIMARY_ADDR_BY_NAME,
            &IS_PRIMARY_DOWN_BY_ADDR,
            &PRIMARY,
            &PRIMARIES,
        ],
    )
};

/// Row of a subcommand. `arity` counts the words `sentinel` and the name.
const fn sub(
    name: &'static str,
    arity: Arity,
    since: &'static str,
    complexity: &'static str,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Command {
    let docs = Docs::new("sentinel", since, complexity, summary).arguments(arguments);
    row(name, &Handler(ask), arity, ADMIN, docs)
}

/// The same subcommand under the name that Valkey gave it, which lists omit.
const fn alias(name: &'static str, of: Command) -> Command {
    Command {
        name,
        flags: ADMIN.union(Flags::UNLISTED),
        ..of
    }
}

const fn text(name: &'static str) -> Argument {
    Argument::new(name, ArgumentKind::String)
}

const fn number(name: &'static str) -> Argument {
    Argument::new(name, ArgumentKind::Integer)
}

const GROUP: &[Argument] = &[text("master-name")];
const OPTION_AND_VALUE: ArgumentKind = ArgumentKind::Block(&[text("option"), text("value")]);

const CKQUORUM: Command = sub(
    "ckquorum",
    Arity::Exactly(3),
    "2.8.4",
    "O(N) with N Sentinels of the group",
    "Tells if enough Sentinels can be reached to start and to authorize a failover",
    GROUP,
);
const CONFIG: Command = Command {
    docs: Docs::new(
        "sentinel",
        "6.2.0",
        "O(N) with N parameters",
        "Returns or changes parameters of this Sentinel",
    )
    .arguments(&[Argument::new(
        "action",
        ArgumentKind::OneOf(&[
            Argument::new("set", OPTION_AND_VALUE)
                .token("SET")
                .multiple(),
            text("parameter").token("GET").multiple(),
        ]),
    )])
    .history(&[("7.2.0", "Takes several parameters.")]),
    ..sub("config", Arity::AtLeast(4), "", "", "", &[])
};
const DEBUG: Command = sub(
    "debug",
    Arity::AtLeast(2),
    "7.0.0",
    "O(N) with N parameters",
    "Returns or changes the periods and time limits of this Sentinel",
    &[Argument::new("data", OPTION_AND_VALUE)
        .optional()
        .multiple()],
);
const FAILOVER: Command = sub(
    "failover",
    Arity::Exactly(3),
    "2.8.4",
    "O(N) with N replicas",
    "Promotes a replica although the primary works",
    GROUP,
);
const FLUSHCONFIG: Command = sub(
    "flushconfig",
    Arity::Exactly(2),
    "2.8.4",
    "O(N) with N monitored servers",
    "Writes the configuration file with the current state",
    &[],
);
const GET_MASTER_ADDR_BY_NAME: Command = sub(
    "get-master-addr-by-name",
    Arity::Exactly(3),
    "2.8.4",
    "O(1)",
    "Returns the address of a group's primary",
    GROUP,
);
const HELP: Command = Command {
    flags: Flags::LOADING
        .union(Flags::STALE)
        .union(Flags::SENTINEL)
        .union(Flags::ONLY_SENTINEL),
    ..sub(
        "help",
        Arity::Exactly(2),
        "6.2.0",
        "O(1)",
        "Lists the subcommands",
        &[],
    )
};
const INFO_CACHE: Command = sub(
    "info-cache",
    Arity::AtLeast(3),
    "3.2.0",
    "O(N) with N servers",
    "Returns the latest INFO replies of the groups' servers",
    &[text("nodename").multiple()],
);
const IS_MASTER_DOWN_BY_ADDR: Command = sub(
    "is-master-down-by-addr",
    Arity::Exactly(6),
    "2.8.4",
    "O(1)",
    "Tells another Sentinel if this one considers a primary down, and votes for a leader",
    &[
        text("ip"),
        number("port"),
        number("current-epoch"),
        text("runid"),
    ],
);
const MASTER: Command = sub(
    "master",
    Arity::Exactly(3),
    "2.8.4",
    "O(1)",
    "Returns the state of a group's primary",
    GROUP,
);
const MASTERS: Command = sub(
    "masters",
    Arity::Exactly(2),
    "2.8.4",
    "O(N) with N groups",
    "Returns the states of all groups' primaries",
    &[],
);
const MONITOR: Command = sub(
    "monitor",
    Arity::Exactly(6),
    "2.8.4",
    "O(1)",
    "Adds a group",
    &[text("name"), text("ip"), number("port"), number("quorum")],
);
const MYID: Command = sub(
    "myid",
    Arity::Exactly(2),
    "6.2.0",
    "O(1)",
    "Returns the ID of this Sentinel",
    &[],
);
const PENDING_SCRIPTS: Command = sub(
    "pending-scripts",
    Arity::Exactly(2),
    "2.8.4",
    "O(N) with N scripts",
    "Returns the scripts that run or wait",
    &[],
);
const REMOVE: Command = sub(
    "remove",
    Arity::Exactly(3),
    "2.8.4",
    "O(1)",
    "Removes a group",
    GROUP,
);
const REPLICAS: Command = sub(
    "replicas",
    Arity::Exactly(3),
    "5.0.0",
    "O(N) with N replicas",
    "Returns the states of a group's replicas",
    GROUP,
);
const RESET: Command = sub(
    "reset",
    Arity::Exactly(3),
    "2.8.4",
    "O(N) with N groups",
    "Forgets the replicas and the Sentinels of the groups that match a pattern",
    &[Argument::new("pattern", ArgumentKind::Pattern)],
);
const SENTINELS: Command = sub(
    "sentinels",
    Arity::Exactly(3),
    "2.8.4",
    "O(N) with N Sentinels",
    "Returns the states of a group's other Sentinels",
    GROUP,
);
const SET: Command = sub(
    "set",
    Arity::AtLeast(5),
    "2.8.4",
    "O(1)",
    "Changes options of a group",
    &[
        text("master-name"),
        Argument::new("data", OPTION_AND_VALUE).multiple(),
    ],
);
const SIMULATE_FAILURE: Command = sub(
    "simulate-failure",
    Arity::AtLeast(3),
    "3.2.0",
    "O(1)",
    "Ends this Sentinel at a certain step of the next failover, for tests",
    &[Argument::new(
        "mode",
        ArgumentKind::OneOf(&[
            Argument::word("crash-after-election", "CRASH-AFTER-ELECTION"),
            Argument::word("crash-after-promotion", "CRASH-AFTER-PROMOTION"),
            Argument::word("help", "HELP"),
        ]),
    )
    .optional()
    .multiple()],
);
const SLAVES: Command = sub(
    "slaves",
    Arity::Exactly(3),
    "2.8.0",
    "O(N) with N replicas",
    "Returns the states of a group's replicas",
    GROUP,
);
const GET_PRIMARY_ADDR_BY_NAME: Command =
    alias("get-primary-addr-by-name", GET_MASTER_ADDR_BY_NAME);
const IS_PRIMARY_DOWN_BY_ADDR: Command = alias("is-primary-down-by-addr", IS_MASTER_DOWN_BY_ADDR);
const PRIMARY: Command = alias("primary", MASTER);
const PRIMARIES: Command = alias("primaries", MASTERS);

/// Passes the command to the state machine, which replies now or after it has saved its state.
pub(super) fn ask(
    call: &mut Call<'_>,
    args: &Args<'_>,
    _: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let waiting = call.waiting;
    match &mut call.core.sentinel {
        Some(sentinel) => {
            sentinel.ask(waiting, args);
            Ok(Answered::Later)
        }
        // Only a Sentinel has these commands.
        None => Err(CommandError::new("ERR This server is no Sentinel")),
    }
}
