//! Active expiry.

use crate::driver::{LATER, run, run_later, shard, words};
use engine::budget::Budget;
use engine::effect::log_form::LogForm;
use engine::shard::DbIndex;
use engine::shard::Shard;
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

/// Runs a write after the expiries, and replays its log on `replica` before them, where nothing is hidden.
fn write_and_replay(primary: &mut Shard, replica: &mut Shard, line: &str) {
    primary.log.is_read = true;
    let changes = primary.changes;
    run_later(primary, line);
    let (expired, form) = primary.log.take();
    let own = match form {
        LogForm::Verbatim if primary.changes - changes > expired.len() as u64 => vec![words(line)],
        LogForm::Verbatim => Vec::new(),
        LogForm::Instead(commands) => commands,
    };
    for entry in expired.into_iter().map(|(_, entry)| entry).chain(own) {
        let texts = Vec::from_iter(entry.as_args().iter().map(String::from_utf8_lossy));
        run(replica, &texts.join(" "));
    }
}

#[test]
fn a_write_that_replaces_an_expired_key_expires_it() {
    for write in [
        "SET k new KEEPTTL",
        "SET k new",
        "MSET k new",
        "SETEX k 99 new",
    ] {
        let [mut primary, mut replica] = [shard(), shard()];
        run(&mut primary, "SET k old PX 10");
        run(&mut replica, "SET k old PX 10");
        write_and_replay(&mut primary, &mut replica, write);
        assert_eq!(primary.stats.expired, 1, "{write}");
        assert!(run_later(&mut replica, "GET k").contains("new"), "{write}");
    }
}

#[test]
fn writes_to_hidden_fields_have_the_same_effect_in_a_replay() {
    let pairs = String::from_iter((0..1100).map(|field| format!(" {field} 1")));
    for write in [
        "HINCRBY h f 1",
        "HINCRBYFLOAT h f 1",
        "HSETNX h f 1",
        "HSET h f 1",
        "HDEL h f live",
        "HPERSIST h FIELDS 2 f live",
        "HSETEX h FNX KEEPTTL FIELDS 1 f 1",
        "HEXPIRE h 50 FIELDS 2 f live",
        "HGETEX h PERSIST FIELDS 2 f live",
        "HGETDEL h FIELDS 2 f live",
    ] {
        let mut shards = [shard(), shard()];
        for shard in &mut shards {
            run(shard, &format!("HSETEX h PX 10 FIELDS 1100{pairs}"));
            run(shard, "HSETEX h PX 20 FIELDS 1 f 5");
            run(shard, "HSETEX h EX 99 FIELDS 1 live 5");
        }
        let [primary, replica] = &mut shards;
        write_and_replay(primary, replica, write);
        assert_eq!(primary.stats.expired_fields, 1001, "{write}");
        for read in ["HMGET h f live", "HPEXPIRETIME h FIELDS 2 f live"] {
            assert_eq!(
                run_later(primary, read),
                run_later(replica, read),
                "{write}"
            );
        }
    }
}

#[test]
fn the_commands_of_one_turn_delete_few_of_many_expired_fields() {
    let pairs = String::from_iter((0..5000).map(|field| format!(" gone{field} 1")));
    for line in ["HLEN h", "HEXISTS h live", "EXISTS h", "HINCRBY h live 0"] {
        let mut shard = shard();
        run(&mut shard, &format!("HSETEX h PX 10 FIELDS 5000{pairs}"));
        run(&mut shard, "HSET h live 1");
        run(&mut shard, "HSETEX small PX 10 FIELDS 3 a 1 b 1 c 1");
        for _ in 0..20 {
            assert_eq!(run_later(&mut shard, line), ":1", "{line}");
        }
        assert_eq!(run_later(&mut shard, "EXISTS small"), ":0");
        assert!(shard.stats.expired_fields < 1100, "{line}");
        assert!(shard.ends_turn(), "{line}");
    }
}

#[test]
fn a_replay_of_sort_sees_no_hidden_field() {
    let pairs = String::from_iter((0..1100).map(|field| format!(" {field} 1")));
    for write in ["SORT l GET h*->f STORE out", "SORT l BY h*->f STORE out"] {
        let [mut primary, mut replica] = [shard(), shard()];
        for shard in [&mut primary, &mut replica] {
            run(shard, "RPUSH l 1 2");
            run(shard, &format!("HSETEX h1 PX 10 FIELDS 1100{pairs}"));
            run(shard, "HSETEX h1 PX 20 FIELDS 1 f 9");
            run(shard, "HSET h2 f 5");
        }
        write_and_replay(&mut primary, &mut replica, write);
        let stored = run_later(&mut primary, "LRANGE out 0 -1");
        assert_eq!(run(&mut replica, "LRANGE out 0 -1"), stored, "{write}");
    }
}

#[test]
fn random_fields_among_many_expired_ones_take_one_pass() {
    let mut shard = shard();
    let pairs = String::from_iter((0..5000).map(|field| format!(" gone{field} 1")));
    run(&mut shard, &format!("HSETEX h PX 10 FIELDS 5000{pairs}"));
    run(&mut shard, "HSET h live 1");
    // With a pass for each field, this would visit two billion.
    let reply = run_later(&mut shard, "HRANDFIELD h -300000");
    assert_eq!(reply.matches("live").count(), 300_000);
}

#[test]
fn writes_that_keep_the_value_count_as_a_use() {
    for write in [
        "EXPIRE k 99",
        "EXPIRE k 99 XX",
        "PERSIST k",
        "RENAME other k",
        "SETNX k 2",
        "SET k 2 NX",
        "MSETNX k 2",
    ] {
        let mut shard = shard();
        run(&mut shard, "MSET k 1 other 1");
        let fresh = run(&mut shard, "OBJECT IDLETIME k");
        assert_ne!(run_later(&mut shard, "OBJECT IDLETIME k"), fresh);
        run_later(&mut shard, write);
        assert_eq!(run_later(&mut shard, "OBJECT IDLETIME k"), fresh, "{write}");
    }
}
