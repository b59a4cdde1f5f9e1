//! A member as the source of a stream: it greets replicas, counts their votes and acknowledgements, and lists them in the stream.

use engine::command::error::CommandError;
use engine::order::{LogPosition, ShardId};
use engine::time::SteadyMillis;
use replication::members::{Hello, Membership, Notice, Refusal, Welcome};
use replication::primary::{LogStatus, ResyncRequest};
use replication::{ReplicationOffset, Resync};

use super::reign::Fate;
use super::shared::State;
use crate::core::ServerCore;
use crate::replication::primary::link::{Greeted, Supply};
use crate::replication::restart;
use crate::sessions::Connection;

/// Time in milliseconds for which a member with newer data makes a primary outdated. It tries again every second.
const OUTDATED_FOR: i64 = 2500;

/// Time in milliseconds after the start in which a primary lists no members. It may have restarted, and must then meet a replica
/// of its former group before it founds a new one with empty replicas.
const REUNION: i64 = 2500;

/// Replicas repeat their handshake after an error with this code.
const CHANGED: CommandError =
    CommandError::new("NOMASTERLINK The role of this server has changed during the handshake");
const OLDER_DATA: CommandError =
    CommandError::new("NOMASTERLINK This server lacks writes that the replica has");

impl ServerCore {
    fn wanted_copies(&self) -> usize {
        self.settings.replication.replicas_before_reply as usize
    }

    /// Makes this server a member if its configuration says so. Any core may call this first, before it serves clients.
    pub(in crate::replication) fn begin_membership(&self, is_primary: bool) {
        let replication = &self.process.replication;
        let mut state = replication.members.lock();
        if self.waits_for_replicas() && state.membership.is_none() {
            state.membership = Some(Membership::new(replication.new_member()));
            if is_primary {
                self.lead(&mut state);
            }
        }
    }

    /// On core 0: applies a change of `replicas-before-reply` from or to 0. Connections are made anew, with another handshake.
    pub(crate) fn turn_membership(&mut self) {
        let process = self.process.clone();
        let members = &process.replication.members;
        if self.waits_for_replicas() {
            // A server that is becoming a replica is still the primary until it follows.
            self.begin_membership(!self.replication.is_following());
            members.lock().started = Some(SteadyMillis(self.steady.0 - REUNION));
            self.dismiss_replicas();
            self.kill_link();
            return;
        }
        if members.reign().is_some() {
            self.put_notice(&Notice::End);
        }
        let mut state = members.lock();
        members.resign(&mut state, Fate::Confirmed);
        state.membership = None;
        self.wake_holders(&mut state);
    }

    fn lead(&self, state: &mut State) {
        let replication = &self.process.replication;
        let end = replication.history().offset();
        (replication.members).lead(state, self.wanted_copies(), end, self.steady);
        let mut membership = state.membership.iter();
        if membership.any(|it| it.searches_group(self.steady)) {
            tracing::warn!(
                "This server lacks the list of members: writes wait until a member follows it, or for a minute"
            );
        }
    }

    /// On core 0, while all locks are held: this server becomes a primary, which has to be elected.
    pub(in crate::replication) fn lead_members(&mut self) {
        self.lead(&mut self.process.replication.members.lock());
    }

    /// On core 0, while all locks are held: this server follows another one. Replies that are not confirmed fail.
    pub(in crate::replication) fn resign_as_member(&mut self) {
        if !self.waits_for_replicas() {
            return;
        }
        let members = &self.process.replication.members;
        let mut state = members.lock();
        members.resign(&mut state, Fate::Failed);
        self.wake_holders(&mut state);
        drop(state);
        self.dismiss_replicas();
    }

    /// Answers the introduction of a replica. None if this server belongs to no group.
    ///
    /// # Errors
    /// The replica can't follow this server.
    pub(crate) fn greet_member(
        &mut self,
        connection: &mut Connection,
        hello: Hello,
    ) -> Result<Option<Welcome>, CommandError> {
        let mut state = self.process.replication.members.lock();
        let membership = state.membership.as_mut();
        let greeted = membership.map_or(Ok(None), |it| it.greet(&hello, self.steady));
        let welcome = greeted.map_err(|refusal| {
            if refusal == Refusal::OlderData {
                state.outdated_at = Some(self.steady);
            }
            CommandError::with(format!("NOTMEMBER {refusal}"))
        })?;
        let link = connection.replication.replica.get_or_insert_default();
        link.greeted = Some(Greeted {
            hello,
            welcome,
            is_copied: false,
            has_arrived: false,
        });
        Ok(welcome)
    }

    /// Like [`ServerCore::admit_replica`]. The request of a member is also its vote.
    ///
    /// # Errors
    /// The member must not follow this server at present.
    pub(crate) fn admit_member(
        &mut self,
        connection: &mut Connection,
        request: Option<ResyncRequest>,
    ) -> Result<(), CommandError> {
        let process = self.process.clone();
        // Held until the replica is registered, so that a change of role either refuses or dismisses it.
        let mut state = process.replication.members.lock();
        if let Some((greeted, membership)) = connection.greeted().zip(state.membership.as_mut()) {
            if !membership.keeps(greeted.welcome.as_ref()) {
                return Err(CHANGED);
            }
            let is_included = request.is_some_and(|request| {
                let history = process.replication.history();
                history.resync(&request.history, request.offset) != Resync::Full
            });
            let welcome = greeted.welcome.as_ref();
            if welcome.is_some_and(|it| !membership.accepted(&greeted.hello, it, is_included)) {
                state.outdated_at = Some(self.steady);
                return Err(OLDER_DATA);
            }
            self.request_member_tasks();
        }
        restart::admit(self, connection.replication.introduction(), request)?;
        self.admit_replica(connection, request);
        if let Some(link) = &mut connection.replication.replica
            && let Some(greeted) = &mut link.greeted
        {
            greeted.is_copied = matches!(link.supply, Supply::Nothing);
        }
        Ok(())
    }

    /// Counts the acknowledgement of a replica that is a member. Its first one shows that it follows the stream.
    pub(in crate::replication) fn member_acknowledges(
        &mut self,
        connection: &mut Connection,
        offset: ReplicationOffset,
    ) {
        let (id, process) = (connection.replica_id(), self.process.clone());
        let link = connection.replication.replica.as_mut();
        let Some(greeted) = link.and_then(|link| link.greeted.as_mut()) else {
            return;
        };
        let mut state = process.replication.members.lock();
        let primary = process.replication.primary();
        let replica = primary.replica(id).filter(|it| it.is_online());
        let membership = state.membership.as_mut();
        let Some((replica, membership)) = replica.zip(membership) else {
            return;
        };
        if greeted.welcome.is_none() {
            return;
        }
        if !std::mem::replace(&mut greeted.has_arrived, true) {
            let address = replica.introduction.name();
            membership.arrive(greeted.member(), id.0, greeted.hello.promised, &address);
            self.request_member_tasks();
        }
        drop(primary);
        if membership.acknowledge(greeted.member(), offset) && state.confirm() {
            self.wake_holders(&mut state);
        }
    }

    /// Records that the connection of a replica is closed.
    pub(in crate::replication) fn member_gone(&self, connection: &Connection) {
        if let Some(membership) = &mut self.process.replication.members.lock().membership {
            membership.leave(connection.replica_id().0, self.steady);
        }
    }

    /// On core 0: records that the stream now holds all writes below this log position.
    pub(crate) fn record_fed(&self, below: LogPosition) {
        let replication = &self.process.replication;
        if replication.members.reign().is_none() || !self.is_streaming() {
            return;
        }
        let mut state = replication.members.lock();
        if let Some(reign) = &mut state.reign {
            reign.record(replication.history().offset(), below);
        }
        if state.confirm() {
            self.wake_holders(&mut state);
        }
    }

    /// True if merged writes are appended to the stream. The stream is closed before the process ends.
    fn is_streaming(&self) -> bool {
        let replication = &self.process.replication;
        let primary = replication.primary();
        primary.backlog().is_some() && !replication.has_ended()
    }

    fn wake_holders(&self, state: &mut State) {
        for core in std::mem::take(&mut state.waiting) {
            self.process.replication.announce(core);
            self.process.wake(core);
        }
    }

    fn request_member_tasks(&mut self) {
        let core_zero = std::iter::once(ShardId(0));
        self.tell(core_zero, |core: &mut ServerCore| core.run_member_tasks());
    }

    /// On core 0 of a primary: ends its election, changes the list of members, and updates the state that gates read.
    pub(in crate::replication) fn run_member_tasks(&mut self) {
        let process = self.process.clone();
        let replication = &process.replication;
        if replication.members.reign().is_none() {
            return;
        }
        // The stream must not grow while this server waits until a replica has all of it.
        let is_leaving = replication.failover().is_under_way()
            || replication.following.is_replica()
            || process.graceful_shutdown.is_under_way();
        let mut state = replication.members.lock();
        let started = *state.started.get_or_insert(self.steady);
        let is_settled = self.steady.0 - started.0 >= REUNION;
        if !is_leaving && self.is_streaming() {
            if state.reign.as_ref().is_some_and(|reign| reign.is_blank()) {
                self.announce_log_end();
            }
            self.step_members(&mut state, is_settled);
        }
        let is_short = state.counted() < Some(self.wanted_copies());
        state.short_since = is_short.then(|| state.short_since.unwrap_or(self.steady));
        let timeout = i64::from(self.settings.replication.replicas_before_reply_timeout);
        let age = |time: Option<SteadyMillis>| time.map(|time| self.steady.0 - time.0);
        replication.members.publish(
            age(state.short_since).is_some_and(|age| age >= timeout),
            age(state.outdated_at).is_some_and(|age| age < OUTDATED_FOR),
        );
    }

    /// `is_settled` is false shortly after the start, when only a primary that has found its group may go on.
    fn step_members(&mut self, state: &mut State, is_settled: bool) {
        let membership = state.membership.as_mut();
        let Some(membership) = membership.filter(|it| is_settled || !it.is_alone()) else {
            return;
        };
        let was_candidate = membership.awaits_election();
        let (copies, now) = (self.wanted_copies(), self.steady);
        let needs_votes = membership.step(copies, now, |notice| self.put_notice(&notice));
        if was_candidate && !membership.awaits_election() {
            tracing::info!("Elected by the members of the group: writes can be acknowledged");
            state.outdated_at = None;
        }
        if needs_votes {
            self.dismiss_replicas();
        }
    }

    /// Appends a notice to the stream. Returns its end, or an offset that no replica reaches if the stream is closed.
    fn put_notice(&mut self, notice: &Notice) -> ReplicationOffset {
        match self.feed(&notice.to_request(), LogStatus::NoData) {
            Some(_) => self.process.replication.history().offset(),
            None => ReplicationOffset(u64::MAX),
        }
    }
}
