//! The freeing of removed values in slices.

use crate::driver::{run, shard};
use engine::shard::Shard;
use engine::shard::garbage::GARBAGE_BUDGET;

/// A shard with the set `source` of about 300 KB.
fn with_source() -> Shard {
    let mut shard = shard();
    for member in 0..300 {
        run(&mut shard, &format!("SADD source m{member:01000}"));
    }
    shard
}

#[test]
fn replacing_values_keeps_garbage_within_the_budget() {
    let mut shard = with_source();
    let size = shard.data_bytes();
    for line in [
        "SUNIONSTORE result source",
        "COPY source result REPLACE",
        "UNLINK result",
    ]
    .repeat(20)
    {
        run(&mut shard, line);
        assert!(shard.garbage_bytes() <= GARBAGE_BUDGET + 2 * size, "{line}");
    }
    assert!(shard.garbage_bytes() > 0);
}

#[test]
fn deletions_free_nothing_at_once_but_new_data_has_to() {
    for deletion in ["UNLINK 0 1 2 3 4 5 6 7 8 9", "FLUSHDB ASYNC"] {
        let mut shard = with_source();
        (0..10).for_each(|key| _ = run(&mut shard, &format!("COPY source {key}")));
        run(&mut shard, deletion);
        assert!(shard.garbage_bytes() > 3_000_000 && !shard.is_overdrawn());
        run(&mut shard, "SETRANGE new 2000000 x");
        while shard.is_overdrawn() {
            shard.free_some(128);
        }
        assert!(
            (1_500_000..2_500_000).contains(&shard.garbage_bytes()),
            "{deletion}"
        );
        while shard.free_some(128) {}
        assert_eq!(shard.garbage_bytes(), 0);
    }
}
