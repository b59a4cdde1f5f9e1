//! Gate that holds PING while a core hangs.

use crate::sessions::Hold;
use crate::sessions::gates::{Gate, Stop, When};
use engine::command::id::Known;

/// Holds PING while another core hangs. It comes after the gate for slow scripts: while a script keeps a core busy, PING fails
/// with BUSY, and Sentinel ends the script.
pub(crate) const HANGING_CORE: Gate = Gate {
    when: When::Core(|core| core.checks.hanging().is_some()),
    check: |candidate| match candidate.row().known() {
        Some(Known::Ping) => Err(Stop::Hold(Hold::HangingCore)),
        _ => Ok(()),
    },
};
