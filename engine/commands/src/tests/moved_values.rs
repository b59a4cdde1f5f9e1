//! Snapshots of two shards, between which large values move and change while they are saved.

use proptest::prelude::*;

use super::snapshot::{Film, Image, PIECES, digest, finish, image};
use crate::driver::{NOW, run_in, shard};
use engine::command::flags::Flags;
use engine::effect::event::Event;
use engine::shard::context::{Caller, ShardContext};
use engine::shard::{DbIndex, Shard};

/// The keys at the cut, each with a command that changes it. `%` stands for a key, and `#` for a number.
const KINDS: [(&str, &str); 6] = [
    ("set", "SADD % m#"),
    ("zset", "ZADD % # m#"),
    ("hash", "HSET % f# #"),
    (
        "list",
        "RPUSH % #-a-longer-element-of-a-list-so-that-it-has-nodes",
    ),
    ("stream", "XADD % * f #"),
    ("string", "SETRANGE % #00 changed"),
];

/// A key of one of the shards.
#[derive(Clone, Copy, Debug)]
struct Name {
    shard: usize,
    db: DbIndex,
    key: &'static str,
}

#[derive(Clone, Debug)]
enum Step {
    /// The shards take so many steps while the value is on its way.
    Move(Name, Name, usize),
    Command(Name, String),
    Walk(usize, usize),
}

fn name() -> impl Strategy<Value = Name> {
    (0..2_usize, 0..2_u32, 0..KINDS.len()).prop_map(|(shard, db, kind)| Name {
        shard,
        db: DbIndex(db),
        key: KINDS[kind].0,
    })
}

fn step() -> impl Strategy<Value = Step> {
    let mut lines = KINDS.map(|(_, change)| change).to_vec();
    lines.extend(["SREM % m#", "ZREM % m#", "HDEL % f#", "LPOP % 9"]);
    lines.extend(["XTRIM % MAXLEN #", "PEXPIRE % #000", "PERSIST %"]);
    let rare = vec!["DEL %", "SET % #", "FLUSHDB", "SWAPDB 0 1"];
    let line = prop_oneof![
        30 => proptest::sample::select(lines),
        1 => proptest::sample::select(rare),
    ];
    prop_oneof![
        3 => (name(), name(), 0..3_usize).prop_map(|(from, to, steps)| Step::Move(from, to, steps)),
        8 => (name(), line, 1..900_u32).prop_map(|(name, line, number)| {
            Step::Command(name, line.replace('%', name.key).replace('#', &number.to_string()))
        }),
        2 => (0..2_usize, 1..6_usize).prop_map(|(shard, steps)| Step::Walk(shard, steps)),
    ]
}

/// Two shards with one large value of each kind. The bits of `places` choose their shards.
fn filled(places: u8) -> [Shard; 2] {
    let mut shards = [shard(), shard()];
    for (index, (key, change)) in KINDS.into_iter().enumerate() {
        let shard = &mut shards[usize::from(places >> index & 1)];
        for number in 1..900 {
            let line = change.replace('%', key).replace('#', &number.to_string());
            run_in(shard, DbIndex(0), &line);
        }
        if index % 2 == 0 {
            run_in(shard, DbIndex(0), &format!("PEXPIRE {key} 77000"));
        }
    }
    shards
}

fn context(shards: &mut [Shard; 2], name: Name) -> ShardContext<'_> {
    let shard = &mut shards[name.shard];
    ShardContext::new(shard, name.db, NOW, Caller::default(), Flags::WRITE)
}

/// Runs a step, and checks that no command saves more than a piece.
fn take(shards: &mut [Shard; 2], step: &Step) {
    let (before, mut allowed) = (PIECES.get(), 0);
    match *step {
        Step::Move(from, to, steps) => {
            let Some(parcel) = context(shards, from).detach(from.key.as_bytes()) else {
                return;
            };
            for _ in 0..steps {
                shards.iter_mut().for_each(|shard| _ = shard.walk_some());
            }
            let event = Event::generic("rename_to");
            context(shards, to).install(to.key.as_bytes(), parcel, event);
            allowed = 2 * steps + 1;
        }
        Step::Command(name, ref line) => drop(run_in(&mut shards[name.shard], name.db, line)),
        Step::Walk(shard, steps) => {
            (0..steps).for_each(|_| _ = shards[shard].walk_some());
            allowed = steps;
        }
    }
    assert!(PIECES.get() - before <= allowed, "{step:?} saves at once");
}

proptest! {
    #![proptest_config(super::cases::cases(48))]

    #[test]
    fn a_value_is_saved_as_it_was_at_the_cut_wherever_it_moves(
        places: u8,
        steps in proptest::collection::vec(step(), 0..200),
        cancelled_at in proptest::option::weighted(0.2, 0..100_usize),
    ) {
        let (mut shards, film) = (filled(places), Film::default());
        let at_cut: Image = shards.iter().flat_map(image).collect();
        let watches = shards.each_mut().map(|shard| film.begin(shard));
        let is_cancelled = |index: usize| cancelled_at.is_some_and(|at| at <= index);
        for (index, step) in steps.iter().enumerate() {
            take(&mut shards, step);
            // The cores learn of a cancellation at different times.
            if is_cancelled(index) {
                shards[index % 2].give_up_snapshot();
            }
            let is_over = watches.iter().all(|watch| watch.is_over());
            prop_assert_eq!(is_over, !shards.iter().any(Shard::is_walking));
        }
        shards.iter_mut().for_each(finish);
        prop_assert!(watches.iter().all(|watch| watch.is_over()));
        if cancelled_at.is_none() {
            prop_assert_eq!(digest(film.take().0), digest(at_cut));
        }
        // The next snapshot finds no trace of this one.
        for shard in &mut shards {
            let (film, at_cut) = (Film::default(), image(shard));
            film.begin(shard);
            finish(shard);
            prop_assert_eq!(digest(film.take().0), digest(at_cut));
        }
    }
}

#[test]
fn a_snapshot_lasts_while_a_value_is_on_its_way() {
    let (mut shards, film) = (filled(0), Film::default());
    let at_cut = image(&shards[0]);
    let watches = shards.each_mut().map(|shard| film.begin(shard));
    let [from, to] = [0, 1].map(|shard| Name {
        shard,
        db: DbIndex(0),
        key: "set",
    });
    let parcel = context(&mut shards, from).detach(b"set");
    shards.iter_mut().for_each(finish);
    assert!(!watches[0].is_over());
    let parcel = parcel.expect("the key exists");
    context(&mut shards, to).install(b"other", parcel, Event::generic("rename_to"));
    assert!(shards[1].is_walking() && !shards[1].may_move_partitions());
    finish(&mut shards[1]);
    assert!(watches.iter().all(|watch| watch.is_over()));
    assert_eq!(digest(film.take().0), digest(at_cut));
}
