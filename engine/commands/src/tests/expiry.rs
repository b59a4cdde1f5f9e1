//! Active expiry.

use crate::driver::{LATER, run, run_later, shard};
use engine::budget::Budget;
use engine::shard::DbIndex;
use engine::shard::eviction::Room;
use engine::time::Stamp;

#[test]
fn the_positions_of_renewed_keys_do_not_end_a_pass() {
    let mut shard = shard();
    for key in 0..3000 {
        run(&mut shard, &format!("SET {key} renewed PX 10"));
        run(&mut shard, &format!("EXPIRE {key} 100"));
    }
    assert_eq!(shard.expire_some(LATER, 32), 0);
    let mut batches = 1;
    while shard.is_expiry_behind() {
        shard.expire_some(LATER, 32);
        batches += 1;
    }
    // Each position moves down two levels of the wheel, and is then looked up.
    assert_eq!(batches, (3 * 3000_u32).div_ceil(512));
}

#[test]
fn writers_wait_for_expiry_before_they_are_refused() {
    let mut shard = shard();
    run(&mut shard, "SET lasting value");
    run(&mut shard, "SET brief value PX 10");
    shard.limits.max_memory = 1;
    run_later(&mut shard, "GET lasting");
    assert_eq!(shard.room(), Room::Awaited);
    shard.expire_some(LATER, 32);
    assert_eq!(shard.room(), Room::Exhausted);
}

#[test]
fn a_batch_ends_when_it_has_given_an_index_a_step_of_work() {
    let mut shard = shard();
    run(&mut shard, "FT.CREATE texts SCHEMA text TEXT");
    let text = String::from_iter((0..500).map(|word| format!("w{word},")));
    for key in 0..10 {
        run(&mut shard, &format!("HSET {key} text {text}"));
        run(&mut shard, &format!("PEXPIRE {key} 10"));
    }
    shard.update_indexes(Stamp(u64::MAX), &mut Budget::new(usize::MAX));
    assert_eq!(shard.expire_some(LATER, 32), 1);
    assert!(shard.is_expiry_behind());
}

#[test]
fn hashes_with_one_repeated_deadline_need_a_bounded_schedule() {
    const KEYS: usize = 1000;
    let mut shard = shard();
    for turn in 0..40 * KEYS {
        let key = turn % KEYS;
        run(&mut shard, &format!("DEL {{h}}{key}"));
        run(
            &mut shard,
            &format!("HSETEX {{h}}{key} PX 500 FIELDS 1 f v"),
        );
    }
    let bytes = shard.database(DbIndex(0)).table_bytes();
    assert!(bytes < 150 * KEYS, "{bytes}");
    for _ in 0..KEYS {
        shard.expire_some(LATER, 32);
    }
    assert!(shard.database(DbIndex(0)).is_empty());
}
