//! Keeps a client's later commands behind its scripts.
//!
//! A script with all locks has its place in the order of the keys, so its client may go on with
//! commands on keys. But the client's core runs session commands at once: a PUBLISH would overtake
//! one in the script, and FUNCTION DELETE would remove a function before its call.

use crate::sessions::gates::{Gate, Stop, When};
use crate::sessions::{Connection, Hold};
use engine::command::flags::Acl;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};

/// The scripts of one client.
#[derive(Default)]
pub(crate) struct ClientScripts {
    /// True if one may be among the client's unanswered commands.
    may_be_under_way: bool,
}

/// Holds a session command until the client's earlier scripts have ended.
pub(crate) const EARLIER_SCRIPT: Gate = Gate {
    when: When::Client(|client| client.scripts.may_be_under_way),
    check: |candidate| {
        if candidate.connection.pipeline.is_idle() {
            candidate.connection.scripts.may_be_under_way = false;
            candidate.connection.update_gates();
        } else if !candidate.is_queued() && candidate.any(|_, command, _| may_overtake(command)) {
            return Err(Stop::Hold(Hold::Earlier));
        }
        Ok(())
    },
};

fn may_overtake(command: CommandId) -> bool {
    let row = table().row(command);
    matches!(row.run, Run::Session(_)) && !row.acl.contains(Acl::TRANSACTION)
}

/// Notes that a script of `client` waits for all locks, while its next commands are read.
pub(crate) fn note_script_under_way(client: &mut Connection) {
    if !std::mem::replace(&mut client.scripts.may_be_under_way, true) {
        client.update_gates();
    }
}
