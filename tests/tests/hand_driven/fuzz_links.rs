//! Generated requests to the owner's end of a forwarding link, with the variables of `fuzz.rs`.

use acl::password::PasswordHash;
use config::Settings;
use darter_tests::hand_driven::HandDriven;
use darter_tests::real::crowd::number;
use engine::random::Random;

const REQUESTS: &str = "AUTH member between;FORWARD OPEN app 2 0 0 PASSWORD word;FORWARD OPEN app 3 1 1 HASH PASSWORD word;\
    FORWARD OPEN default 2 0 0 HASH;FORWARD OPEN default 2 0 0 PASSWORD HASH;FORWARD RESUME;FORWARD RESUME;FORWARD MULTI;\
    FORWARD UNWATCH;FORWARD ASKING;FORWARD CANCEL;FORWARD OFFSET;FORWARD SCRIPTS return (;FORWARD SCAN 0 COUNT 100000;\
    EVALSHA ffffffffffffffffffffffffffffffffffffffff 0;RESET;HELLO 3;MULTI;EXEC;EXEC;DISCARD;WATCH app;INCR app;INCR app;\
    GET hidden;SET hidden changed;BLPOP app:none 0.01;SSUBSCRIBE app;WAIT 0 1;SELECT 1";
const WORDS: &str = "\"\";-1;18446744073709551616;4294967296;PASSWORD;HASH;default;member;open;scan;\"\\xff\\r\\n\"";
const CHANGES: &str =
    "app off;app on;app on;app resetpass >word;member -forward;member +forward;member +forward";
const REQUESTS_PER_SEED: u64 = 200;

fn pick(random: &mut Random, list: &'static str) -> &'static str {
    let items: Vec<_> = list.split(';').collect();
    items[random.below(items.len() as u64) as usize]
}

fn request(random: &mut Random) -> String {
    let mut words: Vec<_> = pick(random, REQUESTS).split(' ').collect();
    let at = random.below(words.len() as u64) as usize;
    match random.below(12) {
        0 => words[at] = pick(random, WORDS),
        1 => words.insert(at + 1, pick(random, WORDS)),
        2 => words.truncate(at + 1),
        _ => {}
    }
    words
        .join(" ")
        .replace("HASH", &PasswordHash::of(b"main").to_string())
        + "\r\n"
}

/// Sends the requests of one seed. Returns all replies.
fn episode(seed: u64) -> String {
    let (mut server, random) = (
        HandDriven::new(2, Settings::default()),
        &mut Random::new(seed),
    );
    let admin = server.connect();
    server.ask(admin, "SET hidden private");
    server.ask(admin, "SET private 1");
    server.ask(admin, "ACL SETUSER member on >between +forward");
    server.ask(
        admin,
        "ACL SETUSER app on >word ~app* &* +@all -@admin -scan",
    );
    server.ask(admin, "ACL SETUSER default >main");
    let mut replies = Vec::new();
    for _ in 0..REQUESTS_PER_SEED / 20 {
        let link = server.connect();
        server.send(link, b"AUTH member between\r\n");
        if random.below(4) > 0 {
            server.send(link, b"FORWARD OPEN app 2 0 0 PASSWORD word\r\n");
        }
        for _ in 0..20 {
            server.send(link, request(random).as_bytes());
            match random.below(20) {
                0 => _ = server.ask(admin, &format!("ACL SETUSER {}", pick(random, CHANGES))),
                1..4 => server.pass(100),
                4..10 => server.settle(),
                _ => {}
            }
        }
        server.settle();
        replies.extend(server.take_received(link));
        server.leave(link);
    }
    assert!(
        server.ask(admin, "GET hidden").contains("private"),
        "seed {seed}"
    );
    String::from_utf8_lossy(&replies).into_owned()
}

#[test]
fn no_request_on_a_link_reaches_the_keys_of_another_user() {
    let (first, mut has_written) = (number("FUZZ_SEED", 1), false);
    for seed in first..first + number("FUZZ_ITERATIONS", 4000).div_ceil(REQUESTS_PER_SEED) {
        let replies = episode(seed);
        assert!(!replies.contains("private"), "seed {seed}: {replies}");
        has_written |= replies.contains("\n:2\r");
    }
    assert!(has_written, "no link was opened");
}
