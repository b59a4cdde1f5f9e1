//! Sends the messages and keyspace notifications of a shard to the queues of the cores with subscribers. A notification is
//! published on the channel of its key, of its event, or both.
//!
//! Invariant: they leave in the same flush as the answers of their commands, or earlier.

use super::core_state::CorePubsub;
use super::queue::{Entry, Item, Recipients};
use super::{Ports, Scope};
use crate::core::context::CoreContext;
use crate::core::mail::{Answer, Mail};
use config::topic::events::EventClasses;
use engine::effect::message::{Message, MessagePosition};
use engine::effect::notice::{KeyEvent, Notice, Notified, Subject};
use engine::order::ShardId;
use std::sync::Arc;

/// A message whose subscribers are not looked up yet.
#[derive(Clone, Copy)]
struct Draft<'a> {
    position: MessagePosition,
    scope: Scope,
    channel: &'a [u8],
    payload: &'a [u8],
}

impl CorePubsub {
    /// Publishes a message that no command of this server has caused: one of the cluster bus, or an event of a Sentinel.
    pub(crate) fn publish(
        &mut self,
        context: &mut CoreContext,
        scope: Scope,
        channel: &[u8],
        payload: &[u8],
        ports: Ports,
    ) {
        let position = context.engine.take_message_position();
        self.announce(
            context,
            Draft {
                position,
                scope,
                channel,
                payload,
            },
            ports,
        );
    }

    /// Queues FORWARD RECEIPT behind the messages for the bus.
    pub(crate) fn request_receipt(
        &mut self,
        context: &mut CoreContext,
        asker: bus::exchange::Asker,
    ) {
        let entry = Entry {
            position: context.engine.take_message_position(),
            origin: context.me(),
            item: Item::Receipt(Box::new(asker)),
        };
        self.send_entry(ShardId(0), entry);
    }

    /// Sends the pending notices of this shard.
    #[inline]
    pub(super) fn publish_notices(&mut self, context: &mut CoreContext) {
        if context.engine.shard_ref().has_notices()
            || !self.set_aside.is_empty()
            || !self.receivers.is_empty()
        {
            self.send_notices(context);
        }
    }

    fn send_notices(&mut self, context: &mut CoreContext) {
        for (classes, notices) in std::mem::take(&mut self.set_aside) {
            self.announce_all(context, classes, notices);
        }
        let notices = context.engine.shard().take_notices();
        self.announce_all(
            context,
            context.settings.events.notify_keyspace_events,
            notices,
        );
        for core in self.receivers.drain(..) {
            let entries = std::mem::take(&mut self.outboxes[core.index()]);
            context.send_mail(core, Mail::Answer(Answer::Messages(entries)));
        }
    }

    /// Keeps the present `notify-keyspace-events` in force for the pending notifications.
    pub(crate) fn set_notices_aside(&mut self, context: &mut CoreContext) {
        if context.engine.shard_ref().has_notices() {
            self.set_aside.push((
                context.settings.events.notify_keyspace_events,
                context.engine.shard().take_notices(),
            ));
        }
    }

    fn announce_all(&mut self, context: &CoreContext, classes: EventClasses, notices: Vec<Notice>) {
        let shared = &context.process.pubsub;
        let has_subscribers = std::cell::LazyCell::new(|| {
            shared.has_listeners()
                && (shared.directory.has_global_names(context.me())
                    || shared.remote.has_global_names(context.me()))
        });
        for Notice { position, subject } in notices {
            match subject {
                Subject::Message(message) => self.announce_message(context, position, &message),
                Subject::Key(event) if *has_subscribers => {
                    self.announce_event(context, position, classes, &event)
                }
                Subject::Key(_) => {}
            }
        }
    }

    fn announce_message(
        &mut self,
        context: &CoreContext,
        position: MessagePosition,
        message: &Arc<Message>,
    ) {
        self.send(
            context,
            &message.audience.cores,
            position,
            message,
            Recipients::Clients,
        );
        if context.process.cluster.is_none() {
            return;
        }
        // The bus reaches the replicas, too. One queue gives it the messages of all cores in their order.
        self.send(context, &[ShardId(0)], position, message, Recipients::Bus);
        if message.scope == Scope::Shard {
            let draft = Draft {
                position,
                scope: Scope::Shard,
                channel: message.channel(),
                payload: message.payload(),
            };
            self.announce_to(context, draft, Recipients::Feeds);
        }
    }

    fn announce_event(
        &mut self,
        context: &CoreContext,
        position: MessagePosition,
        classes: EventClasses,
        event: &KeyEvent,
    ) {
        let ports = match event.notified {
            Notified::Nobody => return,
            Notified::All if !context.process.replication.following.is_replica() => {
                Ports::WithFeeds
            }
            Notified::All | Notified::MainPort => Ports::Main,
        };
        let mut announce = |kind: &str, about: &[u8], payload: &[u8]| {
            let mut channel = format!("__{kind}@{}__:", event.db.0).into_bytes();
            channel.extend_from_slice(about);
            self.announce(
                context,
                Draft {
                    position,
                    scope: Scope::Global,
                    channel: &channel,
                    payload,
                },
                ports,
            );
        };
        let name = event.event.name.as_bytes();
        if classes.has(EventClasses::KEYSPACE) {
            announce("keyspace", &event.key, name);
        }
        if classes.has(EventClasses::KEYEVENT) {
            announce("keyevent", name, &event.key);
        }
        if !event.fields.is_empty() {
            announce_fields(classes, event, announce);
        }
    }

    fn announce(&mut self, context: &CoreContext, draft: Draft<'_>, ports: Ports) {
        match ports {
            Ports::All => self.announce_to(context, draft, Recipients::Clients),
            Ports::Main => self.announce_to(context, draft, Recipients::MainPort),
            Ports::WithFeeds => {
                self.announce_to(context, draft, Recipients::Feeds);
                self.announce_to(context, draft, Recipients::Clients);
            }
        }
    }

    fn announce_to(&mut self, context: &CoreContext, draft: Draft<'_>, to: Recipients) {
        let Draft {
            position,
            scope,
            channel,
            payload,
        } = draft;
        let shared = &context.process.pubsub;
        let directory = if to == Recipients::Feeds {
            &shared.remote
        } else {
            &shared.directory
        };
        let audience = directory.audience(context.me(), scope, channel, position);
        if audience.count > 0 {
            let message = Arc::new(Message::new(scope, channel, payload, audience));
            self.send(context, &message.audience.cores, position, &message, to);
        }
    }

    fn send(
        &mut self,
        context: &CoreContext,
        cores: &[ShardId],
        position: MessagePosition,
        message: &Arc<Message>,
        to: Recipients,
    ) {
        let origin = context.me();
        for &core in cores {
            let entry = Entry {
                position,
                origin,
                item: Item::Message(message.clone(), to),
            };
            self.send_entry(core, entry);
        }
    }

    /// Adds an entry of this core to the queue of `core`, at the latest with the next flush.
    #[inline]
    pub(super) fn send_entry(&mut self, core: ShardId, entry: Entry) {
        if core == entry.origin {
            return self.queue.push(entry);
        }
        if self.outboxes.len() <= core.index() {
            self.outboxes.resize_with(core.index() + 1, Vec::new);
        }
        let outbox = &mut self.outboxes[core.index()];
        if outbox.is_empty() {
            self.receivers.push(core);
        }
        outbox.push(entry);
    }
}

/// Publishes the fields of a hash that an event concerns. Each name follows its length, as in `1:a,2:bb`. `announce` takes the kind
/// of the channel, the rest of its name, and the payload.
fn announce_fields(
    classes: EventClasses,
    notice: &KeyEvent,
    mut announce: impl FnMut(&str, &[u8], &[u8]),
) {
    let key = &*notice.key;
    let event = notice.event.name.as_bytes();
    let measured = |name: &[u8]| [name.len().to_string().as_bytes(), name].join(&b':');
    let pair = |one: &[u8], other: &[u8]| [one, other].join(&b'|');
    let fields: Vec<_> = notice.fields.iter().map(|name| measured(name)).collect();
    let fields = fields.join(&b',');
    if classes.has(EventClasses::SUBKEYSPACE) {
        announce("subkeyspace", key, &pair(event, &fields));
    }
    if classes.has(EventClasses::SUBKEYEVENT) {
        announce("subkeyevent", event, &pair(&measured(key), &fields));
    }
    // A line feed ends the key in this channel's name, so a key that contains one has no such channel.
    if classes.has(EventClasses::SUBKEYSPACE_ITEM) && !key.contains(&b'\n') {
        for field in &notice.fields {
            announce("subkeyspaceitem", &[key, field].join(&b'\n'), event);
        }
    }
    if classes.has(EventClasses::SUBKEYSPACE_EVENT) {
        announce("subkeyspaceevent", &pair(event, key), &fields);
    }
}
