//! PING while a core hangs: monitors such as Sentinel must count the server as down, although the other cores run. With an
//! append-only file, replies wait for it only if a kill could otherwise lose what they report.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

/// Lets two seconds pass in steps, as idle cores run ten times a second.
fn pass_two_seconds(server: &mut HandDriven) {
    (0..21).for_each(|_| server.pass(100));
}

#[test]
fn ping_waits_for_a_core_that_hangs() {
    let mut server = HandDriven::new(3, Settings::default());
    let (first, _, third) = (server.connect(), server.connect(), server.connect());
    pass_two_seconds(&mut server);
    assert_eq!(server.ask(first, "PING"), "+PONG\r\n");
    server.hang(Some(1));
    assert_eq!(server.ask(first, "PING"), "+PONG\r\n");
    pass_two_seconds(&mut server);
    for client in [first, third] {
        assert_eq!(server.ask(client, "ECHO a"), "$1\r\na\r\n");
        assert_eq!(server.ask(client, "PING"), "");
        // Later commands wait, too, as replies have to be in order.
        assert_eq!(server.ask(client, "ECHO b"), "");
    }
    server.hang(None);
    (0..2).for_each(|_| server.pass(100));
    for client in [first, third] {
        assert_eq!(server.take_text(client), "+PONG\r\n$1\r\nb\r\n");
    }
}

#[test]
fn ping_is_answered_after_a_pause_of_the_machine() {
    let mut server = HandDriven::new(3, Settings::default());
    let client = server.connect();
    pass_two_seconds(&mut server);
    for core in 0..3 {
        // One core is the last to run again.
        server.hang(Some(core));
        server.pass(60_000);
        server.hang(None);
        assert_eq!(server.ask(client, "PING"), "+PONG\r\n");
        server.pass(100);
    }
}

/// Three cores with an append-only file, which own the keys `b`, `c` and `a` in this order. Returns a client of each.
fn with_append_only_file() -> (HandDriven, [ClientId; 3]) {
    let mut server = HandDriven::new(3, Settings::default());
    let clients = [(); 3].map(|()| server.connect());
    server.ask(clients[0], "CONFIG SET appendonly yes");
    while server
        .ask(clients[0], "INFO persistence")
        .contains("aof_base_size:0")
    {
        server.pass(100);
    }
    (server, clients)
}

#[test]
fn pending_reads_and_single_writes_delay_no_reply() {
    for pending in ["GET a\r\nGET a", "SET a 1"] {
        let (mut server, [first, second, _]) = with_append_only_file();
        server.hang(Some(2));
        assert_eq!(server.ask(second, pending), "");
        assert_eq!(server.ask(first, "SET b 1"), "+OK\r\n", "{pending}");
    }
}

#[test]
fn a_write_waits_for_a_single_one_that_its_client_has_sent_before() {
    let (mut server, [first, second, _]) = with_append_only_file();
    server.hang(Some(2));
    for write in ["SET a 1", "SET c 1"] {
        assert_eq!(server.ask(second, write), "");
    }
    assert_eq!(server.ask(first, "GET c"), "$-1\r\n");
    server.hang(None);
    server.settle();
    assert_eq!(server.take_text(second), "+OK\r\n+OK\r\n");
}

#[test]
fn no_reply_reports_a_write_that_depends_on_a_pending_one() {
    for writes in ["MSET a 1 b 1", "SET a 1\r\nSET b 1"] {
        let (mut server, [first, second, _]) = with_append_only_file();
        server.hang(Some(2));
        assert_eq!(server.ask(second, writes), "");
        assert_eq!(server.ask(first, "GET b"), "", "{writes}");
        server.hang(None);
        server.settle();
        assert_eq!(server.take_text(first), "$1\r\n1\r\n", "{writes}");
    }
}

#[test]
fn a_wait_beside_a_hanging_core_times_out_only_if_nothing_has_arrived() {
    // Core 2 holds `a`, and neither `b` nor `c`.
    for (wait, write, end) in [
        ("BLPOP b c 0.05", "RPUSH c job", "job\r\n"),
        ("BLPOP a c 0.05", "PING", "*-1\r\n"),
        ("BLPOP b c 0.05", "PING", "*-1\r\n"),
        ("BLMOVE c b LEFT LEFT 0.05", "RPUSH c job", "job\r\n"),
        ("BLMOVE c {c}2 LEFT LEFT 0.05", "RPUSH c job", "job\r\n"),
        ("BZPOPMIN b c 0.05", "ZADD c 7 job", "7\r\n"),
        (
            "XREAD BLOCK 50 STREAMS b c $ $",
            "XADD c 1 f job",
            "job\r\n",
        ),
    ] {
        let mut server = HandDriven::new(3, Settings::default());
        let [worker, producer] = [(); 2].map(|()| server.connect());
        server.hang(Some(2));
        assert_eq!(server.ask(worker, wait), "");
        assert_ne!(server.ask(producer, write), "", "{wait}");
        server.pass(100);
        server.hang(None);
        server.settle();
        let reply = server.take_text(worker);
        assert!(reply.ends_with(end), "{wait}: {reply:?}");
    }
}
