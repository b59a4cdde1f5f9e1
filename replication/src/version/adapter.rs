//! Versions for servers and files that don't count their writes: Redis, Valkey, and earlier builds of Darter.
//!
//! All that they show is a replication ID, an offset, and whether there are keys. Every guess about those is in this file.

use engine::resp::info;

use super::{Comparison, Counter, DataVersion, LastWrite};
use crate::id::GroupMark;
use crate::primary::ResyncRequest;
use crate::{ReplicationId, ReplicationOffset};

/// The facts that every server and file shows, even without a count of writes: whether there are keys, and the replication position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Estimate {
    /// True if there are keys, or if a write is known to have reached the data.
    pub has_data: bool,
    /// The history in which `offset` counts. None stands for any history of the group, as Redis takes all offsets for comparable.
    pub history: Option<ReplicationId>,
    /// The point of the replication stream up to which the data is complete. Heartbeats may have raised it.
    pub offset: Option<ReplicationOffset>,
}

impl Estimate {
    pub(super) fn compare(&self, other: &Estimate) -> Comparison {
        match (self.compare_offsets(other), self.has_data, other.has_data) {
            (Some(comparison), ..) => comparison,
            (None, true, true) => Comparison::Unrelated,
            (None, own, others) => own.cmp(&others).into(),
        }
    }

    /// None unless the data with the higher offset continues the other.
    fn compare_offsets(&self, other: &Estimate) -> Option<Comparison> {
        let comparison = self.offset?.cmp(&other.offset?).into();
        let is_continued = match (self.history.zip(other.history), comparison) {
            (None, _) => true,
            (Some((own, others)), _) if own == others => true,
            (Some((own, others)), Comparison::Newer) => own.is_later_than(others),
            (Some((own, others)), Comparison::Older) => others.is_later_than(own),
            (Some(_), Comparison::Same | Comparison::Unrelated) => false,
        };
        is_continued.then_some(comparison)
    }
}

impl From<Estimate> for DataVersion {
    fn from(estimate: Estimate) -> Self {
        DataVersion {
            last_write: None,
            estimate,
        }
    }
}

/// The version of data whose place in the stream is unknown.
pub fn of_unknown_age(has_data: bool) -> DataVersion {
    DataVersion::from(Estimate {
        has_data,
        ..Estimate::default()
    })
}

/// The version of data that ends at a point of the stream.
pub fn of_position(position: Option<ResyncRequest>, has_data: bool) -> DataVersion {
    DataVersion::from(Estimate {
        has_data,
        history: position.map(|position| position.history),
        offset: position.map(|position| position.offset),
    })
}

/// The version of a server of which only the offset is known, as from the header of a cluster's message.
pub fn of_offset(offset: u64) -> DataVersion {
    DataVersion::from(Estimate {
        has_data: offset > 0,
        history: None,
        offset: Some(ReplicationOffset(offset)),
    })
}

/// The version of a replica that has sent this PSYNC to a primary, which has had no write in its history `primary_history`.
pub fn of_request(request: Option<ResyncRequest>, primary_history: ReplicationId) -> DataVersion {
    // A replica of that history has its data from this primary, and owes its higher offset to heartbeats.
    let request = request.filter(|request| request.history != primary_history);
    of_position(request, request.is_some_and(|request| request.offset.0 > 0))
}

/// The version of a loaded snapshot. `stored` is the counter in its header, and `position` its replication ID and offset.
pub fn of_snapshot(
    stored: Option<Counter>,
    position: Option<ResyncRequest>,
    has_keys: bool,
) -> Counter {
    let Some(mut counter) = stored else {
        let mut version = of_position(position, has_keys);
        // A file that says nothing about its age still needs a name, by which later writes can refer to it as their origin.
        if position.is_none() && has_keys {
            version.last_write = Some(LastWrite {
                group: GroupMark::of(b""),
                term: 0,
                number: 0,
                origin: None,
            });
        }
        return Counter {
            version,
            is_running: true,
        };
    };
    // A replica of Redis that has the same writes has also counted the heartbeats between the last write and the snapshot.
    if position.is_some() && !counter.version.is_blank() {
        counter.version.estimate = of_position(position, true).estimate;
    }
    counter
}

/// The version with which a primary compares the AOF that it has kept itself. The file lacks the heartbeats, so by its offset each
/// replica of Redis would look newer.
pub fn of_own_aof(stored: DataVersion) -> DataVersion {
    DataVersion {
        estimate: of_unknown_age(!stored.is_blank()).estimate,
        ..stored
    }
}

/// The version in an AOF's annotation of the form `[primary:|snapshot:]4711@<id>`, `primary` or `4711`, which 749feea9 writes. `former` is
/// the version in the annotation before.
pub(super) fn of_former_label(text: &str, former: Option<DataVersion>) -> Option<DataVersion> {
    if text == "primary" {
        return Some(of_unknown_age(true));
    }
    let position = text.rsplit(':').next()?;
    let (offset, history) = match position.split_once('@') {
        Some((offset, history)) => (offset, ReplicationId::parse(history.as_bytes())?),
        None => (position, former?.estimate.history?),
    };
    let offset = ReplicationOffset(offset.parse().ok()?);
    Some(of_position(Some(ResyncRequest { history, offset }), true))
}

/// The version of the data with which a primary has started, by its reply to INFO. None if it may have accepted a write since, or has a
/// version of its own and so compares for itself. `followed` is the history of the replica that asks, if that replica has had its
/// stream from this very node.
pub fn of_restarted_primary(text: &str, followed: Option<ReplicationId>) -> Option<DataVersion> {
    let field = |name| info::field(text, name);
    let id = |name| ReplicationId::parse(field(name)?.as_bytes());
    let is_zero = |name| field(name).is_none_or(|value| value == "0");
    let is_written = match field("rdb_changes_since_start") {
        Some(changes) => changes != "0",
        // Redis only has a count that each save resets.
        None => !is_zero("rdb_changes_since_last_save") || !is_zero("rdb_saves"),
    };
    let offset: u64 = field("master_repl_offset")?.parse().ok()?;
    let has_kept_running = followed.is_some() && followed == id("master_replid");
    if is_written || has_kept_running || field("data_version").is_some() {
        return None;
    }
    let mut lines = text.lines();
    let has_keys = lines.any(|line| line.starts_with("db") && line.contains(":keys="));
    // Expiries and heartbeats raise the present offset, so the end of the loaded snapshot counts.
    let snapshot_end = || {
        let next_byte = field("second_repl_offset")?.parse().ok()?;
        Some(ResyncRequest {
            history: id("master_replid2")?,
            offset: ReplicationOffset::before_byte(next_byte)?,
        })
    };
    let mut version = of_position(snapshot_end(), has_keys);
    // Redis's IDs show no descent, and a snapshot may have no position. But a node that loads snapshots keeps counting its offset.
    if followed.is_some() && has_keys && is_zero("aof_enabled") {
        version.estimate.history = None;
        version
            .estimate
            .offset
            .get_or_insert(ReplicationOffset(offset));
    }
    Some(version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::tests::counted;

    fn position(history: ReplicationId, offset: u64) -> Option<ResyncRequest> {
        let offset = ReplicationOffset(offset);
        Some(ResyncRequest { history, offset })
    }

    fn at(history: ReplicationId, offset: u64) -> DataVersion {
        of_position(position(history, offset), true)
    }

    const OWN: ReplicationId = ReplicationId::NONE;

    #[test]
    fn a_higher_offset_counts_in_the_same_or_a_later_history() {
        let next = |parent| ReplicationId::from_random([7; 20]).after(parent);
        let earlier = ReplicationId::from_random([0xff; 20]);
        let (snapshot, foreign) = (next(earlier), ReplicationId::from_random([3; 20]));
        for (history, expected) in [
            (snapshot, Comparison::Newer),
            (next(next(snapshot)), Comparison::Newer),
            (earlier, Comparison::Unrelated),
            (foreign, Comparison::Unrelated),
        ] {
            assert_eq!(at(history, 51).compare(&at(snapshot, 50)), expected);
        }
        assert!(at(foreign, 1).is_newer_than(&DataVersion::default()));
    }

    #[test]
    fn heartbeats_make_no_replica_newer() {
        let history = ReplicationId::from_random([1; 20]);
        let stored = Counter {
            version: DataVersion {
                estimate: at(history, 50).estimate,
                ..counted(1, 1)
            },
            is_running: true,
        };
        let replica = of_request(position(history, 64), OWN);
        assert!(replica.is_newer_than(&stored.version));
        let snapshot = of_snapshot(Some(stored), position(history, 64), true);
        assert!(!replica.is_newer_than(&snapshot.version));
        assert!(!replica.is_newer_than(&of_own_aof(stored.version)));
        assert!(of_request(position(OWN, 64), OWN).is_blank());
    }

    #[test]
    fn a_primary_is_judged_by_its_info_only_until_a_write() {
        let (loaded, followed) = (
            ReplicationId::from_random([7; 20]),
            ReplicationId::from_random([8; 20]),
        );
        let info = format!(
            "rdb_changes_since_last_save:0\r\nrdb_saves:0\r\naof_enabled:0\r\nmaster_replid:{OWN}\r\nmaster_replid2:{loaded}\r\n\
             master_repl_offset:99\r\nsecond_repl_offset:41\r\n# Keyspace\r\ndb0:keys=1,expires=0\r\n"
        );
        assert_eq!(of_restarted_primary(&info, None), Some(at(loaded, 40)));
        let restarted = of_restarted_primary(&info, Some(followed));
        assert!(restarted.is_some_and(|version| at(followed, 41).is_newer_than(&version)));
        assert_eq!(of_restarted_primary(&info, Some(OWN)), None);
        for (from, to) in [
            ("save:0", "save:3"),
            ("saves:0", "saves:1"),
            ("rdb_saves:0", "rdb_changes_since_start:2"),
            ("rdb_saves:0", "data_version:has_data=0"),
            ("offset:99", "offset:x"),
        ] {
            assert_eq!(of_restarted_primary(&info.replace(from, to), None), None);
        }
    }
}
