//! `activedefrag`: memory returns to the system after most keys or elements were deleted, and the data stays the same.

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Server};

/// Starts a server whose defragmentation is off, but would begin at little waste.
fn start() -> (Server, Client) {
    let options = [
        ["--enable-debug-command", "yes"],
        ["--memory-compaction", "no"],
        ["--active-defrag-ignore-bytes", "1mb"],
        ["--active-defrag-cycle-min", "50"],
        ["--active-defrag-max-scan-fields", "100"],
    ];
    let server = Server::with_options(2, options.as_flattened());
    let client = connect(server.address());
    (server, client)
}

/// Runs `call`, the arguments of a command in Lua, for each `i` up to `last` that meets the condition. `v` is a text of 20 to 419
/// bytes.
fn for_each(client: &mut Client, last: usize, condition: &str, call: &str) {
    const STEP: usize = 10_000;
    for first in (0..last).step_by(STEP) {
        let script = format!(
            "for i = {first}, {} do local v = string.rep('v', 20 + i * 7 % 400) if {condition} then redis.call({call}) end end",
            last.min(first + STEP) - 1
        );
        let replies = client.queue_words(&["EVAL", &script, "0"]).flush();
        assert!(
            replies.as_ref().is_ok_and(|it| it[0].is_null()),
            "{call}: {replies:?}"
        );
    }
}

fn waste(client: &mut Client) -> u64 {
    count(client, "memory", "allocator_frag_bytes")
}

/// Adds `last` items, removes nine of ten, and checks that a round removes most of the waste.
fn defragment(last: usize, add: &str, remove: &str) {
    let (_server, mut client) = start();
    for_each(&mut client, last, "true", add);
    for_each(&mut client, last, "i % 11 ~= 0", remove);
    let (digest, before) = (ask(&mut client, "DEBUG DIGEST"), waste(&mut client));
    assert!(
        before > 10 << 20,
        "{remove}: only {before} bytes are wasted"
    );
    assert!(ask(&mut client, "CONFIG SET activedefrag yes").is_ok());
    until("a round has ended", || {
        count(&mut client, "stats", "active_defrag_hits") > 0
            && count(&mut client, "memory", "active_defrag_running") == 0
    });
    let after = waste(&mut client);
    assert!(after < before / 4, "{add}: {before} bytes, then {after}");
    assert_eq!(ask(&mut client, "DEBUG DIGEST"), digest, "{remove}");
    assert!(count(&mut client, "stats", "total_active_defrag_time") > 0);
}

#[test]
#[ignore = "starts the server"]
fn keys_of_each_type_are_moved() {
    for add in [
        "'SET', i, v, 'EX', 1000",
        "'APPEND', i, v .. v .. v .. v",
        "'HSET', i, 'a', i, 'b', v",
        "'RPUSH', i, v, i",
        "'SADD', i, v, i",
        "'JSON.SET', i, '$', cjson.encode({i, v})",
        "'BF.INSERT', i, 'CAPACITY', #v, 'ITEMS', i",
        "'ZADD', i, i, v",
        "'XADD', i, '1-1', 'a', v",
    ] {
        defragment(100_000, add, "'DEL', i");
    }
}

#[test]
#[ignore = "starts the server"]
fn elements_of_large_values_are_moved() {
    defragment(150_000, "'HSET', 'k', i, v", "'HDEL', 'k', i");
    defragment(150_000, "'SADD', 'k', i .. v", "'SREM', 'k', i .. v");
    defragment(150_000, "'ZADD', 'k', i, i .. v", "'ZREM', 'k', i .. v");
}

#[test]
#[ignore = "starts the server"]
fn a_round_survives_snapshots_flushes_and_its_end() {
    let (_server, mut client) = start();
    for order in [
        "BGSAVE",
        "DEBUG RELOAD",
        "FLUSHALL",
        "CONFIG SET activedefrag no",
    ] {
        assert!(
            ask(
                &mut client,
                "CONFIG SET activedefrag no active-defrag-cycle-min 1 active-defrag-cycle-max 1"
            )
            .is_ok()
        );
        for_each(&mut client, 200_000, "true", "'SET', i, v");
        for_each(&mut client, 200_000, "i % 11 ~= 0", "'DEL', i");
        let digest = ask(&mut client, "DEBUG DIGEST");
        assert!(ask(&mut client, "CONFIG SET activedefrag yes").is_ok());
        let is_running = |client: &mut Client| count(client, "memory", "active_defrag_running") > 0;
        until("a round begins", || is_running(&mut client));
        assert!(
            matches!(ask(&mut client, order), Reply::Simple(_)),
            "{order}"
        );
        until("the round ends", || !is_running(&mut client));
        assert_eq!(
            ask(&mut client, "DEBUG DIGEST") == digest,
            order != "FLUSHALL",
            "{order}"
        );
    }
}
