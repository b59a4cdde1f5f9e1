//! A transaction that runs in batches has the effects and replies of one that runs at once on a single core.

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

/// Queues `len` commands. Among them are some with several keys, some that fail, and some that no shard runs.
fn queue(server: &mut HandDriven, client: ClientId, len: usize) {
    let middle = (0..len - 5).map(|number| match number % 100 {
        0 => format!("ECHO {number}"),
        1 => format!("SELECT {}", number / 100 % 2),
        2 => format!("RENAME key:{} key:{}", number % 7, number % 11),
        3 => format!("LPOP key:{}", number % 13),
        _ => format!("INCR key:{}", number % 17),
    });
    let middle = Vec::from_iter(middle).join("\r\n");
    let lines = format!(
        "MULTI\r\nRPUSH jobs first\r\n{middle}\r\nSELECT 0\r\nLPUSH jobs last\r\nLLEN jobs\r\nGET key:1"
    );
    let replies = server.ask(client, &lines);
    assert_eq!(replies.matches("+QUEUED").count(), len);
}

#[test]
fn replies_waiters_and_the_log_are_as_on_one_core() {
    for len in LENGTHS {
        let [alone, spread] = [1, 4].map(|cores| {
            let (mut server, client) = start(cores);
            let waiter = server.connect();
            assert_eq!(server.ask(waiter, "BLPOP jobs 0"), "");
            queue(&mut server, client, len);
            let replies = server.ask(client, "EXEC");
            assert!(replies.starts_with(&format!("*{len}\r\n")));
            assert!(server.take_text(waiter).ends_with("last\r\n"));
            let digest = server.ask(client, "DEBUG DIGEST");
            assert_eq!(server.ask(client, "DEBUG LOADAOF"), "+OK\r\n");
            assert_eq!(server.ask(client, "DEBUG DIGEST"), digest, "{len}");
            replies + &digest
        });
        assert!(alone == spread, "{len} commands");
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
