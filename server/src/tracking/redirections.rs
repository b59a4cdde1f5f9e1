//! Redirected invalidations by reader, shared by all cores. The key's shard sends an invalidation directly to the core of the
//! target client. Sending it through the reader's core would be simpler, but two readers that redirect to one client could then
//! have their messages reordered.
//!
//! Invariant: an entry matches the connection's [`Tracked`] before the client gets the reply to CLIENT TRACKING. Clients that
//! track prefixes have no entry.

use super::tracked::{Redirect, Tracked};
use engine::shard::tracking::Origin;
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The redirection of one reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Redirection {
    /// The client that receives the invalidations.
    pub(super) to: Redirect,
    /// True to send none for the reader's own writes (NOLOOP).
    no_loop: bool,
}

impl Redirection {
    /// True if a write by `writer` has to be sent to the target.
    pub(super) fn wants(&self, reader: Origin, writer: Option<Origin>) -> bool {
        !self.no_loop || writer != Some(reader)
    }
}

/// All redirections.
#[derive(Debug, Default)]
pub struct Redirections {
    /// Number of entries, so that writers need no lock while there are none.
    len: AtomicUsize,
    by_reader: RwLock<HashMap<Origin, Redirection>>,
}

impl Redirections {
    /// Sets or removes the redirection of `reader`.
    pub(super) fn set(&self, reader: Origin, tracked: Option<&Tracked>) {
        let redirection = tracked.filter(|tracked| !tracked.is_broadcast());
        let redirection = redirection.and_then(|tracked| {
            let no_loop = tracked.no_loop;
            tracked.redirect.map(|to| Redirection { to, no_loop })
        });
        if redirection.is_none() && self.is_empty() {
            return;
        }
        let mut by_reader = self.by_reader.write();
        match redirection {
            Some(redirection) => by_reader.insert(reader, redirection),
            None => by_reader.remove(&reader),
        };
        self.len.store(by_reader.len(), Ordering::SeqCst);
    }

    /// Redirection of `reader`, if it has one.
    pub(super) fn of(&self, reader: Origin) -> Option<Redirection> {
        if self.is_empty() {
            return None;
        }
        let by_reader = self.by_reader.read();
        by_reader.get(&reader).copied()
    }

    fn is_empty(&self) -> bool {
        self.len.load(Ordering::SeqCst) == 0
    }
}
