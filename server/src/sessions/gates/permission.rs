//! Authentication and ACL rules.

use super::{Gate, When};
use crate::sessions::Connection;
use crate::sessions::users::admit_command;
use acl::check::{Occasion, admit};
use engine::command::args::Args;
use engine::command::table::CommandId;

/// Refuses commands of clients that have not authenticated, or whose user may not run them.
pub(super) const PERMISSION: Gate = Gate {
    when: When::Client(|client| client.login.is_checked()),
    check: |candidate| {
        let (core, connection) = (&mut *candidate.core, &mut *candidate.connection);
        Ok(admit_command(
            &mut core.context,
            connection,
            candidate.command,
            candidate.args,
        )?)
    },
};

/// The usual case of [`PERMISSION`], in which it has nothing to record.
#[inline]
pub(super) fn admits(client: &Connection, command: CommandId, args: &Args<'_>) -> bool {
    let user = client.login.user();
    client.login.is_authenticated()
        && !client.transaction.is_open()
        && admit(user, client.db, command, args, Occasion::Called).is_ok()
}
