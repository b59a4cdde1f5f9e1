//! Counts the messages of an idle cluster, and those that Redis's rule for PINGs leads to.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cluster::bus::LinkId;
use cluster::file::NodesFile;
use cluster::machine::{Action, Event, Machine, Now, SaveId, Settings, Start, TICK};
use engine::random::Random;
use engine::time::{SteadyMillis, UnixMillis};

/// Traffic of a cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Traffic {
    /// Messages that a node sends each second.
    pub messages: f64,
    /// Time in milliseconds in which a primary had no contact with a majority, at worst.
    pub silence: i64,
}

const PORT: u16 = 7000;
const LOCAL: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// An event for a machine that is carried out at the same time.
enum Next {
    Connected(LinkId),
    Accepted(LinkId),
    Received(LinkId, Arc<[u8]>),
    Saved(SaveId),
}

/// Machines whose messages arrive at once.
struct Cluster {
    machines: Vec<Machine>,
    peers: BTreeMap<(usize, LinkId), (usize, LinkId)>,
    accepted: u64,
    next: VecDeque<(usize, Next)>,
    now: i64,
    sent: u64,
    /// For each machine the end of the time in which it may serve.
    until: Vec<i64>,
}

impl Cluster {
    fn time(&self) -> Now {
        Now {
            steady: SteadyMillis(self.now),
            wall: UnixMillis(1_700_000_000_000 + self.now),
        }
    }

    fn carry_out(&mut self, machine: usize, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::Connect { link, port, .. } => {
                    let other = usize::from(port - PORT - 10_000);
                    self.accepted += 1;
                    let accepted = LinkId::Accepted(self.accepted);
                    self.peers.insert((machine, link), (other, accepted));
                    self.peers.insert((other, accepted), (machine, link));
                    self.next.push_back((other, Next::Accepted(accepted)));
                    self.next.push_back((machine, Next::Connected(link)));
                }
                Action::Send { link, message } => {
                    self.sent += 1;
                    let (other, link) = self.peers[&(machine, link)];
                    self.next.push_back((other, Next::Received(link, message)));
                }
                Action::Save { save, .. } => self.next.push_back((machine, Next::Saved(save))),
                Action::ServeUntil(until) => self.until[machine] = until.0,
                _ => {}
            }
        }
    }

    fn feed(&mut self, machine: usize, event: Event<'_>) {
        let (now, mut actions) = (self.time(), Vec::new());
        self.machines[machine].on(event, now, &mut actions);
        self.carry_out(machine, actions);
    }

    fn settle(&mut self) {
        while let Some((machine, next)) = self.next.pop_front() {
            match next {
                Next::Connected(link) => {
                    self.feed(machine, Event::Connected { link, local: LOCAL })
                }
                Next::Accepted(link) => {
                    let (local, remote) = (LOCAL, LOCAL);
                    self.feed(
                        machine,
                        Event::Accepted {
                            link,
                            local,
                            remote,
                        },
                    );
                }
                Next::Received(link, bytes) => self.feed(
                    machine,
                    Event::Received {
                        link,
                        bytes: &bytes,
                    },
                ),
                Next::Saved(save) => self.feed(machine, Event::Saved(save)),
            }
        }
    }
}

/// File of one of `count` nodes that know each other: a half are primaries, the others their replicas.
fn file(me: usize, count: usize) -> NodesFile {
    let half = count / 2;
    let lines = (0..count).map(|node| {
        let (port, primary) = (usize::from(PORT) + node, node % half);
        let myself = if node == me { "myself," } else { "" };
        let place = format!(
            "{node:040} 127.0.0.1:{port}@{},,shard-id={primary:040}",
            port + 10_000
        );
        if node < half {
            let (first, end) = (16384 * node / half, 16384 * (node + 1) / half);
            let slots = format!("{first}-{}", end - 1);
            format!(
                "{place} {myself}master - 0 0 {} connected {slots}\n",
                node + 1
            )
        } else {
            format!("{place} {myself}slave {primary:040} 0 0 0 connected\n")
        }
    });
    let vars = format!("vars currentEpoch {count} lastVoteEpoch 0\n");
    let text: String = lines.chain([vars]).collect();
    NodesFile::parse(text.as_bytes(), false).expect("the file is good")
}

/// Simulates an idle cluster for some seconds, and counts what `count` nodes send in the second half.
pub fn of_darter(count: usize, node_timeout: i64, seconds: i64) -> Traffic {
    let mut cluster = Cluster {
        machines: Vec::new(),
        peers: BTreeMap::new(),
        accepted: 0,
        next: VecDeque::new(),
        now: 1_000_000,
        sent: 0,
        until: vec![0; count],
    };
    let mut all = Vec::new();
    for node in 0..count {
        let mut settings = Settings::of_port(PORT + node as u16);
        settings.node_timeout = node_timeout;
        let (start, seed) = (Start::File(file(node, count)), node as u64);
        let mut actions = Vec::new();
        let mut machine = Machine::new(start, settings, seed, cluster.time(), &mut actions);
        machine.on(
            Event::Loaded(&Default::default()),
            cluster.time(),
            &mut actions,
        );
        cluster.machines.push(machine);
        all.push(actions);
    }
    for (node, actions) in all.into_iter().enumerate() {
        cluster.carry_out(node, actions);
    }
    cluster.settle();
    let (ticks, mut silence) = (seconds * 1000 / TICK, 0);
    for tick in 0..ticks {
        cluster.now += TICK;
        if tick == ticks / 2 {
            cluster.sent = 0;
        }
        for node in 0..count {
            // Nodes do not start at the same moment.
            if tick >= node as i64 % 10 {
                cluster.feed(node, Event::Tick);
                cluster.settle();
            }
            if tick > ticks / 2 && node < count / 2 {
                silence = silence.max(cluster.now + node_timeout - cluster.until[node]);
            }
        }
    }
    let time = (seconds - seconds / 2) as f64;
    Traffic {
        messages: cluster.sent as f64 / time / count as f64,
        silence,
    }
}

/// Applies Redis's rule to `count` nodes: each second a PING to the one of five random nodes with the oldest PONG, and one to
/// each node whose last PONG is older than half the node timeout. PONGs are also known by gossip about a tenth of the nodes.
pub fn of_redis(count: usize, node_timeout: i64, seconds: i64) -> Traffic {
    let mut random = Random::new(1);
    let mut pongs = vec![vec![0_i64; count]; count];
    let (ticks, mut sent) = (seconds * 1000 / TICK, 0_u64);
    for tick in 0..ticks {
        let now = 100_000 + tick * TICK;
        if tick == ticks / 2 {
            sent = 0;
        }
        for node in 0..count {
            let mut receivers = Vec::new();
            if (tick + node as i64) % 10 == 0 {
                let some = (0..5).map(|_| random.below(count as u64) as usize);
                let some = some.filter(|other| *other != node);
                receivers.extend(some.min_by_key(|other| pongs[node][*other]));
            }
            let is_old = |other: &usize| now - pongs[node][*other] > node_timeout / 2;
            receivers.extend((0..count).filter(|other| *other != node).filter(is_old));
            for other in receivers {
                sent += 2;
                pongs[node][other] = now;
                for (from, to) in [(node, other), (other, node)] {
                    for _ in 0..(count / 10).max(3) {
                        let about = random.below(count as u64) as usize;
                        // Gossip has whole seconds.
                        let known = pongs[from][about] / 1000 * 1000;
                        if about != from && about != to {
                            pongs[to][about] = pongs[to][about].max(known);
                        }
                    }
                }
            }
        }
    }
    let time = (seconds - seconds / 2) as f64;
    Traffic {
        messages: sent as f64 / time / count as f64,
        silence: 0,
    }
}
