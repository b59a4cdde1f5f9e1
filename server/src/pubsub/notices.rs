//! Keyspace notifications: publishes changes of keys on the channel of the key, of the event, or both.
//!
//! A core publishes the notifications of its shard at the end of each tick, in the order of the changes. They are sent together
//! with the replies, so no subscriber learns of a change before it is visible.

use super::core_state::CorePubsub;
use super::delivery::Message;
use super::{Ports, Scope};
use crate::core::context::CoreContext;
use config::topic::events::EventClasses;
use engine::effect::notice::{Notice, Notified};

impl CorePubsub {
    /// Publishes the pending notifications of this shard.
    pub(crate) fn publish_notices(&mut self, context: &mut CoreContext) {
        self.set_notices_aside(context);
        while !self.set_aside.is_empty() {
            let (classes, notices) = self.set_aside.remove(0);
            self.announce_all(context, classes, notices);
        }
    }

    /// Keeps the present `notify-keyspace-events` in force for the pending notifications.
    #[inline]
    pub(crate) fn set_notices_aside(&mut self, context: &mut CoreContext) {
        if context.engine.shard_ref().has_notices() {
            self.set_aside.push((
                context.settings.events.notify_keyspace_events,
                context.engine.shard().take_notices(),
            ));
        }
    }

    fn announce_all(
        &mut self,
        context: &mut CoreContext,
        classes: EventClasses,
        notices: Vec<Notice>,
    ) {
        let process = &context.process;
        if !process.directory.is_any(Scope::Global)
            && !process.links.subscribers.is_any(Scope::Global)
        {
            return;
        }
        let is_replica = process.replication.following.is_replica();
        for notice in notices {
            let Notice {
                db,
                key,
                event,
                fields,
                notified,
            } = &notice;
            let ports = match notified {
                Notified::Nobody => continue,
                Notified::All if !is_replica => Ports::WithFeeds,
                Notified::All | Notified::MainPort => Ports::Main,
            };
            if classes.has(EventClasses::KEYSPACE) {
                let channel = channel("keyspace", db.0, key);
                self.announce(context, ports, channel, event.name.as_bytes());
            }
            if classes.has(EventClasses::KEYEVENT) {
                let channel = channel("keyevent", db.0, event.name.as_bytes());
                self.announce(context, ports, channel, key);
            }
            if !fields.is_empty() {
                self.announce_fields(context, ports, classes, &notice);
            }
        }
    }

    /// Publishes the fields of a hash that an event concerns. Each name follows its length, as in `1:a,2:bb`.
    fn announce_fields(
        &mut self,
        context: &mut CoreContext,
        ports: Ports,
        classes: EventClasses,
        notice: &Notice,
    ) {
        let (db, key, event) = (notice.db.0, &*notice.key, notice.event.name.as_bytes());
        let measured = |name: &[u8]| [name.len().to_string().as_bytes(), name].join(&b':');
        let pair = |one: &[u8], other: &[u8]| [one, other].join(&b'|');
        let fields: Vec<_> = notice.fields.iter().map(|name| measured(name)).collect();
        let fields = fields.join(&b',');
        if classes.has(EventClasses::SUBKEYSPACE) {
            let channel = channel("subkeyspace", db, key);
            self.announce(context, ports, channel, &pair(event, &fields));
        }
        if classes.has(EventClasses::SUBKEYEVENT) {
            let channel = channel("subkeyevent", db, event);
            self.announce(context, ports, channel, &pair(&measured(key), &fields));
        }
        // A line feed ends the key in this channel's name, so a key that contains one has no such channel.
        if classes.has(EventClasses::SUBKEYSPACE_ITEM) && !key.contains(&b'\n') {
            for field in &notice.fields {
                let channel = channel("subkeyspaceitem", db, &[key, field].join(&b'\n'));
                self.announce(context, ports, channel, event);
            }
        }
        if classes.has(EventClasses::SUBKEYSPACE_EVENT) {
            let channel = channel("subkeyspaceevent", db, &pair(event, key));
            self.announce(context, ports, channel, &fields);
        }
    }

    fn announce(
        &mut self,
        context: &mut CoreContext,
        ports: Ports,
        channel: Vec<u8>,
        payload: &[u8],
    ) {
        let message = Message {
            scope: Scope::Global,
            channel: channel.into(),
            payload: payload.into(),
            ports,
        };
        self.publish(context, None, message);
    }
}

fn channel(kind: &str, db: u32, about: &[u8]) -> Vec<u8> {
    let mut channel = format!("__{kind}@{db}__:").into_bytes();
    channel.extend_from_slice(about);
    channel
}
