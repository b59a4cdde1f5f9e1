//! No command of the table, and no idle second, takes more instructions on a server with ten times the clients, channels,
//! patterns, users, waiters, scripts, databases and indexes.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use darter_tests::instructions::{Counter, counted_server};
use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Scene, Server};
use darter_tests::sample_calls::{repeatable_commands, sample_call};
use engine::command::table::table;

/// Commands whose work is as large as some part of the state.
#[rustfmt::skip]
const WHOLE_STATE: &[&str] = &[
    // These list or search it.
    "keys", "client|list", "client|kill", "acl|list", "acl|users", "pubsub|channels", "ft._list", "config|rewrite",
    // A change of an index copies the catalog, which has at most 10,000.
    "ft.dropindex", "ft.drop", "ft.aliasadd", "ft.aliasupdate", "ft.aliasdel", "ft.synupdate",
    "ft.dictadd", "ft.dictdel",
    // These remove it.
    "flushall", "flushdb", "script|flush",
];

/// Commands that this test can't measure.
#[rustfmt::skip]
const UNSUITABLE: &[&str] = &[
    // Their samples wait for a second.
    "blpop", "brpop", "blmove", "brpoplpush", "blmpop", "bzpopmin", "bzpopmax", "bzmpop",
    // Its sample makes all later commands dearer.
    "hotkeys|start",
];

/// Number of runs of which the cheapest counts. The others may include periodic work.
const RUNS: usize = 5;

/// A server with `size` of everything.
struct Crowded {
    server: Server,
    counter: Counter,
    /// They stay connected.
    _clients: Vec<Client>,
    _scene: Scene,
}

impl Crowded {
    fn start(size: u64) -> Self {
        let scene = Scene::new(&format!("state-{size}"));
        let (server, counter) = counted_server(
            &scene,
            &[
                "--databases",
                &size.to_string(),
                "--enable-debug-command",
                "no",
                "--slowlog-log-slower-than",
                "-1",
            ],
        );
        let mut operator = connect(server.address());
        let mut subscriber = connect(server.address());
        let mut clients = Vec::new();
        for number in 0..size {
            operator.queue(&format!("ACL SETUSER user:{number} on nopass +get"));
            operator.queue(&format!("SCRIPT LOAD return({number})"));
            operator.queue(&format!(
                "FT.CREATE index:{number} PREFIX 1 tenant:{number}: SCHEMA name TAG"
            ));
            operator.queue(&format!("HSET tenant:{number}:1 name a"));
            // The sample of PUBLISH goes to the channel 1.
            subscriber.queue(&format!("SUBSCRIBE {number}"));
            subscriber.queue(&format!("PSUBSCRIBE room:{number}:*"));
            for reply in flush(&mut operator).iter().chain(&flush(&mut subscriber)) {
                assert!(!matches!(reply, Reply::Error(_)), "{reply}");
            }
            let mut waiter = connect(server.address());
            waiter
                .queue(&format!("BLPOP jobs:{number} urgent:{number} 0"))
                .send()
                .unwrap();
            clients.extend([waiter, connect(server.address())]);
        }
        until("all waiters are blocked", || {
            count(&mut operator, "clients", "blocked_clients") == size
        });
        clients.push(subscriber);
        Crowded {
            server,
            counter,
            _clients: clients,
            _scene: scene,
        }
    }

    /// The instructions so far, once all threads sleep. A reply leaves before its tick has ended, and the rest of the tick
    /// would count for one run or the next by chance.
    fn count_at_rest(&self) -> u64 {
        let threads = format!("{}/task", self.server.proc_directory());
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            let count = self.counter.read();
            let is_running = fs::read_dir(&threads).unwrap().flatten().any(|thread| {
                fs::read_to_string(thread.path().join("stat"))
                    .is_ok_and(|stat| stat.contains(") R "))
            });
            if !is_running && count == self.counter.read() {
                return count;
            }
            assert!(Instant::now() < deadline, "the server does not sleep");
            sleep(Duration::from_micros(100));
        }
    }

    fn instructions(&self, mut work: impl FnMut()) -> u64 {
        let run = |_| {
            let before = self.count_at_rest();
            work();
            self.count_at_rest() - before
        };
        (0..RUNS).map(run).min().unwrap()
    }

    fn cost_of(&self, line: &str) -> u64 {
        // Some commands change what their connection is.
        let mut client = connect(self.server.address());
        ask(&mut client, "DEL key# source# destination#");
        self.instructions(|| {
            client
                .queue(line)
                .queue(line)
                .queue("RESET")
                .send()
                .unwrap();
            while !matches!(client.read().expect(line), Reply::Simple(text) if text == "RESET") {}
        })
    }
}

#[test]
#[ignore = "needs valgrind"]
fn soak_work_does_not_follow_the_state() {
    let servers = [40, 400].map(Crowded::start);
    let mut faults = Vec::new();
    let mut compare = |what: &str, [small, large]: [u64; 2]| {
        if 2 * large > 3 * small {
            faults.push(format!("{what} grows from {small} to {large}"));
        }
    };
    // Clients become dormant after two seconds, which is less than these runs take.
    compare(
        "an idle second",
        servers
            .each_ref()
            .map(|server| server.instructions(|| sleep(Duration::from_secs(1)))),
    );
    for id in repeatable_commands() {
        let name = table().full_name(id).to_string();
        if name != "reset"
            && !WHOLE_STATE.contains(&name.as_str())
            && !UNSUITABLE.contains(&name.as_str())
        {
            let line = sample_call(id, &mut Vec::new());
            compare(
                &line,
                servers.each_ref().map(|server| server.cost_of(&line)),
            );
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}
