//! Tests of [`Table`] against a model, and of the guarantees of scans and random selection.

use super::member::Member;
use super::segment::moves;
use super::{HashSeed, Table};
use crate::random::Random;
use proptest::prelude::*;
use std::collections::{BTreeSet, HashMap, HashSet};

fn name(number: u64) -> Vec<u8> {
    match number % 7 {
        0 => format!("{number:0>300}").into_bytes(),
        _ => format!("member:{number}").into_bytes(),
    }
}

fn add(table: &mut Table<Member>, bytes: &[u8]) -> bool {
    table.get_or_insert(bytes, || Member::new(bytes)).is_none()
}

fn filled(count: u64) -> Table<Member> {
    let mut table = Table::new(HashSeed(11));
    (0..count).for_each(|number| assert!(add(&mut table, &name(number))));
    table
}

fn contents(table: &Table<Member>) -> BTreeSet<Vec<u8>> {
    let all: Vec<_> = table.iter().map(|item| item.bytes().to_vec()).collect();
    let len = all.len();
    let all: BTreeSet<_> = all.into_iter().collect();
    assert_eq!((all.len(), table.len()), (len, len));
    all
}

/// Number of different items in the model. Miri takes a thousand times as long for each.
const NAMES: u64 = if cfg!(miri) { 100 } else { 3000 };

proptest! {
    #![proptest_config(crate::cases::cases(24))]

    #[test]
    fn table_behaves_like_hashset(seed: u64, rounds in prop::collection::vec((0u64..4, 1..NAMES / 2), 1..12)) {
        let mut table = Table::new(HashSeed(seed));
        let mut model = HashSet::new();
        let mut random = Random::new(seed);
        for (what, times) in rounds {
            for _ in 0..times {
                let bytes = name(random.below(NAMES));
                match what {
                    0 => {
                        let removed = table.remove(&bytes);
                        prop_assert_eq!(removed.is_some(), model.remove(&bytes));
                        prop_assert!(removed.is_none_or(|member: Member| member.bytes() == bytes));
                    }
                    _ => prop_assert_eq!(add(&mut table, &bytes), model.insert(bytes)),
                }
            }
            table.check();
            prop_assert_eq!(table.len(), model.len());
            for number in 0..NAMES {
                prop_assert_eq!(table.contains(&name(number)), model.contains(&name(number)));
            }
            prop_assert_eq!(contents(&table), model.iter().cloned().collect::<BTreeSet<_>>());
        }
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn table_shrinks_when_items_are_removed() {
    let mut table = filled(50_000);
    let full = table.allocated();
    (40..50_000).for_each(|number| drop(table.remove(&name(number))));
    table.check();
    assert!(table.allocated() < full / 500, "{}", table.allocated());
    (0..40).for_each(|number| drop(table.remove(&name(number))));
    assert_eq!(table.allocated(), 0);
}

/// A member of 16 bytes takes an allocation of 24 bytes and 9 to 11 bytes of table.
#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn table_overhead_per_item_is_small() {
    let mut table = Table::new(HashSeed(3));
    for number in 0..100_000 {
        add(&mut table, format!("{number:016}").as_bytes());
    }
    let each = table.allocated() as f64 / 100_000.0;
    assert!((32.0..36.0).contains(&each), "{each}");
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_scan_visits_all_items_that_stay_while_others_change() {
    for (stay, waves, period) in [(3, 40, 1), (300, 2000, 1), (4000, 20_000, 7)] {
        let mut table = filled(stay);
        let (mut found, mut cursor, mut wave) = (HashSet::new(), 0, 0);
        for step in 0.. {
            cursor = table.scan_step(cursor, &mut |item| {
                found.insert(item.bytes().to_vec());
            });
            if cursor == 0 {
                break;
            }
            if step % period != 0 {
                continue;
            }
            // Adds and removes other items in waves, so that the table grows and shrinks during the scan.
            for _ in 0..waves / 10 {
                let other = stay + wave % waves;
                if (wave / waves).is_multiple_of(2) {
                    add(&mut table, &name(other));
                } else {
                    table.remove(&name(other));
                }
                wave += 1;
            }
        }
        (0..stay).for_each(|number| assert!(found.contains(&name(number)), "{number}"));
    }
    assert_eq!(
        filled(10).scan_step(1 << 48, &mut |_| panic!(
            "a cursor after the end visits nothing"
        )),
        0
    );
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_scan_of_an_unchanged_table_visits_each_item_once() {
    let table = filled(20_000);
    let (mut met, mut cursor) = (0, 0);
    loop {
        cursor = table.scan_step(cursor, &mut |_| met += 1);
        if cursor == 0 {
            break;
        }
    }
    assert_eq!(met, 20_000);
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn random_selection_is_uniform_after_many_removals() {
    let mut random = Random::new(5);
    assert!(
        Table::<Member>::new(HashSeed(1))
            .random(&mut random)
            .is_none()
    );
    for (before, left) in [(5, 5), (20_000, 10), (20_000, 800)] {
        let mut table = filled(before);
        (left..before).for_each(|number| drop(table.remove(&name(number))));
        let mut counts: HashMap<Vec<u8>, u32> = HashMap::new();
        for _ in 0..left * 100 {
            let item = table.random(&mut random).expect("there are items");
            *counts.entry(item.bytes().to_vec()).or_default() += 1;
        }
        assert_eq!(counts.len(), left as usize);
        let (least, most) = (counts.values().min(), counts.values().max());
        assert!(least > Some(&50) && most < Some(&170), "{least:?} {most:?}");
    }
}

#[test]
fn copies_are_independent() {
    for count in [0, 5, 100, if cfg!(miri) { 600 } else { 5000 }] {
        let mut table = filled(count);
        let mut copy = table.clone();
        copy.check();
        assert_eq!(contents(&copy), contents(&table));
        (0..count).for_each(|number| assert!(copy.contains(&name(number))));
        add(&mut copy, b"more");
        (0..count / 2).for_each(|number| drop(table.remove(&name(number))));
        assert_eq!(copy.len(), count as usize + 1);
        (0..count).for_each(|number| assert!(copy.remove(&name(number)).is_some()));
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn with_capacity_avoids_rehashing() {
    for count in [0, 1, 100, 500, 501, 900, 20_000] {
        let mut table = Table::with_capacity(count, HashSeed(11));
        table.check();
        moves::take();
        for number in 0..count as u64 {
            table.insert(&name(number), Member::new(&name(number)));
        }
        assert!(moves::take() as usize <= count / 2, "{count}");
        table.check();
        assert_eq!(contents(&table), contents(&filled(count as u64)));
        (0..count as u64).for_each(|number| assert!(table.remove(&name(number)).is_some()));
        table.check();
        assert_eq!(table.allocated(), 0);
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn release_frees_items_in_batches() {
    let mut table = filled(10_000);
    let mut slices = 1;
    while !table.release_some(600) {
        slices += 1;
    }
    assert!((8..=17).contains(&slices), "{slices}");
    assert!(table.is_empty());
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_scan_of_any_step_size_meets_each_item_once() {
    for (len, count) in [7, 60, 480, 3000]
        .into_iter()
        .flat_map(|len| [1, 20, 100, 600, u64::MAX].map(|count| (len, count)))
    {
        let (table, mut met, mut cursor) = (filled(len), HashSet::new(), 0);
        loop {
            cursor = table.scan(cursor, count, |item| {
                assert!(met.insert(item.bytes().to_vec()))
            });
            if cursor == 0 {
                break;
            }
        }
        assert_eq!(met.len(), table.len());
    }
}

/// The items of one page of a scan share a prefix of their hashes.
#[test]
#[cfg_attr(miri, ignore = "needs many items")]
fn items_with_similar_hashes_are_drawn_equally_often() {
    const ITEMS: usize = 700;
    const DRAWS: usize = 25;
    let mut table = Table::new(HashSeed(11));
    let names = (0u64..).map(u64::to_le_bytes);
    let similar =
        names.filter(|name| super::hash::Probe::new(name, HashSeed(11)).hash() >> 56 == 0);
    similar
        .take(ITEMS)
        .for_each(|name| assert!(add(&mut table, &name)));
    let mut random = Random::new(1);
    let mut counts = HashMap::<_, usize>::new();
    for _ in 0..ITEMS * DRAWS {
        *counts
            .entry(table.random(&mut random).unwrap().bytes())
            .or_default() += 1;
    }
    assert_eq!(counts.len(), ITEMS);
    assert!(counts.values().all(|count| *count < 3 * DRAWS));
}
