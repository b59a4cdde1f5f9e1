//! Processors, memory, the log and the tier when partitions change their cores, or one core is in a long script.

use std::collections::BTreeSet;
use std::fs;

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::filling::incompressible_text;
use darter_tests::real::replicas::{count, follow, info, until, until_linked};
use darter_tests::real::{Client, Reply, Scene, Server};
use engine::key::partition::Partitioning;

const CORES: u16 = 4;

fn start(options: &str) -> Server {
    Server::with_options(CORES, &Vec::from_iter(options.split(' ')))
}

/// By partition: the core that holds it.
fn holders(client: &mut Client) -> Vec<u16> {
    let holder = |partition| {
        let line = info(client, "cores", &format!("core{partition}"));
        let (_, holder) = line.rsplit_once("keys_held_by=").expect(&line);
        holder.parse().expect(&line)
    };
    (0..CORES).map(holder).collect()
}

fn spread_over(client: &mut Client, cores: usize) {
    assert!(ask(client, &format!("CONFIG SET serving-cores {cores}")).is_ok());
    until(&format!("{cores} cores hold the keys"), || {
        BTreeSet::from_iter(holders(client)).len() == cores
    });
}

fn run_all(client: &mut Client, commands: impl Iterator<Item = String>) {
    for batch in Vec::from_iter(commands).chunks(100) {
        for command in batch {
            client.queue(command);
        }
        for reply in flush(client) {
            assert!(!matches!(reply, Reply::Error(_)), "{reply}");
        }
    }
}

fn status_field(status: &str, name: &str) -> String {
    let value = status.lines().find_map(|line| line.strip_prefix(name));
    value.expect(name).trim().to_owned()
}

/// The lists of processors of the threads with this name.
fn processors_of(server: &Server, name: &str) -> Vec<String> {
    let threads = fs::read_dir(format!("/proc/{}/task", server.thread_of_core(0))).unwrap();
    threads
        .filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("status")).ok())
        .filter(|status| status_field(status, "Name:") == name)
        .map(|status| status_field(&status, "Cpus_allowed_list:"))
        .collect()
}

#[test]
#[ignore = "starts the server"]
fn each_kind_of_thread_runs_on_the_processors_of_its_list() {
    let all = status_field(
        &fs::read_to_string("/proc/self/status").unwrap(),
        "Cpus_allowed_list:",
    );
    let first = all.split([',', '-']).next().unwrap();
    let last = all.rsplit([',', '-']).next().unwrap();
    for list in ["--bio_cpulist", "--bgsave_cpulist", "--aof_rewrite_cpulist"] {
        let server = Server::with_options(0, &["--server_cpulist", first, list, last]);
        let mut client = connect(server.address());
        assert_eq!(count(&mut client, "server", "darter_cores"), 1);
        assert_eq!(processors_of(&server, "darter-0"), [first]);
        let until_placed = |thread: &str, own_list: &str| {
            let expected = if list == own_list { last } else { &all };
            until(&format!("{thread} runs on {expected} with {list}"), || {
                processors_of(&server, thread).contains(&expected.to_owned())
            });
        };
        assert!(ask(&mut client, "SAVE").is_ok());
        until_placed("darter-files", "--bgsave_cpulist");
        assert!(ask(&mut client, "CONFIG SET appendonly yes").is_ok());
        until_placed("darter-files", "--aof_rewrite_cpulist");
        until_placed("darter-aof", "--bio_cpulist");
    }
}

/// A command that creates a key of one of several types and sizes.
fn create(prefix: &str, number: usize) -> String {
    let key = format!("{prefix}:{number}");
    let text = "x".repeat(if number.is_multiple_of(499) {
        40_000
    } else {
        [40, 600, 1200][number % 3]
    });
    match number % 7 {
        0 => format!("HSET {key} field {text}"),
        1 => format!("RPUSH {key} {text}"),
        2 => format!("SADD {key} {text}"),
        3 => format!("ZADD {key} 1 {text}"),
        4 => format!("XADD {key} 1 field {text}"),
        5 => format!("JSON.SET {key} $ [\"{text}\"]"),
        _ => format!("SET {key} {text}"),
    }
}

/// Bytes of the pages in which the allocator has blocks. INFO may show an older sample.
fn active_bytes(client: &mut Client) -> u64 {
    let report = ask(client, "MEMORY MALLOC-STATS").to_string();
    let (_, rest) = report.split_once(", active: ").expect(&report);
    rest.split(',').next().unwrap().parse().expect(rest)
}

#[test]
#[ignore = "starts the server"]
fn memory_that_is_freed_after_a_change_of_the_layout_is_reused() {
    const KEYS: usize = 40_000;
    for [before, after] in [[1, 4], [4, 1]] {
        let server = start(&format!("--serving-cores {before}"));
        let client = &mut connect(server.address());
        run_all(client, (0..KEYS).map(|number| create("old", number)));
        spread_over(client, after);
        let full = active_bytes(client);
        let most = || (0..KEYS).filter(|number| number % 10 < 7);
        run_all(client, most().map(|number| format!("DEL old:{number}")));
        // A single client's core would borrow the idle ones, and allocate everything itself.
        let mut writers = [(); 4].map(|()| connect(server.address()));
        for (first, writer) in writers.iter_mut().enumerate() {
            let own = most().skip(first).step_by(4);
            run_all(writer, own.map(|number| create("new", number)));
        }
        let refilled = active_bytes(client);
        assert!(
            refilled < full + full / 6,
            "{full} bytes on {before} cores became {refilled} on {after}"
        );
    }
}

/// Options with which an endless script does not make the server reply BUSY.
const PATIENT: &str = "--serving-cores 4 --busy-reply-threshold 3600000";

/// A script that has written a key, and never ends.
struct EndlessScript {
    client: Client,
    key: String,
    /// Keys of all other shards.
    other_keys: Vec<String>,
}

impl EndlessScript {
    /// Chooses a key on another core than the client's. Invariant: the server has no other client.
    fn prepare(server: &Server) -> Self {
        let mut client = connect(server.address());
        let holders = holders(&mut client);
        let has_no_client =
            |core: &&u16| info(&mut client, "cores", &format!("core{core}")).contains("clients=0");
        let core = *holders.iter().rfind(has_no_client).unwrap();
        let is_there = |key: &String| {
            holders[Partitioning::even(CORES).of_key(key.as_bytes()).index()] == core
        };
        let (mut keys, other_keys): (Vec<_>, _) = (0..8000)
            .map(|number| format!("key:{number}"))
            .partition(is_there);
        EndlessScript {
            client,
            key: keys.remove(0),
            other_keys,
        }
    }

    fn begin(&mut self, observer: &mut Client) {
        let script = "redis.call('SET', KEYS[1], 'unfinished') while true do end";
        self.client.queue(&format!("SET {} before", self.key));
        self.client.queue_words(&["EVAL", script, "1", &self.key]);
        self.client.send().unwrap();
        until("the script is submitted", || {
            ask(observer, "CLIENT LIST")
                .to_string()
                .contains("cmd=eval")
        });
    }
}

#[test]
#[ignore = "starts the server"]
fn writes_beside_a_long_script_are_answered_and_survive_a_kill() {
    for policy in ["everysec", "always"] {
        let mut server = start(&format!(
            "{PATIENT} --appendonly yes --appendfsync {policy}"
        ));
        let mut script = EndlessScript::prepare(&server);
        let writer = &mut connect(server.address());
        script.begin(writer);
        run_all(
            writer,
            script.other_keys[..300]
                .iter()
                .map(|key| format!("SET {key} 1")),
        );
        server.kill();
        server.restart();
        let reader = &mut connect(server.address());
        until("all writes are loaded", || {
            ask(reader, "DBSIZE").number() == Some(301)
        });
        assert!(
            ask(reader, &format!("GET {}", script.key))
                .to_string()
                .contains("before")
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn writes_beside_a_long_script_reach_a_replica() {
    let servers = [
        start(&format!("{PATIENT} --repl-diskless-sync-delay 0")),
        Server::start(1),
    ];
    let mut script = EndlessScript::prepare(&servers[0]);
    let [writer, replica] = &mut servers.each_ref().map(|server| connect(server.address()));
    follow(replica, servers[0].address());
    until_linked(replica);
    script.begin(writer);
    run_all(
        writer,
        script.other_keys[..300]
            .iter()
            .map(|key| format!("SET {key} 1")),
    );
    assert_eq!(ask(writer, "WAIT 1 0").number(), Some(1));
    assert_eq!(ask(replica, "DBSIZE").number(), Some(301));
}

#[test]
#[ignore = "starts the server"]
fn client_pause_is_not_confirmed_while_a_long_script_may_write() {
    let server = start(&format!("{PATIENT} --appendonly yes"));
    let mut script = EndlessScript::prepare(&server);
    let [operator, observer] = &mut [(); 2].map(|()| connect(server.address()));
    script.begin(observer);
    operator.queue("CLIENT PAUSE 3600000 WRITE").send().unwrap();
    // Each is a round among all cores, of which the pause needs three.
    for _ in 0..50 {
        ask(observer, "CLIENT LIST");
    }
    assert!(operator.is_silent_for(std::time::Duration::from_millis(1)));
}

#[test]
#[ignore = "starts the server"]
fn a_full_cache_evicts_beside_a_long_script() {
    let server = start(&format!(
        "{PATIENT} --maxmemory 4mb --maxmemory-policy allkeys-lru"
    ));
    let mut script = EndlessScript::prepare(&server);
    let writer = &mut connect(server.address());
    let value = "x".repeat(1000);
    run_all(
        writer,
        (0..2500).map(|number| format!("SET old:{number} {value}")),
    );
    script.begin(writer);
    run_all(
        writer,
        script
            .other_keys
            .iter()
            .map(|key| format!("SET {key} {value}")),
    );
    assert!(count(writer, "stats", "evicted_keys") > 4000);
}

#[test]
#[ignore = "starts the server"]
fn cold_values_follow_their_partitions() {
    let scene = Scene::new("moving-tier");
    let directory = scene.folder().display();
    let server = start(&format!(
        "--tier-dir {directory} --maxmemory 6mb --enable-debug-command yes"
    ));
    let in_memory = start("--enable-debug-command yes");
    let [client, model] = &mut [&server, &in_memory].map(|server| connect(server.address()));
    assert_eq!(holders(client), [0; 4]);
    let elements = Vec::from_iter((0..1200).map(|seed| incompressible_text(2000, seed)));
    for (round, cores) in [4, 1, 4, 1].into_iter().enumerate() {
        for client in [&mut *client, &mut *model] {
            let replaced = || (0..6000).filter(|number| round < 2 || number % 4 > 0);
            run_all(client, replaced().map(|number| format!("DEL key:{number}")));
            run_all(client, replaced().map(|number| create("key", number)));
            run_all(
                client,
                (0..1200).map(|number| {
                    format!("RPUSH queue:{} {number}{}", number % 4, elements[number])
                }),
            );
            assert!(ask(client, "SWAPDB 0 1").is_ok());
        }
        assert!(count(client, "tiering", "tier_keys") > 0);
        spread_over(client, cores);
    }
    let digest = ask(model, "DEBUG DIGEST");
    assert_eq!(ask(client, "DEBUG DIGEST"), digest);
    assert!(ask(client, "DEBUG RELOAD").is_ok());
    assert_eq!(ask(client, "DEBUG DIGEST"), digest);
    assert!(ask(client, "FLUSHALL ASYNC").is_ok());
    spread_over(client, 4);
    until("the files are empty", || {
        count(client, "tiering", "tier_live_bytes") == 0
    });
    spread_over(client, 1);
    until("the other cores are parked", || {
        count(client, "server", "darter_active_cores") == 1
    });
    assert_eq!(count(client, "tiering", "tier_errors"), 0);
}
