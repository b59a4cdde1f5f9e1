//! Converts a snapshot to commands, for a base in the form of commands (`aof-use-rdb-preamble no`).
//!
//! The cores always write a snapshot. A separate thread converts it, so this form costs the cores nothing more. Only one value
//! is in memory at a time.
//!
//! Streams are deliberately written as RESTORE, because commands cannot express all of their state, such as pending entries
//! that were deleted from the stream.

use std::io;
use std::path::Path;

use crate::rdb::values::{parts, version_for};
use engine::effect::stream::encode;
use engine::resp::double::precise_text;
use engine::search::schema;
use engine::time::UnixMillis;
use engine::value::array::{Array, MAX_INDEX};
use engine::value::hash::Hash;
use engine::value::paged::Paged;
use engine::value::{Contents, Value, ValueRef};

use crate::disk::{Disk, DiskFile};
use crate::rdb::format::{ValueType, Version};
use crate::rdb::reader::Reader;
use crate::rdb::{Fault, FaultKind, payload};
use crate::snapshot::LoadFault;
use crate::snapshot::commands::{self, Commands, add_entries, set_counters, without_entries};
use crate::snapshot::reader::{Portion, RawKey, Record, SnapshotReader};

/// Maximum number of elements that one command adds, as in Redis.
const AT_ONCE: usize = 64;
/// Number of bytes to write at once.
const BLOCK: usize = 1 << 20;
/// Number of bytes between two syncs. Regular syncs avoid a single long one at the end.
const SYNC_EVERY: usize = 32 << 20;

/// Converts the snapshot `from` to the file `to`, and syncs it. If `second` is given, in seconds since 1970, the file begins
/// with an annotation of that time. With `splits`, long lists, streams and arrays need not fit in memory.
///
/// # Errors
/// Those of the disk, or a damaged snapshot. The file `to` is deleted then.
pub fn translate(
    disk: &dyn Disk,
    from: &Path,
    to: &Path,
    second: Option<u64>,
    splits: bool,
) -> Result<(), LoadFault> {
    let open = |verifies| {
        let mut reader =
            SnapshotReader::new(disk.open(from)?, disk.size(from)?, u32::MAX, verifies)?;
        if splits {
            reader.split_long_values();
        }
        Ok::<_, LoadFault>(reader)
    };
    let (reader, ahead) = (open(true)?, open(false)?);
    let mut script = Script {
        file: disk.create(to)?,
        version: reader.version(),
        bytes: Vec::new(),
        unsynced: 0,
        db: None,
    };
    if let Some(second) = second {
        script.bytes = format!("#TS:{second}\r\n").into_bytes();
    }
    script.take(reader, ahead).inspect_err(|_| {
        // If this fails, the next conversion overwrites the file.
        let _ = disk.remove(to);
    })
}

/// The output file.
struct Script {
    file: Box<dyn DiskFile>,
    /// Version of the snapshot's format.
    version: Version,
    /// Commands that are not written yet.
    bytes: Vec<u8>,
    unsynced: usize,
    /// Database of the last SELECT.
    db: Option<u32>,
}

impl Commands for Script {
    fn wants(&self, _: &[u8]) -> bool {
        true
    }

    fn put(&mut self, words: &[&[u8]]) {
        self.command(words);
    }
}

/// Reads on to the end of the next split stream, and returns that stream without its entries.
fn next_groups<R: io::Read>(ahead: &mut SnapshotReader<R>) -> Result<Value, LoadFault> {
    loop {
        let offset = ahead.offset() as usize;
        match ahead.next_record()? {
            Record::Key(raw) if raw.portion == Portion::End && raw.layout.is_stream() => {
                let value = &without_entries(&[&[0], raw.value].concat())?;
                return Ok(RawKey { value, ..raw }.decode()?);
            }
            Record::End => {
                return Err(Fault {
                    kind: FaultKind::Truncated,
                    offset,
                }
                .into());
            }
            _ => {}
        }
    }
}

impl Script {
    /// `ahead` reads the same file, as the groups of a split stream are needed before its entries.
    fn take<R: io::Read>(
        &mut self,
        mut reader: SnapshotReader<R>,
        mut ahead: SnapshotReader<R>,
    ) -> Result<(), LoadFault> {
        let mut definitions = None;
        loop {
            match reader.next_record()? {
                Record::Aux(name, text) if name == schema::Version::AUX_FIELD.as_bytes() => {
                    let version = schema::Version::parse(&text);
                    definitions = version.filter(|version| version.changes > 0);
                }
                Record::Aux(..) | Record::Dropped(..) => {}
                Record::Function(source) => self.command(&[b"FUNCTION", b"LOAD", &source]),
                Record::Indexes(all) => {
                    if self.db.replace(0) != Some(0) {
                        self.command(&[b"SELECT", b"0"]);
                    }
                    all.iter()
                        .flat_map(|it| it.commands())
                        .for_each(|it| encode(&it.as_args(), &mut self.bytes));
                }
                Record::Dictionaries(all) => {
                    for command in all.commands() {
                        encode(&command.as_args(), &mut self.bytes);
                    }
                }
                Record::Key(key) => self.key(&key, &mut ahead)?,
                Record::End => {
                    if let Some(version) = definitions {
                        self.command(&[b"PING", version.note().as_bytes()]);
                    }
                    break;
                }
            }
            if self.bytes.len() >= BLOCK {
                self.write()?;
            }
        }
        self.write()?;
        Ok(self.file.sync()?)
    }

    fn write(&mut self) -> io::Result<()> {
        self.file.write(&self.bytes)?;
        self.unsynced += self.bytes.len();
        self.bytes.clear();
        if self.unsynced >= SYNC_EVERY {
            self.unsynced = 0;
            self.file.sync()?;
        }
        Ok(())
    }

    fn command(&mut self, words: &[&[u8]]) {
        engine::resp::command::write_words(&mut self.bytes, words);
    }

    fn key<R: io::Read>(
        &mut self,
        raw: &RawKey<'_>,
        ahead: &mut SnapshotReader<R>,
    ) -> Result<(), LoadFault> {
        if self.db.replace(raw.db) != Some(raw.db) {
            self.command(&[b"SELECT", raw.db.to_string().as_bytes()]);
        }
        match (raw.portion, raw.layout.is_stream()) {
            (Portion::Whole, _) => match raw.decode() {
                // A load skips such a key, too.
                Err(fault) if fault.kind == FaultKind::Empty => return Ok(()),
                value => self.value(&raw.key, &value?)?,
            },
            (Portion::FirstNodes, true) => {
                self.value(&raw.key, &next_groups(ahead)?)?;
                return self.nodes(raw);
            }
            (Portion::FirstNodes | Portion::Nodes, _) => return self.nodes(raw),
            (Portion::End, true) => set_counters(&raw.key, &mut Reader::new(raw.value), self)?,
            (Portion::End, false) => {}
        }
        if let Some(at) = raw.expiry {
            self.command(&[b"PEXPIREAT", &raw.key, at.0.to_string().as_bytes()]);
        }
        Ok(())
    }

    fn nodes(&mut self, raw: &RawKey<'_>) -> Result<(), LoadFault> {
        let mut reader = Reader::new(raw.value);
        if raw.layout.is_stream() {
            while reader.left() > 0 {
                add_entries(&raw.key, &mut reader, self)?;
            }
        } else {
            // Only the first part of an array has the cursor.
            let mut part = if raw.layout == ValueType::Array && raw.portion == Portion::Nodes {
                Contents::Array(Array::default()).into()
            } else {
                parts::begin(raw.layout, &mut reader)?
            };
            parts::append(&mut part, &mut reader)?;
            self.value(&raw.key, &part)?;
        }
        Ok(())
    }

    fn value(&mut self, key: &[u8], value: &Value) -> io::Result<()> {
        match value.as_ref() {
            ValueRef::String(string) => self.command(&[b"SET", key, &string.to_vec()]),
            ValueRef::List(list) => {
                self.add([b"RPUSH", key], list.texts().map(|text| [text]))?;
            }
            ValueRef::Set(set) => {
                let members = set.iter();
                self.add([b"SADD", key], members.map(|member| [member.to_vec()]))?;
            }
            ValueRef::SortedSet(sorted_set) => {
                let members = sorted_set.iter();
                let pair = |(member, score): (_, f64)| (precise_text(score).into_bytes(), member);
                let words = members.map(pair);
                self.add(
                    [b"ZADD", key],
                    words.map(|(score, member)| [score, member.to_vec()]),
                )?;
            }
            ValueRef::Hash(hash) => self.hash(key, hash)?,
            ValueRef::Paged(Paged {
                contents: Contents::Array(array),
                ..
            }) => self.array(key, array)?,
            ValueRef::Json(document) => {
                self.command(&[b"JSON.SET", key, b"$", &document.root.view().to_text()])
            }
            ValueRef::Stream(stream) if stream.is_ambiguous() => {
                let payload = payload::dump_portably(value.as_ref());
                commands::restore_by_entries(&[b"RESTORE", key, b"0", &payload], self)
                    .expect("the payload was just encoded");
            }
            ValueRef::Stream(_)
            | ValueRef::VectorSet(_)
            | ValueRef::Paged(_)
            | ValueRef::Suggestions(_) => {
                // Servers that read the snapshot must read this file, too.
                let payload = match version_for(value.as_ref(), self.version) > self.version {
                    true => payload::dump_portably(value.as_ref()),
                    false => payload::dump(value.as_ref(), self.version, true),
                };
                self.command(&[b"RESTORE", key, b"0", &payload]);
            }
        }
        Ok(())
    }

    fn array(&mut self, key: &[u8], array: &Array) -> io::Result<()> {
        let elements = array.elements(0, MAX_INDEX);
        self.add(
            [b"ARMSET", key],
            elements.map(|found| [found.index.to_string().into_bytes(), found.element.to_vec()]),
        )?;
        if array.cursor > 0 {
            self.command(&[b"ARSEEK", key, array.cursor.to_string().as_bytes()]);
        }
        Ok(())
    }

    fn hash(&mut self, key: &[u8], hash: &Hash) -> io::Result<()> {
        // Includes expired fields: the server that loads the file deletes them.
        let fields = hash.iter(UnixMillis(i64::MIN));
        let pairs = fields.map(|(name, value)| [name.to_vec(), value.to_vec()]);
        self.add([b"HSET", key], pairs)?;
        hash.for_each_timed(&mut |name, _, expiry| {
            let Some(at) = expiry else { return };
            let (at, name) = (at.0.to_string(), name.to_vec());
            self.command(&[b"HPEXPIREAT", key, at.as_bytes(), b"FIELDS", b"1", &name]);
        });
        Ok(())
    }

    /// Adds all elements, each of `WORDS` words, in commands of up to [`AT_ONCE`] elements.
    fn add<const WORDS: usize>(
        &mut self,
        head: [&[u8]; 2],
        mut elements: impl Iterator<Item = [Vec<u8>; WORDS]>,
    ) -> io::Result<()> {
        loop {
            let some: Vec<Vec<u8>> = elements.by_ref().take(AT_ONCE).flatten().collect();
            if some.is_empty() {
                return Ok(());
            }
            let some = some.iter().map(Vec::as_slice);
            self.command(&head.into_iter().chain(some).collect::<Vec<_>>());
            if self.bytes.len() >= BLOCK {
                self.write()?;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    /// A snapshot in which `key` holds `value` and expires, `list` has 65 elements, and so has the hash `h` in another
    /// database.
    fn snapshot() -> Vec<u8> {
        let mut bytes = b"REDIS0010\xfe\0\xfc\x10\x27\0\0\0\0\0\0\0\x03key\x05value".to_vec();
        bytes.extend(b"\x01\x04list\x40\x41");
        (0..65).for_each(|_| bytes.extend(b"\x01x"));
        bytes.extend(b"\xfe\x05\x04\x01h\x01\x01a\xc0\x07\xff");
        bytes.extend([0; 8]);
        bytes
    }

    fn translated(snapshot: &[u8]) -> (Result<(), LoadFault>, MemoryDisk) {
        let disk = MemoryDisk::default();
        let mut file = disk.create(Path::new("from")).expect("the disk has space");
        file.write(snapshot).expect("the disk has space");
        let result = translate(
            &disk,
            Path::new("from"),
            Path::new("to"),
            Some(1_600_000_000),
            true,
        );
        (result, disk)
    }

    #[test]
    fn keys_are_converted_to_commands() {
        let (result, disk) = translated(&snapshot());
        result.expect("the data is valid");
        let bytes = disk.read(Path::new("to")).expect("it exists");
        let text = String::from_utf8(bytes).expect("it is text");
        let words: Vec<&str> = text
            .split("\r\n")
            .filter(|word| !word.starts_with(['*', '$']))
            .collect();
        let list = |count| format!("RPUSH list{}", " x".repeat(count));
        let expected = format!(
            "#TS:1600000000 SELECT 0 SET key value PEXPIREAT key 10000 {} {} SELECT 5 HSET h a 7 ",
            list(64),
            list(1)
        );
        assert_eq!(words.join(" "), expected);
    }

    #[test]
    fn a_damaged_snapshot_leaves_no_output_file() {
        let whole = snapshot();
        let (result, disk) = translated(&whole[..whole.len() - 12]);
        assert!(result.is_err());
        assert!(disk.size(Path::new("to")).is_err());
    }

    #[test]
    fn an_empty_collection_is_skipped() {
        let (result, disk) = translated(b"REDIS0010\xfe\0\x02\x01s\0\xff\0\0\0\0\0\0\0\0");
        result.expect("a load accepts the data");
        let bytes = disk.read(Path::new("to")).expect("it exists");
        assert!(bytes.ends_with(b"SELECT\r\n$1\r\n0\r\n"));
    }
}
