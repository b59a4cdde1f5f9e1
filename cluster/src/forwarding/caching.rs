//! Client-side caching. A tracking client has links of its own, for which the owners track keys.
//! So an invalidation follows the reply that it outdates, and scripts and NOLOOP need nothing special.
//!
//! Invariant: whenever an invalidation may have been missed, the client gets one for all keys.

use std::sync::Arc;

use super::clients::{Client, Clients};
use super::links::{Traffic, Usage};
use super::receiving::Outcome;
use super::sending::not_admitted;
use super::wire::PONG;
use super::{Action, ClientId, Forwarder, Identity, LinkId, Node, Sender};
use engine::resp::command::write_words;
use engine::time::SteadyMillis;

/// Pause in milliseconds before an owner is asked again to track prefixes.
const RETRY_AFTER: i64 = 100;

/// The options of CLIENT TRACKING that concern the owners.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tracking {
    /// The client.
    pub client: ClientId,
    /// The prefixes of BCAST. Without any, the commands after FORWARD CACHING are tracked.
    pub prefixes: Vec<Box<[u8]>>,
    /// NOLOOP.
    pub no_loop: bool,
}

impl Tracking {
    pub(super) fn write_request(&self, out: &mut Vec<u8>) {
        let mode = if self.prefixes.is_empty() {
            b"OPTIN"
        } else {
            b"BCAST"
        };
        let mut words: Vec<&[u8]> = vec![b"CLIENT", b"TRACKING", b"ON", mode];
        // The empty prefix covers all others, and the owner would refuse the overlap.
        if self.prefixes.iter().all(|prefix| !prefix.is_empty()) {
            words.extend(
                self.prefixes
                    .iter()
                    .flat_map(|prefix| [b"PREFIX", &**prefix]),
            );
        }
        if self.no_loop {
            words.push(b"NOLOOP");
        }
        write_words(out, &words);
    }
}

/// State of a tracking client.
#[derive(Debug)]
pub(super) struct Cache {
    /// As of CLIENT TRACKING.
    identity: Arc<Identity>,
    /// True if it may have missed an invalidation.
    is_stale: bool,
    /// Number of owners that don't track its prefixes yet.
    missing: usize,
}

impl Client {
    /// A new owner does not know what the client has read from the former one.
    pub(super) fn note_new_owners(&mut self) {
        if let Some(cache) = &mut self.cache {
            cache.is_stale = true;
        }
    }

    pub(super) fn awaits_tracking(&self) -> bool {
        self.cache.as_ref().is_some_and(|cache| cache.missing > 0)
    }
}

impl Clients {
    /// True if these are still the options of their client.
    pub(super) fn track_by(&self, tracking: &Arc<Tracking>) -> bool {
        let cache = self.get(tracking.client).and_then(|it| it.cache.as_ref());
        cache.is_some_and(|it| it.identity.tracking.as_ref() == Some(tracking))
    }
}

impl Forwarder {
    pub(super) fn track(&mut self, sender: Sender<'_>) {
        let tracking = sender.identity.tracking.as_ref();
        if !tracking.is_some_and(|it| self.clients.track_by(it))
            && let Some(client) = self.clients.get_mut(sender.client)
        {
            let (identity, is_stale) = (sender.identity.clone(), client.cache.is_some());
            client.cache = tracking.map(|_| {
                Box::new(Cache {
                    identity,
                    is_stale,
                    missing: 0,
                })
            });
            self.agenda.add(client.id, self.now);
        }
    }

    /// Lets all owners track a client's prefixes, and invalidates its keys after a gap.
    pub(super) fn update_cache(&mut self, id: ClientId, out: &mut Vec<Action>) {
        let Some(cache) = self.clients.get_mut(id).and_then(|it| it.cache.as_mut()) else {
            return;
        };
        let has_prefixes = cache
            .identity
            .tracking
            .iter()
            .any(|it| !it.prefixes.is_empty());
        let missing_before = std::mem::take(&mut cache.missing);
        for node in self
            .topology
            .all_owners()
            .filter(|it| has_prefixes && **it != Node::Here)
        {
            let key = (node.clone(), cache.identity.clone());
            match self
                .links
                .acquire(key, Usage::Shared(Traffic::default()), id, self.now)
            {
                Ok(Some(_)) => {}
                Err(failure) if failure.is_final => {
                    return out.push(Action::Dismiss(id, not_admitted(&failure.why)));
                }
                Ok(None) | Err(_) => cache.missing += 1,
            }
        }
        if cache.missing > 0 {
            self.agenda.add(id, SteadyMillis(self.now.0 + RETRY_AFTER));
        }
        // A client that still waits for the reply to CLIENT TRACKING has cached nothing.
        let has_gap_ended = cache.missing < missing_before && !self.feeds.is_confirming(id);
        if std::mem::take(&mut cache.is_stale) || has_gap_ended {
            out.push(Action::Invalidate(id, None));
        }
    }

    /// Invalidates the keys of the clients that have lost a link.
    pub(super) fn note_untracked(&mut self, out: &mut Vec<Action>) {
        while let Some(tracking) = self.links.untracked.pop() {
            if self.clients.track_by(&tracking) {
                out.push(Action::Invalidate(tracking.client, None));
                self.agenda.add(tracking.client, self.now);
            }
        }
    }

    /// Handles a push on the link of a tracking client.
    pub(super) fn take_push(&mut self, id: LinkId, push: Outcome<'_>, out: &mut Vec<Action>) {
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        if push.bytes() == PONG {
            link.pings.pop_front();
        } else if let Some(tracking) = &link.identity.tracking
            && self.clients.track_by(tracking)
        {
            out.push(Action::Invalidate(tracking.client, Some(push.frame)));
        }
    }
}
