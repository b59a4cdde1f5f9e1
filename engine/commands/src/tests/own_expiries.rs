//! The keys that a replica expires itself.

use crate::driver::{LATER, NOW, run_at, run_for, shard};
use engine::random::Random;
use engine::resp::reply::Protocol;
use engine::shard::context::Caller;
use engine::shard::tracking::Origin;
use engine::shard::{DbIndex, Shard};
use engine::time::UnixMillis;

fn client() -> Caller {
    Caller::default().from_connection(Origin {
        core: 0,
        connection: 1,
    })
}

fn replica() -> Shard {
    let mut shard = shard();
    shard.keep_expired_until = UnixMillis(i64::MAX);
    shard.own_expiries.keep(true);
    shard
}

#[test]
fn a_replica_deletes_only_expired_keys_of_its_own_clients() {
    let (mut shard, client) = (replica(), client());
    let later = |millis: i64| UnixMillis(NOW.0 + millis);
    run_for(&mut shard, Caller::applying(), "SET theirs 1 PX 10");
    run_for(&mut shard, client, "SET own 1 PX 10");
    run_for(&mut shard, client, "SET longer 1 PX 10");
    run_for(&mut shard, client, "PEXPIRE longer 100");
    assert_eq!(shard.expire_some(later(9), 10), 0);
    shard.expire_some(later(20), 10);
    let ask = |shard: &mut Shard, at, line| run_at(shard, later(at), Protocol::Resp2, line);
    assert_eq!(ask(&mut shard, 20, "DBSIZE"), ":2");
    assert_eq!(ask(&mut shard, 20, "EXISTS longer theirs"), ":1");
    shard.expire_some(later(200), 10);
    assert_eq!(ask(&mut shard, 200, "DBSIZE"), ":1");
}

#[test]
fn a_key_still_expires_after_a_rollback_and_a_swap() {
    for line in ["PEXPIRE k 99999", "PERSIST k", "DEL k"] {
        let mut shard = replica();
        run_for(&mut shard, client(), "SET k 1 PX 10");
        shard.begin_recording(None);
        run_for(&mut shard, client(), line);
        let record = shard.end_recording().unwrap();
        shard.roll_back(record);
        shard.swap(DbIndex(0), DbIndex(1), NOW);
        shard.expire_some(LATER, 10);
        assert_eq!(shard.stats.expired, 1, "{line}");
    }
}

#[test]
fn random_writes_leave_one_record_for_each_expiring_key() {
    let own = [
        "SET @ 1 EX #",
        "EXPIRE @ #",
        "GETEX @ EX #",
        "RENAME @ 0",
        "RPUSH @ 1",
    ];
    let of_both = ["SET @ 1", "INCR @", "DEL @", "PERSIST @", "LPOP @"];
    let (mut shard, mut random) = (replica(), Random::new(1));
    for round in 1..2000 {
        let (caller, patterns) = match random.below(4) {
            0 => (Caller::applying(), of_both),
            1 => (client(), of_both),
            _ => (client(), own),
        };
        let line = patterns[random.below(5) as usize]
            .replace('@', &random.below(8).to_string())
            .replace('#', &round.to_string());
        run_for(&mut shard, caller, &line);
        if round % 100 == 0 {
            shard.flush_all(NOW);
        }
        let expiring = shard.database(DbIndex(0)).expiring_len();
        assert_eq!(shard.own_expiries.count(), expiring, "{round}: {line}");
    }
}
