//! Keyspace notifications: publishes changes of keys on the channel of the key, of the event, or both.
//!
//! A core publishes the notifications of its shard at the end of each tick, in the order of the changes. They are sent together
//! with the replies, so no subscriber learns of a change before it is visible.

use super::Scope;
use super::core_state::CorePubsub;
use super::delivery::Message;
use crate::config::topic::events::EventClasses;
use crate::core::context::CoreContext;
use engine::effect::notice::Notice;

impl CorePubsub {
    /// Publishes the pending notifications of this shard.
    pub(super) fn publish_notices(&mut self, context: &mut CoreContext) {
        if !context.engine.shard_ref().has_notices() {
            return;
        }
        let classes = context.settings.events.notify_keyspace_events;
        let notices = context.engine.shard().take_notices();
        if !context.process.directory.is_any(Scope::Global) {
            return;
        }
        for notice in notices {
            let Notice { db, key, event } = notice;
            if classes.has(EventClasses::KEYSPACE) {
                let channel = channel("keyspace", db.0, &key);
                self.announce(context, channel, event.name.as_bytes());
            }
            if classes.has(EventClasses::KEYEVENT) {
                let channel = channel("keyevent", db.0, event.name.as_bytes());
                self.announce(context, channel, &key);
            }
        }
    }

    fn announce(&mut self, context: &mut CoreContext, channel: Vec<u8>, payload: &[u8]) {
        let message = Message {
            scope: Scope::Global,
            channel: channel.into(),
            payload: payload.into(),
        };
        self.publish(context, None, message);
    }
}

fn channel(kind: &str, db: u32, about: &[u8]) -> Vec<u8> {
    let mut channel = format!("__{kind}@{db}__:").into_bytes();
    channel.extend_from_slice(about);
    channel
}
