//! Snapshots compared with the state at their cut, while random commands run between random slices of the walk. Some
//! slices are parts of a collection.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use proptest::prelude::*;

use crate::driver::{NOW, run, run_in, shard};
use engine::command::flags::Flags;
use engine::keyspace::entry::{Entry, EntryMut};
use engine::keyspace::key::{HashSeed, Key};
use engine::keyspace::long_entries::LongSink;
use engine::keyspace::walk::{Head, Sink};
use engine::limits::Limits;
use engine::random::Random;
use engine::shard::context::{Caller, ShardContext};
use engine::shard::{DbIndex, Shard, WalkWatch};
use engine::time::UnixMillis;
use engine::value::hash::{NewExpiry, Rules};
use engine::value::list::NodeLimit;
use engine::value::stream::Stream;
use engine::value::stream::id::StreamId;
use engine::value::stream::past::Part;
use engine::value::string::StringValue;
use engine::value::{NewValue, Value, ValueMut, ValueRef};

/// Keys by database and name, with value and expiry.
pub(super) type Image = BTreeMap<(u32, Vec<u8>), (Value, Option<UnixMillis>)>;

thread_local! {
    /// Number of parts that this test's cameras have saved.
    pub(super) static PIECES: Cell<usize> = const { Cell::new(0) };
}

#[derive(Clone, Default)]
pub(super) struct Film(Arc<Mutex<(Image, usize)>>);

impl Film {
    pub(super) fn begin(&self, shard: &mut Shard) -> WalkWatch {
        shard.begin_snapshot(|db| {
            let film = self.clone();
            Box::new(Camera { db: db.0, film })
        })
    }

    /// The entries saved, and the number of databases that have ended.
    pub(super) fn take(&self) -> (Image, usize) {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[derive(Clone)]
struct Camera {
    db: u32,
    film: Film,
}

/// The camera for one entry that is saved in parts.
struct LongCamera {
    camera: Camera,
    key: Vec<u8>,
    expiry: Option<UnixMillis>,
    open: Option<Open>,
}

struct Open {
    key: Vec<u8>,
    /// Old elements of that entry that were saved so far.
    value: Value,
    expiry: Option<UnixMillis>,
}

impl Open {
    fn of(entry: Entry<'_>) -> Open {
        let value = match entry.value() {
            ValueRef::String(_) => Value::String(StringValue::Raw(Vec::new())),
            ValueRef::List(_) => Value::List(Box::default()),
            ValueRef::Hash(_) => Value::Hash(Box::default()),
            ValueRef::Set(_) => Value::Set(Box::default()),
            ValueRef::SortedSet(_) => Value::SortedSet(Box::default()),
            ValueRef::Stream(_) => Value::Stream(Box::default()),
            ValueRef::Json(_)
            | ValueRef::VectorSet(_)
            | ValueRef::Paged(_)
            | ValueRef::Suggestions(_) => entry.value().to_owned(),
        };
        Open {
            key: entry.key().to_vec(),
            value,
            expiry: entry.expiry(),
        }
    }
}

/// Adds some of a value's old elements to its copy. Returns true if there are more.
fn copy_some(value: ValueMut<'_>, copy: &mut Value) -> bool {
    let limits = data::limits::Limits::default();
    match (value, copy) {
        (ValueMut::String(string), Value::String(StringValue::Raw(copy))) => {
            string.read_past(&mut |bytes| copy.extend_from_slice(bytes))
        }
        (ValueMut::List(list), Value::List(copy)) => list.read_past(&mut |node| {
            copy.append_node(node);
            **copy = std::mem::take(&mut **copy).finish(NodeLimit::of(&limits));
        }),
        (ValueMut::Stream(stream), Value::Stream(copy)) => {
            stream.read_past(&mut |part| add_part(part, copy))
        }
        (ValueMut::Hash(hash), Value::Hash(copy)) => hash.read_past(&mut |name, value, expiry| {
            let mut rules = Rules {
                now: UnixMillis(0),
                limits: &limits,
                seed: HashSeed(1),
                shapes: None,
            };
            let expiry = expiry.map_or(NewExpiry::Clear, NewExpiry::At);
            let (name, value) = (name.to_vec(), value.to_vec());
            assert!(copy.set(&name, &value, expiry, &mut rules));
        }),
        (ValueMut::Set(set), Value::Set(copy)) => set.read_past(&mut |member| {
            assert!(copy.add(&member.to_vec(), &limits, HashSeed(1)));
        }),
        (ValueMut::SortedSet(set), Value::SortedSet(copy)) => {
            // A listpack would turn the score -0 into 0.
            let limits = data::limits::Limits {
                zset_max_listpack_entries: 0,
                ..limits
            };
            set.read_past(&mut |member, score| {
                assert_eq!(copy.score(&member.to_vec()), None);
                copy.insert(score, &member.to_vec(), &limits, HashSeed(1));
            })
        }
        (value, copy) => panic!("{value:?} is not {copy:?}"),
    }
}

fn add_part(part: Part<'_>, to: &mut Stream) {
    let nodes = to.nodes().iter();
    let mut nodes: Vec<_> = nodes.map(|(first, node)| (first, node.clone())).collect();
    let mut counters = to.summary().counters;
    match part {
        Part::Node(first, node) => {
            counters.last_id = StreamId::MAX;
            nodes.push((first, node.clone()));
        }
        Part::Summary(summary) => counters = summary.counters,
        Part::Producers(producers) => return drop(to.set_producers(producers.clone())),
        Part::Group(group) => {
            assert!(to.add_group(group.clone()));
            return;
        }
    }
    *to = Stream::from_nodes(nodes, counters).expect("parts are saved in order");
}

/// Collections with more elements are saved in parts, and so are strings that do not fit into an entry.
const SHORT: usize = 3;

impl Sink for Camera {
    fn is_long(&self, entry: Entry<'_>) -> bool {
        let value = entry.value();
        let has_elements = !matches!(
            value,
            ValueRef::Json(_)
                | ValueRef::VectorSet(_)
                | ValueRef::Paged(_)
                | ValueRef::Suggestions(_)
        );
        entry.can_keep_past()
            && has_elements
            && (value.elements() > SHORT || matches!(value, ValueRef::String(_)))
    }

    fn begin_long(&mut self, head: Head<'_>) -> Box<dyn LongSink> {
        Box::new(LongCamera {
            camera: self.clone(),
            key: head.key.to_vec(),
            expiry: head.expiry,
            open: None,
        })
    }

    fn entry(&mut self, mut entry: EntryMut<'_>) {
        let mut open = Open::of(entry.entry());
        if entry.entry().past_read_left().is_some() {
            while let Some(past) = entry.reborrow().into_value_mut()
                && copy_some(past, &mut open.value)
            {}
        } else {
            open.value = entry.value().to_owned();
        }
        self.take(open);
    }

    fn end(self: Box<Self>) {
        self.film
            .0
            .lock()
            .expect("no thread panics while it holds the lock")
            .1 += 1;
    }
}

impl LongSink for LongCamera {
    fn piece(&mut self, mut entry: EntryMut<'_>) -> bool {
        PIECES.set(PIECES.get() + 1);
        let mut open = self.open.take().unwrap_or_else(|| Open {
            key: self.key.clone(),
            expiry: self.expiry,
            ..Open::of(entry.entry())
        });
        assert!(
            entry.entry().past_read_left().is_some(),
            "the entry keeps its old elements"
        );
        let value = entry.reborrow().into_value_mut();
        let has_more = copy_some(
            value.expect("a short string is saved at once"),
            &mut open.value,
        );
        if has_more {
            self.open = Some(open);
        } else {
            self.camera.take(open);
        }
        has_more
    }
}

impl Camera {
    fn take(&self, whole: Open) {
        let mut film = self
            .film
            .0
            .lock()
            .expect("no thread panics while it holds the lock");
        let seen = (whole.value, whole.expiry);
        let former = film.0.insert((self.db, whole.key), seen);
        assert!(former.is_none(), "an entry is saved once");
    }
}

pub(super) fn image(shard: &Shard) -> Image {
    let mut image = Image::new();
    for (db, database) in shard.databases() {
        database.for_each(&mut |entry| {
            let seen = (entry.value().to_owned(), entry.expiry());
            image.insert((db.0, entry.key().to_vec()), seen);
        });
    }
    image
}

/// The digest of an image's values, and the expiry of each key.
pub(super) fn digest(image: Image) -> (String, Vec<Option<UnixMillis>>) {
    let mut shard = shard();
    let mut expiries = Vec::new();
    for ((db, name), (value, expiry)) in image {
        let key = Key::new(&name, shard.seed());
        let database = shard.database_mut(DbIndex(db));
        database.put(key, NewValue::Owned(value), expiry, 0);
        expiries.push(expiry);
    }
    (run(&mut shard, "DEBUG DIGEST"), expiries)
}

const KEYS: usize = 40;

/// A command that writes to a few keys.
fn command() -> impl Strategy<Value = (u32, String)> {
    let key = || (0..KEYS).prop_map(|key| format!("k{key}"));
    let one = (key(), 0..26_u32, any::<i16>()).prop_map(|(key, kind, n)| {
        let long = "x".repeat(80);
        match kind {
            0..=3 => format!("SET {key} {n}"),
            4 => format!("SET {key} {long}{n} PX {}", 100 + i32::from(n).abs()),
            5 => format!("APPEND {key} {n}"),
            6 => format!("SETRANGE {key} {} {n}", u32::from(n % 2 == 0) * 1500),
            7 => format!("INCRBY {key} {n}"),
            8 => format!("RPUSH {key} {n} {long}"),
            9 => format!("LPOP {key}"),
            10 => format!("HSET {key} f{} {n}", n % 8),
            11 => format!("HDEL {key} f{}", n % 8),
            12 => format!("SADD {key} {n} {}", n % 5),
            13 => format!("SPOP {key}"),
            14 => format!("ZADD {key} {n} m{}", n % 9),
            15 => format!("ZREM {key} m{}", n % 9),
            16 => format!("XADD {key} * f {n}"),
            17 => format!("XTRIM {key} MAXLEN 1"),
            18 => format!("PEXPIRE {key} {n}"),
            19 => format!("PERSIST {key}"),
            20 => format!("GETDEL {key}"),
            21 => format!("GETEX {key} PX 5000"),
            22 => format!("HPEXPIRE {key} 50 FIELDS 1 f{}", n % 8),
            23 => format!("UNLINK {key}"),
            24 => format!("PFADD {key} {n}"),
            _ => format!("GET {key}"),
        }
    });
    let two = (key(), key(), 0..5_u32, 0..3_u32).prop_map(|(one, other, kind, db)| match kind {
        0 => format!("RENAME {one} {other}"),
        1 => format!("COPY {one} {other} DB {db} REPLACE"),
        2 => format!("MOVE {one} {db}"),
        3 => format!("SINTERSTORE {one} {other} {one}"),
        _ => format!("LMOVE {one} {other} LEFT RIGHT"),
    });
    let all = prop_oneof![
        Just("FLUSHDB".to_owned()),
        Just("FLUSHDB ASYNC".to_owned()),
        (0..3_u32, 0..3_u32).prop_map(|(one, other)| format!("SWAPDB {one} {other}")),
        Just("FLUSHALL".to_owned()),
    ];
    (0..3_u32, prop_oneof![20 => one, 5 => two, 1 => all])
}

#[derive(Clone, Debug)]
enum Step {
    Command(u32, String),
    Walk(usize),
    Expire(i64),
    /// The number is the seed for the choice of the key.
    Evict(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => command().prop_map(|(db, line)| Step::Command(db, line)),
        3 => (1..30_usize).prop_map(Step::Walk),
        1 => (0..2000_i64).prop_map(Step::Expire),
        1 => any::<u64>().prop_map(Step::Evict),
    ]
}

/// Runs a step. FLUSHALL is left out, as the server would cancel the snapshot.
fn take(shard: &mut Shard, step: &Step) {
    match step {
        Step::Command(db, line) => drop(run_in(shard, DbIndex(*db), line)),
        Step::Walk(steps) => walk(shard, *steps),
        Step::Expire(later) => drop(shard.expire_some(UnixMillis(NOW.0 + later), 100)),
        Step::Evict(seed) => {
            let random = &mut Random::new(*seed);
            let db = DbIndex(random.below(2) as u32);
            let victim = shard.hidden.random_key(shard.database(db), random);
            victim.inspect(|key| shard.evict(db, Key::new(key, shard.seed())));
        }
    }
}

fn walk(shard: &mut Shard, steps: usize) {
    for _ in 0..steps {
        shard.walk_some();
    }
}

/// Walks while the value of `key` is on another core.
fn walk_during_loan(shard: &mut Shard, key: &[u8], steps: usize) {
    let mut context = ShardContext::new(shard, DbIndex(0), NOW, Caller::default(), Flags::empty());
    let loan = context.lend(key, |_| true).expect("each type is accepted");
    walk(context.shard(), steps);
    if let Some(loan) = loan {
        context.take_back(key, loan);
    }
}

pub(super) fn finish(shard: &mut Shard) {
    while shard.walk_some() {}
    assert!(!shard.is_walking());
    while shard.free_some(1000) {}
}

proptest! {
    #![proptest_config(super::cases::cases(100))]

    #[test]
    fn a_snapshot_is_the_state_at_its_cut(
        before in proptest::collection::vec(command(), 0..150),
        rounds in proptest::collection::vec(proptest::collection::vec(step(), 0..80), 1..4),
    ) {
        let mut shard = shard();
        shard.limits = Limits {
            values: data::limits::Limits {
                list_max_listpack_size: 2,
                hash_max_listpack_entries: 2,
                set_max_intset_entries: 2,
                set_max_listpack_entries: 2,
                zset_max_listpack_entries: 2,
                ..data::limits::Limits::default()
            },
            ..Limits::default()
        };
        before.iter().for_each(|(db, line)| drop(run_in(&mut shard, DbIndex(*db), line)));
        for steps in rounds {
            let (film, at_cut) = (Film::default(), image(&shard));
            let databases = shard.databases().filter(|(_, db)| !db.is_empty()).count();
            film.begin(&mut shard);
            steps.iter().for_each(|step| take(&mut shard, step));
            finish(&mut shard);
            let (taken, ended) = film.take();
            prop_assert_eq!(ended, databases);
            prop_assert_eq!(taken.keys().collect::<Vec<_>>(), at_cut.keys().collect::<Vec<_>>());
            prop_assert_eq!(digest(taken), digest(at_cut));
        }
    }
}

/// A change of one of three large collections, or of their keys.
fn large_change() -> impl Strategy<Value = String> {
    let change = (0..3000_u32, 0..28_u32, any::<i8>());
    change.prop_map(|(n, kind, score)| {
        let (whole, other) = (["hash", "set", "zset"][n as usize % 3], n % 2);
        match kind {
            0..=3 => format!("HSET hash f{n} new{score}"),
            4..=5 => format!("HDEL hash f{n}"),
            6 => format!("HINCRBY hash count{n} {score}"),
            7 => format!("HPEXPIRE hash 5000 FIELDS 1 f{n}"),
            8..=10 => format!("SADD set new{n}"),
            11..=13 => format!("SREM set m{n} m{}", n / 2),
            14 => format!("SPOP set {}", n % 7),
            15..=18 => format!("ZINCRBY zset {score} m{n}"),
            19..=20 => format!("ZADD zset {score} new{n} {score} m{}", n / 2),
            21 => format!("ZREM zset m{n}"),
            22 => format!("ZREMRANGEBYRANK zset {n} {}", n + 3),
            23 => format!("ZPOPMAX zset {}", n % 7),
            24 => format!("RENAME other{other} {whole}"),
            25 => format!("DEL {whole}"),
            26 => format!("RENAME {whole} other{other}"),
            _ => format!("SET {whole} {score} KEEPTTL"),
        }
    })
}

proptest! {
    #![proptest_config(super::cases::cases(16))]

    #[test]
    fn large_collections_are_saved_as_they_were_at_the_cut(
        changes in proptest::collection::vec((large_change(), 0..12_usize), 0..300),
        lasts in 0..300_usize,
        counts in [2100..3000_u32, 2100..3000, 2100..3000],
        is_timed: bool,
    ) {
        let mut shard = shard();
        let [fields, members, scored] = counts;
        (0..fields).for_each(|n| drop(run(&mut shard, &format!("HSET hash f{n} {n}"))));
        (0..members).for_each(|n| drop(run(&mut shard, &format!("SADD set m{n}"))));
        (0..scored).for_each(|n| drop(run(&mut shard, &format!("ZADD zset {} m{n}", n % 90))));
        if is_timed {
            run(&mut shard, "HPEXPIRE hash 9000 FIELDS 2 f7 f1500");
            run(&mut shard, "PEXPIRE set 90000");
        }
        let (film, at_cut) = (Film::default(), image(&shard));
        film.begin(&mut shard);
        for (at, (line, steps)) in changes.iter().enumerate() {
            // Whole keys are replaced late, if at all, so that most runs save changing collections to the end.
            let is_whole = ["DEL", "RENAME", "SET "].iter().any(|word| line.starts_with(word));
            if !is_whole || at > lasts {
                run(&mut shard, line);
            }
            let lent = ["hash", "set", "zset", "missing"][at % 4];
            walk_during_loan(&mut shard, lent.as_bytes(), *steps);
        }
        finish(&mut shard);
        prop_assert_eq!(digest(film.take().0), digest(at_cut));
    }
}

#[test]
fn a_large_value_expires_after_the_snapshot_has_saved_it() {
    let mut shard = shard();
    shard.limits.values.list_max_listpack_size = 2;
    shard.limits.values.hash_max_listpack_entries = 2;
    for key in ["first", "due"] {
        let members: String = (0..50).map(|member| format!(" {member}")).collect();
        run(&mut shard, &format!("RPUSH {key}{members}"));
    }
    run(&mut shard, "PEXPIRE due 10");
    run(&mut shard, "HSET fields a 1 b 2 c 3 d 4 e 5");
    run(&mut shard, "HPEXPIRE fields 10 FIELDS 1 a");
    let (film, at_cut) = (Film::default(), image(&shard));
    film.begin(&mut shard);
    let later = UnixMillis(NOW.0 + 20);
    // However often active expiry runs, it must not save entries early.
    for _ in 0..5 {
        assert_eq!(shard.expire_some(later, 100), 0);
        assert!(
            film.0
                .lock()
                .expect("no thread panics while it holds the lock")
                .0
                .is_empty()
        );
    }
    // An evicted key stays in memory for the snapshot, and counts as memory for it.
    shard.evict(DbIndex(0), Key::new(b"first", shard.seed()));
    assert!(shard.bytes_for_snapshot() > 0);
    finish(&mut shard);
    assert_eq!(shard.bytes_for_snapshot(), 0);
    assert_eq!(shard.expire_some(later, 100), 2);
    assert_eq!(digest(film.take().0), digest(at_cut));
}

#[test]
fn an_increment_leaves_the_old_text_to_the_snapshot() {
    for steps in 0..3 {
        let mut shard = shard();
        run(&mut shard, "SET k -1 PX 5000");
        run(&mut shard, "APPEND k 0");
        let (film, at_cut) = (Film::default(), image(&shard));
        film.begin(&mut shard);
        walk(&mut shard, steps);
        assert_eq!(run(&mut shard, "INCRBY k -1"), ":-11");
        finish(&mut shard);
        assert_eq!(digest(film.take().0), digest(at_cut));
        assert_eq!(run(&mut shard, "GET k"), "$3 -11");
        assert_eq!(run(&mut shard, "PTTL k"), ":5000");
    }
}

#[test]
fn a_cancelled_snapshot_ends_without_a_sink() {
    let mut shard = shard();
    (0..2000).for_each(|key| drop(run(&mut shard, &format!("SET key{key} {key}"))));
    let (first, second) = (Film::default(), Film::default());
    first.begin(&mut shard);
    walk(&mut shard, 100);
    run(&mut shard, "SET key7 new");
    shard.give_up_snapshot();
    finish(&mut shard);
    let (taken, ended) = first.take();
    assert!(ended == 0 && !taken.is_empty() && taken.len() < 2000);
    let at_cut = image(&shard);
    second.begin(&mut shard);
    run(&mut shard, "FLUSHALL");
    finish(&mut shard);
    assert_eq!(digest(second.take().0), digest(at_cut));
    assert_eq!(shard.retired(), 0);
}

#[test]
fn popping_nearly_all_members_leaves_the_snapshot_whole() {
    let (mut shard, film) = (shard(), Film::default());
    for member in 0..200 {
        run(&mut shard, &format!("SADD set m{member}"));
    }
    let cut = image(&shard);
    film.begin(&mut shard);
    run(&mut shard, "SPOP set 199");
    finish(&mut shard);
    assert_eq!(digest(film.take().0), digest(cut));
}

#[test]
fn a_set_that_is_always_lent_is_saved_piece_by_piece() {
    let (mut shard, film) = (shard(), Film::default());
    for member in 0..3000 {
        run(&mut shard, &format!("SADD set m{member}"));
    }
    let cut = image(&shard);
    film.begin(&mut shard);
    let loans = (0..10_000).position(|_| {
        walk_during_loan(&mut shard, b"set", 3);
        !shard.is_walking()
    });
    assert!(loans.is_some_and(|loans| loans > 1), "{loans:?}");
    assert_eq!(digest(film.take().0), digest(cut));
}

#[test]
fn former_elements_count_for_the_snapshot_and_passing_ones_do_not() {
    const ELEMENTS: usize = 200;
    const TEXT_BYTES: usize = 1000;
    // Random bytes, which the nodes of lists and streams can't compress.
    let text_of = |number: usize| {
        let mut random = Random::new(number as u64);
        let bytes = (0..TEXT_BYTES).map(|_| format!("\\x{:02x}", random.below(256)));
        format!("\"{}\"", String::from_iter(bytes))
    };
    let repeat = |shard: &mut Shard, command: &str, round: usize| {
        for number in (1..=ELEMENTS).map(|number| round * ELEMENTS + number) {
            let command = command.replace('#', &number.to_string());
            run(shard, &command.replace('%', &text_of(number)));
        }
    };
    let kinds = [
        ("ZADD z 1 %", "ZREM z %"),
        ("SADD s %", "SREM s %"),
        ("HSET h % 1", "HDEL h %"),
        ("RPUSH l %", "RPOP l"),
        ("XADD x # f %", "XDEL x #"),
    ];
    let mut shard = shard();
    for (add, _) in kinds {
        repeat(&mut shard, add, 0);
        repeat(&mut shard, add, 1);
    }
    let (film, at_cut) = (Film::default(), image(&shard));
    film.begin(&mut shard);
    for (add, remove) in kinds {
        let before = shard.bytes_for_snapshot();
        repeat(&mut shard, add, 2);
        repeat(&mut shard, remove, 2);
        assert!(
            shard.bytes_for_snapshot() < before + 20 * TEXT_BYTES,
            "{add}"
        );
        repeat(&mut shard, remove, 1);
        assert!(
            shard.bytes_for_snapshot() >= before + ELEMENTS * TEXT_BYTES,
            "{remove}"
        );
    }
    finish(&mut shard);
    assert_eq!(digest(film.take().0), digest(at_cut));
}
