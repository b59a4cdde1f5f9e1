//! Flags that gates check. For a script that declares its flags, these replace the flags in the command table.

use crate::core::context::CoreContext;
use crate::scripting::declared::declared;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use lua::ScriptFlags;

/// Flags of commands that may write.
pub(crate) const WRITES: Flags = Flags::WRITE.union(Flags::MAY_REPLICATE);

/// Flags of commands that access keys or are replicated. Clients in MONITOR mode must not run them, as Redis treats these
/// clients as replicas.
pub(crate) const KEYSPACE: Flags = WRITES.union(Flags::READONLY);

/// Returns the flags of a command with these arguments.
pub(crate) fn gate_flags(context: &CoreContext, command: CommandId, args: &Args<'_>) -> Flags {
    let row = table().row(command);
    match row.run {
        Run::Script => declared(context, command, args)
            .map_or(row.flags, |declared| of_script(row.flags, declared)),
        _ => row.flags,
    }
}

/// Returns the flags of a script. `of_row` are those of the command that runs it, such as EVAL, and `declared` those that the
/// script declares.
fn of_script(of_row: Flags, declared: ScriptFlags) -> Flags {
    if declared.contains(ScriptFlags::SILENT) {
        return of_row;
    }
    let writes = !declared.contains(ScriptFlags::NO_WRITES);
    let needs_memory = writes && !declared.contains(ScriptFlags::ALLOW_OOM);
    let mut flags = of_row - Flags::MAY_REPLICATE;
    flags.set(Flags::WRITE, writes);
    flags.set(Flags::DENYOOM, needs_memory);
    flags.set(Flags::STALE, declared.contains(ScriptFlags::ALLOW_STALE));
    flags
}

/// True if a command may write, as far as this is known in advance. A script may, unless it declares `no-writes`.
pub(crate) fn may_write(context: &CoreContext, command: CommandId, args: &Args<'_>) -> bool {
    gate_flags(context, command, args).intersects(WRITES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declaration_takes_the_place_of_what_the_row_says() {
        let row = Flags::NOSCRIPT | Flags::STALE | Flags::MAY_REPLICATE;
        let of = |declared| of_script(row, declared);
        assert_eq!(of(ScriptFlags::SILENT), row);
        assert_eq!(
            of(ScriptFlags::default()),
            Flags::NOSCRIPT | Flags::WRITE | Flags::DENYOOM
        );
        assert_eq!(
            of(ScriptFlags::ALLOW_OOM | ScriptFlags::ALLOW_STALE),
            Flags::NOSCRIPT | Flags::WRITE | Flags::STALE
        );
        assert_eq!(of(ScriptFlags::NO_WRITES), Flags::NOSCRIPT);
    }
}
