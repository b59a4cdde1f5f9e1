//! Begins and ends subscriptions. The client's own state changes at once, for its reply. For messages a change counts from its
//! position on, and the reply waits behind a fence until the client has all earlier ones.

use super::Kind;
use super::client_state::Fence;
use super::core_state::CorePubsub;
use super::directory::{Change, Start};
use super::queue::{Entry, Item};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use cluster::forwarding::Topic;
use engine::command::id::Known;
use engine::command::table::table;
use engine::effect::message::MessagePosition;
use engine::order::ShardId;
use engine::shard::tracking::Origin;
use runtime::cutoff::Cutoff;
use runtime::net::ConnId;

/// The reason why a client's subscriptions change.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Cause {
    /// A change that is confirmed to the client: SUBSCRIBE, UNSUBSCRIBE, their variants, or the loss of a channel's slot.
    Confirmed,
    Reset,
    Closed,
}

impl CorePubsub {
    /// Subscribes `connection`. Returns the number of subscriptions for the confirmation. [`commit_changes`] has to follow.
    pub(crate) fn subscribe(
        &mut self,
        connection: &mut Connection,
        kind: Kind,
        name: &[u8],
    ) -> usize {
        if connection.pubsub.subscribed.is_none() {
            connection.pubsub.subscribed = Some(Box::default());
            connection.update_gates();
        }
        let subscribed = connection.pubsub.subscribed.get_or_insert_default();
        let shared = name.into();
        if subscribed.add(kind, &shared) {
            self.uncommitted.push(Change {
                kind,
                name: shared,
                added: 1,
            });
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

    /// Removes a subscription of `connection`, if it exists. Otherwise as [`Self::subscribe`].
    pub(crate) fn unsubscribe(
        &mut self,
        connection: &mut Connection,
        kind: Kind,
        name: &[u8],
    ) -> usize {
        let Some(subscribed) = &mut connection.pubsub.subscribed else {
            return 0;
        };
        if subscribed.remove(kind, name) {
            self.uncommitted.push(Change {
                kind,
                name: name.into(),
                added: -1,
            });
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

    /// Removes all subscriptions of `connection`. Otherwise as [`Self::subscribe`].
    pub(super) fn unsubscribe_from_all(&mut self, connection: &mut Connection) {
        for kind in Kind::ALL {
            for name in connection.pubsub.list(kind) {
                self.unsubscribe(connection, kind, &name);
            }
        }
    }

    /// Puts the changes into force for all messages that are not delivered yet, whatever their positions.
    pub(super) fn commit_at_once(&mut self, context: &CoreContext, connection: &Connection) {
        let changes = std::mem::take(&mut self.uncommitted);
        let directory = &context.process.pubsub.directory;
        directory.change_at_once(context.me(), &changes);
        for change in &changes {
            self.subscriptions.change(connection.conn, change);
        }
    }

    /// Puts the changes into force at one position. The client's next reply waits for the messages before it.
    fn commit_at_position(&mut self, context: &mut CoreContext, connection: &mut Connection) {
        let changes = std::mem::take(&mut self.uncommitted);
        let directory = &context.process.pubsub.directory;
        // The change must follow every message whose subscribers were already looked up. Under all locks no other client
        // publishes, so the transaction's position is late enough. Otherwise only a position in the future is.
        let in_transaction = connection
            .transaction
            .locks()
            .and_then(|locks| context.engine.take_position_under(locks));
        let start = in_transaction.map_or_else(|| Start::Future(Cutoff::default()), Start::At);
        directory.change_from(&start, context.me(), None, &changes);
        self.queue_changes(connection, changes, start.fix());
    }

    fn queue_changes(
        &mut self,
        connection: &mut Connection,
        changes: Vec<Change>,
        position: MessagePosition,
    ) {
        self.queue.push(Entry {
            position,
            origin: connection.core,
            item: Item::Changes(connection.conn, changes.into()),
        });
        self.add_fence(connection, position);
        connection.pubsub.note_change();
    }

    /// Holds the next replies of `connection` back until it has the messages before `position`.
    pub(super) fn add_fence(&mut self, connection: &mut Connection, position: MessagePosition) {
        // The slot only needs the name of a command that no shard runs.
        let ping = table().id_of(Known::Ping).expect("each mode has PING");
        let place = connection.pipeline.wait(ping, false);
        connection.pubsub.add_fence(Fence {
            place,
            protocol: connection.protocol,
        });
        connection.update_gates();
        self.queue.push(Entry {
            position,
            origin: connection.core,
            item: Item::Fence(connection.conn),
        });
    }

    /// Moves the subscriptions of a client from its stand-in to this core, and fixes `cutoff` as the time of that. The
    /// stand-in ends when all cores have passed the cutoff.
    pub(crate) fn take_over(
        &mut self,
        context: &mut CoreContext,
        connection: &mut Connection,
        stand_in: Origin,
        cutoff: Cutoff,
    ) {
        self.listen_at_once(context);
        let former_core = ShardId(stand_in.core);
        let former_conn = ConnId::from_bits(stand_in.connection);
        let mut changes = Vec::new();
        for kind in Kind::ALL {
            for name in connection.pubsub.list(kind) {
                changes.push(Change {
                    kind,
                    name,
                    added: 1,
                });
            }
        }
        let start = Start::Future(cutoff);
        let origin = context.me();
        if !changes.is_empty() {
            let directory = &context.process.pubsub.directory;
            directory.change_from(&start, origin, Some(former_core), &changes);
        }
        let position = start.fix();
        let entry = |item| Entry {
            position,
            origin,
            item,
        };
        if !changes.is_empty() {
            let ends = changes.iter().map(|change| Change {
                added: -1,
                ..change.clone()
            });
            self.send_entry(
                former_core,
                entry(Item::Changes(former_conn, ends.collect())),
            );
            self.queue_changes(connection, changes, position);
        }
        let client = connection.origin();
        self.send_entry(
            former_core,
            entry(Item::Relocated {
                stand_in: former_conn,
                client,
            }),
        );
    }
}

/// Puts the changes of one command into force together. This precedes the command's reply.
pub(crate) fn commit_changes(core: &mut ServerCore, connection: &mut Connection, cause: Cause) {
    let ServerCore {
        pubsub,
        context,
        sessions,
        ..
    } = core;
    if pubsub.uncommitted.is_empty() {
        return;
    }
    let has_all_messages = context.engine.active().len() == 1
        && context.engine.is_unlocked()
        && pubsub.is_at_rest(context);
    let is_urgent = match cause {
        Cause::Confirmed => false,
        // A slow script holds messages back, and the client may need its connection for SCRIPT KILL.
        Cause::Reset => context.process.scripting.busy.origin().is_some(),
        // If a transaction has killed the client, its next PUBLISH must not count it.
        Cause::Closed => sessions.turns.is_isolated(),
    };
    // Even an urgent change must not overtake an earlier one of its client.
    match has_all_messages || (is_urgent && !connection.pubsub.is_changing()) {
        true => pubsub.commit_at_once(context, connection),
        false => pubsub.commit_at_position(context, connection),
    }
}

/// Ends all subscriptions of a client, without confirmations.
pub(crate) fn end_subscriptions(core: &mut ServerCore, connection: &mut Connection, cause: Cause) {
    core.pubsub.unsubscribe_from_all(connection);
    commit_changes(core, connection, cause);
}
