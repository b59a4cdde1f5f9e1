//! Keeps a reader from harming its source.
//!
//! Redis counts the replies that wait for a client against `maxmemory`, and evicts keys to make room for them. So the bytes that are
//! asked for at once follow from the room that the source has. Estimates of a value's size can be far too low, so they are
//! corrected by what the last replies have really weighed.

use super::{Result, Trouble};
use crate::reach::reply::{figure, total_keys};
use data::resp::info::field;
use runtime::clock::Instant;
use std::num::NonZeroU32;
use std::time::Duration;

/// Limits of the bytes under way. The least fits the buffer that Redis has for each client anyway.
const MIN_BYTES: u64 = 16 << 10;
const MAX_BYTES: u64 = 8 << 20;
/// Bytes under way for a source that does not tell its room.
const BLIND_BYTES: u64 = 512 << 10;
/// Size in bytes from which a value is always read in pieces, as its DUMP would hold up the server's other clients.
const LARGE_BYTES: u64 = 1 << 20;
const MAX_BATCH_KEYS: u64 = 2000;
/// Bytes of the short questions about a key and of their replies, besides its name.
const QUESTION_BYTES: u64 = 128;
/// Interval of the looks at a source that is short of memory. Other sources are asked a tenth as often.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// Under a rate limit, one batch takes about this long.
const RATE_STEP: Duration = Duration::from_millis(100);
/// Evictions at this many looks stop nothing. Redis takes 24 KiB for the statistics of each command that it runs for the first time,
/// and a stop would not give that back.
const TOLERATED_LOOKS: u32 = 30;

/// The memory of one server, from INFO.
#[derive(Clone, Copy)]
pub(crate) struct Memory {
    /// `maxmemory`; 0 for no limit.
    limit: u64,
    room: u64,
    /// True if it evicts keys to make room for a reply.
    evicts: bool,
    evicted_keys: u64,
    keys: u64,
    /// Changes with each write, but not with an eviction.
    changes: Option<u64>,
    /// Bytes that a backlog will take once a replica has asked for a snapshot. 0 if it exists, or does not count.
    new_backlog: u64,
}

impl Memory {
    /// None if the server does not tell its limit.
    pub(crate) fn of(info: &str) -> Option<Memory> {
        let limit = figure(info, "maxmemory")?;
        let used = figure(info, "used_memory")?
            .saturating_sub(figure(info, "mem_not_counted_for_evict").unwrap_or(0));
        let lacks_backlog = figure(info, "repl_backlog_active") == Some(0)
            && field(info, "darter_version").is_none();
        Some(Memory {
            limit,
            room: if limit == 0 {
                u64::MAX
            } else {
                limit.saturating_sub(used)
            },
            evicts: field(info, "maxmemory_policy").is_some_and(|policy| {
                policy.starts_with("allkeys")
                    || policy.starts_with("volatile")
                        && info
                            .split(",expires=")
                            .skip(1)
                            .any(|count| !count.starts_with('0'))
            }) && field(info, "role") != Some("slave")
                && field(info, "darter_version").is_none(),
            evicted_keys: figure(info, "evicted_keys").unwrap_or(0),
            keys: total_keys(info),
            changes: figure(info, "rdb_changes_since_last_save"),
            new_backlog: figure(info, "repl_backlog_size")
                .filter(|_| lacks_backlog)
                .unwrap_or(0),
        })
    }

    /// A quarter of the room. A full cache has none, and lends 0.05 % of its size.
    fn spare_bytes(&self) -> u64 {
        (self.room / 4).saturating_add(self.limit / 2000)
    }

    /// True if the backlog that a full sync creates fits the room, or displaces at most 0.5 % of the data.
    pub(crate) fn bears_full_sync(&self) -> bool {
        self.new_backlog <= (self.room / 2).max(self.limit / 200)
    }
}

pub(crate) struct Throttle {
    /// The limit of keys or KiB a second, and the time until which it is used up.
    rate: Option<NonZeroU32>,
    paid_until: Instant,
    /// The last look at each server, and its time.
    servers: Vec<Option<Memory>>,
    looked: Option<Instant>,
    /// The highest number of keys that the source has reported.
    most_keys: u64,
    /// See [`Throttle::displaced_keys`].
    displaced_keys: u64,
    /// Number of the looks that have shown such evictions.
    evicting_looks: u32,
    /// The bytes under way are halved this many times.
    slowdown: u32,
    /// The real weight of recent replies divided by its estimate, at least 1.
    underestimation: f64,
    /// Number of values whose real weight is known. A batch is no longer than that, so the first ones can't be far too heavy.
    weighed_keys: usize,
    mean_name_bytes: u64,
    /// True if the user accepts that an element whose size can't be measured makes the source evict keys.
    pub(crate) risks_evictions: bool,
}

/// The cost of one value for the rate limit.
pub(crate) fn rate_units(bytes: u64) -> u64 {
    bytes.div_ceil(1024).max(1)
}

impl Throttle {
    pub(super) fn new(rate: Option<NonZeroU32>) -> Throttle {
        Throttle {
            rate,
            paid_until: Instant::now(),
            servers: Vec::new(),
            looked: None,
            most_keys: 0,
            displaced_keys: 0,
            evicting_looks: 0,
            slowdown: 0,
            underestimation: 1.0,
            weighed_keys: 0,
            mean_name_bytes: 0,
            risks_evictions: false,
        }
    }

    /// Bytes that the source can spare for replies.
    fn spare_bytes(&self) -> u64 {
        let of_server =
            |server: &Option<Memory>| server.map_or(BLIND_BYTES, |memory| memory.spare_bytes());
        let least = self
            .servers
            .iter()
            .map(of_server)
            .min()
            .unwrap_or(MAX_BYTES);
        (least.min(MAX_BYTES) >> self.slowdown).max(MIN_BYTES)
    }

    /// The units of the rate limit that `time` allows.
    pub(crate) fn units_within(&self, time: Duration) -> u64 {
        self.rate.map_or(u64::MAX, |rate| {
            ((f64::from(rate.get()) * time.as_secs_f64()) as u64).max(1)
        })
    }

    /// The sum of the estimates that one batch may have.
    pub(super) fn batch_bytes(&self) -> u64 {
        let bytes = self
            .spare_bytes()
            .min(self.units_within(RATE_STEP).saturating_mul(1024));
        (bytes as f64 / self.underestimation) as u64
    }

    /// Number of values that one batch may have.
    pub(super) fn batch_values(&self) -> usize {
        self.weighed_keys + 1
    }

    /// Number of questions with short replies that are sent together.
    pub(super) fn batch_questions(&self) -> usize {
        (self.spare_bytes() / (QUESTION_BYTES + self.mean_name_bytes)).clamp(1, MAX_BATCH_KEYS)
            as usize
    }

    /// Number of keys that are listed or examined together.
    pub(crate) fn batch_keys(&self) -> usize {
        (self.batch_questions() as u64).min(self.units_within(RATE_STEP)) as usize
    }

    /// True if the source can spare the memory for one reply of this size.
    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        bytes <= self.spare_bytes()
    }

    /// Size in bytes of the largest reply that a server may be asked for, if smaller ones won't do. It displaces at most 1 % of the
    /// data, or 1 MiB.
    pub(super) fn max_reply_bytes(&self, node: usize) -> u64 {
        match self.servers.get(node) {
            Some(Some(memory)) if memory.evicts => memory
                .room
                .saturating_add((memory.limit / 100).max(LARGE_BYTES)),
            _ => u64::MAX,
        }
    }

    /// Number of keys that the source has evicted in intervals without writes. The tool is taken to have caused these evictions.
    pub(crate) fn displaced_keys(&self) -> u64 {
        self.displaced_keys
    }

    /// Size in bytes from which a value is read in pieces.
    pub(super) fn large_bytes(&self) -> u64 {
        self.spare_bytes().min(LARGE_BYTES)
    }

    /// True if a snapshot suits the source. A slow reader would keep its fork alive.
    pub(crate) fn allows_snapshot(&self) -> bool {
        self.rate.is_none()
            && self
                .servers
                .iter()
                .all(|server| server.is_some_and(|memory| memory.bears_full_sync()))
    }

    pub(super) fn note_names(&mut self, count: usize, bytes: usize) {
        self.mean_name_bytes = bytes
            .checked_div(count)
            .map_or(self.mean_name_bytes, |mean| mean as u64);
    }

    /// Learns from the replies to a batch of `count` values.
    pub(super) fn note_weight(&mut self, count: usize, estimated_bytes: u64, real_bytes: u64) {
        self.weighed_keys = self.weighed_keys.saturating_add(count);
        // A batch that is light anyway says little about the estimates.
        let ratio = real_bytes as f64 / estimated_bytes.max(MIN_BYTES) as f64;
        self.underestimation = ratio.max(self.underestimation * 0.95).max(1.0);
    }

    /// Counts work that is done against the rate limit, and waits until that allows more.
    pub(crate) fn pay(&mut self, units: u64) {
        let Some(rate) = self.rate else { return };
        let now = Instant::now();
        // The work itself has taken a part of its time.
        let idle = now.saturating_duration_since(self.paid_until);
        self.paid_until += idle.saturating_sub(RATE_STEP) + Duration::from_secs(units) / rate.get();
        std::thread::sleep(self.paid_until.saturating_duration_since(now));
    }

    pub(super) fn wants_look(&self) -> bool {
        let interval = if self.spare_bytes() < MAX_BYTES {
            LOOK_INTERVAL
        } else {
            10 * LOOK_INTERVAL
        };
        self.looked
            .is_none_or(|looked| looked.elapsed() >= interval)
    }

    /// Records the memory of each server. Evictions in an interval without writes make the batches smaller.
    /// Errors: such evictions keep happening or free megabytes at once, and the source has lost more than 1 % of its keys to them.
    pub(super) fn note_memory(&mut self, servers: Vec<Option<Memory>>) -> Result<()> {
        let pairs = self
            .servers
            .iter()
            .zip(&servers)
            .filter_map(|(before, now)| before.zip(*now));
        let displaced = pairs
            .filter(|(before, now)| now.changes.is_some() && before.changes == now.changes)
            .fold(0, |sum: u64, (before, now)| {
                sum.saturating_add(now.evicted_keys.saturating_sub(before.evicted_keys))
            });
        self.slowdown = if displaced > 0 {
            (self.slowdown + 2).min(10)
        } else {
            self.slowdown.saturating_sub(1)
        };
        self.evicting_looks = self.evicting_looks.saturating_add(u32::from(displaced > 0));
        self.displaced_keys = self.displaced_keys.saturating_add(displaced);
        let keys = servers
            .iter()
            .flatten()
            .fold(0, |sum: u64, memory| sum.saturating_add(memory.keys));
        self.most_keys = self.most_keys.max(keys);
        self.servers = servers;
        self.looked = Some(Instant::now());
        // A cache that has been filled up again has lost nothing that it would have kept.
        let lost = self.displaced_keys.min(self.most_keys - keys);
        // No command tells the size of each element. A reply that was far too large leaves its room behind, unlike statistics.
        let has_room = |memory: &Memory| memory.limit > 0 && memory.room > 2 * LARGE_BYTES;
        let was_sudden =
            displaced > self.most_keys / 100 && self.servers.iter().flatten().any(has_room);
        if lost > self.most_keys / 100 && (was_sudden || self.evicting_looks > TOLERATED_LOOKS) {
            return Err(Trouble::Final(format!(
                "the source is so full that it has evicted {lost} of its {} keys while they were only read: raise its maxmemory by some MB",
                self.most_keys
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// A source with 100 MiB and at first 10,000 keys.
    fn source(room: u64, evicted: u64, changes: u64) -> Vec<Option<Memory>> {
        let info = format!(
            "maxmemory:{}\nused_memory:{}\nevicted_keys:{evicted}\nrdb_changes_since_last_save:{changes}\ndb0:keys={},expires=0",
            100 * MIB,
            100 * MIB - room,
            10_000 - evicted
        );
        vec![Memory::of(&info)]
    }

    #[test]
    fn batches_follow_the_room_and_the_real_weight_of_replies() {
        let mut throttle = Throttle::new(None);
        for (room, bytes) in [(0, 52_428), (4 * MIB, MIB + 52_428), (90 * MIB, MAX_BYTES)] {
            throttle.note_memory(source(room, 0, 0)).unwrap();
            assert_eq!(throttle.batch_bytes(), bytes);
        }
        throttle.note_weight(1, MIB, 8 * MIB);
        assert_eq!((throttle.batch_bytes(), throttle.batch_values()), (MIB, 2));
    }

    #[test]
    fn one_reply_that_displaces_many_keys_stops_it() {
        let mut throttle = Throttle::new(None);
        throttle.note_memory(source(0, 0, 0)).unwrap();
        assert!(throttle.note_memory(source(12 * MIB, 1200, 0)).is_err());
    }

    #[test]
    fn only_evictions_without_writes_slow_it_down_and_then_stop_it() {
        let mut throttle = Throttle::new(None);
        throttle.note_memory(source(0, 0, 0)).unwrap();
        throttle.note_memory(source(0, 500, 1)).unwrap();
        assert_eq!(throttle.batch_bytes(), 52_428);
        throttle.note_memory(source(0, 600, 1)).unwrap();
        assert_eq!(throttle.batch_bytes(), MIN_BYTES);
        for look in 1..u64::from(TOLERATED_LOOKS) {
            throttle.note_memory(source(0, 600 + look, 1)).unwrap();
        }
        assert!(throttle.note_memory(source(0, 700, 1)).is_err());
    }
}
