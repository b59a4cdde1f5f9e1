//! Batches messages to subscribers under load. Sending one message to a client costs as much as sending a dozen at once, so a
//! core that spends much time on sending delays messages to collect more of them.
//!
//! Invariants:
//! - A client's output is delayed only if it consists of messages alone, and for at most `pubsub-gather-ms`.
//! - Nothing is delayed while the core spends less than 1/[`PARTS`] of its time on sending messages.

use crate::sessions::Connection;
use runtime::clock::Instant;
use runtime::net::ConnId;
use std::time::Duration;

/// Minimum number of receiving clients for which the sending time is measured.
const SOME: usize = 2;

/// After a batch, messages are delayed until `PARTS` times its sending time has passed since its start.
const PARTS: u32 = 2;

/// Idle time that counts in advance, so that a burst after a pause is sent at once.
const CREDIT: Duration = Duration::from_millis(20);

/// Clients with at least this many bytes of output are not delayed.
const ENOUGH_BYTES: usize = 16 << 10;

/// Batching state of a core.
#[derive(Default)]
pub(crate) struct Batching {
    /// Start of the current batch, while its messages are being sent.
    sending: Option<Instant>,
    /// Time until which messages are delayed.
    even: Option<Instant>,
    /// True if messages are delayed in this tick.
    rests: bool,
    /// Clients with delayed messages.
    waiting: Vec<ConnId>,
}

impl Batching {
    /// Starts the output of a tick. Messages are delayed by at most `longest`. Returns the clients whose delay is over.
    pub(crate) fn begin(&mut self, now: Instant, longest: Duration) -> Vec<ConnId> {
        if let Some(since) = self.sending.take() {
            let from = self.even.max(now.checked_sub(CREDIT)).unwrap_or(now);
            let even = from + PARTS * (now - since);
            self.even = Some(even.min(now + longest));
        }
        self.rests = self.even.is_some_and(|even| even > now);
        match self.rests {
            true => Vec::new(),
            false => std::mem::take(&mut self.waiting),
        }
    }

    /// Returns true if the output of this connection is delayed.
    #[inline]
    pub(crate) fn holds(&mut self, connection: &mut Connection) -> bool {
        let waits = self.rests && may_wait(connection);
        if waits && !std::mem::replace(&mut connection.pubsub.is_delayed, true) {
            self.waiting.push(connection.conn);
        }
        waits
    }

    /// Ends the output of a tick that has sent messages to `clients` clients.
    pub(crate) fn end(&mut self, clients: usize, now: Instant) {
        if clients >= SOME {
            self.sending = Some(now);
        }
    }

    /// True if the next tick has to follow at once, to measure how long sending took.
    pub(crate) fn is_sending(&self) -> bool {
        self.sending.is_some()
    }

    /// Time at which the delay ends, if any client has delayed messages.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.even.filter(|_| self.rests && !self.waiting.is_empty())
    }
}

/// True if the output of this connection is delayed and will be sent later without further action.
#[inline]
pub(crate) fn is_awaited(connection: &Connection) -> bool {
    connection.pubsub.is_delayed && may_wait(connection)
}

/// True if the output consists of messages alone and is small.
#[inline]
fn may_wait(connection: &Connection) -> bool {
    let len = connection.out.len();
    connection.pubsub.messages as usize == len
        && !connection.output.closes()
        && (1..ENOUGH_BYTES).contains(&len)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONGEST: Duration = Duration::from_millis(25);

    /// Sends a batch at `at` that takes `took`. Returns the delay after it.
    fn rest_after(batching: &mut Batching, at: Instant, took: Duration) -> Duration {
        batching.end(SOME, at);
        assert!(batching.is_sending());
        batching.waiting.push(ConnId::from_bits(1));
        match batching.begin(at + took, LONGEST).is_empty() {
            true => batching.next().expect("a client has delayed messages") - (at + took),
            false => Duration::ZERO,
        }
    }

    #[test]
    fn messages_are_delayed_under_load() {
        let (start, took) = (Instant::now() + CREDIT, Duration::from_micros(500));
        let mut batching = Batching::default();
        batching.end(SOME - 1, start);
        assert!(!batching.is_sending(), "one client is no round");
        assert_eq!(rest_after(&mut batching, start, took), Duration::ZERO);
        let mut now = start + took;
        let mut rests = Vec::new();
        for _ in 0..50 {
            let rest = rest_after(&mut batching, now, took);
            now += took + rest;
            rests.push(rest);
        }
        assert_eq!(
            rests[49],
            (PARTS - 1) * took,
            "all credit is used up: {rests:?}"
        );
        assert!(!batching.begin(now, LONGEST).is_empty(), "the wait is over");
        let long = rest_after(&mut batching, now, LONGEST);
        assert_eq!(long, LONGEST);
    }

    #[test]
    fn messages_are_not_delayed_without_load() {
        let took = Duration::from_micros(100);
        let mut batching = Batching::default();
        let mut now = Instant::now() + CREDIT;
        for _ in 0..1000 {
            assert_eq!(rest_after(&mut batching, now, took), Duration::ZERO);
            now += PARTS * took;
        }
    }
}
