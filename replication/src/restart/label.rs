//! The labels by which an AOF tells the next start whose data it has.
//!
//! Labels are annotations, which other servers skip. The last one counts:
//!
//! ```text
//!   #DATA:4711@<id>            a replica has kept the file, and had applied the history <id> up to 4711
//!   #DATA:primary:4711@<id>    a primary that had lost nothing has kept it, and had written that far
//!   #DATA:primary              the same without a position; only read, from stored files
//!   #DATA:4711                 as the label before, with this offset
//!   #DATA:snapshot:4711@<id>   it has only a snapshot that ends there, which may be older than the data of the replicas
//!   #DATA:-                    nothing is known
//! ```
//!
//! A label only decides whose data survives a restart. Its offset may be some milliseconds ahead of the file or behind it,
//! so no partial resync builds on it. Members need exact offsets, and have [notes](crate::members::stored) instead.

use std::fmt;

use crate::history::Former;
use crate::primary::ResyncRequest;
use crate::{ReplicationId, ReplicationOffset};

const PREFIX: &str = "#DATA:";
const CAPABILITY: &str = "aof-position:";
const PRIMARY: &str = "primary";
const SNAPSHOT: &str = "snapshot:";
/// The commands by which a server records expiries and evictions, even while it serves no client.
const EXPIRY_COMMANDS: [&[u8]; 6] = [b"SELECT", b"MULTI", b"EXEC", b"DEL", b"UNLINK", b"HDEL"];

/// The point of the replication stream at which a server last wrote to its AOF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AofPosition {
    /// History of the stream.
    pub history: ReplicationId,
    /// Offset in the stream.
    pub offset: ReplicationOffset,
}

impl AofPosition {
    /// Parses `offset@history`.
    pub fn parse(text: &str) -> Option<AofPosition> {
        let (offset, history) = text.split_once('@')?;
        Some(AofPosition {
            history: ReplicationId::parse(history.as_bytes())?,
            offset: ReplicationOffset(offset.parse().ok()?),
        })
    }

    /// The word for `REPLCONF capa`.
    pub(crate) fn capability(self) -> String {
        format!("{CAPABILITY}{self}")
    }

    /// Parses a word of `REPLCONF capa`. None if it is another capability.
    pub(crate) fn from_capability(word: &[u8]) -> Option<AofPosition> {
        AofPosition::parse(std::str::from_utf8(word).ok()?.strip_prefix(CAPABILITY)?)
    }
}

impl fmt::Display for AofPosition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}@{}", self.offset, self.history)
    }
}

impl From<AofPosition> for ResyncRequest {
    fn from(AofPosition { history, offset }: AofPosition) -> Self {
        ResyncRequest { history, offset }
    }
}

impl From<AofPosition> for Former {
    fn from(position: AofPosition) -> Self {
        Former {
            id: position.history,
            end: position.offset,
        }
    }
}

/// The statement of an AOF about its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Label {
    /// No statement.
    #[default]
    Unknown,
    /// The data of a trusted primary, even if it has no keys.
    Primary(Option<AofPosition>),
    /// The data of a replica.
    Replica(AofPosition),
    /// The data of a snapshot with this end. The next start has to compare it with the replicas, like the snapshot itself.
    Snapshot(Former),
}

impl Label {
    /// The line that gives this label to a file with the label `former`. Empty if they are equal.
    pub fn line_after(self, former: Label) -> String {
        match (former, self) {
            _ if self == former => String::new(),
            (_, Label::Unknown) => format!("{PREFIX}-\r\n"),
            (_, Label::Snapshot(Former { id, end })) => format!("{PREFIX}{SNAPSHOT}{end}@{id}\r\n"),
            (Label::Replica(old), Label::Replica(new))
            | (Label::Primary(Some(old)), Label::Primary(Some(new)))
                if old.history == new.history =>
            {
                format!("{PREFIX}{}\r\n", new.offset)
            }
            (_, Label::Primary(None)) => format!("{PREFIX}{PRIMARY}\r\n"),
            (_, Label::Primary(Some(position))) => format!("{PREFIX}{PRIMARY}:{position}\r\n"),
            (_, Label::Replica(position)) => format!("{PREFIX}{position}\r\n"),
        }
    }

    /// True for the data of a trusted primary.
    pub fn is_primary(self) -> bool {
        matches!(self, Label::Primary(_))
    }

    /// Reads the name of a command. Other servers append writes without ending the label of a snapshot, and so does the journal.
    #[inline]
    pub fn pass(&mut self, command: &[u8]) {
        if matches!(self, Label::Snapshot(_)) && !EXPIRY_COMMANDS.contains(&command) {
            *self = Label::Unknown;
        }
    }

    /// Reads an annotation. Annotations of other kinds have no effect, and a damaged label counts as unknown.
    pub fn read(&mut self, line: &[u8]) {
        let Some(text) = line.strip_prefix(PREFIX.as_bytes()) else {
            return;
        };
        let text = std::str::from_utf8(text).unwrap_or_default().trim_end();
        if let Some(position) = text.strip_prefix(SNAPSHOT).and_then(AofPosition::parse) {
            *self = Label::Snapshot(position.into());
            return;
        }
        match (&mut *self, text.parse::<u64>(), text.split_once(':')) {
            (Label::Replica(position) | Label::Primary(Some(position)), Ok(offset), _) => {
                position.offset = ReplicationOffset(offset);
            }
            (_, _, Some((PRIMARY, position))) => {
                *self = Label::Primary(AofPosition::parse(position))
            }
            _ if text == PRIMARY => *self = Label::Primary(None),
            _ => *self = AofPosition::parse(text).map_or(Label::Unknown, Label::Replica),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(history: u8, offset: u64) -> AofPosition {
        AofPosition {
            history: ReplicationId::from_random([history; 20]),
            offset: ReplicationOffset(offset),
        }
    }

    fn replica(history: u8, offset: u64) -> Label {
        Label::Replica(position(history, offset))
    }

    fn primary(history: u8, offset: u64) -> Label {
        Label::Primary(Some(position(history, offset)))
    }

    #[test]
    fn each_label_is_read_back_after_each_other() {
        let labels = [
            Label::Unknown,
            Label::Primary(None),
            primary(1, 5),
            primary(1, 9),
            primary(2, 9),
            replica(1, 5),
            replica(1, 9),
            replica(2, 9),
            Label::Snapshot(Former::NONE),
            Label::Snapshot(Former {
                id: ReplicationId::from_random([1; 20]),
                end: ReplicationOffset(5),
            }),
        ];
        for former in labels {
            for label in labels {
                let mut found = former;
                found.read(label.line_after(former).as_bytes());
                found.read(b"#TS:7\r\n");
                assert_eq!(found, label, "after {former:?}");
            }
        }
    }

    #[test]
    fn a_write_ends_only_the_label_of_a_snapshot() {
        let snapshot = Label::Snapshot(Former::NONE);
        for (mut label, command, expected) in [
            (snapshot, b"DEL", snapshot),
            (snapshot, b"SET", Label::Unknown),
            (primary(1, 5), b"SET", primary(1, 5)),
            (replica(1, 5), b"SET", replica(1, 5)),
        ] {
            label.pass(command);
            assert_eq!(label, expected);
        }
    }

    #[test]
    fn an_offset_after_a_damaged_label_has_no_history() {
        let mut label = replica(1, 5);
        for line in ["#DATA:7@short\r\n", "#DATA:9\r\n"] {
            label.read(line.as_bytes());
            assert_eq!(label, Label::Unknown);
        }
    }
}
