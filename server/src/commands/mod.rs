//! Commands that the connection's own core runs: those about connections, the server and transactions. Each
//! command's table row is defined next to its handler, and names it. Those that need no core are in the crate of their subject.

pub mod about;
pub mod acl;
pub mod call;
pub mod client;
pub mod cluster;
pub mod config;
pub mod connection;
pub mod debug;
mod hot_keys;
pub mod info;
pub mod migrate;
pub mod monitor;
pub mod persistence;
pub mod pubsub;
pub mod replica_of;
pub mod replication;
pub mod scripting;
pub mod sentinel;
pub mod shutdown;
#[cfg(test)]
mod tests;
pub mod transaction;

use ::config::directive::{Directive, Fatal};
use engine::command::head::checked;
use engine::command::spec::{Command, Run};
use engine::command::table::{CommandTable, Mode, RenameError, install, install_changed};
use engine::effect::message::Scope;
use engine::session::{command, module};
use reports::commands::{latency, memory, slow_log};

/// All commands of the server. DUMP, RESTORE and others that run on shards are defined in the persistence crate.
pub const FAMILIES: &[&[&Command]] = checked(&[
    about::FAMILY,
    &[&acl::ACL],
    &[&client::CLIENT],
    cluster::FAMILY,
    &[&command::COMMAND],
    &[&config::CONFIG, &config::search::FT_CONFIG],
    connection::FAMILY,
    &[&debug::DEBUG],
    &[&crate::forwarding::owner::FORWARD],
    &[&hot_keys::HOTKEYS],
    &[&info::INFO],
    &[&latency::LATENCY],
    memcached::FAMILY,
    &[&crate::memcached::flush::FLUSH],
    &[&memory::MEMORY],
    &[&migrate::MIGRATE],
    ::persistence::commands::ROWS,
    &[&module::MODULE],
    &[&monitor::MONITOR],
    persistence::FAMILY,
    pubsub::FAMILY,
    replication::FAMILY,
    &[&replica_of::REPLICAOF, &replica_of::SLAVEOF],
    scripting::FAMILY,
    &[&sentinel::SENTINEL],
    &[&shutdown::SHUTDOWN],
    &[&slow_log::SLOWLOG, &slow_log::COMMANDLOG],
    transaction::FAMILY,
]);

/// Registers the commands on `data` and those of the server. Further calls have no effect.
pub fn register(data: &[&'static Command]) {
    install(&[data, &FAMILIES.concat()].concat());
}

/// Registers the commands of a mode, with the new names from `rename-command` lines.
///
/// # Errors
/// The first invalid line.
pub fn register_renamed(
    data: &[&'static Command],
    lines: &[Directive],
    mode: Mode,
) -> Result<(), Fatal> {
    let mut rows = FAMILIES.concat();
    for row in &mut rows {
        if mode == Mode::Sentinel && matches!(row.run, Run::Publish(Scope::Global)) {
            *row = &pubsub::publish::PUBLISH_TO_SENTINEL;
        }
    }
    install_changed(&[data, &rows].concat(), mode, |table| {
        lines.iter().try_for_each(|line| rename(table, line))
    })?;
    Ok(())
}

fn rename(table: &mut CommandTable, line: &Directive) -> Result<(), Fatal> {
    let [name, new] = line.words.as_slice() else {
        return Err(line.refused("Bad directive or wrong number of arguments"));
    };
    table.rename(name, new).map_err(|why| {
        line.refused(match why {
            RenameError::Unknown => "No such command in rename-command",
            RenameError::Taken => "Target command name already exists",
        })
    })
}
