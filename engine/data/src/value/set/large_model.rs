//! Seeded tests of large sets with integers against a model: changes, scans, point-in-time reads and memory.

use super::integers::tests::{KINDS, draw};
use super::{Form, Set, difference, intersection, union};
use crate::defrag::{Mover, Pages};
use crate::limits::Limits;
use crate::packed::element::Element;
use crate::random::Random;
use crate::table::HashSeed;
use crate::value::Encoding;
use crate::value::collection::Collection;
use std::collections::BTreeSet;

type Texts = BTreeSet<Vec<u8>>;

const SEED: HashSeed = HashSeed(9);

fn text_of(number: i64) -> Vec<u8> {
    number.to_string().into_bytes()
}

fn of<'a>(members: impl ExactSizeIterator<Item = &'a Vec<u8>>) -> Set {
    let (mut set, count) = (Set::default(), members.len());
    set.add_all(members, count, &Limits::default(), SEED);
    set
}

fn texts(set: &Set) -> Texts {
    let all: Texts = set.iter().map(|member| member.to_vec()).collect();
    assert_eq!(all.len(), set.len());
    all
}

/// A set, its model, and the source of their changes.
struct Both {
    set: Set,
    model: Texts,
    random: Random,
    kind: u64,
    /// Percentage of the new members that only resemble integers.
    text_share: u64,
    steps: usize,
}

impl Both {
    fn new(kind: u64, text_share: u64, len: usize) -> Both {
        let mut both = Both {
            set: Set::default(),
            model: Texts::new(),
            random: Random::new(kind),
            kind,
            text_share,
            steps: 0,
        };
        both.add(len);
        both
    }

    fn member(&mut self) -> Vec<u8> {
        self.steps += 1;
        let number = draw(self.kind, self.steps, &mut self.random);
        if self.random.below(100) < self.text_share {
            let prefix = ["0", "-0", "+"][self.steps % 3];
            return format!("{prefix}{number}").into_bytes();
        }
        text_of(number)
    }

    fn add(&mut self, count: usize) {
        let members = Vec::from_iter((0..count).map(|_| self.member()));
        let added = self.set.add_all(&members, count, &Limits::default(), SEED);
        let before = self.model.len();
        self.model.extend(members);
        assert_eq!(added, self.model.len() - before);
    }

    /// Adds or removes some members, and returns those that it has removed, even if they have come back.
    fn change(&mut self) -> Vec<Vec<u8>> {
        let count = 1 + self.random.below(30) as usize;
        if self.random.below(2) == 0 {
            self.add(count);
            return Vec::new();
        }
        let popped = Vec::from_iter((0..count).map_while(|_| self.set.pop(&mut self.random)));
        for member in &popped {
            assert!(self.model.contains(member) && !self.set.contains(member));
            if self.random.below(4) == 0 {
                assert!(self.set.add(member, &Limits::default(), SEED));
            } else {
                self.model.remove(member);
            }
        }
        popped
    }
}

/// Each kind of integers in a set of only integers, of both kinds of members, and of only texts. The members that are added later
/// are of the other kind, too.
fn changing_sets() -> impl Iterator<Item = Both> {
    (0..KINDS * 3).map(|seed| {
        let mut both = Both::new(seed % KINDS, seed / KINDS * 50, 2000);
        both.text_share = 30;
        both
    })
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_scan_visits_the_members_that_stay_while_the_set_changes_or_is_replaced() {
    for mut both in changing_sets() {
        let (mut missing, mut cursor) = (both.model.clone(), 0);
        for step in 0.. {
            let mut visited = 0;
            cursor = both.set.scan(cursor, 20, &mut |member| {
                assert!(both.model.contains(&member.to_vec()));
                missing.remove(&member.to_vec());
                visited += 1;
            });
            assert!(visited < 80 && cursor >> 48 == 0 && cursor.trailing_zeros() >= 16);
            if cursor == 0 {
                break;
            }
            for member in both.change() {
                missing.remove(&member);
            }
            if step == 30 {
                both.set = of(both.model.iter());
            }
        }
        assert!(missing.is_empty(), "kind {}", both.kind);
        assert_eq!(texts(&both.set), both.model);
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_scan_of_an_unchanged_set_repeats_no_member() {
    for both in changing_sets() {
        let (mut missing, mut cursor) = (both.model, 0);
        loop {
            let visit = &mut |member: Element<'_>| assert!(missing.remove(&member.to_vec()));
            cursor = both.set.scan(cursor, 7, visit);
            if cursor == 0 {
                break;
            }
        }
        assert!(missing.is_empty());
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_point_in_time_read_gets_each_former_member_once() {
    for mut both in changing_sets() {
        let mut missing = both.model.clone();
        both.set
            .past_reads_mut()
            .expect("it is large")
            .begin_past_read();
        for step in 0.. {
            let past = both.set.past_reads_mut().expect("it is large");
            past.begin_past_read();
            assert_eq!(past.past_read_left(), Some(missing.len()));
            for _ in 0..if step < 15 { 10 } else { 1 } {
                both.change();
            }
            if step == 2 {
                both.add(1500);
            }
            if !both
                .set
                .read_past(&mut |member| assert!(missing.remove(&member.to_vec())))
            {
                break;
            }
        }
        let past = both.set.past_reads().expect("it is large");
        assert_eq!((past.past_read_left(), past.past_bytes()), (None, 0));
        assert!(missing.is_empty());
        assert_eq!(texts(&both.set), both.model);
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn an_intset_above_one_block_stays_in_order_and_keeps_its_width() {
    let limits = Limits {
        set_max_intset_entries: 3000,
        ..Limits::default()
    };
    for kind in 0..KINDS {
        let (mut set, mut model) = (Set::default(), BTreeSet::new());
        let mut random = Random::new(kind);
        assert!(set.add(b"777777777777", &limits, SEED));
        while model.len() < 2999 {
            let number = draw(kind, model.len(), &mut random);
            assert_eq!(
                set.add(&text_of(number), &limits, SEED),
                model.insert(number)
            );
        }
        assert!(set.remove(b"777777777777"));
        let numbers = set.iter().filter_map(|member| member.as_int());
        assert!(numbers.eq(model.iter().copied()));
        let bytes = set.to_intset().expect("the limit allows it");
        assert_eq!(bytes.len(), 8 + 8 * model.len());
        let loaded = Set::from_intset(&bytes, &limits).expect("it is valid");
        assert_eq!(loaded.to_intset(), Some(bytes));
        set.add_all(["777777777", "777777778"], 2, &limits, SEED);
        assert_eq!((set.encoding(), set.len()), (Encoding::Hashtable, 3001));
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn integers_take_few_bytes_however_they_were_added() {
    let limits = Limits::default();
    for (kind, max_bytes) in [(0, 2.3), (2, 8.0), (3, 0.7), (5, 5.5), (6, 0.8), (9, 5.5)] {
        let (mut set, mut random) = (Set::default(), Random::new(kind));
        for step in 0..10_000 {
            set.add(&text_of(draw(kind, step, &mut random)), &limits, SEED);
        }
        let grown = set.allocated() as f64 / set.len() as f64;
        let loaded = of(texts(&set).iter()).allocated() as f64 / set.len() as f64;
        assert!(grown.max(loaded) < max_bytes, "{kind}: {grown} {loaded}");
        assert!(
            (0.9..1.1).contains(&(grown / loaded)),
            "{kind}: {grown} {loaded}"
        );
        let before = set.allocated();
        set.add(b"text", &limits, SEED);
        assert!(set.allocated() < before + 200);
        set.remove(b"text");
        assert_eq!(set.allocated(), before);
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_mixed_set_is_defragmented_and_freed_in_steps() {
    struct AllSparse;
    impl Pages for AllSparse {
        unsafe fn is_sparse(&mut self, _: *const u8) -> bool {
            true
        }
    }
    let Both { mut set, model, .. } = Both::new(0, 1, 20_000);
    let Form::Mixed(mixed) = &set.form else {
        panic!("it has integers");
    };
    let text_count = (set.len() - mixed.integers.len()) as u64;
    let (mut pages, before) = (AllSparse, set.allocated());
    let mut mover = Mover::new(&mut pages);
    let mut cursor = set.defrag(0, &mut mover);
    while cursor != 0 {
        cursor = set.defrag(cursor, &mut mover);
    }
    assert!(mover.blocks.hits > text_count + 100);
    assert_eq!((texts(&set), set.allocated()), (model, before));
    let mut slices = 1;
    while !set.release_some(1000) {
        slices += 1;
    }
    assert!(slices > 5, "{slices}");
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn large_sets_are_combined_and_stored() {
    for kind in 0..KINDS {
        let (first, mut second) = (Both::new(kind, 10, 1500), Both::new(kind, 10, 1500));
        (0..60).for_each(|_| drop(second.change()));
        let sets = [&first.set, &second.set];
        let stored = |members: Vec<Element<'_>>| {
            let members = members.into_iter().collect();
            texts(&Set::of_result(&members, true, &Limits::default(), SEED))
        };
        let common = intersection(sets.to_vec()).collect();
        assert_eq!(stored(common), &first.model & &second.model);
        assert_eq!(stored(union(&sets)), &first.model | &second.model);
        let only_first = difference(sets[0], &sets[1..]);
        assert_eq!(stored(only_first), &first.model - &second.model);
    }
}
