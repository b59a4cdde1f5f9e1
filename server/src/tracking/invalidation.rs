//! Sends the invalidations caused by a shard's writes to the cores of the clients that have to receive them.

use super::delivery::{Stale, notify_all, notify_reader};
use super::redirect::send_redirected;
use super::tracked::Redirect;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use engine::order::ShardId;
use engine::ordered::{OrderedMap, OrderedSet};
use engine::shard::tracking::{Invalidation, Origin};
use runtime::net::ConnId;

/// An invalidation for clients of one core.
#[derive(Clone)]
enum CoreInvalidation {
    /// A key that `readers`, clients of this core, have read.
    Key {
        stale: Stale,
        readers: Vec<Origin>,
        writer: Option<Origin>,
    },
    /// A key that `reader`, a client of any core, has read; `to`, a client of this core, receives the message.
    Redirected {
        stale: Stale,
        reader: Origin,
        to: Redirect,
    },
    /// All keys, for all clients that track.
    Everything,
}

/// Sends the invalidations caused by this shard's writes since the last call. `served` is the connection whose command is
/// running, if any.
#[inline]
pub(crate) fn notify_readers(context: &mut CoreContext, served: Option<&mut Connection>) {
    if context.engine.shard_ref().tracking.has_invalid() {
        send_invalidations(context, served);
    }
}

#[cold]
fn send_invalidations(context: &mut CoreContext, served: Option<&mut Connection>) {
    let mut invalidations: OrderedMap<ShardId, Vec<CoreInvalidation>> = OrderedMap::new();
    for invalid in context.engine.shard().tracking.take_invalid() {
        route_invalidation(context, invalid, &mut invalidations);
    }
    let own = invalidations.remove(&context.me()).unwrap_or_default();
    deliver_invalidations(context, &own, served);
    for (core, invalidations) in invalidations {
        context.tell_one(core, move |core| {
            deliver_invalidations(&mut core.context, &invalidations, None)
        });
    }
}

fn route_invalidation(
    context: &CoreContext,
    invalid: Invalidation,
    invalidations: &mut OrderedMap<ShardId, Vec<CoreInvalidation>>,
) {
    match invalid {
        Invalidation::Key {
            key,
            mut readers,
            writer,
        } => {
            let stale = Stale::keys(vec![key]);
            readers.retain(|reader| {
                let Some(redirection) = context.process.tracking.redirections.of(*reader) else {
                    return true;
                };
                if redirection.wants(*reader, writer) {
                    let invalidation = CoreInvalidation::Redirected {
                        stale: stale.clone(),
                        reader: *reader,
                        to: redirection.to,
                    };
                    invalidations
                        .entry(redirection.to.core)
                        .or_default()
                        .push(invalidation);
                }
                false
            });
            let mut by_core = OrderedMap::<_, Vec<_>>::new();
            for reader in readers {
                by_core
                    .entry(ShardId(context.process.tracking.moved.present(reader).core))
                    .or_default()
                    .push(reader);
            }
            for (core, readers) in by_core {
                let stale = stale.clone();
                invalidations
                    .entry(core)
                    .or_default()
                    .push(CoreInvalidation::Key {
                        stale,
                        readers,
                        writer,
                    });
            }
        }
        // Every shard reports a flush at the same position in the global order; only the first one forwards it.
        Invalidation::Everything if context.me() == ShardId(0) => {
            for core in context.process.tracking.cores() {
                invalidations
                    .entry(core)
                    .or_default()
                    .push(CoreInvalidation::Everything);
            }
        }
        Invalidation::Everything => {}
    }
}

fn deliver_invalidations(
    context: &mut CoreContext,
    invalidations: &[CoreInvalidation],
    mut served: Option<&mut Connection>,
) {
    for invalidation in invalidations {
        match invalidation {
            CoreInvalidation::Key {
                stale,
                readers,
                writer,
            } => {
                // A client that has moved may have read the key under several origins.
                let present = readers
                    .iter()
                    .map(|it| context.process.tracking.moved.present(*it));
                let own = present
                    .filter(|it| it.core == context.me().0)
                    .map(|it| it.connection);
                for conn in OrderedSet::from_iter(own)
                    .into_iter()
                    .map(ConnId::from_bits)
                {
                    notify_reader(context, conn, served.as_deref_mut(), stale, *writer);
                }
            }
            CoreInvalidation::Redirected { stale, reader, to } => {
                send_redirected(context, *reader, *to, served.as_deref_mut(), stale);
            }
            CoreInvalidation::Everything => notify_all(context, served.as_deref_mut()),
        }
    }
}
