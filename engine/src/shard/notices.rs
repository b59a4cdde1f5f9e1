//! Collects a shard's keyspace notifications and published messages, each with the position of its command.

use std::sync::Arc;

use super::context::Caller;
use super::{DbIndex, Shard};
use crate::command::args::Args;
use crate::effect::event::{Event, EventClass};
use crate::effect::message::{LOOKUPS, Message, MessagePosition, Scope};
use crate::effect::notice::{KeyEvent, Notice, Notified, Subject};
use crate::effect::readers::Reader;
use crate::keyspace::key::Key;

/// A key of RENAME or MOVE. Redis reports the target as `new`, then the event of the source, then that of the target.
#[derive(Clone, Copy)]
pub(super) enum MoveEnd {
    Source,
    Target,
}

impl Shard {
    /// Runs PUBLISH or SPUBLISH with the words `args`. Returns the number of recipients.
    pub(crate) fn publish_message(
        &mut self,
        scope: Scope,
        db: DbIndex,
        caller: Caller,
        args: &Args<'_>,
    ) -> usize {
        let Some(subscribers) = &self.subscribers else {
            return 0;
        };
        self.log.published_messages += 1;
        let channel = args.at(1);
        let position = self.log.position.into();
        let audience = subscribers.audience(scope, channel, position);
        let mut count = audience.count;
        if caller.is_of_plain_port() {
            count += subscribers.remote_count(scope, channel);
        }
        let has_bus = subscribers.has_bus();
        if !has_bus && caller.readers().has(Reader::Replicas) {
            self.log.message(db, args);
        }
        if audience.count > 0 || has_bus {
            let message = Message::new(scope, channel, args.at(2), audience);
            let subject = Subject::Message(Arc::new(message));
            self.notices.push(Notice { position, subject });
        }
        count
    }

    /// Queues a notification if its class is enabled. A command with two events passes one to `commit` and the other
    /// one here.
    #[inline]
    pub(crate) fn notify(&mut self, db: DbIndex, key: Key<'_>, event: Event) {
        if self.limits.notify.contains(event.class) {
            self.queue_notice(db, key.bytes(), event);
        }
    }

    #[inline(never)]
    fn queue_notice(&mut self, db: DbIndex, key: &[u8], event: Event) {
        let subject = Subject::Key(KeyEvent {
            db,
            key: key.into(),
            event,
            fields: Box::default(),
            notified: if self.hidden.hides(key) {
                Notified::Nobody
            } else {
                Notified::All
            },
        });
        let position = self.log.position.into();
        self.notices.push(Notice { position, subject });
    }

    /// True if the notifications of hashes name their fields.
    #[inline]
    pub(crate) fn reports_fields(&self) -> bool {
        self.limits.notify.contains(EventClass::Fields)
    }

    /// Adds fields to the notification of a hash that was just queued.
    #[inline]
    pub fn name_fields<'a, I: IntoIterator<Item = &'a [u8]>>(&mut self, names: impl FnOnce() -> I) {
        let is_of_hash = |notice: &&mut KeyEvent| notice.event.class == EventClass::Hash;
        if self.reports_fields()
            && let Some(notice) = self
                .notices
                .iter_mut()
                .filter_map(Notice::key_event)
                .rfind(is_of_hash)
        {
            notice.fields = names().into_iter().map(Box::from).collect();
        }
    }

    /// Takes the notifications since the last call, in order.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    pub(crate) fn notices_len(&self) -> usize {
        self.notices.len()
    }

    /// All but the first `skipped` notifications.
    pub(crate) fn notices_after(&self, skipped: usize) -> &[Notice] {
        self.notices.get(skipped..).unwrap_or_default()
    }

    /// Takes all but the first `kept` notifications.
    pub(crate) fn split_notices(&mut self, kept: usize) -> Vec<Notice> {
        self.notices.split_off(kept.min(self.notices.len()))
    }

    pub(crate) fn add_notices(&mut self, notices: Vec<Notice>) {
        self.notices.extend(notices);
    }

    /// True if there are notifications to publish.
    pub fn has_notices(&self) -> bool {
        !self.notices.is_empty()
    }

    /// Ranks the notifications that a step of the running command has just queued among those of its steps on other shards.
    pub fn rank_notices(&mut self, rank: u32) {
        for notice in self.unranked_notices() {
            notice.position.rank = rank;
        }
    }

    /// As [`Shard::rank_notices`], for a part of a split command. `keys` are the keys of the part in their order, with their ranks.
    pub(crate) fn rank_notices_by_key<'k>(&mut self, keys: impl Iterator<Item = (&'k [u8], u32)>) {
        let mut notices = self.unranked_notices().iter_mut().peekable();
        for (key, rank) in keys {
            // A key that is named again has its next events at that later place.
            let mut is_done = false;
            while !is_done
                && let Some(notice) = notices.peek_mut()
                && let Some(notified) = notice.key_event().filter(|notified| *notified.key == *key)
            {
                is_done = !notified.event.is_preliminary();
                notice.position.rank = rank;
                notices.next();
            }
        }
        notices.for_each(|notice| notice.position.rank = u32::MAX);
    }

    /// Ranks the notifications after the first `earlier` ones, which belong to one end of a value's move.
    pub(super) fn rank_move(&mut self, earlier: usize, end: MoveEnd) {
        for notice in &mut self.notices[earlier..] {
            let is_new = notice
                .key_event()
                .is_some_and(|notified| notified.event == Event::NEW);
            notice.position.rank = match end {
                _ if is_new => LOOKUPS,
                MoveEnd::Source => LOOKUPS + 1,
                MoveEnd::Target => LOOKUPS + 2,
            };
        }
    }

    fn unranked_notices(&mut self) -> &mut [Notice] {
        let unranked = MessagePosition::from(self.log.position);
        let last_other = self
            .notices
            .iter()
            .rposition(|notice| notice.position != unranked);
        &mut self.notices[last_other.map_or(0, |index| index + 1)..]
    }
}
