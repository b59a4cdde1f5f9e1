//! Chooses the number of events for which a sleeping core waits before it wakes up.
//!
//! A wake-up costs both sides as much as several commands do. On a machine that clients share with the server it also takes the
//! processor from a client that was about to send its next command. So if many clients send in quick succession, a core sleeps
//! until several events have arrived, or until a short window is over.
//!
//! The number of active clients is estimated in laps. A lap begins when one connection sends something, and ends when the same
//! connection sends again. A client that waits for each reply sends once a lap, so the number of receptions in a lap is the
//! number of active clients. Small groups of clients never wait for each other, and no client waits if fewer than two events
//! arrive within the window.
//!
//! With several cores, a request may have to wait for two of them. So if laps are short, their window is shorter, unless
//! the others have no clients and are borrowed.
//!
//! If there are more cores than processors, each wake-up also interrupts another core, and each core sees only a part of its
//! processor's clients. Then a core counts the clients of the others, too, and its window grows with the length of a lap.

use std::time::Duration;

use super::net::ConnId;
use crate::clock::Instant;

/// Longest time to wait for more events, on a core with a processor of its own.
const WINDOW: Duration = Duration::from_micros(100);
/// Shortest window of a core that is one of several.
const SHORT_WINDOW: Duration = Duration::from_micros(50);
/// Largest number of events to wait for.
const MOST: u32 = 8;
/// Divisor: the core waits for one in this number of active clients.
const PART: u32 = 4;
/// Number of receptions after which a lap ends even if its first connection stays silent.
const LONGEST_LAP: u32 = 64;
/// Largest number of cores on one processor that is taken into account. It limits the window to 400 us.
const MOST_SHARING: u32 = 4;
/// Number of a core's own active clients from which it assumes that other cores have as many.
const TYPICAL: u32 = 4;
/// Divisor: a window longer than [`WINDOW`] is at most this part of a lap. A request for another core meets up to two
/// windows, so they take at most a third of its client's lap. On a processor of its own, a core waits half as long.
const LAP_PART: u32 = 6;

/// Estimates the number of active clients, and from it the number of events to wait for.
#[derive(Debug)]
pub(super) struct Gathering {
    /// Number of cores on each processor, 1 to [`MOST_SHARING`].
    cores_per_processor: u32,
    /// True while this is the only core with clients on its processor.
    is_alone: bool,
    /// Lower limit of the window on a processor of its own.
    shortest: Duration,
    /// Connection that began the lap.
    first: Option<ConnId>,
    since: Instant,
    /// Number of receptions in the lap.
    receptions: u32,
    least: u32,
    window: Duration,
    /// End of the estimate, unless another lap ends before. Messages of other cores end no lap, so without this limit they
    /// would wait for clients that are gone.
    expiry: Instant,
}

impl Gathering {
    /// An estimate without receptions so far, for one of `cores` cores, of which `sharing` are on its processor.
    pub(super) fn new(now: Instant, cores: usize, sharing: usize) -> Self {
        Gathering {
            cores_per_processor: sharing.clamp(1, MOST_SHARING as usize) as u32,
            is_alone: false,
            shortest: if cores > 1 { SHORT_WINDOW } else { WINDOW },
            first: None,
            since: now,
            receptions: 0,
            least: 1,
            window: WINDOW,
            expiry: now,
        }
    }

    /// Number of events to wait for, and the longest time to wait. None if the first event is to wake the core.
    pub(super) fn awaited(&self, now: Instant) -> Option<(u32, Duration)> {
        (self.least > 1 && now < self.expiry).then_some((self.least, self.window))
    }

    /// Sets whether this is the only core with clients on its processor.
    #[inline]
    pub(super) fn set_alone(&mut self, is_alone: bool) {
        self.is_alone = is_alone;
    }

    /// True if several cores share each processor.
    pub(super) fn is_shared(&self) -> bool {
        self.sharing() > 1
    }

    fn sharing(&self) -> u32 {
        if self.is_alone {
            1
        } else {
            self.cores_per_processor
        }
    }

    /// Counts a reception.
    #[inline]
    pub(super) fn count_reception(&mut self, conn: ConnId, now: Instant) {
        self.receptions += 1;
        if self.first == Some(conn) || self.receptions == LONGEST_LAP {
            self.end_lap(now);
            (self.first, self.since, self.receptions) = (Some(conn), now, 0);
        }
    }

    fn end_lap(&mut self, now: Instant) {
        let lap = now - self.since;
        let clients = match self.receptions >= TYPICAL {
            true => self.receptions * self.sharing(),
            false => self.receptions,
        };
        self.least = (clients / PART).min(MOST);
        if self.least < 2 {
            return;
        }
        self.window = match self.sharing() {
            1 if self.is_alone => WINDOW,
            1 => (lap / (2 * LAP_PART)).clamp(self.shortest, WINDOW),
            sharing => (lap / LAP_PART).clamp(WINDOW, WINDOW * sharing),
        };
        // In a lap of this length, one client sends in each window.
        let sparse = self.window * clients;
        self.expiry = match lap < sparse / 2 {
            true => now + sparse,
            false => now,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOON: Duration = Duration::from_micros(20);

    /// State and time after `clients` connections have sent in turns for a while, with `pause` between two receptions.
    fn after(sharing: usize, clients: u32, pause: Duration) -> (Gathering, Instant) {
        after_on(sharing, sharing, clients, pause)
    }

    fn after_on(
        cores: usize,
        sharing: usize,
        clients: u32,
        pause: Duration,
    ) -> (Gathering, Instant) {
        let mut now = Instant::now();
        let mut gathering = Gathering::new(now, cores, sharing);
        for turn in 0..LONGEST_LAP * 4 {
            now += pause;
            gathering.count_reception(ConnId::from_bits(u64::from(turn % clients)), now);
        }
        (gathering, now)
    }

    fn awaited(sharing: usize, clients: u32, pause: Duration) -> Option<(u32, Duration)> {
        let (gathering, now) = after(sharing, clients, pause);
        gathering.awaited(now)
    }

    #[test]
    fn many_active_clients_are_batched() {
        assert_eq!(awaited(1, 50, SOON), Some((MOST, WINDOW)));
        assert_eq!(
            awaited(1, 1000, SOON),
            Some((MOST, WINDOW)),
            "the wait has a limit"
        );
        assert_eq!(awaited(1, 10, SOON), Some((2, WINDOW)));
    }

    #[test]
    fn one_of_several_cores_waits_less_if_laps_are_short() {
        let awaited = |clients| {
            let (gathering, now) = after_on(2, 1, clients, SOON);
            gathering.awaited(now)
        };
        assert_eq!(awaited(24), Some((6, SHORT_WINDOW)));
        assert_eq!(awaited(1000), Some((MOST, WINDOW)));
    }

    #[test]
    fn few_or_slow_clients_are_not_batched() {
        assert_eq!(awaited(1, 1, SOON), None);
        assert_eq!(awaited(1, 4, SOON), None);
        assert_eq!(awaited(1, 50, WINDOW), None);
    }

    #[test]
    fn cores_that_share_a_processor_wait_longer_for_many_clients() {
        assert_eq!(awaited(4, 50, WINDOW), Some((MOST, 4 * WINDOW)));
        assert_eq!(
            awaited(16, 50, WINDOW),
            Some((MOST, 4 * WINDOW)),
            "the window has a limit"
        );
        assert_eq!(
            awaited(4, 12, WINDOW),
            Some((MOST, 2 * WINDOW)),
            "a part of the lap"
        );
        assert_eq!(awaited(4, 4, SOON), Some((4, WINDOW)));
    }

    #[test]
    fn cores_that_share_a_processor_do_not_wait_for_few_or_slow_clients() {
        assert_eq!(awaited(16, 3, SOON), None);
        assert_eq!(awaited(16, 50, 10 * WINDOW), None);
    }

    #[test]
    fn a_core_that_has_all_clients_does_not_wait_for_those_of_others() {
        let (mut gathering, mut now) = after(4, 4, SOON);
        gathering.set_alone(true);
        for turn in 0..8 {
            now += SOON;
            gathering.count_reception(ConnId::from_bits(turn % 4), now);
        }
        assert_eq!(gathering.awaited(now), None);
    }

    #[test]
    fn batching_ends_when_the_clients_stop_sending() {
        let (gathering, now) = after(1, 50, SOON);
        assert!(gathering.awaited(now + 50 * SOON).is_some());
        assert_eq!(gathering.awaited(now + 50 * WINDOW), None);
    }
}
