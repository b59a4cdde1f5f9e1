//! Helpers for replication tests: fields of INFO, and waiting until two servers have the same data.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::filling::{bytes, say};
use super::{Client, Reply};

/// Time limit for any condition.
const PATIENCE: Duration = Duration::from_secs(120);

/// Value of a field of INFO; empty if there is none.
pub fn info(client: &mut Client, section: &str, name: &str) -> String {
    let text = bytes(say(client, &[b"INFO", section.as_bytes()]));
    let text = String::from_utf8_lossy(&text);
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap_or_default().to_owned()
}

/// Value of a numeric field of INFO; 0 if there is none.
pub fn count(client: &mut Client, section: &str, name: &str) -> u64 {
    info(client, section, name).parse().unwrap_or(0)
}

/// True if any database has a key with an expiry.
pub fn expires(client: &mut Client) -> bool {
    (0..3).any(|db| {
        let line = info(client, "keyspace", &format!("db{db}"));
        let count = line.split_once("expires=").map(|(_, rest)| rest.to_owned());
        count.is_some_and(|rest| !rest.starts_with("0,"))
    })
}

/// Waits until a condition is true.
///
/// # Panics
/// If the time limit is exceeded.
pub fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    until_ok(|| is_so().then_some(()).ok_or(what));
}

/// As [`until`], for a condition that describes what it misses.
///
/// # Panics
/// With the last description, if the condition does not come true.
pub fn until_ok<E: std::fmt::Display>(mut check: impl FnMut() -> Result<(), E>) {
    let end = Instant::now() + PATIENCE;
    while let Err(what) = check() {
        assert!(Instant::now() < end, "never: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Makes `replica` replicate `primary`, and waits for the link.
///
/// # Panics
/// If the link does not come up.
pub fn follow(replica: &mut Client, primary: SocketAddr) {
    let port = primary.port().to_string();
    let reply = say(replica, &[b"REPLICAOF", b"127.0.0.1", port.as_bytes()]);
    assert!(reply.is_ok(), "{reply}");
    until_linked(replica);
}

/// Waits for a replica's link to its primary.
///
/// # Panics
/// If the link does not come up.
pub fn until_linked(replica: &mut Client) {
    until("the link is up", || {
        info(replica, "replication", "master_link_status") == "up"
    });
}

/// Waits until both servers have the same offset, and checks that their data is the same.
///
/// An expired key disappears from its core a moment before the offset counts its deletion. So a difference is an error only if
/// the offsets still stand after a pause.
///
/// # Panics
/// If the data differs, or the offsets never match.
pub fn assert_same(one: &mut Client, other: &mut Client) {
    until("equal offsets", || match compare(one, other) {
        Comparison::Equal => true,
        Comparison::Changing => false,
        Comparison::Different(before) => {
            std::thread::sleep(Duration::from_millis(200));
            if let Comparison::Different(after) = compare(one, other) {
                assert!(
                    before != after,
                    "at offset {after}: {}",
                    differences(one, other)
                );
            }
            false
        }
    });
}

/// Result of comparing the data of two servers.
enum Comparison {
    Equal,
    /// The offsets differ, or changed meanwhile.
    Changing,
    /// The digests differ at this offset.
    Different(String),
}

fn compare(one: &mut Client, other: &mut Client) -> Comparison {
    let offset = |client: &mut Client| info(client, "replication", "master_repl_offset");
    let digest = |client: &mut Client| say(client, &[b"DEBUG", b"DIGEST"]).to_string();
    let before = (offset(one), offset(other));
    let digests = (digest(one), digest(other));
    if before.0 != before.1 || before != (offset(one), offset(other)) {
        Comparison::Changing
    } else if digests.0 == digests.1 {
        Comparison::Equal
    } else {
        Comparison::Different(before.0)
    }
}

/// Describes the first keys whose values or times to live differ.
fn differences(one: &mut Client, other: &mut Client) -> String {
    let mut lines = Vec::new();
    for db in ["0", "1"] {
        let mut names = BTreeSet::new();
        for client in [&mut *one, &mut *other] {
            say(client, &[b"SELECT", db.as_bytes()]);
            if let Reply::Array(Some(keys)) = say(client, &[b"KEYS", b"*"]) {
                names.extend(keys.into_iter().map(bytes));
            }
        }
        for name in names {
            let (left, right) = (description(one, &name), description(other, &name));
            if left != right && lines.len() < 10 {
                let name = name.escape_ascii();
                lines.push(format!("db {db}, key {name}: {left} against {right}"));
            }
        }
    }
    lines.join("\n")
}

fn description(client: &mut Client, key: &[u8]) -> String {
    let questions: [&[&[u8]]; 4] = [
        &[b"TYPE", key],
        &[b"OBJECT", b"ENCODING", key],
        &[b"PEXPIRETIME", key],
        &[b"DEBUG", b"DIGEST-VALUE", key],
    ];
    questions
        .map(|words| say(client, words).to_string())
        .join(" ")
}
