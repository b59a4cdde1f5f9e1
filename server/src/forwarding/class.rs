//! The treatment of each command on `plain-port`, as its row states it.

pub(super) use engine::command::route::{Merge, Route as Class};
use engine::command::table::{CommandId, table};
use engine::command::traits::Traits;

/// True if another server can run the command within a transaction. Others would change the link, or the wrong server.
pub(super) fn can_travel(command: CommandId) -> bool {
    let row = table().row(command);
    row.route().needs_owner(false) || row.has(Traits::ANY_SERVER)
}
