//! The cores of the clients that have moved, redirect their invalidations, or receive those of others. Any other reader is
//! where it has read its keys, and has no entry.
//!
//! A key's shard sends a redirected invalidation directly to the core of the target. Sending it through the reader's core would
//! be simpler, but two readers that redirect to one client could then have their messages reordered.
//!
//! Invariant: an entry matches the connection's [`Tracked`](super::tracked::Tracked) before the client gets the reply to
//! CLIENT TRACKING.

use crate::core::context::CoreContext;
use crate::sessions::Connection;
use engine::order::Stamp;
use engine::shard::tracking::Origin;
use runtime::cutoff::Cutoff;
use std::collections::HashMap;

/// The reason why a client has an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Listing {
    #[default]
    None,
    /// It has moved or has redirected while it was tracking.
    Reader,
    /// Another client has named it in REDIRECT. It keeps the entry until it is closed.
    Target,
}

/// The redirection of one reader.
#[derive(Clone, Copy, Debug)]
struct Redirection {
    /// CLIENT ID of the client that receives the invalidations.
    target: u64,
    /// True to send none for the reader's own writes (NOLOOP).
    no_loop: bool,
}

/// The last move of a client.
#[derive(Clone, Debug)]
pub(super) struct Move {
    /// Gets the invalidations before the cutoff.
    pub(super) stand_in: Origin,
    pub(super) cutoff: Cutoff,
}

#[derive(Debug)]
struct Address {
    present: Origin,
    /// The other origins under which shards may know it as a reader.
    former: Vec<Origin>,
    last_move: Option<Move>,
    /// None for a client that tracks prefixes, as its own core redirects.
    redirection: Option<Redirection>,
}

/// The way of an invalidation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Route {
    /// To the core of the reader, which knows its options.
    Reader(Origin),
    Redirected {
        reader: Origin,
        target: Origin,
    },
}

/// All entries.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    by_id: HashMap<u64, Address, foldhash::fast::RandomState>,
    /// The CLIENT ID for each present and former origin.
    ids: HashMap<Origin, u64, foldhash::fast::RandomState>,
}

impl Address {
    fn at(&self, time: Stamp) -> Origin {
        match &self.last_move {
            Some(last) if last.cutoff.is_after(time) => last.stand_in,
            _ => self.present,
        }
    }
}

impl Addresses {
    /// The place of a target at `time`, unless it is closed. Each `time` here must have been read before the entries.
    pub(super) fn of_target(&self, id: u64, time: Stamp) -> Option<Origin> {
        Some(self.by_id.get(&id)?.at(time))
    }

    /// The place of a reader at `time`.
    pub(super) fn of_reader(&self, reader: Origin, time: Stamp) -> Origin {
        self.ids
            .get(&reader)
            .map_or(reader, |id| self.by_id[id].at(time))
    }

    /// The way for the invalidation of a key that `reader` has read. None if it is not wanted.
    pub(super) fn route(
        &self,
        reader: Origin,
        writer: Option<Origin>,
        time: Stamp,
    ) -> Option<Route> {
        let Some(id) = self.ids.get(&reader) else {
            return Some(Route::Reader(reader));
        };
        let address = &self.by_id[id];
        let reader = address.at(time);
        let Some(redirection) = address.redirection else {
            return Some(Route::Reader(reader));
        };
        if redirection.no_loop && writer.is_some_and(|writer| self.ids.get(&writer) == Some(id)) {
            return None;
        }
        Some(match self.of_target(redirection.target, time) {
            Some(target) => Route::Redirected { reader, target },
            // The reader's core notes that the redirection is broken.
            None => Route::Reader(reader),
        })
    }

    /// True if this is the present or a former origin of a client with an entry.
    pub(super) fn has(&self, origin: Origin) -> bool {
        self.ids.contains_key(&origin)
    }

    /// Number of the former origins of a client.
    pub(super) fn former_origins(&self, id: u64) -> usize {
        self.by_id
            .get(&id)
            .map_or(0, |address| address.former.len())
    }

    pub(super) fn forget_former_origins(&mut self, id: u64) {
        if let Some(address) = self.by_id.get_mut(&id) {
            for origin in std::mem::take(&mut address.former) {
                self.ids.remove(&origin);
            }
        }
    }

    fn set(&mut self, client: &Connection, last_move: Option<&Move>) {
        let present = client.origin();
        self.ids.insert(present, client.id);
        let address = self.by_id.entry(client.id).or_insert(Address {
            present,
            former: Vec::new(),
            last_move: None,
            redirection: None,
        });
        if let Some(last_move) = last_move {
            address.present = present;
            address.former.push(last_move.stand_in);
            address.last_move = Some(last_move.clone());
            self.ids.insert(last_move.stand_in, client.id);
        }
        let reads = client
            .tracked
            .as_ref()
            .filter(|tracked| !tracked.is_broadcast());
        address.redirection = reads.and_then(|tracked| {
            Some(Redirection {
                target: tracked.redirect?.id,
                no_loop: tracked.no_loop,
            })
        });
    }
}

/// Gives a client an entry for this reason, or brings its entry up to date.
pub(super) fn list(
    context: &CoreContext,
    client: &mut Connection,
    reason: Listing,
    last_move: Option<&Move>,
) {
    client.listing = client.listing.max(reason);
    if client.listing != Listing::None {
        let shared = &context.process.tracking;
        shared
            .addresses
            .write(|addresses| addresses.set(client, last_move));
    }
}

/// Removes the entry of a client.
pub(super) fn unlist(context: &CoreContext, client: &mut Connection) {
    if std::mem::take(&mut client.listing) != Listing::None {
        context.process.tracking.addresses.write(|addresses| {
            addresses.forget_former_origins(client.id);
            addresses.ids.remove(&client.origin());
            addresses.by_id.remove(&client.id);
        });
    }
}
