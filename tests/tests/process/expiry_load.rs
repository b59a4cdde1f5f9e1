//! Very many keys that expire in the same second, on the real binary with 3 shards. Other clients must be served meanwhile, and
//! the memory of the keys must be released without further accesses.
//!
//! `DARTER` names the binary (default: the one beside this test), `EXPIRY_KEYS` the number of keys; a million is a realistic
//! load.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use darter_tests::real::{Client, Reply, Server};

/// Default number of keys.
const KEYS: u64 = 100_000;
/// Limit for latencies. It is generous, because machines are shared: only a blocked server exceeds it.
const BEARABLE: Duration = Duration::from_millis(250);
/// Time limit for deleting the expired keys.
const PATIENCE: Duration = Duration::from_secs(10);
/// Divisor of the keys' memory that the server may keep.
const KEPT: u64 = 4;

fn wanted() -> u64 {
    std::env::var("EXPIRY_KEYS").map_or(KEYS, |value| {
        value.parse().expect("EXPIRY_KEYS is a number")
    })
}

fn ask(client: &mut Client, command: &str) -> Reply {
    client.ask(command).expect("the server answers")
}

fn used_memory(client: &mut Client) -> u64 {
    match ask(client, "INFO memory") {
        Reply::Bulk(Some(text)) => String::from_utf8_lossy(&text)
            .lines()
            .find_map(|line| line.strip_prefix("used_memory:")?.parse().ok())
            .expect("INFO memory has used_memory"),
        other => panic!("{other:?}"),
    }
}

/// Creates keys that expire at `at`, in Unix milliseconds, which must be later than the end of this function.
fn fill(client: &mut Client, count: u64, at: u64) {
    let mut key = 0;
    while key < count {
        let until = count.min(key + 1000);
        for key in key..until {
            // Expiries are spread over the second.
            let moment = at + key % 1000;
            client.queue(&format!(
                "SET key:{key} some-value-of-some-length:{key} PXAT {moment}"
            ));
        }
        let replies = client.flush().expect("the server answers");
        assert!(replies.iter().all(Reply::is_ok), "a key was not stored");
        key = until;
    }
}

fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.expect("the clock is past 1970").as_millis() as u64
}

/// 99.9th percentile and maximum.
fn slowest(latencies: &mut [Duration]) -> (Duration, Duration) {
    latencies.sort_unstable();
    let last = latencies.len() - 1;
    (latencies[last * 999 / 1000], latencies[last])
}

#[test]
#[ignore = "starts the server"]
fn clients_are_served_while_all_keys_expire() {
    let (server, count) = (Server::start(3), wanted());
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    let mut observer = Client::connect(server.address()).expect("the server accepts connections");
    let before = used_memory(&mut observer);
    // Even a slow machine stores at least 20 keys per millisecond.
    let at = now() + 1500 + count / 20;
    fill(&mut client, count, at);
    assert_eq!(
        ask(&mut observer, "DBSIZE").number(),
        Some(count as i64),
        "keys expired before all were written"
    );
    let full = used_memory(&mut observer);
    std::thread::sleep(Duration::from_millis((at - 50).saturating_sub(now())));

    let (mut latencies, mut next_look) = (Vec::new(), now());
    let end = at + 1000 + PATIENCE.as_millis() as u64;
    let gone = loop {
        let start = Instant::now();
        assert_eq!(ask(&mut client, "PING"), Reply::Simple("PONG".into()));
        latencies.push(start.elapsed());
        if now() >= next_look {
            next_look = now() + 50;
            if ask(&mut observer, "DBSIZE").number() == Some(0) {
                break now();
            }
            assert!(
                now() < end,
                "{:?} keys are left",
                ask(&mut observer, "DBSIZE")
            );
        }
    };
    let pings = latencies.len();
    let (p999, max) = slowest(&mut latencies);
    let mut after = used_memory(&mut observer);
    while after.saturating_sub(before) > (full - before) / KEPT {
        assert!(
            now() < end,
            "used_memory was {before}, then {full}, and is still {after}"
        );
        std::thread::sleep(Duration::from_millis(50));
        after = used_memory(&mut observer);
    }
    println!(
        "{count} keys: gone {} ms after their second, {pings} PINGs, p99.9 {p999:?}, max {max:?}; used_memory {before}, \
         full {full}, after {after}",
        gone as i64 - at as i64 - 1000
    );
    assert!(max < BEARABLE, "a PING took {max:?}");
}
