//! Intersection, union and difference of sets. The results borrow their members from the sets.

use super::Set;
use crate::packed::element::Element;
use crate::packed::listpack::searches_to_prepare;
use crate::value::collection::Collection;
use foldhash::{HashSet, HashSetExt};

/// Returns the members that all sets contain. Iterates over the smallest set and looks each member up in the others,
/// smaller sets first, because they reject most members. Without sets the result is empty.
pub fn intersection<'a>(mut sets: Vec<&'a Set>) -> impl Iterator<Item = Element<'a>> {
    sets.sort_by_key(|set| set.len());
    let smallest = sets.first().copied();
    sets.retain(|set| smallest.is_some_and(|smallest| !std::ptr::eq(smallest, *set)));
    let searches = searches_to_prepare(smallest.map_or(0, Set::len), sets.len());
    let mut others = Vec::from_iter(sets.into_iter().map(|set| set.lookup(searches)));
    smallest
        .into_iter()
        .flat_map(Set::iter)
        .filter(move |member| others.iter_mut().all(|contains| contains(*member)))
}

/// Returns the members that at least one set contains. They are in increasing order if all sets are intsets, else in
/// order of their first occurrence.
pub fn union<'a>(sets: &[&'a Set]) -> Vec<Element<'a>> {
    if let [only] = sets {
        return only.iter().collect();
    }
    if sets.iter().all(|set| set.is_intset()) {
        return union_of_integers(sets);
    }
    // The sets may overlap, so their sum can be far more than the result.
    let lens = sets.iter().map(|set| set.len());
    let largest = lens.clone().max().unwrap_or(0);
    let mut seen = HashSet::with_capacity(lens.sum::<usize>().min((2 * largest).max(1 << 14)));
    sets.iter()
        .flat_map(|set| set.iter())
        .filter(|member| seen.insert(member.normalized()))
        .collect()
}

fn union_of_integers<'a>(sets: &[&'a Set]) -> Vec<Element<'a>> {
    let all = sets.iter().flat_map(|set| set.iter());
    let mut numbers: Vec<i64> = all.filter_map(|member| member.as_int()).collect();
    numbers.sort_unstable();
    numbers.dedup();
    numbers.into_iter().map(Element::Int).collect()
}

/// Returns the members of `first` that none of `others` contains. Estimates which of two algorithms is cheaper.
pub fn difference<'a>(first: &'a Set, others: &[&Set]) -> Vec<Element<'a>> {
    if others.iter().any(|other| std::ptr::eq(*other, first)) {
        return Vec::new();
    }
    let asking = first.len() * (others.len() + 1) / 2;
    let walking = first.len() + others.iter().map(|other| other.len()).sum::<usize>();
    if asking <= walking {
        ask_others(first, others)
    } else {
        walk_over_others(first, others)
    }
}

/// Looks each member up in the other sets, larger sets first, because they are most likely to contain it.
fn ask_others<'a>(first: &'a Set, others: &[&Set]) -> Vec<Element<'a>> {
    let mut others = others.to_vec();
    others.sort_by_key(|other| std::cmp::Reverse(other.len()));
    let searches = searches_to_prepare(first.len(), others.len());
    let mut others = Vec::from_iter(others.into_iter().map(|set| set.lookup(searches)));
    first
        .iter()
        .filter(|member| !others.iter_mut().any(|contains| contains(*member)))
        .collect()
}

/// Copies all members to a hash set and removes those of each other set, until nothing is left.
fn walk_over_others<'a>(first: &'a Set, others: &[&Set]) -> Vec<Element<'a>> {
    let mut left: HashSet<Element<'_>> = first.iter().map(Element::normalized).collect();
    for other in others {
        if left.is_empty() {
            return Vec::new();
        }
        for member in other.iter() {
            left.remove(&member.normalized());
        }
    }
    first
        .iter()
        .filter(|member| left.contains(&member.normalized()))
        .collect()
}
