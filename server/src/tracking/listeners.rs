//! Starts and ends tracking for connections, and keeps the clients of this core by the prefixes they track (BCAST).

use super::core_state::CoreTracking;
use super::tracked::Tracked;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::forwarding::client_state::note_tracking;
use crate::sessions::Connection;
use data::ordered::OrderedMap;
use runtime::net::ConnId;

/// Clients by prefix. Invariant: no list is empty.
#[derive(Default)]
pub struct Listeners(OrderedMap<Box<[u8]>, Vec<ConnId>>);

impl Listeners {
    /// All prefixes with their clients.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], &[ConnId])> {
        self.0
            .iter()
            .map(|(prefix, conns)| (&**prefix, conns.as_slice()))
    }

    pub(super) fn add(&mut self, prefix: &[u8], conn: ConnId) {
        self.0.entry(prefix.into()).or_default().push(conn);
    }

    pub(super) fn remove(&mut self, prefix: &[u8], conn: ConnId) {
        if let Some(conns) = self.0.get_mut(prefix) {
            conns.retain(|own| *own != conn);
            if conns.is_empty() {
                self.0.remove(prefix);
            }
        }
    }
}

impl CoreTracking {
    /// Starts tracking for `connection`, or changes its options to `options`. `new` are its additional prefixes; all shards have
    /// to know them before the client gets its reply.
    pub(crate) fn track(
        &mut self,
        context: &mut CoreContext,
        connection: &mut Connection,
        mut options: Tracked,
        new: &[Box<[u8]>],
    ) {
        if let Some(earlier) = &mut connection.tracked {
            options.former = std::mem::take(&mut earlier.former);
        }
        let listens = options.is_broadcast();
        let shared = &context.process.tracking;
        shared.redirections.set(connection.origin(), Some(&options));
        if connection.tracked.replace(Box::new(options)).is_none() {
            shared.add(context.me(), listens);
        }
        for prefix in new {
            self.listeners.add(prefix, connection.conn);
        }
        note_tracking(context, connection);
    }

    /// Ends tracking for `connection`.
    pub(crate) fn end_tracking(&mut self, context: &mut CoreContext, connection: &mut Connection) {
        let Some(tracked) = connection.tracked.take() else {
            return;
        };
        note_tracking(context, connection);
        let shared = &context.process.tracking;
        shared.redirections.set(connection.origin(), None);
        shared.moved.set(&tracked.former, None);
        shared.remove(context.me(), tracked.is_broadcast());
        let prefixes: Vec<Box<[u8]>> = tracked.prefixes().map(Box::from).collect();
        if prefixes.is_empty() {
            return;
        }
        for prefix in &prefixes {
            self.listeners.remove(prefix, connection.conn);
        }
        let forget = move |core: &mut ServerCore| {
            let table = &mut core.context.engine.shard().tracking;
            prefixes.iter().for_each(|prefix| table.unlisten(prefix));
        };
        context.tell_all(forget);
    }
}
