//! The order of a sharded channel's messages when its slot changes its owner.
//!
//! Each owner sends its messages on its own feed, so those of the new owner can overtake the last ones of the former owner. The first
//! message from another node is therefore held, with all that follow it, until the former node has answered a ping on its feed.
//! If this node is the new owner, its own messages wait in the same way, in the queue of the core.
//!
//! Where the order is unknown, the channel's subscribers are closed. That is so if a message of the former node arrives after the limits of
//! the wait, or if this node has missed the time in which the sender owned the slot.

use engine::ordered::OrderedMap;
use engine::time::SteadyMillis;

use super::links::Links;
use super::{LinkId, Node};

/// Milliseconds for which messages wait for a former owner that is silent.
const PATIENCE: i64 = 2000;

/// Largest number of bytes that wait on all channels together.
const MAX_HELD: usize = 32 << 20;

/// The name of a sharded channel.
type Channel = Box<[u8]>;

/// The sharded channels of the subscribers with one login.
#[derive(Default)]
pub(super) struct ShardOrder {
    /// The node from which the last message has come, or else the owner at the time of the subscription.
    sources: OrderedMap<Channel, Node>,
    held: OrderedMap<Channel, Held>,
    /// The feeds that newer messages of a channel have overtaken, each with the number of pings that end its older messages.
    overtaken: OrderedMap<(Channel, LinkId), usize>,
}

/// The turn of a message that has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// It can be delivered.
    Now,
    /// It is kept until [`ShardOrder::release`] returns it.
    Later,
    /// Newer messages may have been delivered.
    Missed,
}

/// The messages of a new owner. There are none if that is this node.
struct Held {
    /// The feed of the former owner.
    feed: LinkId,
    /// The number of pings on that feed that have to be answered first.
    missing_pongs: usize,
    since: SteadyMillis,
    /// True once this node has seen the sender of the messages as the slot's owner.
    is_from_owner: bool,
    messages: Vec<Vec<u8>>,
    bytes: usize,
}

impl Held {
    /// Pings the feed of a former owner. None if there is no such feed.
    fn behind(feed: Option<LinkId>, links: &mut Links, now: SteadyMillis) -> Option<Held> {
        let link = links.writable(feed?)?;
        link.ping_after_rest(now, now);
        Some(Held {
            feed: feed?,
            missing_pongs: link.pings.len(),
            since: now,
            is_from_owner: false,
            messages: Vec::new(),
            bytes: 0,
        })
    }
}

impl ShardOrder {
    /// Records that a channel has subscribers.
    pub(super) fn add(&mut self, channel: &[u8], owner: &Node) {
        self.sources
            .entry(channel.into())
            .or_insert_with(|| owner.clone());
    }

    /// Records that a channel has no subscribers.
    pub(super) fn remove(&mut self, channel: &[u8]) {
        self.sources.remove(channel);
        self.held.remove(channel);
    }

    /// Takes a message that has arrived on `feed`. `feed_of` finds the feed of a node.
    pub(super) fn arrive(
        &mut self,
        (channel, message): (&[u8], &[u8]),
        feed: LinkId,
        feed_of: impl Fn(&Node) -> Option<LinkId>,
        links: &mut Links,
        now: SteadyMillis,
    ) -> Turn {
        if !self.overtaken.is_empty() && self.overtaken.contains_key(&(channel.into(), feed)) {
            return Turn::Missed;
        }
        let sender = links.all.get(&feed).map(|link| link.origin.node.clone());
        if let Some((source, sender)) = self.sources.get_mut(channel).zip(sender)
            && *source != sender
        {
            if let Some(held) = self.held.get(channel) {
                if held.feed != feed {
                    return Turn::Missed;
                }
            } else if let Some(held) =
                Held::behind(feed_of(&std::mem::replace(source, sender)), links, now)
            {
                self.held.insert(channel.into(), held);
            }
        }
        let Some(held) = self.held.get_mut(channel).filter(|held| held.feed != feed) else {
            return Turn::Now;
        };
        held.bytes += message.len();
        held.messages.push(message.to_vec());
        Turn::Later
    }

    /// Makes this node the source of the channels for which `is_here` is true.
    pub(super) fn take_over(
        &mut self,
        is_here: impl Fn(&[u8]) -> bool,
        feed_of: impl Fn(&Node) -> Option<LinkId>,
        links: &mut Links,
        now: SteadyMillis,
    ) {
        for (channel, source) in self
            .sources
            .iter_mut()
            .filter(|(channel, _)| is_here(channel))
        {
            let former = feed_of(&std::mem::replace(source, Node::Here));
            if !self.held.contains_key(channel)
                && let Some(held) = Held::behind(former, links, now)
            {
                self.held.insert(channel.clone(), held);
            }
        }
    }

    pub(super) fn holds_own_messages(&self) -> bool {
        let is_own = |channel| self.sources.get(channel) == Some(&Node::Here);
        let mut held = self.held.iter();
        held.any(|(channel, held)| held.missing_pongs > 0 && is_own(channel))
    }

    pub(super) fn note_pong(&mut self, feed: LinkId) {
        for held in self.held.values_mut().filter(|held| held.feed == feed) {
            held.missing_pongs = held.missing_pongs.saturating_sub(1);
        }
        self.overtaken.retain(|(_, overtaken), missing_pongs| {
            *missing_pongs -= usize::from(*overtaken == feed);
            *missing_pongs > 0
        });
    }

    /// Takes the messages that wait no longer, by their channels. They are None if their order is unknown.
    pub(super) fn release(
        &mut self,
        is_owner: impl Fn(&[u8], &Node) -> bool,
        links: &Links,
        now: SteadyMillis,
    ) -> Vec<(Channel, Option<Vec<Vec<u8>>>)> {
        for (channel, held) in self.held.iter_mut() {
            let source = self.sources.get(channel);
            held.is_from_owner |=
                held.messages.is_empty() || source.is_some_and(|node| is_owner(channel, node));
        }
        let held_bytes: usize = self.held.values().map(|held| held.bytes).sum();
        let ended = self.held.extract_if(|_, held| {
            let feed = links.all.get(&held.feed);
            let is_silent =
                feed.is_none_or(|feed| now.0 - feed.active_at.max(held.since).0 >= PATIENCE);
            let is_over = if held.is_from_owner {
                held.missing_pongs == 0 || is_silent
            } else {
                now.0 - held.since.0 >= PATIENCE
            };
            is_over || held_bytes > MAX_HELD
        });
        let mut released = Vec::new();
        for (channel, held) in ended {
            if held.missing_pongs > 0 {
                self.overtaken
                    .insert((channel.clone(), held.feed), held.missing_pongs);
            }
            released.push((channel, held.is_from_owner.then_some(held.messages)));
        }
        self.overtaken
            .retain(|(_, feed), _| links.all.contains_key(feed));
        released
    }
}
