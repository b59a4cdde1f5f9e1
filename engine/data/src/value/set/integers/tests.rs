//! Seeded tests of blocks and trees against a model.

use super::{Block, Finder, Tree};
use crate::random::Random;
use crate::table::size_class::size_class;
use std::collections::BTreeSet;

/// Number of the kinds of integers that [`draw`] knows.
pub(in crate::value::set) const KINDS: u64 = 11;

/// Returns an integer of a kind that suits or defeats the code. Some kinds rise or fall with `step`.
pub(in crate::value::set) fn draw(kind: u64, step: usize, random: &mut Random) -> i64 {
    let (step, bits) = (step as i64, random.next_u64() as i64);
    let mut below = |bound| random.below(bound) as i64;
    match kind {
        0 => below(50_000_000),
        1 => below(6000) - 3000,
        2 => bits,
        3 => step * 3,
        4 => -step * 1000,
        // Snowflake ids: milliseconds, a machine, and a counter that is mostly 0.
        5 => (400_000_000_000 + step * 977) << 22 | below(4) << 12,
        6 => 10_i64.pow(18) + below(20_000),
        7 => [i64::MIN + below(3000), i64::MAX - below(3000)][bits as usize % 2],
        8 if below(100) == 0 => bits,
        8 => below(6000),
        9 => below(20_000) << 32,
        _ => bits >> below(64),
    }
}

/// Returns the first, the last or another member of the model.
fn member_of(model: &BTreeSet<i64>, near: i64, random: &mut Random) -> Option<i64> {
    match random.below(8) {
        0 => model.first().copied(),
        1 => model.last().copied(),
        _ => model.range(near..).next().or(model.first()).copied(),
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_block_behaves_like_a_btreeset() {
    for seed in 0..KINDS * 3 {
        let mut random = Random::new(seed);
        let (mut block, mut model) = (Block::of(&[]), BTreeSet::new());
        let max_len = [5, 90, Block::MAX_LEN][(seed / KINDS) as usize];
        for step in 0..4000 {
            let number = draw(seed % KINDS, step, &mut random);
            let index = model.range(..number).count();
            let expected = if model.contains(&number) {
                Ok(index)
            } else {
                Err(index)
            };
            assert_eq!(block.search(number), expected, "seed {seed}");
            let insertions_of_ten = if step < 2200 { 8 } else { 2 };
            if model.len() < max_len && random.below(10) < insertions_of_ten {
                assert_eq!(block.insert(number), model.insert(number));
            } else {
                assert_eq!(block.remove(number), model.remove(&number));
                if let Some(member) = member_of(&model, number, &mut random) {
                    assert!(block.remove(member) && model.remove(&member));
                }
            }
            if model.len() < 100 || step % 16 == 0 {
                assert!(block.iter().eq(model.iter().copied()), "seed {seed}");
                assert_eq!(block.get(index), model.iter().nth(index).copied());
            }
        }
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_grown_block_is_as_small_as_a_built_one_and_no_larger_than_an_intset() {
    for seed in 0..KINDS * 20 {
        let (mut random, mut block) = (Random::new(seed), Block::of(&[]));
        for step in 0..if seed < KINDS { 512 } else { 12 } {
            block.insert(draw(seed % KINDS, step, &mut random));
            let built = Block::of(&Vec::from_iter(block.iter()));
            assert!(block.allocated() <= built.allocated(), "seed {seed}");
            let intset = size_class(8 + block.len() * block.intset_width() as usize);
            assert!(built.allocated() <= intset, "seed {seed}");
        }
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_tree_behaves_like_a_btreeset() {
    for kind in 0..KINDS {
        let mut random = Random::new(kind);
        let (mut tree, mut model) = (Tree::default(), BTreeSet::new());
        for step in 0.. {
            let key = draw(kind, step % 8000, &mut random);
            assert_eq!(tree.contains(key), model.contains(&key), "kind {kind}");
            if random.below(10) < if step < 8000 { 9 } else { 2 } {
                assert_eq!(tree.insert(key), model.insert(key));
            } else if let Some(member) = member_of(&model, key, &mut random) {
                assert!(tree.remove(member) && model.remove(&member) && !tree.remove(member));
            } else if step >= 8000 {
                break;
            }
            if step % 500 == 0 {
                tree.check();
                assert!(tree.iter().eq(model.iter().copied()), "kind {kind}");
                let later = model.range(key >> 32 << 32..).copied();
                assert!(tree.iter_from((key >> 32) as i32).eq(later));
                Tree::of(&Vec::from_iter(tree.iter())).check();
            }
        }
        assert_eq!((tree.len(), tree.allocated()), (0, 0));
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn keys_of_full_and_of_sparse_leaves_are_equally_likely() {
    let mut tree = Tree::of(&Vec::from_iter((0..4000).map(|key| key * 2)));
    for key in 0..2000 {
        if key % 5 < 3 {
            tree.remove(key * 2);
        }
        if key % 4 == 0 {
            tree.insert(4001 + key * 2);
        }
    }
    let (mut random, mut counts) = (Random::new(1), vec![0; 8000]);
    for _ in 0..tree.len() * 50 {
        counts[tree.random(&mut random).expect("it has keys") as usize] += 1;
    }
    let counts = Vec::from_iter(tree.iter().map(|key| counts[key as usize]));
    assert!(counts.iter().all(|count| (20..90).contains(count)));
    for some in counts.as_chunks::<100>().0 {
        assert!((4700..5300).contains(&some.iter().sum::<i32>()));
    }
}

#[test]
#[cfg_attr(miri, ignore = "takes Miri minutes")]
fn a_finder_answers_keys_in_any_order() {
    for kind in 0..KINDS {
        let mut random = Random::new(kind);
        let model: BTreeSet<i64> = (0..2000)
            .map(|step| draw(kind, step, &mut random))
            .collect();
        let keys = Vec::from_iter(model.iter().copied());
        let tree = Tree::of(&keys);
        for stride in [1, 7, 150] {
            let mut finder = Finder::new(&tree, usize::MAX).expect("the searches are many");
            let near = |key: &i64| [key.saturating_sub(1), *key, *key, key.saturating_add(1)];
            let rising = keys.iter().step_by(stride).flat_map(near);
            for key in rising
                .chain([i64::MAX, i64::MIN])
                .chain(keys.iter().copied())
            {
                assert_eq!(finder.contains(key), model.contains(&key), "kind {kind}");
            }
        }
    }
}
