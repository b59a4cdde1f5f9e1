//! Requests for a sleeping core: the sender runs brief ones itself, and wakes the core for everything that needs its thread.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven, with_cold_values};

/// A server with two cores, and a client on each. Keys with the tag `{a}` are on the second core, those with `{b}` on the first.
struct Pair {
    server: HandDriven,
    near: ClientId,
    far: ClientId,
}

impl Pair {
    /// The second core's client sends `lines`, and then that core sleeps.
    fn after(lines: &[&str]) -> Self {
        Pair::with(Settings::default(), lines)
    }

    fn with(settings: Settings, lines: &[&str]) -> Self {
        let mut server = HandDriven::new(2, settings);
        let (near, far) = (server.connect(), server.connect());
        lines.iter().for_each(|line| drop(server.ask(far, line)));
        server.settle();
        server.let_sleep(1);
        Pair { server, near, far }
    }

    fn ask(&mut self, line: &str) -> String {
        self.server.ask(self.near, line)
    }
}

#[test]
fn commands_on_keys_leave_the_core_asleep() {
    let mut pair = Pair::after(&[]);
    for (line, reply) in [
        ("SET {a} 1", "+OK\r\n"),
        ("MGET {a} {b}", "*2\r\n$1\r\n1\r\n$-1\r\n"),
        ("RENAME {a} {b}", "+OK\r\n"),
        ("EVAL return(1) 1 {a}", ":1\r\n"),
        ("WATCH {a}", "+OK\r\n"),
        ("MULTI", "+OK\r\n"),
        ("INCR {a}", "+QUEUED\r\n"),
        ("INCR {b}", "+QUEUED\r\n"),
        ("EXEC", "*2\r\n:1\r\n:2\r\n"),
    ] {
        assert_eq!(pair.ask(line), reply);
        assert!(pair.server.sleeps(), "{line}");
    }
}

#[test]
fn a_transaction_with_publish_leaves_the_core_asleep() {
    let mut pair = Pair::after(&[]);
    let subscriber = pair.server.connect();
    pair.server.ask(subscriber, "SUBSCRIBE news");
    pair.server.let_sleep(1);
    let replies = pair.ask("MULTI\r\nSETEX {a} 3600 done\r\nPUBLISH news stored\r\nEXEC");
    assert!(replies.ends_with("*2\r\n+OK\r\n:1\r\n"), "{replies}");
    assert!(pair.server.take_text(subscriber).ends_with("stored\r\n"));
    assert!(pair.server.sleeps());
}

#[test]
fn whole_shards_and_long_batches_wake_the_core() {
    let many = format!("MGET{}", " {a}".repeat(600));
    for line in ["KEYS *", "FLUSHALL", "INFO", &many] {
        let mut pair = Pair::after(&[]);
        assert!(!pair.ask(line).starts_with('-'));
        assert!(!pair.server.sleeps(), "{line}");
    }
}

#[test]
fn clients_of_the_sleeping_core_hear_of_a_write() {
    let notified = [
        "CONFIG SET notify-keyspace-events KA",
        "SUBSCRIBE __keyspace@0__:{a}",
    ];
    let tracking = ["HELLO 3", "CLIENT TRACKING on", "LLEN {a}"];
    let broadcast = ["HELLO 3", "CLIENT TRACKING on BCAST"];
    for (lines, expected) in [
        (&notified[..], "rpush"),
        (&tracking, "invalidate"),
        (&broadcast, "invalidate"),
        (&["BLPOP {a} 0"], "element"),
    ] {
        let mut pair = Pair::after(lines);
        assert_eq!(pair.ask("RPUSH {a} element"), ":1\r\n");
        let heard = pair.server.take_text(pair.far);
        assert!(heard.contains(expected), "{lines:?}: {heard:?}");
    }
}

#[test]
fn a_large_deleted_value_wakes_the_core_to_free_it() {
    let members: String = (0..5000).map(|number| format!(" m{number}")).collect();
    let mut pair = Pair::after(&[&format!("SADD {{a}}{members}")]);
    assert_eq!(pair.ask("UNLINK {a}"), ":1\r\n");
    assert!(!pair.server.sleeps());
}

#[test]
fn a_command_that_reads_a_whole_value_wakes_the_core_if_that_is_large() {
    for (fill, size, line, sleeps) in [
        ("SADD {a}", 100, "SMEMBERS {a}", true),
        ("SADD {a}", 5000, "SMEMBERS {a}", false),
        ("SADD {a}", 5000, "SUNIONSTORE {b} {a}", false),
        ("SADD {a}", 5000, "SCARD {a}", true),
        ("SETRANGE {a} 100", 1, "BITCOUNT {a}", true),
        ("SETRANGE {a} 1000000", 1, "BITCOUNT {a}", false),
    ] {
        let members: String = (0..size).map(|number| format!(" m{number}")).collect();
        let mut pair = Pair::after(&[&format!("{fill}{members}")]);
        assert!(!pair.ask(line).starts_with('-'));
        assert_eq!(pair.server.sleeps(), sleeps, "{line} after {fill}, {size}");
    }
}

#[test]
fn a_cold_value_wakes_the_core_to_read_it() {
    for (line, reply, sleeps) in [
        ("STRLEN {a}", ":1\r\n", true),
        ("GET {a}", "$1\r\n7\r\n", false),
        ("INCR {a}", ":8\r\n", false),
    ] {
        let mut pair = Pair::with(with_cold_values(Settings::default()), &["SET {a} 7"]);
        assert_eq!(pair.server.tier_figures().keys, 1);
        assert_eq!(pair.ask(line), reply);
        assert_eq!(pair.server.sleeps(), sleeps, "{line}");
    }
}
