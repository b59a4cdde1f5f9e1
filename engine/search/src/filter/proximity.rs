//! Conditions on positions. Each list has the positions of one clause's words in ascending order.

use super::Proximity;

fn first_from(list: &[u32], from: u32) -> Option<u32> {
    list.get(list.partition_point(|it| *it < from)).copied()
}

impl Proximity {
    /// True if one position of each list can be chosen so that the condition holds.
    pub(super) fn holds(self, lists: &[Vec<u32>]) -> bool {
        let [first, others @ ..] = lists else {
            return true;
        };
        let is_near = |start: u32, end: Option<u32>| {
            end.is_some_and(|end| (end - start).saturating_sub(others.len() as u32) <= self.slop)
        };
        match self.is_ordered {
            true => first.iter().any(|start| {
                is_near(
                    *start,
                    others
                        .iter()
                        .try_fold(*start, |last, list| first_from(list, last.checked_add(1)?)),
                )
            }),
            false => lists.iter().flatten().any(|start| {
                is_near(
                    *start,
                    lists
                        .iter()
                        .try_fold(*start, |end, list| Some(end.max(first_from(list, *start)?))),
                )
            }),
        }
    }
}

/// The root of the squared distances between neighbouring lists, and at least 1.
pub(super) fn spread(lists: &[Vec<u32>]) -> f64 {
    let gap = |one: &[u32], other: &[u32]| {
        one.iter()
            .filter_map(|at| Some(first_from(other, *at)? - at))
            .min()
    };
    let distances = lists.windows(2).filter_map(|pair| {
        gap(&pair[0], &pair[1])
            .into_iter()
            .chain(gap(&pair[1], &pair[0]))
            .min()
    });
    distances
        .map(|it| f64::from(it).powi(2))
        .sum::<f64>()
        .sqrt()
        .floor()
        .max(1.0)
}
