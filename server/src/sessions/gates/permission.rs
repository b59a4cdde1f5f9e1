//! Authentication and ACL rules.

use super::{Gate, When};
use crate::sessions::users::admit_command;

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
