//! Conclusions from the data of a server: what a restarted primary may lack, and what a replica has to lose.

use super::{AofPosition, Gap, Holding, Label};
use crate::history::Former;

/// Time in milliseconds after the loss of its link in which a replica is taken to be newer than a snapshot of another history.
/// Later, the primary may have dropped its backlog, and its offset with it.
const RECENT: i64 = 600_000;

/// The files from which a server has started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// None, or files that may be older than the end of the last process, such as a snapshot.
    #[default]
    Other,
    /// The AOF that the last process has kept, with its last label.
    Aof(Label),
}

impl Source {
    /// True for the AOF of a trusted primary.
    pub fn is_aof_of_primary(self) -> bool {
        matches!(self, Source::Aof(label) if label.is_primary())
    }

    /// True for an AOF that has only a snapshot, which the server has never served.
    pub fn is_adopted_snapshot(self) -> bool {
        self.adopted_end().is_some()
    }

    /// The end of such a snapshot.
    pub fn adopted_end(self) -> Option<Former> {
        match self {
            Source::Aof(Label::Snapshot(end)) => Some(end),
            Source::Aof(_) | Source::Other => None,
        }
    }

    /// The position of the data, if it comes from an AOF that has one.
    pub fn aof_position(self) -> Option<AofPosition> {
        match self {
            Source::Aof(Label::Replica(position)) => Some(position),
            Source::Aof(Label::Primary(position)) => position,
            Source::Aof(Label::Snapshot(end)) if end != Former::NONE => Some(AofPosition {
                history: end.id,
                offset: end.end,
            }),
            Source::Aof(_) | Source::Other => None,
        }
    }
}

/// Summary of the data of a server.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contents {
    /// True if any database has a key.
    pub has_keys: bool,
    /// True if there are function libraries or search indexes, which a full sync replaces like keys.
    pub has_definitions: bool,
    /// Changes since the start, including those that an AOF has replayed, without expiries and evictions.
    pub changes: u64,
}

impl Contents {
    /// True if the loaded files show that a lack of keys is no loss.
    pub fn may_be_empty(self, source: Source) -> bool {
        match source {
            Source::Aof(Label::Snapshot(_)) | Source::Other => false,
            // A primary accepts a change only by becoming trusted. The label takes the place of the changes that a rewrite drops.
            Source::Aof(label) => self.changes > 0 || label.is_primary(),
        }
    }

    /// The data that a primary may lack after loading these contents. `snapshot_end` is the position that its snapshot has stored.
    pub fn gap(self, source: Source, snapshot_end: Option<Former>) -> Option<Gap> {
        if let Some(end) = source.adopted_end() {
            return self.gap(Source::Other, Some(end));
        }
        let has_data = self.has_keys || self.has_definitions;
        if (source != Source::Other && has_data) || self.may_be_empty(source) {
            None
        } else if self.has_keys {
            Some(Gap::After(snapshot_end.unwrap_or(Former::NONE)))
        } else {
            Some(Gap::Everything)
        }
    }

    /// The report of a replica. `link_down_ms` is None if it has never had a link to the address of its primary.
    pub fn holding(self, link_down_ms: Option<i64>) -> Holding {
        let is_recent = link_down_ms.is_some_and(|elapsed| elapsed < RECENT);
        // Old definitions alone don't count: the primary may have loaded newer ones.
        if is_recent && (self.has_keys || self.has_definitions) {
            Holding::Recent
        } else if self.has_keys {
            Holding::Keys
        } else {
            Holding::Nothing
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ReplicationId, ReplicationOffset};

    const EMPTY: Contents = Contents {
        has_keys: false,
        has_definitions: false,
        changes: 0,
    };
    const KEYS: Contents = Contents {
        has_keys: true,
        ..EMPTY
    };
    const DEFINITIONS: Contents = Contents {
        has_definitions: true,
        ..EMPTY
    };
    const EMPTIED: Contents = Contents {
        changes: 2,
        ..EMPTY
    };

    #[test]
    fn only_an_aof_that_was_in_use_leaves_no_gap() {
        let end = Former {
            id: ReplicationId::from_random([1; 20]),
            end: ReplicationOffset(50),
        };
        for (contents, with_aof, without_aof) in [
            (EMPTY, Some(Gap::Everything), Gap::Everything),
            (KEYS, None, Gap::After(end)),
            (DEFINITIONS, None, Gap::Everything),
            (EMPTIED, None, Gap::Everything),
        ] {
            assert_eq!(contents.gap(Source::Aof(Label::Unknown), None), with_aof);
            assert_eq!(contents.gap(Source::Aof(Label::Primary(None)), None), None);
            assert_eq!(contents.gap(Source::Other, Some(end)), Some(without_aof));
            let adopted = Source::Aof(Label::Snapshot(end));
            assert_eq!(contents.gap(adopted, None), Some(without_aof));
        }
    }

    #[test]
    fn definitions_count_only_after_a_recent_link() {
        for (contents, recent, later) in [
            (EMPTIED, Holding::Nothing, Holding::Nothing),
            (KEYS, Holding::Recent, Holding::Keys),
            (DEFINITIONS, Holding::Recent, Holding::Nothing),
        ] {
            assert_eq!(contents.holding(Some(RECENT - 1)), recent);
            assert_eq!(contents.holding(Some(RECENT)), later);
            assert_eq!(contents.holding(None), later);
        }
    }
}
