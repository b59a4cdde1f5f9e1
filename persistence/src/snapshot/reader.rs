//! Reads a snapshot record by record. Values stay encoded; the shards that store them decode them.
//!
//! Invariant: the buffer contains at most one record and one block. A length that exceeds the rest of the file is reported
//! before memory is allocated for it.

use crate::rdb::payload::layout_of;
use crate::rdb::values::hash_template::{REFERRING, Templates};
use crate::rdb::values::{self, Maker};
use engine::limits::{AccessPolicy, Limits};
use engine::search::schema::{Definition, WordLists};
use engine::shard::access;
use engine::value::Value;
use std::borrow::Cow;
use std::io::Read;
use std::ops::Range;

use engine::time::UnixMillis;

pub use super::input::is_empty_or_mark;
use super::input::{Input, is_compressed};
use super::load_fault::LoadFault;
use crate::rdb::crc64::crc64;
use crate::rdb::dragonfly::{self, Translated};
use crate::rdb::format::{ValueType, Version, opcode};
use crate::rdb::payload::seal;
use crate::rdb::reader::Reader;
use crate::rdb::skip::{KEY_METADATA, skip, skip_key_metadata, skip_module};
use crate::rdb::values::module::cells::{self, Splitter};
use crate::rdb::values::module::indexes::{self, Content};
use crate::rdb::values::{array, module, parts, stream_tail};
use crate::rdb::writer::Writer;
use crate::rdb::{Fault, FaultKind};

/// Number of bytes to read at once.
const BLOCK: usize = 1 << 20;
/// Length of the magic string with the version: `REDIS` and four digits, or `VALKEY` and three.
const MAGIC: usize = 9;
/// First bytes of both kinds of files.
const NAMES: [&[u8; 5]; 2] = [b"REDIS", b"VALKE"];
/// First version with a checksum.
const CHECKSUM_SINCE: u16 = 5;
/// Value types of modules.
const MODULES: [u8; 2] = [6, 7];

/// Usage of a key, as a file or RESTORE gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RawUsage {
    /// Seconds since the last access.
    Idle(u64),
    /// Access frequency (LFU counter).
    Frequency(u8),
}

impl RawUsage {
    /// The access bits of a key with this usage. None if the eviction policy counts something else.
    pub(crate) fn access(self, limits: &Limits, now: UnixMillis) -> Option<u32> {
        match (self, limits.access) {
            (RawUsage::Idle(seconds), AccessPolicy::Recency | AccessPolicy::Modification) => {
                Some(access::idle_for(seconds, now))
            }
            (RawUsage::Frequency(count), AccessPolicy::Frequency | AccessPolicy::Adaptive) => {
                Some(access::with_frequency(count, limits, now))
            }
            _ => None,
        }
    }
}

/// The share of a value that a record has; see [`SnapshotReader::split_long_values`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Portion {
    /// All of it.
    Whole,
    /// The first nodes, without their number. For a time series, with all that precedes them, and for an array with its cursor.
    FirstNodes,
    /// Further nodes.
    Nodes,
    /// All that follows the last node.
    End,
}

/// A value whose next part is the next record.
struct Split {
    key: Vec<u8>,
    layout: ValueType,
    rest: Rest,
}

enum Rest {
    /// This many nodes.
    Nodes(u64),
    Cells(Splitter),
}

/// Skips the first part of a value. Returns the rest and the start of the part, or None if the value is short.
fn skip_first_part(
    layout: ValueType,
    reader: &mut Reader<'_>,
) -> Result<Option<(Rest, usize)>, Fault> {
    let before = reader.clone();
    let (nodes, start) = if layout == ValueType::Module {
        if let Some(splitter) = Splitter::begin(reader)? {
            return Ok(Some((Rest::Cells(splitter), reader.offset())));
        }
        *reader = before.clone();
        (parts::skip_to_chunks(reader)?, before.offset())
    } else {
        (reader.number()?, reader.offset())
    };
    if layout == ValueType::Array {
        array::read_cursor(reader)?;
    }
    let left = parts::skip_part(layout, nodes, reader)?;
    Ok((left > 0).then_some((Rest::Nodes(left), start)))
}

/// A key with its encoded value.
#[derive(Debug)]
pub struct RawKey<'a> {
    /// Number of its database.
    pub db: u32,
    /// Expiry of the key.
    pub expiry: Option<UnixMillis>,
    /// Usage of the key.
    pub usage: Option<RawUsage>,
    /// Name of the key.
    pub key: Cow<'a, [u8]>,
    /// Layout of the value.
    pub layout: ValueType,
    /// The encoded value.
    pub value: &'a [u8],
    /// The share of the value that these bytes are.
    pub portion: Portion,
    /// Position of the value in the file.
    pub offset: u64,
}

impl RawKey<'_> {
    /// Writes all that precedes the value in a snapshot. Returns the position of the type.
    pub(super) fn write_head(&self, writer: &mut Writer<'_>) -> usize {
        if let Some(at) = self.expiry {
            writer.raw(&[opcode::EXPIRE_MILLIS]);
            writer.millis(at.0);
        }
        match self.usage {
            Some(RawUsage::Idle(seconds)) => {
                writer.raw(&[opcode::IDLE]);
                writer.number(seconds);
            }
            Some(RawUsage::Frequency(count)) => writer.raw(&[opcode::FREQ, count]),
            None => {}
        }
        let type_at = writer.len();
        writer.raw(&[self.layout.code()]);
        writer.string(&self.key);
        type_at
    }

    /// The value as an argument of RESTORE, if it is from a snapshot of this version.
    pub fn payload(&self, version: Version) -> Vec<u8> {
        seal([&[self.layout.code()], self.value].concat(), version)
    }

    /// Decodes the value for a caller that stores it in no shard. A fault has its position in the file.
    pub fn decode(&self) -> Result<Value, Fault> {
        let value =
            Maker::detached(|maker| values::read(self.layout, &mut Reader::new(self.value), maker));
        value.map_err(|fault| Fault {
            offset: self.offset as usize + fault.offset,
            ..fault
        })
    }
}

/// Information about the file or its writer: a name and a text.
pub type Fact = (Vec<u8>, Vec<u8>);

/// A record of a snapshot.
#[derive(Debug)]
pub enum Record<'a> {
    /// A [`Fact`].
    Aux(Vec<u8>, Vec<u8>),
    /// Source of a function library.
    Function(Vec<u8>),
    /// Definitions of search indexes.
    Indexes(Vec<Definition>),
    /// The dictionaries of FT.DICTADD.
    Dictionaries(WordLists),
    /// A key with its value.
    Key(RawKey<'a>),
    /// Description of a record that has no effect here. Its loss must be reported. After [`SnapshotReader::drop_missing_types`] it
    /// may be a key, whose name and database follow.
    Dropped(String, Option<(Vec<u8>, u32)>),
    /// End of the snapshot.
    End,
}

/// A parsed record. Refers to the buffer by ranges, because the buffer cannot be borrowed meanwhile.
enum Parsed {
    Aux(Vec<u8>, Vec<u8>),
    Function(Vec<u8>),
    Indexes(Vec<Definition>),
    Dictionaries(WordLists),
    /// A record without a result for the caller: an attribute of the following keys, or a hint.
    Skipped,
    Dropped(String),
    DroppedKey(String, Vec<u8>),
    Key(Bytes, ValueType, Bytes, Portion),
    End,
}

enum Bytes {
    At(Range<usize>),
    Unpacked(Vec<u8>),
}

/// Attributes of the next key, which precede it in the file.
#[derive(Clone, Copy, Debug, Default)]
struct Attributes {
    expiry: Option<UnixMillis>,
    usage: Option<RawUsage>,
}

/// Reader of a snapshot.
pub struct SnapshotReader<R: Read> {
    source: Input<R>,
    /// Size of the snapshot in bytes. The largest number if it is compressed.
    size: u64,
    /// Size of the file in bytes.
    file_size: u64,
    /// True after [`Record::End`].
    is_at_end: bool,
    buffer: Vec<u8>,
    /// Position in the buffer up to which records were parsed.
    at: usize,
    /// Number of bytes in the file before the buffer.
    before: u64,
    crc: u64,
    /// Position in the buffer up to which `crc` was computed.
    summed: usize,
    drops_missing_types: bool,
    /// Tells the layouts whose long values are split.
    splits: fn(ValueType) -> bool,
    split: Option<Split>,
    verifies: bool,
    version: Version,
    databases: u32,
    db: u32,
    attributes: Attributes,
    templates: Templates,
    /// The last value that is not a part of the buffer.
    unpacked: Vec<u8>,
}

impl<R: Read> SnapshotReader<R> {
    /// Opens a snapshot of `size` bytes for a server with this number of databases. Errors: not a snapshot, or no
    /// valid version. Later versions are read up to their first unknown type.
    pub fn new(source: R, size: u64, databases: u32, verifies: bool) -> Result<Self, LoadFault> {
        let mut buffer = Vec::new();
        let source = Input::open(source, &mut buffer)?;
        let mut reader = SnapshotReader {
            size: source.compressed_offset().map_or(size, |_| u64::MAX),
            file_size: size,
            is_at_end: false,
            source,
            buffer,
            at: 0,
            before: 0,
            crc: 0,
            summed: 0,
            drops_missing_types: false,
            splits: |_| false,
            split: None,
            verifies,
            version: Version::V10,
            databases,
            db: 0,
            attributes: Attributes::default(),
            templates: Templates::default(),
            unpacked: Vec::new(),
        };
        reader.version = reader.magic()?;
        Ok(reader)
    }

    /// Reports the values of unknown modules and unreadable search indexes as dropped, instead of refusing the file.
    pub fn drop_missing_types(&mut self) {
        self.drops_missing_types = true;
    }

    /// Returns long lists, streams and arrays in several records each, so that they need not fit in memory.
    pub fn split_long_values(&mut self) {
        self.splits = parts::has_nodes;
    }

    /// As [`SnapshotReader::split_long_values`], and for time series, sketches and Bloom filters, too.
    pub fn split_long_values_and_modules(&mut self) {
        self.splits = |layout| layout == ValueType::Module || parts::has_nodes(layout);
    }

    /// Position in the file. A compressed snapshot ends with its file.
    pub fn offset(&self) -> u64 {
        match self.source.compressed_offset() {
            Some(_) if self.is_at_end => self.file_size,
            Some(offset) => offset,
            None => self.parsed(),
        }
    }

    /// Number of bytes parsed so far.
    pub fn parsed(&self) -> u64 {
        self.before + self.at as u64
    }

    /// Version of the format, as stated in the file.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Returns the data after the snapshot: bytes that are already in the buffer, and the source with the rest.
    pub fn into_rest(mut self) -> (Vec<u8>, R) {
        let rest = self.buffer.split_off(self.at);
        (rest, self.source.into_file())
    }

    fn magic(&mut self) -> Result<Version, LoadFault> {
        self.need(MAGIC)?;
        let magic = &self.buffer[..MAGIC];
        let (digits, known) = match (magic.strip_prefix(b"REDIS"), magic.strip_prefix(b"VALKEY")) {
            (Some(digits), _) => (digits, 1..Version::VALKEY.0),
            (_, Some(digits)) => (digits, Version::VALKEY.0..u16::MAX),
            _ => return Err(LoadFault::Signature),
        };
        let text = String::from_utf8_lossy(digits).into_owned();
        let version = text.parse().ok().map(Version);
        let is_known = |version: &Version| known.contains(&version.0);
        let version = version.filter(is_known).ok_or(LoadFault::Version(text))?;
        self.at = MAGIC;
        Ok(version)
    }

    /// Returns the next fact about the file. `None` if another kind of record follows, which is not consumed.
    pub fn next_aux(&mut self) -> Result<Option<Fact>, LoadFault> {
        if self.at == self.buffer.len() {
            self.need(1)?;
        }
        if self.buffer[self.at] != opcode::AUX {
            return Ok(None);
        }
        match self.next_record()? {
            Record::Aux(name, text) => Ok(Some((name, text))),
            _ => Ok(None),
        }
    }

    /// Returns the next record. Must not be called after [`Record::End`].
    pub fn next_record(&mut self) -> Result<Record<'_>, LoadFault> {
        loop {
            let start = self.parsed();
            match self.parse()? {
                Parsed::Skipped => {}
                Parsed::Dropped(what) => return Ok(Record::Dropped(what, None)),
                Parsed::DroppedKey(what, name) => {
                    self.attributes = Attributes::default();
                    return Ok(Record::Dropped(what, Some((name, self.db))));
                }
                Parsed::Aux(name, text) => return Ok(Record::Aux(name, text)),
                Parsed::Function(source) => return Ok(Record::Function(source)),
                Parsed::Indexes(all) => return Ok(Record::Indexes(all)),
                Parsed::Dictionaries(all) => return Ok(Record::Dictionaries(all)),
                Parsed::End => {
                    self.check_end()?;
                    self.source.finish(&self.buffer[self.at..])?;
                    self.is_at_end = true;
                    return Ok(Record::End);
                }
                Parsed::Key(name, layout, value, portion) => {
                    let Attributes { expiry, usage } = match self.split {
                        Some(_) => self.attributes,
                        None => std::mem::take(&mut self.attributes),
                    };
                    let (offset, value) = match value {
                        Bytes::At(at) => (self.before + at.start as u64, &self.buffer[at]),
                        Bytes::Unpacked(value) => {
                            self.unpacked = value;
                            (start, &self.unpacked[..])
                        }
                    };
                    return Ok(Record::Key(RawKey {
                        db: self.db,
                        expiry,
                        usage,
                        key: match name {
                            Bytes::At(at) => Cow::Borrowed(&self.buffer[at]),
                            Bytes::Unpacked(name) => Cow::Owned(name),
                        },
                        layout,
                        offset,
                        value,
                        portion,
                    }));
                }
            }
        }
    }

    /// Parses one record, and reads more of the file as needed.
    fn parse(&mut self) -> Result<Parsed, LoadFault> {
        loop {
            let mut reader = Reader::new(&self.buffer[self.at..]);
            let mut context = RecordContext {
                start: self.at,
                databases: self.databases,
                version: self.version,
                bytes: &self.buffer[self.at..],
                templates: &mut self.templates,
                splits: self.splits,
                split: &mut self.split,
                drops_missing_types: self.drops_missing_types,
                db: self.db,
                attributes: self.attributes,
            };
            match context.record(&mut reader) {
                Ok(parsed) => {
                    self.at += reader.offset();
                    (self.db, self.attributes) = (context.db, context.attributes);
                    return Ok(parsed);
                }
                Err(LoadFault::Broken(Fault {
                    kind: FaultKind::Truncated,
                    ..
                })) => {
                    let wanted = reader.wanted();
                    self.need(wanted)?;
                }
                Err(LoadFault::Broken(fault)) => {
                    let offset = self.parsed() as usize + fault.offset;
                    return Err(Fault { offset, ..fault }.into());
                }
                Err(fault) => return Err(fault),
            }
        }
    }

    /// Reads until the buffer contains `count` unparsed bytes.
    fn need(&mut self, count: usize) -> Result<(), LoadFault> {
        let left = self.size.saturating_sub(self.parsed());
        if count as u64 > left {
            let (kind, offset) = (FaultKind::Truncated, self.size as usize);
            return Err(Fault { kind, offset }.into());
        }
        self.forget();
        // An incomplete record is parsed again after each read, so reads grow with the buffer to keep the total cost linear.
        let growth = (BLOCK / 2).max(self.buffer.len() / 2);
        let target = count.max(BLOCK).max(self.buffer.len() + growth);
        let more = target.saturating_sub(self.buffer.len()) as u64;
        let read = (&mut self.source)
            .take(more)
            .read_to_end(&mut self.buffer)?;
        if read == 0 || self.buffer.len() < count {
            let (kind, offset) = (
                FaultKind::Truncated,
                self.before as usize + self.buffer.len(),
            );
            return Err(Fault { kind, offset }.into());
        }
        Ok(())
    }

    /// Removes parsed bytes from the buffer.
    fn forget(&mut self) {
        self.sum();
        self.buffer.drain(..self.at);
        self.before += self.at as u64;
        (self.at, self.summed) = (0, 0);
    }

    fn sum(&mut self) {
        debug_assert!(
            self.summed <= self.at && self.at <= self.buffer.len(),
            "only parsed bytes are summed"
        );
        if self.verifies {
            self.crc = crc64(self.crc, &self.buffer[self.summed..self.at]);
        }
        self.summed = self.at;
    }

    fn check_end(&mut self) -> Result<(), LoadFault> {
        if self.version.0 < CHECKSUM_SINCE {
            return Ok(());
        }
        self.sum();
        if self.buffer.len() < self.at + 8 {
            self.need(8)?;
        }
        let expected = Reader::new(&self.buffer[self.at..]).array()?;
        self.at += 8;
        match u64::from_le_bytes(expected) {
            // 0 means that the writer computed no checksum.
            0 => Ok(()),
            expected if !self.verifies || expected == self.crc => Ok(()),
            expected => Err(LoadFault::Checksum(expected, self.crc)),
        }
    }
}

/// True if a file with this beginning is a snapshot, or a log that begins with one.
pub fn is_snapshot(start: &[u8]) -> bool {
    is_compressed(start) || NAMES.iter().any(|name| start.starts_with(*name))
}

/// State that a record needs and changes while it is parsed.
struct RecordContext<'a> {
    /// Start of the record in the buffer.
    start: usize,
    databases: u32,
    version: Version,
    /// The buffer from the start of the record on.
    bytes: &'a [u8],
    templates: &'a mut Templates,
    splits: fn(ValueType) -> bool,
    split: &'a mut Option<Split>,
    drops_missing_types: bool,
    db: u32,
    attributes: Attributes,
}

impl RecordContext<'_> {
    fn record(&mut self, reader: &mut Reader<'_>) -> Result<Parsed, LoadFault> {
        if let Some(part) = self.next_part(reader)? {
            return Ok(part);
        }
        match reader.byte()? {
            opcode::EOF => return Ok(Parsed::End),
            opcode::AUX => {
                let name = reader.string()?.into_owned();
                return Ok(Parsed::Aux(name, reader.string()?.into_owned()));
            }
            opcode::FUNCTION => return Ok(Parsed::Function(reader.string()?.into_owned())),
            opcode::SELECT_DB => {
                let db = u32::try_from(reader.number()?).unwrap_or(u32::MAX);
                if db >= self.databases {
                    return Err(LoadFault::Databases(self.databases));
                }
                self.db = db;
            }
            opcode::RESIZE_DB => (0..2).try_for_each(|_| reader.number().map(drop))?,
            opcode::SLOT_INFO => (0..3).try_for_each(|_| reader.number().map(drop))?,
            opcode::EXPIRE_MILLIS => self.attributes.expiry = Some(UnixMillis(reader.millis()?)),
            opcode::EXPIRE_SECONDS => {
                let seconds = i64::from(i32::from_le_bytes(reader.array()?));
                self.attributes.expiry = Some(UnixMillis(seconds * 1000));
            }
            opcode::IDLE => self.attributes.usage = Some(RawUsage::Idle(reader.number()?)),
            opcode::RAM_RECENCY => reader.number().map(drop)?,
            opcode::FREQ => self.attributes.usage = Some(RawUsage::Frequency(reader.byte()?)),
            opcode::MODULE_AUX => return self.module_record(reader),
            opcode::SLOT_IMPORT if self.version.is_valkey() => {
                reader.skip_string()?;
                (0..reader.number()?.saturating_mul(2))
                    .try_for_each(|_| reader.number().map(drop))?;
                return Ok(Parsed::Dropped(
                    "the state of a running import of slots".to_owned(),
                ));
            }
            opcode::KEY_METADATA if self.version.has_key_metadata() => {
                skip_key_metadata(reader)?;
                return Ok(Parsed::Dropped(KEY_METADATA.to_owned()));
            }
            opcode::HASH_TEMPLATE if !self.version.is_valkey() => {
                self.templates.define(self.bytes, reader)?
            }
            opcode::NO_EVICTION if !self.version.is_valkey() => {
                return Ok(Parsed::Dropped(
                    "the protection of single keys against eviction".to_owned(),
                ));
            }
            code => return self.vendor_record(code, reader),
        }
        Ok(Parsed::Skipped)
    }

    /// Parses the data of a module that belongs to no key.
    fn module_record(&self, reader: &mut Reader<'_>) -> Result<Parsed, LoadFault> {
        let id = reader.number()?;
        let fields = reader.clone();
        skip_module(reader)?;
        Ok(match indexes::read(id, fields) {
            Ok(Content::Indexes(all)) => Parsed::Indexes(all),
            Ok(Content::Dictionaries(all)) => Parsed::Dictionaries(all),
            Ok(Content::Foreign(name)) => {
                Parsed::Dropped(format!("settings or indexes of the module type '{name}'"))
            }
            Err(why) if self.drops_missing_types => {
                Parsed::Dropped(format!("search indexes that can't be read ({})", why.0))
            }
            Err(why) => return Err(LoadFault::Indexes(why.0)),
        })
    }

    /// Parses a key, or a record whose number has different meanings for different servers.
    fn vendor_record(&mut self, code: u8, reader: &mut Reader<'_>) -> Result<Parsed, LoadFault> {
        match code {
            dragonfly::KEY_MASK if self.version == dragonfly::VERSION => {
                dragonfly::skip_mask(reader)?;
                Ok(Parsed::Dropped(
                    "Dragonfly's STICK marks and memcached flags".to_owned(),
                ))
            }
            _ if dragonfly::is_type(code, self.version) => {
                let name = reader.string()?.into_owned();
                match dragonfly::translate(code, reader)? {
                    Translated::Value { layout, bytes } => Ok(Parsed::Key(
                        Bytes::Unpacked(name),
                        layout,
                        Bytes::Unpacked(bytes),
                        Portion::Whole,
                    )),
                    Translated::Lacking(what) if self.drops_missing_types => {
                        Ok(Parsed::DroppedKey(what.to_owned(), name))
                    }
                    Translated::Lacking(what) => Err(LoadFault::Module(what.to_owned())),
                }
            }
            _ if REFERRING.contains(&code) && !self.version.is_valkey() => {
                let name = Bytes::Unpacked(reader.string()?.into_owned());
                let (layout, value) = self.templates.resolve(code, self.bytes, reader)?;
                Ok(Parsed::Key(
                    name,
                    layout,
                    Bytes::Unpacked(value),
                    Portion::Whole,
                ))
            }
            code => self.key(code, reader),
        }
    }

    /// Parses the next part of a split value, if there is one. An error changes nothing.
    fn next_part(&mut self, reader: &mut Reader<'_>) -> Result<Option<Parsed>, Fault> {
        let Some(split) = self.split else {
            return Ok(None);
        };
        let (name, layout) = (Bytes::Unpacked(split.key.clone()), split.layout);
        let read = |reader: &Reader<'_>| Bytes::At(self.start..self.start + reader.offset());
        let (value, portion) = match &mut split.rest {
            Rest::Nodes(0) => {
                parts::skip_end(layout, reader)?;
                (read(reader), Portion::End)
            }
            Rest::Nodes(left) => {
                *left = parts::skip_part(layout, *left, reader)?;
                (read(reader), Portion::Nodes)
            }
            Rest::Cells(splitter) => match splitter.step(reader)? {
                cells::Split::Cells(bytes) => (Bytes::Unpacked(bytes), Portion::Nodes),
                cells::Split::Outline(bytes) => (Bytes::Unpacked(bytes), Portion::End),
            },
        };
        if portion == Portion::End {
            *self.split = None;
        }
        Ok(Some(Parsed::Key(name, layout, value, portion)))
    }

    /// Parses a key with the first part of its value, unless that has all nodes.
    fn first_part(
        &mut self,
        layout: ValueType,
        reader: &mut Reader<'_>,
    ) -> Result<Option<Parsed>, Fault> {
        let before = reader.clone();
        let key = reader.string()?;
        let Some((rest, start)) = skip_first_part(layout, reader)? else {
            *reader = before;
            return Ok(None);
        };
        *self.split = Some(Split {
            key: key.to_vec(),
            layout,
            rest,
        });
        let value = Bytes::At(self.start + start..self.start + reader.offset());
        Ok(Some(Parsed::Key(
            Bytes::Unpacked(key.into_owned()),
            layout,
            value,
            Portion::FirstNodes,
        )))
    }

    fn key(&mut self, code: u8, reader: &mut Reader<'_>) -> Result<Parsed, LoadFault> {
        let fault = Fault {
            kind: FaultKind::ValueType(code),
            offset: 0,
        };
        if MODULES.contains(&code) {
            let start = reader.clone();
            let (name, id) = (reader.string()?, reader.number()?);
            if self.drops_missing_types
                && code == ValueType::Module.code()
                && module::built_in(id).is_none()
            {
                skip_module(reader)?;
                return Ok(Parsed::DroppedKey(
                    format!(
                        "values of the type {}, which Darter lacks",
                        module::name(id)
                    ),
                    name.into_owned(),
                ));
            }
            if code != ValueType::Module.code() || module::built_in(id).is_none() {
                return Err(LoadFault::Module(module::name(id)));
            }
            *reader = start;
        }
        let layout = layout_of(code, Some(self.version)).ok_or(fault)?;
        if (self.splits)(layout)
            && let Some(part) = self.first_part(layout, reader)?
        {
            return Ok(part);
        }
        let name = match reader.string()? {
            Cow::Borrowed(name) => {
                let end = self.start + reader.offset();
                Bytes::At(end - name.len()..end)
            }
            Cow::Owned(name) => Bytes::Unpacked(name),
        };
        let start = self.start + reader.offset();
        skip(layout, reader)?;
        stream_tail::skip_appendices(layout, reader)?;
        Ok(Parsed::Key(
            name,
            layout,
            Bytes::At(start..self.start + reader.offset()),
            Portion::Whole,
        ))
    }
}

#[cfg(test)]
mod tests;
