//! Notices that clients get no answers. It compares the readings of successive seconds, so it needs no list of causes, and costs
//! commands nothing. The cause is only looked up for the text.

use engine::ordered::OrderedMap;
use runtime::clock::Instant;
use std::time::Duration;

/// Time without an answer from which clients count as unanswered. Libraries give up after two to ten seconds.
const PATIENCE: Duration = Duration::from_secs(3);

/// Longest time between two clients that give up for the same trouble. A client with a longer timeout is noticed while it waits.
const MAX_TIMEOUT_GAP: Duration = Duration::from_secs(5);

/// The reason why clients wait, as far as their core knows it. The most telling reason is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stall {
    /// CLIENT PAUSE.
    ClientPause,
    /// The pause of a failover or a shutdown.
    OwnPause,
    /// The append-only file.
    Disk,
    /// Room in memory, which the tier has to make.
    Tier,
    /// A replica or another node.
    OtherServer,
    /// Anything else, such as the locks of a slow command.
    Command,
    /// The cores don't answer the HTTP thread either.
    Core,
    /// Connections wait, and none is accepted.
    Accepting,
}

impl Stall {
    /// The cause and its remedy.
    pub(super) fn advice(self) -> &'static str {
        match self {
            Stall::ClientPause => {
                "CLIENT PAUSE holds their commands. CLIENT UNPAUSE ends a pause of writes."
            }
            Stall::OwnPause => {
                "A failover or a shutdown waits for replicas. FAILOVER ABORT or SHUTDOWN ABORT ends it."
            }
            Stall::Disk => {
                "They wait for the disk of the append-only file. Check the disk, or change appendfsync."
            }
            Stall::Tier => {
                "They wait for the disk of the tier. Check the disk, or raise maxmemory."
            }
            Stall::OtherServer => {
                "They wait for a replica or another node. Check these servers and the network."
            }
            Stall::Command => {
                "A command is slow. CLIENT LIST shows the waiting ones, and SLOWLOG names it when it has ended."
            }
            Stall::Core => {
                "A core runs a slow command, or hangs. SLOWLOG names the command when it has ended."
            }
            Stall::Accepting => {
                "New connections are not accepted. The log has the reason; check the limit of open files."
            }
        }
    }
}

/// A client that waits for the server, and not for data as with BLPOP.
pub struct WaitingClient {
    /// Its CLIENT ID.
    pub id: u64,
    /// Number of its commands that were answered.
    pub answered: u64,
    /// The reason.
    pub stall: Stall,
}

/// The unanswered clients, the pause and the unaccepted connections of one core, at one moment.
#[derive(Default)]
pub struct CoreWaits {
    /// Its waiting clients.
    pub clients: Vec<WaitingClient>,
    /// Set if a client has left without its reply since the last reading.
    pub given_up: Option<Stall>,
    /// A pause counts by itself, as it drops the commands of clients that give up.
    pub pause: Option<Stall>,
    /// True if a connection waits to be accepted.
    pub has_unaccepted: bool,
    /// Number of connections that the core has accepted or refused.
    pub accepted: u64,
    /// Number of attempts to connect that the kernel has dropped.
    pub dropped: u64,
}

/// A wait, with a count that changes whenever it makes progress.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Wait {
    Client { id: u64, answered: u64 },
    Pause,
    Connection { accepted: u64 },
}

/// A time in which one client after another has left without its reply.
#[derive(Clone, Copy)]
struct Timeouts {
    first: Instant,
    last: Instant,
    stall: Stall,
}

/// The waits of the last reading.
#[derive(Default)]
pub(super) struct Stalls {
    since: OrderedMap<Wait, Instant>,
    timeouts: Option<Timeouts>,
    /// The reason of the waits that had lasted too long by then.
    pub(super) current: Option<Stall>,
}

impl Stalls {
    /// Takes a reading for which the cores have needed `delay`.
    pub(super) fn note(&mut self, cores: &[&CoreWaits], now: Instant, delay: Duration) {
        let before = std::mem::take(&mut self.since);
        self.timeouts
            .take_if(|timeouts| now - timeouts.last > MAX_TIMEOUT_GAP);
        if let Some(stall) = cores.iter().filter_map(|core| core.given_up).min() {
            let first = self.timeouts.map_or(now, |timeouts| timeouts.first);
            self.timeouts = Some(Timeouts {
                first,
                last: now,
                stall,
            });
        }
        let lasting = self
            .timeouts
            .filter(|timeouts| timeouts.last - timeouts.first >= PATIENCE);
        self.current = lasting
            .map(|timeouts| timeouts.stall)
            .or((delay >= PATIENCE).then_some(Stall::Core));
        let mut note_wait = |wait: Wait, stall: Stall| {
            let since = before.get(&wait).copied().unwrap_or(now);
            self.since.insert(wait, since);
            if now - since >= PATIENCE {
                self.current = Some(self.current.map_or(stall, |other| other.min(stall)));
            }
        };
        for core in cores {
            for &WaitingClient {
                id,
                answered,
                stall,
            } in &core.clients
            {
                note_wait(Wait::Client { id, answered }, stall);
            }
            if let Some(pause) = core.pause {
                note_wait(Wait::Pause, pause);
            }
            if core.has_unaccepted {
                let accepted = cores.iter().map(|core| core.accepted).sum();
                note_wait(Wait::Connection { accepted }, Stall::Accepting);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_five_seconds(reading: impl Fn(u64) -> CoreWaits) -> Option<Stall> {
        let mut stalls = Stalls::default();
        let start = Instant::now();
        for second in 0..5 {
            stalls.note(
                &[&reading(second)],
                start + Duration::from_secs(second),
                Duration::ZERO,
            );
        }
        stalls.current
    }

    #[test]
    fn clients_that_give_up_count_if_that_goes_on() {
        let every = |period: u64| {
            move |second: u64| CoreWaits {
                given_up: second.is_multiple_of(period).then_some(Stall::Disk),
                ..CoreWaits::default()
            }
        };
        assert_eq!(after_five_seconds(every(2)), Some(Stall::Disk));
        assert_eq!(after_five_seconds(every(60)), None);
    }

    #[test]
    fn a_wait_counts_only_without_progress() {
        let client = |answered| CoreWaits {
            clients: vec![WaitingClient {
                id: 1,
                answered,
                stall: Stall::Disk,
            }],
            ..CoreWaits::default()
        };
        let queue = |accepted| CoreWaits {
            has_unaccepted: true,
            accepted,
            ..CoreWaits::default()
        };
        assert_eq!(after_five_seconds(client), None);
        assert_eq!(after_five_seconds(queue), None);
        assert_eq!(after_five_seconds(|_| client(7)), Some(Stall::Disk));
        assert_eq!(after_five_seconds(|_| queue(7)), Some(Stall::Accepting));
        assert_eq!(after_five_seconds(|second| client(second / 4)), None);
    }
}
