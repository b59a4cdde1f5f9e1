//! Conditions on positions. The operands of an intersection are added one by one, each in linear time. So the memory
//! follows the length of the document, however many operands there are.

use super::Proximity;

/// The work for each position or stretch of an operand.
const MERGE_WORK: usize = 4;

/// The shortest part of a document from `start` on that has a word of each operand so far.
#[derive(Clone, Copy)]
struct Stretch {
    start: u32,
    end: u32,
}

#[derive(Default)]
pub(super) struct Positions {
    /// The number of the operand that is being read.
    pub operand: usize,
    /// The positions of its words in ascending order.
    pub list: Vec<u32>,
    /// Number of the operands that the stretches cover.
    covered: u32,
    /// Their starts and their ends ascend.
    stretches: Vec<Stretch>,
    /// The buffer for the next stretches.
    widened: Vec<Stretch>,
    /// The last list whose distance was added.
    previous: Vec<u32>,
    /// Sum of the squared distances.
    squares: f64,
}

impl Stretch {
    /// Number of its words besides those of this many operands.
    fn slop(self, operands: u32) -> u32 {
        self.end
            .saturating_sub(self.start)
            .saturating_sub(operands - 1)
    }
}

/// Drops the positions up to `last`.
fn pass(list: &mut &[u32], last: u32) {
    while let [first, others @ ..] = list
        && *first <= last
    {
        *list = others;
    }
}

impl Positions {
    /// Lets the stretches cover a word of the list. Returns the work.
    pub(super) fn widen_stretches(&mut self, proximity: Proximity) -> usize {
        let mut list = &self.list[..];
        let work = MERGE_WORK * (list.len() + self.stretches.len());
        self.covered += 1;
        if self.covered == 1 {
            self.stretches
                .extend(list.iter().map(|&start| Stretch { start, end: start }));
        } else if proximity.is_ordered {
            self.stretches.retain_mut(|stretch| {
                pass(&mut list, stretch.end);
                list.first().is_some_and(|next| {
                    stretch.end = *next;
                    stretch.slop(self.covered) <= proximity.slop
                })
            });
        } else {
            let mut stretches = &self.stretches[..];
            while let [stretch, later @ ..] = stretches
                && let [position, ..] = *list
            {
                let start = stretch.start.min(position);
                self.widened.push(Stretch {
                    start,
                    end: stretch.end.max(position),
                });
                pass(&mut list, start);
                if stretch.start == start {
                    stretches = later;
                }
            }
            std::mem::swap(&mut self.stretches, &mut self.widened);
            self.widened.clear();
        }
        work
    }

    /// True if no further operand can change the verdict.
    pub(super) fn has_failed(&self) -> bool {
        self.covered > 0 && self.stretches.is_empty()
    }

    /// True if one position of each list can be chosen so that the condition holds.
    pub(super) fn take_verdict(&mut self, proximity: Proximity) -> bool {
        let covered = std::mem::take(&mut self.covered);
        self.operand = 0;
        covered == 0
            || self
                .stretches
                .drain(..)
                .any(|stretch| stretch.slop(covered) <= proximity.slop)
    }

    /// Adds the distance between the list and the previous one. Returns the work.
    pub(super) fn add_distance(&mut self) -> usize {
        let mut one = &self.previous[..];
        let mut other = &self.list[..];
        let mut distance = if one.is_empty() { 0 } else { u32::MAX };
        while let [first, ..] = *one
            && let [second, ..] = *other
        {
            distance = distance.min(first.abs_diff(second));
            if first < second {
                one = &one[1..];
            } else {
                other = &other[1..];
            }
        }
        self.squares += f64::from(distance).powi(2);
        std::mem::swap(&mut self.previous, &mut self.list);
        MERGE_WORK * (self.previous.len() + self.list.len())
    }

    /// The root of the squared distances between neighbouring lists, and at least 1.
    pub(super) fn take_spread(&mut self) -> f64 {
        self.operand = 0;
        self.previous.clear();
        std::mem::take(&mut self.squares).sqrt().floor().max(1.0)
    }
}

#[cfg(test)]
mod tests {
    use data::random::Random;

    use super::*;

    fn any_choice_holds(lists: &[Vec<u32>], chosen: &[u32], proximity: Proximity) -> bool {
        if let [list, others @ ..] = lists {
            return list
                .iter()
                .any(|next| any_choice_holds(others, &[chosen, &[*next]].concat(), proximity));
        }
        let width = chosen.iter().max().unwrap() - chosen.iter().min().unwrap();
        width < proximity.slop + chosen.len() as u32
            && (!proximity.is_ordered || chosen.is_sorted_by(|one, next| one < next))
    }

    #[test]
    fn verdicts_are_those_of_trying_all_choices() {
        let mut random = Random::new(1);
        let mut positions = Positions::default();
        for round in 0..5000 {
            let proximity = Proximity {
                slop: random.below(5) as u32,
                is_ordered: round % 2 == 0,
            };
            let mut lists = vec![Vec::new(); 1 + round % 5];
            for list in &mut lists {
                list.extend((0..=random.below(4)).map(|_| random.below(16) as u32));
                list.sort_unstable();
                positions.list.clone_from(list);
                positions.widen_stretches(proximity);
            }
            assert_eq!(
                positions.take_verdict(proximity),
                any_choice_holds(&lists, &[], proximity),
                "{lists:?}"
            );
        }
    }
}
