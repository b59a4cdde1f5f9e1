//! Sharded channels. The client is a subscriber of this node. Where the bus does not bring a
//! channel's messages here, a link of the client subscribes at the owner, and follows the slot when
//! it moves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engine::command::args::Args;
use engine::resp::elements::{array_elements, bulk, is_error};
use engine::time::SteadyMillis;

use super::links::Usage;
use super::sending::{not_admitted, unavailable};
use super::wire::{text_of, write_words};
use super::{Action, ClientId, Facts, Forwarder, Identity, LinkId, Node, Owners, Sender};
use crate::slots::Slot;

/// Pause before a subscription is tried again, in milliseconds.
const PAUSE: i64 = 20;

/// The subscriptions of a client at other nodes.
#[derive(Debug, Default)]
pub(super) struct Feeds {
    links: BTreeMap<Node, LinkId>,
    sources: BTreeMap<Box<[u8]>, Source>,
    /// The channels of an SSUBSCRIBE that waits for their owners, and its start.
    pending: Option<(Vec<Box<[u8]>>, SteadyMillis)>,
    /// The error with which an owner has refused the user.
    denial: Option<String>,
}

#[derive(Clone, Copy, Debug)]
struct Source {
    link: LinkId,
    is_confirmed: bool,
}

/// Decision about a request for sharded channels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subscription {
    /// It runs: the owners have confirmed, so no later message is missed.
    Ready,
    /// It waits for [`Action::Resume`].
    Pending,
    /// It gets this error.
    Failed(String),
}

impl Feeds {
    pub(super) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.links.values().copied()
    }

    fn receives(&self, owners: &Owners, channel: &[u8]) -> bool {
        is_local(owners, channel) || self.sources.get(channel).is_some_and(|it| it.is_confirmed)
    }
}

/// True if the messages of a channel reach this node anyway.
fn is_local(owners: &Owners, channel: &[u8]) -> bool {
    let view = owners.view();
    view.is_some_and(|view| view.is_served(Slot::of(channel)))
}

impl Forwarder {
    /// Decides about a request for sharded channels by a client without jobs.
    pub fn subscription(
        &self,
        now: SteadyMillis,
        client: ClientId,
        channels: &Args<'_>,
    ) -> Subscription {
        let none = Feeds::default();
        let feeds = self.clients.get(client).and_then(|it| it.feeds.as_deref());
        self.judge(now, feeds.unwrap_or(&none), channels.iter())
    }

    fn judge<'c>(
        &self,
        now: SteadyMillis,
        feeds: &Feeds,
        mut channels: impl Iterator<Item = &'c [u8]>,
    ) -> Subscription {
        match (&feeds.denial, &feeds.pending) {
            _ if channels.all(|it| feeds.receives(&self.owners, it)) => Subscription::Ready,
            (Some(denial), _) => Subscription::Failed(denial.clone()),
            (_, Some((_, since))) if self.settings.is_overdue(*since, now) => {
                Subscription::Failed(unavailable(""))
            }
            _ => Subscription::Pending,
        }
    }

    pub(super) fn subscribe(&mut self, id: ClientId, channels: &Args<'_>) {
        let decision = self.subscription(self.now, id, channels);
        let Some(client) = self.clients.get_mut(id) else {
            return;
        };
        self.agenda.add(id, self.now);
        let feeds = client.feeds.get_or_insert_default();
        let since = feeds.pending.take().map_or(self.now, |(_, since)| since);
        match decision {
            Subscription::Ready => {}
            Subscription::Pending => {
                feeds.pending = Some((channels.iter().map(Box::from).collect(), since))
            }
            Subscription::Failed(_) => feeds.denial = None,
        }
    }

    /// Brings the subscriptions at the owners in line with those of the client.
    pub(super) fn update_feeds(&mut self, id: ClientId, facts: &dyn Facts, out: &mut Vec<Action>) {
        let Some(login) = facts.identity(id) else {
            return;
        };
        let Some(mut feeds) = self.clients.get_mut(id).and_then(|it| it.feeds.take()) else {
            return;
        };
        let mut wanted = BTreeSet::from_iter(facts.channels(id));
        wanted.extend(feeds.pending.iter().flat_map(|it| it.0.clone()));
        let identity = &Arc::new(Identity {
            user: login.user.clone(),
            password: login.password.clone(),
            ..Identity::default()
        });
        self.update_sources(
            &mut feeds,
            &wanted,
            Sender {
                client: id,
                identity,
            },
        );
        if !wanted.iter().all(|it| feeds.receives(&self.owners, it)) {
            self.agenda.add(id, SteadyMillis(self.now.0 + PAUSE));
        }
        let is_decided = feeds.pending.as_ref().is_some_and(|(channels, _)| {
            self.judge(self.now, &feeds, channels.iter().map(|it| &**it)) != Subscription::Pending
        });
        if feeds.pending.is_none() && feeds.denial.take().is_some() {
            // As after ACL SETUSER: the client must not wait for messages that never come.
            out.push(Action::Dismiss(id));
        }
        if let Some(client) = self.clients.get_mut(id) {
            client.feeds = (!wanted.is_empty()).then_some(feeds);
            if is_decided || client.feeds.is_none() && client.jobs.is_empty() {
                out.push(Action::Resume(id));
            }
        }
    }

    fn update_sources(
        &mut self,
        feeds: &mut Feeds,
        wanted: &BTreeSet<Box<[u8]>>,
        sender: Sender<'_>,
    ) {
        feeds.links.retain(|_, it| self.links.all.contains_key(it));
        let mut former = std::mem::take(&mut feeds.sources);
        for channel in wanted {
            if !is_local(&self.owners, channel)
                && let Some(link) = self.feed_for(feeds, channel, sender)
            {
                let source = former.remove(channel).filter(|source| source.link == link);
                let source = source.unwrap_or_else(|| {
                    self.send_on_feed(link, b"SSUBSCRIBE", channel);
                    Source {
                        link,
                        is_confirmed: false,
                    }
                });
                feeds.sources.insert(channel.clone(), source);
            }
        }
        for (channel, source) in former.iter().filter(|it| !wanted.contains(it.0)) {
            self.send_on_feed(source.link, b"SUNSUBSCRIBE", channel);
        }
        let used = BTreeSet::from_iter(feeds.sources.values().map(|source| source.link));
        for link in feeds.links().filter(|link| !used.contains(link)) {
            self.links.close(link);
        }
    }

    /// The link to the owner of a channel, if it is ready.
    fn feed_for(
        &mut self,
        feeds: &mut Feeds,
        channel: &[u8],
        sender: Sender<'_>,
    ) -> Option<LinkId> {
        let node = self.topology.owner(Slot::of(channel)).ok()?;
        if !feeds.links.contains_key(node) {
            let (key, id) = ((node.clone(), sender.identity.clone()), sender.client);
            match self.links.acquire(key, Usage::Feed(id), id, self.now) {
                Ok(link) => _ = feeds.links.insert(node.clone(), link?),
                Err(failure) if failure.is_final => feeds.denial = Some(not_admitted(&failure.why)),
                Err(_) => {}
            }
        }
        feeds.links.get(node).copied()
    }

    fn send_on_feed(&mut self, link: LinkId, request: &[u8], channel: &[u8]) {
        if let Some(link) = self.links.writable(link) {
            write_words(&mut link.out, &[request, channel]);
        }
    }

    /// Handles a message or a confirmation from an owner. Returns true if the client gets it.
    pub(super) fn take_from_feed(
        &mut self,
        id: ClientId,
        link: LinkId,
        frame: &[u8],
        facts: &dyn Facts,
    ) -> bool {
        let Some(feeds) = self.clients.get_mut(id).and_then(|it| it.feeds.as_mut()) else {
            return false;
        };
        let after_pause = SteadyMillis(self.now.0 + PAUSE);
        let words: Vec<_> = array_elements(frame).into_iter().filter_map(bulk).collect();
        let [kind, channel, ..] = words[..] else {
            feeds.denial = is_error(frame).then(|| text_of(frame));
            self.agenda.add(id, after_pause);
            self.links.close(link);
            return false;
        };
        let Some(source) = feeds.sources.get_mut(channel).filter(|it| it.link == link) else {
            return false;
        };
        match kind {
            b"ssubscribe" => {
                source.is_confirmed = true;
                self.agenda.add(id, self.now);
            }
            // The slot has left. A new topology ends the pause early.
            b"sunsubscribe" if source.is_confirmed => {
                feeds.sources.remove(channel);
                self.agenda.add(id, after_pause);
            }
            _ => {}
        }
        kind == b"smessage" && facts.has_channel(id, channel) && !is_local(&self.owners, channel)
    }
}
