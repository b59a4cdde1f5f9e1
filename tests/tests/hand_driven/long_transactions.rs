//! A transaction that runs in batches has the effects and replies of its commands in their order.

use config::Settings;
use config::topic::security::Allowed;
use darter_tests::hand_driven::{ClientId, HandDriven};

/// Numbers of commands: the longest single batch, one more, and three batches.
const LENGTHS: [usize; 3] = [8192, 8193, 17_000];

fn start(cores: u16) -> (HandDriven, ClientId) {
    let mut settings = Settings::default();
    settings.security.enable_debug_command = Allowed::Yes;
    let mut server = HandDriven::under_load(cores, settings, 1);
    let client = server.connect();
    let reply = server.ask(client, "CONFIG SET save \"\" appendonly yes");
    assert_eq!(reply, "+OK\r\n");
    (server, client)
}

/// Lines of `len` commands. Among them are some with several keys, some that fail, and some that no shard runs.
fn commands(len: usize) -> String {
    let middle = (0..len - 5).map(|number| match number % 100 {
        0 => format!("ECHO {number}"),
        1 => format!("SELECT {}", number / 100 % 2),
        2 => format!("RENAME key:{} key:{}", number % 7, number % 11),
        3 => format!("LPOP key:{}", number % 13),
        _ => format!("INCR key:{}", number % 17),
    });
    let middle = Vec::from_iter(middle).join("\r\n");
    format!("RPUSH jobs first\r\n{middle}\r\nSELECT 0\r\nLPUSH jobs last\r\nLLEN jobs\r\nGET key:1")
}

fn queue(server: &mut HandDriven, client: ClientId, len: usize) {
    let replies = server.ask(client, &format!("MULTI\r\n{}", commands(len)));
    assert_eq!(replies.matches("+QUEUED").count(), len);
}

#[test]
fn replies_waiters_and_the_log_follow_the_order_of_the_commands() {
    for len in LENGTHS {
        let (mut plain, client) = start(1);
        let expected = format!("*{len}\r\n{}", plain.ask(client, &commands(len)));
        plain.ask(client, "LPOP jobs");
        let digest = plain.ask(client, "DEBUG DIGEST");
        for cores in [1, 4] {
            let (mut server, client) = start(cores);
            let waiter = server.connect();
            assert_eq!(server.ask(waiter, "BLPOP jobs 0"), "");
            queue(&mut server, client, len);
            assert!(
                server.ask(client, "EXEC") == expected,
                "{len} commands on {cores} cores"
            );
            assert!(server.take_text(waiter).ends_with("last\r\n"));
            assert_eq!(server.ask(client, "DEBUG DIGEST"), digest, "{len}");
            assert_eq!(server.ask(client, "DEBUG LOADAOF"), "+OK\r\n");
            assert_eq!(server.ask(client, "DEBUG DIGEST"), digest, "{len}");
        }
    }
}

#[test]
fn commands_behind_it_know_the_rules_that_it_creates_or_renames() {
    for (cores, filler) in [
        (1, "INCR count"),
        (4, "INCR count"),
        (4, "EVAL return(1) 0"),
    ] {
        let (mut server, client) = start(cores);
        let len = if filler.starts_with("EVAL") {
            1
        } else {
            LENGTHS[1]
        };
        let middle = format!("{filler}\r\n").repeat(len);
        let lines = format!(
            "TS.CREATE first\r\nTS.CREATE sums\r\nMULTI\r\nTS.CREATERULE first sums AGGREGATION sum 10\r\n{middle}\
             RENAME first raw\r\nEXEC\r\nTS.ADD raw 1 2\r\nTS.ADD raw 2 3\r\nTS.ADD raw 11 4"
        );
        assert!(
            server.ask(client, &lines).ends_with(":1\r\n:2\r\n:11\r\n"),
            "{filler}"
        );
        let state = "TS.RANGE raw - +\r\nTS.RANGE sums - +";
        let before = server.ask(client, state);
        assert!(before.ends_with("*1\r\n*2\r\n:0\r\n+5\r\n"), "{before}");
        assert_eq!(server.ask(client, "DEBUG LOADAOF"), "+OK\r\n");
        assert_eq!(server.ask(client, state), before, "{filler}");
    }
}

#[test]
fn a_changed_key_aborts_all_batches() {
    let (mut server, client) = start(4);
    let other = server.connect();
    assert_eq!(server.ask(client, "WATCH guard"), "+OK\r\n");
    queue(&mut server, client, LENGTHS[2]);
    assert_eq!(server.ask(other, "SET guard changed"), "+OK\r\n");
    assert_eq!(server.ask(client, "EXEC"), "*-1\r\n");
    assert_eq!(server.ask(client, "DBSIZE"), ":1\r\n");
}
