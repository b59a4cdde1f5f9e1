//! A primary: its replicas, and the part of the stream that they still need.
//!
//! Invariants:
//! - While there is a backlog, every byte of the stream is appended to it.
//! - The backlog holds all that a replica still needs, however far it lags. The caller disconnects replicas that exceed the
//!   limit.
//! - Bytes stay in the backlog until they are written to the append-only file, so the two overlap.

pub mod needs;
pub mod probe;
mod replica;
pub mod screen;

use std::path::Path;
use std::sync::Arc;

use engine::time::SteadyMillis;

pub use replica::{Content, Introduction, Link, Product, Replica, ReplicaId, SnapshotForm, Stage};

use crate::backlog::{Backlog, Slice};
use crate::history::{History, Resync};
use crate::id::ReplicationId;
use crate::offset::ReplicationOffset;
use crate::trail::{Older, Passage, Trail, TrailNumber};
use engine::resp::spliced::Piece;

/// Request of a replica for a partial resync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResyncRequest {
    /// History of the replica's data.
    pub history: ReplicationId,
    /// Offset of the replica's data.
    pub offset: ReplicationOffset,
}

/// Reasons why a replica needs a full resync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Its data is not part of our history.
    OtherHistory,
    /// The bytes it lacks are no longer available.
    Missing,
}

/// Accepted partial resync.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resumed {
    /// Offset at which the replica continues.
    pub from: ReplicationOffset,
    /// Parts of the stream older than the backlog, which are sent first.
    pub older: Vec<Older>,
}

/// Relation of a part of the stream to the append-only file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogStatus {
    /// Not in the file, though it may change data.
    Unlogged,
    /// In the file.
    Logged,
    /// Not in the file, as it changes no data.
    NoData,
}

/// Limit on the bytes of the stream that wait for a replica, as `client-output-buffer-limit replica`. 0 means no limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Limit {
    /// Bytes that are never allowed to be exceeded.
    pub hard: u64,
    /// Bytes that may be exceeded for at most `soft_time`.
    pub soft: u64,
    /// Milliseconds.
    pub soft_time: i64,
}

/// Numbers of resyncs since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Full resyncs.
    pub full: u64,
    /// Partial resyncs.
    pub partial: u64,
    /// Partial resyncs that were requested but had to become full ones.
    pub refused: u64,
}

/// Replicas of a primary, and the part of the stream that they still need.
#[derive(Debug, Default)]
pub struct Primary {
    replicas: Vec<Replica>,
    backlog: Option<Backlog>,
    trail: Trail,
    /// Time at which the last replica left.
    alone_since: SteadyMillis,
    /// Statistics for INFO.
    pub counts: Counts,
}

impl Primary {
    /// All replicas, in the order in which they connected.
    pub fn replicas(&self) -> &[Replica] {
        &self.replicas
    }

    /// The replicas that hold a copy of the data. Only these count for WAIT, `min-replicas-to-write`, a failover and a shutdown.
    pub fn copies(&self) -> impl Iterator<Item = &Replica> {
        let all = self.replicas.iter();
        all.filter(|replica| !replica.introduction.is_observer)
    }

    /// The replica with this number.
    pub fn replica(&self, id: ReplicaId) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.id == id)
    }

    fn replica_mut(&mut self, id: ReplicaId) -> Option<&mut Replica> {
        self.replicas.iter_mut().find(|replica| replica.id == id)
    }

    /// The backlog; None if it is disabled or was freed.
    pub fn backlog(&self) -> Option<&Backlog> {
        self.backlog.as_ref()
    }

    /// Memory of the index of the stream in log files, in bytes.
    pub fn trail_bytes(&self) -> usize {
        self.trail.allocated()
    }

    /// Starts a backlog of `limit` bytes at `start`.
    pub fn open_backlog(&mut self, start: ReplicationOffset, limit: u64) {
        self.backlog = Some(Backlog::new(start, limit));
        self.trail.begin_anew();
    }

    /// Changes the size of the backlog.
    pub fn limit_backlog(&mut self, limit: u64) {
        if let Some(backlog) = &mut self.backlog {
            backlog.set_limit(limit);
        }
    }

    /// Frees the backlog.
    pub fn drop_backlog(&mut self) {
        self.backlog = None;
        self.trail.begin_anew();
    }

    /// Time since which there has been a backlog but no replica, for `repl-backlog-ttl`. None if there are replicas.
    pub fn alone_since(&self) -> Option<SteadyMillis> {
        let is_alone = self.backlog.is_some() && self.replicas.is_empty();
        is_alone.then_some(self.alone_since)
    }

    /// Restarts the time without replicas, as when this server becomes a primary.
    pub fn begin(&mut self, now: SteadyMillis) {
        self.alone_since = now;
    }

    /// As [`Primary::push_pieces`], for plain bytes.
    #[cfg(test)]
    pub(crate) fn push(&mut self, bytes: &[u8], status: LogStatus) -> Option<TrailNumber> {
        self.push_pieces(std::iter::once(Piece::Plain(bytes)), status)
    }

    /// Appends pieces to the stream. Returns the trail they belong to if the append-only file gets them, too.
    pub fn push_pieces<'a>(
        &mut self,
        pieces: impl Iterator<Item = Piece<'a>>,
        status: LogStatus,
    ) -> Option<TrailNumber> {
        let start = self.backlog.as_ref()?.end();
        let trail = match status {
            LogStatus::Unlogged => {
                self.trail.begin_anew();
                None
            }
            LogStatus::Logged => Some(self.trail.expect(start)),
            LogStatus::NoData => None,
        };
        self.keep_what_is_needed();
        let backlog = self.backlog.as_mut()?;
        pieces.for_each(|piece| backlog.push_piece(piece));
        if status == LogStatus::NoData {
            self.trail.pass(start, backlog);
        }
        trail
    }

    /// Records that a part of the stream was written to `file`.
    pub fn filed(&mut self, file: &Arc<Path>, passage: Passage) {
        if let Some(backlog) = &self.backlog {
            self.trail.push(file, passage, backlog);
        }
        self.keep_what_is_needed();
    }

    /// Records that the log was reduced to `file`, its newest one, which is now called `name`.
    pub fn keep_file(&mut self, file: &Path, name: &Arc<Path>) {
        self.trail.keep_only(file, name);
    }

    /// Forgets all log files: they may be deleted, or the stream is no longer written to them.
    pub fn forget_files(&mut self) {
        self.trail.begin_anew();
        self.keep_what_is_needed();
    }

    /// Starts a partial resync if the history matches and all missing bytes are available, in the backlog or in log files. The
    /// replica then counts as following.
    ///
    /// # Errors
    /// Reason why the replica needs a full resync.
    pub fn resume(
        &mut self,
        history: &History,
        request: ResyncRequest,
        replica: Replica,
    ) -> Result<Resumed, Refusal> {
        let Resync::Partial(from) = history.resync(&request.history, request.offset) else {
            return Err(Refusal::OtherHistory);
        };
        let kept = self.backlog.as_ref().ok_or(Refusal::Missing)?.start();
        let older = if from < kept {
            self.trail.lead(from, kept).ok_or(Refusal::Missing)?
        } else {
            Vec::new()
        };
        let next = from.max(kept);
        self.counts.partial += 1;
        let mut replica = replica;
        replica.stage = Stage::Follows { next };
        self.replicas.push(replica);
        self.keep_what_is_needed();
        Ok(Resumed { from, older })
    }

    /// Adds a replica that waits for a snapshot.
    pub fn admit(&mut self, replica: Replica) {
        self.counts.full += 1;
        self.replicas.push(replica);
    }

    /// A replica that has just connected and waits for a snapshot.
    pub fn newcomer(
        id: ReplicaId,
        link: Link,
        introduction: Introduction,
        now: SteadyMillis,
    ) -> Replica {
        Replica {
            id,
            link,
            introduction,
            stage: Stage::Waits { since: now },
            acknowledged: None,
            durable: None,
            received_at: now,
            late_since: None,
        }
    }

    /// Replicas without a snapshot in progress, with the time since which each waits.
    pub fn waiting(&self) -> impl Iterator<Item = (&Replica, SteadyMillis)> {
        self.replicas
            .iter()
            .filter_map(|replica| match replica.stage {
                Stage::Waits { since } => Some((replica, since)),
                _ => None,
            })
    }

    /// Form of the snapshot for the replica with the longest wait.
    pub fn waited_form(&self) -> SnapshotForm {
        let first = self.waiting().next();
        first
            .map(|(replica, _)| replica.introduction.form())
            .unwrap_or_default()
    }

    /// Records that a snapshot for a waiting replica has begun.
    pub fn begin_loading(&mut self, id: ReplicaId, now: SteadyMillis) {
        if let Some(replica) = self.replica_mut(id)
            && matches!(replica.stage, Stage::Waits { .. })
        {
            replica.stage = Stage::Loads {
                start: None,
                progress: now,
                has_begun: false,
            };
        }
    }

    /// Records the offset at which the stream continues after the replica's snapshot. Returns the replica, if it is still
    /// connected.
    pub fn start_known(&mut self, id: ReplicaId, at: ReplicationOffset) -> Option<&Replica> {
        let replica = self.replica_mut(id)?;
        let Stage::Loads { start, .. } = &mut replica.stage else {
            return None;
        };
        *start = Some(at);
        self.keep_what_is_needed();
        self.replica(id)
    }

    /// Records that the replica has received a part of its snapshot.
    pub fn note_progress(&mut self, id: ReplicaId, now: SteadyMillis) {
        if let Some(Replica {
            stage:
                Stage::Loads {
                    progress,
                    has_begun,
                    ..
                },
            ..
        }) = self.replica_mut(id)
        {
            (*progress, *has_begun) = (now, true);
        }
    }

    /// Restarts the timeout of a replica that has received all of the snapshot written so far: the delay is not its fault.
    pub fn restart_timeout(&mut self, id: ReplicaId, now: SteadyMillis) {
        if let Some(Replica {
            stage: Stage::Loads { progress, .. },
            ..
        }) = self.replica_mut(id)
        {
            *progress = now;
        }
    }

    /// Records that the whole snapshot was sent. With `confirms` the replica must acknowledge it before it gets the stream.
    /// Returns its new stage.
    pub fn delivered(&mut self, id: ReplicaId, confirms: bool, now: SteadyMillis) -> Option<Stage> {
        let replica = self.replica_mut(id)?;
        let start = match replica.stage {
            Stage::Loads {
                start: Some(start), ..
            } => start,
            // Old parts of the stream, sent from files, are no snapshot.
            Stage::Follows { .. } => return Some(replica.stage),
            _ => return None,
        };
        replica.received_at = now;
        if replica.introduction.wants_snapshot_only {
            replica.stage = Stage::Done;
        } else if confirms {
            replica.stage = Stage::Confirms { start };
        } else {
            replica.follow(start, now);
        }
        Some(replica.stage)
    }

    /// Handles REPLCONF ACK: the offset applied and the one that is durable. Returns true if the replica starts following now.
    pub fn acknowledge(
        &mut self,
        id: ReplicaId,
        offset: ReplicationOffset,
        durable: Option<ReplicationOffset>,
        now: SteadyMillis,
    ) -> bool {
        let Some(replica) = self.replica_mut(id) else {
            return false;
        };
        if matches!(replica.stage, Stage::Waits { .. } | Stage::Loads { .. }) {
            // The replica still reports the offset of its old data, perhaps from another history.
            return false;
        }
        replica.acknowledged = replica.acknowledged.max(Some(offset));
        replica.durable = replica.durable.max(durable);
        replica.received_at = now;
        let Stage::Confirms { start } = replica.stage else {
            return false;
        };
        replica.follow(start, now);
        true
    }

    /// Notes an empty line of a replica, by which it shows that it is alive while it loads a snapshot.
    pub fn note_heartbeat(&mut self, id: ReplicaId, now: SteadyMillis) {
        if let Some(replica) = self.replica_mut(id) {
            replica.received_at = now;
        }
    }

    /// Takes the next bytes of the stream for a replica, about `most` of them.
    pub fn take(&mut self, id: ReplicaId, most: usize) -> Vec<Slice> {
        let Some(backlog) = &self.backlog else {
            return Vec::new();
        };
        let Some(Replica {
            stage: Stage::Follows { next },
            ..
        }) = self.replicas.iter_mut().find(|replica| replica.id == id)
        else {
            return Vec::new();
        };
        let slices = backlog.slices(*next, most).unwrap_or_default();
        if !slices.is_empty() {
            *next += slices.iter().map(|slice| slice.bytes().len()).sum();
            self.keep_what_is_needed();
        }
        slices
    }

    /// Bytes kept for the slowest replica beyond the size of the backlog.
    pub fn excess(&self) -> u64 {
        self.backlog.as_ref().map_or(0, Backlog::excess)
    }

    /// Stops the stream to all replicas, because the history changed and they must request a resync. Returns the connections to
    /// close.
    pub fn dismiss_all(&mut self) -> Vec<Link> {
        for replica in &mut self.replicas {
            replica.stage = Stage::Done;
        }
        self.keep_what_is_needed();
        self.replicas.iter().map(|replica| replica.link).collect()
    }

    /// Removes a replica whose connection was closed.
    pub fn remove(&mut self, id: ReplicaId, now: SteadyMillis) -> Option<Replica> {
        let index = self.replicas.iter().position(|replica| replica.id == id)?;
        let replica = self.replicas.remove(index);
        if self.replicas.is_empty() {
            self.alone_since = now;
        }
        self.keep_what_is_needed();
        Some(replica)
    }

    /// Number of replicas that follow the stream and sent an acknowledgement in the last `lag` seconds.
    pub fn good(&self, lag: i64, now: SteadyMillis) -> usize {
        let online = self.copies().filter(|replica| replica.is_online());
        online.filter(|replica| replica.lag(now) <= lag).count()
    }

    /// Number of following replicas that have acknowledged `offset`.
    pub fn count_acknowledged(&self, offset: ReplicationOffset) -> usize {
        let online = self.copies().filter(|replica| replica.is_online());
        online
            .filter(|replica| replica.acknowledged >= Some(offset))
            .count()
    }

    /// Number of following replicas that have made everything before `offset` durable.
    pub fn count_durable(&self, offset: ReplicationOffset) -> usize {
        let online = self.copies().filter(|replica| replica.is_online());
        online
            .filter(|replica| replica.durable >= Some(offset))
            .count()
    }

    /// Replicas that have sent nothing, or received nothing of their snapshot, for more than `timeout` milliseconds.
    pub fn silent(&self, timeout: i64, now: SteadyMillis) -> Vec<ReplicaId> {
        let is_silent = |replica: &&Replica| {
            let since = match replica.stage {
                Stage::Follows { .. } if !replica.introduction.is_mute => replica.received_at,
                Stage::Confirms { .. } | Stage::Done => replica.received_at,
                Stage::Loads {
                    start: Some(_),
                    progress,
                    ..
                } => progress,
                _ => return false,
            };
            now.0 - since.0 > timeout
        };
        let silent = self.replicas.iter().filter(is_silent);
        silent.map(|replica| replica.id).collect()
    }

    /// Replicas that exceed the output buffer limit.
    pub fn overdue(&mut self, limit: Limit, now: SteadyMillis) -> Vec<ReplicaId> {
        let Some(end) = self.backlog.as_ref().map(Backlog::end) else {
            return Vec::new();
        };
        let exceeds = |replica: &mut Replica| {
            let owed = replica.needs().map_or(0, |needs| end - needs);
            if limit.hard > 0 && owed > limit.hard {
                return true;
            }
            if limit.soft == 0 || owed <= limit.soft {
                replica.late_since = None;
                return false;
            }
            now.0 - replica.late_since.get_or_insert(now).0 > limit.soft_time
        };
        let overdue = self
            .replicas
            .iter_mut()
            .filter_map(|replica| exceeds(replica).then_some(replica.id));
        overdue.collect()
    }

    fn keep_what_is_needed(&mut self) {
        let needed = self.needed();
        if let Some(backlog) = &mut self.backlog {
            backlog.keep_from(needed);
        }
    }

    /// Offset after which the backlog must keep everything: for the slowest replica, or until it is written to a file.
    fn needed(&self) -> Option<ReplicationOffset> {
        let needs = self.replicas.iter().filter_map(Replica::needs);
        needs.chain(self.trail.needs()).min()
    }
}

#[cfg(test)]
mod tests;
