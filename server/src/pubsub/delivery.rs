//! Delivers published messages to subscribers.

use super::core_state::CorePubsub;
use super::directory::{Audience, Name};
use super::subscriptions::Subscriptions;
use super::{Kind, Ports, Scope};
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use cluster::forwarding::Topic;
use engine::order::ShardId;
use engine::resp::reply::{Protocol, ReplyWriter};
use runtime::net::ConnId;
use std::sync::Arc;

/// A published message.
#[derive(Debug)]
pub struct Message {
    /// Namespace of the channel.
    pub scope: Scope,
    /// Name of the channel.
    pub channel: Box<[u8]>,
    /// Content.
    pub payload: Box<[u8]>,
    /// The subscribers that get it.
    pub ports: Ports,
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

    fn bytes(&mut self, protocol: Protocol) -> &[u8] {
        let (message, pattern) = (self.message, self.pattern);
        let place = match protocol {
            Protocol::Resp2 => &mut self.resp2,
            Protocol::Resp3 => &mut self.resp3,
        };
        place.get_or_insert_with(|| encode(message, pattern, protocol))
    }
}

fn encode(message: &Message, pattern: Option<&[u8]>, protocol: Protocol) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(message.channel.len() + message.payload.len() + 64);
    let mut writer = ReplyWriter::new(&mut bytes, protocol);
    match (pattern, message.scope) {
        (Some(pattern), _) => {
            writer.push(4);
            writer.bulk(b"pmessage");
            writer.bulk(pattern);
        }
        (None, Scope::Global) => {
            writer.push(3);
            writer.bulk(b"message");
        }
        (None, Scope::Shard) => {
            writer.push(3);
            writer.bulk(b"smessage");
        }
    }
    writer.bulk(&message.channel);
    writer.bulk(&message.payload);
    bytes
}

impl CorePubsub {
    /// Publishes a message to the subscribers on all cores. `served` is the connection whose command is running, if any.
    /// Returns the number of deliveries.
    pub(crate) fn publish(
        &mut self,
        context: &mut CoreContext,
        served: Option<&mut Connection>,
        message: Message,
    ) -> usize {
        let (process, message) = (&context.process, Arc::new(message));
        let audience = process.directory.audience(message.scope, &message.channel);
        let mut count = audience.count;
        let counts_remote = served.as_ref().is_some_and(|it| it.forwarding.takes_part());
        if counts_remote || message.ports == Ports::WithFeeds {
            let remote = process
                .links
                .subscribers
                .audience(message.scope, &message.channel);
            count += usize::from(counts_remote) * remote.count;
            if message.ports == Ports::WithFeeds {
                self.send(context, None, message.clone(), remote, |it| {
                    &it.remote.feeds
                });
            }
        }
        self.send(context, served, message, audience, |it| &it.subscriptions);
        count
    }

    /// Lets the cores of `audience` deliver a message to the connections in their `table`.
    fn send(
        &self,
        context: &mut CoreContext,
        served: Option<&mut Connection>,
        message: Arc<Message>,
        audience: Audience,
        table: fn(&CorePubsub) -> &Subscriptions,
    ) {
        let (me, patterns) = (context.me(), audience.patterns);
        if audience.cores.contains(me) {
            deliver(context, served, table(self), &message, &patterns);
        }
        let elsewhere = audience.cores.iter().filter(|core| *core != me);
        context.tell(elsewhere, move |core| {
            deliver(
                &mut core.context,
                None,
                table(&core.pubsub),
                &message,
                &patterns,
            );
        });
    }

    /// Subscribes `connection`. Returns the number of subscriptions for the confirmation.
    pub(crate) fn subscribe(
        &mut self,
        context: &mut CoreContext,
        connection: &mut Connection,
        kind: Kind,
        name: &[u8],
    ) -> usize {
        if connection.pubsub.subscribed.is_none() {
            connection.pubsub.subscribed = Some(Box::default());
            connection.update_gates();
        }
        let subscribed = connection.pubsub.subscribed.get_or_insert_default();
        if subscribed.add(kind, name) {
            self.subscriptions.add(kind, name, connection.conn);
            let directory = &context.process.directory;
            directory.add(context.engine.me(), kind, name);
            if let identity @ Some(_) = connection.forwarding.identity() {
                self.plain_changes.push((
                    connection.conn,
                    Topic(kind, name.into()),
                    identity.cloned(),
                ));
            }
        }
        subscribed.confirmed_count(kind)
    }

    /// Removes a subscription of `connection`, if it exists. Returns the number of subscriptions for the confirmation.
    pub(crate) fn unsubscribe(
        &mut self,
        context: &mut CoreContext,
        connection: &mut Connection,
        kind: Kind,
        name: &[u8],
    ) -> usize {
        let Some(subscribed) = &mut connection.pubsub.subscribed else {
            return 0;
        };
        if subscribed.remove(kind, name) {
            self.subscriptions.remove(kind, name, connection.conn);
            let directory = &context.process.directory;
            directory.remove(context.engine.me(), kind, name);
            if connection.forwarding.is_plain() {
                self.plain_changes
                    .push((connection.conn, Topic(kind, name.into()), None));
            }
        }
        let count = subscribed.confirmed_count(kind);
        if subscribed.is_empty() {
            connection.pubsub.subscribed = None;
            connection.update_gates();
        }
        count
    }

    /// Removes all subscriptions of `connection` without sending confirmations.
    pub(crate) fn unsubscribe_from_all(
        &mut self,
        context: &mut CoreContext,
        connection: &mut Connection,
    ) {
        for kind in Kind::ALL {
            for name in connection.pubsub.list(kind) {
                self.unsubscribe(context, connection, kind, &name);
            }
        }
    }

    /// Lets publishers send a client's messages to the core `to`, which will take it over.
    pub(crate) fn pass_on(
        &mut self,
        context: &CoreContext,
        connection: &mut Connection,
        to: ShardId,
    ) {
        connection.pubsub.end_delay();
        for kind in Kind::ALL {
            for name in connection.pubsub.list(kind) {
                self.subscriptions.remove(kind, &name, connection.conn);
                if to != context.me() {
                    context.process.directory.add(to, kind, &name);
                    context.process.directory.remove(context.me(), kind, &name);
                }
            }
        }
    }

    /// Delivers the messages of a client that was [passed on](Self::pass_on) to this core.
    pub(crate) fn take_over(&mut self, connection: &Connection) {
        for kind in Kind::ALL {
            for name in connection.pubsub.list(kind) {
                self.subscriptions.add(kind, &name, connection.conn);
            }
        }
    }
}

/// Delivers a message to this core's subscribers of its channel and of `patterns`.
fn deliver(
    context: &mut CoreContext,
    mut served: Option<&mut Connection>,
    subscriptions: &Subscriptions,
    message: &Message,
    patterns: &[Name],
) {
    let kind = match message.scope {
        Scope::Global => Kind::Channel,
        Scope::Shard => Kind::ShardChannel,
    };
    let mut plain = Encoded::new(message, None);
    for conn in subscriptions.subscribers(kind, &message.channel) {
        deliver_to(context, conn, served.as_deref_mut(), &mut plain);
    }
    for pattern in patterns {
        let mut encoded = Encoded::new(message, Some(pattern));
        for conn in subscriptions.subscribers(Kind::Pattern, pattern) {
            deliver_to(context, conn, served.as_deref_mut(), &mut encoded);
        }
    }
}

fn deliver_to(
    context: &mut CoreContext,
    conn: ConnId,
    served: Option<&mut Connection>,
    encoded: &mut Encoded<'_>,
) {
    if let Some(publisher) = served.filter(|served| served.conn == conn) {
        let both = [Protocol::Resp2, Protocol::Resp3];
        let both = both.map(|protocol| encoded.bytes(protocol).to_vec());
        // The client is in the list of subscribers, so it has this state.
        if let Some(subscribed) = &mut publisher.pubsub.subscribed {
            subscribed.own_messages.push(both);
        }
        return;
    }
    context.with_connection(conn, None, |connection| {
        if encoded.message.ports == Ports::Main && connection.forwarding.is_plain() {
            return;
        }
        let before = connection.out.len();
        connection.push_message(encoded.bytes(connection.protocol));
        connection.pubsub.messages += connection.out.len() - before;
    });
}

impl Connection {
    /// Queues a message that is not a reply. If replies are still pending, it follows them, as one of them may confirm the
    /// subscription.
    pub(crate) fn push_message(&mut self, bytes: &[u8]) {
        if self.pipeline.held() == 0 {
            self.out.extend_from_slice(bytes);
        } else {
            self.pipeline.answer_now(bytes.into(), &mut self.out);
        }
    }

    /// Sends the messages that a client's own command published to itself after that command's reply, like Redis. `place` is
    /// the position after that reply in the pipeline. Call this while [`Connection::protocol`] is that of the client, not of a
    /// script.
    pub(crate) fn send_own_messages(&mut self, place: u32) {
        let Some(subscribed) = &mut self.pubsub.subscribed else {
            return;
        };
        for [resp2, resp3] in std::mem::take(&mut subscribed.own_messages) {
            let message = match self.protocol {
                Protocol::Resp2 => resp2,
                Protocol::Resp3 => resp3,
            };
            self.pipeline.send_before(place, &message, &mut self.out);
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

    #[test]
    fn a_message_reaches_each_subscription_that_has_not_ended() {
        let (mut pubsub, context) = (CorePubsub::default(), &mut context());
        for id in 0..2 {
            let mut client = client(context, id);
            pubsub.subscribe(context, &mut client, Kind::Channel, b"ab");
            pubsub.subscribe(context, &mut client, Kind::Pattern, b"a*");
            if id == 1 {
                pubsub.unsubscribe_from_all(context, &mut client);
            }
            context.connections.put(client);
        }
        let message = Message {
            ports: Ports::All,
            scope: Scope::Global,
            channel: (*b"ab").into(),
            payload: (*b"x").into(),
        };
        assert_eq!(pubsub.publish(context, None, message), 2);
        let both = "*3 $7 message $2 ab $1 x *4 $8 pmessage $2 a* $2 ab $1 x ";
        assert_eq!(take_output(context, 0), both);
        assert_eq!(take_output(context, 1), "");
    }
}
