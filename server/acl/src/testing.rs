//! The table of commands for tests: the engine's rows, and stand-ins for some of the server's.

use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::spec::{Arity, Command, Docs, HandlerKind, Run, SessionHandler};
use engine::command::table::install;
use engine::command::traits::{Channels, Databases};

struct NoHandler;

impl SessionHandler for NoHandler {
    fn kind(&self) -> HandlerKind {
        HandlerKind::OnCore
    }
}

const fn row(name: &'static str) -> Command {
    Command {
        head: Head::server(name, Route::Local),
        arity: Arity::AtLeast(1),
        flags: Flags::empty(),
        acl: Acl::empty(),
        keys: &[],
        tips: &[],
        docs: Docs::new("server", "1.0.0", "O(1)", "Never runs"),
        run: Run::Session(&NoHandler),
        subcommands: &[],
    }
}

const fn container(name: &'static str, subcommands: &'static [&'static Command]) -> Command {
    Command {
        arity: Arity::AtLeast(2),
        run: Run::Container,
        subcommands,
        ..row(name)
    }
}

const fn hidden(name: &'static str) -> Command {
    Command {
        flags: Flags::UNLISTED,
        ..row(name)
    }
}

const STAND_INS: &[&Command] = &[
    &container("acl", &[&row("list")]),
    &container("client", &[&row("id"), &row("kill"), &row("list")]),
    &container("commandlog", &[&row("get")]),
    &container("config", &[&row("get"), &row("set")]),
    &container("debug", &[&hidden("jmap")]),
    &Command {
        head: row("publish").head.channels(Channels::Published),
        ..row("publish")
    },
    &Command {
        head: row("select").head.databases(Databases::Arguments),
        ..row("select")
    },
];

/// Installs the table. Further calls have no effect.
pub(crate) fn register() {
    install(&[&data_commands::rows(), STAND_INS].concat());
}
