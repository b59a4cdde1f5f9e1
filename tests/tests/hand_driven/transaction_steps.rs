//! EXEC with commands that the connection's core runs, while other clients act or its own client leaves.

use config::Settings;
use darter_tests::hand_driven::HandDriven;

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
