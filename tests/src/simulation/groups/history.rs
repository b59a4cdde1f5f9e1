//! All that the checkers know of a run: what the clients saw, and what was done to the nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Simulated time since the start of the run.
pub(crate) type Time = Duration;

/// An item of a queue. Each is added by one command, and removed only by its own worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Job {
    pub(crate) worker: usize,
    /// Counts the worker's jobs.
    pub(crate) number: u32,
}

impl Job {
    /// Stands for an item that no worker has written.
    pub(crate) const FOREIGN: Job = Job {
        worker: usize::MAX,
        number: 0,
    };

    /// Reads a job as it is displayed.
    pub(crate) fn parse(text: &str) -> Option<Job> {
        let (worker, number) = text.split_once('-')?;
        Some(Job {
            worker: worker.parse().ok()?,
            number: number.parse().ok()?,
        })
    }
}

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.worker, self.number)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Change {
    Add,
    Remove,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The server has said at this time that the write took effect.
    Acknowledged(Time),
    /// There was no reply, or one that leaves it open.
    InDoubt,
    /// The server has found nothing to remove.
    NothingFound,
    Refused,
}

impl Outcome {
    pub(crate) fn may_have_effect(self) -> bool {
        matches!(self, Outcome::Acknowledged(_) | Outcome::InDoubt)
    }

    /// The time of the acknowledgment.
    pub(crate) fn time(self) -> Option<Time> {
        match self {
            Outcome::Acknowledged(time) => Some(time),
            _ => None,
        }
    }
}

/// A command of a worker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write {
    pub(crate) queue: usize,
    pub(crate) job: Job,
    pub(crate) change: Change,
    pub(crate) sent: Time,
    pub(crate) outcome: Outcome,
    /// Counts the worker's connections. None through `plain-port`, where one connection may lead to several primaries.
    pub(crate) connection: Option<u32>,
    /// True for a removal by FLUSHALL, which also replaces the snapshot.
    pub(crate) is_saved: bool,
}

/// A command by which the operator has deleted the whole first queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flush {
    /// True for FLUSHALL, and false for DEL.
    pub(crate) is_saved: bool,
    pub(crate) sent: Time,
    pub(crate) outcome: Outcome,
}

impl Flush {
    /// The removal of the added job by this flush. None if the flush was refused, or had ended before the addition.
    fn removal_after(&self, addition: &Write) -> Option<Write> {
        let has_ended_before = self.outcome.time().is_some_and(|time| time < addition.sent);
        let came_after = addition.outcome.time().is_some_and(|time| time < self.sent);
        (addition.queue == 0 && self.outcome.may_have_effect() && !has_ended_before).then_some(
            Write {
                change: Change::Remove,
                sent: self.sent,
                outcome: if came_after {
                    self.outcome
                } else {
                    Outcome::InDoubt
                },
                connection: None,
                is_saved: self.is_saved,
                ..*addition
            },
        )
    }
}

/// A REDIRECT that a worker has got.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Redirect {
    pub(crate) time: Time,
    pub(crate) from: IpAddr,
    pub(crate) to: IpAddr,
}

/// A SCAN through a `plain-port` that has failed twice, although the same port has served reads just before and after each time.
#[derive(Clone, Debug)]
pub(crate) struct FailedScan {
    pub(crate) server: usize,
    pub(crate) times: RangeInclusive<Time>,
    pub(crate) reply: String,
}

/// A WAIT after a new job.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub(crate) job: Job,
    /// From the command until the end of the search for the job.
    pub(crate) times: RangeInclusive<Time>,
    /// The reply to WAIT.
    pub(crate) confirmed: usize,
    /// Number of other servers that have not denied the job right after that reply.
    pub(crate) possible: usize,
}

/// An XREAD that has waited for the next entry of the stream.
#[derive(Clone, Debug)]
pub(crate) struct StreamRead {
    pub(crate) server: usize,
    pub(crate) times: RangeInclusive<Time>,
    /// The time at which the returned entry was sent. None after a timeout.
    pub(crate) entry: Option<Time>,
}

/// A move of a queue's slot, key by key.
#[derive(Clone, Debug)]
pub(crate) struct Reshard {
    pub(crate) queue: usize,
    /// Ends at [`Time::MAX`] while the move lasts.
    pub(crate) times: RangeInclusive<Time>,
}

/// A published message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Message {
    /// Counts the publisher's connections. It opens a new one after any failure.
    pub(crate) connection: u32,
    /// Counts all messages.
    pub(crate) number: u32,
}

/// One connection of a subscriber.
#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    pub(crate) server: usize,
    /// With the times of their arrivals.
    pub(crate) messages: Vec<(Time, Message)>,
}

/// The role and the data that an observer has read from a server at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    /// The time of the request.
    pub(crate) time: Time,
    /// The time of the reply. A restarted primary holds reads until it has heard its replicas.
    pub(crate) replied: Time,
    /// Index of the server's [`Life`].
    pub(crate) life: usize,
    /// The host that a replica copies. None for a primary.
    pub(crate) primary: Option<String>,
    /// The jobs of each queue. None if the server does not have that queue, or does not serve.
    pub(crate) queues: Vec<Option<Vec<Job>>>,
    /// For each queue, true if the server has replied MOVED.
    pub(crate) is_elsewhere: Vec<bool>,
    /// True if the server has replied LOADING to PING.
    pub(crate) is_loading: bool,
    /// True if `/readyz` has succeeded. None without an `http-port`.
    pub(crate) is_ready: Option<bool>,
    /// The reply to DEBUG DIGEST, at the end of a run.
    pub(crate) digest: Option<String>,
}

impl Observation {
    /// True if the server serves this queue as its primary.
    pub(crate) fn leads(&self, queue: usize) -> bool {
        self.primary.is_none() && self.queues[queue].is_some()
    }
}

/// One process of a node.
#[derive(Clone, Debug)]
pub(crate) struct Life {
    pub(crate) started: Time,
    /// The name or the address by which other nodes know it.
    pub(crate) host: String,
    pub(crate) forgotten: PossibleLoss,
    /// False if its disk had neither a snapshot nor an AOF.
    pub(crate) has_files: bool,
}

/// The writes of the previous process that a server's files may lack, by the manual's account of persistence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PossibleLoss {
    Nothing,
    /// Those since the last snapshot, or since the last sync of the AOF.
    Unsaved,
    Anything,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// A clean stop and start, with files that keep the data.
    CleanRestart,
    /// Any other end of the process, until it is started again.
    Outage,
    Freeze,
    Links,
    SlowDisk,
    FullDisk,
    ClockStep,
    /// A command by which the operator accepts a loss of writes.
    Emergency,
}

/// A time in which a node was not left alone.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Disturbance {
    pub(crate) node: usize,
    pub(crate) trouble: Trouble,
    pub(crate) from: Time,
    /// [`Time::MAX`] while it lasts.
    pub(crate) until: Time,
}

impl Trouble {
    pub(crate) fn is_restart(self) -> bool {
        matches!(self, Trouble::CleanRestart | Trouble::Outage)
    }
}

impl Disturbance {
    pub(crate) fn touches(&self, times: &RangeInclusive<Time>) -> bool {
        self.from <= *times.end() && *times.start() <= self.until
    }
}

#[derive(Debug, Default)]
pub(crate) struct History {
    /// The time at which all nodes were ready.
    pub(crate) formed: Time,
    pub(crate) writes: Vec<Write>,
    pub(crate) flushes: Vec<Flush>,
    /// The times at which the operator has asked for a FAILOVER, or for one by the Sentinels.
    pub(crate) switches: Vec<Time>,
    /// The queues whose slots the operator has tried to move in any way, with the times.
    pub(crate) moves: Vec<(usize, Time)>,
    pub(crate) reshards: Vec<Reshard>,
    /// The nodes of a cluster that have lost their identity.
    pub(crate) replaced: Vec<usize>,
    /// The replicas that the operator has taken away from their primaries at present. No client uses their data.
    pub(crate) detached: Vec<usize>,
    pub(crate) waits: Vec<Wait>,
    /// The times at which the acknowledged entries of the stream were sent.
    pub(crate) stream_entries: Vec<Time>,
    pub(crate) stream_reads: Vec<StreamRead>,
    /// The times at which other clients than the workers have sent commands that may have changed data.
    pub(crate) other_writes: Vec<Time>,
    pub(crate) redirects: Vec<Redirect>,
    pub(crate) failed_scans: Vec<FailedScan>,
    pub(crate) subscriptions: Vec<Subscription>,
    /// By server, in the order of time.
    pub(crate) observations: Vec<Vec<Observation>>,
    /// By node.
    pub(crate) lives: Vec<Vec<Life>>,
    pub(crate) disturbances: Vec<Disturbance>,
}

impl History {
    /// The last time at which a restarted server was seen to load its data.
    pub(crate) fn end_of_loading(&self, restart: &Disturbance) -> Time {
        let observations = self.observations.get(restart.node).into_iter().flatten();
        let later = observations.filter(|seen| seen.time >= restart.until);
        let last = later.take_while(|seen| seen.is_loading).last();
        last.map_or(restart.until, |seen| seen.time)
    }

    /// The commands of the workers, and the removals of each job by the first flush that may have found it and by the first that has.
    pub(crate) fn attempts(&self) -> Vec<Write> {
        let additions = self
            .writes
            .iter()
            .filter(|write| write.change == Change::Add);
        let flushed = additions.flat_map(|addition| {
            let removals = self
                .flushes
                .iter()
                .filter_map(|flush| flush.removal_after(addition));
            let certain = removals
                .clone()
                .find(|removal| removal.outcome.time().is_some());
            removals
                .take(1)
                .filter(|first| first.outcome == Outcome::InDoubt)
                .chain(certain)
        });
        self.writes.iter().copied().chain(flushed).collect()
    }

    /// For each change of a job, the attempt that says most about it: the last acknowledged one, or else one that is in doubt.
    pub(crate) fn effects(&self) -> BTreeMap<(Job, Change), Write> {
        let mut attempts = self.attempts();
        attempts.sort_by_key(|write| (write.outcome.time(), write.outcome.may_have_effect()));
        BTreeMap::from_iter(
            attempts
                .into_iter()
                .map(|write| ((write.job, write.change), write)),
        )
    }

    /// The time of the first command that may have removed an added job. [`Time::MAX`] if there was none.
    pub(crate) fn first_removal_of(&self, addition: &Write) -> Time {
        let flushes = self
            .flushes
            .iter()
            .filter_map(|flush| flush.removal_after(addition));
        let removals = self.writes.iter().copied().chain(flushes).filter(|write| {
            write.job == addition.job
                && write.change == Change::Remove
                && write.outcome.may_have_effect()
        });
        removals.map(|write| write.sent).min().unwrap_or(Time::MAX)
    }

    /// True if the `running` servers that have the queue have all shown the same jobs after `since`.
    pub(crate) fn agrees_on(&self, queue: usize, running: &[usize], since: Time) -> bool {
        let latest = running.iter().filter(|server| self.holds(**server, queue));
        let mut states = latest.map(|server| {
            let seen = self.observations[*server]
                .last()
                .filter(|seen| seen.time > since)?;
            seen.queues[queue].as_ref()
        });
        let first = states.next();
        first.is_none_or(|first| first.is_some() && states.all(|state| state == first))
    }

    /// True if nothing has disturbed any node in these times.
    pub(crate) fn is_calm(&self, times: &RangeInclusive<Time>) -> bool {
        !self.disturbances.iter().any(|one| one.touches(times))
    }

    pub(crate) fn is_resharding(&self, time: Time) -> bool {
        self.reshards
            .iter()
            .any(|reshard| reshard.times.contains(&time))
    }

    /// The server that has last been seen as the primary of a queue. Of two such servers, the one that became it later.
    pub(crate) fn primary_of(&self, queue: usize) -> Option<usize> {
        let servers = self.observations.iter().enumerate();
        let reigns = servers.filter_map(|(server, seen)| {
            let leads = |observation: &Observation| observation.leads(queue);
            let last = seen.iter().rposition(leads)?;
            let reign = seen[..=last]
                .iter()
                .rev()
                .take_while(|earlier| leads(earlier));
            let has_stepped_down = seen[last..].iter().any(|later| later.primary.is_some());
            Some((!has_stepped_down, reign.last()?.time, server))
        });
        reigns.max().map(|(_, _, server)| server)
    }

    /// True if a server has had this queue when it last showed any.
    pub(crate) fn holds(&self, server: usize, queue: usize) -> bool {
        let mut latest_first = self.observations[server].iter().rev();
        let last = latest_first.find(|seen| seen.queues.iter().any(Option::is_some));
        last.is_some_and(|seen| seen.queues[queue].is_some())
    }

    /// The largest loss of writes that the restarts of a node between two of its processes allow.
    pub(crate) fn forgotten(&self, node: usize, earlier: usize, later: usize) -> PossibleLoss {
        let lives = self.lives[node][earlier + 1..=later].iter();
        lives
            .map(|life| life.forgotten)
            .max()
            .unwrap_or(PossibleLoss::Nothing)
    }
}
