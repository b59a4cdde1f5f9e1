//! The repair of a shard with `replicas-before-reply` whose servers lose their volumes.
//!
//! As long as one copy with all acknowledged writes is left, writes must resume without a person, with two exceptions. A lost member
//! that nobody has forgotten, and whose address no new node has, looks like one that is cut off. Then only the last elected primary can
//! know that it has all writes, and only if it was not killed, no other member has got a vote, and it has restarted at most once.
//! And if a primary is lost after it has set a fence, the replicas that it has left behind can't know that they lack nothing.
//! In these cases a node has to say what to type, and these commands have to heal the shard.

use cluster::machine::{FailoverMode, Order};
use cluster::nodes::NodeId;
use engine::time::SteadyMillis;

use super::failure::Failure;
use super::members::Stop;
use super::moves::Tally;
use super::server::Role;
use super::world::World;

/// Time in milliseconds after which a person looks at a shard that may need one.
const PATIENCE: i64 = 12_000;

impl World {
    /// The servers of a shard, which has the number of its first primary. Members stay in their shards.
    fn servers_of(&self, shard: usize) -> Vec<usize> {
        (shard..self.servers.len())
            .step_by(self.mix.primaries)
            .collect()
    }

    /// True if another member has all acknowledged writes of this server.
    fn is_dispensable(&self, server: usize) -> bool {
        let others = self.servers_of(server % self.mix.primaries);
        others
            .into_iter()
            .filter(|other| *other != server)
            .any(|other| {
                let member = self.servers[other]
                    .member
                    .as_ref()
                    .map(|member| &member.membership);
                let is_listed = member.is_some_and(|member| {
                    member
                        .origin()
                        .is_some_and(|origin| origin.roster.has_server_of(member.me()))
                });
                let (own, copy) = (&self.servers[server].data, &self.servers[other].data);
                is_listed
                    && own
                        .writes()
                        .all(|(number, _)| copy.has(number) || !self.is_acknowledged(number))
            })
    }

    /// Lets one or more servers of a shard lose their volumes, among other troubles of that shard.
    pub(super) fn lose_volumes(&mut self, tally: &mut Tally) -> Result<(), Failure> {
        // A power cut may take the last writes from a replica's files, and so from the only copy that is left.
        self.stops = &[Stop::Shutdown, Stop::Kill];
        let shard = self.dice.below(2) as usize;
        let servers = self.servers_of(shard);
        let (same_addresses, forgotten) = (
            [0, 50, 100][self.dice.below(3) as usize],
            [0, 50, 100][self.dice.below(3) as usize],
        );
        let is_calm = self.chance(25);
        for step in 0..2 + self.dice.below(5) {
            let server = servers[self.dice.below(servers.len() as u64) as usize];
            let victims = match self.dice.below(8) {
                0..2 => vec![server],
                2 => Vec::from_iter(servers.iter().copied().filter(|other| *other != server)),
                _ if step == 0 => servers[1..].to_vec(),
                _ => Vec::new(),
            };
            for &victim in &victims {
                // There is no election for a primary without slots.
                let is_drained = self.servers[victim].role == Role::Primary
                    && self.servers[victim].view.mine.is_empty();
                if self.is_up(victim) && !is_drained && self.is_dispensable(victim) {
                    let delay = self.dice.below(3000) as i64;
                    let (keeps_address, is_forgotten) =
                        (self.chance(same_addresses), self.chance(forgotten));
                    self.lose_volume(
                        victim,
                        keeps_address,
                        is_forgotten.then_some(self.now + delay),
                    );
                    *tally.entry("replaced".to_owned()).or_default() += 1;
                }
            }
            match self.dice.below(4) {
                _ if !self.is_up(server) => self.start(server),
                _ if is_calm || !victims.is_empty() => {}
                0 => {
                    self.crash(server, true);
                    self.start(server);
                }
                1 => self.split(|other| other == server),
                _ => self.strike(),
            }
            let most = [10, 200, 1500, 5000][self.dice.below(4) as usize];
            let millis = self.dice.below(most);
            self.run_with_writes(millis)?;
        }
        Ok(())
    }

    /// Cuts the replicas of a shard off, and replaces them although they still run. Later they meet the cluster without the rest of
    /// their shard, and must not take over with their old data.
    pub(super) fn replace_living_replicas(&mut self, tally: &mut Tally) -> Result<(), Failure> {
        // The replicas of another shard serve as the new nodes.
        let (old, new) = (
            self.servers_of(0)[1..].to_vec(),
            self.servers_of(1)[1..].to_vec(),
        );
        self.split(|server| old.contains(&server));
        let primary = self.servers[0].id().expect("the server is up");
        for &server in &new {
            self.order(server, Order::Replicate(primary));
        }
        let millis = self.dice.below(8000);
        self.run_with_writes(millis)?;
        if self.has_acknowledged_since(0, self.now - millis as i64) {
            tally.insert("went on without living replicas".to_owned(), 1);
        }
        self.heal_after_split(|server| server == 0 || new.contains(&server));
        let millis = self.dice.below(6000);
        self.run_with_writes(millis)?;
        self.end_troubles();
        self.run(5000)?;
        // The other shard gets its replicas back, one at a time, each when the shard can do without it.
        for server in new {
            self.wait_until("the shard has all its members", 40_000, |world| {
                let counted = |primary: usize| {
                    let membership = &world.servers[primary].member.as_ref()?.membership;
                    Some(membership.leading()?.counted(membership.roster()?))
                };
                let owner = super::clients::slots()
                    .next()
                    .and_then(|slot| world.owner(slot));
                owner.is_some_and(|owner| {
                    counted(owner) == Some(world.followers(owner).len())
                        && world.followers(owner).len() >= old.len()
                })
            })?;
            if self.servers[server].role != Role::Primary {
                let primary = self.servers[1].id().expect("the server is up");
                self.order(server, Order::Replicate(primary));
                self.run(1000)?;
            }
        }
        Ok(())
    }

    /// Ends all cuts, but cuts these servers off before any of their messages arrives.
    fn heal_after_split(&mut self, is_cut_off: impl Fn(usize) -> bool) {
        self.network.heal();
        self.split(is_cut_off);
        for server in 0..self.servers.len() {
            self.break_conns_of(server);
        }
    }

    /// True if a shard may need a person; see the top of this file.
    fn may_need_person(&mut self) -> bool {
        self.lost_nodes.clone().iter().any(|lost| {
            let shard = lost.server % self.mix.primaries;
            let is_replaced = self.servers[lost.server].ip == lost.ip;
            let mut servers = 0..self.servers.len();
            let is_known = |server| self.nodes_of(server).iter().any(|node| node.id == lost.id);
            let is_forgotten = lost.forgotten_from.is_some() && !servers.any(is_known);
            let stops = &self.servers[shard].stops;
            let is_incumbent = matches!(stops[..], [] | [Stop::Shutdown])
                && self.lost_nodes.iter().all(|lost| lost.server != shard)
                && !self.servers[shard].view.mine.is_empty()
                && !self
                    .servers_of(shard)
                    .iter()
                    .any(|server| self.checks.has_got_vote(*server));
            let is_left_behind = |server: &usize| {
                let machine = self.servers[*server].machine.as_ref();
                let obstacle = machine.and_then(|machine| machine.obstacle_to_failover());
                obstacle.is_some_and(|text| text.starts_with("The group has gone on without"))
            };
            let is_lost_behind_fence =
                lost.server == shard && self.servers_of(shard).iter().any(is_left_behind);
            !is_replaced && !is_forgotten && !is_incumbent || is_lost_behind_fence
        })
    }

    /// Waits until writes resume. Where a person may be needed, types what the nodes say.
    pub(super) fn await_healing(&mut self, tally: &mut Tally) -> Result<(), Failure> {
        for _ in 0..3 {
            match self.await_acknowledgements(PATIENCE) {
                Ok(()) => return Ok(()),
                Err(Failure::Disagreement(_)) if !self.may_need_person() => break,
                Err(Failure::Disagreement(_)) => {
                    tally.insert("needed a person".to_owned(), 1);
                    self.follow_remedies();
                }
                Err(failure) => return Err(failure),
            }
        }
        self.await_acknowledgements(super::acknowledged::RECOVERY)
    }

    /// Types the commands that the logs of primaries and replicas name.
    fn follow_remedies(&mut self) {
        let mut candidates = Vec::new();
        for server in 0..self.servers.len() {
            let machine = self.servers[server].machine.as_ref();
            let of_replica = machine
                .and_then(|machine| machine.obstacle_to_failover())
                .map(str::to_owned);
            let membership = self.servers[server]
                .member
                .as_ref()
                .map(|member| &member.membership);
            let short = membership.filter(|membership| !membership.can_confirm());
            let shortage =
                short.and_then(|membership| membership.shortage(1, SteadyMillis(self.now)));
            let Some(text) = of_replica.or(shortage.map(|shortage| shortage.explain(true))) else {
                continue;
            };
            self.say(|_| format!("{server} says: {text}"));
            // A fence stays although the primary behind it and its new replicas are lost. Switching the parameter off and on
            // makes this replica a new member.
            if text.contains("send CONFIG SET replicas-before-reply 0 here") {
                self.leave_members(server);
                self.report_member(server);
                candidates.push(server);
                continue;
            }
            if text.contains("send CLUSTER FAILOVER FORCE to the replica with the highest offset") {
                candidates.push(server);
                continue;
            }
            for rest in text.split("CLUSTER FORGET ").skip(1) {
                let id =
                    NodeId::parse(&rest.as_bytes()[..NodeId::LEN]).expect("the text has a node ID");
                assert!(self.is_lost(&id), "{server} waits for {id}, which runs");
                self.order(server, Order::Forget(id));
            }
        }
        if let Some(best) = candidates
            .into_iter()
            .max_by_key(|server| self.servers[*server].data.offset())
        {
            self.order(best, Order::Failover(FailoverMode::Force));
        }
    }
}
