//! The invalidations of client-side caching.

use crate::driver::{self, NOW, run, shard};
use engine::shard::Shard;
use engine::shard::context::Caller;
use engine::shard::tracking::*;

fn client(connection: u64) -> Origin {
    Origin {
        core: 3,
        connection,
    }
}

fn run_for(shard: &mut Shard, connection: u64, line: &str) {
    let mut caller = Caller::default().from_connection(client(connection));
    caller.tracks = true;
    driver::run_for(shard, caller, line);
}

fn invalidations(shard: &mut Shard) -> Vec<(String, Vec<u64>, Option<u64>)> {
    let name = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
    let invalid = shard.tracking.take_invalid().into_iter();
    let shown = invalid.map(|invalid| match invalid {
        Invalidation::Key {
            key,
            readers,
            writer,
        } => (
            name(&key),
            readers.iter().map(|reader| reader.connection).collect(),
            writer.map(|writer| writer.connection),
        ),
        Invalidation::Everything => (String::new(), Vec::new(), None),
    });
    shown.collect()
}

#[test]
fn a_write_invalidates_a_key_once_for_all_readers() {
    let mut shard = shard();
    run_for(&mut shard, 2, "GET k");
    run_for(&mut shard, 1, "GET k");
    run_for(&mut shard, 1, "MGET k other");
    assert_eq!((shard.tracking.keys(), shard.tracking.items()), (2, 3));
    run_for(&mut shard, 9, "SET k 1");
    run_for(&mut shard, 9, "SET k 2");
    assert_eq!(
        invalidations(&mut shard),
        [("k".into(), vec![1, 2], Some(9))]
    );
    assert_eq!((shard.tracking.keys(), shard.tracking.items()), (1, 1));
    run_for(&mut shard, 1, "SET k 2");
    assert_eq!(
        invalidations(&mut shard),
        [],
        "a write does not track the key"
    );
}

#[test]
fn expiry_and_limits_invalidate_without_a_writer() {
    let mut shard = shard();
    run(&mut shard, "SET k 1 PX 1");
    run_for(&mut shard, 1, "GET k");
    let later = engine::time::UnixMillis(NOW.0 + 10);
    assert_eq!(shard.expire_some(later, 10), 1);
    assert_eq!(invalidations(&mut shard), [("k".into(), vec![1], None)]);
    run_for(&mut shard, 1, "MGET a b c");
    shard.tracking.forget_some(2);
    assert_eq!(
        (invalidations(&mut shard).len(), shard.tracking.keys()),
        (2, 1)
    );
}

#[test]
fn a_flush_invalidates_everything_once() {
    let mut shard = shard();
    run_for(&mut shard, 1, "GET k");
    run(&mut shard, "FLUSHALL");
    assert_eq!(shard.tracking.take_invalid(), [Invalidation::Everything]);
    assert_eq!(shard.tracking.keys(), 0);
}

#[test]
fn prefix_subscribers_get_keys_with_their_only_writer() {
    let mut shard = shard();
    shard.tracking.listen(b"a:");
    shard.tracking.listen(b"a:");
    shard.tracking.unlisten(b"a:");
    run_for(&mut shard, 1, "SET a:1 x");
    run_for(&mut shard, 1, "SET b:1 x");
    run_for(&mut shard, 1, "SET a:2 x");
    run_for(&mut shard, 2, "SET a:2 x");
    let broadcast: Vec<_> = shard.tracking.take_broadcast().into_iter().collect();
    assert_eq!(
        broadcast,
        [
            (b"a:1".as_slice().into(), Some(client(1))),
            (b"a:2".as_slice().into(), None)
        ]
    );
    shard.tracking.unlisten(b"a:");
    run_for(&mut shard, 1, "SET a:1 x");
    assert!(shard.tracking.take_broadcast().is_empty() && shard.tracking.prefixes() == 0);
}
