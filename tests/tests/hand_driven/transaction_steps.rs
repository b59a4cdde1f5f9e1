//! EXEC with commands that the connection's core runs, while other clients act or its own client leaves.

use config::Settings;
use darter_tests::hand_driven::{HandDriven, with_cold_values};

#[test]
fn a_transaction_runs_whole_after_its_client_has_left() {
    let mut server = HandDriven::new(3, Settings::default());
    let [other, leaving, _] = [(); 3].map(|()| server.connect());
    server.ask(leaving, "SUBSCRIBE news\r\nUNSUBSCRIBE");
    server.hang(Some(2));
    server.ask(
        leaving,
        "MULTI\r\nSET a 1\r\nCONFIG SET timeout 777\r\nSUBSCRIBE news\r\nSET b 2\r\nEXEC",
    );
    server.leave(leaving);
    server.settle();
    server.hang(None);
    server.pass(20);
    assert_eq!(server.ask(other, "EXISTS a b"), ":2\r\n");
    assert!(server.ask(other, "CONFIG GET timeout").contains("777"));
    assert_eq!(server.ask(other, "PUBLISH news nobody"), ":0\r\n");
    assert!(
        server
            .ask(other, "INFO clients")
            .contains("connected_clients:2\r\n")
    );
}

#[test]
fn a_script_runs_in_the_transaction_that_loads_it() {
    for cores in [1, 3] {
        let mut server = HandDriven::new(cores, Settings::default());
        let client = server.connect();
        let library = |release| {
            format!(
                "FUNCTION LOAD REPLACE \"#!lua name=app\\nredis.register_function('release', function() return {release} end)\""
            )
        };
        for (load, call, expected) in [
            (
                "SCRIPT LOAD \"return 1\"".to_owned(),
                "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0",
                ":1\r\n",
            ),
            (library(2), "FCALL release 0", ":2\r\n"),
            (library(3), "FCALL release 0", ":3\r\n"),
        ] {
            let replies = server.ask(client, &format!("MULTI\r\n{load}\r\n{call}\r\nEXEC"));
            assert!(replies.ends_with(expected), "{replies}");
        }
    }
}

#[test]
fn a_parameter_applies_from_its_place_on() {
    let mut server = HandDriven::new(3, Settings::default());
    let client = server.connect();
    server.ask(client, "WATCH a\r\nMULTI\r\nHSET a f v\r\nCONFIG SET hash-max-listpack-entries 0\r\nHSET c f v\r\nEXEC");
    assert!(server.ask(client, "OBJECT ENCODING a").contains("listpack"));
    assert!(
        server
            .ask(client, "OBJECT ENCODING c")
            .contains("hashtable")
    );
}

#[test]
fn commands_that_need_the_locks_themselves_keep_their_place() {
    let mut server = HandDriven::new(3, Settings::default());
    let client = server.connect();
    let replies = server.ask(
        client,
        "MULTI\r\nINCR a\r\nREPLICAOF NO ONE\r\nINCR a\r\nEXEC",
    );
    assert!(replies.ends_with("*3\r\n:1\r\n+OK\r\n:2\r\n"), "{replies}");
}

#[test]
fn client_unblock_does_not_wait_for_a_command_behind_its_own_locks() {
    let mut server = HandDriven::new(3, Settings::default());
    let [operator, worker, _] = [(); 3].map(|()| server.connect());
    let id = server.ask(worker, "CLIENT ID");
    server.hang(Some(2));
    server.ask(
        operator,
        &format!("MULTI\r\nCLIENT UNBLOCK {}EXEC", &id[1..]),
    );
    server.ask(worker, "BLPOP b 0");
    server.hang(None);
    server.pass(20);
    assert!(server.take_text(operator).ends_with("*1\r\n:0\r\n"));
    let replies = server.ask(
        operator,
        &format!("MULTI\r\nRPUSH b job\r\nCLIENT UNBLOCK {}EXEC", &id[1..]),
    );
    assert!(replies.ends_with("*2\r\n:1\r\n:1\r\n"), "{replies}");
    assert_eq!(server.take_text(worker), "*-1\r\n");
}

#[test]
fn publish_does_not_count_a_subscriber_that_its_transaction_has_killed() {
    for cores in [1, 3] {
        let mut server = HandDriven::new(cores, Settings::default());
        let [operator, subscriber] = [(); 2].map(|()| server.connect());
        server.ask(subscriber, "SUBSCRIBE c");
        let replies = server.ask(
            operator,
            "MULTI\r\nPUBLISH c 1\r\nCLIENT KILL TYPE pubsub\r\nPUBLISH c 2\r\nEXEC",
        );
        assert!(replies.ends_with("*3\r\n:1\r\n:1\r\n:0\r\n"), "{replies}");
    }
}

#[test]
fn the_cache_of_scripts_does_not_change_during_another_clients_transaction() {
    const LOAD: &str = "SCRIPT LOAD \"return 1\"";
    const CALL: &str = "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0";
    for cores in [1, 3] {
        let mut server = HandDriven::new(cores, with_cold_values(Settings::default()));
        let [caller, operator] = [(); 2].map(|()| server.connect());
        for (change, expected) in [(LOAD, "-NOSCRIPT"), ("SCRIPT FLUSH", ":1\r\n")] {
            server.ask(caller, &format!("SET a {}", "x".repeat(500)));
            server.hold_reads(true);
            let queued = server.ask(
                caller,
                &format!("MULTI\r\n{CALL}\r\nGET a\r\n{CALL}\r\nEXEC"),
            );
            assert!(!queued.contains("*3"), "the transaction waits for the disk");
            server.ask(operator, change);
            server.hold_reads(false);
            let replies = server.take_text(caller);
            assert_eq!(replies.matches(expected).count(), 2, "{change}: {replies}");
            assert!(!server.ask(caller, CALL).starts_with(expected), "{change}");
        }
    }
}

#[test]
fn a_command_on_the_server_follows_the_transaction_that_an_earlier_watch_waits_for() {
    let mut server = HandDriven::new(3, Settings::default());
    let [operator, watcher] = [(); 2].map(|()| server.connect());
    server.hang(Some(2));
    server.ask(
        operator,
        "MULTI\r\nSET b 1\r\nCONFIG SET timeout 777\r\nEXEC",
    );
    assert_eq!(server.ask(watcher, "WATCH b\r\nCONFIG GET timeout"), "");
    server.hang(None);
    server.pass(20);
    assert_eq!(
        server.take_text(watcher),
        "+OK\r\n*2\r\n$7\r\ntimeout\r\n$3\r\n777\r\n"
    );
    assert_eq!(server.ask(watcher, "MULTI\r\nEXEC"), "+OK\r\n*0\r\n");
}

#[test]
fn a_client_that_kills_itself_gets_the_whole_reply_of_its_transaction() {
    let mut server = HandDriven::new(3, Settings::default());
    let client = server.connect();
    let replies = server.ask(
        client,
        "MULTI\r\nCLIENT KILL TYPE normal SKIPME no\r\nINCRBY a 5\r\nEXEC\r\nINCR a",
    );
    assert!(replies.ends_with("*2\r\n:1\r\n:5\r\n"), "{replies}");
    assert!(!server.is_open(client));
    let other = server.connect();
    assert_eq!(server.ask(other, "GET a"), "$1\r\n5\r\n");
}

#[test]
fn no_value_is_read_from_the_disk_for_a_waiting_client_that_has_left() {
    for cores in [1, 3] {
        let mut server = HandDriven::new(cores, with_cold_values(Settings::default()));
        let [producer, worker] = [(); 2].map(|()| server.connect());
        let value = "x".repeat(500);
        server.ask(producer, &format!("SET a {value}"));
        assert_eq!(server.ask(worker, "BLPOP b 0"), "");
        server.hold_reads(true);
        // CONFIG makes the transaction take all locks, under which the new list may move to the disk.
        let queued = server.ask(
            producer,
            &format!("MULTI\r\nRPUSH b {value}\r\nCONFIG GET port\r\nAPPEND a y\r\nEXEC"),
        );
        assert!(!queued.contains("*3"), "the transaction waits for the disk");
        server.leave(worker);
        server.pass(300);
        server.hold_reads(false);
        assert!(server.take_text(producer).ends_with(":501\r\n"));
        let figures = server.ask(producer, "INFO everything");
        assert!(figures.contains("tier_blocking_reads:0\r\n"), "{cores}");
        assert_eq!(server.ask(producer, "LLEN b"), ":1\r\n");
    }
}
