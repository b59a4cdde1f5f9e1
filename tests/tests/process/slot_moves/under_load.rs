//! Slots move back and forth under writers and readers of several keys, and nodes are killed.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::sleep;
use std::time::{Duration, Instant};

use cluster::slots::Slot;
use darter_tests::real::crowd::number;
use darter_tests::real::replicas::until;
use darter_tests::real::{Client, Reply};
use engine::random::Random;

use super::nodes::{Node, cluster, until_whole};

const TAGS: [&str; 3] = ["{a}", "{b}", "{c}"];
/// Uses a key that it does not declare, so it is undone and runs again.
const SCRIPT: &str = "redis.call('INCR',KEYS[1]..'y');return(redis.call('INCR',KEYS[1]..'x'))";

/// State that the clients share with the test.
#[derive(Default)]
struct Load {
    addresses: Vec<SocketAddr>,
    is_over: AtomicBool,
    /// Odd from a kill until the cluster is whole again.
    phase: AtomicU64,
    /// Port of the node that was killed last.
    victim: AtomicU64,
    /// For each tag, the writes that were acknowledged, and those that may have run.
    acknowledged: [AtomicU64; 3],
    uncertain: [AtomicU64; 3],
}

/// Ends the clients, also at a panic.
struct Stop<'a>(&'a Load);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, SeqCst);
    }
}

/// A client of one slot. It follows MOVED, and accepts other errors only from a killed node.
struct Follower<'a> {
    load: &'a Load,
    at: usize,
    /// Each with the phase in which it was opened.
    clients: HashMap<usize, (Client, u64)>,
}

impl Follower<'_> {
    /// The replies to a pipeline. None if its node has died.
    fn ask(&mut self, commands: &str) -> Option<Vec<Reply>> {
        loop {
            let (address, phase) = (self.load.addresses[self.at], self.load.phase.load(SeqCst));
            let known = self
                .clients
                .remove(&self.at)
                .filter(|it| it.1 == phase)
                .map(|it| it.0);
            let mut client = known.or_else(|| Client::connect(address).ok());
            let replies = client.as_mut().map(|client| {
                commands.split("; ").for_each(|it| _ = client.queue(it));
                client.flush()
            });
            let line = match &replies {
                Some(Ok(replies)) => {
                    self.clients.extend(client.map(|it| (self.at, (it, phase))));
                    match replies
                        .iter()
                        .flat_map(Reply::leaves)
                        .find(|it| matches!(it, Reply::Error(_)))
                    {
                        Some(error) => error.to_string(),
                        None => return Some(replies.clone()),
                    }
                }
                lost => format!("{lost:?}"),
            };
            let is_named =
                |it: &SocketAddr| line.starts_with("-MOVED") && line.ends_with(&it.to_string());
            if let Some(next) = self.load.addresses.iter().position(is_named) {
                self.at = next;
                continue;
            }
            let is_troubled = phase % 2 == 1 || self.load.phase.load(SeqCst) != phase;
            assert!(
                is_troubled && self.load.victim.load(SeqCst) == u64::from(address.port()),
                "{address}: {commands}: {line}"
            );
            self.at = (self.at + 1) % self.load.addresses.len();
            sleep(Duration::from_millis(50));
            if matches!(replies, Some(Err(_))) || self.load.is_over.load(SeqCst) {
                return None;
            }
        }
    }
}

impl Load {
    fn follower(&self) -> Follower<'_> {
        Follower {
            load: self,
            at: 0,
            clients: HashMap::new(),
        }
    }

    /// Counts two keys up together. With replicas, a write counts as acknowledged if WAIT confirms it.
    fn write(&self, index: usize, has_replicas: bool) {
        let (mut client, tag) = (self.follower(), TAGS[index]);
        let wait = if has_replicas { "; WAIT 1 200" } else { "" };
        let forms = [
            format!("MULTI; INCR {tag}x; INCR {tag}y; EXEC{wait}"),
            format!("EVAL {SCRIPT} 1 {tag}{wait}"),
        ];
        for commands in forms
            .iter()
            .cycle()
            .take_while(|_| !self.is_over.load(SeqCst))
        {
            let is_safe = client
                .ask(commands)
                .is_some_and(|it| !has_replicas || it.last() == Some(&Reply::Integer(1)));
            (if is_safe {
                &self.acknowledged
            } else {
                &self.uncertain
            })[index]
                .fetch_add(1, SeqCst);
            self.rest();
        }
    }

    fn read(&self, client: &mut Follower<'_>, index: usize) {
        let (tag, least) = (TAGS[index], self.acknowledged[index].load(SeqCst));
        let Some(replies) = client.ask(&format!("MGET {tag}x {tag}y")) else {
            return;
        };
        let most = self.acknowledged[index].load(SeqCst) + self.uncertain[index].load(SeqCst) + 1;
        let [x, y] = [0, 1].map(|at| replies[0].numbers()[at].unwrap_or(0) as u64);
        assert!(
            x == y && (least..=most).contains(&x),
            "{tag}: {x} and {y}, not {least} to {most}"
        );
    }

    fn rest(&self) {
        sleep(Duration::from_micros(number("REAL_REST_MICROS", 500)));
    }

    /// Moves the slot of a random tag. Kills a node at a random moment if `kills`. Returns true if the move has succeeded.
    fn move_once(&self, nodes: &mut [Node], random: &mut Random, kills: bool) -> bool {
        let tag = TAGS[random.below(3) as usize];
        let (mut client, slot) = (self.follower(), Slot::of(tag.as_bytes()).index());
        assert_eq!(
            client.ask(&format!("HLEN {tag}ballast")),
            Some(vec![Reply::Integer(3000)])
        );
        let source = client.at;
        let others: Vec<usize> = (0..nodes.len())
            .filter(|at| *at != source && nodes[*at].say("ROLE").contains("master"))
            .collect();
        let target = others[random.below(others.len() as u64) as usize];
        let order = format!(
            "CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {}",
            nodes[target].id
        );
        nodes[source].run(&order);
        if !kills {
            return nodes[source].outcome() == "success";
        }
        let states = [
            "connecting",
            "snapshotting",
            "replicating",
            "failover-paused",
            "failover-granted",
        ];
        let earlier = &states[..random.below(6) as usize];
        while {
            let reports = nodes[source].say("CLUSTER GETSLOTMIGRATIONS");
            earlier.iter().any(|it| reports.contains(it))
        } {}
        let victim =
            [source, target, random.below(nodes.len() as u64) as usize][random.below(3) as usize];
        self.victim
            .store(self.addresses[victim].port().into(), SeqCst);
        self.phase.fetch_add(1, SeqCst);
        nodes[victim].server.kill();
        let replicas = nodes.len() - 3;
        if replicas > 0 && random.below(2) == 0 {
            nodes[(victim + 1) % 3].until_says("CLUSTER NODES", ",fail ");
        }
        nodes[victim].restart();
        until_whole(nodes, replicas);
        for node in nodes {
            until("all moves end", || {
                let reports = node.say("CLUSTER GETSLOTMIGRATIONS");
                !states.iter().any(|it| reports.contains(it))
            });
        }
        self.phase.fetch_add(1, SeqCst);
        false
    }
}

/// Runs at least `rounds` moves and for at least `length`. Each tenth move has a kill, if `kills`.
#[allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]
fn run(nodes: &mut [Node], rounds: usize, length: Duration, kills: bool) {
    let load = &Load {
        addresses: nodes.iter().map(|it| it.server.address()).collect(),
        ..Load::default()
    };
    let (has_replicas, began) = (nodes.len() > 3, Instant::now());
    let fields: String = (0..3000).map(|it| format!(" {it} {it}")).collect();
    TAGS.iter()
        .for_each(|tag| _ = load.follower().ask(&format!("HSET {tag}ballast{fields}")));
    let (mut random, mut round, mut moved) = (Random::new(number("SIM_SEED", 1)), 0, 0);
    std::thread::scope(|scope| {
        for index in 0..TAGS.len() {
            scope.spawn(move || Stop(load).0.write(index, has_replicas));
            scope.spawn(move || {
                let (_stop, mut client) = (Stop(load), load.follower());
                while !load.is_over.load(SeqCst) {
                    load.read(&mut client, index);
                    load.rest();
                }
            });
        }
        let _stop = Stop(load);
        while (round < rounds || began.elapsed() < length) && !load.is_over.load(SeqCst) {
            round += 1;
            moved += usize::from(load.move_once(nodes, &mut random, kills && round % 10 == 0));
        }
    });
    println!(
        "{moved} of {round} moves without trouble, {} kills, writes: {:?}",
        load.phase.load(SeqCst) / 2,
        load.acknowledged
    );
    assert!(moved == round || kills && moved > round / 2);
    for (index, tag) in TAGS.iter().enumerate() {
        load.read(&mut load.follower(), index);
        let count = format!(
            "CLUSTER COUNTKEYSINSLOT {}",
            Slot::of(tag.as_bytes()).index()
        );
        until("only one group has the keys", || {
            nodes
                .iter_mut()
                .map(|it| it.say(&count))
                .filter(|it| it != "0")
                .count()
                == nodes.len() / 3
        });
    }
}

const THREE: [&str; 3] = ["0 5000", "5001 10000", "10001 16383"];
const SIX: [&str; 6] = [
    THREE[0],
    THREE[1],
    THREE[2],
    "replica 0",
    "replica 1",
    "replica 2",
];
const SURVIVING: &str =
    "--appendonly yes --cluster-require-full-coverage no --cluster-node-timeout 4000";

#[test]
#[ignore = "needs the binary"]
fn transactions_and_scripts_continue_while_their_slots_move() {
    run(&mut cluster(THREE, ""), 100, Duration::ZERO, false);
}

#[test]
#[ignore = "needs the binary"]
fn a_killed_node_loses_no_acknowledged_write() {
    run(&mut cluster(THREE, SURVIVING), 30, Duration::ZERO, true);
}

#[test]
#[ignore = "takes ten minutes"]
fn soak_slots_move_through_kills_and_failovers() {
    run(
        &mut cluster(SIX, SURVIVING),
        10,
        Duration::from_secs(number("REAL_SECONDS", 600)),
        true,
    );
}
