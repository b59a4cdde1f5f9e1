//! Gates of the log.

use crate::sessions::Hold;
use crate::sessions::gates::flags::WRITES;
use crate::sessions::gates::{Gate, Stop, When};

/// Holds writes while the disk does not keep up with the append-only file.
pub(crate) const SLOW_DISK: Gate = Gate {
    when: When::Server(|process, _| process.storage.append_only.pressure.is_full()),
    check: |candidate| {
        if !candidate.has_any(WRITES) {
            return Ok(());
        }
        candidate.core.log.await_disk();
        Err(Stop::Hold(Hold::Disk))
    },
};

/// Lets the replies during a slow script leave at once. Other output may wait for the script's end, as its writes come before
/// all later ones in the log. But BUSY and the commands that are allowed meanwhile report no data.
pub(crate) const DURING_SLOW_SCRIPT: Gate = Gate {
    when: When::Server(|process, _| process.scripting.busy.origin().is_some()),
    check: |candidate| {
        let connection = &candidate.connection;
        if connection.pipeline.is_idle() && connection.out.is_empty() {
            candidate.core.log.held.exempt(connection.conn);
        }
        Ok(())
    },
};
