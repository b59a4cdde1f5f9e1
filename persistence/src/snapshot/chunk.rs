//! Encodes the entries of one database of a shard as chunks of a snapshot. A long value gets chunks of its own and is encoded
//! piece by piece, in between other entries, on whichever core has it.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use engine::keyspace::HashSeed;
use engine::keyspace::entry::{Entry, EntryMut};
use engine::keyspace::long_entries::LongSink;
use engine::keyspace::walk::Head;
use engine::keyspace::walk::Sink;
use engine::packed::listpack::Backlens;
use engine::shard::access;
use engine::time::UnixMillis;
use engine::value::piece::Piece;

use super::shared_names::{self, NamesWriter};
use crate::rdb::format::{ValueType, Version, opcode};
use crate::rdb::reader::Reader;
use crate::rdb::values;
use crate::rdb::values::pieces::{Pieces, is_long, stream_without_entries};
use crate::rdb::writer::{Postponed, Writer};
use crate::tier::Stored;

/// Size at which a chunk is sent, in bytes.
const FULL: usize = 128 << 10;
/// Additional capacity for the entry that exceeds this size.
const SLACK: usize = 16 << 10;
/// Initial capacity of a chunk's buffer.
pub const ROOM: usize = FULL + SLACK;
/// Unwritten bytes of a long entry from which it has no room for further pieces.
const MAX_UNWRITTEN: usize = 1 << 20;

/// Usage data to store with each key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// No usage data.
    None,
    /// Idle time, measured at the given time.
    Idle(UnixMillis),
    /// Access frequency.
    Frequency,
}

/// Options of the encoding.
#[derive(Clone, Copy, Debug)]
pub struct Encoding {
    /// Version of the format.
    pub version: Version,
    /// True if long strings are compressed.
    pub compresses: bool,
    /// True if the longest of them are left to the receiver of the chunks, as clients wait for the core.
    pub postpones: bool,
    /// Usage data to store with each key.
    pub usage: Usage,
    /// Form of the ambiguous elements of streams.
    pub backlens: Backlens,
}

/// Origin of a chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Source {
    /// Shard that had the entries at the cut.
    pub shard: u16,
    /// Number of the [`ChunkMaker`], unique within a snapshot.
    pub number: u32,
    /// Number of a long entry among those of that maker, from 1 on.
    pub long_entry: u64,
}

/// Relation of a chunk to a long entry that is split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Contains only complete entries.
    Whole,
    /// Contains the beginning of a long entry.
    First,
    /// Continues the long entry of the same source.
    Middle,
    /// Contains the end of the long entry.
    Last,
}

/// A part of a snapshot.
#[derive(Debug)]
pub struct Chunk {
    /// Encoded entries, preceded by the selection of their database unless the chunk continues a long entry.
    pub bytes: Vec<u8>,
    /// The strings in `bytes` that the receiver should compress.
    pub postponed: Postponed,
    /// Number of keys. A long entry counts in its last chunk.
    pub keys: u64,
    /// Origin of the chunk.
    pub source: Source,
    /// Relation to a long entry.
    pub part: Part,
    /// Set for a piece of a long entry.
    pub unwritten: Option<Unwritten>,
}

/// Counts a chunk among the unwritten bytes of its long entry, until it is dropped.
#[derive(Debug)]
pub struct Unwritten {
    total: Arc<AtomicUsize>,
    bytes: usize,
}

impl Unwritten {
    fn new(total: &Arc<AtomicUsize>, bytes: usize) -> Unwritten {
        total.fetch_add(bytes, Relaxed);
        let total = total.clone();
        Unwritten { total, bytes }
    }
}

impl Drop for Unwritten {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Relaxed);
    }
}

/// Receiver of the chunks. Dropped after the last one.
pub trait Outlet: Send + 'static {
    /// Returns a further outlet to the same receiver, for one long entry. It may change its thread.
    fn for_long_entry(&self) -> Self;

    /// Returns an empty buffer for the next chunk, for example that of a chunk that was already written.
    fn buffer(&mut self) -> Vec<u8> {
        Vec::new()
    }

    /// False for keys that the snapshot leaves out.
    fn wants(&self, _key: &[u8]) -> bool {
        true
    }

    /// True if the chunks become [commands](super::commands). These have no use for [`shared_names`], and need a stream's groups before
    /// its entries. A long stream is then preceded by AUX and one string, which is not valid RDB.
    fn makes_commands(&self) -> bool {
        false
    }

    /// False while no further long entry should begin, as the receiver is behind or has many unfinished ones.
    fn may_begin(&self) -> bool {
        true
    }

    /// Called when the long entry of this outlet begins.
    fn note_begin(&mut self) {}

    /// Receives a chunk.
    fn take(&mut self, chunk: Chunk);

    /// Called after each encoded entry.
    fn note_key(&mut self);

    /// Sets the capacity of an unsent buffer that is not from [`Outlet::buffer`].
    fn note_own_buffer(&mut self, _capacity: usize) {}

    /// Bytes from which such a buffer is sent although it is not full.
    fn max_unsent(&self) -> usize {
        FULL
    }

    /// Called after the last chunk. If the outlet is dropped without this call, the snapshot was aborted.
    fn end(&mut self);

    /// Called in its place if a value could not be read.
    fn fail(&mut self) {}
}

/// The content of a chunk that was not sent yet.
#[derive(Default)]
struct Draft {
    bytes: Vec<u8>,
    postponed: Postponed,
}

impl From<Vec<u8>> for Draft {
    fn from(bytes: Vec<u8>) -> Self {
        let postponed = Postponed::default();
        Draft { bytes, postponed }
    }
}

impl Draft {
    /// An empty draft in one of the outlet's buffers.
    fn in_buffer_of(outlet: &mut impl Outlet) -> Draft {
        let mut bytes = outlet.buffer();
        bytes.reserve(ROOM);
        bytes.into()
    }

    /// Adds the selection of a database.
    fn selecting(mut self, db: u32, version: Version) -> Draft {
        let mut writer = Writer::new(&mut self.bytes, version, false);
        writer.raw(&[opcode::SELECT_DB]);
        writer.number(db.into());
        self
    }

    fn into_chunk(self, keys: u64, source: Source, part: Part) -> Chunk {
        Chunk {
            bytes: self.bytes,
            postponed: self.postponed,
            keys,
            source,
            part,
            unwritten: None,
        }
    }
}

/// Encoder for the entries of a database.
pub struct ChunkMaker<O: Outlet> {
    db: u32,
    encoding: Encoding,
    source: Source,
    /// Complete entries that were not sent yet, and their number.
    draft: Draft,
    keys: u64,
    /// Offset of the first entry in `draft`.
    first_entry: usize,
    names: NamesWriter,
    /// Number of long entries so far.
    long_entries: u64,
    /// True after a cold node could not be read. No further chunk is sent.
    has_failed: bool,
    /// True until a chunk has been [`FULL`]. Until then, the buffer grows with its entries: each database of each shard has one,
    /// and most may get only a few.
    has_own_buffer: bool,
    outlet: O,
}

impl<O: Outlet> ChunkMaker<O> {
    /// Creates an encoder for the entries of database `db`.
    pub fn new(db: u32, source: Source, encoding: Encoding, outlet: O) -> Self {
        ChunkMaker {
            db,
            encoding,
            source,
            draft: Draft::default(),
            keys: 0,
            first_entry: 0,
            names: NamesWriter::default(),
            long_entries: 0,
            has_failed: false,
            has_own_buffer: true,
            outlet,
        }
    }

    /// Returns a buffer that begins with the selection of the database.
    fn begin(&mut self) -> Draft {
        Draft::in_buffer_of(&mut self.outlet).selecting(self.db, self.encoding.version)
    }

    fn begin_entry(&mut self) {
        if self.keys == 0 {
            self.draft = if self.has_own_buffer {
                Draft::default().selecting(self.db, self.encoding.version)
            } else {
                self.begin()
            };
            self.first_entry = self.draft.bytes.len();
        }
    }

    fn end_entry(&mut self) {
        self.keys += 1;
        self.outlet.note_key();
        let len = self.draft.bytes.len() + self.names.len();
        if len >= FULL || self.has_own_buffer && len >= self.outlet.max_unsent() {
            self.flush();
        } else if self.has_own_buffer {
            self.outlet.note_own_buffer(self.draft.bytes.capacity());
        }
    }

    fn flush(&mut self) {
        if self.has_own_buffer {
            self.has_own_buffer = self.draft.bytes.len() + self.names.len() < FULL;
            // From now on it takes the place of one of the outlet's buffers.
            self.outlet.note_own_buffer(0);
            drop(self.outlet.buffer());
        }
        self.insert_shared_names();
        let (draft, keys) = (
            std::mem::take(&mut self.draft),
            std::mem::take(&mut self.keys),
        );
        self.send(draft, keys, Part::Whole);
    }

    /// Puts the field of [`shared_names`] before the entries of the draft, if these have any.
    fn insert_shared_names(&mut self) {
        let Some(value) = self.names.take(self.source) else {
            return;
        };
        let mut field = vec![opcode::AUX];
        let mut writer = Writer::new(&mut field, self.encoding.version, self.encoding.compresses);
        writer.string(shared_names::AUX_FIELD.as_bytes());
        writer.string(&value);
        self.draft.postponed.shift(field.len());
        let place = self.first_entry..self.first_entry;
        self.draft.bytes.splice(place, field);
    }

    fn send(&mut self, draft: Draft, keys: u64, part: Part) {
        if !self.has_failed {
            self.outlet.take(draft.into_chunk(keys, self.source, part));
        }
    }
}

impl Encoding {
    fn writer(self, draft: &mut Draft) -> Writer<'_> {
        Writer::new(&mut draft.bytes, self.version, self.compresses)
            .with_backlens(self.backlens)
            .postponing(self.postpones.then_some(&mut draft.postponed))
    }

    /// Encodes a complete entry.
    fn write(self, entry: Entry<'_>, draft: &mut Draft) {
        let mut writer = self.writer(draft);
        let layout = values::layout(entry.value(), self.version);
        write_head(entry.into(), layout, self.usage, &mut writer);
        values::write(entry.value(), &mut writer);
    }

    /// Encodes an entry with a cold value, which is decoded only if the version needs another layout.
    fn write_cold(self, head: Head<'_>, stored: &Stored<'_>, draft: &mut Draft) -> Option<()> {
        let mut writer = self.writer(draft);
        if !stored.suits(self.version, self.backlens) {
            let value = stored.value(HashSeed(0))?;
            write_head(
                head,
                values::layout(value.as_ref(), self.version),
                self.usage,
                &mut writer,
            );
            values::write(value.as_ref(), &mut writer);
            return Some(());
        }
        write_head(head, stored.layout, self.usage, &mut writer);
        match stored.is_one_string() {
            true => writer.string(&Reader::new(stored.bytes).string().ok()?),
            false => writer.raw(stored.bytes),
        }
        Some(())
    }

    /// Writes everything that precedes the elements of a long entry.
    fn begin_pieces(self, head: Head<'_>, entry: Entry<'_>, draft: &mut Draft) -> Pieces {
        let mut writer = self.writer(draft);
        let layout = Pieces::layout(entry, self.version);
        write_head(head, layout, self.usage, &mut writer);
        Pieces::begin(entry, &mut writer)
    }

    /// Writes the next piece of a long entry. Returns true if more follow, and `None` if a cold node could not be read.
    fn write_piece(
        self,
        pieces: &mut Pieces,
        mut entry: EntryMut<'_>,
        draft: &mut Draft,
    ) -> Option<bool> {
        let written = pieces.write_next(entry.reborrow(), &mut self.writer(draft));
        written.inspect_err(|_| entry.end_past_read()).ok()
    }
}

impl<O: Outlet> Sink for ChunkMaker<O> {
    fn entry(&mut self, mut entry: EntryMut<'_>) {
        if !self.outlet.wants(entry.key()) {
            return self.outlet.note_key();
        }
        self.begin_entry();
        if !self.outlet.makes_commands() {
            self.names.note(self.keys, entry.entry());
        }
        if entry.entry().may_have_pieces() {
            entry.begin_past_read();
        }
        if entry.entry().past_read_left().is_some() {
            let (encoding, draft) = (self.encoding, &mut self.draft);
            let mut pieces = encoding.begin_pieces(entry.entry().into(), entry.entry(), draft);
            let mut has_more = Some(true);
            while has_more == Some(true) {
                has_more = encoding.write_piece(&mut pieces, entry.reborrow(), draft);
            }
            if has_more.is_none() {
                self.has_failed = true;
                self.outlet.fail();
            }
        } else {
            self.encoding.write(entry.entry(), &mut self.draft);
        }
        self.end_entry();
    }

    fn cold(&mut self, head: Head<'_>, bytes: Cow<'_, [u8]>) -> bool {
        if !self.outlet.wants(head.key) {
            self.outlet.note_key();
            return true;
        }
        let Some(stored) = Stored::parse(&bytes) else {
            return false;
        };
        if stored.bytes.len() >= FULL && stored.suits(self.encoding.version, self.encoding.backlens)
        {
            let (mut first, len) = (self.begin(), stored.bytes.len());
            write_head(
                head,
                stored.layout,
                self.encoding.usage,
                &mut self.encoding.writer(&mut first),
            );
            self.send(first, 0, Part::First);
            // The value takes the place of a buffer, so it is not copied.
            drop(self.outlet.buffer());
            let mut value = bytes.into_owned();
            value.truncate(len);
            self.send(value.into(), 1, Part::Last);
            self.outlet.note_key();
            return true;
        }
        self.begin_entry();
        self.encoding
            .write_cold(head, &stored, &mut self.draft)
            .map(|()| self.end_entry())
            .is_some()
    }

    fn fail(mut self: Box<Self>) {
        self.outlet.fail();
    }

    fn is_long(&self, entry: Entry<'_>) -> bool {
        is_long(entry) && self.outlet.wants(entry.key())
    }

    fn begin_long(&mut self, head: Head<'_>) -> Box<dyn LongSink> {
        self.long_entries += 1;
        Box::new(LongMaker {
            db: self.db,
            key: head.key.into(),
            expiry: head.expiry,
            access: head.access,
            encoding: self.encoding,
            source: Source {
                long_entry: self.long_entries,
                ..self.source
            },
            open: None,
            has_sent: false,
            unwritten_bytes: Arc::default(),
            outlet: self.outlet.for_long_entry(),
        })
    }

    fn end(mut self: Box<Self>) {
        if self.keys > 0 {
            self.flush();
        }
        if !self.has_failed {
            self.outlet.end();
        }
    }
}

/// Encoder for one long entry, with its database, key, expiry and access clock at the cut.
struct LongMaker<O: Outlet> {
    db: u32,
    key: Box<[u8]>,
    expiry: Option<UnixMillis>,
    access: u32,
    encoding: Encoding,
    source: Source,
    /// Set between the first piece and the last.
    open: Option<Open>,
    /// True after the first chunk.
    has_sent: bool,
    unwritten_bytes: Arc<AtomicUsize>,
    outlet: O,
}

/// The progress within a long entry.
struct Open {
    pieces: Pieces,
    draft: Draft,
}

impl<O: Outlet> LongMaker<O> {
    /// Writes everything that precedes the elements.
    fn open(&mut self, entry: Entry<'_>) -> Open {
        self.outlet.note_begin();
        let version = self.encoding.version;
        let mut draft = Draft::in_buffer_of(&mut self.outlet).selecting(self.db, version);
        if self.outlet.makes_commands()
            && let Some(empty) = stream_without_entries(entry, version)
        {
            draft.bytes.push(opcode::AUX);
            self.encoding.writer(&mut draft).string(&empty);
        }
        let head = Head {
            key: &self.key,
            expiry: self.expiry,
            access: self.access,
        };
        let pieces = self.encoding.begin_pieces(head, entry, &mut draft);
        Open { pieces, draft }
    }

    fn send(&mut self, draft: Draft, is_last: bool) {
        let part = match (std::mem::replace(&mut self.has_sent, true), is_last) {
            (false, true) => Part::Whole,
            (false, false) => Part::First,
            (true, false) => Part::Middle,
            (true, true) => Part::Last,
        };
        let mut chunk = draft.into_chunk(is_last.into(), self.source, part);
        chunk.unwritten = Some(Unwritten::new(&self.unwritten_bytes, chunk.bytes.len()));
        self.outlet.take(chunk);
    }
}

impl<O: Outlet> LongSink for LongMaker<O> {
    fn piece(&mut self, entry: EntryMut<'_>) -> bool {
        let open = self.open.take();
        let mut open = open.unwrap_or_else(|| self.open(entry.entry()));
        let Open { pieces, draft } = &mut open;
        match self.encoding.write_piece(pieces, entry, draft) {
            Some(true) => {
                if draft.bytes.len() >= FULL {
                    let full = std::mem::replace(draft, Draft::in_buffer_of(&mut self.outlet));
                    self.send(full, false);
                }
                self.open = Some(open);
            }
            Some(false) => {
                self.send(open.draft, true);
                self.outlet.note_key();
                self.outlet.end();
            }
            None => self.outlet.fail(),
        }
        self.open.is_some()
    }

    fn has_room(&self) -> bool {
        match self.open {
            Some(_) => self.unwritten_bytes.load(Relaxed) < MAX_UNWRITTEN,
            None => self.outlet.may_begin(),
        }
    }

    fn upcoming(&self) -> Vec<Arc<Piece>> {
        let open = self.open.iter();
        open.flat_map(|open| open.pieces.upcoming())
            .cloned()
            .collect()
    }
}

/// Writes the expiry, usage, type and key, which precede a value.
fn write_head(head: Head<'_>, layout: ValueType, usage: Usage, writer: &mut Writer<'_>) {
    if let Some(expiry) = head.expiry {
        writer.raw(&[opcode::EXPIRE_MILLIS]);
        writer.millis(expiry.0);
    }
    match usage {
        Usage::None => {}
        Usage::Idle(now) => {
            writer.raw(&[opcode::IDLE]);
            writer.number(access::idle_millis(head.access, now) / 1000);
        }
        Usage::Frequency => writer.raw(&[opcode::FREQ, head.access as u8]),
    }
    writer.raw(&[layout.code()]);
    writer.string(head.key);
}
