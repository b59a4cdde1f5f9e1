use super::{ColdSort, OrderedMap, OrderedSet};
use crate::random::Random;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// Number of different keys: enough for a dozen chunks.
const KEYS: u64 = 700;

fn bound(random: &mut Random, key: u64) -> Bound<u64> {
    [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][random.below(3) as usize]
}

#[test]
fn a_map_answers_like_a_b_tree() {
    let mut random = Random::new(1);
    let mut map = OrderedMap::<u64, u64>::new();
    let mut model = BTreeMap::new();
    for step in 0..20_000 {
        let key = random.below(KEYS);
        // The map fills and empties several times, so chunks are split and removed.
        let grows = step / 2_000 % 2 == 0;
        match random.below(500) {
            0 => {
                map.retain(|other, _| other.abs_diff(key) > 80 && !other.is_multiple_of(7));
                model.retain(|other: &u64, _| other.abs_diff(key) > 80 && !other.is_multiple_of(7));
            }
            1..200 if grows => assert_eq!(map.insert(key, step), model.insert(key, step)),
            1..200 => assert_eq!(map.pop_first(), model.pop_first()),
            200..300 => assert_eq!(
                map.entry(key).or_insert(step),
                model.entry(key).or_insert(step)
            ),
            300..400 => assert_eq!(map.remove(&key), model.remove(&key)),
            _ => assert_eq!(map.get_mut(&key), model.get_mut(&key)),
        }
        assert_eq!(map.len(), model.len());
        let end = key + 1 + random.below(100);
        let range = (bound(&mut random, key), bound(&mut random, end));
        assert!(map.range(range).eq(model.range(range)), "{range:?}");
        assert!(
            map.range(range).rev().eq(model.range(range).rev()),
            "{range:?}"
        );
        assert_eq!(map.range(range).len(), model.range(range).count());
        if step % 100 == 0 {
            assert!(map.iter_mut().eq(&mut model));
            assert!(map.clone().into_iter().eq(model.clone()));
            assert_eq!(map, OrderedMap::from_iter(model.clone()));
        }
    }
}

#[test]
fn a_set_answers_like_a_b_tree() {
    let mut random = Random::new(2);
    let mut set = OrderedSet::new();
    let mut model = BTreeSet::new();
    for _ in 0..2_000 {
        let item = random.below(KEYS);
        assert_eq!(set.contains(&item), model.contains(&item));
        match random.below(3) {
            0 => assert_eq!(set.remove(&item), model.remove(&item)),
            _ => assert_eq!(set.insert(item), model.insert(item)),
        }
        assert_eq!(set.first(), model.first());
    }
    assert!(set.into_iter().eq(model));
}

#[test]
fn a_cold_sort_keeps_the_order_of_equal_items() {
    let mut random = Random::new(3);
    for count in 0..200 {
        let mut items = Vec::from_iter((0..count).map(|_| random.below(1_000)));
        let mut expected = items.clone();
        items.cold_sort_by_key(|item| item % 10);
        expected.sort_by_key(|item| item % 10);
        assert_eq!(items, expected);
    }
}
