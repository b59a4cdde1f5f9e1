//! Commands that the configuration has to enable: DEBUG, MODULE, and the internal ones of `memcached-port`.

use super::{Candidate, Gate, Stop, When};
use crate::sessions::Hold;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use std::sync::atomic::Ordering::Relaxed;

/// Refuses these commands unless they are enabled for this client.
pub(super) const PROTECTED: Gate = Gate {
    when: When::Command(Flags::PROTECTED),
    check,
};

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let security = &candidate.core.context.settings.security;
    let (name, parameter, allowed) = match candidate.row().docs.group {
        "string" => return check_memcached(candidate),
        "module" => (
            "MODULE",
            "enable-module-command",
            security.enable_module_command,
        ),
        _ => (
            "DEBUG",
            "enable-debug-command",
            security.enable_debug_command,
        ),
    };
    if allowed.admits(candidate.connection.socket.peer.is_local()) {
        return Ok(());
    }
    Err(Stop::Error(CommandError::with(format!(
        "ERR {name} command not allowed. If the {parameter} option is set to \"local\", you can run it from a local \
         connection, otherwise you need to set this option in the configuration file, and then restart the server."
    ))))
}

/// ACL rules that deny commands by name should not have to know of a feature that is off.
fn check_memcached(candidate: &Candidate<'_>) -> Result<(), Stop> {
    let context = &candidate.core.context;
    if context.settings.network.memcached_port == 0 && candidate.connection.memcached.is_none() {
        return Err(CommandError::new("ERR this command needs memcached-port").into());
    }
    // During a `flush_all` a read could find a flushed item, and the flush could delete a later one.
    if context.process.flushes.load(Relaxed) > 0 {
        return Err(Stop::Hold(Hold::Pause));
    }
    Ok(())
}
