//! Clients that move between cores: they keep their state and their order, and others find them at any moment.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use darter_tests::hand_driven::{ClientId, HandDriven};
use darter_tests::real::crowd::{ask, connect, flush, move_clients};
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Server};
use server::config::settings::Settings;

/// Number of requests that make a client active.
const ACTIVE: usize = 16;

/// Three cores, of which the first serves active clients. The mover, with the ID 2, is on the second core, and the observer
/// on the third.
struct Scene {
    server: HandDriven,
    mover: ClientId,
    observer: ClientId,
}

impl Scene {
    /// The mover has sent `lines`, and is active: it leaves with its next request, if it can.
    fn after(lines: &[&str]) -> Self {
        let mut settings = Settings::default();
        settings.threads.local_client_shards = 1;
        let mut server = HandDriven::new(3, settings);
        server.connect();
        let (mover, observer) = (server.connect_movable(), server.connect());
        for line in lines.iter().chain(std::iter::repeat(&"PING")).take(ACTIVE) {
            let reply = server.ask(mover, line);
            assert!(!reply.starts_with('-'), "{line}: {reply}");
        }
        assert_eq!(server.core_of(mover), 1);
        Scene {
            server,
            mover,
            observer,
        }
    }

    /// Returns the reply to a question of the observer, which is sent after the mover has left its core but has an earlier
    /// position than the handover.
    fn ask_during_move(&mut self, line: &str) -> String {
        self.server.send(self.mover, b"PING\r\n");
        self.server
            .send(self.observer, format!("{line}\r\n").as_bytes());
        self.server.overlap(1, 2);
        self.server.settle();
        assert_eq!(self.server.core_of(self.mover), 0);
        self.server.take_text(self.observer)
    }

    fn clients(&mut self) -> usize {
        self.server
            .ask(self.observer, "CLIENT LIST")
            .matches("addr=127.0.0.1:4")
            .count()
    }
}

#[test]
fn a_client_keeps_its_state_and_its_incomplete_request() {
    let lines = [
        "ACL SETUSER ann on nopass +@all ~k*",
        "HELLO 3 AUTH ann x SETNAME mine",
        "SELECT 5",
        "SET k 1",
    ];
    let Scene {
        mut server, mover, ..
    } = Scene::after(&lines);
    server.send(mover, b"INCR k\r\n*2\r\n$3\r\nGET\r\n$2\r\nk");
    server.settle();
    assert_eq!(server.core_of(mover), 0);
    assert_eq!(server.ask(mover, "2"), ":2\r\n_\r\n");
    assert!(server.ask(mover, "GET other").starts_with("-NOPERM"));
    let info = server.ask(mover, "CLIENT INFO");
    for field in ["id=2 ", " name=mine ", " db=5 ", " user=ann "] {
        assert!(info.contains(field), "{info}");
    }
}

#[test]
fn a_client_stays_while_its_core_keeps_state_for_it() {
    for (begin, end) in [
        ("SUBSCRIBE c", "UNSUBSCRIBE"),
        ("WATCH k", "UNWATCH"),
        ("MULTI", "EXEC"),
        ("CLIENT TRACKING ON", "CLIENT TRACKING OFF"),
        ("MONITOR", "RESET"),
    ] {
        let Scene {
            mut server, mover, ..
        } = Scene::after(&[begin]);
        server.ask(mover, "PING");
        server.ask(mover, end);
        assert_eq!(server.core_of(mover), 1, "{begin}");
        assert_eq!(server.ask(mover, "PING"), "+PONG\r\n");
        assert_eq!(server.core_of(mover), 0, "{end}");
    }
}

#[test]
fn a_moving_client_is_listed_and_counted_once() {
    let mut scene = Scene::after(&["CLIENT SETNAME mover"]);
    assert_eq!(
        scene
            .ask_during_move("CLIENT LIST")
            .matches(" name=mover ")
            .count(),
        1
    );
    assert_eq!(scene.clients(), 3);
    let info = Scene::after(&[]).ask_during_move("INFO clients");
    assert!(info.contains("connected_clients:3\r\n"), "{info}");
}

#[test]
fn a_moving_client_is_killed() {
    for line in [
        "CLIENT KILL ID 2",
        "CLIENT KILL USER ann",
        "ACL DELUSER ann",
    ] {
        let mut scene = Scene::after(&["ACL SETUSER ann on nopass +@all", "AUTH ann x"]);
        assert_eq!(scene.ask_during_move(line), ":1\r\n", "{line}");
        assert!(!scene.server.is_open(scene.mover), "{line}");
        assert_eq!(scene.clients(), 2, "{line}");
    }
}

#[test]
fn a_moving_client_loses_permissions() {
    let mut scene = Scene::after(&["ACL SETUSER ann on nopass +@all", "AUTH ann x"]);
    assert_eq!(scene.ask_during_move("ACL SETUSER ann -ping"), "+OK\r\n");
    assert!(scene.server.take_text(scene.mover).starts_with("-NOPERM"));
}

#[test]
fn a_moving_client_becomes_a_target_of_invalidations_and_then_stays() {
    let mut scene = Scene::after(&["HELLO 3"]);
    assert_eq!(
        scene.ask_during_move("CLIENT TRACKING ON REDIRECT 2"),
        "+OK\r\n"
    );
    let Scene {
        mut server,
        mover,
        observer,
    } = scene;
    server.take_received(mover);
    server.ask(observer, "GET k");
    server.ask(observer, "SET k 1");
    assert!(server.take_text(mover).contains("invalidate"));

    let Scene {
        mut server,
        mover,
        observer,
    } = Scene::after(&[]);
    server.ask(observer, "CLIENT TRACKING ON REDIRECT 2");
    server.ask(mover, "PING");
    assert_eq!(server.core_of(mover), 1);
}

/// The mover's last command, `SET b 2`, is held, as an earlier one waits for a hanging core. Returns another client, too.
fn held_behind_a_command() -> (HandDriven, ClientId, ClientId) {
    let Scene {
        mut server, mover, ..
    } = Scene::after(&["MULTI"]);
    let reader = server.connect();
    server.hang(Some(2));
    // The key `a` is on the hanging core, and `b` on the first.
    server.ask(mover, "DISCARD\r\nGET a\r\nSET b 1");
    server.ask(mover, "SET b 2");
    assert_eq!(server.ask(reader, "GET b"), "$1\r\n1\r\n");
    (server, mover, reader)
}

#[test]
fn input_is_held_only_briefly_for_an_unanswered_command() {
    let (mut server, mover, reader) = held_behind_a_command();
    server.pass(50);
    assert_eq!(server.ask(reader, "GET b"), "$1\r\n2\r\n");
    server.hang(None);
    server.settle();
    assert_eq!(server.take_text(mover), "+OK\r\n$-1\r\n+OK\r\n+OK\r\n");
    assert_eq!(server.core_of(mover), 1);
}

#[test]
fn held_input_runs_if_its_client_resets_the_connection() {
    let (mut server, mover, reader) = held_behind_a_command();
    server.leave(mover);
    server.settle();
    assert_eq!(server.ask(reader, "GET b"), "$1\r\n2\r\n");
}

#[test]
fn no_client_moves_to_a_hanging_core() {
    let Scene {
        mut server, mover, ..
    } = Scene::after(&[]);
    (0..20).for_each(|_| server.pass(100));
    server.hang(Some(0));
    (0..20).for_each(|_| server.pass(100));
    assert_eq!(server.ask(mover, "SET a 1"), "+OK\r\n");
}

/// Runs `work` while the clients of a server with four cores move all the time. `work` gets a function that tells whether there
/// were enough moves.
fn while_moving(server: &Server, work: impl FnOnce(&(dyn Fn() -> bool + Sync)) + Send) {
    const MOVES: u64 = 200;
    let is_enough = AtomicBool::new(false);
    let (mut mover, mut counter) = (connect(server.address()), connect(server.address()));
    let end = Instant::now() + Duration::from_secs(60);
    std::thread::scope(|scope| {
        let worker = scope.spawn(|| work(&|| is_enough.load(Ordering::Relaxed)));
        let mut moves = 0;
        move_clients(&mut mover, 4, || {
            moves = count(&mut counter, "stats", "total_client_handovers");
            is_enough.store(moves >= MOVES || Instant::now() >= end, Ordering::Relaxed);
            !worker.is_finished()
        });
        assert!(moves >= MOVES, "only {moves} moves");
    });
}

/// Streams increments of keys on all shards without waiting for replies, closes its sending side, and checks all replies.
fn stream(mut socket: TcpStream, name: usize, is_enough: &(dyn Fn() -> bool + Sync)) {
    const KEYS: usize = 7;
    let round: String = (0..KEYS)
        .map(|key| format!("INCR {name}:{key}\r\n"))
        .collect();
    let mut reader = socket.try_clone().unwrap();
    let replies = std::thread::spawn(move || {
        let mut text = String::new();
        reader.read_to_string(&mut text).map(|_| text)
    });
    let mut rounds = 0;
    while !is_enough() {
        let (front, back) = round.as_bytes().split_at(rounds % round.len());
        socket.write_all(front).unwrap();
        std::thread::sleep(Duration::from_micros(100));
        socket.write_all(back).unwrap();
        rounds += 1;
    }
    socket.shutdown(Shutdown::Write).unwrap();
    let expected: String = (1..=rounds)
        .map(|round| format!(":{round}\r\n").repeat(KEYS))
        .collect();
    assert!(
        replies.join().unwrap().unwrap() == expected,
        "client {name}"
    );
}

#[test]
#[ignore = "starts the server"]
fn streams_of_commands_survive_moves_and_are_always_listed() {
    const STREAMS: usize = 12;
    for options in [&[][..], &["--appendonly", "yes", "--appendfsync", "always"]] {
        let server = Server::with_options(4, options);
        let sockets: Vec<_> = (0..STREAMS)
            .map(|_| TcpStream::connect(server.address()).unwrap())
            .collect();
        let addresses: Vec<_> = sockets
            .iter()
            .map(|it| format!(" addr={} ", it.local_addr().unwrap()))
            .collect();
        let mut observer = connect(server.address());
        let are_listed = |client: &mut Client| {
            let Reply::Bulk(Some(list)) = ask(client, "CLIENT LIST") else {
                panic!("CLIENT LIST returns text")
            };
            let list = String::from_utf8_lossy(&list);
            addresses.iter().all(|it| list.matches(it).count() == 1)
        };
        until("all streams are accepted", || are_listed(&mut observer));
        while_moving(&server, |is_enough| {
            std::thread::scope(|scope| {
                for (name, socket) in sockets.into_iter().enumerate() {
                    scope.spawn(move || stream(socket, name, is_enough));
                }
                while !is_enough() {
                    assert!(are_listed(&mut observer) || is_enough());
                }
            });
        });
    }
}

#[test]
#[ignore = "starts the server"]
fn a_client_that_reads_late_gets_all_replies() {
    const REPLIES: usize = 2000;
    let server = Server::start(4);
    let mut client = connect(server.address());
    let value = "x".repeat(10_000);
    assert!(ask(&mut client, &format!("SET k {value}")).is_ok());
    let mut other = connect(server.address());
    let mut sent = 0;
    move_clients(&mut other, 4, || {
        for _ in 0..REPLIES / 50 {
            client.queue("GET k").send().unwrap();
            sent += 1;
        }
        sent < REPLIES
    });
    for _ in 0..REPLIES {
        assert_eq!(
            client.read().unwrap(),
            Reply::Bulk(Some(value.clone().into()))
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn clients_of_the_unix_socket_use_several_cores() {
    let path = std::env::temp_dir().join(format!("darter-handover-{}.sock", std::process::id()));
    let path = path.to_str().unwrap();
    let server = Server::with_options(4, &["--unixsocket", path, "--local-client-shards", "3"]);
    for _ in 0..3 {
        let mut socket = UnixStream::connect(path).unwrap();
        for _ in 0..2 * ACTIVE {
            let mut reply = [0; 7];
            socket.write_all(b"PING\r\n").unwrap();
            socket.read_exact(&mut reply).unwrap();
            assert_eq!(&reply, b"+PONG\r\n");
        }
    }
    let mut client = connect(server.address());
    assert_eq!(count(&mut client, "stats", "total_client_handovers"), 2);
    assert_eq!(count(&mut client, "server", "darter_local_client_cores"), 3);
    std::fs::remove_file(path).unwrap();
}

#[test]
#[ignore = "starts the server"]
fn light_load_gathers_clients_on_one_core() {
    let server = Server::with_options(4, &["--local-client-shards", "0"]);
    let mut clients: Vec<_> = (0..40).map(|_| connect(server.address())).collect();
    let mut observer = connect(server.address());
    until("most clients have moved to a single core", || {
        for client in &mut clients {
            assert!(flush(client.queue("SET k v"))[0].is_ok());
        }
        count(&mut observer, "stats", "total_client_handovers") >= 10
            && count(&mut observer, "server", "darter_local_client_cores") == 1
    });
}
