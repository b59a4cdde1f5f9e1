//! Check of the server at the address of a replica's primary, on each connection and before PSYNC.
//!
//! Invariants:
//! - A replica copies only the node with its primary's id. Addresses are reused, ids are not.
//! - It keeps its data, and stands for election, if that node has lost data in a restart and has accepted no write since.

use replication::history::Former;
use replication::primary::ResyncRequest;
use replication::restart::AofPosition;
use replication::{ReplicationId, ReplicationOffset};

use super::election::{Cause, Election};
use super::restart::Restart;
use super::role::UNKNOWN_OFFSET;
use super::{Action, Level, Machine};
use crate::nodes::{NodeId, NodeKey};
use crate::slots::SlotSet;

/// Reply of a server to CLUSTER MYID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Identity {
    /// It is the node with this id.
    Node(NodeId),
    /// It is no node of any cluster.
    Standalone,
    /// It refuses the command, for example because of the ACL of `masteruser`.
    Withheld,
}

/// Data of a server, according to its INFO.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// Its current history.
    pub history: Option<ReplicationId>,
    /// Replication offset.
    pub offset: u64,
    /// It has keys.
    pub has_keys: bool,
    /// It has an append-only file, which keeps the data through a restart.
    pub has_log: bool,
    /// It may have accepted a write since its start, or has loaded the writes of its last run from its AOF.
    pub is_written: bool,
    /// The point at which its own history begins: the end of the snapshot that it has loaded, or its promotion.
    pub former: Option<Former>,
}

impl Content {
    /// True if data at this position has writes from after the point where this server's history begins, but not from this server.
    fn lacks(self, position: ResyncRequest) -> bool {
        self.history != Some(position.history)
            && self.former.is_some_and(|former| position.is_beyond(former))
    }

    /// True if it has begun without any data. A history that descends from the given one has begun with that one's data, so
    /// clients or expiries have removed the keys.
    fn has_lost_all_of(self, history: ReplicationId) -> bool {
        let is_continued = |own: ReplicationId| own == history || own.is_later_than(history);
        !self.has_keys && self.former.is_none() && !self.history.is_some_and(is_continued)
    }

    /// Reads the reply to INFO. None if it has no offset.
    pub fn parse(info: &str) -> Option<Content> {
        let field = |name| data::resp::info::field(info, name);
        let is_zero = |name| field(name).is_none_or(|value| value == "0");
        let former = || {
            let next_byte: u64 = field("second_repl_offset")?.parse().ok()?;
            Some(Former {
                id: ReplicationId::parse(field("master_replid2")?.as_bytes())?,
                end: ReplicationOffset(next_byte.checked_sub(1)?),
            })
        };
        let adopted = field("aof_snapshot_position").and_then(AofPosition::parse);
        Some(Content {
            former: former().or(adopted.map(Former::from)),
            history: field("master_replid").and_then(|id| ReplicationId::parse(id.as_bytes())),
            offset: field("master_repl_offset")?.parse().ok()?,
            has_keys: info
                .lines()
                .any(|line| line.starts_with("db") && line.contains(":keys=")),
            has_log: !is_zero("aof_enabled"),
            is_written: match field("rdb_changes_since_start") {
                // `aof_snapshot_position` is shown only until the first write, whereas the count includes replayed commands.
                _ if adopted.is_some() => false,
                Some(changes) => changes != "0" || !is_zero("master_loaded_own_aof"),
                // Redis only has a count that each save resets.
                None => !is_zero("rdb_changes_since_last_save") || !is_zero("rdb_saves"),
            },
        })
    }
}

/// A server to which this replica has connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Number of the connection, for [`Action::Verdict`].
    pub attempt: u64,
    /// Its id.
    pub identity: Identity,
    /// Its data; None if it refuses INFO.
    pub content: Option<Content>,
    /// Slots in which this replica has keys.
    pub own_slots: SlotSet,
    /// The history that this replica has followed.
    pub own_history: ReplicationId,
}

impl Machine {
    /// Decides whether this replica may copy a server.
    pub(super) fn check_source(&mut self, source: Source) {
        self.unconfirmed = None;
        let Some(primary) = self.me().primary() else {
            return self.give_verdict(&source, Err("this node has no primary".to_owned()));
        };
        let expected = self.table[primary].id;
        let verdict = match source.identity {
            Identity::Node(id) if id == expected => self.compare_content(primary, &source),
            Identity::Node(id) => Err(format!("it is the node {id}, and not {expected}")),
            Identity::Standalone => Err(format!(
                "it belongs to no cluster, so it is not the node {expected}"
            )),
            // A reply on the bus shows that the primary has the address, as long as the replica's connection lasts.
            Identity::Withheld => {
                self.unconfirmed = Some(source);
                return self.ping_in_new_role(primary);
            }
        };
        self.give_verdict(&source, verdict);
    }

    /// True if this replica's connection waits for a reply of `key` on the bus.
    pub(super) fn awaits_source(&self, key: NodeKey) -> bool {
        self.unconfirmed.is_some() && self.me().primary() == Some(key)
    }

    /// Handles the primary's reply to a PING that is younger than the replica's connection.
    pub(super) fn confirm_source(&mut self, primary: NodeKey) {
        if let Some(source) = self.unconfirmed.take() {
            let verdict = self.compare_content(primary, &source);
            self.give_verdict(&source, verdict);
        }
    }

    fn give_verdict(&mut self, source: &Source, verdict: Result<(), String>) {
        let attempt = source.attempt;
        self.out.push(Action::Verdict { attempt, verdict });
    }

    /// Refuses a primary that has lost data, and reports it as failed.
    fn compare_content(&mut self, primary: NodeKey, source: &Source) -> Result<(), String> {
        if matches!(self.restart, Restart::Loading) {
            return Err("this node has not checked its own files yet".to_owned());
        }
        self.note_own_keys(&source.own_slots);
        self.check_group(primary)?;
        // Members compare their data by themselves, and offsets of different terms say nothing.
        let compares = !self.is_bound(NodeKey::ME) && !self.is_bound(primary);
        let content = source.content.filter(|_| compares);
        self.data.offset_beyond_primary = content
            .and_then(|content| self.stored_beyond(content))
            .unwrap_or(0);
        self.data.is_group_empty =
            source.own_slots.is_empty() && source.content.is_some_and(|it| !it.has_keys);
        if !content.is_some_and(|content| self.is_ahead_of(primary, content, source.own_history)) {
            self.data.is_ahead = false;
            return Ok(());
        }
        let is_news = !std::mem::replace(&mut self.data.is_ahead, true);
        if is_news {
            let line = format!(
                "{} has restarted or was promoted with less data than this replica has. If no replica takes over, send CLUSTER FAILOVER FORCE \
                 here, or CLUSTER RESET to give the data up",
                self.label(primary)
            );
            self.log_about(primary, Level::Warning, line);
            // An earlier request for votes has lacked the flag without which a live primary refuses its own.
            if let Election::Asking {
                cause: Cause::Failure,
                ..
            } = self.election
            {
                self.reset_failover();
            }
        }
        // The offsets that the replicas have exchanged at an earlier failure were not those of their files.
        if is_news || !self.table[primary].is_failed() {
            self.mark_failed(primary);
        }
        self.send_fail(primary);
        Err("it has lost data that this replica has".to_owned())
    }

    /// The offset with which this replica stands for election, if its files have writes that an unchanged primary lacks.
    fn stored_beyond(&self, content: Content) -> Option<u64> {
        let former = content.former.filter(|_| !content.is_written)?;
        let stored = self.data.stored?;
        if !content.lacks(stored.position) {
            return None;
        }
        // Files from before a failover may end with discarded writes. They rank just above the snapshot, the former primary's
        // highest. Any write of the new primary adds more than two bytes to the offset, and so outranks both.
        let has_missed_failover =
            self.data.has_changed_primary && stored.position.history == former.id;
        Some(match (stored.is_of_primary, has_missed_failover) {
            (true, _) => former.end.0 + 2,
            (false, true) => former.end.0 + 1,
            (false, false) => stored.position.offset.0,
        })
    }

    /// True if the primary has lost data. FLUSHALL raises its offset, and so is never taken for that.
    fn is_ahead_of(&self, primary: NodeKey, content: Content, history: ReplicationId) -> bool {
        let data = &self.data;
        if content.is_written || !self.holds_data(primary) {
            return false;
        }
        if data.offset_beyond_primary > 0 && !self.settings.replica_no_failover {
            return true;
        }
        // After a start from an AOF the running history is a new one, which says nothing about the data.
        let offset = ReplicationOffset(data.offset);
        let running = ResyncRequest { history, offset };
        let stored = data.stored.filter(|_| data.offset == 0);
        let own = stored.map_or(running, |stored| stored.position);
        // Expiries and heartbeats raise the primary's current offset, so the offset at which it restarted is compared, too.
        let has_lost = content.lacks(own) || content.has_lost_all_of(own.history);
        if !has_lost && content.offset >= own.offset.0.max(UNKNOWN_OFFSET) {
            return false;
        }
        if !content.has_keys {
            return data.has_keys;
        }
        // The offset of a promoted replica may be lower without any restart.
        data.synced_with == Some(primary) && !content.has_log && !self.settings.replica_no_failover
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_is_read_from_info() {
        let info = "# Persistence\r\nrdb_changes_since_last_save:0\r\nrdb_saves:0\r\naof_enabled:1\r\n\
                    master_repl_offset:47\r\n# Keyspace\r\ndb0:keys=1,expires=0\r\n";
        let content = Content {
            history: None,
            offset: 47,
            has_keys: true,
            has_log: true,
            is_written: false,
            former: None,
        };
        assert_eq!(Content::parse(info), Some(content));
        let id = ReplicationId::from_random([7; 20]);
        for (second, end) in [("41", Some(40)), ("-1", None), ("0", None)] {
            let restored = format!("master_replid2:{id}\r\nsecond_repl_offset:{second}\r\n{info}");
            let former = Content::parse(&restored).unwrap().former;
            assert_eq!(
                former.map(|former| (former.id, former.end.0)),
                end.map(|end| (id, end))
            );
        }
        for (from, to) in [("save:0", "save:3"), ("saves:0", "saves:1")] {
            assert!(Content::parse(&info.replace(from, to)).unwrap().is_written);
        }
        for changes in [0, 2] {
            let saved = format!("rdb_saves:1\r\nrdb_changes_since_start:{changes}\r\n{info}");
            assert_eq!(Content::parse(&saved).unwrap().is_written, changes > 0);
            assert!(
                Content::parse(&format!("master_loaded_own_aof:1\r\n{saved}"))
                    .unwrap()
                    .is_written
            );
        }
        assert_eq!(
            Content::parse("master_repl_offset:0"),
            Some(Content::default())
        );
        assert_eq!(Content::parse("master_repl_offset:x"), None);
    }
}
