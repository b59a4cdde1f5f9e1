//! Takes the entries of a core's queue in their order, and passes the messages to the subscribers.

use super::core_state::CorePubsub;
use super::directory::kind_of_channel;
use super::queue::{Entry, Item, Recipients};
use super::subscriptions::Subscriptions;
use super::{Kind, Scope};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use crate::sessions::budgets::Buffer;
use crate::sessions::lifecycle::CHECKED_AFTER_BYTES;
use crate::sessions::relocation::end_stand_in;
use engine::effect::message::Message;
use engine::resp::reply::{Protocol, ReplyWriter};
use runtime::net::ConnId;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Bytes in a core's queue from which writers and publishers wait. The queue only grows while a slow command holds it back.
const FULL_QUEUE_BYTES: usize = 16 << 20;

/// Delay from which messages count as held back by a slow command.
const LATE_AFTER: Duration = Duration::from_millis(20);

/// Bytes of further copies of late messages that all cores exempt from the limits of clients. The first copy on a core takes the
/// place of the queued message.
const MAX_LATE_COPIES: u64 = 256 << 20;

/// The messages that are delivered together.
#[derive(Default)]
struct Burst {
    /// True if they have piled up in the queue, in the mail, or in their publishers' sockets.
    is_late: bool,
    /// Bytes of the output, without the first copy of each message.
    copied: u64,
    /// Bytes of output since the limits of clients were applied.
    unchecked: usize,
}

/// One core's part of [`MAX_LATE_COPIES`], or of a smaller budget.
fn max_late_copies(context: &CoreContext) -> u64 {
    let all = match Buffer::Pushes.budget(&context.settings) {
        0 => MAX_LATE_COPIES,
        budget => budget.min(MAX_LATE_COPIES),
    };
    all / context.engine.active().len().max(1) as u64
}

/// A message encoded for each RESP version at its first use.
struct Encoded<'a> {
    message: &'a Message,
    pattern: Option<&'a [u8]>,
    resp2: Option<Vec<u8>>,
    resp3: Option<Vec<u8>>,
}

impl<'a> Encoded<'a> {
    fn new(message: &'a Message, pattern: Option<&'a [u8]>) -> Self {
        Encoded {
            message,
            pattern,
            resp2: None,
            resp3: None,
        }
    }

    #[inline]
    fn bytes(&mut self, protocol: Protocol) -> &[u8] {
        let (message, pattern) = (self.message, self.pattern);
        let place = match protocol {
            Protocol::Resp2 if pattern.is_none() => return message.frame(),
            Protocol::Resp2 => &mut self.resp2,
            Protocol::Resp3 => &mut self.resp3,
        };
        place.get_or_insert_with(|| encode(message, pattern, protocol))
    }
}

fn encode(message: &Message, pattern: Option<&[u8]>, protocol: Protocol) -> Vec<u8> {
    let Some(pattern) = pattern else {
        // A push of RESP3 differs from the array only in its first byte.
        return [b">", &message.frame()[1..]].concat();
    };
    let mut bytes = Vec::with_capacity(message.frame().len() + pattern.len() + 32);
    let mut writer = ReplyWriter::new(&mut bytes, protocol);
    writer.push(4);
    for word in [b"pmessage", pattern, message.channel(), message.payload()] {
        writer.bulk(word);
    }
    bytes
}

/// Sends the notices of this core's shard to the cores of their subscribers, and delivers what is known to be complete.
#[inline]
pub(super) fn publish_and_deliver(core: &mut ServerCore) {
    core.pubsub.publish_notices(&mut core.context);
    if !core.pubsub.queue.is_empty() {
        deliver_due(core);
    }
}

pub(super) fn deliver_due(core: &mut ServerCore) {
    if crate::forwarding::subscribers::awaits_former_owner(core) {
        return;
    }
    let mut burst = Burst::default();
    while core.pubsub.deliver_due(&mut core.context, &mut burst) {
        // A message may report writes of shards from which this core has had no mail.
        core.log.journaling.learn_from_all(&core.context);
        if std::mem::take(&mut burst.unchecked) < CHECKED_AFTER_BYTES {
            return;
        }
        core.close_clients_over_limits();
    }
}

impl CorePubsub {
    /// Queues the messages that another core has sent.
    pub(crate) fn receive(&mut self, entries: Vec<Entry>) {
        entries.into_iter().for_each(|entry| self.queue.push(entry));
    }

    /// True if no message waits on this core.
    pub(crate) fn is_at_rest(&self, context: &CoreContext) -> bool {
        self.queue.is_empty()
            && self.set_aside.is_empty()
            && !context.engine.shard_ref().has_notices()
    }

    /// Delivers the entries before which no other can arrive, up to [`CHECKED_AFTER_BYTES`]. Returns true if there were any.
    fn deliver_due(&mut self, context: &mut CoreContext, burst: &mut Burst) -> bool {
        let end = self.progress.complete_below(context);
        let Some(first) = self.queue.first().filter(|first| *first < end) else {
            self.check_fullness(context);
            return false;
        };
        let age = Duration::from_nanos(context.clock.logical.0.saturating_sub(first.stamp().0));
        burst.is_late |= age.max(context.recent_work()) >= LATE_AFTER;
        while burst.unchecked < CHECKED_AFTER_BYTES
            && let Some(Entry { position, item, .. }) = self.queue.pop_before(end)
        {
            match item {
                Item::Message(message, Recipients::Bus) => {
                    if let Some(bus) = &context.process.cluster {
                        bus.publish(
                            message.channel(),
                            message.payload(),
                            message.scope == Scope::Shard,
                        );
                    }
                }
                Item::Message(message, to @ Recipients::Feeds) => {
                    deliver(context, &self.remote.feeds, &message, to, burst)
                }
                Item::Message(message, to) => {
                    deliver(context, &self.subscriptions, &message, to, burst)
                }
                Item::Changes(conn, changes) => {
                    context
                        .process
                        .pubsub
                        .directory
                        .settle(context.me(), &changes, position);
                    changes
                        .iter()
                        .for_each(|change| self.subscriptions.change(conn, change));
                }
                Item::Receipt(asker) => crate::forwarding::publishers::pass_to_bus(context, *asker),
                Item::Fence(conn) => open_fence(context, conn),
                Item::Relocated { stand_in, client } => end_stand_in(context, stand_in, client),
            }
        }
        self.check_fullness(context);
        true
    }

    #[inline]
    fn check_fullness(&mut self, context: &mut CoreContext) {
        if self.is_full != (self.queue.bytes() >= FULL_QUEUE_BYTES) {
            self.toggle_full(context);
        }
    }

    #[cold]
    fn toggle_full(&mut self, context: &mut CoreContext) {
        self.is_full = !self.is_full;
        let full_queues = &context.process.pubsub.full_queues;
        if self.is_full {
            full_queues.fetch_add(1, Ordering::AcqRel);
        } else if full_queues.fetch_sub(1, Ordering::AcqRel) == 1 {
            context.tell_all(|core| core.sessions.turns.release(&mut core.context));
        }
    }
}

/// Delivers a message to this core's subscribers of its channel and of the matching patterns.
fn deliver(
    context: &mut CoreContext,
    subscriptions: &Subscriptions,
    message: &Message,
    to: Recipients,
    burst: &mut Burst,
) {
    let is_exempt = burst.is_late && burst.copied < max_late_copies(context);
    let mut is_copy = false;
    let mut send = |kind, name: &[u8], pattern| {
        let mut encoded = Encoded::new(message, pattern);
        for conn in subscriptions.subscribers(kind, name) {
            context.with_connection(conn, None, |connection| {
                if to != Recipients::MainPort || !connection.forwarding.is_plain() {
                    let len = connection.push_in_order(&mut encoded);
                    burst.unchecked += len;
                    if std::mem::replace(&mut is_copy, true) {
                        burst.copied += len as u64;
                    }
                    if is_exempt {
                        connection.output.add_late(len);
                    }
                }
            });
        }
    };
    send(kind_of_channel(message.scope), message.channel(), None);
    for pattern in &message.audience.patterns {
        send(Kind::Pattern, pattern, Some(pattern));
    }
}

/// Lets the replies behind a client's oldest fence leave.
fn open_fence(context: &mut CoreContext, conn: ConnId) {
    let ended_hold = context.with_connection(conn, None, |connection| {
        let fence = connection.pubsub.take_fence()?;
        connection.update_gates();
        connection.take_reply(fence.place, Vec::new().into())
    });
    if let Some(Some(hold)) = ended_hold {
        context.release(conn, hold);
    }
}

impl Connection {
    /// Queues a message before the replies that wait for it, and after all others: these may show the state before the message.
    /// Returns its length in bytes.
    #[inline]
    fn push_in_order(&mut self, encoded: &mut Encoded<'_>) -> usize {
        // Nothing follows the reply to QUIT.
        if self.output.closes() && self.pubsub.first_fence().is_none() {
            return 0;
        }
        if self.pipeline.is_idle() {
            let bytes = encoded.bytes(self.protocol);
            self.pubsub.messages = self.pubsub.messages.saturating_add(bytes.len() as u32);
            self.out.extend_from_slice(bytes);
            return bytes.len();
        }
        let fence = self.pubsub.first_fence();
        let place = match (fence, &self.blocked) {
            (Some(fence), _) => fence.place,
            (None, Some(blocked)) if self.pipeline.command(blocked.place()).is_some() => {
                blocked.place()
            }
            (None, _) => self.pipeline.next_place(),
        };
        let bytes = encoded.bytes(fence.map_or(self.protocol, |fence| fence.protocol));
        self.pipeline.send_before(place, bytes, &mut self.out);
        bytes.len()
    }

    /// Queues a push that has no position, such as a line of MONITOR. If replies are held back, it follows them, as one of them
    /// may confirm the subscription.
    pub(crate) fn push_message(&mut self, bytes: &[u8]) {
        if self.output.closes() {
            return;
        }
        if self.pipeline.held() == 0 && self.pubsub.first_fence().is_none() {
            self.out.extend_from_slice(bytes);
        } else {
            self.pipeline.answer_now(bytes.into(), &mut self.out);
        }
    }

    /// True if the client may only use the commands for subscribers: with RESP2 it can't tell replies from messages.
    pub(crate) fn only_listens(&self) -> bool {
        self.pubsub.is_subscribed() && self.protocol == Protocol::Resp2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::testing::{client, context, take_output};
    use crate::pubsub::Ports;

    #[test]
    fn a_message_reaches_each_subscription_that_has_not_ended() {
        let (mut pubsub, context) = (CorePubsub::default(), &mut context());
        for id in 0..2 {
            let mut client = client(context, id);
            pubsub.subscribe(&mut client, Kind::Channel, b"ab");
            pubsub.subscribe(&mut client, Kind::Pattern, b"a*");
            pubsub.commit_at_once(context, &client);
            if id == 1 {
                pubsub.unsubscribe_from_all(&mut client);
                pubsub.commit_at_once(context, &client);
            }
            context.connections.put(client);
        }
        pubsub.publish(context, Scope::Global, b"ab", b"x", Ports::All);
        assert!(pubsub.deliver_due(context, &mut Burst::default()));
        let both = "*3 $7 message $2 ab $1 x *4 $8 pmessage $2 a* $2 ab $1 x ";
        assert_eq!(take_output(context, 0), both);
        assert_eq!(take_output(context, 1), "");
    }
}
