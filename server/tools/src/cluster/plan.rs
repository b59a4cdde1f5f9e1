//! The choice of the slots to move: as few as possible, in long ranges.

use cluster::slots::{Slot, SlotSet};
use data::ordered::ColdSort;
use std::cmp::Reverse;

/// Slots to move between two primaries, which are named by their index.
#[derive(Debug)]
pub(super) struct Move {
    pub(super) source: usize,
    pub(super) target: usize,
    pub(super) slots: SlotSet,
}

/// Numbers of slots that differ by one at most.
pub(super) fn even_shares(owned: &[SlotSet]) -> Vec<usize> {
    let total: usize = owned.iter().map(SlotSet::len).sum();
    let mut shares = vec![total / owned.len(); owned.len()];
    let mut richest: Vec<usize> = (0..owned.len()).collect();
    richest.cold_sort_by_key(|at| Reverse(owned[*at].len()));
    richest[..total % owned.len()]
        .iter()
        .for_each(|at| shares[*at] += 1);
    shares
}

/// Numbers of slots after each one of `drained` has gone to the primary with the fewest. An empty
/// primary may be about to leave, too. None if no primary takes them.
pub(super) fn shares_without(
    owned: &[SlotSet],
    drained: usize,
    uses_empty: bool,
) -> Option<Vec<usize>> {
    let mut shares: Vec<usize> = owned.iter().map(SlotSet::len).collect();
    for _ in 0..std::mem::take(&mut shares[drained]) {
        let takers =
            (0..shares.len()).filter(|at| *at != drained && (uses_empty || shares[*at] > 0));
        let poorest = takers.min_by_key(|at| shares[*at])?;
        shares[poorest] += 1;
    }
    Some(shares)
}

/// The moves that lead to `shares`, each of at most `most` slots.
pub(super) fn moves(owned: &[SlotSet], shares: &[usize], most: usize) -> Vec<Move> {
    let lacking = |(slots, share): (&SlotSet, &usize)| share.saturating_sub(slots.len());
    let mut lacks: Vec<usize> = owned.iter().zip(shares).map(lacking).collect();
    let mut moves = Vec::new();
    for (source, slots) in owned.iter().enumerate() {
        let mut spare = slots
            .iter()
            .take(slots.len().saturating_sub(shares[source]));
        for (target, lack) in lacks.iter_mut().enumerate() {
            let given: Vec<Slot> = spare.by_ref().take(*lack).collect();
            *lack -= given.len();
            moves.extend(given.chunks(most).map(|part| Move {
                source,
                target,
                slots: part.iter().copied().collect(),
            }));
        }
    }
    moves
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::random::Random;

    fn after(owned: &[SlotSet], shares: &[usize]) -> Vec<SlotSet> {
        let mut after = owned.to_vec();
        for Move {
            source,
            target,
            slots,
        } in moves(owned, shares, 1000)
        {
            assert!(
                slots.is_subset(&after[source].intersection(&owned[source])) && slots.len() <= 1000
            );
            after[source] = after[source].difference(&slots);
            after[target] = after[target].union(&slots);
        }
        after
    }

    #[test]
    fn plans_reach_their_aim_and_move_no_slot_needlessly() {
        let mut random = Random::new(1);
        for count in 2..12 {
            let mut owned = vec![SlotSet::default(); count];
            for slot in SlotSet::all().iter() {
                let limit = 1 + random.below(count as u64 - 1);
                owned[random.below(limit) as usize].insert(slot);
            }
            let even = after(&owned, &even_shares(&owned));
            assert!(even.iter().all(|it| it.len() - 16384 / count <= 1));
            assert!(moves(&even, &even_shares(&even), 1).is_empty());
            let drained = after(&owned, &shares_without(&owned, 0, true).unwrap());
            assert!(!drained[count - 1].is_empty());
            assert_eq!(
                shares_without(&owned, 0, false).map(|it| it[count - 1]),
                (count > 2).then_some(0)
            );
            assert!(drained[0].is_empty());
            assert!((1..count).all(|at| owned[at].is_subset(&drained[at])));
        }
    }
}
