//! Tracking clients that have moved to another core. Shards still have their former origins.

use super::core_state::CoreTracking;
use super::delivery::{Cause, Stale};
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use engine::order::ShardId;
use engine::resp::reply::Protocol;
use engine::shard::tracking::Origin;
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

/// Number of moves after which a client's cache is invalidated, so that its former origins can be forgotten.
const MOST_FORMER: usize = 256;

/// The present origin for each former one. Until a client has arrived, only its core is right.
#[derive(Debug, Default)]
pub(super) struct Moved {
    present: RwLock<HashMap<Origin, Origin>>,
    /// Saves the lock in the usual case.
    has_any: AtomicBool,
}

impl Moved {
    pub(super) fn present(&self, reader: Origin) -> Origin {
        match self.has_any.load(Ordering::Acquire) {
            true => self.present.read().get(&reader).copied().unwrap_or(reader),
            false => reader,
        }
    }

    /// Lets the origins `former` lead to `present`, or nowhere.
    pub(super) fn set(&self, former: &[Origin], present: Option<Origin>) {
        let mut all = self.present.write();
        for origin in former {
            match present {
                Some(present) => all.insert(*origin, present),
                None => all.remove(origin),
            };
        }
        self.has_any.store(!all.is_empty(), Ordering::Release);
    }
}

impl CoreTracking {
    /// Lets shards send a client's invalidations to the core `to`, which will take it over.
    pub(crate) fn pass_on(
        &mut self,
        context: &CoreContext,
        connection: &mut Connection,
        to: ShardId,
    ) {
        let (shared, origin) = (&context.process.tracking, connection.origin());
        if let Some(tracked) = &mut connection.tracked {
            shared.add(to, tracked.is_broadcast());
            shared.remove(context.me(), tracked.is_broadcast());
            tracked
                .prefixes()
                .for_each(|prefix| self.listeners.remove(prefix, connection.conn));
            if !tracked.is_broadcast() {
                tracked.former.push(origin);
                shared.moved.set(
                    &tracked.former,
                    Some(Origin {
                        core: to.0,
                        ..origin
                    }),
                );
            }
        }
    }

    /// Delivers the invalidations of a client that was [passed on](Self::pass_on) to this core.
    pub(crate) fn take_over(&mut self, context: &CoreContext, connection: &mut Connection) {
        let (moved, origin) = (&context.process.tracking.moved, connection.origin());
        let Some(tracked) = &mut connection.tracked else {
            return;
        };
        tracked
            .prefixes()
            .for_each(|prefix| self.listeners.add(prefix, connection.conn));
        if tracked.former.len() < MOST_FORMER {
            return moved.set(&tracked.former, Some(origin));
        }
        moved.set(&std::mem::take(&mut tracked.former), None);
        if connection.protocol == Protocol::Resp3 {
            connection.push_stale(&Stale::Everything, Cause::Foreign);
        }
    }
}
