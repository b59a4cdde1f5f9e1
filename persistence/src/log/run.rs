//! Sorted runs of entries, which are merged in the buffers in which shards have sent them.
//!
//! A shipment is one run, unless a command has waited for a lock. Its buffer is freed with its last
//! run. It is not copied, as a command of many megabytes would then exist twice.

use std::cmp::Reverse;
use std::collections::binary_heap::{BinaryHeap, PeekMut};
use std::ops::Range;
use std::sync::Arc;

use data::table::cell::prefetch;
use engine::effect::log_position::LogPosition;
use engine::effect::stream::{Entry, LogStream};
use engine::order::stamp::ShardId;
use engine::resp::spliced::Spliced;

use super::merge::Item;

/// Number of cache lines that are prefetched at the start of a shipment.
const AHEAD: usize = 64;
/// Number of items at one position from which the rest is counted. Doubling their list would take up to four times its memory.
const MANY_TIED: usize = 1024;

/// Entries of one shard in the order of their positions.
#[derive(Debug)]
pub(super) struct Run {
    from: ShardId,
    stream: Arc<LogStream>,
    entries: Range<usize>,
    bytes: Range<usize>,
}

impl Run {
    /// Divides the entries of a shard into runs.
    pub(super) fn split(from: ShardId, stream: LogStream, runs: &mut Vec<Run>) {
        if stream.is_empty() {
            return;
        }
        // They are in the cache of another core, and too few for the processor's own prefetching.
        stream
            .entries()
            .iter()
            .take(AHEAD)
            .for_each(|entry| prefetch(std::ptr::from_ref(entry).cast()));
        stream
            .bytes()
            .buffer()
            .chunks(64)
            .take(AHEAD)
            .for_each(|line| prefetch(line.as_ptr()));
        let (stream, mut entries, mut bytes) = (Arc::new(stream), 0..0, 0..0);
        for run in stream.entries().chunk_by(|one, next| key(one) <= key(next)) {
            entries = entries.end..entries.end + run.len();
            bytes = bytes.end..bytes.end + size(run);
            runs.push(Run {
                from,
                stream: stream.clone(),
                entries: entries.clone(),
                bytes: bytes.clone(),
            });
        }
    }

    pub(super) fn entries(&self) -> &[Entry] {
        &self.stream.entries()[self.entries.clone()]
    }

    pub(super) fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Takes the buffer of the shipment, if the run still has all of it.
    pub(super) fn take_buffer(&mut self) -> Option<Spliced> {
        let stream = Arc::get_mut(&mut self.stream).filter(|it| it.len() == self.bytes.len())?;
        (self.entries, self.bytes) = (0..0, 0..0);
        Some(std::mem::take(stream).into_bytes())
    }

    /// Takes the entries below a position out of the run. None if there are none.
    pub(super) fn take_below(&mut self, below: LogPosition) -> Option<Front<'_>> {
        let all = &self.stream.entries()[self.entries.clone()];
        if all.first()?.place >= below {
            return None;
        }
        let (entries, rest) = all.split_at(all.partition_point(|entry| entry.place < below));
        let bytes = self.bytes.start..self.bytes.end - size(rest);
        self.entries.start += entries.len();
        self.bytes.start += bytes.len();
        Some(Front {
            from: self.from,
            entries,
            source: self.stream.bytes(),
            bytes,
        })
    }
}

/// The part of a run that is being merged.
pub(super) struct Front<'r> {
    from: ShardId,
    entries: &'r [Entry],
    pub(super) source: &'r Spliced,
    /// The range of the entries in `source`.
    pub(super) bytes: Range<usize>,
}

impl<'r> Front<'r> {
    #[inline]
    fn pop(&mut self) -> Item<'r> {
        let Entry {
            place,
            part,
            db,
            len,
        } = self.entries[0];
        let bytes = self.bytes.start..self.bytes.start + len as usize;
        self.bytes.start = bytes.end;
        self.entries = &self.entries[1..];
        for ahead in [256, 320] {
            prefetch(
                self.source
                    .buffer()
                    .as_ptr()
                    .wrapping_add(bytes.end + ahead),
            );
        }
        Item {
            place,
            part,
            from: self.from,
            db,
            source: self.source,
            bytes,
        }
    }
}

/// Calls `write` with the sorted items of each position, in ascending order. The `fronts` are in the order of their arrival.
#[inline]
pub(super) fn merge(fronts: &mut [Front<'_>], mut write: impl FnMut(&[Item<'_>])) {
    let heads = fronts
        .iter()
        .enumerate()
        .map(|(at, front)| Reverse((key(&front.entries[0]), at)));
    let (mut heads, mut tied): (BinaryHeap<_>, _) = (heads.collect(), Vec::new());
    loop {
        let Some(mut head) = heads.peek_mut() else {
            return;
        };
        let Reverse((place, at)) = *head;
        let item = fronts[at].pop();
        match fronts[at].entries.first() {
            Some(next) => {
                *head = Reverse((key(next), at));
                drop(head);
            }
            None => _ = PeekMut::pop(head),
        }
        if heads
            .peek()
            .is_some_and(|Reverse((next, _))| *next == place)
        {
            if tied.len() == MANY_TIED {
                let at_place =
                    |front: &Front<'_>| front.entries.partition_point(|entry| key(entry) <= place);
                tied.reserve_exact(1 + fronts.iter().map(at_place).sum::<usize>());
            }
            tied.push(item);
        } else if tied.is_empty() {
            write(&[item]);
        } else {
            tied.push(item);
            tied.sort_by_key(Item::key);
            write(&tied);
            tied.clear();
        }
    }
}

/// The position of an entry as a number, which compares without a branch.
#[inline]
fn key(entry: &Entry) -> u128 {
    let [high, low] = entry.place.to_words();
    u128::from(high) << 64 | u128::from(low)
}

fn size(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.len as usize).sum()
}
