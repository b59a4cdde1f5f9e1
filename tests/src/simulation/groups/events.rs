//! The faults and the operator's commands of a plan, and how a seed draws them.

use std::time::Duration;

use engine::random::Random;
use runtime::simulation::Route;

use super::plan::{Layout, Plan};
use crate::seeds::one_of;

/// Something that happens to the servers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Event {
    pub(crate) moment: Moment,
    pub(crate) target: Target,
    pub(crate) action: Action,
}

/// The time of an event, from the beginning of the previous event.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Moment {
    After(Duration),
    /// Right after this many further lines in the logs. Servers log the steps of loads, full syncs, rewrites and promotions, so
    /// these events fall into them.
    AfterLogLines(usize),
    /// This long after all stopped nodes have been started again, as when an operator restarts them in turn.
    AfterRestarts(Duration),
}

/// The node of an event. Roles are those that were last observed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Target {
    /// The primary of a queue.
    Primary {
        queue: usize,
    },
    /// One of the other servers with this queue.
    Replica {
        queue: usize,
        choice: usize,
    },
    Sentinel(usize),
    /// The node that has logged last.
    LastInLog,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    Stop(Stop, Return),
    Freeze(Duration),
    /// A client's command holds all shards for this time.
    SlowCommand(Duration),
    ChangeLinks(Links, Route, Duration),
    /// Each sync takes the first time, for the second time.
    SlowDisk(Duration, Duration),
    FullDisk(Duration),
    /// Moves the wall clock by these milliseconds.
    StepClock(i64),
    Order(Order),
    SetTraffic(Traffic),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// SIGTERM.
    Terminate,
    /// The command SHUTDOWN.
    Shutdown,
    Kill,
    PowerCut,
}

/// How a stopped node comes back.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Return {
    /// Time from the end of the process. None if it stays off.
    pub(crate) after: Option<Duration>,
    pub(crate) volume: Volume,
    pub(crate) has_new_address: bool,
}

/// The data files with which a node returns. It always keeps its configuration files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Volume {
    Same,
    Empty,
    /// Those that it had at its previous start, or when the group had formed, as after a restore of its volume.
    Old,
}

/// The links of a node that a fault affects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Links {
    pub(crate) peers: Peers,
    pub(crate) direction: Direction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Peers {
    /// All other nodes, and the clients.
    Everyone,
    /// All other nodes. Clients still reach it.
    Nodes,
    /// One other node, by the distance of their numbers.
    One(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Direction {
    Both,
    Outgoing,
    Incoming,
}

/// A command of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    Failover,
    /// FAILOVER, and FAILOVER ABORT after this time.
    AbortedFailover(Duration),
    SentinelFailover,
    ClusterFailover,
    /// Moves the slot of a queue to the target.
    MoveQueue(usize),
    /// Lets the target copy the primary directly.
    FollowPrimary,
    Save,
    Rewrite,
    /// Turns the AOF of a server with snapshots on or off.
    SetAof(bool),
    Flush,
}

/// The load that the workers put on their queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Traffic {
    /// They add jobs, and remove old ones.
    Busy,
    /// They remove their jobs, until no key is left.
    Draining,
    Quiet,
}

/// The kinds of events. A plan has only some, as a run with everything seldom gets deep into anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    CleanStop,
    Switch,
    Files,
    Traffic,
    Kill,
    PowerCut,
    Freeze,
    Links,
    Disk,
    Clock,
}

/// A kind is listed as often as it should be drawn.
const PLANNED: [Kind; 7] = [
    Kind::CleanStop,
    Kind::CleanStop,
    Kind::CleanStop,
    Kind::Switch,
    Kind::Switch,
    Kind::Files,
    Kind::Traffic,
];
const UNPLANNED: [Kind; 10] = [
    Kind::Kill,
    Kind::Kill,
    Kind::Kill,
    Kind::PowerCut,
    Kind::PowerCut,
    Kind::Freeze,
    Kind::Links,
    Kind::Links,
    Kind::Disk,
    Kind::Clock,
];

/// Draws the events of a plan whose other parts are complete.
pub(crate) fn draw(dice: &mut Random, plan: &Plan) -> Vec<Event> {
    let is_planned = dice.below(4) == 0;
    let mut kinds = PLANNED.to_vec();
    if !is_planned {
        kinds.extend(UNPLANNED);
    }
    let kinds = Vec::from_iter((0..2 + dice.below(4)).map(|_| one_of(dice, &kinds)));
    let mut drawer = Drawer {
        may_lose_volumes: !is_planned && dice.below(5) == 0,
        may_lose_server: !is_planned && plan.layout.fails_over() && dice.below(3) == 0,
        bypasses_sentinels: dice.below(4) == 0,
        dice,
        plan,
    };
    let count = 4 + drawer.dice.below(9);
    (0..count).map(|_| drawer.event(&kinds)).collect()
}

struct Drawer<'a> {
    dice: &'a mut Random,
    plan: &'a Plan,
    may_lose_volumes: bool,
    /// True until one node has been drawn that stays off.
    may_lose_server: bool,
    /// True if the operator of a group also sends FAILOVER to its primary.
    bypasses_sentinels: bool,
}

impl Drawer<'_> {
    fn index(&mut self, count: usize) -> usize {
        self.dice.below(count as u64) as usize
    }

    /// A time of up to one of these numbers of milliseconds, so that short times are as likely as long ones.
    fn time(&mut self, limits: &[u64]) -> Duration {
        let limit = one_of(self.dice, limits);
        Duration::from_micros(self.dice.below(1000 * limit))
    }

    /// The length of a fault: shorter or longer than the servers' timeouts.
    fn length(&mut self) -> Duration {
        self.time(&[200, 2000, 6000, 12_000])
    }

    /// Most events concern the first queue, so that they meet each other.
    fn queue(&mut self) -> usize {
        let queues = self.plan.queues().len();
        if self.dice.below(4) == 0 {
            self.index(queues)
        } else {
            0
        }
    }

    fn primary(&mut self) -> Target {
        Target::Primary {
            queue: self.queue(),
        }
    }

    fn replica(&mut self) -> Target {
        Target::Replica {
            queue: self.queue(),
            choice: self.index(6),
        }
    }

    fn any_node(&mut self) -> Target {
        match self.dice.below(10) {
            0 if self.plan.sentinels > 0 => Target::Sentinel(self.index(self.plan.sentinels)),
            0..=3 => self.primary(),
            4..=7 => self.replica(),
            _ => Target::LastInLog,
        }
    }

    fn event(&mut self, kinds: &[Kind]) -> Event {
        let moment = match self.dice.below(4) {
            0 => Moment::AfterLogLines(1 + self.index(20)),
            1 => Moment::AfterRestarts(self.time(&[100, 1000, 5000])),
            _ => Moment::After(self.time(&[10, 500, 3000, 8000])),
        };
        let mut target = self.any_node();
        let action = match one_of(self.dice, kinds) {
            Kind::CleanStop => self.stop(&[Stop::Terminate, Stop::Shutdown]),
            Kind::Kill => self.stop(&[Stop::Kill]),
            Kind::PowerCut => self.stop(&[Stop::PowerCut]),
            Kind::Freeze if self.dice.below(2) == 0 => Action::Freeze(self.length()),
            Kind::Freeze => Action::SlowCommand(self.length()),
            Kind::Links => self.link_fault(),
            Kind::Disk if self.dice.below(3) == 0 => Action::FullDisk(self.length()),
            Kind::Disk => Action::SlowDisk(self.time(&[100, 3000]), self.length()),
            Kind::Clock => {
                let millis = self.time(&[1000, 60_000, 86_400_000]).as_millis() as i64;
                Action::StepClock(one_of(self.dice, &[millis, -millis]))
            }
            Kind::Files => {
                use Order::{Rewrite, Save, SetAof};
                Action::Order(one_of(
                    self.dice,
                    &[Save, Rewrite, SetAof(true), SetAof(true), SetAof(false)],
                ))
            }
            // In a cluster, the operator would not know which queues the server had at that moment.
            Kind::Traffic if self.plan.layout != Layout::Cluster && self.dice.below(3) == 0 => {
                target = self.primary();
                Action::Order(Order::Flush)
            }
            Kind::Traffic => Action::SetTraffic(traffic(self.dice)),
            Kind::Switch => {
                let order;
                (target, order) = self.switch();
                Action::Order(order)
            }
        };
        Event {
            moment,
            target,
            action,
        }
    }

    fn stop(&mut self, ways: &[Stop]) -> Action {
        let way = one_of(self.dice, ways);
        let stays_off = self.may_lose_server && self.dice.below(3) == 0;
        self.may_lose_server &= !stays_off;
        let volume = match self.dice.below(4) {
            0 if self.may_lose_volumes => Volume::Empty,
            1 if self.may_lose_volumes => Volume::Old,
            _ => Volume::Same,
        };
        let is_found_again = self.plan.uses_names || self.plan.layout == Layout::Cluster;
        let comeback = Return {
            after: Some(self.length()).filter(|_| !stays_off),
            volume,
            has_new_address: way == Stop::PowerCut && is_found_again && self.dice.below(3) == 0,
        };
        Action::Stop(way, comeback)
    }

    fn link_fault(&mut self) -> Action {
        use Direction::{Both, Incoming, Outgoing};
        let one = Peers::One(1 + self.index(self.plan.nodes() - 1));
        let links = Links {
            peers: one_of(self.dice, &[Peers::Everyone, Peers::Nodes, one]),
            direction: one_of(self.dice, &[Both, Both, Outgoing, Incoming]),
        };
        let slow = Route::Slow(self.time(&[50, 1500]));
        let routes = [Route::Silent, Route::Silent, Route::Rejecting, slow];
        Action::ChangeLinks(links, one_of(self.dice, &routes), self.length())
    }

    fn switch(&mut self) -> (Target, Order) {
        match (self.plan.layout, self.dice.below(4)) {
            (Layout::Cluster, 0 | 1) => {
                let queue = self.index(self.plan.queues().len());
                (self.primary(), Order::MoveQueue(queue))
            }
            (Layout::Cluster, _) => (self.replica(), Order::ClusterFailover),
            (Layout::Group, choice) if choice < 2 || !self.bypasses_sentinels => {
                let sentinel = Target::Sentinel(self.index(self.plan.sentinels));
                (sentinel, Order::SentinelFailover)
            }
            (Layout::Chain, 0) => (self.replica(), Order::FollowPrimary),
            (_, 2) => {
                let wait = self.time(&[3, 1000]);
                (self.primary(), Order::AbortedFailover(wait))
            }
            _ => (self.primary(), Order::Failover),
        }
    }
}

pub(crate) fn traffic(dice: &mut Random) -> Traffic {
    one_of(dice, &[Traffic::Busy, Traffic::Draining, Traffic::Quiet])
}
