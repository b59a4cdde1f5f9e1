//! Checks a snapshot by decoding all values, one at a time.

use data::ordered::OrderedSet;
use std::io::Read;
use std::path::Path;

use super::Inspector;
use super::finding::Finding;
use crate::moment::Moment;
use crate::rdb::{Fault, FaultKind};
use crate::snapshot::reader::{RawKey, Record, SnapshotReader};

/// Number of keys between two progress reports.
const KEYS_PER_REPORT: u64 = 1000;
/// Accepts any database number, because the limit is a setting of the server.
const DATABASES: u32 = u32::MAX;

/// Summary of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotFacts {
    /// Version of the format.
    pub version: u16,
    /// Version of the Redis or Valkey that wrote the file, if known.
    pub writer: Option<String>,
    /// Time of the snapshot, if known.
    pub made: Option<Moment>,
    /// Number of keys.
    pub keys: u64,
    /// Number of keys that expire.
    pub expiring: u64,
    /// Number of function libraries.
    pub functions: u64,
    /// Number of search indexes.
    pub indexes: usize,
    /// Descriptions of the records that a server drops.
    pub dropped: OrderedSet<String>,
}

impl SnapshotFacts {
    fn note_aux(&mut self, name: &[u8], text: &[u8]) {
        let text = String::from_utf8_lossy(text);
        match name {
            b"redis-ver" | b"valkey-ver" => self.writer = Some(text.into_owned()),
            b"ctime" => self.made = text.parse().ok().map(Moment),
            _ => {}
        }
    }
}

impl Inspector<'_> {
    /// Reads a snapshot from a file of `bytes` bytes. Returns the reader, positioned after the snapshot.
    pub(super) fn read_snapshot<R: Read>(
        &mut self,
        path: &Path,
        source: R,
        bytes: u64,
    ) -> Result<(SnapshotFacts, SnapshotReader<R>), Finding> {
        let mut reader = SnapshotReader::new(source, bytes, DATABASES, true)
            .map_err(|fault| Finding::of_snapshot(fault, 0))?;
        let mut facts = SnapshotFacts {
            version: reader.version().0,
            ..SnapshotFacts::default()
        };
        loop {
            let record = reader.next_record();
            let record = match record {
                Ok(record) => record,
                Err(fault) => {
                    let offset = reader.offset();
                    return Err(Finding::of_snapshot(fault, offset));
                }
            };
            match record {
                Record::Aux(name, text) => facts.note_aux(&name, &text),
                Record::Indexes(all) => {
                    facts.indexes += all.len();
                    let lacks = |it: &engine::search::schema::Definition| {
                        Some(format!(
                            "a feature of the index {}: {}",
                            it.name.escape_ascii(),
                            it.check_support().err()?.0
                        ))
                    };
                    facts.dropped.extend(all.iter().filter_map(lacks));
                }
                Record::Dictionaries(_) => {}
                Record::Function(_) => facts.functions += 1,
                Record::Dropped(what, _) => _ = facts.dropped.insert(what),
                Record::End => break,
                Record::Key(key) => {
                    decode(&key)?;
                    if crate::rdb::values::stored_rounding(&key.key, key.layout, key.value)
                        .is_some()
                    {
                        facts
                            .dropped
                            .insert("the last digits of long JSON numbers".to_owned());
                    }
                    facts.keys += 1;
                    facts.expiring += u64::from(key.expiry.is_some());
                    if facts.keys.is_multiple_of(KEYS_PER_REPORT) {
                        (self.progress)(path, key.offset, bytes);
                    }
                }
            }
        }
        (self.progress)(path, reader.offset(), bytes);
        Ok((facts, reader))
    }
}

/// Decodes a value and drops it.
fn decode(key: &RawKey<'_>) -> Result<(), Finding> {
    match key.decode() {
        // Some versions wrote empty collections. Loaders skip them.
        Ok(_)
        | Err(Fault {
            kind: FaultKind::Empty,
            ..
        }) => Ok(()),
        Err(fault) => {
            let finding = Finding::of_snapshot(fault.into(), 0);
            Err(finding.in_value_of(&key.key, key.db))
        }
    }
}
