//! Scans of collections that are replaced between two calls.

use crate::driver::{run, shard};
use std::collections::BTreeSet;

const MEMBERS: usize = 600;

/// `add` adds the member `m#` to the key `@`. `replacement` may use the equal value at `other`.
fn assert_complete(scan: &str, add: &str, replacement: &str) {
    let mut shard = shard();
    for key in ["k", "other"] {
        for number in 0..MEMBERS {
            run(
                &mut shard,
                &add.replace('@', key).replace('#', &number.to_string()),
            );
        }
    }
    let (mut cursor, mut seen) = ("0".to_owned(), BTreeSet::new());
    let mut pending = Some(replacement);
    loop {
        let reply = run(&mut shard, &format!("{scan} k {cursor} COUNT 20"));
        let mut words = reply.split(' ').map(str::to_owned);
        cursor = words.nth(2).unwrap();
        seen.extend(words.filter(|word| word.starts_with('m')));
        if cursor == "0" {
            break;
        }
        if let Some(line) = pending.take_if(|_| seen.len() > MEMBERS / 4) {
            assert!(!run(&mut shard, line).starts_with('-'), "{line}");
        }
    }
    assert_eq!(
        (pending, seen.len()),
        (None, MEMBERS),
        "{scan}, {replacement}"
    );
}

#[test]
fn a_scan_finds_the_members_that_survive_a_replacement() {
    for replacement in ["RENAME other k", "COPY other k REPLACE"] {
        assert_complete("HSCAN", "HSET @ m# 1", replacement);
        assert_complete("SSCAN", "SADD @ m#", replacement);
        assert_complete("ZSCAN", "ZADD @ # m#", replacement);
    }
    for store in [
        "SUNIONSTORE k k other",
        "SINTERSTORE k k other",
        "SDIFFSTORE k k none",
    ] {
        assert_complete("SSCAN", "SADD @ m#", store);
    }
    for store in [
        "ZUNIONSTORE k 1 k WEIGHTS 0.5",
        "ZINTERSTORE k 2 k other",
        "ZDIFFSTORE k 2 k none",
        "ZRANGESTORE k other 0 -1",
        "GEOSEARCHSTORE k other FROMLONLAT 1 1 BYRADIUS 500 km",
    ] {
        assert_complete("ZSCAN", "GEOADD @ 1.# 1 m#", store);
    }
}
