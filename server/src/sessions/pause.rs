//! Pauses: for some time all commands, or only writes, are held, and expired keys are not deleted. This serves CLIENT PAUSE,
//! and lets replicas catch up before a shutdown or failover.
//!
//! Every core knows all pauses. When the time of a pause is over, each core ends it without any message.

use super::Hold;
use super::core_state::CoreSessions;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::migration::moving::resume_deletions;
use crate::replication::replica::role::ALWAYS;
use engine::time::{SteadyMillis, UnixMillis};

/// Commands that are held during a pause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Paused {
    /// All commands.
    #[default]
    All,
    /// Commands that write or may be replicated.
    Writes,
}

/// Reason for a pause. Each reason has its own pause: the end of one does not release commands that another holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// CLIENT PAUSE.
    Client,
    /// CLIENT PAUSE waits for earlier writes. Its time counts from their end.
    EarlierWrites,
    /// Graceful shutdown: the process ends when the replicas have received all data.
    Shutdown,
    /// Failover: a replica takes over when it has received all data.
    Failover,
    /// A node gives up slots, which have to stay empty until all cores know it.
    EmptySlots,
}

/// Pause for one reason, or none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Period {
    /// End of the pause. A time in the past means that there is no pause.
    until: SteadyMillis,
    what: Paused,
}

/// Pauses for all reasons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pause {
    periods: [Period; 5],
}

impl Pause {
    fn current(&self, now: SteadyMillis) -> impl Iterator<Item = &Period> {
        self.periods.iter().filter(move |it| now < it.until)
    }

    /// Returns the time at which the first pause that is active at `now` ends.
    pub fn end(&self, now: SteadyMillis) -> Option<SteadyMillis> {
        self.current(now).map(|period| period.until).min()
    }

    /// True if the pause for this reason is active at `now`.
    pub fn is_for(&self, reason: Reason, now: SteadyMillis) -> bool {
        now < self.periods[reason as usize].until
    }

    /// Returns the commands that are held at `now`. If several pauses are active, `Paused::All` takes precedence.
    pub fn what(&self, now: SteadyMillis) -> Option<Paused> {
        let kinds = self.current(now).map(|period| period.what);
        kinds.min_by_key(|what| *what == Paused::Writes)
    }
}

impl CoreSessions {
    /// Pauses commands until `until`. If there is a pause for the same reason, the later end and the stricter kind apply.
    pub(crate) fn begin_pause(
        &mut self,
        context: &mut CoreContext,
        reason: Reason,
        until: SteadyMillis,
        what: Paused,
    ) {
        let period = &mut self.pause.periods[reason as usize];
        if period.what != Paused::All || context.steady >= period.until {
            period.what = what;
        }
        period.until = period.until.max(until);
        self.keep_expired(context);
    }

    /// Sets whether expired keys are only hidden, and not deleted. This is so during a pause and on a replica.
    pub(crate) fn keep_expired(&mut self, context: &mut CoreContext) {
        let is_replica = context.process.replication.following.is_replica();
        // No end time is needed for a pause: it ends by the steady clock, and the code that ends it calls this method again.
        let until = match is_replica || self.pause.what(context.steady).is_some() {
            true => ALWAYS,
            false => UnixMillis::default(),
        };
        let shard = context.engine.shard();
        shard.keep_expired_until = until;
        shard.own_expiries.keep(is_replica);
    }
}

impl ServerCore {
    /// Holds writes until the matching call of [`ServerCore::end_pause_preparation`].
    pub(crate) fn begin_pause_preparation(&mut self, client: u64) {
        self.sessions.preparing_pause.push(client);
        self.sessions.begin_pause(
            &mut self.context,
            Reason::EarlierWrites,
            SteadyMillis::NEVER,
            Paused::Writes,
        );
    }

    /// Sets the deadline of this client's pause, unless CLIENT UNPAUSE has come in between.
    pub(crate) fn end_pause_preparation(&mut self, client: u64, until: SteadyMillis, what: Paused) {
        let sessions = &mut self.sessions;
        let Some(index) = sessions.preparing_pause.iter().position(|id| *id == client) else {
            return;
        };
        sessions.preparing_pause.swap_remove(index);
        sessions.begin_pause(&mut self.context, Reason::Client, until, what);
        if sessions.preparing_pause.is_empty() {
            self.end_pause(Reason::EarlierWrites);
        }
    }

    /// Ends CLIENT PAUSE, even if it still waits for earlier writes.
    pub(crate) fn end_client_pause(&mut self) {
        self.sessions.preparing_pause.clear();
        self.end_pause(Reason::EarlierWrites);
        self.end_pause(Reason::Client);
    }

    /// Ends the pause for this reason, if there is one. Held clients continue unless another pause holds them.
    pub fn end_pause(&mut self, reason: Reason) {
        self.sessions.pause.periods[reason as usize] = Period::default();
        self.sessions.keep_expired(&mut self.context);
        self.try_held();
    }

    fn try_held(&mut self) {
        resume_deletions(self);
        self.context.release_all(Hold::Pause);
    }

    /// Ends the pauses that have reached their end, and releases the clients that they held.
    pub(super) fn end_pause_in_time(&mut self) {
        let (now, none) = (self.context.steady, Period::default());
        let periods = self.sessions.pause.periods.iter_mut();
        let mut over = periods.filter(|period| **period != none && now >= period.until);
        let count = over.by_ref().map(|period| *period = none).count();
        if count > 0 {
            self.sessions.keep_expired(&mut self.context);
            self.try_held();
        }
    }
}
