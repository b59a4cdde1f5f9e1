//! Random selection and removal of members.

use super::packed_members::PackedMembers;
use super::{Form, Set};
use crate::limits::Limits;
use crate::packed::element::Element;
use crate::packed::intset::Width;
use crate::packed::listpack::Listpack;
use crate::random::Random;
use crate::table::HashSeed;
use crate::value::collection::Collection;
use foldhash::{HashSet, HashSetExt};

/// Selects from a list of all members if more than every third one is requested. Drawing until enough members differ
/// would take longer.
const DENSE: usize = 3;
/// Drawing an integer from a block takes about as long as decoding this many.
const DECODED_PER_DRAW: usize = 4;
/// When fewer than one in this many members stays, `pop_many` selects the members that stay instead of those to remove.
const FEW_STAY: usize = 5;

impl Set {
    /// Returns a random member. All members are equally likely.
    pub fn random(&self, random: &mut Random) -> Option<Element<'_>> {
        let mut index = || random.below(self.len().max(1) as u64) as usize;
        match &self.form {
            Form::Empty => None,
            Form::Intset(block) => block.get(index()).map(Element::Int),
            Form::LongIntset(long) => long.numbers.random(random).map(Element::Int),
            Form::Listpack(pack) => pack.seek(index()).map(|cursor| pack.get(cursor)),
            Form::Table(table) => table
                .random(random)
                .map(|member| Element::Bytes(member.bytes())),
            Form::Mixed(mixed) => mixed.random(random),
        }
    }

    /// Returns `count` distinct random members in no particular order, or all members if there are fewer.
    pub fn sample(&self, count: usize, random: &mut Random) -> Vec<Element<'_>> {
        // Drawing from a listpack passes half of it, and drawing an integer takes as long as decoding several.
        let dense = if self.is_intset() {
            DENSE * DECODED_PER_DRAW
        } else {
            DENSE
        };
        if count.saturating_mul(dense) < self.len() && self.listpack().is_none() {
            let mut seen = HashSet::with_capacity(count);
            let mut chosen = Vec::with_capacity(count);
            while chosen.len() < count
                && let Some(member) = self.random(random)
            {
                // A text is known by its address, which spares reading it.
                let identity = match member {
                    Element::Int(number) => (true, number as usize),
                    Element::Bytes(text) => (false, text.as_ptr().addr()),
                };
                if seen.insert(identity) {
                    chosen.push(member);
                }
            }
            return chosen;
        }
        let mut all = self.listed();
        shuffle_front(&mut all, count, random);
        all.truncate(count);
        all
    }

    /// All members. The form is examined once, and not for each of them.
    fn listed(&self) -> Vec<Element<'_>> {
        let mut all = Vec::with_capacity(self.len());
        match self.listpack() {
            Some(pack) => all.extend(pack),
            None => all.extend(self.iter()),
        }
        all
    }

    /// Visits `count` random members. The same member can occur several times.
    pub fn sample_with_repeats(
        &self,
        count: usize,
        random: &mut Random,
        visit: &mut dyn FnMut(Element<'_>),
    ) {
        let lists_all = match &self.form {
            Form::Listpack(_) => count > 1,
            Form::Intset(block) => {
                (1..count.saturating_mul(DECODED_PER_DRAW)).contains(&block.len())
            }
            _ => false,
        };
        if lists_all {
            let all = self.listed();
            (0..count).for_each(|_| visit(all[random.below(all.len() as u64) as usize]));
            return;
        }
        (0..count)
            .map_while(|_| self.random(random))
            .for_each(visit);
    }

    /// Removes a random member and returns it.
    pub fn pop(&mut self, random: &mut Random) -> Option<Vec<u8>> {
        if let Form::Listpack(pack) = &mut self.form {
            let cursor = pack.seek(random.below(pack.len().max(1) as u64) as usize)?;
            let member = pack.get(cursor).to_vec();
            pack.remove(cursor);
            return Some(member);
        }
        let member = self.random(random)?.to_vec();
        self.remove(&member);
        Some(member)
    }

    /// True if so few members would stay that [`Set::pop_many`] stores them as a new set. A table stays while a
    /// point-in-time read of it is active.
    pub fn is_rebuilt_by_pops(&self, count: usize) -> bool {
        let left_to_read = self.past_reads().and_then(|table| table.past_read_left());
        left_to_read.is_none() && self.len().saturating_sub(count) * FEW_STAY <= count
    }

    /// Removes `count` random members and returns them. Invariant: the set has more than `count` members. If few stay,
    /// they are stored as a new set, which may have a smaller form.
    pub fn pop_many(
        &mut self,
        count: usize,
        limits: &Limits,
        seed: HashSeed,
        random: &mut Random,
    ) -> PackedMembers {
        debug_assert!(count < self.len(), "at least one member stays");
        let stay = self.len() - count;
        let mut taken = PackedMembers::with_capacity(count);
        match &self.form {
            Form::Table(_) | Form::Mixed(_) if !self.is_rebuilt_by_pops(count) => {
                for _ in 0..count {
                    if let Some(member) = self.pop(random) {
                        taken.push(Element::Bytes(&member));
                    }
                }
            }
            Form::Table(_) | Form::Mixed(_) => {
                let mut staying = Set::empty_listpack();
                for member in self.sample(stay, random) {
                    member.with_bytes(|member| staying.add(member, limits, seed));
                }
                let going = self
                    .iter()
                    .filter(|member| !member.with_bytes(|bytes| staying.contains(bytes)));
                taken = going.collect();
                *self = staying;
            }
            _ => taken = self.pop_of_few(count, random),
        }
        taken
    }

    /// Removes `count` random members from an intset or listpack in one pass.
    fn pop_of_few(&mut self, count: usize, random: &mut Random) -> PackedMembers {
        let all = self.listed();
        let mut order: Vec<usize> = (0..all.len()).collect();
        shuffle_front(&mut order, count, random);
        let taken = order[..count].iter().map(|index| all[*index]).collect();
        let mut stays = vec![true; all.len()];
        order[..count]
            .iter()
            .for_each(|index| stays[*index] = false);
        let staying = all
            .iter()
            .zip(&stays)
            .filter_map(|(member, stays)| stays.then_some(*member));
        *self = if self.is_intset() {
            let numbers: Vec<i64> = staying.filter_map(|member| member.as_int()).collect();
            Set::intset_of(&numbers, Width::Two)
        } else {
            Set {
                form: Form::Listpack(Listpack::of(staying)),
            }
        };
        taken
    }
}

/// Moves `count` randomly selected items to the front (Fisher-Yates shuffle).
fn shuffle_front<T>(items: &mut [T], count: usize, random: &mut Random) {
    for at in 0..count.min(items.len()) {
        let other = at + random.below((items.len() - at) as u64) as usize;
        items.swap(at, other);
    }
}
