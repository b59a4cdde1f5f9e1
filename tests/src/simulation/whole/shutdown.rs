//! Simulation of shutdowns. A seed chooses a state of the shutdown, and an event that arrives in it. A run checks that
//! - only SHUTDOWN ABORT or a failure ends the last snapshot early, whatever other clients do,
//! - after these the server runs again, and each client that has sent SHUTDOWN has an error,
//! - otherwise the process ends, and its files have all acknowledged writes.

use std::collections::BTreeSet;
use std::time::Duration;

use config::{Settings, catalogue};
use engine::random::Random;
use launch::shutdown_signals::Signal;
use persistence::disk::MemoryDisk;
use runtime::event_loop::CoreId;
use runtime::simulation::Conditions;
use server::core::shutdown::State;
use storage::snapshot::job::Purpose;

use super::link::{Link, last_line};
use crate::seeds::one_of;
use crate::simulated_server::{Setup, SimulatedServer};
use crate::simulation::{Failure, catch_panic, install_commands};

/// Number of keys that are written before the shutdown.
const KEYS: usize = 30;

/// Number of steps in which the server has to reach an awaited state.
const MAX_STEPS: usize = 50_000;

/// The names of all states.
pub const STATES: [&str; 7] = [
    "running",
    "failing over",
    "awaiting replicas",
    "awaiting a snapshot",
    "saving",
    "ending",
    "ended",
];

/// Commands that begin, cancel or outdate other snapshots.
const DISTURBANCES: [&str; 6] = [
    "BGSAVE",
    "BGSAVE CANCEL",
    "SAVE",
    "DEBUG RELOAD",
    "FLUSHALL",
    "CLIENT KILL TYPE replica",
];

/// An event that arrives during a shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// SIGTERM, again and again.
    Sigterm,
    /// SHUTDOWN with any options, again and again.
    Shutdown,
    /// SHUTDOWN ABORT.
    Abort,
    /// The disk becomes full.
    FullDisk,
}

/// All events.
pub const EVENTS: [Event; 4] = [
    Event::Sigterm,
    Event::Shutdown,
    Event::Abort,
    Event::FullDisk,
];

/// The event of a run, and the state in which it was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Case {
    /// One of [`STATES`].
    pub state: &'static str,
    /// The event.
    pub event: Event,
}

/// Runs a seed.
///
/// # Errors
/// A check has failed.
pub fn run(seed: u64) -> Result<Case, Failure> {
    install_commands();
    let case = Case {
        state: STATES[seed as usize % STATES.len()],
        event: EVENTS[seed as usize / STATES.len() % EVENTS.len()],
    };
    catch_panic(|| Ok(Run::new(seed, case).play()))
}

fn name_of(state: State) -> &'static str {
    STATES[match state {
        State::Running => 0,
        State::FailingOver { .. } => 1,
        State::AwaitingReplicas { .. } => 2,
        State::AwaitingSnapshot(_) => 3,
        State::Saving(_) => 4,
        State::Ending => 5,
        State::Ended => 6,
    }]
}

pub(super) fn settings_with(parameters: &[(&str, &str)]) -> Settings {
    let mut settings = Settings::default();
    for (name, value) in parameters {
        let parameter = catalogue::find(name.as_bytes()).expect("the parameter exists");
        assert!(parameter.assign(&mut settings, &[value.as_bytes()]).is_ok());
    }
    settings
}

struct Run {
    case: Case,
    dice: Random,
    server: SimulatedServer,
    disk: MemoryDisk,
    has_aof: bool,
    /// Connections that have sent nothing yet.
    idle: Vec<Link>,
    /// Connections whose replies don't matter. Dropping them would close them.
    others: Vec<Link>,
    /// Connections that have sent SHUTDOWN.
    callers: Vec<Link>,
    /// A client that counts up in one key, and the last number that was acknowledged.
    writer: Link,
    acknowledged: usize,
    may_be_flushed: bool,
    /// True if an ABORT or a full disk may end the last snapshot.
    may_be_cancelled: bool,
    /// The attempts that have begun a last snapshot since the server was last seen to run again.
    saving: BTreeSet<u64>,
}

impl Run {
    fn new(seed: u64, case: Case) -> Run {
        let (mut dice, disk) = (Random::new(seed), MemoryDisk::default());
        let shards = one_of(&mut dice, &[1, 2, 3, 8]);
        // Without a log nothing is left to do after the snapshot. A full disk would refuse the log's writes.
        let has_aof =
            case.event != Event::FullDisk && (case.state == "ending" || dice.below(3) == 0);
        let fails_over = case.state == "failing over" || dice.below(4) == 0;
        let settings = settings_with(&[
            ("enable-debug-command", "yes"),
            ("rdb-key-save-delay", "1000"),
            ("shutdown-timeout", "1"),
            (
                "shutdown-on-sigterm",
                if fails_over { "failover" } else { "default" },
            ),
            ("appendonly", if has_aof { "yes" } else { "no" }),
        ]);
        let server = SimulatedServer::start(Setup {
            seed,
            is_fixed: dice.below(2) == 0,
            disk: disk.clone(),
            conditions: Conditions {
                time_flows: true,
                stall_percent: one_of(&mut dice, &[3, 20]),
                max_stall: Duration::from_micros(500),
                busy_percent: (0..shards).map(|_| 50 * dice.below(3)).collect(),
                ..Conditions::default()
            },
            ..Setup::new(shards, settings)
        });
        let mut connect = || {
            let core = CoreId(dice.below(shards.into()) as u16);
            let mut link = Link::new(server.connect(core));
            link.ask_on(&server, "PING");
            link
        };
        let mut writer = connect();
        let idle = (0..20).map(|_| connect()).collect();
        for key in 0..KEYS {
            writer.ask_on(&server, &format!("SET key{key} value"));
        }
        server.settle();
        writer.send("SET count 1");
        Run {
            case,
            dice,
            server,
            disk,
            has_aof,
            idle,
            others: Vec::new(),
            callers: Vec::new(),
            writer,
            acknowledged: 0,
            may_be_flushed: false,
            may_be_cancelled: false,
            saving: BTreeSet::new(),
        }
    }

    fn play(mut self) -> Case {
        if self.case.state == "awaiting replicas" || self.dice.below(6) == 0 {
            // This replica never acknowledges anything.
            let mut replica = self.open("REPLCONF capa eof capa psync2");
            self.run_until(|_| replica.try_reply().is_some());
            replica.send("PSYNC ? -1");
            self.others.push(replica);
            self.run_until(|run| {
                !run.server
                    .process
                    .replication
                    .primary()
                    .replicas()
                    .is_empty()
            });
        }
        if self.case.state == "awaiting a snapshot" || self.dice.below(4) == 0 {
            self.send("CONFIG SET rdb-key-save-delay 40000\r\nBGSAVE");
            self.run_until(|run| run.server.process.storage.saves.is_running());
            self.send("CONFIG SET rdb-key-save-delay 1000");
        }
        if self.case.state != "running" {
            match self.case.state == "failing over" || self.dice.below(2) == 0 {
                true => self.terminate(),
                false => self.call("SHUTDOWN"),
            }
        }
        self.run_until(|run| run.state() == run.case.state || run.state() == "ended");
        let case = Case {
            state: self.state(),
            ..self.case
        };
        match case.event {
            Event::Sigterm | Event::Shutdown => self.repeat_request(),
            Event::Abort => self.abort(),
            Event::FullDisk => self.fill_disk(),
        }
        if self.state() == "running" && self.callers.is_empty() {
            self.terminate();
        }
        self.run_until(|run| run.state() == "ended");
        self.server.settle();
        for caller in &mut self.callers {
            assert_eq!(caller.try_reply(), None, "SHUTDOWN has got a reply");
        }
        self.check_files();
        case
    }

    fn state(&self) -> &'static str {
        name_of(self.server.process.shutdown.state())
    }

    fn terminate(&self) {
        self.server.process.receive_signal(Signal::Terminate);
    }

    /// Sends commands on a connection of their own.
    fn open(&mut self, lines: &str) -> Link {
        let link = self.idle.pop().expect("a connection is left");
        link.send(lines);
        link
    }

    fn send(&mut self, lines: &str) {
        let link = self.open(lines);
        self.others.push(link);
    }

    fn call(&mut self, line: &str) {
        let caller = self.open(line);
        self.callers.push(caller);
    }

    /// Runs the server with its writer, and watches the last snapshot.
    #[track_caller]
    fn run_until(&mut self, mut is_done: impl FnMut(&mut Run) -> bool) {
        for _ in 0..MAX_STEPS {
            if is_done(self) {
                return;
            }
            let machine = &self.server.machine;
            let goes_on = machine.step() || machine.skip_wait(Duration::MAX);
            assert!(
                goes_on || self.state() == "ended",
                "all threads wait for ever"
            );
            // A writer without pauses would leave no step in which the time advances.
            if self.dice.below(16) == 0 {
                self.write_on();
            }
            self.watch_snapshot();
        }
        panic!(
            "the server is still {} after {MAX_STEPS} steps",
            self.state()
        );
    }

    fn run_for(&mut self, mut steps: u64) {
        self.run_until(|_| {
            steps = steps.saturating_sub(1);
            steps == 0
        });
    }

    fn write_on(&mut self) {
        if let Some(reply) = self.writer.try_reply() {
            self.acknowledged += usize::from(reply == "+OK\r\n");
            self.writer
                .send(&format!("SET count {}", self.acknowledged + 1));
        }
    }

    fn watch_snapshot(&mut self) {
        let process = &self.server.process;
        let State::Saving(attempt) = process.shutdown.state() else {
            return;
        };
        self.saving.insert(attempt.number);
        assert_eq!(self.saving.len(), 1, "the last snapshot was begun again");
        let purpose = process
            .storage
            .saves
            .running()
            .map(|running| running.purpose);
        assert_eq!(purpose, Some(Purpose::Final));
        // A reload may begin to load while the last snapshot waits for its locks. It has saved all keys itself.
        let is_excused = self.may_be_cancelled || process.storage.loading.is_under_way();
        assert!(
            is_excused || !process.storage.saves.is_given_up(),
            "the last snapshot was cancelled"
        );
    }

    fn repeat_request(&mut self) {
        for _ in 0..6 {
            // Earlier, such a request would be the one whose options count.
            let may_skip_save = !matches!(self.state(), "running" | "failing over");
            let options = ["", "SAVE", "NOW", "FORCE", "NOSAVE", "NOSAVE NOW FORCE"];
            let options = one_of(
                &mut self.dice,
                &options[..if may_skip_save { 6 } else { 4 }],
            );
            match self.case.event {
                Event::Sigterm => self.terminate(),
                _ => self.call(&format!("SHUTDOWN {options}")),
            }
            if self.dice.below(2) == 0 {
                let command = one_of(&mut self.dice, &DISTURBANCES);
                self.may_be_flushed |= command == "FLUSHALL";
                self.send(command);
            }
            let steps = self.dice.below(60);
            self.run_for(steps);
            if self.callers.len() > 1 && self.dice.below(4) == 0 {
                self.callers.remove(0).socket.end_input();
            }
        }
    }

    fn abort(&mut self) {
        self.may_be_cancelled = true;
        let could_be_aborted = !matches!(self.state(), "running" | "ending" | "ended");
        let (mut link, mut reply) = (self.open("SHUTDOWN ABORT"), None);
        self.run_until(|run| {
            reply = link.try_reply();
            reply.is_some() || run.state() == "ended"
        });
        match reply.as_deref() {
            Some("+OK\r\n") => {
                assert!(could_be_aborted, "there was nothing to abort");
                self.check_that_it_runs();
            }
            Some("-ERR No shutdown in progress.\r\n") => assert_eq!(self.case.state, "running"),
            _ => assert!(matches!(self.state(), "ending" | "ended"), "{reply:?}"),
        }
    }

    fn fill_disk(&mut self) {
        self.may_be_cancelled = true;
        self.disk.fail_after(Some(0));
        self.run_until(|run| matches!(run.state(), "running" | "ended"));
        self.disk.fail_after(None);
        if self.state() == "running" {
            // A failed BGSAVE would refuse the writes.
            self.send("CONFIG SET stop-writes-on-bgsave-error no");
            self.check_that_it_runs();
        }
    }

    fn check_that_it_runs(&mut self) {
        assert_eq!(self.state(), "running");
        for mut caller in std::mem::take(&mut self.callers) {
            let reply = self.server.run_until(|| caller.try_reply());
            assert_eq!(reply, "-ERR Errors trying to SHUTDOWN. Check logs.\r\n");
        }
        self.saving.clear();
        self.may_be_cancelled = false;
        // The next shutdown may meet the remains of this one.
        if self.dice.below(2) == 0 {
            let wanted = self.acknowledged + 2;
            self.run_until(|run| run.acknowledged >= wanted);
            assert_eq!(self.state(), "running");
        }
    }

    /// Starts a server from the snapshot, and one from the AOF.
    fn check_files(mut self) {
        self.write_on();
        for appendonly in &["no", "yes"][..if self.has_aof { 2 } else { 1 }] {
            let disk = MemoryDisk::default();
            for name in self.disk.names() {
                if *appendonly == "yes" || name.ends_with("dump.rdb") {
                    disk.put(&name, &self.disk.read(&name).expect("it is listed"));
                }
            }
            assert!(!disk.names().is_empty(), "there is no snapshot");
            let server = SimulatedServer::start(Setup {
                disk,
                ..Setup::new(1, settings_with(&[("appendonly", appendonly)]))
            });
            let mut link = Link::new(server.connect(CoreId(0)));
            let keys: Vec<String> = (0..KEYS).map(|key| format!("key{key}")).collect();
            let found = link.ask_on(&server, &format!("EXISTS {}", keys.join(" ")));
            let is_flushed = self.may_be_flushed && found == ":0\r\n";
            assert!(is_flushed || found == format!(":{KEYS}\r\n"), "{found}");
            match last_line(&link.ask_on(&server, "GET count")).parse::<usize>() {
                Ok(count) => assert!(
                    count >= self.acknowledged,
                    "the write after {count} is lost"
                ),
                Err(_) => assert!(is_flushed || self.acknowledged == 0, "the count is lost"),
            }
        }
    }
}
