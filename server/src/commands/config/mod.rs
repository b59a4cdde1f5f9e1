//! CONFIG: reads and changes parameters while the server runs.

mod get;
mod help;
mod reset_stat;
pub(crate) mod rewrite;
pub(super) mod search;
mod set;

use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::spec::{Command, Docs};

use super::row::{container, row};
use crate::commands::call::Answered;

pub(super) const CONFIG: Command = container(
    Head::server("config", Route::Local),
    Docs::new(
        "server",
        "2.0.0",
        "Depends on the subcommand",
        "Reads and changes configuration parameters",
    ),
    &[
        &get::GET,
        &help::HELP,
        &reset_stat::RESETSTAT,
        &rewrite::REWRITE,
        &set::SET,
    ],
);

/// Flags of administrative subcommands, available at any time except in scripts.
const ADMIN: Flags = Flags::ADMIN
    .union(Flags::NOSCRIPT)
    .union(Flags::LOADING)
    .union(Flags::STALE);

type Done = Result<Answered, CommandError>;
