//! Gate for clients in MONITOR mode.

use crate::sessions::gates::flags::KEYSPACE;
use crate::sessions::gates::{Gate, When};
use engine::command::error::CommandError;

/// Refuses commands on data from clients in MONITOR mode, as Redis treats these clients as replicas.
pub(crate) const MONITOR: Gate = Gate {
    when: When::Client(|client| client.monitoring.is_on()),
    check: |candidate| match candidate.row().flags.intersects(KEYSPACE) {
        true => Err(CommandError::new("ERR Replica can't interact with the keyspace").into()),
        false => Ok(()),
    },
};
