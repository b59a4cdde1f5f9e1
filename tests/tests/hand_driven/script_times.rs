//! The times of scripts whose commands have to wait for another core.

use config::Settings;
use darter_tests::hand_driven::HandDriven;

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
