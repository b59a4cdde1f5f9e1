//! Commands that read all data of a server, in order to compare it.

use super::call::Call;
use super::episode::Episode;
use super::promise::Promise;

/// Commands for every key, which `$` stands for.
const OF_KEY: &[(&str, Promise)] = &[
    ("TYPE $", Promise::Exact),
    ("OBJECT ENCODING $", Promise::Exact),
    ("PEXPIRETIME $", Promise::Near(NEAR)),
    ("GET $", Promise::Exact),
    ("LRANGE $ 0 -1", Promise::Exact),
    ("SMEMBERS $", Promise::Unordered),
    ("HGETALL $", Promise::Pairs),
    ("XRANGE $ - +", Promise::Exact),
    ("XINFO STREAM $ FULL COUNT 0", Promise::Timeless),
    ("XINFO GROUPS $", Promise::Exact),
    // Comes before the scores, which may explain a difference (see `known`).
    ("DEBUG DIGEST-VALUE $", Promise::Exact),
    ("ZRANGE $ 0 -1 WITHSCORES", Promise::Exact),
];

/// Tolerance in milliseconds for expiries that were set relative to the current time.
pub(super) const NEAR: i64 = 20_000;

/// Commands that read both databases, and finally select `database`. `has` tells which commands both servers have.
pub(super) fn calls(episode: &Episode, database: usize, has: &dyn Fn(&str) -> bool) -> Vec<Call> {
    let mut calls = Vec::new();
    for db in [1 - database, database] {
        calls.push(Call::plain(&format!("SELECT {db}")));
        let mut all = Call::plain("EXISTS");
        all.words.extend_from_slice(&episode.keys);
        calls.push(all);
        calls.push(Call::plain("DBSIZE"));
        calls.push(Call {
            promise: Promise::Unordered,
            ..Call::plain("KEYS *")
        });
        for (index, key) in episode.keys.iter().enumerate() {
            for (line, promise) in OF_KEY {
                let mut call = Call::plain(line);
                if !has(&call.name()) {
                    continue;
                }
                let words = call.words.iter_mut().filter(|word| *word == b"$");
                words.for_each(|word| word.clone_from(key));
                call.keys = 1 << index;
                call.promise = match call.name().as_str() {
                    "OBJECT" if !episode.has_same_encodings() => Promise::Success,
                    _ => promise.clone(),
                };
                calls.push(call);
            }
        }
    }
    calls
}

/// Commands that show what a command of `group` does to the keys whose bits are set in `keys`, or to all if none is.
pub(super) fn observers(episode: &Episode, group: &str, keys: u64) -> Vec<Call> {
    let contents = match group {
        "string" | "bitmap" | "hyperloglog" | "generic" => "GET",
        "list" | "sort" => "LRANGE",
        "set" => "SMEMBERS",
        "hash" => "HGETALL",
        "stream" | "producers" => "XINFO STREAM",
        "sorted_set" | "lex" | "geo" => "ZRANGE",
        _ => panic!("no command observes the group {group}"),
    };
    let mut calls = Vec::new();
    for (index, key) in episode.keys.iter().enumerate() {
        for (line, promise) in OF_KEY {
            let observes = line.starts_with(contents) || line.starts_with("PEXPIRETIME");
            if observes && (keys == 0 || keys & (1 << index) != 0) {
                let line = line.replace('$', &String::from_utf8_lossy(key));
                calls.push(Call {
                    keys: 1 << index,
                    promise: promise.clone(),
                    ..Call::plain(&line)
                });
            }
        }
    }
    calls
}
