//! The subscribers of `plain-port` on other servers, as their feeds report them; see
//! `cluster/src/forwarding/feeds.rs`. They have a directory of their own, as clients of the main
//! port don't count them.

use super::directory::Change;
use super::subscriptions::Subscriptions;
use crate::core::context::CoreContext;
use cluster::forwarding::Topic;
use data::ordered::OrderedMap;
use runtime::net::ConnId;

/// The feeds that end at one core.
#[derive(Default)]
pub(crate) struct RemoteSubscribers {
    pub(super) feeds: Subscriptions,
    counts: OrderedMap<ConnId, OrderedMap<Topic, u32>>,
}

impl RemoteSubscribers {
    /// Sets the number of subscribers behind a feed.
    pub(crate) fn set(&mut self, context: &CoreContext, feed: ConnId, topic: &Topic, count: u32) {
        let (counts, Topic(kind, name)) = (self.counts.entry(feed).or_default(), topic);
        let before = match count {
            0 => counts.remove(topic),
            _ => counts.insert(topic.clone(), count),
        };

        let change = Change {
            kind: *kind,
            name: name[..].into(),
            added: count as isize - before.unwrap_or(0) as isize,
        };
        match (before, count) {
            (None, 1..) => self.feeds.add(*kind, &change.name, feed),
            (Some(_), 0) => self.feeds.remove(*kind, name, feed),
            _ => {}
        }
        context
            .process
            .pubsub
            .remote
            .change_at_once(context.me(), &[change]);
    }

    /// The connections of all feeds.
    pub(crate) fn connections(&self) -> impl Iterator<Item = ConnId> {
        self.counts.keys().copied()
    }

    /// The topics that have subscribers behind a feed.
    pub(crate) fn topics(&self, feed: ConnId) -> impl Iterator<Item = &Topic> {
        self.counts
            .get(&feed)
            .into_iter()
            .flat_map(OrderedMap::keys)
    }

    /// Forgets a feed that has ended.
    pub(crate) fn remove(&mut self, context: &CoreContext, feed: ConnId) {
        for topic in Vec::from_iter(self.topics(feed).cloned()) {
            self.set(context, feed, &topic, 0);
        }
        self.counts.remove(&feed);
    }
}
