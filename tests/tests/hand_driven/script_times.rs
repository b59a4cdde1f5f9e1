//! The times of scripts whose commands have to wait for another core.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

const WRITES: &str = "for i = 1, 8 do redis.call('mset', 'a', i, 'b', i, 'c', i, 'd', i) end";

/// The replies to `lines`, if a tick of the second core takes 60 ms.
fn ask_slowly(time_limit: u32, lines: &str) -> String {
    let mut server = HandDriven::new(2, Settings::default());
    let client = server.connect();
    server.ask(
        client,
        &format!("CONFIG SET script-time-limit {time_limit}"),
    );
    server.hang(Some(1));
    let first = server.ask(client, lines);
    for _ in 0..6 {
        server.allow_one_tick(1);
        server.pass(60);
    }
    server.hang(None);
    server.settle();
    first + &server.take_text(client)
}

#[test]
fn the_time_limit_spares_a_script_that_waits_for_others() {
    let line = format!("EVAL \"{WRITES} return 1\" 4 a b c d");
    assert_eq!(ask_slowly(100, &line), ":1\r\n");
}

#[test]
fn the_time_limit_ends_a_loop_of_hops() {
    let line = format!("EVAL \"while true do {WRITES} end\" 4 a b c d");
    let reply = ask_slowly(5, &line);
    assert!(reply.contains("script-time-limit"), "{reply}");
}

#[test]
fn time_stands_still_for_the_scripts_of_a_transaction() {
    let lifetime = "redis.call('set', 'k', 1, 'px', 9000) local now = redis.call('time') \
        return redis.call('pexpiretime', 'k') - now[1] * 1000 - math.floor(now[2] / 1000)";
    let lines = format!("MULTI\r\nEVAL \"{WRITES}\" 0\r\nEVAL \"{lifetime}\" 0\r\nEXEC");
    let replies = ask_slowly(0, &lines);
    assert!(replies.ends_with(":9000\r\n"), "{replies}");
}

/// Lets 16 clients of the first core each read their own keys in a loop with this head, at one hop in a millisecond, for four times
/// `busy-reply-threshold`. Returns the server, whose second core still hangs, a further client, and the 16.
fn run_side_by_side(head: &str) -> (HandDriven, ClientId, Vec<ClientId>) {
    let mut server = HandDriven::new(2, Settings::default());
    let operator = server.connect();
    server.ask(operator, "CONFIG SET busy-reply-threshold 20");
    let mut clients: Vec<ClientId> = (0..32).map(|_| server.connect()).collect();
    clients.retain(|client| server.core_of(*client) == 0);
    server.hang(Some(1));
    let script = format!("{head} do redis.call('mget', unpack(KEYS)) end return 1");
    for (number, client) in clients.iter().enumerate() {
        let line = format!("EVAL \"{script}\" 2 {{a}}{number} {{b}}{number}\r\n");
        server.send(*client, line.as_bytes());
    }
    for _ in 0..80 {
        server.pass(1);
        server.allow_one_tick(1);
    }
    (server, operator, clients)
}

#[test]
fn many_runaways_can_soon_be_killed() {
    let (mut server, operator, clients) = run_side_by_side("while true");
    for _ in &clients {
        assert_eq!(server.ask(operator, "SCRIPT KILL"), "+OK\r\n");
    }
    server.hang(None);
    server.settle();
    for client in clients {
        let reply = server.take_text(client);
        assert!(reply.contains("killed by user"), "{reply}");
    }
}

#[test]
fn overdue_scripts_that_are_not_slow_all_end() {
    let (mut server, _, clients) = run_side_by_side("for i = 1, 28");
    server.hang(None);
    server.settle();
    for client in clients {
        assert_eq!(server.take_text(client), ":1\r\n");
    }
}
