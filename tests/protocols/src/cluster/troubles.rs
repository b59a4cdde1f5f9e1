//! Troubles of a run, and their frequencies.

use cluster::nodes::{NodeFlags, NodeInfo};
use engine::random::Random;

use super::Figures;
use super::failure::Failure;
use super::world::World;

/// Largest time until all nodes agree after the last trouble, in node timeouts and in milliseconds. Starting servers and primaries
/// that were cut off wait for up to five seconds.
const AGREEMENT: (i64, i64) = (10, 5000);

/// Kind of trouble.
#[derive(Clone, Copy, Debug)]
enum Trouble {
    Cut,
    Isolate,
    Split,
    Heal,
    Crash,
    Start,
    Damage,
    Freeze,
    Break,
    Disk,
    Clock,
    Operator,
    Swap,
    Amnesia,
    Move,
    Replace,
}

/// Properties of a run.
#[derive(Clone, Debug)]
pub(super) struct Mix {
    pub(super) primaries: usize,
    pub(super) replicas: usize,
    pub(super) node_timeout: i64,
    pub(super) requires_coverage: bool,
    pub(super) allows_migration: bool,
    /// The operator gives all nodes different epochs at the beginning.
    pub(super) sets_epochs: bool,
    /// Nothing but planned failovers happens, so no write may be lost.
    pub(super) is_calm: bool,
    /// Operators force decisions: epochs are not unique, and data may be lost.
    pub(super) is_managed: bool,
    /// Primaries refuse CLUSTER MYID to their replicas.
    pub(super) withholds_ids: bool,
    weights: Vec<(Trouble, u64)>,
    /// Largest time between troubles, in node timeouts.
    pace: u64,
}

impl Mix {
    /// Draws random properties. Many runs have only some kinds of troubles, so that there is time for their consequences.
    pub(super) fn draw(dice: &mut Random) -> Mix {
        let mut one_of = |choices: [u64; 4]| choices[dice.below(4) as usize];
        let primaries = one_of([3, 3, 4, 5]) as usize;
        let is_calm = one_of([1, 0, 0, 0]) == 1;
        let trouble = |often: u64| if is_calm { 0 } else { often };
        // Incidents end all other troubles first, so half of the runs have none.
        let incidents = trouble(one_of([0, 0, 4, 8]));
        let weights = vec![
            (Trouble::Cut, trouble(one_of([0, 0, 5, 10]))),
            (Trouble::Isolate, trouble(one_of([0, 5, 10, 20]))),
            (Trouble::Split, trouble(one_of([0, 0, 5, 10]))),
            (Trouble::Heal, trouble(15)),
            (Trouble::Crash, trouble(one_of([0, 5, 10, 20]))),
            (Trouble::Start, trouble(20)),
            (Trouble::Damage, trouble(one_of([0, 0, 0, 5]))),
            (Trouble::Freeze, trouble(one_of([0, 0, 5, 10]))),
            (Trouble::Break, trouble(one_of([0, 5, 20, 20]))),
            (Trouble::Disk, trouble(one_of([0, 0, 5, 10]))),
            (Trouble::Clock, trouble(one_of([0, 0, 0, 5]))),
            (
                Trouble::Operator,
                if is_calm { 10 } else { one_of([0, 0, 5, 20]) },
            ),
            (Trouble::Swap, 2 * incidents),
            (Trouble::Amnesia, incidents),
            (Trouble::Move, incidents),
            (Trouble::Replace, incidents),
        ];
        Mix {
            primaries,
            replicas: (one_of([1, 2, 1, 2]) as usize * primaries - one_of([0, 0, 1, 2]) as usize)
                .min(12 - primaries),
            node_timeout: one_of([600, 1000, 1000, 2000]) as i64,
            requires_coverage: one_of([0, 1, 1, 1]) == 1,
            allows_migration: one_of([0, 1, 1, 1]) == 1,
            sets_epochs: one_of([0, 1, 1, 1]) == 1,
            is_calm,
            is_managed: !is_calm && one_of([0, 0, 0, 1]) == 1,
            withholds_ids: one_of([0, 0, 0, 1]) == 1,
            weights,
            pace: one_of([1, 2, 4, 4]),
        }
    }

    /// Properties of a run whose troubles are given by a test.
    pub(super) fn scripted(primaries: usize, replicas: usize, node_timeout: i64) -> Mix {
        Mix {
            primaries,
            replicas,
            node_timeout,
            requires_coverage: false,
            allows_migration: false,
            sets_epochs: true,
            is_calm: false,
            is_managed: false,
            withholds_ids: false,
            weights: Vec::new(),
            pace: 1,
        }
    }

    fn trouble(&self, dice: &mut Random) -> Trouble {
        let sum: u64 = self.weights.iter().map(|(_, weight)| weight).sum();
        let mut at = dice.below(sum);
        let hit = self.weights.iter().find(|(_, weight)| {
            let is_hit = at < *weight;
            at = at.saturating_sub(*weight);
            is_hit
        });
        hit.map_or(Trouble::Heal, |(trouble, _)| *trouble)
    }
}

impl World {
    /// Runs `troubles` random troubles.
    pub(super) fn be_troubled(&mut self, troubles: usize) -> Result<(), Failure> {
        self.say(|world| format!("formed: {:?}", world.mix));
        for _ in 0..troubles {
            let trouble = self.mix.trouble(&mut self.dice);
            self.cause(trouble)?;
            let most = self.mix.pace * self.mix.node_timeout as u64;
            let millis = self.dice.below(most) as i64;
            self.run(millis)?;
        }
        Ok(())
    }

    fn cause(&mut self, trouble: Trouble) -> Result<(), Failure> {
        let count = self.servers.len();
        let server = self.dice.below(count as u64) as usize;
        match trouble {
            Trouble::Cut => {
                let other = self.dice.below(count as u64) as usize;
                self.say(|_| format!("cut from {server} to {other}"));
                self.network.cut(server, other);
            }
            Trouble::Isolate => self.split(|other| other == server),
            Trouble::Split => {
                let sides = self.dice.next_u64();
                self.split(|other| sides >> other & 1 == 0);
            }
            Trouble::Heal => {
                self.say(|_| "all cuts end".to_owned());
                self.heal();
            }
            Trouble::Crash | Trouble::Damage if !self.is_up(server) => {}
            Trouble::Crash => {
                let is_noticed = self.chance(70);
                self.crash(server, is_noticed);
            }
            Trouble::Start => {
                if !self.is_up(server) {
                    self.start(server);
                }
            }
            Trouble::Damage => self.damage(server),
            Trouble::Freeze => {
                let millis = self.dice.below(4 * self.mix.node_timeout as u64) as i64;
                self.say(|_| format!("{server} freezes for {millis}"));
                self.freeze(server, millis);
            }
            Trouble::Break => {
                if let Some(conn) = self.network.draw(&mut self.dice) {
                    self.break_conn(conn);
                }
            }
            Trouble::Disk => {
                let slowness = [5, 300, 3000][self.dice.below(3) as usize];
                let is_failing = self.chance(30);
                self.say(|_| format!("{server}: disk takes {slowness}, fails: {is_failing}"));
                let disk = &mut self.servers[server].disk;
                (disk.slowness, disk.is_failing) = (slowness, is_failing);
                disk.has_failed |= is_failing;
            }
            Trouble::Clock => {
                let error = self.dice.below(200_000) as i64 - 100_000;
                self.say(|_| format!("{server}: wall clock is wrong by {error}"));
                self.servers[server].clock_error = error;
            }
            Trouble::Swap => {
                let other = self.dice.below(count as u64) as usize;
                // Servers that are down have old addresses in their files. If all those are wrong, no node finds the others.
                // The same goes for the older copy of a damaged file, which may name no other node at all.
                let has_addresses =
                    |server| self.is_awake(server) && !self.servers[server].disk.is_damaged;
                if (0..count).all(has_addresses) && self.disagreement().is_none() {
                    self.swap_addresses(server, other)?;
                }
            }
            Trouble::Amnesia | Trouble::Move | Trouble::Replace if self.mix.is_managed => {}
            Trouble::Amnesia => self.recover().and_then(|()| self.lose_data())?,
            Trouble::Move => self.recover().and_then(|()| self.move_with_failover())?,
            Trouble::Replace => self.recover().and_then(|()| self.replace_node(server))?,
            Trouble::Operator => {
                if self.is_awake(server) {
                    self.be_managed(server);
                }
            }
        }
        Ok(())
    }

    /// Cuts all ways between the servers for which `is_there` holds and the others.
    pub(super) fn split(&mut self, is_there: impl Fn(usize) -> bool) {
        let count = self.servers.len();
        let there: Vec<usize> = (0..count).filter(|server| is_there(*server)).collect();
        self.say(|_| format!("{there:?} are cut off"));
        for one in &there {
            for other in (0..count).filter(|other| !there.contains(other)) {
                self.network.cut(*one, other);
                self.network.cut(other, *one);
            }
        }
    }

    /// Ends a server whose last file is damaged, and starts it again.
    pub(super) fn damage(&mut self, server: usize) {
        if self.servers[server].disk.before.is_none() {
            return;
        }
        self.crash(server, true);
        if let Some(file) = &mut self.servers[server].disk.file {
            let len = self.dice.below(file.len() as u64) as usize;
            file.truncate(len);
            self.servers[server].disk.is_damaged = true;
        }
        self.start(server);
    }

    /// Mends all links and disks, and starts all servers.
    pub(super) fn end_troubles(&mut self) {
        self.say(|_| "the troubles are over".to_owned());
        self.heal();
        for server in 0..self.servers.len() {
            self.freeze(server, 0);
            self.servers[server].disk.is_failing = false;
            self.servers[server].disk.slowness = 5;
            if !self.is_up(server) {
                self.start(server);
            }
        }
    }

    /// Ends all troubles. All nodes must agree within a limited time.
    pub(super) fn recover(&mut self) -> Result<(), Failure> {
        self.end_troubles();
        let (timeouts, millis) = AGREEMENT;
        let limit = timeouts * self.mix.node_timeout + millis;
        let start = self.now;
        // An earlier agreement may only mean that the last troubles are not noticed yet.
        let unnoticed = 2 * self.mix.node_timeout;
        self.run(unnoticed)?;
        self.wait_until("all nodes agree", limit - unnoticed, |world| {
            world.disagreement().is_none()
        })?;
        self.checks.figures.slowest = self.checks.figures.slowest.max(self.now - start);
        Ok(())
    }

    /// Ends a run: all nodes must agree and stay so, and no write that must survive may be lost.
    pub(super) fn come_to_rest(&mut self) -> Result<Figures, Failure> {
        self.recover()?;
        self.run(2 * self.mix.node_timeout)?;
        // A replica may migrate meanwhile.
        self.wait_until("all nodes still agree", 2000, |world| {
            world.disagreement().is_none()
        })?;
        if !self.mix.is_managed {
            self.check_writes()?;
        }
        Ok(self.checks.figures)
    }

    /// Lets time pass until something is the case.
    pub(super) fn wait_until(
        &mut self,
        what: &str,
        limit: i64,
        is_so: impl Fn(&mut World) -> bool,
    ) -> Result<(), Failure> {
        let end = self.now + limit;
        while self.now < end {
            self.run(100)?;
            if is_so(self) {
                return Ok(());
            }
        }
        let why = self.disagreement().unwrap_or_default();
        Err(Failure::Disagreement(format!(
            "{what}: not in {limit} ms. {why}"
        )))
    }

    /// Number of nodes that a server knows.
    pub(super) fn known(&mut self, server: usize) -> usize {
        let now = self.time_of(server);
        let machine = self.servers[server].machine.as_mut();
        machine.map_or(0, |machine| machine.overview(now).nodes.len())
    }

    /// Difference between the states that two nodes report, or something that is not as it should be.
    pub(super) fn disagreement(&mut self) -> Option<String> {
        let mut first: Option<Vec<String>> = None;
        for server in 0..self.servers.len() {
            let now = self.time_of(server);
            let Some(machine) = &mut self.servers[server].machine else {
                return Some(format!("{server} is down"));
            };
            let mut overview = machine.overview(now);
            // A lost node stays in the tables that had it until it is forgotten, and new nodes need not learn of it.
            overview
                .nodes
                .retain(|node| !self.is_lost(&node.id) || !node.slots.is_empty());
            let mut lines: Vec<String> = overview.nodes.iter().map(agreed_line).collect();
            lines.sort_unstable();
            if !overview.is_ok {
                return Some(format!("{server} takes the cluster for failed: {lines:#?}"));
            }
            let chained = overview.nodes.iter().find(|node| {
                let primary = node.primary.and_then(|id| overview.node(&id));
                node.is_replica() && primary.is_none_or(|primary| primary.is_replica())
            });
            if let Some(node) = chained {
                return Some(format!(
                    "{server}: the primary of {} is no primary",
                    node.id
                ));
            }
            match &first {
                None => first = Some(lines),
                Some(first) if *first == lines => {}
                Some(first) => {
                    let other = lines.iter().find(|line| !first.contains(line));
                    let ours = first.iter().find(|line| !lines.contains(line));
                    return Some(format!("0 says {ours:?}, {server} says {other:?}"));
                }
            }
        }
        None
    }
}

/// Everything about a node on which all must agree.
fn agreed_line(node: &NodeInfo) -> String {
    let NodeInfo {
        id,
        endpoint,
        primary,
        config_epoch,
        slots,
        ..
    } = node;
    let flags = node.flags.difference(NodeFlags::MYSELF).names();
    format!("{id} {endpoint} {flags} {primary:?} {config_epoch} {slots:?}")
}
