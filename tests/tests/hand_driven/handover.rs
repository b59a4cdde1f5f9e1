//! Clients that move between cores: they keep their state and their order, and others find them at any moment.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

/// Three cores, of which the first serves. The mover, with the ID 2, is on the second core, and the observer
/// on the third.
struct Scene {
    server: HandDriven,
    mover: ClientId,
    observer: ClientId,
}

impl Scene {
    /// The mover has sent `lines`. It leaves with its next request, if it can.
    fn after(lines: &[&str]) -> Self {
        let mut server = HandDriven::new(3, Settings::default());
        server.connect();
        let (mover, observer) = (server.connect(), server.connect());
        for line in lines {
            let reply = server.ask(mover, line);
            assert!(!reply.starts_with('-'), "{line}: {reply}");
        }
        server.ask(observer, "WATCH to-stay");
        server.ask(observer, "CONFIG SET serving-cores 1");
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
        self.server.hang_before_flush(1);
        assert_eq!(self.server.ask(self.mover, "PING"), "");
        self.server
            .send(self.observer, format!("{line}\r\n").as_bytes());
        self.server.settle();
        self.server.hang(None);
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
fn a_short_transaction_ends_before_its_client_moves() {
    for (begin, end) in [("WATCH k", "UNWATCH"), ("MULTI", "EXEC")] {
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
fn the_memory_of_a_moving_client_counts_once() {
    let Scene {
        mut server,
        mover,
        observer,
    } = Scene::after(&[]);
    let list = server.ask(observer, "CLIENT LIST");
    let sizes = list.split(' ').filter_map(|it| it.strip_prefix("tot-mem="));
    let total: usize = sizes.map(|it| it.parse::<usize>().unwrap()).sum();
    server.ask(
        observer,
        &format!("CONFIG SET maxmemory-clients {}", total + 100),
    );
    server.hang_before_flush(1);
    assert_eq!(server.ask(mover, "PING"), "");
    server.hang(Some(1));
    server.hang(None);
    assert!(
        server
            .ask(observer, "INFO stats")
            .contains("evicted_clients:0")
    );
    assert_eq!(
        (server.core_of(mover), &*server.take_text(mover)),
        (0, "+PONG\r\n")
    );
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
fn a_blocked_client_that_moves_ahead_of_a_new_configuration_is_checked() {
    let mut server = HandDriven::new(3, Settings::default());
    server.connect();
    let mover = server.connect();
    let operator = server.connect();
    server.ask(operator, "REPLICAOF 127.0.0.1 1");
    server.ask(operator, "CONFIG SET replica-read-only no");
    assert_eq!(server.ask(mover, "BLPOP b 0"), "");
    server.ask(operator, "WATCH to-stay");
    server.ask(operator, "CONFIG SET replica-read-only yes serving-cores 1");

    // Core 0 makes the change, but the operator's core does not spread it yet.
    server.hang_before_flush(2);
    server.ask(operator, "CONFIG SET replica-read-only no");
    server.allow_one_flush(2);
    assert_eq!(server.core_of(mover), 1);
    (0..20).for_each(|_| server.pass(50));
    assert_eq!(server.core_of(mover), 0);
    server.hang(None);

    assert_eq!(server.ask(operator, "RPUSH b x"), "+OK\r\n:1\r\n");
    assert_eq!(server.take_text(mover), "*2\r\n$1\r\nb\r\n$1\r\nx\r\n");
}

#[test]
fn a_moving_client_becomes_a_target_of_invalidations() {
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
    // A client that waits for replicas stays on its core.
    let Scene {
        mut server, mover, ..
    } = Scene::after(&["WAIT 1 3950"]);
    (0..20).for_each(|_| server.pass(100));
    server.hang(Some(0));
    (0..20).for_each(|_| server.pass(100));
    assert_eq!(server.take_text(mover), ":0\r\n");
    assert_eq!(server.ask(mover, "SET a 1"), "+OK\r\n");
}

#[test]
fn a_large_argument_takes_only_its_own_size_however_it_arrives() {
    const LEN: usize = 300_000;
    let request = [format!("*2\r\n${LEN}\r\n").as_bytes(), &[b'v'; LEN]].concat();
    for piece in [4096, 20_000, 100_000, request.len()] {
        let Scene {
            mut server,
            observer,
            ..
        } = Scene::after(&[]);
        server.connect();
        let sender = server.connect();
        let memory = |server: &mut HandDriven| -> usize {
            let line = server.ask(observer, "CLIENT LIST ID 5");
            let field = line.split(' ').find_map(|it| it.strip_prefix("tot-mem="));
            field.and_then(|it| it.parse().ok()).expect(&line)
        };
        let before = memory(&mut server);
        for bytes in request.chunks(piece) {
            server.send(sender, bytes);
            server.settle();
        }
        let grown = memory(&mut server) - before;
        assert!((LEN..LEN + 100).contains(&grown), "{piece}: {grown}");
    }
}

/// The mover has sent `lines`, and the observer `of_observer`. Returns the keys that are named in the mover's pushes, if the
/// observer runs `command` on one key before the move, on one during it, and on one afterwards.
fn pushed_around_move(lines: &[&str], of_observer: &str, command: &str) -> Vec<String> {
    let mut scene = Scene::after(
        &[
            &["HELLO 3"],
            lines,
            &["SUBSCRIBE to-listen", "UNSUBSCRIBE to-listen"],
        ]
        .concat(),
    );
    scene.server.ask(scene.observer, of_observer);
    scene
        .server
        .ask(scene.observer, &format!("{command} {{a}}1 x"));
    let mut received = scene.server.take_text(scene.mover);
    scene.ask_during_move(&format!("{command} {{a}}2 x"));
    scene
        .server
        .ask(scene.observer, &format!("{command} {{a}}3 x"));
    received += &scene.server.take_text(scene.mover);
    assert_eq!(scene.clients(), 3);
    let words = received.split(['\r', '\n', '"']);
    words
        .filter(|word| word.starts_with("{a}") || *word == "+PONG")
        .map(str::to_owned)
        .collect()
}

#[test]
fn a_moving_client_gets_each_push_once_and_in_order() {
    const READ: &str = "MGET {a}1 {a}2 {a}3";
    let redirect = format!("CLIENT TRACKING ON REDIRECT 2\r\n{READ}");
    let cases: [(&[&str], &str, &str); 7] = [
        (&["SUBSCRIBE {a}1 {a}2 {a}3"], "PING", "PUBLISH"),
        (&["PSUBSCRIBE *"], "PING", "PUBLISH"),
        (&["CLIENT TRACKING ON", READ], "PING", "SET"),
        (&["CLIENT TRACKING ON BCAST"], "PING", "SET"),
        (&[], &redirect, "SET"),
        (&[], "CLIENT TRACKING ON BCAST REDIRECT 2", "SET"),
        (&["MONITOR"], "PING", "SET"),
    ];
    for (lines, of_observer, command) in cases {
        let pushed = pushed_around_move(lines, of_observer, command);
        assert_eq!(
            pushed,
            ["{a}1", "{a}2", "+PONG", "{a}3"],
            "{lines:?} {of_observer}"
        );
    }
}

#[test]
fn a_moving_subscriber_is_counted_once_and_can_be_killed() {
    let subscriber = || Scene::after(&["SUBSCRIBE news"]);
    assert_eq!(subscriber().ask_during_move("PUBLISH news 1"), ":1\r\n");
    assert_eq!(
        subscriber()
            .ask_during_move("CLIENT LIST")
            .matches(" sub=1 ")
            .count(),
        1
    );
    let mut scene = subscriber();
    assert_eq!(scene.ask_during_move("CLIENT KILL TYPE pubsub"), ":1\r\n");
    assert!(!scene.server.is_open(scene.mover));
    assert_eq!(
        scene.server.ask(scene.observer, "PUBSUB CHANNELS"),
        "*0\r\n"
    );
}

#[test]
fn a_blocked_client_is_found_at_each_step_of_its_move() {
    // The observer's request, a part of its reply, and the beginning of the mover's reply after a further push.
    let cases = [
        ("RPUSH a early", ":1", "$5\r\nearly\r\n+PONG"),
        ("INFO clients", "blocked_clients:1", "$4\r\nlate\r\n+PONG"),
        ("CLIENT UNBLOCK 2", ":1", "*-1\r\n+PONG"),
        ("ACL SETUSER ann -blmove", "+OK", "-NOPERM"),
        ("CLIENT KILL ID 2", ":1", ""),
    ];
    for (line, answer, reply) in cases {
        for flushes in 0..6 {
            let lines = [
                "ACL SETUSER ann on nopass +@all ~*",
                "AUTH ann x",
                "BLMOVE a b LEFT LEFT 0",
            ];
            let Scene {
                mut server,
                mover,
                observer,
            } = Scene::after(&lines);
            server.hang_before_flush(1);
            server.ask(mover, "PING");
            (0..flushes).for_each(|_| server.allow_one_flush(1));
            let mut answered = server.ask(observer, line);
            server.hang(None);
            server.settle();
            answered += &server.take_text(observer);
            assert!(answered.contains(answer), "{line}, {flushes}: {answered}");
            server.ask(observer, "RPUSH a late");
            let replied = server.take_text(mover);
            assert!(replied.starts_with(reply), "{line}, {flushes}: {replied}");
            assert_eq!(
                server.ask(observer, "LLEN b") == ":1\r\n",
                reply.starts_with('$'),
                "{line}, {flushes}"
            );
            assert!(
                reply.is_empty() || server.core_of(mover) == 0,
                "{line}, {flushes}"
            );
        }
    }
}
