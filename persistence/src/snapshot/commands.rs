//! Turns the chunks of a snapshot into commands that create their keys on a running server.
//!
//! A short value becomes one RESTORE. A long one becomes many short commands, so that neither that server nor its replicas stall.
//! Only the types of modules, such as JSON documents, are always restored at once.

use std::collections::HashMap;

use engine::packed::listpack::{Listpack, has_room_for_ambiguous};

use super::chunk::{Chunk, Part, Source};
use crate::rdb::format::{ValueType, Version, opcode};
use crate::rdb::reader::Reader;
use crate::rdb::skip::skip;
use crate::rdb::values::array::{StoredElement, read_cursor};
use crate::rdb::values::stream::read_node;
use crate::rdb::values::stream_tail::skip_appendices;
use crate::rdb::{Fault, FaultKind, payload};

/// Encoded size in bytes from which on a value is split.
const LONG: usize = 256 << 10;
/// Size in bytes at which a command for a part of a value is complete.
const PIECE: usize = 16 << 10;

/// Receiver of the commands. It may block.
pub trait Commands {
    /// False for keys that are left out.
    fn wants(&self, key: &[u8]) -> bool;
    /// Receives a command.
    fn put(&mut self, words: &[&[u8]]);
}

/// Converter for the chunks of one snapshot of database 0, in the order in which each shard has made them.
#[derive(Default)]
pub struct CommandMaker {
    /// The incomplete value of each source.
    open: HashMap<Source, LongValue>,
}

impl CommandMaker {
    /// Converts a chunk.
    ///
    /// # Errors
    /// It is malformed.
    pub fn take(&mut self, chunk: &Chunk, out: &mut impl Commands) -> Result<(), Fault> {
        let mut reader = Reader::new(&chunk.bytes);
        let mut value = match chunk.part {
            // A stream can only be skipped if a byte follows it.
            Part::Whole => return whole_entries(&[&chunk.bytes[..], &[opcode::EOF]].concat(), out),
            Part::First => LongValue::new(Head::read(&mut reader)?),
            Part::Middle | Part::Last => self
                .open
                .remove(&chunk.source)
                .ok_or(reader.fault(FaultKind::Truncated))?,
        };
        value.take(
            &chunk.bytes[reader.offset()..],
            chunk.part == Part::Last,
            out,
        )?;
        if chunk.part != Part::Last {
            self.open.insert(chunk.source, value);
        }
        Ok(())
    }
}

fn whole_entries(bytes: &[u8], out: &mut impl Commands) -> Result<(), Fault> {
    let mut reader = Reader::new(bytes);
    while reader.left() > 1 {
        let (head, start) = (Head::read(&mut reader)?, reader.offset());
        skip(head.layout, &mut reader)?;
        skip_appendices(head.layout, &mut reader)?;
        let value = &bytes[start..reader.offset()];
        // No payload of an ambiguous stream suits all servers, but XADD does.
        let may_be_ambiguous = head.layout.is_stream() && has_room_for_ambiguous(value.len());
        match value {
            _ if !out.wants(&head.key) => {}
            value if value.len() < LONG && !may_be_ambiguous => head.restore(value.to_vec(), out),
            value => LongValue::new(head).take(value, true, out)?,
        }
    }
    Ok(())
}

/// The part of an entry that precedes its value.
struct Head {
    key: Vec<u8>,
    layout: ValueType,
    expiry: Option<String>,
    /// An option of RESTORE with its value.
    usage: Option<(&'static [u8], String)>,
    /// A long stream without its entries, see [`super::chunk::Outlet::makes_commands`].
    empty_stream: Option<Vec<u8>>,
}

impl Head {
    fn read(reader: &mut Reader<'_>) -> Result<Head, Fault> {
        let (mut expiry, mut usage, mut empty_stream) = (None, None, None);
        loop {
            match reader.byte()? {
                opcode::SELECT_DB => _ = reader.number()?,
                opcode::AUX => empty_stream = Some(reader.string()?.into_owned()),
                opcode::EXPIRE_MILLIS => expiry = Some(reader.millis()?.max(1).to_string()),
                opcode::IDLE => usage = Some((&b"IDLETIME"[..], reader.number()?.to_string())),
                opcode::FREQ => usage = Some((&b"FREQ"[..], reader.byte()?.to_string())),
                code => {
                    let layout = ValueType::from_code(code)
                        .ok_or(reader.fault(FaultKind::ValueType(code)))?;
                    return Ok(Head {
                        key: reader.string()?.into_owned(),
                        layout,
                        expiry,
                        usage,
                        empty_stream,
                    });
                }
            }
        }
    }

    fn expire(&self, out: &mut impl Commands) {
        if let Some(expiry) = &self.expiry {
            out.put(&[b"PEXPIREAT", &self.key, expiry.as_bytes()]);
        }
    }

    /// The payload takes over the buffer, as the value may be very large.
    fn restore(&self, mut value: Vec<u8>, out: &mut impl Commands) {
        let code = self.layout.code();
        value.reserve_exact(1 + payload::FOOTER);
        value.insert(0, code);
        // RESTORE logs a payload of a newer version in a form that all servers read.
        let is_newer = code > ValueType::StreamListpacks2.code();
        let payload = payload::seal(value, if is_newer { Version::V14 } else { Version::V10 });
        let expiry = self.expiry.as_deref().unwrap_or("0").as_bytes();
        match &self.usage {
            None => out.put(&[b"RESTORE", &self.key, expiry, &payload, b"ABSTTL"]),
            Some((option, usage)) => out.put(&[
                b"RESTORE",
                &self.key,
                expiry,
                &payload,
                b"ABSTTL",
                option,
                usage.as_bytes(),
            ]),
        }
    }
}

/// A value that arrives in parts, which may end anywhere.
struct LongValue {
    head: Head,
    /// Bytes that are not converted yet.
    rest: Vec<u8>,
    /// None until the number of elements is read. Then the time to which the expiries of fields are relative.
    least: Option<i64>,
    /// Arguments of the next command, and their size.
    words: Vec<Vec<u8>>,
    size: usize,
    /// Fields among them that expire.
    expiring: Vec<(Vec<u8>, i64)>,
    /// Number of a stream's nodes that are not converted. None until the stream is created.
    nodes_left: Option<u64>,
    /// The cursor of an array, or 0.
    cursor: u64,
}

impl LongValue {
    fn new(head: Head) -> Self {
        LongValue {
            head,
            rest: Vec::new(),
            least: None,
            words: Vec::new(),
            size: 0,
            expiring: Vec::new(),
            nodes_left: None,
            cursor: 0,
        }
    }

    /// The command that adds elements. None if the value is needed as a whole.
    fn command(&self) -> Option<&'static [u8]> {
        let is_plain = || self.least.is_some() || Reader::new(&self.rest).number().is_ok();
        match self.head.layout {
            ValueType::String if is_plain() => Some(b"APPEND"),
            ValueType::Hash | ValueType::HashMetadata => Some(b"HSET"),
            ValueType::Set => Some(b"SADD"),
            ValueType::Array => Some(b"ARMSET"),
            ValueType::SortedSet2 => Some(b"ZADD"),
            ValueType::ListQuicklist2 => Some(b"RPUSH"),
            _ => None,
        }
    }

    fn take(&mut self, bytes: &[u8], is_last: bool, out: &mut impl Commands) -> Result<(), Fault> {
        if !out.wants(&self.head.key) {
            return Ok(());
        }
        self.rest.extend_from_slice(bytes);
        if matches!(
            self.head.layout,
            ValueType::StreamListpacks2
                | ValueType::StreamListpacks3
                | ValueType::StreamListpacks4
                | ValueType::StreamListpacks5
        ) {
            return self.convert_stream(is_last, out);
        }
        let Some(command) = self.command() else {
            return if is_last {
                self.convert_whole(out)
            } else {
                Ok(())
            };
        };
        let rest = std::mem::take(&mut self.rest);
        let (mut reader, mut used) = (Reader::new(&rest), 0);
        while used < rest.len() {
            match self.read_element(&mut reader) {
                Ok(()) => used = reader.offset(),
                Err(fault) if is_last => return Err(fault),
                Err(_) => break,
            }
            if self.size >= PIECE || self.head.layout == ValueType::String {
                self.flush(command, out);
            }
        }
        self.flush(command, out);
        self.rest = rest;
        self.rest.drain(..used);
        if is_last {
            if self.cursor > 0 {
                out.put(&[
                    b"ARSEEK",
                    &self.head.key,
                    self.cursor.to_string().as_bytes(),
                ]);
            }
            self.head.expire(out);
        }
        Ok(())
    }

    /// Reads the number of elements, or the next element. An error changes nothing.
    fn read_element(&mut self, reader: &mut Reader<'_>) -> Result<(), Fault> {
        let is_timed = self.head.layout == ValueType::HashMetadata;
        let Some(least) = self.least else {
            let least = if is_timed { reader.millis()? } else { 0 };
            reader.number()?;
            if self.head.layout == ValueType::Array {
                self.cursor = read_cursor(reader)?;
            }
            self.least = Some(least);
            return Ok(());
        };
        let start = reader.offset();
        match self.head.layout {
            ValueType::String => self
                .words
                .push(reader.bytes(reader.left().min(LONG))?.to_vec()),
            ValueType::Set => self.words.push(reader.string()?.into_owned()),
            ValueType::Array => {
                let index = reader.number()?.to_string().into_bytes();
                self.words
                    .extend([index, StoredElement::read(reader)?.element().to_vec()]);
            }
            ValueType::SortedSet2 => {
                let (member, score) = (reader.string()?, f64::from_le_bytes(reader.array()?));
                self.words
                    .extend([format!("{score:?}").into_bytes(), member.into_owned()]);
            }
            ValueType::ListQuicklist2 => match reader.number()? {
                1 => self.words.push(reader.string()?.into_owned()),
                _ => self
                    .words
                    .extend(listpack(reader)?.iter().map(|it| it.to_vec())),
            },
            _ => {
                let offset = if is_timed { reader.number()? } else { 0 };
                let (name, value) = (reader.string()?, reader.string()?);
                if offset > 0 {
                    self.expiring
                        .push((name.to_vec(), least.saturating_add_unsigned(offset - 1)));
                }
                self.words.extend([name.into_owned(), value.into_owned()]);
            }
        }
        self.size += reader.offset() - start;
        Ok(())
    }

    fn flush(&mut self, command: &[u8], out: &mut impl Commands) {
        if !self.words.is_empty() {
            put_with(&[command, &self.head.key], &self.words, out);
        }
        for (name, at) in self.expiring.drain(..) {
            out.put(&[
                b"HPEXPIREAT",
                &self.head.key,
                at.to_string().as_bytes(),
                b"FIELDS",
                b"1",
                &name,
            ]);
        }
        self.words.clear();
        self.size = 0;
    }

    fn convert_whole(&mut self, out: &mut impl Commands) -> Result<(), Fault> {
        match self.head.layout {
            // A compressed one, as it comes from the tier.
            ValueType::String => {
                let string = Reader::new(&self.rest).string()?;
                string
                    .chunks(LONG)
                    .for_each(|piece| out.put(&[b"APPEND", &self.head.key, piece]));
                self.head.expire(out);
            }
            _ => self.head.restore(std::mem::take(&mut self.rest), out),
        }
        Ok(())
    }

    /// Restores the stream without its entries, and adds these afterwards. Commands could not create all state of its groups.
    fn convert_stream(&mut self, is_last: bool, out: &mut impl Commands) -> Result<(), Fault> {
        let mut reader = Reader::new(&self.rest);
        let mut nodes_left = match (self.nodes_left, self.head.empty_stream.take()) {
            (Some(left), _) => left,
            // A cold stream comes as a whole.
            (None, None) if !is_last => return Ok(()),
            (None, empty) => {
                let empty = empty.map_or_else(|| without_entries(&self.rest), Ok)?;
                self.head.restore(empty, out);
                reader.number()?
            }
        };
        let has_node = |mut reader: Reader<'_>| (0..2).all(|_| reader.skip_string().is_ok());
        while nodes_left > 0 && (is_last || has_node(reader.clone())) {
            add_entries(&self.head.key, &mut reader, out)?;
            nodes_left -= 1;
        }
        if is_last {
            set_counters(&self.head.key, &mut reader, out)?;
        }
        self.nodes_left = Some(nodes_left);
        self.rest.drain(..reader.offset());
        Ok(())
    }
}

/// Passes commands to `out` that have the effect of `restore`, a RESTORE with the [portable payload](payload::dump_portably) of a
/// stream. The entries come by XADD, so that the commands suit all servers even if the stream is ambiguous.
pub(crate) fn restore_by_entries(restore: &[&[u8]], out: &mut impl Commands) -> Result<(), Fault> {
    let (key, whole) = (restore[1], restore[3]);
    let stream = &payload::verify(whole, payload::Check::Length)?[1..];
    let empty = payload::seal(
        [&whole[..1], &without_entries(stream)?].concat(),
        Version::V10,
    );
    out.put(&[&restore[..3], &[&empty[..]], &restore[4..]].concat());
    let mut reader = Reader::new(stream);
    for _ in 0..reader.number()? {
        add_entries(key, &mut reader, out)?;
    }
    set_counters(key, &mut reader, out)
}

/// Removes the nodes of an encoded stream, and resets the eight numbers that follow them.
pub(crate) fn without_entries(stream: &[u8]) -> Result<Vec<u8>, Fault> {
    let mut reader = Reader::new(stream);
    (0..2 * reader.count(2)?).try_for_each(|_| reader.skip_string())?;
    (0..8).try_for_each(|_| reader.number().map(drop))?;
    Ok([&[0; 9], &stream[reader.offset()..]].concat())
}

/// Converts the next node of a stream.
pub(crate) fn add_entries(
    key: &[u8],
    reader: &mut Reader<'_>,
    out: &mut impl Commands,
) -> Result<(), Fault> {
    let (first, node) = read_node(reader)?;
    for entry in node.walk(first).filter(|it| !it.is_deleted()) {
        let mut words = vec![format!("{}-{}", entry.id.ms, entry.id.seq).into_bytes()];
        entry.each(|element| words.push(element.to_vec()));
        put_with(&[b"XADD", key], &words, out);
    }
    Ok(())
}

/// Converts the numbers that follow the nodes of a stream.
pub(crate) fn set_counters(
    key: &[u8],
    reader: &mut Reader<'_>,
    out: &mut impl Commands,
) -> Result<(), Fault> {
    reader.number()?;
    let mut id = || Ok::<_, Fault>(format!("{}-{}", reader.number()?, reader.number()?));
    let (last, _first, deleted) = (id()?, id()?, id()?);
    let added = reader.number()?.to_string();
    out.put(&[
        b"XSETID",
        key,
        last.as_bytes(),
        b"ENTRIESADDED",
        added.as_bytes(),
        b"MAXDELETEDID",
        deleted.as_bytes(),
    ]);
    Ok(())
}

fn put_with(first: &[&[u8]], more: &[Vec<u8>], out: &mut impl Commands) {
    let words = first.iter().copied().chain(more.iter().map(Vec::as_slice));
    out.put(&words.collect::<Vec<_>>());
}

fn listpack(reader: &mut Reader<'_>) -> Result<Listpack, Fault> {
    Listpack::from_bytes(reader.string()?.into_owned()).ok_or(reader.fault(FaultKind::Listpack))
}

#[cfg(test)]
mod tests {
    use engine::random::Random;

    use super::*;
    use crate::rdb::writer::Writer;

    /// The arguments after the key, of all commands.
    impl Commands for Vec<Vec<u8>> {
        fn wants(&self, _: &[u8]) -> bool {
            true
        }

        fn put(&mut self, words: &[&[u8]]) {
            self.extend(words[2..].iter().map(|word| word.to_vec()));
        }
    }

    fn convert(bytes: &[u8], random: &mut Random) -> Result<Vec<Vec<u8>>, Fault> {
        let mut cuts = [(); 2].map(|()| 3 + random.below(bytes.len() as u64 - 3) as usize);
        cuts.sort_unstable();
        let (mut maker, mut words) = (CommandMaker::default(), Vec::new());
        for (part, range) in [
            (Part::First, 0..cuts[0]),
            (Part::Middle, cuts[0]..cuts[1]),
            (Part::Last, cuts[1]..bytes.len()),
        ] {
            maker.take(
                &Chunk {
                    bytes: bytes[range].to_vec(),
                    postponed: Default::default(),
                    keys: 0,
                    source: Source::default(),
                    part,
                    unwritten: None,
                },
                &mut words,
            )?;
        }
        Ok(words)
    }

    #[test]
    fn a_value_may_be_cut_anywhere_and_damage_causes_no_panic() {
        let mut random = Random::new(1);
        for _ in 0..1000 {
            let words: Vec<Vec<u8>> = (0..20)
                .map(|it| vec![b'0' + it; random.below(80) as usize])
                .collect();
            let mut bytes = vec![ValueType::Hash.code(), 1, b'k', 10];
            words
                .iter()
                .for_each(|word| Writer::new(&mut bytes, Version::V10, true).string(word));
            assert_eq!(convert(&bytes, &mut random).ok(), Some(words));
            let at = random.below(bytes.len() as u64) as usize;
            (bytes[0], bytes[at]) = (random.below(29) as u8, random.next_u64() as u8);
            let _ = convert(&bytes, &mut random);
        }
    }
}
