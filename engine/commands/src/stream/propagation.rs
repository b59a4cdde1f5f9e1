//! Log entries for changes of consumer groups. They record the effect on each pending entry, so that a replay does not depend
//! on time or on other reads.

use engine::command::args::OwnedArgs;
use engine::effect::log_form::ShardLog;
use engine::value::stream::group::{Group, Pending};
use engine::value::stream::id::StreamId;

/// A group, as log entries name it.
#[derive(Clone, Copy)]
pub(super) struct GroupName<'a> {
    /// The key of the stream.
    pub key: &'a [u8],
    /// The group's name.
    pub group: &'a [u8],
}

impl GroupName<'_> {
    /// Logs that an entry is pending for `consumer`. If the stream no longer has the entry, the replay removes it from the
    /// pending ones.
    pub(super) fn log_claim(
        self,
        log: &mut ShardLog,
        group: &Group,
        id: StreamId,
        pending: &Pending,
        consumer: &[u8],
    ) {
        if !log.is_read {
            return;
        }
        log.instead(&[
            b"XCLAIM",
            self.key,
            self.group,
            consumer,
            b"0",
            id.text().bytes(),
            b"TIME",
            itoa::Buffer::new().format(pending.delivered.0).as_bytes(),
            b"RETRYCOUNT",
            itoa::Buffer::new().format(pending.deliveries).as_bytes(),
            b"FORCE",
            b"JUSTID",
            b"LASTID",
            group.last_delivered.text().bytes(),
        ]);
    }

    /// Logs that a deleted entry is no longer pending.
    pub(super) fn log_dropped(
        self,
        log: &mut ShardLog,
        group: &Group,
        id: StreamId,
        pending: &Pending,
    ) {
        match pending.is_released() {
            true => log_ids(log, &[b"XACK", self.key, self.group], &[id]),
            false => self.log_claim(log, group, id, pending, group.owner(pending)),
        }
    }

    /// Logs the group's last delivered id and its number of read entries.
    pub(super) fn log_progress(self, log: &mut ShardLog, group: &Group) {
        if !log.is_read {
            return;
        }
        let read = group.entries_read.map_or(-1, |read| read as i64);
        log.instead(&[
            b"XGROUP",
            b"SETID",
            self.key,
            self.group,
            group.last_delivered.text().bytes(),
            b"ENTRIESREAD",
            itoa::Buffer::new().format(read).as_bytes(),
        ]);
    }

    /// Logs the creation of a consumer that has received nothing.
    pub(super) fn log_consumer(self, log: &mut ShardLog, consumer: &[u8]) {
        log.instead(&[b"XGROUP", b"CREATECONSUMER", self.key, self.group, consumer]);
    }
}

/// Logs a command that ends with ids, unless there are none.
pub(super) fn log_ids(log: &mut ShardLog, head: &[&[u8]], ids: &[StreamId]) {
    if log.is_read && !ids.is_empty() {
        let mut words: OwnedArgs = head.iter().copied().collect();
        ids.iter().for_each(|id| words.push(id.text().bytes()));
        log.instead_owned(words);
    }
}
