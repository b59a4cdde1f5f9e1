//! Rows of commands as clients see them.

use crate::command::flags::Flags;
use crate::command::spec::Run;
use crate::command::table::{CommandId, table};

/// Finds a command by its full name. Returns None for commands hidden from lists.
pub fn listed(name: &[u8]) -> Option<CommandId> {
    table().by_full_name(name).filter(|id| is_listed(*id))
}

/// True unless the command is hidden from lists.
pub fn is_listed(id: CommandId) -> bool {
    !table().row(id).flags.contains(Flags::UNLISTED)
}

/// True for a container whose subcommands are all hidden, such as DEBUG. To clients it is a single command.
pub fn reads_subcommands(id: CommandId) -> bool {
    table().row(id).is_container() && subcommands(id).is_empty()
}

/// Subcommands of a container, except hidden ones.
pub fn subcommands(id: CommandId) -> Vec<CommandId> {
    table()
        .subcommands(id)
        .filter(|sub| is_listed(*sub))
        .collect()
}

/// True if the command runs a script or function.
#[inline]
pub fn is_script(command: CommandId) -> bool {
    matches!(table().row(command).run, Run::Script)
}
