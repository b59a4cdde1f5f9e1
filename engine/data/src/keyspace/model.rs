//! Tests of [`Database`] against a model, and of its limits.

use super::database::Pass;
use super::slabs::thread_unused;
use super::{Database, Entry, HashSeed, Key};
use crate::defrag::{Mover, Pages};
use crate::key::slot::Slot;
use crate::table::segment::moves;
use crate::time::UnixMillis;
use crate::value::string::StringValue;
use crate::value::{NewValue, Value};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet, HashMap};

const SEED: HashSeed = HashSeed(0x5EED);

fn key(bytes: &[u8]) -> Key<'_> {
    Key::new(bytes, SEED)
}

/// SplitMix64 generator for choosing keys.
struct Dice(u64);

impl Dice {
    fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed ^ (mixed >> 29)
    }

    fn below(&mut self, count: u64) -> u64 {
        self.roll() % count
    }
}

#[derive(Clone, Debug, PartialEq)]
struct Known {
    value: Vec<u8>,
    expiry: Option<i64>,
    access: u32,
}

#[derive(Default)]
struct Model {
    keys: HashMap<Vec<u8>, Known>,
    /// Keys that `take_due` has returned and that were neither deleted nor given a new expiry since.
    given: BTreeSet<Vec<u8>>,
}

fn known(entry: Entry<'_>) -> Known {
    let crate::value::ValueRef::String(string) = entry.value() else {
        unreachable!("the model holds strings")
    };
    Known {
        value: string.to_vec(),
        expiry: entry.expiry().map(|at| at.0),
        access: entry.access(),
    }
}

impl Model {
    fn put(
        &mut self,
        db: &mut Database,
        name: &[u8],
        value: Vec<u8>,
        expiry: Option<i64>,
        access: u32,
    ) {
        let there = db.put(
            key(name),
            NewValue::from_bytes(&value),
            expiry.map(UnixMillis),
            access,
        );
        let access = access & 0xFF_FFFF;
        self.forget_due(name, expiry);
        let old = self.keys.insert(
            name.to_vec(),
            Known {
                value,
                expiry,
                access,
            },
        );
        assert_eq!(there, old.is_some());
    }

    /// Forgets that `take_due` returned this key if its expiry changes. If the new expiry equals the old one, the
    /// database need not return the key again.
    fn forget_due(&mut self, name: &[u8], expiry: Option<i64>) {
        if self
            .keys
            .get(name)
            .is_some_and(|known| known.expiry != expiry)
        {
            self.given.remove(name);
        }
    }

    fn remove(&mut self, db: &mut Database, name: &[u8]) {
        self.given.remove(name);
        let detached = db.remove(key(name));
        let found = detached.map(|detached| Known {
            value: match detached.value {
                Value::String(string) => string.as_ref().to_vec(),
                _ => unreachable!("the model holds strings"),
            },
            expiry: detached.expiry.map(|at| at.0),
            access: detached.access,
        });
        assert_eq!(found, self.keys.remove(name));
    }

    fn set_expiry(&mut self, db: &mut Database, name: &[u8], expiry: Option<i64>) {
        let there = db.set_expiry(key(name), expiry.map(UnixMillis));
        self.forget_due(name, expiry);
        assert_eq!(there, self.keys.contains_key(name));
        if let Some(known) = self.keys.get_mut(name) {
            known.expiry = expiry;
        }
    }

    fn edit(&mut self, db: &mut Database, name: &[u8], how: u64) {
        let (entry, known) = (db.get_mut(key(name)), self.keys.get_mut(name));
        assert_eq!(entry.is_some(), known.is_some());
        let (Some(mut entry), Some(known)) = (entry, known) else {
            return;
        };
        match how % 3 {
            0 => {
                let is_int = entry.value().encoding().name() == "int";
                // Each integer has room for the first number, and only some have room for the second.
                for number in [i64::from(how as i16), how as i64 >> (how % 64)] {
                    let has_fitted = entry.overwrite_int(number);
                    assert!(has_fitted == is_int || is_int && i16::try_from(number).is_err());
                    if has_fitted {
                        known.value = number.to_string().into_bytes();
                    }
                }
            }
            1 => {
                let end = known.value.len();
                if end % 2 == 0 {
                    let bytes = entry.reborrow().into_bytes_mut(0..0);
                    bytes.extend_from_slice(b"more");
                } else {
                    let part = entry.reborrow().into_part_mut(end..end + 4);
                    part.copy_from_slice(b"more");
                }
                known.value.extend_from_slice(b"more");
                assert_eq!(entry.value().encoding().name(), "raw");
            }
            _ => {
                let epoch = entry.epoch();
                entry.set_access(how as u32);
                entry.set_epoch(!epoch);
                assert_eq!(entry.epoch(), !epoch);
                known.access = how as u32 & 0xFF_FFFF;
            }
        }
    }

    /// Calls `take_due` until nothing is due. Deletes every second of the returned keys.
    fn take_due(&mut self, db: &mut Database, now: i64) {
        let is_due = |known: &Known| known.expiry.is_some_and(|at| at <= now);
        while db.has_due(UnixMillis(now)) {
            let Some(name) = db.take_due(UnixMillis(now)) else {
                continue;
            };
            assert!(is_due(&self.keys[&*name]), "{name:?} is not due");
            assert!(
                self.given.insert(name.to_vec()),
                "{name:?} is returned twice"
            );
            if self.given.len().is_multiple_of(2) {
                assert!(db.delete(key(&name)));
                self.given.remove(&*name);
                self.keys.remove(&*name);
            }
        }
        for (name, known) in &self.keys {
            assert!(
                !is_due(known) || self.given.contains(name),
                "{name:?} is due but was not returned"
            );
        }
    }

    fn check(&self, db: &Database) {
        assert_eq!(db.len(), self.keys.len());
        assert_eq!(
            db.expiring_len(),
            self.keys
                .values()
                .filter(|known| known.expiry.is_some())
                .count()
        );
        let mut slots = BTreeMap::new();
        for (name, expected) in &self.keys {
            *slots.entry(Slot::of(name)).or_insert(0) += 1;
            assert_eq!(
                db.get(key(name)).map(known).as_ref(),
                Some(expected),
                "{name:?}"
            );
        }
        for (&slot, &count) in &slots {
            let mut visited = 0;
            db.for_each_in_slot(slot, &mut |_| visited += 1);
            assert_eq!((db.slot_len(slot), visited), (count, count));
        }
        let mut all = Vec::new();
        db.for_each(&mut |entry| all.push(entry.key().to_vec()));
        all.sort();
        let mut expected: Vec<_> = self.keys.keys().cloned().collect();
        expected.sort();
        assert_eq!(all, expected);
        assert_eq!(scan_all(db, 0, Slot::COUNT), expected);
    }
}

/// Scans from `cursor` up to slot `until` and returns all visited keys, sorted.
fn scan_all(db: &Database, mut cursor: u64, until: u16) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    let end = if until == Slot::COUNT {
        0
    } else {
        u64::from(until) << 48
    };
    loop {
        let next = db.scan(cursor, until, &mut |entry| found.push(entry.key().to_vec()));
        assert!(next == end || next > cursor);
        assert!(next < 1 << 62);
        cursor = next;
        if cursor == end {
            found.sort();
            return found;
        }
    }
}

#[derive(Clone, Debug)]
enum Action {
    Put(u8, Vec<u8>, Option<u16>),
    Remove(u8),
    SetExpiry(u8, Option<u16>),
    Edit(u8, u64),
    Turn(u16),
    Defrag,
}

/// An allocator that reports every block as sparse, or none.
struct Sparse(bool);

impl Pages for Sparse {
    unsafe fn is_sparse(&mut self, _: *const u8) -> bool {
        self.0
    }
}

fn defrag(db: &mut Database, mut pages: Sparse) {
    let (mut pass, mut mover) = (Pass::default(), Mover::new(&mut pages));
    while db.defrag(&mut pass, 100, &mut mover) {}
}

fn action() -> impl Strategy<Value = Action> {
    let value = prop_oneof![
        any::<i32>().prop_map(|number| number.to_string().into_bytes()),
        proptest::collection::vec(any::<u8>(), 0..60),
        (200..1200usize).prop_map(|length| vec![b'x'; length]),
    ];
    let expiry = || proptest::option::of(any::<u16>());
    prop_oneof![
        6 => (any::<u8>(), value, expiry()).prop_map(|(name, value, expiry)| Action::Put(name, value, expiry)),
        3 => any::<u8>().prop_map(Action::Remove),
        3 => (any::<u8>(), expiry()).prop_map(|(name, expiry)| Action::SetExpiry(name, expiry)),
        3 => (any::<u8>(), any::<u64>()).prop_map(|(name, how)| Action::Edit(name, how)),
        1 => (0..9000u16).prop_map(Action::Turn),
        1 => Just(Action::Defrag),
    ]
}

/// Name of a key. Some names share a slot, some are long.
fn name_of(number: u8) -> Vec<u8> {
    match number % 4 {
        0 => format!("key:{number}").into_bytes(),
        1 => format!("{}:{number}", "long".repeat(80)).into_bytes(),
        _ => format!("{{tag}}{number}").into_bytes(),
    }
}

proptest! {
    #![proptest_config(crate::cases::cases(200))]
    #[test]
    fn database_behaves_like_the_model(actions in proptest::collection::vec(action(), 1..400)) {
        let mut db = Database::new(SEED);
        let mut model = Model::default();
        let mut now = 1_700_000_000_000;
        for (turn, action) in actions.into_iter().enumerate() {
            let at = |after: Option<u16>| after.map(|after| now + i64::from(after));
            match action {
                Action::Put(name, value, after) => {
                    model.put(&mut db, &name_of(name), value, at(after), turn as u32 | 0xAA00_0000);
                }
                Action::Remove(name) => model.remove(&mut db, &name_of(name)),
                Action::SetExpiry(name, after) => model.set_expiry(&mut db, &name_of(name), at(after)),
                Action::Edit(name, how) => model.edit(&mut db, &name_of(name), how),
                Action::Turn(by) => {
                    now += i64::from(by);
                    model.take_due(&mut db, now);
                }
                Action::Defrag => defrag(&mut db, Sparse(turn % 2 == 0)),
            }
        }
        model.check(&db);
        model.take_due(&mut db, i64::MAX);
        model.check(&db);
        drop(db);
        prop_assert_eq!(thread_unused(), 0, "all slabs are freed");
    }
}

/// A slot grows to thousands of keys and shrinks again, twice.
#[test]
fn one_slot_grows_and_shrinks() {
    let mut db = Database::new(SEED);
    let mut model = Model::default();
    let mut dice = Dice(1);
    for round in 0..40 {
        let growing = round % 20 < 10;
        for _ in 0..800 {
            let name = format!("{{x}}{}", dice.below(6000)).into_bytes();
            if dice.below(10) < if growing { 9 } else { 1 } {
                let expiry = (dice.below(3) == 0).then(|| 1_000_000 + dice.below(1000) as i64);
                model.put(
                    &mut db,
                    &name,
                    dice.roll().to_string().into_bytes(),
                    expiry,
                    0,
                );
            } else {
                for _ in 0..6 {
                    model.remove(&mut db, &format!("{{x}}{}", dice.below(6000)).into_bytes());
                }
            }
        }
        model.check(&db);
        db.slot_check(Slot::of(b"x"));
    }
    let names: Vec<_> = model.keys.keys().cloned().collect();
    for name in names {
        model.remove(&mut db, &name);
    }
    model.check(&db);
    assert!(db.table_bytes() < 80_000, "{}", db.table_bytes());
}

/// A scan finds all keys that exist during the whole scan, whatever is added or deleted between two calls.
#[test]
fn scan_finds_all_keys_that_stay() {
    for seed in 0..30 {
        let mut dice = Dice(seed);
        let mut db = Database::new(SEED);
        let tag = |number: u64| match seed % 3 {
            0 => format!("{{one}}{number}"),
            1 => format!("{{{}}}{number}", number % 5),
            _ => format!("{number}"),
        };
        let stay: BTreeSet<Vec<u8>> = (0..300).map(|number| tag(number).into_bytes()).collect();
        for name in &stay {
            db.put(key(name), NewValue::Int(1), None, 0);
        }
        let mut found = BTreeSet::new();
        let mut cursor = 0;
        let mut extra = 0;
        for turn in 0.. {
            cursor = db.scan(cursor, Slot::COUNT, &mut |entry| {
                found.insert(entry.key().to_vec());
            });
            if cursor == 0 {
                break;
            }
            // Adds and deletes other keys in waves, so that the table grows and shrinks during the scan.
            for _ in 0..dice.below(40) {
                if turn / 10 % 2 == 0 {
                    db.put(key(tag(1000 + extra).as_bytes()), NewValue::Int(1), None, 0);
                    extra += 1;
                } else {
                    db.delete(key(tag(1000 + extra).as_bytes()));
                    extra = extra.saturating_sub(1);
                }
            }
        }
        assert!(stay.is_subset(&found), "seed {seed}");
    }
}

#[test]
fn scan_stays_within_the_requested_slots() {
    let mut db = Database::new(SEED);
    let names: Vec<Vec<u8>> = (0..2000)
        .map(|number| format!("k{number}").into_bytes())
        .collect();
    for name in &names {
        db.put(key(name), NewValue::Int(0), None, 0);
    }
    let mut expected: Vec<_> = names
        .into_iter()
        .filter(|name| (5000..9000).contains(&Slot::of(name).index()))
        .collect();
    expected.sort();
    assert_eq!(scan_all(&db, 5000 << 48, 9000), expected);
    // An invalid cursor ends the scan.
    assert_eq!(
        db.scan(u64::MAX, Slot::COUNT, &mut |_| panic!("no key is there")),
        0
    );
}

#[test]
fn random_keys_are_equally_likely() {
    let mut db = Database::new(SEED);
    for number in 0..2000 {
        let name = if number < 1500 {
            format!("{{x}}{number}")
        } else {
            format!("{number}")
        };
        db.put(key(name.as_bytes()), NewValue::Int(number), None, 0);
    }
    let mut dice = Dice(9);
    let mut counts = HashMap::new();
    for _ in 0..200_000 {
        let entry = db.random(|| dice.roll()).expect("there are keys");
        *counts.entry(entry.key().to_vec()).or_insert(0) += 1;
    }
    assert_eq!(counts.len(), 2000);
    assert!(
        counts.values().all(|count| (40..190).contains(count)),
        "{:?}",
        counts.values().max()
    );
}

/// An insertion or removal moves at most the entries of one segment, however large the table is.
#[test]
fn no_insertion_or_removal_moves_many_entries() {
    for tag in ["", "{one slot}"] {
        let mut db = Database::new(SEED);
        let mut most = 0;
        let mut sum = 0;
        for number in 0..100_000 {
            moves::take();
            db.put(
                key(format!("{tag}{number}").as_bytes()),
                NewValue::Int(1),
                None,
                0,
            );
            let moved = moves::take();
            most = most.max(moved);
            sum += moved;
        }
        assert!(most <= 600, "{most}");
        assert!(sum < 100_000 * 5, "{sum}");
        for number in 0..100_000 {
            db.delete(key(format!("{tag}{number}").as_bytes()));
            assert!(moves::take() <= 600);
        }
    }
}

/// Keys that are repeatedly deleted and set again with an expiry leave stale positions, which must not accumulate.
#[test]
fn stale_positions_are_swept() {
    assert_positions_stay_few(1000, |turn| 86_400_000 + turn);
}

#[test]
fn positions_for_one_repeated_deadline_are_swept() {
    assert_positions_stay_few(4000, |_| 86_400_000);
}

fn assert_positions_stay_few(keys: u64, deadline: fn(i64) -> i64) {
    let mut db = Database::new(SEED);
    let mut dice = Dice(5);
    for turn in 0..300_000i64 {
        let name = format!("lock:{}", dice.below(keys));
        // Eviction reorders the positions.
        if turn % 16 == 0 {
            db.random_expiring(|| dice.roll(), |_| {});
        }
        if turn % 3 == 0 {
            db.delete(key(name.as_bytes()));
        } else {
            db.put(
                key(name.as_bytes()),
                NewValue::Int(turn),
                Some(UnixMillis(deadline(turn))),
                0,
            );
        }
        assert!(db.positions() < 20_000);
    }
    let expiring = db.expiring_len();
    let mut taken = 0;
    while db.has_due(UnixMillis(i64::MAX)) {
        taken += usize::from(db.take_due(UnixMillis(i64::MAX)).is_some());
    }
    assert_eq!(taken, expiring);
}

#[test]
fn colliding_hashes_only_cost_time() {
    // Fills the table of one slot with keys that all have the same hash.
    let mut table = super::chunk::SlotTable::EMPTY;
    let same = key(b"same");
    for number in 0..3000u32 {
        let entry = super::entry::EntryBox::new(
            b"same",
            NewValue::Int(number.into()),
            None,
            0,
            super::entry::WheelMark::Absent,
            false,
            &super::slabs::Slabs::default(),
        );
        table.insert(same.hash(), entry, SEED);
    }
    table.check();
    assert_eq!(table.len(), 3000);
    for _ in 0..3000 {
        assert!(table.remove(same.probe(), SEED).is_some());
    }
    assert_eq!(table.len(), 0);
}

#[test]
fn flushed_keys_are_freed_in_batches() {
    let mut db = Database::new(SEED);
    for number in 0..30_000 {
        let name = if number % 2 == 0 {
            format!("{{x}}{number}")
        } else {
            format!("{number}")
        };
        db.put(
            key(name.as_bytes()),
            NewValue::Int(number),
            Some(UnixMillis(number)),
            0,
        );
    }
    let mut retired = db.take_all();
    assert!(db.is_empty() && db.expiring_len() == 0 && db.random(|| 0).is_none());
    assert!(db.take_due(UnixMillis(i64::MAX)).is_none());
    db.put(key(b"new"), NewValue::Int(1), None, 0);
    let mut slices = 0;
    while !retired.drop_some(100) {
        slices += 1;
    }
    assert!(slices > 100, "{slices}");
    assert_eq!(db.len(), 1);
}

/// The lengths are those at which the header, a length field or the source of the block changes.
#[test]
fn entries_of_all_layouts_can_be_overwritten() {
    let (mut db, mut model) = (Database::new(SEED), Model::default());
    let names = [0, 1, 62, 63, 64, 254, 255, 256].map(|length| vec![b'k'; length]);
    for length in [
        0, 1, 2, 44, 45, 58, 59, 121, 122, 254, 255, 2048, 2049, 2560, 8192, 44, 0,
    ] {
        for expiry in [None, Some(i64::MAX), Some(-1), None] {
            for name in &names {
                model.put(&mut db, name, vec![b'v'; length], expiry, u32::MAX);
            }
            for name in &names {
                assert_eq!(db.get(key(name)).map(known).as_ref(), model.keys.get(name));
            }
        }
    }
}

#[test]
fn defragmentation_frees_the_slabs_of_deleted_entries() {
    let (mut db, mut model) = (Database::new(SEED), Model::default());
    let name = |number: usize| format!("{{x}}{number:04}").into_bytes();
    for number in 0..1000 {
        model.put(&mut db, &name(number), vec![b'v'; 9], None, 7);
    }
    for number in (0..1000).filter(|number| number % 10 != 0) {
        model.remove(&mut db, &name(number));
    }
    let before = thread_unused();
    defrag(&mut db, Sparse(false));
    assert!(thread_unused() < before / 10, "{before}");
    model.check(&db);
}

#[test]
fn values_keep_their_encoding_through_the_table() {
    let mut db = Database::new(SEED);
    let long = vec![b'v'; 5000];
    for (value, encoding) in [
        (NewValue::from_bytes(b"12"), "int"),
        (NewValue::from_bytes(b"short"), "embstr"),
        (NewValue::from_bytes(&[b'm'; 300]), "raw"),
        (NewValue::from_bytes(&long), "raw"),
        (
            NewValue::Owned(Value::String(StringValue::Raw(long.clone()))),
            "raw",
        ),
        (
            NewValue::Owned(Value::String(StringValue::Raw(b"abc".to_vec()))),
            "raw",
        ),
        (
            NewValue::Owned(Value::String(StringValue::Embedded(b"abc"[..].into()))),
            "embstr",
        ),
    ] {
        db.put(key(b"k"), value, None, 0);
        let entry = db.get(key(b"k")).expect("just put");
        assert_eq!(entry.value().encoding().name(), encoding);
        assert!(entry.allocated() >= entry.key().len() + 8);
        let owned = entry.value().to_owned();
        db.put(key(b"copy"), NewValue::Owned(owned), Some(UnixMillis(7)), 0);
        let copy = db.get(key(b"copy")).expect("just put");
        assert_eq!(copy.value().encoding().name(), encoding);
        assert_eq!(copy.expiry(), Some(UnixMillis(7)));
        assert!(db.set_expiry(key(b"copy"), None));
        assert_eq!(
            db.get(key(b"copy"))
                .expect("still there")
                .value()
                .encoding()
                .name(),
            encoding
        );
    }
    fn is_send<T: Send>() {}
    is_send::<Database>();
    is_send::<super::Retired>();
    is_send::<super::Detached>();
}
