//! Servers that know their Sentinels (`sentinels`): a restarted primary runs [`Restart`], and replicas refuse strangers.

use data::time::SteadyMillis;
use replication::history::Former;
use replication::primary::ResyncRequest;
use replication::restart::{Gap, Holding, Restart, Standing};
use replication::{ReplicationId, ReplicationOffset};

use super::{Data, FOREIGN_OFFSET, Role, Server};
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::fault::Fault;
use crate::sentinel::histories::HistoryPosition;

fn reported_position(position: HistoryPosition) -> (ReplicationId, ReplicationOffset) {
    let mut bits = [0; 20];
    bits[..4].copy_from_slice(&position.history.to_be_bytes());
    let id = ReplicationId::from_random(bits);
    (id, ReplicationOffset(position.offset))
}

/// State of a server that starts with this data, which ends at `position` and is loaded at the time `loaded`.
pub(super) fn restart(
    data: Data,
    position: HistoryPosition,
    loaded: i64,
    around: &Around,
) -> Option<Restart> {
    let (id, end) = reported_position(position);
    let gap = match data {
        _ if !around.settings.is_guarded || around.is_broken(Fault::RestartTrusted) => None,
        Data::Empty => Some(Gap::Everything),
        Data::Older => Some(Gap::After(Former { id, end })),
        Data::Same | Data::Foreign => None,
    };
    gap.map(|gap| Restart::new(gap, SteadyMillis(loaded)))
}

/// True if a replica refuses a copy of this position.
pub(super) fn is_foreign(position: HistoryPosition, around: &Around) -> bool {
    let is_checked = around.settings.is_guarded && !around.is_broken(Fault::StrangerCopied);
    is_checked && position.offset >= FOREIGN_OFFSET
}

impl Server {
    pub(super) fn standing(&self) -> Standing {
        match (&self.role, &self.restart) {
            (Role::Primary(_), Some(restart)) => restart.standing(),
            _ => Standing::Trusted,
        }
    }

    pub(super) fn look_at_restart(&mut self, around: &Around) {
        if let Some(restart) = &mut self.restart {
            restart.tick(around.settings.servers - 1, SteadyMillis(around.now));
        }
    }

    /// True if a replica with the data up to `position` gets data now.
    pub(super) fn admits(
        &mut self,
        position: HistoryPosition,
        listed: Address,
        around: &Around,
    ) -> bool {
        let Some(restart) = &mut self.restart else {
            return true;
        };
        let holding = match position.offset {
            0 => Holding::Nothing,
            _ => Holding::Keys,
        };
        let (history, offset) = reported_position(position);
        let request = Some(ResyncRequest { history, offset });
        let replica = (listed.host.to_string(), listed.port);
        restart.admits(replica, holding, request, SteadyMillis(around.now))
    }

    /// The last lines of INFO, which only guarded runs have.
    pub(super) fn guard_info(&self, around: &Around) -> String {
        if !around.settings.is_guarded {
            return String::new();
        }
        let mut text = String::new();
        if self.own_position.is_none() || around.is_broken(Fault::StrangerClaimsGroup) {
            let is_outdated = u8::from(self.standing() == Standing::Outdated);
            let group = self.group;
            text += &format!("sentinel_group:g{group}\r\nmaster_outdated:{is_outdated}\r\n");
        }
        text += "\r\n# Keyspace\r\n";
        if self.position.offset > 0 {
            text += &format!("db0:keys={}\r\n", self.position.offset);
        }
        text
    }

    /// Lets a stranger run at the address of this server, which has ended.
    pub(in crate::sentinel) fn start_stranger(&mut self, around: &mut Around) {
        let (position, configured) = (self.position, self.configured.take());
        self.start(Data::Foreign, around);
        (self.own_position, self.configured) = (Some(position), configured);
    }

    /// Ends the stranger. This server has its files again.
    pub(in crate::sentinel) fn end_stranger(&mut self, around: &mut Around) {
        if let Some(position) = self.own_position.take() {
            self.crash(false, around);
            self.position = position;
        }
    }
}
