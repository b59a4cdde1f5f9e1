//! The state of all tiers together. `maxmemory` and `tier-max-size` are limits of the process, so one shard may use all of them.

use engine::shard::tiering::Fill;
use engine::time::SteadyMillis;
use parking_lot::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// Milliseconds for which INFO shows a trouble after its end. Each eviction ends that of a full tier for a moment.
const SHOWN: i64 = 1000;
/// Milliseconds between two lines in the log about the same trouble.
const QUIET: i64 = 60_000;

/// A reason why the tier can't make room in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The disk takes no writes.
    Failing,
    /// The files have reached their limit.
    Full,
    /// Too little of the memory can move to the disk.
    KeysFillMemory,
}

impl Trouble {
    /// Its value of `tier_status`.
    pub fn name(self) -> &'static str {
        match self {
            Trouble::Failing => "failing",
            Trouble::Full => "full",
            Trouble::KeysFillMemory => "keys_fill_memory",
        }
    }

    /// For the log and the status page.
    pub const fn description(self) -> &'static str {
        match self {
            Trouble::Failing => "The disk of tier-dir takes no writes",
            Trouble::Full => "The values in tier-dir have reached 80 % of tier-max-size",
            Trouble::KeysFillMemory => {
                "Memory is full of keys and values that can't move to tier-dir"
            }
        }
    }
}

/// Figures of one core, or their sums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Figures<T> {
    /// Bytes of the file that values still need.
    pub live_bytes: T,
    /// Bytes of the file that are taken, including dead ones.
    pub used_bytes: T,
    /// Bytes of memory that offloading may free.
    pub movable_bytes: T,
    /// Bytes of large values that no longer count as data, but are not written yet.
    pub leaving_bytes: T,
    /// Number of cores whose writes fail.
    pub failing: T,
    /// Number of cores whose file will shrink.
    pub shrinking: T,
    /// Number of cores whose files would not come to rest within a short pause.
    pub occupied: T,
    /// Bytes of the cold pieces that commands have read into memory.
    pub loaded_bytes: T,
    /// Live bytes that only a snapshot needs. Eviction adds to them, so they must not cause more of it.
    pub kept_bytes: T,
}

impl<T> Figures<T> {
    #[inline]
    fn each(&self) -> [&T; 9] {
        [
            &self.live_bytes,
            &self.used_bytes,
            &self.movable_bytes,
            &self.leaving_bytes,
            &self.failing,
            &self.shrinking,
            &self.occupied,
            &self.loaded_bytes,
            &self.kept_bytes,
        ]
    }
}

/// State shared by all cores.
#[derive(Default)]
pub struct SharedTier {
    /// The threads that run the jobs of all cores.
    pub pool: super::pool::Pool,
    /// True if the files bypass the system's cache.
    pub is_direct: AtomicBool,
    /// True if the kernel takes no reads from some core.
    pub reads_on_threads: AtomicBool,
    sums: Figures<AtomicU64>,
    /// The size that the values have taken within an earlier or the present limit. See [`SharedTier::size_limit`].
    granted_size: AtomicU64,
    offloads: AtomicBool,
    holds_writes: AtomicBool,
    /// Number of times that `holds_writes` has changed.
    hold_changes: AtomicU64,
    /// For each trouble, the times at which it was last seen and logged.
    troubles: Mutex<[Option<(SteadyMillis, SteadyMillis)>; 3]>,
}

impl SharedTier {
    /// True while writers wait for room in memory.
    #[inline]
    pub fn holds_writes(&self) -> bool {
        self.holds_writes.load(Relaxed)
    }

    /// While writers wait, a number that tells this wait from earlier ones.
    #[inline]
    pub fn hold(&self) -> Option<u64> {
        self.holds_writes().then(|| self.hold_changes.load(Relaxed))
    }

    /// True while cores move values to the disk.
    #[inline]
    pub fn offloads(&self) -> bool {
        self.offloads.load(Relaxed)
    }

    /// True while an attempt to move partitions would pause all clients in vain.
    pub fn is_occupied(&self) -> bool {
        self.sums.occupied.load(Relaxed) > 0
    }

    /// Bytes of the cold pieces that are in memory. The ledger of eviction leaves them out.
    #[inline]
    pub fn loaded_bytes(&self) -> u64 {
        self.sums.loaded_bytes.load(Relaxed)
    }

    /// Replaces the figures of a core.
    #[inline]
    pub fn publish(&self, before: &Figures<u64>, now: &Figures<u64>) {
        for ((sum, before), now) in self
            .sums
            .each()
            .into_iter()
            .zip(before.each())
            .zip(now.each())
        {
            sum.fetch_add(now.wrapping_sub(*before), Relaxed);
        }
    }

    /// Bytes of the files that keys still need.
    #[inline]
    fn value_bytes(&self) -> u64 {
        let live = self.sums.live_bytes.load(Relaxed);
        live.saturating_sub(self.sums.kept_bytes.load(Relaxed))
    }

    /// The limit of the files in bytes, or 0 for none. It differs from `max_size` only after that was lowered.
    ///
    /// Files above their limit take nothing, so the values that commands load would pile up in memory. While memory is overfull, the
    /// files therefore keep the room that these values have left. At other times they give up all room that becomes free.
    #[inline]
    pub fn size_limit(&self, max_size: u64, is_memory_overfull: bool) -> u64 {
        let needed = self.value_bytes() / 4 * 5;
        let before = self.granted_size.load(Relaxed);
        let limit = match max_size {
            0 => u64::MAX,
            _ => max_size.max(before),
        };
        let mut granted = needed.min(limit);
        if is_memory_overfull {
            granted = granted.max(before);
        }
        if granted != before {
            // If another core has been faster, its figure is as good.
            _ = self
                .granted_size
                .compare_exchange(before, granted, Relaxed, Relaxed);
        }
        if is_memory_overfull && max_size > 0 {
            limit
        } else {
            max_size
        }
    }

    /// The use of `max_size` bytes, and the trouble if there is one.
    #[inline]
    pub fn judge(&self, max_memory: u64, max_size: u64) -> (Fill, Option<Trouble>) {
        let [_, used, movable, _, failing, shrinking, .., kept] =
            self.sums.each().map(|sum| sum.load(Relaxed));
        let files = Fill::of(used, max_size);
        // The last fifth is left to compaction.
        let is_full = max_size > 0 && self.value_bytes() >= max_size / 5 * 4
            || files == Fill::Exceeded && shrinking == 0 && kept == 0;
        let trouble = match () {
            () if failing > 0 => Some(Trouble::Failing),
            () if is_full => Some(Trouble::Full),
            () => (movable < max_memory / 20).then_some(Trouble::KeysFillMemory),
        };
        (if is_full { Fill::Exceeded } else { files }, trouble)
    }

    /// Decides whether cores offload and writers wait. Returns true if the other cores have to be woken for that.
    #[inline]
    pub fn regulate(&self, used: u64, max_memory: u64, can_help: bool) -> bool {
        // Each ends a percent below its start, so that cores are not woken for every value.
        let switch = |flag: &AtomicBool, used: u64, percent: u64, is_possible: bool| {
            let was_on = flag.load(Relaxed);
            let is_on = is_possible
                && max_memory > 0
                && used > max_memory / 100 * (percent - u64::from(was_on));
            (is_on != was_on)
                .then(|| flag.store(is_on, Relaxed))
                .map(|()| is_on)
        };
        let offloads = switch(&self.offloads, used, 90, true);
        let taken = used + self.sums.leaving_bytes.load(Relaxed);
        let has_changed = switch(&self.holds_writes, taken, 100, can_help).is_some();
        if has_changed {
            self.hold_changes.fetch_add(1, Relaxed);
        }
        has_changed || offloads == Some(true)
    }

    /// Records a trouble for INFO, and logs it.
    pub fn note(&self, trouble: Trouble, now: SteadyMillis) {
        let times = &mut self.troubles.lock()[trouble as usize];
        let logged = times
            .map(|(_, logged)| logged)
            .filter(|at| now.0 - at.0 < QUIET);
        if logged.is_none() {
            tracing::warn!(
                "{}. Above maxmemory, maxmemory-policy applies",
                trouble.description()
            );
        }
        *times = Some((now, logged.unwrap_or(now)));
    }

    /// The gravest recent trouble.
    pub fn trouble(&self, now: SteadyMillis) -> Option<Trouble> {
        let times = self.troubles.lock();
        let mut all = [Trouble::Failing, Trouble::Full, Trouble::KeysFillMemory].into_iter();
        all.find(|trouble| times[*trouble as usize].is_some_and(|(seen, _)| now.0 - seen.0 < SHOWN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_above_a_lowered_limit_take_back_only_what_overfills_memory() {
        for first_limit in [0, 5000] {
            let tier = SharedTier::default();
            let is_full = |values: u64, max_size: u64, is_memory_overfull: bool| {
                tier.sums.live_bytes.store(values, Relaxed);
                let limit = tier.size_limit(max_size, is_memory_overfull);
                tier.judge(0, limit).1 == Some(Trouble::Full)
            };
            assert!(!is_full(1000, first_limit, false));
            assert!(is_full(1000, 100, true), "the files don't grow");
            assert!(is_full(800, 100, false), "memory has room");
            assert!(!is_full(40, 100, true));
            assert!(!is_full(760, 100, true), "loaded values return");
            assert!(is_full(900, 100, true));
            assert!(is_full(800, 100, true), "an overshoot grants nothing");
            assert!(!is_full(40, 100, false));
            assert!(is_full(80, 100, true), "the new limit holds for good");
        }
    }
}
