//! A node whose data takes 90 % of `maxmemory` evicts nothing, whatever else it does, and keeps to
//! the manual's formula. `BUDGETS_SEED` and `BUDGETS_ROUNDS` vary the run.

use std::net::SocketAddr;

use darter_tests::real::crowd::{ask, connect, number};
use darter_tests::real::filling::{incompressible_text, settle};
use darter_tests::real::replicas::{count, until, until_linked};
use darter_tests::real::{Client, free_address};
use engine::key::slot::Slot;
use engine::random::Random;

use super::HALVES;
use super::nodes::{Node, cluster};
use crate::budgets::{assert_within_formula, until_readers_wait};

const VALUE: usize = 100_000;

fn fill_stream(node: &mut Node, entries: usize) {
    let text = incompressible_text(10_000, 1);
    node.script(&format!(
        "for i = 1, {entries} do redis.call('XADD', '{{b}}stream', i, 'f', '{text}') end"
    ));
}

#[test]
#[ignore = "needs the binary"]
fn a_stream_moves_without_a_second_copy_while_its_groups_change() {
    let [mut source, mut target] = cluster(HALVES, "--rdbcompression no");
    fill_stream(&mut source, 5000);
    source.script(super::BALLAST);
    source.run("XGROUP CREATE {b}stream kept 0; XGROUP CREATE {b}stream gone 0; XGROUP CREATE {b}stream changed 0");
    source.run("XREADGROUP GROUP changed c COUNT 3 STREAMS {b}stream >; XDEL {b}stream 2");
    let peak = source.server.peak_resident();
    source.begin_slow_move(&target);
    source.run(
        "XGROUP DESTROY {b}stream gone; XGROUP CREATE {b}stream new 7; XACK {b}stream changed 1",
    );
    let before = source.say("XINFO STREAM {b}stream FULL COUNT 3");
    assert_eq!(source.outcome(), "success");
    assert!(target.say("XINFO STREAM {b}stream FULL COUNT 3") == before);
    let grown = source.server.peak_resident().saturating_sub(peak) >> 20;
    assert!(grown < 25, "{grown} MB for a stream of 50 MB");
}

/// The clients of the full node.
struct Clients {
    /// Its `plain-port`, which also serves the keys of the other node.
    address: SocketAddr,
    /// Hashes on all its shards, in slots that stay.
    keys: Vec<String>,
    value: String,
}

impl Clients {
    /// Queues a command for random keys, in place of `#`. `$` stands for a value.
    fn pipeline(&self, command: &str, length: usize, random: &mut Random) -> Client {
        let mut client = connect(self.address);
        for _ in 0..length {
            let key = &self.keys[random.below(self.keys.len() as u64) as usize];
            let words = command.split(' ').map(|word| match word {
                "#" => key,
                "$" => &self.value,
                word => word,
            });
            client.queue_words(&Vec::from_iter(words));
        }
        client
    }

    fn read_late(&self, command: &str, random: &mut Random) {
        let mut readers = [(); 20].map(|()| self.pipeline(command, 300, random));
        readers
            .iter_mut()
            .for_each(|it| it.send().expect("the server reads"));
        until_readers_wait(&mut connect(self.address));
        settle(&mut readers[0]);
    }

    fn act(&self, kind: usize, random: &mut Random) {
        let command = match kind {
            0 => return self.read_late("HGET # f", random),
            1 => return self.read_late("GET {a}", random),
            2 => "HSET # f $",
            3 => "EVAL redis.call('hset',KEYS[1],'f',ARGV[1]) 1 # $",
            4 => "SET {a} $",
            _ => "SET {b} $",
        };
        settle(&mut self.pipeline(command, 150, random));
    }
}

fn operate(kind: usize, [node, other, replica]: &mut [Node; 3]) {
    match kind {
        0 => node.until_says("BGSAVE", "started"),
        1 => node.until_says("BGREWRITEAOF", "started"),
        2 => {
            let syncs = count(&mut node.client, "stats", "sync_full");
            node.run("DEBUG CHANGE-REPL-ID; CLIENT KILL TYPE replica");
            until("a full sync", || {
                count(&mut node.client, "stats", "sync_full") > syncs
            });
            until_linked(&mut replica.client);
        }
        3 => {
            node.move_to(other);
            other.move_to(node);
        }
        _ => {
            node.run("DEBUG AOF-FLUSH-SLEEP 200000; CONFIG SET rdb-key-save-delay 3000");
            node.until_says("BGSAVE", "started");
            node.until_says("INFO persistence", "rdb_bgsave_in_progress:0");
            node.run("DEBUG AOF-FLUSH-SLEEP 0; CONFIG SET rdb-key-save-delay 0");
        }
    }
}

/// The numbers below `kinds` without end, each time in another order.
fn shuffled(kinds: usize, mut random: Random) -> impl Iterator<Item = usize> {
    let deck = move || {
        let mut deck = Vec::from_iter(0..kinds);
        deck.sort_by_cached_key(|_| random.next_u64());
        deck
    };
    std::iter::repeat_with(deck).flatten()
}

fn do_everything(shards: u16) {
    let options = format!(
        "--cores {shards} --rdbcompression no --client-output-buffer-limit replica 48mb 0 0"
    );
    let mut nodes = cluster([HALVES[0], HALVES[1], "replica 0"], &options);
    let stays = |key: &String| matches!(Slot::of(key.as_bytes()).index(), 0..3000 | 4000..8192);
    let clients = &Clients {
        address: free_address(),
        keys: (0..)
            .map(|it| format!("key{it}"))
            .filter(stays)
            .take(200)
            .collect(),
        value: "v".repeat(VALUE),
    };
    let (node, value) = (&mut nodes[0], &clients.value);
    node.run(&format!(
        "CONFIG SET appendonly yes plain-port {}; SET {{b}} {value}",
        clients.address.port()
    ));
    assert!(ask(&mut connect(clients.address), &format!("SET {{a}} {value}")).is_ok());
    clients
        .keys
        .iter()
        .for_each(|key| settle(node.client.queue_words(&["HSET", key, "f", value])));
    fill_stream(node, 400);
    let limit = counted_bytes(node) / 9 * 10;
    node.run(&format!(
        "CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru"
    ));

    let mut seeds = Random::new(number("BUDGETS_SEED", 1) + u64::from(shards));
    let mut random = || Random::new(seeds.next_u64());
    let mut acts = shuffled(6, random());
    for operation in shuffled(5, random()).take(number("BUDGETS_ROUNDS", 5) as usize) {
        std::thread::scope(|scope| {
            for kind in acts.by_ref().take(2) {
                let mut random = random();
                scope.spawn(move || clients.act(kind, &mut random));
            }
            operate(operation, &mut nodes);
        });
        assert_within_formula(&nodes[0].server, &["aof", "snapshot", "replication"]);
        assert_eq!(
            count(&mut nodes[0].client, "stats", "evicted_keys"),
            0,
            "operation {operation}"
        );
    }
    assert_eq!(nodes[0].say("DBSIZE"), "202");
}

/// Bytes that count towards `maxmemory`.
fn counted_bytes(node: &mut Node) -> u64 {
    let info = super::nodes::text(ask(&mut node.client, "INFO memory"));
    let field = |name| -> u64 {
        let value = info
            .lines()
            .find_map(|line| line.strip_prefix(name)?.parse().ok());
        value.expect("INFO has this field")
    };
    field("used_memory:") - field("mem_not_counted_for_evict:")
}

#[test]
#[ignore = "needs the binary"]
fn nothing_but_data_evicts_on_two_shards() {
    do_everything(2);
}

#[test]
#[ignore = "needs the binary"]
fn nothing_but_data_evicts_on_sixteen_shards() {
    do_everything(16);
}
