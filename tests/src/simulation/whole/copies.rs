//! Simulation of snapshots, rewrites and replication on a disk with slow syncs. A seed chooses the moment at which another
//! event interferes. A run checks that the files and the data agree with the replies.

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::mpsc::channel;
use std::time::Duration;

use config::Settings;
use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;
use engine::random::Random;
use persistence::disk::MemoryDisk;
use runtime::event_loop::CoreId;
use runtime::simulation::Conditions;
use server::core::shutdown::State;
use storage::snapshot::load::position;

use super::link::{Link, last_line};
use super::shutdown::settings_with;
use crate::seeds::one_of;
use crate::simulated_server::{Setup, SimulatedServer};
use crate::simulation::{Failure, catch_panic, install_commands};

const DUMP: &str = "dump.rdb";
const AOF: (&str, &str) = ("appendonly", "yes");
/// Duration of a sync, in microseconds.
const SYNC: u64 = 2000;

const STORIES: [fn(u64); 8] = [
    a_save_is_either_cancelled_or_stored,
    a_flush_spares_later_saves,
    flushed_keys_do_not_return,
    an_aof_that_is_turned_off_keeps_its_writes,
    an_adopted_snapshot_has_no_expired_keys,
    a_full_sync_supersedes_running_saves,
    a_replica_keeps_all_that_it_has_received,
    heartbeats_keep_a_loading_replica_connected,
];

/// Runs a seed.
///
/// # Errors
/// A check has failed.
pub fn run(seed: u64) -> Result<(), Failure> {
    install_commands();
    catch_panic(|| {
        STORIES[seed as usize % STORIES.len()](seed);
        Ok(())
    })
}

/// A server with one client.
struct Run {
    dice: Random,
    client: Link,
    server: SimulatedServer,
    disk: MemoryDisk,
}

impl Run {
    fn new(seed: u64, parameters: &[(&str, &str)]) -> Run {
        Run::on(MemoryDisk::default(), seed, parameters)
    }

    fn on(disk: MemoryDisk, seed: u64, parameters: &[(&str, &str)]) -> Run {
        let mut dice = Random::new(seed);
        let shards = one_of(&mut dice, &[1, 2, 3, 8]);
        disk.delay_syncs(|| runtime::thread::sleep(Duration::from_micros(SYNC)));
        let server = SimulatedServer::start(Setup {
            seed,
            is_fixed: dice.below(3) > 0,
            disk: disk.clone(),
            conditions: Conditions {
                time_flows: true,
                stall_percent: one_of(&mut dice, &[3, 20]),
                max_stall: Duration::from_micros(500),
                ..Conditions::default()
            },
            ..Setup::new(shards, settings_with(parameters))
        });
        let client = Link::new(server.connect(CoreId(dice.below(shards.into()) as u16)));
        Run {
            dice,
            client,
            server,
            disk,
        }
    }

    /// Another server, on the files that a kill would leave now.
    fn restarted(&mut self, parameters: &[(&str, &str)]) -> Run {
        Run::on(self.disk.after_kill(), self.dice.below(1 << 32), parameters)
    }

    fn reply(&mut self) -> String {
        self.server.run_until(|| self.client.try_reply())
    }

    /// Sends a pipeline that must succeed, and returns its last reply.
    fn ask(&mut self, lines: &[&str]) -> String {
        self.client.send(&lines.join("\r\n"));
        let mut reply = String::new();
        for line in lines {
            reply = self.reply();
            assert!(!reply.starts_with('-'), "{line}: {reply}");
        }
        reply
    }

    fn value(&mut self) -> String {
        last_line(&self.ask(&["GET key"])).to_owned()
    }

    fn pass(&self, span: Duration) {
        let (alarm, has_passed) = channel();
        self.server.machine.spawn("alarm", move || {
            runtime::thread::sleep(span);
            alarm.send(()).expect("the test waits");
        });
        self.server.run_until(|| has_passed.try_recv().ok());
    }

    fn pass_up_to(&mut self, micros: u64) {
        let span = Duration::from_micros(self.dice.below(micros));
        self.pass(span);
    }

    fn await_info(&mut self, text: &str) {
        for _ in 0..1000 {
            if self.ask(&["INFO persistence replication"]).contains(text) {
                return;
            }
            self.pass_up_to(10 * SYNC);
        }
        panic!("INFO never shows {text}");
    }

    /// Makes the server the replica of the returned connection, and gives it `snapshot` at offset 0.
    fn full_sync(&mut self, snapshot: &[u8]) -> Link {
        let accept = self
            .server
            .machine
            .listen((Ipv4Addr::LOCALHOST, 7000).into());
        self.ask(&["REPLICAOF 127.0.0.1 7000"]);
        let mut primary = Link::new(self.server.run_until(accept));
        loop {
            match self.server.run_until(|| primary.try_reply()).lines().nth(2) {
                Some("PING") => primary.send("+PONG"),
                Some("INFO") => primary.send("-NOPERM"),
                Some("PSYNC") => break,
                _ => primary.send("+OK"),
            }
        }
        primary.send(&format!(
            "+FULLRESYNC {} 0\r\n${}",
            "7".repeat(40),
            snapshot.len()
        ));
        primary.socket.send(snapshot);
        self.await_info("master_link_status:up");
        primary
    }
}

/// A snapshot in which `key` is 0.
fn snapshot(seed: u64) -> Vec<u8> {
    let mut run = Run::new(seed, &[]);
    run.ask(&["SET key 0", "SAVE"]);
    run.disk.read(Path::new(DUMP)).expect("it was saved")
}

fn a_save_is_either_cancelled_or_stored(seed: u64) {
    let mut run = Run::new(seed, &[]);
    run.ask(&["SET key old", "SAVE", "SET key new", "BGSAVE"]);
    run.pass_up_to(2 * SYNC);
    run.client.send("BGSAVE CANCEL");
    let expected = if run.reply().starts_with('+') {
        "old"
    } else {
        "new"
    };
    run.await_info("rdb_bgsave_in_progress:0");
    assert_eq!(run.restarted(&[]).value(), expected);
}

fn a_flush_spares_later_saves(seed: u64) {
    let mut run = Run::new(seed, &[]);
    run.ask(&["CONFIG SET save \"\"", "FLUSHALL", "SET key new", "BGSAVE"]);
    run.await_info("rdb_bgsave_in_progress:0");
    assert_eq!(run.restarted(&[]).value(), "new");
}

fn flushed_keys_do_not_return(seed: u64) {
    let mut run = Run::new(seed, &[("rdb-key-save-delay", "20000")]);
    let other = one_of(&mut run.dice, &["PING", "BGSAVE", "BGREWRITEAOF"]);
    run.ask(&["MSET key old a 1 b 1", "SAVE", other]);
    let flushes: [&[&str]; 4] = [
        &["FLUSHALL"],
        &["FLUSHALL"; 20],
        &["MULTI", "FLUSHALL", "EXEC"],
        &["EVAL \"redis.call('flushall')\" 0"],
    ];
    let flush = one_of(&mut run.dice, &flushes);
    run.ask(flush);
    if flush[0] == "FLUSHALL" && run.dice.below(4) > 0 {
        assert_eq!(run.restarted(&[]).ask(&["DBSIZE"]), ":0\r\n");
        return;
    }
    run.client.send("SHUTDOWN NOSAVE");
    let shutdown = &run.server.process.shutdown;
    run.server
        .run_until(|| (shutdown.state() == State::Ended).then_some(()));
    assert_eq!(run.restarted(&[]).ask(&["DBSIZE"]), ":0\r\n");
}

fn an_aof_that_is_turned_off_keeps_its_writes(seed: u64) {
    let mut run = Run::new(seed, &[AOF]);
    let preamble = one_of(&mut run.dice, &["yes", "no"]);
    run.ask(&[
        &format!("CONFIG SET aof-use-rdb-preamble {preamble}"),
        "SET key old",
        "BGREWRITEAOF",
    ]);
    run.pass_up_to(3 * SYNC);
    run.ask(&["SET key new", "CONFIG SET appendonly no"]);
    run.await_info("aof_rewrite_in_progress:0");
    run.server.settle();
    assert_eq!(run.restarted(&[AOF]).value(), "new");
}

fn an_adopted_snapshot_has_no_expired_keys(seed: u64) {
    let mut run = Run::new(seed, &[]);
    run.server.machine.set_wall_clock(-100_000);
    run.ask(&[
        "SET key 100 EX 50",
        "HSET h f 100 g 1",
        "HEXPIRE h 50 FIELDS 1 f",
        "SAVE",
    ]);
    let dump = run.disk.read(Path::new(DUMP)).expect("it was saved");
    let trailer = one_of(&mut run.dice, &["", "an end mark"]);
    run.disk
        .put(Path::new(DUMP), &[&dump, trailer.as_bytes()].concat());
    let preamble = one_of(&mut run.dice, &["yes", "no"]);
    for expected in [":1\r\n", ":2\r\n"] {
        run = run.restarted(&[AOF, ("aof-use-rdb-preamble", preamble)]);
        assert_eq!(run.ask(&["INCR key"]), expected);
        assert_eq!(run.ask(&["HINCRBY h f 1"]), expected);
    }
}

fn a_full_sync_supersedes_running_saves(seed: u64) {
    let (snapshot, mut run) = (
        snapshot(seed),
        Run::new(seed, &[("repl-diskless-load", "disabled")]),
    );
    let delay = format!(
        "CONFIG SET rdb-key-save-delay {}",
        run.dice.below(10 * SYNC)
    );
    run.ask(&[&delay, "MSET key old {key}a 1 {key}b 1", "BGSAVE"]);
    let _primary = run.full_sync(&snapshot);
    run.await_info("rdb_bgsave_in_progress:0");
    assert_eq!(run.value(), "0");
    assert_eq!(run.disk.read(Path::new(DUMP)), Some(snapshot));
}

fn a_replica_keeps_all_that_it_has_received(seed: u64) {
    const ROUNDS: usize = 12;
    let (snapshot, mut run) = (snapshot(seed), Run::new(seed, &[]));
    let primary = run.full_sync(&snapshot);
    let (mut stream, mut library_ends) = (Vec::new(), Vec::new());
    for round in 0..ROUNDS {
        let library =
            format!("#!lua name=l{round}\nredis.register_function('f{round}', function() end)");
        for words in [["INCRBY", "key", "1"], ["FUNCTION", "LOAD", &library]] {
            let words: OwnedArgs = words.map(str::as_bytes).into_iter().collect();
            encode(&words.as_args(), &mut stream);
        }
        library_ends.push(stream.len() as u64);
    }
    if run.dice.below(3) == 0 {
        run.ask(&["CLIENT PAUSE 20 WRITE"]);
    }
    primary.socket.send(&stream);
    primary.send("*2");
    primary.socket.end_input();
    run.pass_up_to(SYNC / 4);
    run.ask(&["SAVE"]);
    run.await_info("master_link_status:down");
    if run.dice.below(2) == 0 {
        run.ask(&["REPLICAOF NO ONE"]);
    }
    run.await_info(&format!("master_repl_offset:{}", stream.len()));
    assert_eq!(run.value(), ROUNDS.to_string());
    let saved = position(
        &run.server.process.storage,
        &Settings::default(),
        Path::new(DUMP),
    );
    let offset = saved.expect("a replica saves its position").offset;
    let libraries = run.restarted(&[]).ask(&["FUNCTION LIST"]);
    assert_eq!(
        libraries.matches("library_name").count(),
        library_ends.partition_point(|end| *end <= offset.0),
        "the snapshot differs from its offset"
    );
}

fn heartbeats_keep_a_loading_replica_connected(seed: u64) {
    let mut run = Run::new(
        seed,
        &[("repl-timeout", "1"), ("repl-diskless-sync-delay", "0")],
    );
    let mut replica = Link::new(run.server.connect(CoreId(0)));
    if run.dice.below(2) == 0 {
        replica.ask_on(&run.server, "REPLCONF capa eof");
    }
    replica.send("PSYNC ? -1");
    for _ in 0..5 {
        run.pass(Duration::from_millis(500));
        replica.socket.send(b"\n");
    }
    run.await_info("connected_slaves:1");
    run.pass(Duration::from_secs(2));
    run.await_info("connected_slaves:0");
}
