//! Flags that a command's script or function declares, read before it runs.

use crate::core::process::Process;
use engine::command::args::Args;
use engine::command::head::ScriptBy;
use engine::command::table::{CommandId, table};
use lua::{Script, ScriptFlags, Sha};

/// True for EVALSHA and EVALSHA_RO, which name a cached script.
pub(super) fn names_script(command: CommandId) -> bool {
    table().row(command).script_by() == Some(ScriptBy::Digest)
}

/// True for FCALL and FCALL_RO.
pub(super) fn names_function(command: CommandId) -> bool {
    table().row(command).script_by() == Some(ScriptBy::Function)
}

/// Flags of the command's script or function. None if it does not exist or its declaration is invalid.
pub fn declared(process: &Process, command: CommandId, args: &Args<'_>) -> Option<ScriptFlags> {
    let named = args.get(1)?;
    if names_function(command) {
        let (_, function) = process.scripting.libraries.find(named)?;
        return Some(function.flags);
    }
    let sha = match names_script(command) {
        true => Sha::parse(named)?,
        false => return Some(Script::declaration(named).ok()?.1),
    };
    Some(process.scripting.cache.get(sha)?.flags)
}
