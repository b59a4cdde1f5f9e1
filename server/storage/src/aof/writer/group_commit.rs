//! Group commit: how long a sync with `appendfsync always` is delayed so that it covers more writes.
//!
//! A client that waits for each reply writes again soon after the sync that released its last one. A sync that begins at once
//! misses this write, and the clients split into groups that wait for each other's syncs:
//!
//! ```text
//!   at once    a========b========a========b========    a client gets one reply in two or three syncs
//!   together   ab========.ab========.ab========.ab     a client gets one reply per sync, which begins when all are back
//! ```
//!
//! Which way is faster depends on the duration of a sync and on the time until the clients return. So both are measured from
//! time to time, and the faster one is used in between.
//!
//! A sync that would release no client is delayed, too, until a client waits for it. Clients with long pipelines get their
//! replies only after several cores have run all commands, so earlier writes can share a sync with the later ones.
//!
//! Invariants:
//! - After a sync, the next one waits for the released clients at most as long as a sync takes, and at most [`LONGEST`]. So a
//!   client that writes after a pause never waits for others.
//! - A sync that no client waits for is delayed by at most the same time.

use runtime::clock::Instant;
use std::time::Duration;

/// Number of syncs in a round. The way of syncing changes only between rounds.
const ROUND: u32 = 16;
/// Number of rounds after which both ways of syncing are measured again, for one round each.
const ROUNDS: u32 = 16;
/// Longest interval between two syncs that is measured, as a multiple of a sync's duration. Longer ones are pauses of the
/// clients.
const LONGEST_CYCLE: u32 = 4;
/// Longest delay of a sync. Cores sleep while they wait, and may have other work.
const LONGEST: Duration = Duration::from_millis(20);
/// Factor by which delayed syncs must increase the number of writes per second to be preferred.
const GAIN: f64 = 1.1;

/// State of group commit.
#[derive(Debug)]
pub(super) struct GroupCommit {
    /// Number of writes that wait for the next sync.
    here: u64,
    /// Time at which the first of the waiting writes arrived.
    since: Instant,
    /// Number of writes that the last sync covered.
    last: u64,
    /// Number of writes for which the next sync waits.
    expected: u64,
    /// True if orders arrived during the last sync.
    is_met: bool,
    /// End of the last sync.
    ended: Instant,
    /// Start of the current sync, including the write before it.
    began: Instant,
    /// Average duration of recent writes with their syncs.
    length: Duration,
    trial: Trial,
}

impl GroupCommit {
    /// Creates the state before the first write.
    pub(super) fn new(now: Instant) -> GroupCommit {
        GroupCommit {
            here: 0,
            since: now,
            last: 0,
            expected: 0,
            is_met: false,
            ended: now,
            began: now,
            length: Duration::ZERO,
            trial: Trial::default(),
        }
    }

    /// Records that orders arrived during the last sync. So they come from other clients than those that it releases.
    pub(super) fn meet(&mut self) {
        self.is_met = true;
    }

    /// Adds writes that wait for the next sync.
    pub(super) fn come(&mut self, writes: u64, now: Instant) {
        if self.here == 0 {
            self.since = now;
        }
        self.here += writes;
    }

    /// Returns how long the next sync waits for more writes. None if it begins now. A sync that no client needs yet is delayed,
    /// too, as it would only hold up clients that write during it.
    pub(super) fn delay(
        &mut self,
        now: Instant,
        is_awaited: impl FnOnce() -> bool,
    ) -> Option<Duration> {
        if std::mem::take(&mut self.is_met) {
            self.expected = self.last + self.here;
        }
        if self.here == 0 {
            return None;
        }
        let left = |since: Instant| {
            let left = (since + self.longest_delay()).saturating_duration_since(now);
            (!left.is_zero()).then_some(left)
        };
        let is_lonely = self.here < self.expected && self.trial.waits();
        let group_commit = left(self.ended).filter(|_| is_lonely);
        group_commit.or_else(|| left(self.since).filter(|_| !is_awaited()))
    }

    /// Records that the waiting writes are now written, and then synced.
    pub(super) fn begin(&mut self, now: Instant) {
        self.began = now;
    }

    /// Returns how long the next sync waits for the clients that the last one releases. None if it does not wait for them.
    pub(super) fn delay_for_last(&self) -> Option<Duration> {
        (self.trial.waits() && self.last > 1).then(|| self.longest_delay())
    }

    fn longest_delay(&self) -> Duration {
        self.length.min(LONGEST)
    }

    /// Records the end of a sync that covered all waiting writes.
    pub(super) fn sync(&mut self, ended: Instant) {
        let length = ended - self.began;
        self.length = match self.length {
            Duration::ZERO => length,
            before => (before * 7 + length) / 8,
        };
        // Longer intervals are pauses of the clients.
        let cycle = (ended - self.ended).min(length * LONGEST_CYCLE);
        self.ended = ended;
        self.last = std::mem::take(&mut self.here);
        self.expected = self.last;
        self.trial.count(self.last, cycle);
    }
}

/// Measures which way is faster: syncing at once, or waiting for more writes. With 50 clients and syncs of 10 ms, waiting raises the
/// rate from 2,250 to 3,760 writes a second. With syncs of 0.3 ms it gains nothing.
#[derive(Debug, Default)]
struct Trial {
    round: u32,
    /// Number of syncs and writes in the current round, and its duration.
    syncs: u32,
    writes: u64,
    length: Duration,
    /// Writes per second in the last round that began each sync at once. `together` is the same for delayed syncs.
    at_once: f64,
    together: f64,
}

impl Trial {
    fn waits(&self) -> bool {
        match self.round {
            0 => false,
            1 => true,
            _ => self.together > self.at_once * GAIN,
        }
    }

    fn count(&mut self, writes: u64, length: Duration) {
        self.syncs += 1;
        self.writes += writes;
        self.length += length;
        if self.syncs < ROUND {
            return;
        }
        let rate = self.writes as f64 / self.length.as_secs_f64().max(1e-9);
        match self.round {
            0 => self.at_once = rate,
            1 => self.together = rate,
            _ => {}
        }
        self.round = (self.round + 1) % ROUNDS;
        (self.syncs, self.writes, self.length) = (0, 0, Duration::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYNC: Duration = Duration::from_millis(3);

    /// Simulates clients of one program that needs `pause` for each write. Returns the number of writes per second, and per
    /// sync.
    fn run(clients: u32, pause: Duration) -> (f64, f64) {
        let start = Instant::now();
        let (mut group_commit, mut now, mut program) = (GroupCommit::new(start), start, start);
        let mut coming = Vec::new();
        let mut answer = |clients: u32, now: Instant, coming: &mut Vec<Instant>| {
            for _ in 0..clients {
                program = program.max(now) + pause;
                coming.push(program);
            }
        };
        answer(clients, now, &mut coming);
        let (mut syncs, mut writes) = (0, 0);
        while syncs < 10 * ROUND * ROUNDS {
            match coming.iter().any(|at| *at <= now) {
                true => group_commit.meet(),
                false => now = *coming.iter().min().unwrap(),
            }
            let mut here = 0;
            loop {
                let before = coming.len();
                coming.retain(|at| *at > now);
                here += (before - coming.len()) as u32;
                group_commit.come((before - coming.len()) as u64, now);
                let Some(delay) = group_commit.delay(now, || true) else {
                    break;
                };
                let next = coming.iter().copied().min();
                now = next.map_or(now + delay, |next| next.min(now + delay));
            }
            group_commit.begin(now);
            now += SYNC;
            group_commit.sync(now);
            answer(here, now, &mut coming);
            (syncs, writes) = (syncs + 1, writes + here);
        }
        let writes = f64::from(writes);
        (
            writes / (now - start).as_secs_f64(),
            writes / f64::from(syncs),
        )
    }

    #[test]
    fn all_who_are_back_soon_share_each_sync() {
        for clients in [2, 50] {
            let (_, writes) = run(clients, SYNC / 200);
            assert!(writes > f64::from(clients) * 0.95, "{writes} of {clients}");
        }
    }

    #[test]
    fn a_sync_waits_for_somebody_to_await_it_but_not_for_long() {
        let start = Instant::now();
        let mut group_commit = GroupCommit::new(start);
        group_commit.come(1, start);
        group_commit.begin(start);
        group_commit.sync(start + SYNC);
        let later = start + SYNC * 10;
        group_commit.come(1, later);
        assert_eq!(group_commit.delay(later, || true), None);
        assert_eq!(group_commit.delay(later, || false), Some(SYNC));
        assert_eq!(group_commit.delay(later + SYNC, || false), None);
    }

    #[test]
    fn one_who_writes_alone_never_waits() {
        let (rate, _) = run(1, SYNC / 100);
        assert!(rate * SYNC.as_secs_f64() > 0.98, "{rate}");
    }

    #[test]
    fn a_program_that_needs_longer_than_a_sync_is_not_kept_waiting() {
        let pause = SYNC / 20;
        let (rate, _) = run(50, pause);
        assert!(rate * pause.as_secs_f64() > 0.95, "{rate}");
    }
}
