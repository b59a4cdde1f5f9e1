//! Schedule of expiring keys: a hierarchical timing wheel.
//!
//! There are six levels of 256 buckets. A bucket of level n spans 256^n milliseconds. The level of a time is the
//! highest byte in which it differs from the wheel's current time. So the whole span of a bucket lies in the future
//! until the wheel enters it. Then the bucket's positions are distributed over the lower levels.
//!
//! ```text
//! position, 8 bytes: slot 14 | first 18 bits of the hash, 8 bits of tag | time within the bucket 24
//! ```
//!
//! Entries deliberately have no pointers back to their positions. A position becomes stale when its key is deleted or
//! gets another expiry. It is dropped when it is due, or by a sweep that runs when stale positions outnumber the keys.
//! 24 bits store the exact millisecond in levels 0 to 3 (50 days ahead). Later times are rounded down to a span, and
//! their positions are checked early.
//!
//! A key that loses its expiry and gets the same one again has two equal positions, which both look valid. So the sweep
//! of a [crowded](is_crowded) wheel remembers the positions that it has kept in a bucket, and drops their duplicates.

use std::collections::BTreeSet;

use super::key::Key;
use super::window::Window;
use crate::key::slot::Slot;
use crate::table::bare_table::below;
use crate::table::segment::tag;
use crate::time::UnixMillis;

const LEVELS: usize = 6;
const BUCKETS: usize = 256;
const TIME_BITS: u32 = 24;
/// Latest time that the wheel stores, some 8900 years after 1970. Positions with later times are checked then.
const LATEST: u64 = (1 << (8 * LEVELS)) - 1;
/// Number of positions in a chunk, which a sweep processes at once.
const CHUNK: usize = 128;
/// About the bytes that the sweep needs to remember a position.
const KEPT_BYTES: usize = 16;

/// True if there are more positions for so many keys than a sweep leaves unless they are duplicates.
pub(super) fn is_crowded(positions: usize, keys: usize) -> bool {
    positions > 3 * keys + 64 * CHUNK
}

/// Identifies a key by its slot and 26 bits of its hash. Several keys can have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyId {
    slot: Slot,
    bits: u32,
}

impl KeyId {
    pub(super) fn of(key: &Key<'_>) -> KeyId {
        let bits = (key.hash() >> 46) << 8 | u64::from(tag(key.hash()));
        KeyId {
            slot: key.slot(),
            bits: bits as u32,
        }
    }

    pub(super) fn slot(self) -> Slot {
        self.slot
    }

    pub(super) fn tag(self) -> u8 {
        self.bits as u8
    }

    /// Lowest and highest hash that match this id, if the tag is ignored.
    pub(super) fn hashes(self) -> (u64, u64) {
        let first = u64::from(self.bits >> 8) << 46;
        (first, first | ((1 << 46) - 1))
    }

    pub(super) fn matches(self, hash: u64) -> bool {
        hash >> 46 == u64::from(self.bits >> 8) && tag(hash) == self.tag()
    }
}

/// Position that was removed from the wheel. Its key was scheduled for a time within `from..=to`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Due {
    pub(super) key: KeyId,
    pub(super) from: UnixMillis,
    pub(super) to: UnixMillis,
}

impl Due {
    pub(super) fn is_for(&self, expiry: UnixMillis) -> bool {
        let expiry = clamp(expiry);
        self.from.0 as u64 <= expiry && expiry <= self.to.0 as u64
    }
}

/// Result of one step of the wheel.
pub(super) enum Step {
    /// No position is left at or before the requested time.
    Done,
    /// A position moved to a lower level.
    Moved,
    /// The key of this position must be checked.
    Due(Due),
}

/// Positions of one bucket. An empty bucket allocates no memory, because most buckets are empty.
#[derive(Default)]
struct Bucket(Option<Box<Positions>>);

#[derive(Default)]
struct Positions {
    last: Vec<u64>,
    /// Invariant: each chunk has `CHUNK` positions.
    full: Vec<Vec<u64>>,
}

impl Bucket {
    fn push(&mut self, position: u64) {
        let held = self.0.get_or_insert_default();
        debug_assert!(held.last.len() <= CHUNK);
        if held.last.len() == CHUNK {
            held.full.push(std::mem::take(&mut held.last));
        }
        held.last.push(position);
    }

    fn pop(&mut self) -> Option<u64> {
        let held = self.0.as_mut()?;
        if held.last.is_empty() {
            held.last = held.full.pop()?;
        }
        let position = held.last.pop();
        self.free_if_empty();
        position
    }

    /// Frees the memory of the bucket if it is empty.
    fn free_if_empty(&mut self) {
        self.0
            .take_if(|held| held.last.is_empty() && held.full.is_empty());
    }

    fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    fn len(&self) -> usize {
        self.0
            .as_ref()
            .map_or(0, |held| held.last.len() + held.full.len() * CHUNK)
    }

    /// Removes the position at index `number` and moves the last one there.
    fn take(&mut self, number: usize) -> Option<u64> {
        let last = self.pop()?;
        let Some(held) = &mut self.0 else {
            return Some(last);
        };
        let chunk = held.full.get_mut(number / CHUNK).unwrap_or(&mut held.last);
        let place = chunk.get_mut(number % CHUNK);
        Some(place.map_or(last, |place| std::mem::replace(place, last)))
    }

    /// Removes `position` if it is one of the 16 newest. Returns true if it was.
    fn forget_recent(&mut self, position: u64) -> bool {
        const NEWEST: usize = 16;
        let Some(held) = &mut self.0 else {
            return false;
        };
        let start = held.last.len().saturating_sub(NEWEST);
        let offset = held.last[start..]
            .iter()
            .rposition(|&other| other == position);
        if let Some(offset) = offset {
            held.last.swap_remove(start + offset);
            self.free_if_empty();
        }
        offset.is_some()
    }

    /// Removes the last chunk, which may be incomplete. Also returns the number of full chunks.
    fn take_last(&mut self) -> (Vec<u64>, usize) {
        let Some(held) = &mut self.0 else {
            return (Vec::new(), 0);
        };
        let taken = (std::mem::take(&mut held.last), held.full.len());
        self.free_if_empty();
        taken
    }

    /// Removes the full chunk at index `number`, if it exists.
    fn take_full(&mut self, number: usize) -> Option<Vec<u64>> {
        let held = self.0.as_mut()?;
        let taken = (number < held.full.len()).then(|| held.full.swap_remove(number));
        self.free_if_empty();
        taken
    }
}

struct Level {
    /// One bit per bucket, set if the bucket is not empty.
    occupied: [u64; BUCKETS / 64],
    buckets: Window<Bucket>,
}

impl Level {
    fn is_empty_at(&self, bucket: usize) -> bool {
        self.buckets.get(bucket).is_none_or(Bucket::is_empty)
    }

    fn new() -> Box<Level> {
        Box::new(Level {
            occupied: [0; BUCKETS / 64],
            buckets: Window::default(),
        })
    }

    fn push(&mut self, bucket: usize, position: u64) {
        self.buckets.at(bucket).push(position);
        self.occupied[bucket / 64] |= 1 << (bucket % 64);
    }

    fn note_emptied(&mut self, bucket: usize) {
        if self.is_empty_at(bucket) {
            self.occupied[bucket / 64] &= !(1 << (bucket % 64));
        }
    }

    fn len(&self) -> usize {
        self.buckets.values().iter().map(Bucket::len).sum()
    }

    /// Returns the first non-empty bucket from `start` on.
    fn first_from(&self, start: usize) -> Option<usize> {
        let mut word = start / 64;
        let mut bits = self.occupied.get(word)? & (!0 << (start % 64));
        while bits == 0 {
            word += 1;
            bits = *self.occupied.get(word)?;
        }
        let bucket = word * 64 + bits.trailing_zeros() as usize;
        debug_assert!(!self.is_empty_at(bucket), "empty buckets have no bit");
        Some(bucket)
    }
}

/// Hierarchical timing wheel.
///
/// Invariant: the level of a position is the highest byte in which its time differs from `time`. Exception: the bucket
/// that contains `time` may still be in the process of being distributed over the lower levels.
#[derive(Default)]
pub(super) struct ExpiryWheel {
    levels: [Option<Box<Level>>; LEVELS],
    /// Current time of the wheel in Unix milliseconds. All positions before it have been returned.
    time: u64,
    len: usize,
    sweep: Sweep,
}

/// Progress of the sweep. In each bucket it takes the incomplete last chunk first, then the full ones from last to
/// first.
#[derive(Default)]
struct Sweep {
    level: usize,
    bucket: usize,
    chunks_left: Option<usize>,
    /// The positions of this bucket that were put back since the wheel was found crowded.
    /// Invariant: equal positions in the chunks that are left were inserted before that, so no key depends on them.
    kept: Option<BTreeSet<u64>>,
}

impl Sweep {
    /// Keeps the invariant of `kept`. To be called before the newest position of a bucket is removed or moved.
    #[inline]
    fn before_pop(&mut self, level: usize, bucket: usize, held: &Bucket) {
        if let Some(kept) = &mut self.kept
            && self.level == level
            && self.bucket == bucket
            && let Some(held) = &held.0
        {
            let mut full = held.full.iter();
            let newest = held.last.last().or_else(|| full.next_back()?.last());
            if let Some(newest) = newest {
                kept.remove(newest);
            }
            // A chunk that is no longer full takes new positions.
            self.chunks_left = self.chunks_left.min(Some(full.len()));
            if self.chunks_left == Some(0) {
                self.kept = None;
            }
        }
    }
}

impl ExpiryWheel {
    /// Bytes of the levels and buckets, without their positions.
    pub(super) fn overhead(&self) -> usize {
        let of_levels = self.levels.iter().flatten().map(|level| {
            let filled: u32 = level.occupied.iter().map(|bits| bits.count_ones()).sum();
            size_of::<Level>()
                + size_of_val(level.buckets.values())
                + filled as usize * size_of::<Positions>()
        });
        of_levels.sum::<usize>() + self.sweep.kept.as_ref().map_or(0, BTreeSet::len) * KEPT_BYTES
    }

    /// Number of positions, including stale ones.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn time(&self) -> UnixMillis {
        UnixMillis(self.time as i64)
    }

    pub(super) fn insert(&mut self, key: KeyId, at: UnixMillis) {
        let (level, bucket, position) = self.place_of(key, at);
        self.levels[level]
            .get_or_insert_with(Level::new)
            .push(bucket, position);
        self.len += 1;
    }

    /// Schedules a key again whose position the last [`ExpiryWheel::take_for_sweep`] has returned.
    pub(super) fn put_back(&mut self, due: &Due, at: UnixMillis) {
        if let Some(kept) = &mut self.sweep.kept {
            kept.insert(pack(due.key, self.sweep.level, due.from.0 as u64));
        }
        self.insert(due.key, at);
    }

    /// Returns the level, the bucket and the packed position for a key that is due at `at`.
    fn place_of(&self, key: KeyId, at: UnixMillis) -> (usize, usize, u64) {
        let at = clamp(at).max(self.time);
        let differing = (at ^ self.time) | 1;
        let level = (differing.ilog2() / 8) as usize;
        debug_assert!(level < LEVELS, "the wheel holds all times up to the latest");
        (level, digit(at, level), pack(key, level, at))
    }

    /// Processes one position at or before `now`: returns it, or moves it to a lower level.
    pub(super) fn step(&mut self, now: UnixMillis) -> Step {
        let now = clamp(now);
        let Some((level, bucket)) = self.next_bucket(now) else {
            self.time = self.time.max(now);
            return Step::Done;
        };
        let start = self.start_of(level, bucket);
        self.time = self.time.max(start);
        let Some(position) = self.pop(level, bucket) else {
            return Step::Moved;
        };
        let due = unpack(position, level, start);
        debug_assert!(due.from <= due.to);
        if due.from == due.to && due.from.0 as u64 > now {
            self.insert(due.key, due.from);
            return Step::Moved;
        }
        Step::Due(due)
    }

    /// Adjusts the wheel after the wall clock was set back to `now`, so that no position is returned late. Positions
    /// ahead of the old time keep their times.
    pub(super) fn turn_back(&mut self, now: UnixMillis) {
        let now = clamp(now);
        if now >= self.time {
            return;
        }
        // The buckets of this and all higher levels are ahead of both times. The positions of all lower levels fit into
        // one bucket of this level.
        let highest = ((self.time ^ now).ilog2() / 8) as usize;
        let ahead = digit(self.time, highest);
        for level in 0..highest {
            let Some(mut found) = self.levels[level].take() else {
                continue;
            };
            for (bucket, held) in found.buckets.numbered_mut() {
                let start = self.start_of(level, bucket);
                while let Some(position) = held.pop() {
                    let due = unpack(position, level, start);
                    let position = pack(due.key, highest, due.from.0 as u64);
                    self.levels[highest]
                        .get_or_insert_with(Level::new)
                        .push(ahead, position);
                }
            }
        }
        self.time = now;
        self.sweep = Sweep::default();
        debug_assert_eq!(
            self.levels
                .iter()
                .flatten()
                .map(|level| level.len())
                .sum::<usize>(),
            self.len,
            "no position is lost"
        );
    }

    /// True if there are positions to process at or before `now`.
    pub(super) fn has_work(&self, now: UnixMillis) -> bool {
        self.next_bucket(clamp(now)).is_some()
    }

    /// Returns the bucket to process next, if its span starts at or before `now`.
    fn next_bucket(&self, now: u64) -> Option<(usize, usize)> {
        if self.len == 0 {
            return None;
        }
        // A bucket that contains the current time must be distributed first. Until then, the lower levels are
        // incomplete.
        for level in (1..LEVELS).rev() {
            let bucket = digit(self.time, level);
            if self.levels[level]
                .as_ref()
                .is_some_and(|level| !level.is_empty_at(bucket))
            {
                return Some((level, bucket));
            }
        }
        // All times of a lower level precede the remaining times of higher levels.
        for level in 0..LEVELS {
            let first = |found: &Level| found.first_from(digit(self.time, level));
            if let Some(bucket) = self.levels[level].as_deref().and_then(first) {
                return (self.start_of(level, bucket) <= now).then_some((level, bucket));
            }
        }
        None
    }

    /// First millisecond of a bucket's span.
    fn start_of(&self, level: usize, bucket: usize) -> u64 {
        let above = 8 * (level as u32 + 1);
        (self.time >> above << above) | (bucket as u64) << (8 * level)
    }

    fn pop(&mut self, level: usize, bucket: usize) -> Option<u64> {
        let found = self.levels[level].as_mut()?;
        self.sweep
            .before_pop(level, bucket, found.buckets.at(bucket));
        let position = found.buckets.at(bucket).pop();
        found.note_emptied(bucket);
        self.len -= usize::from(position.is_some());
        position
    }

    /// Removes a random position and returns its key. Takes time in proportion to the number of non-empty buckets,
    /// which are few.
    pub(super) fn take_random(&mut self, random: &mut impl FnMut() -> u64) -> Option<KeyId> {
        let mut number = below(random(), self.len);
        for level in 0..LEVELS {
            let mut next = 0;
            while let Some(bucket) = self.levels[level].as_ref().and_then(|l| l.first_from(next)) {
                next = bucket + 1;
                let start = self.start_of(level, bucket);
                let found = self.levels[level].as_mut()?;
                let held = found.buckets.get(bucket).map_or(0, Bucket::len);
                if number >= held {
                    number -= held;
                    continue;
                }
                self.sweep
                    .before_pop(level, bucket, found.buckets.at(bucket));
                let position = found.buckets.at(bucket).take(number)?;
                found.note_emptied(bucket);
                self.len -= 1;
                return Some(unpack(position, level, start).key);
            }
        }
        None
    }

    /// Removes the position that `insert` added for this key and time, if it is one of the newest of its bucket. So
    /// short-lived keys such as locks and rate limits leave no stale positions.
    pub(super) fn forget_recent(&mut self, key: KeyId, at: UnixMillis) {
        let (level, bucket, position) = self.place_of(key, at);
        let Some(found) = self.levels[level].as_mut() else {
            return;
        };
        if found.buckets.at(bucket).forget_recent(position) {
            found.note_emptied(bucket);
            self.len -= 1;
        }
    }

    /// Removes one chunk of positions and returns it without duplicates. The caller puts the valid ones back.
    /// Successive calls cover the whole wheel in turn.
    pub(super) fn take_for_sweep(&mut self, is_crowded: bool) -> Vec<Due> {
        for _ in 0..=LEVELS {
            let Sweep {
                level,
                bucket,
                chunks_left,
                ..
            } = self.sweep;
            let start = self.start_of(level, bucket);
            let Some(found) = self.levels[level].as_deref_mut() else {
                self.sweep = Sweep {
                    level: (level + 1) % LEVELS,
                    ..Sweep::default()
                };
                continue;
            };
            let mut unused = Bucket::default();
            let held = found.buckets.get_mut(bucket).unwrap_or(&mut unused);
            let next = match chunks_left {
                None => {
                    let (last, full) = held.take_last();
                    self.sweep.chunks_left = Some(full);
                    Some(last)
                }
                Some(0) => None,
                Some(left) => {
                    self.sweep.chunks_left = Some(left - 1);
                    held.take_full(left - 1)
                }
            };
            let mut chunk = match next {
                Some(chunk) => chunk,
                None => {
                    self.sweep = match found.first_from(bucket + 1) {
                        Some(bucket) => Sweep {
                            level,
                            bucket,
                            ..Sweep::default()
                        },
                        None => Sweep {
                            level: (level + 1) % LEVELS,
                            ..Sweep::default()
                        },
                    };
                    continue;
                }
            };
            found.note_emptied(bucket);
            self.len -= chunk.len();
            chunk.sort_unstable();
            chunk.dedup();
            if is_crowded || self.sweep.kept.is_some() {
                let kept = self.sweep.kept.get_or_insert_default();
                chunk.retain(|position| !kept.contains(position));
            }
            return chunk
                .into_iter()
                .map(|position| unpack(position, level, start))
                .collect();
        }
        Vec::new()
    }
}

#[inline]
fn clamp(at: UnixMillis) -> u64 {
    u64::try_from(at.0).unwrap_or(0).min(LATEST)
}

#[inline]
fn digit(time: u64, level: usize) -> usize {
    (time >> (8 * level)) as usize % BUCKETS
}

/// Number of low time bits that a position of this level cannot store.
#[inline]
fn dropped_bits(level: usize) -> u32 {
    (8 * level as u32).saturating_sub(TIME_BITS)
}

fn pack(key: KeyId, level: usize, at: u64) -> u64 {
    debug_assert!(key.bits >> 26 == 0, "18 bits of the hash and 8 of its tag");
    let within = at & ((1 << (8 * level)) - 1);
    (key.slot.index() as u64) << 50
        | u64::from(key.bits) << TIME_BITS
        | within >> dropped_bits(level)
}

fn unpack(position: u64, level: usize, start: u64) -> Due {
    let number = (position >> 50) as u16;
    let slot = Slot::new(number).expect("14 bits are a slot");
    let bits = (position >> TIME_BITS) as u32 & ((1 << 26) - 1);
    let from = start + ((position & ((1 << TIME_BITS) - 1)) << dropped_bits(level));
    let to = from + (1 << dropped_bits(level)) - 1;
    Due {
        key: KeyId { slot, bits },
        from: UnixMillis(from as i64),
        to: UnixMillis(to as i64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::key::HashSeed;
    use proptest::prelude::*;

    fn id(number: u64) -> KeyId {
        KeyId::of(&Key::new(&number.to_le_bytes(), HashSeed(3)))
    }

    /// Returns the numbers of all positions due at or before `now`. Inserts those again that were returned early.
    fn run(wheel: &mut ExpiryWheel, now: i64, times: &[i64]) -> Vec<usize> {
        let mut given = Vec::new();
        loop {
            match wheel.step(UnixMillis(now)) {
                Step::Done => return given,
                Step::Moved => {}
                Step::Due(due) => {
                    let number = (0..times.len())
                        .find(|&number| id(number as u64) == due.key)
                        .unwrap();
                    if times[number] <= now {
                        given.push(number);
                    } else {
                        assert!(due.is_for(UnixMillis(times[number])));
                        wheel.insert(due.key, UnixMillis(times[number]));
                    }
                }
            }
        }
    }

    proptest! {
        #[test]
        fn each_position_is_returned_once_when_it_is_due(
            times in proptest::collection::vec((0..48u32, any::<u64>()), 1..60),
            mut moments in proptest::collection::vec((0..48u32, any::<u64>()), 1..20),
        ) {
            let times: Vec<i64> = times.into_iter().map(|(bits, raw)| (raw >> 16 >> bits) as i64).collect();
            let mut wheel = ExpiryWheel::default();
            let mut given = vec![false; times.len()];
            moments.push((0, !0));
            let mut moments: Vec<i64> = moments.into_iter().map(|(bits, raw)| (raw >> 16 >> bits) as i64).collect();
            moments.sort_unstable();
            // Half of them are inserted while the wheel advances.
            let half = times.len() / 2;
            for (number, &at) in times[..half].iter().enumerate() {
                wheel.insert(id(number as u64), UnixMillis(at));
            }
            for (turn, &now) in moments.iter().enumerate() {
                if turn == moments.len() / 2 {
                    for (offset, &at) in times[half..].iter().enumerate() {
                        wheel.insert(id((half + offset) as u64), UnixMillis(at));
                    }
                }
                for number in run(&mut wheel, now, &times) {
                    prop_assert!(!given[number]);
                    given[number] = true;
                }
                let known = if turn < moments.len() / 2 { half } else { times.len() };
                for number in 0..known {
                    prop_assert_eq!(given[number], times[number] <= now, "{} at {}", times[number], now);
                }
            }
            prop_assert_eq!(wheel.len(), 0);
        }
    }

    proptest! {
        #[test]
        fn no_position_is_late_after_the_clock_was_set_back(
            times in proptest::collection::vec(0..90_000_000i64, 1..60),
            moments in proptest::collection::vec(0..90_000_000i64, 1..20),
        ) {
            let mut wheel = ExpiryWheel::default();
            let mut waiting: Vec<usize> = Vec::new();
            for (turn, &now) in moments.iter().enumerate() {
                wheel.turn_back(UnixMillis(now));
                // Inserts some positions at every turn.
                for number in (turn..times.len()).step_by(moments.len()) {
                    wheel.insert(id(number as u64), UnixMillis(times[number]));
                    waiting.push(number);
                }
                let mut given = run(&mut wheel, now, &times);
                given.sort_unstable();
                let (mut due, later): (Vec<usize>, Vec<usize>) =
                    waiting.iter().partition(|&&number| times[number] <= now);
                due.sort_unstable();
                prop_assert_eq!(given, due, "at {}", now);
                prop_assert_eq!(wheel.len(), later.len());
                waiting = later;
            }
        }
    }

    #[test]
    fn forget_recent_removes_a_new_position() {
        let mut wheel = ExpiryWheel::default();
        wheel.insert(id(1), UnixMillis(5000));
        wheel.insert(id(2), UnixMillis(5000));
        wheel.forget_recent(id(1), UnixMillis(5000));
        assert_eq!(wheel.len(), 1);
        assert_eq!(run(&mut wheel, 6000, &[0, 0, 5000]), [2]);
    }

    #[test]
    fn the_sweep_covers_the_whole_wheel() {
        let mut wheel = ExpiryWheel::default();
        for number in 0..1000 {
            wheel.insert(id(number), UnixMillis(number as i64 * 77));
        }
        let mut seen = 0;
        for _ in 0..2000 {
            seen += wheel.take_for_sweep(false).len();
        }
        assert_eq!((seen, wheel.len()), (1000, 0));
    }
}
