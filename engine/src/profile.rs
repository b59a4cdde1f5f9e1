//! Costs of commands by key (HOTKEYS) and by slot (CLUSTER SLOT-STATS). A core counts the commands of its own clients.

use crate::ordered::ColdSort;
use std::collections::HashMap;

use crate::command::args::Args;
use crate::command::execute::key_positions;
use crate::command::table::{CommandId, table};
use crate::key::slot::Slot;
use crate::random::Random;
use data::resp::spliced::bulk_len;

/// Number of keys that a [`Ranking`] holds at most.
const RANKED: usize = 2048;
/// Number of bytes of a key's name that a [`Ranking`] keeps.
const NAME_KEPT: usize = 1024;

crate::counters! {
    /// Costs of some commands.
    pub struct Costs {
        /// Duration in the meter's unit.
        time,
        /// Bytes of the requests.
        received,
        /// Bytes of the replies.
        sent,
    }
}

/// The keys with the highest sums of weights, in bounded memory (Misra and Gries). A sum is never too high, and is too low by at
/// most a thousandth of all weights.
#[derive(Clone, Debug, Default)]
pub struct Ranking(HashMap<Box<[u8]>, Rank, foldhash::fast::RandomState>);

#[derive(Clone, Copy, Debug)]
struct Rank {
    /// Weights since the key was inserted.
    sum: u64,
    /// The same, less the deductions. They let a key that becomes hot replace those that were hot long ago.
    credit: u64,
}

impl Ranking {
    fn add(&mut self, key: &[u8], weight: u64) {
        let key = &key[..key.len().min(NAME_KEPT)];
        if let Some(rank) = self.0.get_mut(key) {
            rank.sum += weight;
            rank.credit += weight;
            return;
        }
        if self.0.len() == RANKED {
            let mut credits: Vec<u64> = self.0.values().map(|rank| rank.credit).collect();
            let median = *credits.select_nth_unstable(RANKED / 2).1;
            self.0.retain(|_, rank| {
                rank.credit = rank.credit.saturating_sub(median);
                rank.credit > 0
            });
        }
        self.0.insert(
            key.into(),
            Rank {
                sum: weight,
                credit: weight,
            },
        );
    }

    /// The `count` keys with the highest sums over several rankings, highest first.
    pub fn top<'a>(
        rankings: impl Iterator<Item = &'a Ranking>,
        count: usize,
    ) -> Vec<(&'a [u8], u64)> {
        let mut sums = HashMap::<&[u8], u64, foldhash::fast::RandomState>::default();
        for (key, rank) in rankings.flat_map(|ranking| &ranking.0) {
            *sums.entry(key).or_default() += rank.sum;
        }
        let mut top: Vec<_> = sums.into_iter().collect();
        top.cold_sort_by_key(|(key, sum)| (std::cmp::Reverse(*sum), *key));
        top.truncate(count);
        top
    }
}

/// A search for hot keys.
#[derive(Clone, Debug)]
pub struct HotKeys {
    /// One of this many commands is sampled.
    ratio: u64,
    /// The selected slots in ascending order; empty for all.
    slots: Vec<Slot>,
    random: Random,
    /// Costs of all commands.
    pub all: Costs,
    /// Costs of the commands in the selected slots.
    pub selected: Costs,
    /// Costs of those of them that were sampled.
    pub sampled: Costs,
    /// Keys by the duration of their commands.
    pub by_time: Ranking,
    /// Keys by the bytes of their requests and replies.
    pub by_bytes: Ranking,
}

impl HotKeys {
    /// Begins to sample one of `ratio` commands in `slots`, which are sorted, or in all slots if it is empty.
    pub fn new(ratio: u64, slots: Vec<Slot>, random: Random) -> Self {
        let (all, selected, sampled, by_time, by_bytes) = Default::default();
        HotKeys {
            ratio,
            slots,
            random,
            all,
            selected,
            sampled,
            by_time,
            by_bytes,
        }
    }

    /// Adds the counts of another core.
    pub fn add(&mut self, other: &HotKeys) {
        self.all.add(other.all);
        self.selected.add(other.selected);
        self.sampled.add(other.sampled);
        for (own, others) in [
            (&mut self.by_time, &other.by_time),
            (&mut self.by_bytes, &other.by_bytes),
        ] {
            others
                .0
                .iter()
                .for_each(|(key, rank)| own.add(key, rank.sum));
        }
    }

    fn record(&mut self, slot: Option<Slot>, keys: &[usize], args: &Args<'_>, costs: Costs) {
        self.all.add(costs);
        if !self.slots.is_empty()
            && slot.is_none_or(|slot| self.slots.binary_search(&slot).is_err())
        {
            return;
        }
        self.selected.add(costs);
        if !self.random.next_u64().is_multiple_of(self.ratio) {
            return;
        }
        self.sampled.add(costs);
        let shares = keys.len() as u64;
        for key in keys.iter().filter_map(|at| args.get(*at)) {
            self.by_time.add(key, costs.time / shares);
            self.by_bytes
                .add(key, (costs.received + costs.sent) / shares);
        }
    }
}

/// The counts of one core.
#[derive(Debug, Default)]
pub struct Profile {
    /// The running search for hot keys.
    pub hot_keys: Option<Box<HotKeys>>,
    /// Costs by slot; empty if they are not counted.
    pub slots: Vec<Costs>,
    /// Duration from which a command is long, in the meter's unit. None if that is of no interest.
    pub long_from: Option<u64>,
    /// The slot of the first key and the duration of each long command, until the server takes them.
    pub long: Vec<(Slot, u64)>,
}

impl Profile {
    /// True if commands are counted.
    pub fn is_on(&self) -> bool {
        self.hot_keys.is_some() || !self.slots.is_empty()
    }

    /// Counts a command that took `time` and had a reply of `sent` bytes.
    pub fn record(&mut self, command: CommandId, args: &Args<'_>, time: u64, sent: usize) {
        let is_long = self.long_from.is_some_and(|from| time >= from);
        if !self.is_on() && !is_long {
            return;
        }
        let costs = Costs {
            time,
            received: request_len(args) as u64,
            sent: sent as u64,
        };
        let keys = key_positions(table().row(command).keys, args);
        let slot = keys.first().and_then(|at| args.get(*at)).map(Slot::of);
        self.long.extend(slot.filter(|_| is_long).zip(Some(time)));
        if let Some(of_slot) = slot.and_then(|slot| self.slots.get_mut(slot.index())) {
            of_slot.add(costs);
        }
        if let Some(hot_keys) = &mut self.hot_keys {
            hot_keys.record(slot, &keys, args, costs);
        }
    }
}

/// Bytes of a command in RESP.
pub fn request_len(args: &Args<'_>) -> usize {
    let head = "*0\r\n".len() + args.len().checked_ilog10().unwrap_or(0) as usize;
    head + args.iter().map(bulk_len).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_becomes_hot_late_is_found_among_many() {
        let mut ranking = Ranking::default();
        (0..2000_u32).for_each(|key| ranking.add(&key.to_le_bytes(), 20));
        for key in 2000..60_000_u32 {
            ranking.add(&key.to_le_bytes(), 1);
            if key % 100 == 0 {
                ranking.add(b"hot", 1);
            }
            assert!(ranking.0.len() <= RANKED);
        }
        let (key, sum) = Ranking::top([&ranking].into_iter(), 1)[0];
        assert!(key == b"hot" && (480..=580).contains(&sum), "{key:?} {sum}");
    }
}
