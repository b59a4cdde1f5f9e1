//! Subscriptions. A client subscribes on its own server. For each login, a core reports the numbers
//! of its subscribers to the other servers, on links called feeds.
//!
//! So those servers can count them for PUBLISH and PUBSUB. They also send the messages that neither
//! replication nor the bus brings here: keyspace notifications, and a cluster's sharded channels.
//! Every node knows every subscription, so none has to follow a slot.

use engine::ordered::{OrderedMap, OrderedSet};
use engine::resp::command::write_words;
use std::collections::VecDeque;
use std::sync::Arc;

use engine::resp::elements::{array_elements, bulk};
use engine::time::SteadyMillis;

use super::links::{Link, Links, Usage};
use super::receiving::{Outcome, UNUSED_KEPT};
use super::sending::not_admitted;
use super::shard_order::{ShardOrder, Turn};
use super::topology::Topology;
use super::wire::{PONG, Refusal, text_of};
use super::{Action, ClientId, Facts, Forwarder, Frame, Identity, LinkId, Node, Sender};
use crate::slots::Slot;

/// Milliseconds after which subscribers no longer wait for a silent server.
const PATIENCE: i64 = 2000;

/// Pause in milliseconds after a server has refused a feed's login.
const REFUSED_PAUSE: i64 = 5000;

/// Kind of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKind {
    /// A channel.
    Channel,
    /// A glob pattern for channels.
    Pattern,
    /// A shard channel. Shard channels have a namespace of their own.
    ShardChannel,
}

impl TopicKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::ShardChannel];

    /// The kind whose form of `stem` is `word`, as `pmessage` is a form of `message`.
    pub fn of(word: &[u8], stem: &str) -> Option<Self> {
        let prefix = word.strip_suffix(stem.as_bytes())?;
        Self::ALL
            .into_iter()
            .find(|kind| kind.prefix().as_bytes() == prefix)
    }

    fn prefix(self) -> &'static str {
        match self {
            Self::Channel => "",
            Self::Pattern => "p",
            Self::ShardChannel => "s",
        }
    }
}

/// A channel or a pattern.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic(pub TopicKind, pub Box<[u8]>);

impl Topic {
    /// True if its subscribers get the messages of this server only by a feed.
    fn depends_on(&self, node: &Node, topology: &Topology) -> bool {
        match self {
            Topic(TopicKind::ShardChannel, name) => topology.owner(Slot::of(name)) == Ok(node),
            Topic(_, name) => {
                (name.starts_with(b"__key") || name.starts_with(b"__subkey"))
                    && topology.is_owner(node)
            }
        }
    }

    /// As [`Topic::depends_on`], and also true for a pattern such as `*`, which matches notifications.
    fn may_depend_on(&self, node: &Node, topology: &Topology) -> bool {
        let fixed = self
            .1
            .split(|byte| b"*?[\\".contains(byte))
            .next()
            .unwrap_or_default();
        let is_wide = self.0 == TopicKind::Pattern
            && fixed.len() < self.1.len()
            && (b"__key".starts_with(fixed) || b"__subkey".starts_with(fixed));
        self.depends_on(node, topology) || is_wide && topology.is_owner(node)
    }

    /// Reports the number of its subscribers.
    fn report(&self, count: usize, link: &mut Link) {
        let (command, count) = ([self.0.prefix(), "subscribe"].concat(), count.to_string());
        write_words(
            &mut link.out,
            &[
                b"FORWARD",
                b"LISTEN",
                command.as_bytes(),
                &self.1,
                count.as_bytes(),
            ],
        );
    }
}

/// The subscriptions of a core's clients.
#[derive(Default)]
pub(super) struct Feeds {
    by_login: OrderedMap<Arc<Identity>, Audience>,
    confirming: OrderedMap<(ClientId, u32), Confirmation>,
    has_changed: bool,
}

/// An unanswered [`Event::Confirm`](super::Event::Confirm).
struct Confirmation {
    since: SteadyMillis,
    /// It waits for the changes up to this time.
    changed_at: SteadyMillis,
}

/// The subscribers with one login.
#[derive(Default)]
struct Audience {
    subscribers: OrderedMap<Topic, OrderedSet<ClientId>>,
    /// Topics whose numbers the open feeds have not got yet.
    unreported: OrderedSet<Topic>,
    feeds: OrderedMap<Node, Feed>,
    gaps: OrderedMap<Node, Gap>,
    order: ShardOrder,
    /// The subscriptions that still wait for feeds, oldest first.
    newcomers: VecDeque<Newcomer>,
    changed_at: SteadyMillis,
}

/// A subscription that some server may not know yet.
struct Newcomer {
    client: ClientId,
    topic: Topic,
    since: SteadyMillis,
}

/// A feed that is broken or late. Only the next feed shows whether that was a failover or restart, which
/// subscribers outlast. If not, they are closed, as a single server closes a subscriber that loses
/// messages.
#[derive(Default)]
struct Gap {
    /// None if no feed has broken, so that the server counts as the same.
    process: Option<u64>,
    /// The subscribers that have depended on the feed.
    clients: OrderedSet<ClientId>,
}

impl Audience {
    fn dependents(&self, node: &Node, topology: &Topology) -> OrderedSet<ClientId> {
        let topics = self
            .subscribers
            .iter()
            .filter(|(topic, _)| topic.may_depend_on(node, topology));
        topics.flat_map(|(_, clients)| clients).copied().collect()
    }

    /// Follows the changes of the sharded subscriptions, and passes on the messages that wait no longer.
    fn update_order(
        &mut self,
        topology: &Topology,
        links: &Links,
        now: SteadyMillis,
        out: &mut Vec<Action>,
    ) {
        let is_sharded = |topic: &&Topic| topic.0 == TopicKind::ShardChannel;
        for topic in self.unreported.iter().filter(is_sharded) {
            match self.subscribers.contains_key(topic) {
                true => self.order.add(
                    &topic.1,
                    topology.owner(Slot::of(&topic.1)).unwrap_or(&Node::Here),
                ),
                false => self.order.remove(&topic.1),
            }
        }
        let is_owner = |channel: &[u8], node: &Node| topology.owner(Slot::of(channel)) == Ok(node);
        for (channel, messages) in self.order.release(is_owner, links, now) {
            let clients = self
                .subscribers
                .get(&Topic(TopicKind::ShardChannel, channel));
            let clients = Vec::from_iter(clients.into_iter().flatten().copied());
            let Some(messages) = messages else {
                out.extend(clients.into_iter().map(dismissal_for_order));
                continue;
            };
            let pass = |message| Action::Message(clients.clone(), Frame::Made(message));
            out.extend(messages.into_iter().map(pass));
        }
    }
}

#[derive(Clone, Copy)]
enum Feed {
    /// With the start of the attempt.
    Opening(SteadyMillis),
    Open(LinkId),
    /// With the time of the next attempt.
    Failed(SteadyMillis),
}

impl Feed {
    fn link(&self) -> Option<LinkId> {
        match self {
            Feed::Open(link) => Some(*link),
            Feed::Opening(_) | Feed::Failed(_) => None,
        }
    }
}

/// Closes a subscriber that may have missed messages of `node`.
fn dismissal(client: ClientId, node: &Node) -> Action {
    Action::Dismiss(
        client,
        format!("ERR Messages from {node} may have been lost"),
    )
}

fn dismissal_for_order(client: ClientId) -> Action {
    let error = "ERR Messages have arrived out of order while their slot moved";
    Action::Dismiss(client, error.to_owned())
}

impl Feeds {
    pub(super) fn is_empty(&self) -> bool {
        self.by_login.is_empty() && self.confirming.is_empty()
    }

    /// Lets the next flush look at all feeds.
    pub(super) fn touch(&mut self) {
        self.has_changed = true;
    }

    pub(super) fn subscribe(&mut self, sender: Sender<'_>, topic: Topic, now: SteadyMillis) {
        let (user, password) = (
            sender.identity.user.clone(),
            sender.identity.password.clone(),
        );
        let login = Arc::new(Identity {
            user,
            password,
            ..Identity::default()
        });
        let audience = self.by_login.entry(login).or_default();
        audience.newcomers.push_back(Newcomer {
            client: sender.client,
            topic: topic.clone(),
            since: now,
        });
        audience.unreported.insert(topic.clone());
        audience
            .subscribers
            .entry(topic)
            .or_default()
            .insert(sender.client);
        self.touch();
    }

    pub(super) fn unsubscribe(&mut self, client: ClientId, topic: &Topic) {
        for audience in self.by_login.values_mut() {
            if let Some(clients) = audience.subscribers.get_mut(topic)
                && clients.remove(&client)
            {
                if clients.is_empty() {
                    audience.subscribers.remove(topic);
                }
                audience.unreported.insert(topic.clone());
            }
        }
        self.touch();
    }

    /// Removes a closed client from the gaps, which may last for any time.
    pub(super) fn forget(&mut self, client: ClientId) {
        for audience in self.by_login.values_mut() {
            for gap in audience.gaps.values_mut() {
                gap.clients.remove(&client);
            }
        }
    }

    pub(super) fn confirm(&mut self, client: ClientId, place: u32, now: SteadyMillis) {
        self.confirming.insert(
            (client, place),
            Confirmation {
                since: now,
                changed_at: now,
            },
        );
        self.touch();
    }

    pub(super) fn is_confirming(&self, client: ClientId) -> bool {
        self.confirming
            .range((client, 0)..=(client, u32::MAX))
            .next()
            .is_some()
    }
}

impl Forwarder {
    /// True if other servers have to learn of subscriptions.
    pub fn has_feeds(&self) -> bool {
        self.topology.other_servers().next().is_some()
    }

    /// Handles the sharded channels whose slots have come to this node.
    pub(super) fn await_former_owners(&mut self) {
        let is_here = |channel: &[u8]| self.topology.owner(Slot::of(channel)) == Ok(&Node::Here);
        for Audience { order, feeds, .. } in self.feeds.by_login.values_mut() {
            let feed_of = |node: &Node| feeds.get(node)?.link();
            order.take_over(is_here, feed_of, &mut self.links, self.now);
        }
    }

    /// True while this node's own messages could overtake those of a slot's former owner.
    #[inline]
    pub fn awaits_former_owner(&self) -> bool {
        let mut audiences = self.feeds.by_login.values();
        audiences.any(|audience| audience.order.holds_own_messages())
    }

    /// Opens and closes feeds, reports changes, and confirms those that all servers have.
    pub(super) fn update_feeds(&mut self, out: &mut Vec<Action>) {
        if !std::mem::take(&mut self.feeds.has_changed) || self.feeds.is_empty() {
            return;
        }
        let mut by_login = std::mem::take(&mut self.feeds.by_login);
        by_login.retain(|login, audience| self.update_audience(login, audience, out));
        let is_recent = |time: &SteadyMillis| self.now.0 - time.0 < PATIENCE;
        let feeds = by_login.values().flat_map(|it| it.feeds.values());
        let unconfirmed = feeds.filter_map(|feed| self.unconfirmed_since(*feed));
        let oldest = unconfirmed.filter(is_recent).min();
        for audience in by_login.values_mut() {
            self.settle_newcomers(audience, oldest);
        }
        self.feeds.by_login = by_login;
        self.feeds.confirming.retain(|(client, place), it| {
            let is_open = oldest.is_some_and(|oldest| oldest <= it.changed_at)
                || self
                    .clients
                    .get(*client)
                    .is_some_and(|it| it.awaits_tracking());
            let waits = is_open && is_recent(&it.since);
            if !waits {
                out.push(Action::Confirmed(*client, *place));
            }
            waits
        });
    }

    /// The time of the oldest change for which a feed awaits an answer.
    fn unconfirmed_since(&self, feed: Feed) -> Option<SteadyMillis> {
        match feed {
            Feed::Opening(since) => Some(since),
            Feed::Open(link) => self.links.all.get(&link)?.pings.front().copied(),
            Feed::Failed(_) => None,
        }
    }

    /// Records gaps for subscriptions that stop waiting although an owner does not know them.
    /// Those from the time `awaited` on still wait.
    fn settle_newcomers(&self, audience: &mut Audience, awaited: Option<SteadyMillis>) {
        let settled = audience
            .newcomers
            .partition_point(|newcomer| awaited.is_none_or(|time| newcomer.since < time));
        for Newcomer {
            client,
            topic,
            since,
        } in audience.newcomers.drain(..settled)
        {
            for (node, feed) in &audience.feeds {
                // A later feed follows a change of the owner or of the way to it, which subscribers outlast.
                let is_unknown = matches!(feed, Feed::Failed(_))
                    || self
                        .unconfirmed_since(*feed)
                        .is_some_and(|time| time <= since);
                if is_unknown && topic.may_depend_on(node, &self.topology) {
                    let gap = audience.gaps.entry(node.clone()).or_default();
                    gap.clients.insert(client);
                }
            }
        }
        if audience.newcomers.is_empty() {
            audience.newcomers.shrink_to_fit();
        }
    }

    /// Returns false if the audience has been empty for long.
    fn update_audience(
        &mut self,
        login: &Arc<Identity>,
        audience: &mut Audience,
        out: &mut Vec<Action>,
    ) -> bool {
        if !audience.unreported.is_empty() {
            audience.changed_at = self.now;
        }
        audience.update_order(&self.topology, &self.links, self.now, out);
        let is_used =
            !audience.subscribers.is_empty() || self.now.0 - audience.changed_at.0 < UNUSED_KEPT;
        let mut former = std::mem::take(&mut audience.feeds);
        for node in Vec::from_iter(self.topology.other_servers().filter(|_| is_used).cloned()) {
            let feed = match former.remove(&node) {
                Some(Feed::Open(link)) if self.links.all.contains_key(&link) => {
                    self.report(link, audience, audience.unreported.iter(), self.now)
                }
                _ if audience.subscribers.is_empty() => continue,
                Some(Feed::Failed(until)) if self.now < until && audience.unreported.is_empty() => {
                    Feed::Failed(until)
                }
                Some(Feed::Opening(since)) => self.open_feed(&node, login, audience, since, out),
                _ => self.open_feed(&node, login, audience, self.now, out),
            };
            audience.feeds.insert(node, feed);
        }
        for feed in former.into_values() {
            if let Feed::Open(link) = feed {
                self.links.close(link);
            }
        }
        audience.unreported.clear();
        audience
            .gaps
            .retain(|node, _| audience.feeds.contains_key(node) && self.topology.is_owner(node));
        is_used
    }

    fn open_feed(
        &mut self,
        node: &Node,
        login: &Arc<Identity>,
        audience: &Audience,
        since: SteadyMillis,
        out: &mut Vec<Action>,
    ) -> Feed {
        match self.links.acquire(
            (node.clone(), login.clone()),
            Usage::Feed,
            ClientId::NOBODY,
            self.now,
        ) {
            Ok(Some(link)) => self.report(link, audience, audience.subscribers.keys(), since),
            Ok(None) => Feed::Opening(since),
            Err(failure) if failure.is_final => {
                let cut_off = audience
                    .subscribers
                    .iter()
                    .filter(|it| it.0.depends_on(node, &self.topology));
                let clients = OrderedSet::from_iter(cut_off.flat_map(|it| it.1));
                out.extend(
                    clients
                        .into_iter()
                        .map(|it| Action::Dismiss(*it, not_admitted(&failure.why))),
                );
                Feed::Failed(SteadyMillis(self.now.0 + REFUSED_PAUSE))
            }
            Err(_) => Feed::Failed(self.now),
        }
    }

    /// Reports topics that have changed at the time `since` or later.
    fn report<'a>(
        &mut self,
        id: LinkId,
        audience: &Audience,
        topics: impl ExactSizeIterator<Item = &'a Topic>,
        since: SteadyMillis,
    ) -> Feed {
        if topics.len() > 0
            && let Some(link) = self.links.writable(id)
        {
            for topic in topics {
                topic.report(
                    audience.subscribers.get(topic).map_or(0, OrderedSet::len),
                    link,
                );
            }
            link.ping_after_rest(since, self.now);
        }
        Feed::Open(id)
    }

    /// Records that a feed is about to be closed although it is needed.
    pub(super) fn begin_gap(&mut self, id: LinkId) {
        if let Some(link) = self.links.all.get(&id)
            && let Some(audience) = self.feeds.by_login.get_mut(&link.identity)
        {
            let gap = Gap {
                process: Some(link.origin.process),
                clients: audience.dependents(&link.origin.node, &self.topology),
            };
            audience.gaps.insert(link.origin.node.clone(), gap);
        }
    }

    /// Closes the subscribers that may have missed messages of the server which has answered a ping.
    fn end_gap(&mut self, id: LinkId, out: &mut Vec<Action>) {
        if let Some(link) = self.links.all.get(&id)
            && let Some(audience) = self.feeds.by_login.get_mut(&link.identity)
            && let Some(gap) = audience.gaps.remove(&link.origin.node)
            && gap
                .process
                .is_none_or(|process| process == link.origin.process)
        {
            let node = &link.origin.node;
            for client in audience.dependents(node, &self.topology) {
                if gap.clients.contains(&client) {
                    out.push(dismissal(client, node));
                }
            }
        }
    }

    /// Closes the subscribers whose messages come by replication. A cluster has none.
    pub(super) fn dismiss_stream_subscribers(&self, out: &mut Vec<Action>) {
        let (None, Some(primary)) = (self.owners.view(), &self.topology.primary) else {
            return;
        };
        let audiences = self.feeds.by_login.values();
        let clients: OrderedSet<ClientId> = audiences
            .flat_map(|audience| audience.subscribers.iter())
            .filter(|(topic, _)| !topic.depends_on(primary, &self.topology))
            .flat_map(|(_, clients)| clients)
            .copied()
            .collect();
        out.extend(clients.into_iter().map(|client| dismissal(client, primary)));
    }

    /// Shows a frame of a feed to its [`ShardOrder`].
    fn turn_of(&mut self, id: LinkId, frame: &[u8], words: &[&[u8]]) -> Turn {
        let link = self.links.all.get(&id);
        let Some(Audience { order, feeds, .. }) =
            link.and_then(|link| self.feeds.by_login.get_mut(&link.identity))
        else {
            return Turn::Now;
        };
        if let [b"smessage", channel, ..] = words {
            let feed_of = |node: &Node| feeds.get(node)?.link();
            return order.arrive((channel, frame), id, feed_of, &mut self.links, self.now);
        }
        if frame == PONG {
            order.note_pong(id);
        }
        Turn::Now
    }

    /// Handles what a server sends on a feed.
    pub(super) fn take_from_feed(
        &mut self,
        id: LinkId,
        outcome: Outcome<'_>,
        facts: &dyn Facts,
        out: &mut Vec<Action>,
    ) {
        let frame = outcome.bytes();
        let words: Vec<_> = array_elements(frame).into_iter().filter_map(bulk).collect();
        let turn = self.turn_of(id, frame, &words);
        if turn == Turn::Later {
            return self.feeds.touch();
        }
        let Some(link) = self.links.all.get_mut(&id) else {
            return;
        };
        let audience = self.feeds.by_login.get(&link.identity);
        let subscribers = |word, stem, name: &[u8]| {
            audience?
                .subscribers
                .get_key_value(&Topic(TopicKind::of(word, stem)?, name.into()))
        };
        match words[..] {
            _ if frame == PONG => {
                link.pings.pop_front();
                self.end_gap(id, out);
                self.feeds.touch();
            }
            [b"denied", command, name] => {
                let node = &link.origin.node;
                let cut_off = subscribers(command, "subscribe", name)
                    .filter(|it| it.0.depends_on(node, &self.topology));
                let error = format!("NOPERM No permissions to access a channel on {node}");
                out.extend(
                    cut_off
                        .iter()
                        .flat_map(|it| it.1)
                        .map(|it| Action::Dismiss(*it, error.clone())),
                );
            }
            [word, name, ..] if turn == Turn::Missed => {
                if let Some((_, clients)) = subscribers(word, "message", name) {
                    out.extend(clients.iter().copied().map(dismissal_for_order));
                }
            }
            [word, name, ..] => {
                if let Some((_, clients)) = subscribers(word, "message", name) {
                    out.push(Action::Message(
                        clients.iter().copied().collect(),
                        outcome.frame,
                    ));
                }
            }
            _ if frame.starts_with(b"?") => {
                if Refusal::parse(frame) == Refusal::Revoked {
                    self.begin_gap(id);
                }
                self.links.close_with_idle(id);
                if let (Refusal::Elsewhere(primary), None) =
                    (Refusal::parse(frame), self.owners.view())
                    && self.topology.primary != Some(Node::Here)
                {
                    self.take_shortcut(primary.address, facts);
                    // The subscribers wait on, now for the top of the chain.
                    self.feeds
                        .confirming
                        .values_mut()
                        .for_each(|it| it.changed_at = self.now);
                }
            }
            _ => self.break_link(id, &text_of(frame), out),
        }
    }
}
