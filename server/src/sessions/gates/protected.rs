//! Commands that the configuration has to enable: DEBUG and MODULE.

use engine::command::error::CommandError;
use engine::command::flags::Flags;

use super::{Candidate, Gate, Stop, When};

/// Refuses DEBUG and MODULE unless they are enabled for this client.
pub(super) const PROTECTED: Gate = Gate {
    when: When::Command(Flags::PROTECTED),
    check,
};

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let security = &candidate.core.context.settings.security;
    let (name, parameter, allowed) = match candidate.row().docs.group {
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
