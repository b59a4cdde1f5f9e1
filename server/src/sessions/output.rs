//! Output of one client after its replies are written: bytes on their way to the socket, delays, and limits.

use super::budgets::Buffer;
use super::expectation::{Expectation, MAX_ROOM};
use super::shared_output::SharedOutput;
use super::{Connection, Hold};
use crate::core::context::CoreContext;
use acl::users::Users;
use config::topic::memory::{OutputBufferLimit, OutputBufferLimits};
use engine::order::block::Client;
use engine::order::pipeline::Pipeline;
use engine::resp::outgoing::Outgoing;
use engine::resp::reply_bound::ReplyBound;
use engine::resp::spliced::Spliced;
use engine::shard::replies::ReplyAccounts;
use engine::time::SteadyMillis;
use engine::value::string::shared::SharedBytes;
use runtime::net::ConnId;

/// Maximum size in bytes of the unread replies of a client that has never authenticated: a 16 KiB buffer and a little more.
const MOST_OWED_TO_STRANGERS: u64 = 17 << 10;

/// Maximum size in bytes of the [late messages](ClientOutput::late) that a subscriber may have beyond its limits.
const MAX_LATE_BYTES: usize = 256 << 20;
/// Number of periodic checks with unsent bytes after which no further messages count as late, as they would have piled up without a
/// slow command, too. One check proves nothing: after a slow command it finds the bytes whose sending had just begun.
const BEHIND_AFTER_CHECKS: u8 = 2;
/// Number of periodic checks without progress after which a client is stuck: one second.
const STUCK_AFTER_CHECKS: u8 = 10;
/// Number of periodic checks without progress after which a client is reported, if its commands wait for it to read: two seconds.
const REPORTED_AFTER_CHECKS: u8 = 20;

/// Unsent bytes, delays and limits of one client.
#[derive(Debug, Default)]
pub(crate) struct ClientOutput {
    /// Number of bytes in buffers that the runtime has not sent completely.
    pub(super) unsent: usize,
    /// The large strings among those bytes.
    pub(crate) shared: SharedOutput,
    /// Unsent bytes of messages that a slow command has held back. They reach the client in one step, however fast it reads, so they
    /// don't count for its limits while it goes on reading.
    pub(super) late: u32,
    /// Approximate bytes of the output that are invalidations.
    invalidations: u32,
    /// Number of successive periodic checks that have found unsent bytes, of which the client has read none.
    checks_without_progress: u8,
    /// Number of periodic checks that have found unsent bytes since all were last sent. See [`BEHIND_AFTER_CHECKS`].
    checks_with_backlog: u8,
    /// True once the log has said that the client's commands wait for it to read.
    is_reported: bool,
    /// True if the connection is in the core's list of connections that have output or are about to be closed.
    is_listed: bool,
    /// True if the connection is closed as soon as all replies are sent.
    pub(super) closes: bool,
    /// True during a delay for reply coalescing. As an option, its start would take 8 bytes more for each client.
    is_delayed: bool,
    delay_start: SteadyMillis,
    /// Time since which the output exceeds its soft limit. Boxed, as few clients ever do.
    over_soft_limit_since: Option<Box<SteadyMillis>>,
    /// Smallest size limit that was given to unanswered commands. A longer reply may be incomplete, so the connection is closed
    /// then.
    bound: ReplyBound,
    /// Estimated size of replies from other cores.
    pub(crate) expectation: Expectation,
}

impl ClientOutput {
    /// Notes that the connection is in the core's list of connections with output. Returns false if it was there before.
    #[inline]
    pub(crate) fn enlist(&mut self) -> bool {
        !std::mem::replace(&mut self.is_listed, true)
    }

    /// Notes that the connection was taken from that list.
    #[inline]
    pub(crate) fn unlist(&mut self) {
        self.is_listed = false;
    }

    /// Notes that `len` bytes are passed to the runtime.
    #[inline]
    pub(crate) fn note_sending(&mut self, len: usize) {
        self.unsent += len;
    }

    /// Notes that a buffer was sent, and that the runtime has `unsent` bytes left.
    #[inline]
    pub(super) fn set_unsent(&mut self, unsent: usize) {
        let sent = self.unsent.saturating_sub(unsent);
        self.late = (self.late as usize).saturating_sub(sent) as u32;
        self.invalidations = (self.invalidations as usize).saturating_sub(sent) as u32;
        self.unsent = unsent;
        if unsent == 0 {
            self.checks_with_backlog = 0;
        }
        self.note_progress();
    }

    /// Notes that `len` bytes of the output are [late messages](ClientOutput::late).
    pub(crate) fn add_late(&mut self, len: usize) {
        if self.checks_with_backlog < BEHIND_AFTER_CHECKS {
            self.late = (self.late as usize + len).min(MAX_LATE_BYTES) as u32;
        }
    }

    /// Notes that `len` bytes of the output are invalidations.
    pub(crate) fn add_invalidation(&mut self, len: usize) {
        self.invalidations = u32::try_from(self.invalidations as usize + len).unwrap_or(u32::MAX);
    }

    /// The part of `output` bytes that is invalidations.
    #[inline]
    pub(super) fn invalidations_of(&self, output: usize) -> usize {
        match self.invalidations {
            u32::MAX => output,
            bytes => output.min(bytes as usize),
        }
    }

    /// True if the client has left its output unread for a while. Waiting for the server does not count.
    pub(super) fn is_stuck(&self) -> bool {
        self.checks_without_progress >= STUCK_AFTER_CHECKS
    }

    /// Notes that the client has read some of its output.
    #[inline]
    pub(super) fn note_progress(&mut self) {
        self.checks_without_progress = 0;
    }

    /// Number of bytes in buffers that the runtime has not sent completely.
    #[inline]
    pub(crate) fn unsent(&self) -> usize {
        self.unsent
    }

    /// True if the connection is closed as soon as all replies are sent.
    #[inline]
    pub(crate) fn closes(&self) -> bool {
        self.closes
    }

    /// Start of the current delay for reply coalescing.
    #[inline]
    pub(super) fn delayed_since(&self) -> Option<SteadyMillis> {
        self.is_delayed.then_some(self.delay_start)
    }

    pub(super) fn begin_delay(&mut self, now: SteadyMillis) {
        (self.is_delayed, self.delay_start) = (true, now);
    }

    pub(super) fn end_delay(&mut self) {
        self.is_delayed = false;
    }

    /// True if replies are delayed since this time.
    pub(crate) fn is_delayed_since(&self, since: SteadyMillis) -> bool {
        self.delayed_since() == Some(since)
    }
}

/// Delivers a bulk string as the reply of a pending command, without copying it. Does nothing if the client has disconnected.
pub(crate) fn answer_shared(context: &mut CoreContext, client: Client, string: SharedBytes) {
    answer_by(context, client, string.len(), |pipeline, out| {
        pipeline.answer_shared(client.place, string, out)
    });
}

/// The same for a reply with such strings.
pub(crate) fn answer_spliced(context: &mut CoreContext, client: Client, reply: Spliced) {
    answer_by(context, client, reply.len(), |pipeline, out| {
        pipeline.answer_spliced(client.place, reply, out)
    });
}

fn answer_by(
    context: &mut CoreContext,
    client: Client,
    len: usize,
    answer: impl FnOnce(&mut Pipeline, &mut Outgoing),
) {
    let conn = ConnId::from_bits(client.connection);
    let goes_on = context.with_connection(conn, None, |connection| {
        connection.output.expectation.learn(len);
        answer(&mut connection.pipeline, &mut connection.out);
        connection.ended_hold()
    });
    if let Some(hold) = goes_on.flatten() {
        context.release(conn, hold);
    }
}

/// Drops the accounts of this core's clients that have left while shards were building their replies.
pub(super) fn forget_reply_accounts(context: &CoreContext) {
    let accounts = &context.engine.shard_ref().replies.accounts;
    if !accounts.is_empty() {
        let is_open = |connection| {
            context
                .connections
                .get(ConnId::from_bits(connection))
                .is_some()
        };
        accounts.forget(|client| client.core == context.me().0 && !is_open(client.connection));
    }
}

impl Connection {
    /// Number of bytes that the client has not received yet: written replies, and those that the runtime is sending.
    #[inline]
    pub(crate) fn owed(&self) -> usize {
        self.out.len() + self.output.unsent
    }

    /// Takes the client's present part of the budget for replies.
    #[inline]
    pub(super) fn renew_room(&mut self, context: &CoreContext) {
        let room = Buffer::Replies.room(context, self, MAX_ROOM);
        let is_exempt = room == MAX_ROOM || self.gets_pushes();
        self.output
            .expectation
            .set_room(if is_exempt { MAX_ROOM } else { room });
    }

    /// Bytes of unread replies from which commands wait, if `input` bytes of them have arrived.
    ///
    /// A client may send its whole pipeline before it reads. Holding its commands saves memory only
    /// while their replies are larger than they are, and must not get it closed for its input.
    pub(super) fn room_before(&self, context: &CoreContext, input: usize) -> usize {
        match input as u64 > context.settings.memory.client_query_buffer_limit / 2 {
            true => MAX_ROOM,
            false => input.clamp(self.output.expectation.room(), MAX_ROOM),
        }
    }

    /// Bytes of unread replies that the client may have now.
    pub(crate) fn room_for_replies(&mut self, context: &CoreContext) -> usize {
        self.renew_room(context);
        self.room_before(context, self.input.waiting())
    }

    /// True if commands wait until the client reads its replies.
    #[inline]
    pub(super) fn has_to_read(&self) -> bool {
        self.hold == Hold::Output || self.output.expectation.has_deferred_reads
    }

    /// The periodic check whether the client reads its output.
    pub(super) fn check_reading(&mut self) {
        if self.output.unsent == 0 {
            return;
        }
        let checks = self.output.checks_without_progress.saturating_add(1);
        self.output.checks_without_progress = checks;
        self.output.checks_with_backlog = self.output.checks_with_backlog.saturating_add(1);
        if self.output.is_stuck() {
            self.output.late = 0;
        }
        if checks >= REPORTED_AFTER_CHECKS
            && self.has_to_read()
            && !std::mem::replace(&mut self.output.is_reported, true)
        {
            tracing::warn!(
                client = self.id, peer = %self.socket.peer, "Client {} does not read its {} bytes of replies. Its further commands wait until it reads or disconnects",
                self.identity().logged(),
                self.owed()
            );
        }
    }

    /// Size limit for the reply to the next command, from the output buffer limits.
    #[inline]
    pub(super) fn next_bound(&mut self, limits: &OutputBufferLimits) -> ReplyBound {
        let bound = ReplyBound::of_limit(self.output_limit(limits).hard);
        self.output.bound = match self.pipeline.is_idle() {
            true => bound,
            false => self.output.bound.min(bound),
        };
        bound
    }

    /// True if the output exceeds the hard limit of the client's class, or the soft limit for too long. The caller then has to
    /// close the connection.
    pub(crate) fn owes_too_much(
        &mut self,
        limits: &OutputBufferLimits,
        users: &Users,
        now: SteadyMillis,
    ) -> bool {
        let limit = self.output_limit(limits);
        // Late messages that wait behind a reply are no part of what is owed yet.
        let late = (self.output.late as usize).saturating_sub(self.pipeline.held());
        let owed = self.owed().saturating_sub(late) as u64;
        let too_much = self.exceeds(limit, owed, now)
            || owed > MOST_OWED_TO_STRANGERS
                && self.is_stranger(users)
                && !self.login.was_authenticated;
        if too_much {
            self.note_overflow();
        }
        too_much
    }

    /// Settles the client's [account](engine::shard::replies) before its output is sent. Returns true if shards have dropped replies
    /// for its limit. The caller then has to close the connection.
    #[cold]
    pub(crate) fn has_lost_replies(&mut self, accounts: &ReplyAccounts) -> bool {
        let sent = if self.pipeline.is_idle() {
            usize::MAX
        } else {
            self.out.len()
        };
        let has_lost = accounts.settle(self.origin(), sent);
        if has_lost {
            self.note_overflow();
        }
        has_lost
    }

    fn note_overflow(&mut self) {
        tracing::warn!(
            client = self.id, peer = %self.socket.peer, "Client {} closed for overcoming of output buffer limits.",
            self.identity().logged()
        );
        self.hold = Hold::Closing;
    }

    /// Output buffer limit of the client's class.
    #[inline]
    fn output_limit(&self, limits: &OutputBufferLimits) -> OutputBufferLimit {
        if self.is_replica() {
            // Most output of a replica is buffered elsewhere, and limited there.
            OutputBufferLimit::default()
        } else if self.pubsub.is_subscribed() || self.forwarding.is_feed() {
            limits.pubsub
        } else if self.forwarding.is_link() {
            // A link carries the replies of many clients, whose own server applies their limits. Its
            // commands wait while it has `MAX_ROOM` unsent, so this only stops a runaway reply.
            let hard = limits.normal.hard;
            OutputBufferLimit {
                hard: hard.saturating_add(u64::from(hard > 0) * 16 * MAX_ROOM as u64),
                ..OutputBufferLimit::default()
            }
        } else {
            limits.normal
        }
    }

    fn exceeds(&mut self, limit: OutputBufferLimit, owed: u64, now: SteadyMillis) -> bool {
        let is_cut = owed > self.output.bound.bytes() as u64;
        if self.pipeline.is_idle() {
            self.output.bound = ReplyBound::default();
        }
        if (limit.hard > 0 && owed > limit.hard) || is_cut {
            return true;
        }
        if limit.soft == 0 || owed <= limit.soft {
            self.output.over_soft_limit_since = None;
            return false;
        }
        let since = self
            .output
            .over_soft_limit_since
            .get_or_insert_with(|| now.into());
        now.0 - since.0 > i64::from(limit.soft_seconds) * 1000
    }
}
