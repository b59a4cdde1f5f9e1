//! Client-side caching on the real binary with 4 shards: cached values must equal those of the keys.
//!
//! Clients read and write at random, then pause together. Each reader processes its remaining invalidations, and compares its
//! cache. `DARTER` names the binary (default: the one beside this test).

use std::collections::HashMap;
use std::sync::Barrier;

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::{Client, Reply, Server};
use engine::random::Random;

const READERS: usize = 5;
const WRITERS: usize = 3;
/// Number of pauses.
const ROUNDS: usize = 20;
/// Number of pipelines of each client between two pauses.
const PIPELINES: usize = 40;
const KEYS: u64 = 30;

fn key(random: &mut Random) -> String {
    format!("k{}", random.next_u64() % KEYS)
}

/// The command whose reply is cached for `key`. The names of streams begin with `s`.
fn read_of(key: &str) -> String {
    if key.starts_with('s') {
        format!("XREAD STREAMS {key} 0")
    } else {
        format!("GET {key}")
    }
}

fn keys(random: &mut Random) -> Vec<String> {
    let count = random.next_u64() % 4 + 1;
    (0..count).map(|_| key(random)).collect()
}

/// Values that a reader has cached.
#[derive(Default)]
struct Cache {
    values: HashMap<String, Reply>,
    told: usize,
}

impl Cache {
    /// Processes replies to reads of these keys (one list for each reply), and push messages among them.
    fn take(&mut self, reads: Vec<Vec<String>>, replies: Vec<Reply>) {
        let mut reads = reads.into_iter();
        for reply in replies {
            match reply {
                Reply::Push(message) => self.forget(&message[1]),
                reply => {
                    let keys = reads.next().expect("each command has a reply");
                    let values: &[Reply] = match reply.elements() {
                        [] => std::slice::from_ref(&reply),
                        _ if matches!(reply, Reply::Map(_)) => std::slice::from_ref(&reply),
                        elements => elements,
                    };
                    self.values
                        .extend(keys.into_iter().zip(values.iter().cloned()));
                }
            }
        }
    }

    fn forget(&mut self, stale: &Reply) {
        self.told += 1;
        if stale.is_null() {
            self.values.clear();
        }
        for key in stale.elements() {
            let Reply::Bulk(Some(name)) = key else {
                panic!("not a key: {key}");
            };
            self.values.remove(&*String::from_utf8_lossy(name));
        }
    }
}

/// Sends a pipeline of reads, sometimes with a write.
fn read_some(client: &mut Client, random: &mut Random, cache: &mut Cache) {
    let mut reads = Vec::new();
    for _ in 0..random.next_u64() % 6 + 1 {
        let keys = keys(random);
        match random.next_u64() % 10 {
            0 => {
                client.queue(&format!("SET {} own", keys[0]));
                reads.push(Vec::new());
            }
            1 | 2 => {
                client.queue("MULTI");
                keys.iter().for_each(|key| {
                    client.queue(&format!("GET {key}"));
                });
                client.queue("EXEC");
                reads.extend(std::iter::repeat_n(Vec::new(), keys.len() + 1));
                reads.push(keys);
            }
            6 => {
                let stream = format!("s{}", keys[0]);
                client.queue(&read_of(&stream));
                reads.push(vec![stream]);
            }
            3..6 => {
                client.queue(&format!("MGET {}", keys.join(" ")));
                reads.push(keys);
            }
            _ => {
                client.queue(&format!("GET {}", keys[0]));
                reads.push(vec![keys[0].clone()]);
            }
        }
    }
    let replies = client.flush_with_pushes().expect("the server answers");
    cache.take(reads, replies);
}

fn write_some(client: &mut Client, random: &mut Random) {
    for _ in 0..random.next_u64() % 3 + 1 {
        let value = random.next_u64();
        let (one, other) = (key(random), key(random));
        client.queue(&match random.next_u64() % 40 {
            0 => "FLUSHALL".to_owned(),
            1..4 => format!("SET {one} {value} PX 2"),
            4..8 => format!("RENAME {one} {other}"),
            8..20 => format!("MSET {one} {value} {other} {value}"),
            20..28 => format!("XADD s{one} MAXLEN 1 * field {value}"),
            _ => format!("SET {one} {value}"),
        });
    }
    client.flush().expect("the server answers");
}

/// Waits until all previous invalidations must have arrived, then checks the cache.
fn compare(client: &mut Client, truth: &mut Client, cache: &mut Cache) {
    let replies = client.queue("PING").flush_with_pushes();
    cache.take(vec![Vec::new()], replies.expect("the server answers"));
    for (key, cached) in &cache.values {
        let there = truth.ask(&read_of(key)).expect("the server answers");
        let is_same = there == *cached || (there.is_null() && cached.is_null());
        assert!(
            is_same,
            "{key} is {there} in the server, {cached} in the cache"
        );
    }
}

fn no_cache_is_stale(mode: &str) {
    let mut server = Server::start(4);
    let address = server.address();
    let connect = || Client::connect(address).expect("the server accepts connections");
    let barrier = Barrier::new(READERS + WRITERS);
    let told = std::thread::scope(|scope| {
        let barrier = &barrier;
        for number in 0..WRITERS {
            scope.spawn(move || {
                let (mut client, mut random) = (connect(), Random::new(100 + number as u64));
                for _ in 0..ROUNDS {
                    (0..PIPELINES).for_each(|_| write_some(&mut client, &mut random));
                    // Wait until all keys with a short expiry are gone, so that nothing changes while caches are compared.
                    std::thread::sleep(std::time::Duration::from_millis(250));
                    barrier.wait();
                    barrier.wait();
                }
            });
        }
        let readers: Vec<_> = (0..READERS)
            .map(|number| {
                scope.spawn(move || {
                    let (mut client, mut truth) = (connect(), connect());
                    let (mut random, mut cache) = (Random::new(number as u64), Cache::default());
                    client.ask("HELLO 3").expect("the server answers");
                    truth.ask("HELLO 3").expect("the server answers");
                    let tracks = client.ask(&format!("CLIENT TRACKING ON {mode}"));
                    assert!(tracks.expect("the server answers").is_ok());
                    for _ in 0..ROUNDS {
                        for _ in 0..PIPELINES {
                            read_some(&mut client, &mut random, &mut cache);
                        }
                        barrier.wait();
                        compare(&mut client, &mut truth, &mut cache);
                        barrier.wait();
                    }
                    cache.told
                })
            })
            .collect();
        let told = readers.into_iter().map(|reader| reader.join());
        told.map(|told| told.expect("no thread panicked"))
            .sum::<usize>()
    });
    assert!(told > 100, "only {told} invalidations");
    assert!(server.is_alive(), "the server ended");
}

#[test]
#[ignore = "starts the server"]
fn caches_with_default_tracking_are_never_stale() {
    no_cache_is_stale("");
}

#[test]
#[ignore = "starts the server"]
fn caches_with_broadcast_tracking_are_never_stale() {
    no_cache_is_stale("BCAST");
}

#[test]
#[ignore = "starts the server"]
fn redirected_invalidations_arrive_in_order() {
    let mut server = Server::start(4);
    let address = server.address();
    let connect = || Client::connect(address).expect("the server accepts connections");
    for _ in 0..10 {
        let [mut one, mut other, mut writer, mut hearer] = [(); 4].map(|()| connect());
        hearer.ask("HELLO 3").expect("the server answers");
        let id = hearer.ask("CLIENT ID").expect("the server answers");
        let id = id.number().expect("the ID is a number");
        for reader in [&mut one, &mut other] {
            let tracks = reader.ask(&format!("CLIENT TRACKING ON REDIRECT {id}"));
            assert!(tracks.expect("the server answers").is_ok());
        }
        for round in 0..100 {
            let keys = ["first", "second"].map(|name| format!("{name}{{{round}}}"));
            one.ask(&format!("GET {}", keys[0]))
                .expect("the server answers");
            other
                .ask(&format!("GET {}", keys[1]))
                .expect("the server answers");
            for key in &keys {
                writer
                    .ask(&format!("INCR {key}"))
                    .expect("the server answers");
            }
            let told = hearer.queue("PING").flush_with_pushes();
            let told = told.expect("the server answers");
            let heard = told.iter().filter_map(|reply| match reply {
                Reply::Push(message) => Some(message[1].leaves()[0].clone()),
                _ => None,
            });
            let keys = keys.map(|key| Reply::Bulk(Some(key.into_bytes())));
            assert_eq!(heard.collect::<Vec<_>>(), keys);
        }
    }
    assert!(server.is_alive(), "the server ended");
}

#[test]
#[ignore = "starts the server"]
fn client_caching_works_if_client_is_renamed() {
    let server = Server::with_options(4, &["--rename-command", "CLIENT", "PEER"]);
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    let mut ask = |line| client.ask(line).expect("the server answers");
    assert!(ask("PEER TRACKING ON OPTIN").is_ok());
    assert!(ask("PEER CACHING YES").is_ok());
    let (info, flag) = (ask("PEER TRACKINGINFO"), b"caching-yes".to_vec());
    assert!(info.leaves().contains(&&Reply::Bulk(Some(flag))), "{info}");
}

#[test]
#[ignore = "starts the server"]
fn invalidations_do_not_wait_for_a_blocked_command() {
    let server = Server::start(4);
    for mode in ["", "BCAST"] {
        for wait in [
            "BLPOP jobs 0",
            "BLPOP a 0",
            "WAIT 1 0",
            "XREAD BLOCK 0 STREAMS a $",
        ] {
            let client = &mut connect(server.address());
            for line in [
                "HELLO 3",
                "SET a 1",
                &format!("CLIENT TRACKING ON {mode}"),
                "GET a",
            ] {
                ask(client, line);
            }
            client
                .queue("DEL a b")
                .queue(wait)
                .send()
                .expect("the server reads");
            let replies = [(); 2].map(|()| client.read().expect("the server sends both"));
            assert!(
                matches!(replies, [Reply::Integer(1), Reply::Push(_)]),
                "{mode} {wait}: {replies:?}"
            );
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn a_full_table_makes_room_for_the_keys_in_use() {
    let server = Server::with_options(1, &["--tracking-table-max-keys", "2000"]);
    let client = &mut connect(server.address());
    ask(client, "HELLO 3");
    ask(client, "CLIENT TRACKING ON");
    let mut invalidations_after_reading = |prefix: &str, keys: usize| {
        let keys = Vec::from_iter((0..keys).map(|key| format!("{prefix}{key}")));
        let replies = client
            .queue(&format!("EXISTS {}", keys.join(" ")))
            .flush_with_pushes();
        replies.expect("the server answers").len() - 1
    };
    invalidations_after_reading("dead", 2000);
    let total: usize = (0..20)
        .map(|_| invalidations_after_reading("hot", 200))
        .sum();
    assert!((200..400).contains(&total), "{total}");
}

#[test]
#[ignore = "starts the server"]
fn no_client_has_the_id_zero() {
    let server = Server::start(1);
    let reply = ask(
        &mut connect(server.address()),
        "CLIENT TRACKING ON REDIRECT 0",
    );
    assert!(reply.to_string().contains("does not exist"), "{reply}");
}
