//! Backups of a cluster through a balancer that picks nodes at random, under writes, both kinds of slot moves, and failovers.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use cluster::slots::Slot;
use darter_tests::real::crowd::{ask, connect, number};
use darter_tests::real::replicas::until;
use darter_tests::real::{Client, Reply, Scene};
use engine::random::Random;

use super::balancer::Balancer;
use super::{darter, keys_of_backup};
use crate::slot_moves::nodes::{Node, cluster, text, until_whole};

/// Number of hash tags, and so of slots with keys.
const TAGS: u64 = 12;
/// Number of keys before the first backup.
const FIRST_KEYS: u64 = 240;

fn key(number: u64) -> String {
    format!("{{{}}}{number}", number % TAGS)
}

/// Writes one new key after the other, and follows redirections.
struct Writer {
    entry: SocketAddr,
    clients: HashMap<SocketAddr, Client>,
}

impl Writer {
    fn write(&mut self, number: u64) {
        let (mut address, mut asks) = (self.entry, false);
        until("a write is acknowledged", || {
            let client = self
                .clients
                .entry(address)
                .or_insert_with(|| connect(address));
            if asks {
                client.queue("ASKING");
            }
            match client
                .queue(&format!("SET {} v", key(number)))
                .flush()
                .map(|mut replies| replies.pop())
            {
                Ok(Some(Reply::Error(error))) => {
                    asks = error.starts_with("ASK");
                    let target = error.rsplit(' ').next().and_then(|word| word.parse().ok());
                    address = target.unwrap_or(self.entry);
                    false
                }
                Ok(_) => true,
                // A change of role may close connections.
                Err(_) => self.clients.remove(&address).is_none(),
            }
        });
    }
}

fn is_primary(node: &mut Node) -> bool {
    node.say("CLUSTER NODES").contains("myself,master")
}

/// Waits until exactly one node serves the slot of `key` and all others name it. Returns its index.
fn owner(nodes: &mut [Node], key: &str) -> usize {
    let mut owner = None;
    until("the nodes agree on an owner", || {
        let replies: Vec<String> = nodes
            .iter_mut()
            .map(|node| node.say(&format!("EXISTS {key}")))
            .collect();
        owner = replies.iter().position(|reply| !reply.starts_with('-'));
        owner.is_some_and(|owner| {
            let address = nodes[owner].server.address().to_string();
            replies
                .iter()
                .filter(|reply| reply.ends_with(&address))
                .count()
                == nodes.len() - 1
        })
    });
    owner.expect("there is one")
}

fn move_key_by_key(source: &mut Node, target: &mut Node, slot: usize) {
    // It refuses until it has deleted the keys that an atomic move has left.
    target.until_says(
        &format!("CLUSTER SETSLOT {slot} IMPORTING {}", source.id),
        "+OK",
    );
    source.until_says(
        &format!("CLUSTER SETSLOT {slot} MIGRATING {}", target.id),
        "+OK",
    );
    let port = target.server.address().port().to_string();
    while let keys @ [_, ..] = ask(
        &mut source.client,
        &format!("CLUSTER GETKEYSINSLOT {slot} 8"),
    )
    .elements()
    {
        let keys: Vec<String> = keys.iter().cloned().map(text).collect();
        let words = ["MIGRATE", "127.0.0.1", &port, "", "0", "60000", "KEYS"];
        let words: Vec<&str> = words
            .into_iter()
            .chain(keys.iter().map(String::as_str))
            .collect();
        let replies = source
            .client
            .queue_words(&words)
            .flush()
            .expect("the node answers");
        assert!(replies[0].is_ok(), "{replies:?}");
    }
    let end = format!("CLUSTER SETSLOT {slot} NODE {}", target.id);
    target.run(&end);
    source.run(&end);
}

/// Moves a slot with keys in one of the two ways, or lets the replica take over.
fn change(nodes: &mut [Node], random: &mut Random) {
    let key = key(random.below(TAGS));
    let slot = Slot::of(key.as_bytes()).index();
    let source = owner(nodes, &key);
    let target = random.below(nodes.len() as u64) as usize;
    if !is_primary(&mut nodes[target]) {
        if random.below(3) == 0 {
            let replica = &mut nodes[target];
            // On a busy machine a failover may time out.
            until("the failover", || {
                replica.say("CLUSTER FAILOVER");
                (0..100).any(|_| {
                    std::thread::sleep(Duration::from_millis(50));
                    is_primary(replica)
                })
            });
            until_whole(nodes, 1);
        }
    } else if let Ok([source, target]) = nodes.get_disjoint_mut([source, target]) {
        if random.below(2) == 0 {
            move_key_by_key(source, target, slot);
        } else {
            source.run(&format!(
                "CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {}",
                target.id
            ));
            source.outcome();
        }
    }
    owner(nodes, &key);
}

/// Ends the other threads, also after a panic.
struct Ending<'a>(&'a AtomicBool);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

/// Takes backups. Each must fail, or have every key that was written before it, once.
#[expect(
    clippy::print_stdout,
    reason = "the figures are the result of a long run"
)]
fn take_backups(count: u64) {
    let seed = number("FUZZ_SEED", 1);
    let scene = Scene::new(&format!("moving-backups-{count}"));
    let mut nodes = cluster(["0 5000", "5001 11000", "11001 16383", "replica 0"], "");
    let balancer = Balancer::at_random(
        nodes.iter().map(|node| node.server.address()).collect(),
        seed,
    );
    let mut writer = Writer {
        entry: nodes[1].server.address(),
        clients: HashMap::new(),
    };
    (0..FIRST_KEYS).for_each(|number| writer.write(number));
    let (written, changes) = (AtomicU64::new(FIRST_KEYS), AtomicU64::new(0));
    let has_ended = AtomicBool::new(false);
    let mut whole = 0;
    std::thread::scope(|scope| {
        let _ending = Ending(&has_ended);
        scope.spawn(|| {
            while !has_ended.load(Ordering::Acquire) {
                writer.write(written.load(Ordering::Acquire));
                written.fetch_add(1, Ordering::AcqRel);
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        scope.spawn(|| {
            let mut random = Random::new(seed);
            while !has_ended.load(Ordering::Acquire) {
                change(&mut nodes, &mut random);
                changes.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(Duration::from_millis(20));
            }
        });
        for turn in 0..count {
            let (name, before) = (turn.to_string(), written.load(Ordering::Acquire));
            let (status, said) = darter(&format!(
                "backup {} --cluster --from {}",
                scene.path(&name),
                balancer.address
            ));
            if status != 0 {
                assert_eq!(status, 1, "{said}");
                continue;
            }
            let keys = keys_of_backup(&scene, &name);
            assert!(
                keys.windows(2).all(|pair| pair[0] != pair[1]),
                "backup {turn} has a key twice"
            );
            let lacking: Vec<String> = (0..before)
                .map(key)
                .filter(|key| keys.binary_search(key).is_err())
                .collect();
            assert!(
                lacking.is_empty(),
                "backup {turn} lacks {lacking:?}: {said}"
            );
            whole += 1;
        }
    });
    let summary = format!(
        "{whole} backups whole, {} failed, during {changes:?} moves and failovers",
        count - whole
    );
    println!("{summary}");
    assert!(whole * 4 >= count * 3, "{summary}");
}

#[test]
#[ignore = "starts processes"]
fn each_backup_is_whole_or_fails() {
    take_backups(12);
}

#[test]
#[ignore = "starts processes, and takes minutes"]
fn soak_each_backup_is_whole_or_fails() {
    take_backups(number("CLUSTER_BACKUPS", 200));
}
