//! CONFIG: reads and changes parameters while the server runs.

mod reset_stat;
pub(crate) mod rewrite;
pub(super) mod search;
mod set;

use config::commands::{get, help};
use engine::command::head::{Head, Route};
use engine::command::row::container;
use engine::command::spec::{Command, Docs};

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
