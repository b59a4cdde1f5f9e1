//! SENTINEL, which only exists in Sentinel mode. The state machine runs all subcommands; these rows describe them.

use crate::commands::call::{Answered, Call, Handler};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::{container, row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::{Secrets, Traits};
use engine::resp::reply::ReplyWriter;
use reports::records::secrets::sentinel_option;

const ADMIN: Flags = Flags::ADMIN
    .union(Flags::SENTINEL)
    .union(Flags::ONLY_SENTINEL);

pub(super) const SENTINEL: Command = Command {
    flags: ADMIN,
    ..container(
        Head::server("sentinel", Route::Local),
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
    head: Head,
    arity: Arity,
    since: &'static str,
    complexity: &'static str,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Command {
    let docs = Docs::new("sentinel", since, complexity, summary).arguments(arguments);
    row(head, &Handler(ask), arity, ADMIN, docs)
}

/// The same subcommand under the name that Valkey gave it, which lists omit.
const fn alias(head: Head, of: Command) -> Command {
    Command {
        head,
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
    Head::server("ckquorum", Route::Local),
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
    ..sub(
        Head::server("config", Route::Local).secrets(Secrets::InOptions(3, sentinel_option)),
        Arity::AtLeast(4),
        "",
        "",
        "",
        &[],
    )
};
const DEBUG: Command = sub(
    Head::server("debug", Route::Local),
    Arity::AtLeast(2),
    "7.0.0",
    "O(N) with N parameters",
    "Returns or changes the periods and time limits of this Sentinel",
    &[Argument::new("data", OPTION_AND_VALUE)
        .optional()
        .multiple()],
);
const FAILOVER: Command = sub(
    Head::server("failover", Route::Local),
    Arity::AtLeast(3),
    "2.8.4",
    "O(N) with N replicas",
    "Promotes a replica although the primary works",
    &[
        text("master-name"),
        Argument::word("coordinated", "COORDINATED")
            .optional()
            .since("9.0.0"),
    ],
);
const FLUSHCONFIG: Command = sub(
    Head::server("flushconfig", Route::Local),
    Arity::Exactly(2),
    "2.8.4",
    "O(N) with N monitored servers",
    "Writes the configuration file with the current state",
    &[],
);
const GET_MASTER_ADDR_BY_NAME: Command = sub(
    Head::server("get-master-addr-by-name", Route::Local).with(Traits::ROUTINE),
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
        Head::server("help", Route::Local),
        Arity::Exactly(2),
        "6.2.0",
        "O(1)",
        "Lists the subcommands",
        &[],
    )
};
const INFO_CACHE: Command = sub(
    Head::server("info-cache", Route::Local),
    Arity::AtLeast(3),
    "3.2.0",
    "O(N) with N servers",
    "Returns the latest INFO replies of the groups' servers",
    &[text("nodename").multiple()],
);
const IS_MASTER_DOWN_BY_ADDR: Command = sub(
    Head::server("is-master-down-by-addr", Route::Local).with(Traits::ROUTINE),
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
    Head::server("master", Route::Local),
    Arity::Exactly(3),
    "2.8.4",
    "O(1)",
    "Returns the state of a group's primary",
    GROUP,
);
const MASTERS: Command = sub(
    Head::server("masters", Route::Local),
    Arity::Exactly(2),
    "2.8.4",
    "O(N) with N groups",
    "Returns the states of all groups' primaries",
    &[],
);
const MONITOR: Command = sub(
    Head::server("monitor", Route::Local),
    Arity::Exactly(6),
    "2.8.4",
    "O(1)",
    "Adds a group",
    &[text("name"), text("ip"), number("port"), number("quorum")],
);
const MYID: Command = sub(
    Head::server("myid", Route::Local),
    Arity::Exactly(2),
    "6.2.0",
    "O(1)",
    "Returns the ID of this Sentinel",
    &[],
);
const PENDING_SCRIPTS: Command = sub(
    Head::server("pending-scripts", Route::Local),
    Arity::Exactly(2),
    "2.8.4",
    "O(N) with N scripts",
    "Returns the scripts that run or wait",
    &[],
);
const REMOVE: Command = sub(
    Head::server("remove", Route::Local),
    Arity::Exactly(3),
    "2.8.4",
    "O(1)",
    "Removes a group",
    GROUP,
);
const REPLICAS: Command = sub(
    Head::server("replicas", Route::Local),
    Arity::Exactly(3),
    "5.0.0",
    "O(N) with N replicas",
    "Returns the states of a group's replicas",
    GROUP,
);
const RESET: Command = sub(
    Head::server("reset", Route::Local),
    Arity::Exactly(3),
    "2.8.4",
    "O(N) with N groups",
    "Forgets the replicas and the Sentinels of the groups that match a pattern",
    &[Argument::new("pattern", ArgumentKind::Pattern)],
);
const SENTINELS: Command = sub(
    Head::server("sentinels", Route::Local),
    Arity::Exactly(3),
    "2.8.4",
    "O(N) with N Sentinels",
    "Returns the states of a group's other Sentinels",
    GROUP,
);
const SET: Command = sub(
    Head::server("set", Route::Local).secrets(Secrets::InOptions(3, sentinel_option)),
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
    Head::server("simulate-failure", Route::Local),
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
    Head::server("slaves", Route::Local),
    Arity::Exactly(3),
    "2.8.0",
    "O(N) with N replicas",
    "Returns the states of a group's replicas",
    GROUP,
);
const GET_PRIMARY_ADDR_BY_NAME: Command = alias(
    Head::server("get-primary-addr-by-name", Route::Local),
    GET_MASTER_ADDR_BY_NAME,
);
const IS_PRIMARY_DOWN_BY_ADDR: Command = alias(
    Head::server("is-primary-down-by-addr", Route::Local),
    IS_MASTER_DOWN_BY_ADDR,
);
const PRIMARY: Command = alias(Head::server("primary", Route::Local), MASTER);
const PRIMARIES: Command = alias(Head::server("primaries", Route::Local), MASTERS);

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
