//! The life cycle of a simulated server: the real state machine, with a model of its driver.

use engine::time::SteadyMillis;
use replication::lifecycle::{Action, Applicant, Role as LifeRole};

use super::server::{Role, Server};
use super::world::World;

impl Server {
    fn life_role(&self) -> LifeRole {
        match self.role {
            Role::Primary => LifeRole::Primary,
            Role::Replica { .. } => LifeRole::Replica,
        }
    }

    /// Tells the life cycle that the data is loaded. With `is_trusted` the server does not compare it with that of its replicas.
    pub(super) fn begin_life(&mut self, is_trusted: bool, now: i64) {
        if is_trusted {
            self.cycle.confirm();
        }
        let (role, version) = (self.life_role(), self.data.version());
        self.cycle.loaded(role, version, false, SteadyMillis(now));
    }

    /// Tells the life cycle of the role that the cluster has ordered.
    pub(super) fn change_life(&mut self, now: i64) {
        let (role, version) = (self.life_role(), self.data.version());
        match role {
            LifeRole::Primary => self.cycle.promoted(),
            LifeRole::Replica => self.cycle.demoted(),
        }
        self.cycle.changed_role(role, version, SteadyMillis(now));
    }

    /// The reply to INFO. A server that is unaware of versions answers as an earlier build does.
    pub(super) fn info(&self, is_unaware: bool) -> String {
        let (changes, offset) = (u8::from(self.is_written), self.data.offset());
        let mut info =
            format!("rdb_changes_since_start:{changes}\r\nmaster_repl_offset:{offset}\r\n");
        if !is_unaware {
            info += &format!("data_version:{}\r\n", self.data.version());
        }
        if !self.data.is_empty() {
            info += "db0:keys=1\r\n";
        }
        info
    }
}

impl World {
    /// Lets the life cycle of a server go on. A fetch takes no time.
    pub(super) fn tick_life(&mut self, server: usize) {
        let (it, now) = (&mut self.servers[server], SteadyMillis(self.now));
        let Some(machine) = it.machine.as_ref().filter(|_| it.is_loaded) else {
            return;
        };
        let census = machine.census();
        if census.is_none() && machine.is_primary() || it.data.has_own_term() {
            return it.cycle.confirm();
        }
        let action = match it.cycle.tick(census.as_ref(), now) {
            Some(Action::Settle) => it.cycle.settled(now),
            action => action,
        };
        match action {
            Some(Action::Fetch((_, source))) => {
                let (source, history) = (usize::from(source), self.dice.next_u64());
                if self.is_awake(source) && self.network.is_whole(server, source) {
                    let newer = self.servers[source].data.clone();
                    self.servers[server].data.load(&newer);
                    self.servers[server].data.begin(history);
                }
                let it = &mut self.servers[server];
                it.cycle
                    .changed_role(LifeRole::Primary, it.data.version(), now);
            }
            Some(Action::Settle | Action::GiveUp) | None => {}
        }
    }

    /// True if a server gives its data to a replica now.
    pub(super) fn admits(&mut self, server: usize, replica: usize) -> bool {
        let applicant = Applicant {
            version: self.servers[replica].data.version(),
            may_be_promoted: !self.servers[replica].settings.replica_no_failover,
            may_be_fetched: true,
            keeps_asking: true,
            node_id: self.servers[replica].id().map(Into::into),
        };
        let (it, address) = (&mut self.servers[server], (String::new(), replica as u16));
        if it.data.has_own_term() {
            it.cycle.confirm();
        }
        let is_admitted = it.cycle.admits(address, applicant, SteadyMillis(self.now));
        if is_admitted {
            self.servers[replica].cycle.linked();
        }
        is_admitted
    }
}
