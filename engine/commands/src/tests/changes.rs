//! Tests of the number of changes that `save` points compare with: one for each element that a command adds, removes or
//! changes, as in Redis 7.2.

use crate::driver::{NOW, logged, run, run_at, shard};
use engine::resp::reply::Protocol;
use engine::shard::Shard;
use engine::time::UnixMillis;

const STREAM: &str = "XADD x 1-1 a b; XADD x 1-2 a b; XGROUP CREATE x g 0";
const READ: &str =
    "XADD x 1-1 a b; XADD x 1-2 a b; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >";

/// Commands that prepare the data, the command under test, and the number of changes it must add.
const COUNTS: &[(&str, &str, u64)] = &[
    ("", "MSET a 1 b 2 c 3", 3),
    ("", "RPUSH l a b c", 3),
    ("RPUSH l a b c", "LPOP l 2", 2),
    ("RPUSH l a b a", "LREM l 0 a", 2),
    ("RPUSH l a b a", "LTRIM l 1 1", 2),
    ("RPUSH l a b", "LTRIM l 0 -1", 0),
    ("RPUSH l a b", "LMOVE l m LEFT LEFT", 1),
    ("RPUSH l a b", "LMOVE l l LEFT RIGHT", 1),
    ("RPUSH l a b", "RPOPLPUSH l m", 1),
    ("RPUSH l a b c", "LMPOP 1 l LEFT COUNT 2", 2),
    ("", "SADD s a b c", 3),
    ("SADD s a b c", "SREM s a b z", 2),
    ("SADD s a b c", "SPOP s", 1),
    ("SADD s a b c", "SPOP s 2", 2),
    ("SADD s a b c", "SPOP s 9", 3),
    ("SADD s a b c", "SMOVE s t a", 2),
    ("", "HSET h a 1 b 2", 2),
    ("HSET h a 1", "HSET h a 1", 1),
    ("HSET h a 1 b 2 c 3", "HDEL h a b z", 2),
    ("", "ZADD z 1 a 2 b", 2),
    ("ZADD z 1 a", "ZADD z 1 a", 0),
    ("ZADD z 1 a", "ZADD z 2 a 3 b", 2),
    ("ZADD z 1 a 2 b 3 c", "ZREM z a b", 2),
    ("ZADD z 1 a 2 b 3 c", "ZPOPMIN z 2", 2),
    ("ZADD z 1 a 2 b 3 c", "ZMPOP 1 z MIN COUNT 2", 2),
    ("ZADD z 1 a 2 b 3 c", "ZREMRANGEBYRANK z 0 1", 2),
    ("ZADD z 1 a 2 b 3 c", "ZUNIONSTORE d 1 z", 1),
    ("", "GEOADD g 1 2 a 3 4 b", 2),
    (
        "GEOADD g 1 2 a 3 4 b",
        "GEOSEARCHSTORE d g FROMLONLAT 1 2 BYRADIUS 999 km",
        2,
    ),
    ("", "PFADD p a b c", 4),
    ("PFADD p a", "PFADD p a b", 1),
    ("RPUSH l a b c", "SORT l ALPHA STORE d", 3),
    ("", "BITFIELD a SET u8 0 1 SET u8 8 1", 2),
    ("SET a 1", "RENAME a b", 1),
    ("SET a 1; SET b 1", "RENAME a b", 1),
    ("SET a 1", "MOVE a 1", 1),
    ("SET a 1", "SWAPDB 0 1", 1),
    ("SET a 1", "SWAPDB 0 0", 1),
    ("MSET a 1 b 2", "FLUSHDB", 2),
    (STREAM, "XTRIM x MAXLEN 0", 2),
    (STREAM, "XDEL x 1-1 1-2", 2),
    (STREAM, "XREADGROUP GROUP g c STREAMS x >", 2),
    (READ, "XACK x g 1-1 1-2", 2),
    (READ, "XCLAIM x g c 0 1-1 1-2", 2),
    (READ, "XCLAIM x g d 0 1-1 1-2", 3),
    (READ, "XAUTOCLAIM x g c 0 0", 2),
];

fn run_all(shard: &mut Shard, lines: &str) {
    let lines = lines.split("; ").filter(|line| !line.is_empty());
    lines.for_each(|line| drop(run(shard, line)));
}

#[test]
fn each_element_counts() {
    for (before, line, expected) in COUNTS {
        let mut shard = shard();
        run_all(&mut shard, before);
        let start = shard.changed_elements();
        let reply = run(&mut shard, line);
        assert!(!reply.starts_with('-'), "{line}: {reply}");
        let count = shard.changed_elements() - start;
        assert_eq!(count, *expected, "{line} after {before}");
    }
}

#[test]
fn expiry_and_eviction_do_not_count_as_changes() {
    let later = UnixMillis(NOW.0 + 10);
    let mut shard = shard();
    run_all(&mut shard, "SET a 1 PX 1; SET b 1 PX 1; SET c 1");
    let start = shard.changed_elements();
    run_at(&mut shard, later, Protocol::Resp2, "GET a");
    shard.expire_some(later, 10);
    shard.evict(
        engine::shard::DbIndex(0),
        engine::keyspace::Key::new(b"c", shard.seed()),
    );
    assert_eq!(run(&mut shard, "DBSIZE"), ":0");
    assert_eq!(shard.changed_elements(), start);
}

#[test]
fn lazy_deletions_are_logged_as_such() {
    let gone = |shard: &mut Shard| {
        run_all(shard, "SADD s a; SET a 1");
        [logged(shard, "SPOP s 2"), logged(shard, "GETEX a PXAT 1")]
    };
    let mut shard = shard();
    assert_eq!(gone(&mut shard), ["DEL s", "DEL a"]);
    shard.limits.lazy_server_del = true;
    assert_eq!(gone(&mut shard), ["UNLINK s", "UNLINK a"]);
    for (is_lazy, words) in [(false, "DEL"), (true, "UNLINK")] {
        shard.limits.lazy_expire = is_lazy;
        shard.limits.lazy_eviction = !is_lazy;
        run(&mut shard, "SET a 1 PX 1");
        run(&mut shard, "SET b 1");
        shard.log.is_read = true;
        shard.expire_some(UnixMillis(NOW.0 + 10), 10);
        shard.evict(
            engine::shard::DbIndex(0),
            engine::keyspace::Key::new(b"b", shard.seed()),
        );
        let (expired, _) = shard.log.take();
        shard.log.is_read = false;
        let first = |at: usize| expired[at].1.as_args().at(0).to_vec();
        assert_eq!(first(0), words.as_bytes());
        assert_ne!(first(1), words.as_bytes());
    }
}
