//! Decides on core 0 when the AOF of a member gets a [note](replication::members::stored).
//!
//! A primary's AOF has the bytes of its stream, so it needs a note only where the two differ, as
//! after a PING or a PUBLISH. A replica's AOF has other bytes. It gets a note a few milliseconds after
//! the commands that the note describes.
//!
//! Invariants:
//! - A note follows all commands up to its offset in the file.
//! - A primary confirms no write before its AOF has all earlier notes. The journal has no notes, so
//!   after a kill the server would otherwise take its data for older than it is.

use super::held::waits_for_replicas;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::log::core_state::CoreLog;
use crate::replication::core_state::CoreReplication;
use engine::effect::readers::Reader;
use engine::order::{LogPosition, ShardId};
use engine::time::SteadyMillis;
use persistence::log::Batch;
use replication::ReplicationOffset;
use replication::members::Origin;
use replication::members::stored::{Note, Notes};
use std::sync::Arc;
use storage::aof::orders::Order;
use storage::aof::state::Phase;
use storage::replication::members::notes::PendingNote;

/// Shortest time between two notes of a replica, in milliseconds.
const REPLICA_PERIOD_MS: i64 = 5;
/// Time without writes after which a primary notes the exact end of its data, in milliseconds. Its
/// replicas then get a partial resync even after a kill.
const QUIET_MS: i64 = 100;

/// The notes that core 0 has passed to the writer thread.
#[derive(Default)]
pub(in crate::replication) struct Noting {
    /// None while the AOF is off, and until its first note.
    passed: Option<Notes>,
    /// Copy of the member's origin, which successive notes share.
    origin: Option<Arc<Origin>>,
    next: NextNote,
    /// Time of the last note or batch.
    passed_at: SteadyMillis,
}

/// Progress of a replica's next note.
#[derive(Default)]
enum NextNote {
    /// The last note still holds.
    #[default]
    Needless,
    /// It waits for the end of the period.
    Due,
    /// Core 0 has asked itself for the log position above the commands that it describes.
    Asked(Note),
    /// It follows the commands below this position.
    Placed(Note, LogPosition),
}

impl Noting {
    /// Time at which a replica's next note is due.
    pub(in crate::replication) fn deadline(&self) -> Option<SteadyMillis> {
        matches!(self.next, NextNote::Due)
            .then(|| SteadyMillis(self.passed_at.0 + REPLICA_PERIOD_MS))
    }

    fn last(&self) -> Option<&Note> {
        self.passed.as_ref()?.last()
    }

    /// Makes `note` the last one. The file describes the stream up to `covered` without it.
    fn pass(
        &mut self,
        context: &CoreContext,
        note: Option<Note>,
        covered: ReplicationOffset,
    ) -> PendingNote {
        self.passed = Some(Notes::ending_with(note.clone()));
        (self.next, self.passed_at) = (NextNote::Needless, context.steady);
        PendingNote::new(&context.process.replication, note, covered)
    }

    /// Sends a note to the writer thread.
    fn send(&mut self, context: &CoreContext, note: Option<Note>) {
        let pending = self.pass(context, note, ReplicationOffset::default());
        context
            .process
            .storage
            .append_only
            .order(Order::Note(pending));
    }

    /// On a primary: the note that must follow `bytes` more bytes of commands, if they don't lead to
    /// the state `now` by themselves.
    fn after_commands(
        &mut self,
        context: &CoreContext,
        bytes: usize,
        now: Option<Note>,
    ) -> Option<PendingNote> {
        let continues = |last: &&Note| {
            last.is_of_primary && now.as_ref().is_some_and(|it| it.origin == last.origin)
        };
        let covered = self.last().filter(continues).map(|last| last.offset);
        if let Some(passed) = self.passed.as_mut().filter(|_| bytes > 0) {
            passed.pass(bytes);
            self.passed_at = context.steady;
        }
        let is_implied = covered
            .zip(now.as_ref())
            .is_some_and(|(from, now)| from + bytes == now.offset);
        let is_busy = context.steady.0 - self.passed_at.0 < QUIET_MS;
        let is_known = self.passed.is_some() && self.last() == now.as_ref();
        (!(is_implied && is_busy || is_known))
            .then(|| self.pass(context, now, covered.unwrap_or_default()))
    }

    /// On a replica: takes the next step towards a note about the state `now`.
    fn follow(&mut self, context: &mut CoreContext, log: &CoreLog, now: Option<Note>) {
        let inexact = |note: Note| Note {
            history: None,
            ..note
        };
        // No commands are on their way to the file when it is opened, or when the role changes.
        let is_first = self.passed.is_none() || self.last().is_some_and(|it| it.is_of_primary);
        if is_first || now.is_none() && self.last().is_some() {
            self.send(context, now.clone().map(inexact));
        }
        let Some(now) = now.filter(|_| context.process.storage.append_only.phase() == Phase::On)
        else {
            self.next = NextNote::Needless;
            return;
        };
        match &self.next {
            NextNote::Placed(note, below) if log.has_passed_on(*below) => {
                let note = if *note == now {
                    now.clone()
                } else {
                    inexact(note.clone())
                };
                self.send(context, Some(note));
            }
            NextNote::Placed(..) | NextNote::Asked(_) => return,
            NextNote::Needless | NextNote::Due => {}
        }
        self.next = if self.last() == Some(&now) {
            NextNote::Needless
        } else if context.steady.0 - self.passed_at.0 < REPLICA_PERIOD_MS {
            NextNote::Due
        } else {
            context.tell_one(ShardId(0), |core| {
                let next = &mut core.replication.noting.next;
                if let NextNote::Asked(note) = std::mem::take(next) {
                    *next = NextNote::Placed(note, core.log.announce_log_end(&mut core.context));
                }
            });
            NextNote::Asked(now)
        };
    }
}

impl CoreReplication {
    /// On core 0: the origin of this member's data. None if it lacks a write of its primary.
    pub(crate) fn origin(&mut self, context: &CoreContext) -> Option<Arc<Origin>> {
        let state = context.process.replication.members.lock();
        let membership = state.membership.as_ref()?;
        if !membership.has_origin(self.noting.origin.as_deref()) {
            self.noting.origin = membership.origin().map(Arc::new);
        }
        let is_complete = self.followed.as_ref().is_none_or(|it| it.has_all_writes());
        self.noting.origin.clone().filter(|_| is_complete)
    }

    /// The note about the data, once all submitted commands have run.
    fn present_note(&mut self, context: &CoreContext, log: &CoreLog) -> Option<Note> {
        let origin = self.origin(context)?;
        let history = context.process.replication.history();
        let (submitted, db) = match &self.followed {
            Some(followed) => followed.progress(),
            None => (0, Some(log.selected_in_log().unwrap_or_default())),
        };
        Some(Note {
            origin,
            offset: history.offset() + submitted,
            history: db.map(|db| (history.id(), db)),
            is_of_primary: self.followed.is_none(),
        })
    }

    /// On core 0: the note that belongs after a batch, which has just joined the stream.
    #[inline]
    pub(crate) fn note_after(
        &mut self,
        context: &CoreContext,
        log: &CoreLog,
        batch: &Batch,
    ) -> Option<PendingNote> {
        if !waits_for_replicas(context) || self.is_following() || !has_file(context) {
            return None;
        }
        let left_out: usize = batch
            .only_for(Reader::Replicas)
            .iter()
            .map(|it| it.len())
            .sum();
        let now = self.present_note(context, log);
        self.noting
            .after_commands(context, batch.bytes.len() - left_out, now)
    }

    /// On core 0: notes the exact end of the data. The log is complete, and no write follows.
    pub(crate) fn note_end(&mut self, context: &CoreContext, log: &CoreLog) {
        if has_file(context)
            && self
                .followed
                .as_ref()
                .is_none_or(|it| it.has_submitted_all())
        {
            let now = self.present_note(context, log);
            self.noting.send(context, now);
        }
    }
}

fn has_file(context: &CoreContext) -> bool {
    context.process.storage.append_only.has_file()
}

/// Notes what has changed in this tick without a batch of the log.
#[inline]
pub(in crate::replication) fn note_changes(core: &mut ServerCore) {
    let (context, replication) = (&mut core.context, &mut core.replication);
    let is_member = waits_for_replicas(context) && context.me() == ShardId(0);
    if !is_member && replication.noting.last().is_none() {
        return;
    }
    let now = replication.present_note(context, &core.log);
    let noting = &mut replication.noting;
    match &replication.followed {
        _ if !has_file(context) => (noting.passed, noting.next) = (None, NextNote::Needless),
        Some(followed) if followed.has_submitted_all() => noting.follow(context, &core.log, now),
        Some(_) => {}
        None => {
            if let Some(pending) = noting.after_commands(context, 0, now) {
                context
                    .process
                    .storage
                    .append_only
                    .order(Order::Note(pending));
            }
        }
    }
    let mut state = context.process.replication.members.lock();
    if std::mem::take(&mut state.has_unnoted_term) {
        context.process.replication.confirm(&mut state);
    }
}
