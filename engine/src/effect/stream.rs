//! A shard's log entries that are not shipped yet: encoded commands with their positions in the global order.
//!
//! ```text
//!   bytes    *3 SET a 1 │ *2 DEL b │ ..         in the format of the log
//!   entries  position, part, db, length │ ..    of each command, in the order in which they ran here
//! ```
//!
//! Invariant: an entry has the position at which its command was requested, so positions may decrease along the stream.
//! The code that merges the streams must wait until no older request is unfinished.

use super::readers::{Reader, Readers};
use crate::command::args::Args;
use crate::effect::log_position::LogPosition;
use crate::keyspace::DbIndex;
use crate::resp::reply::{MAX_HEADER_BYTES, write_header};
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::resp::spliced::Spliced;
use data::appender::append;

/// The unit to which a command belongs, among those with the same position. Units are logged in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    /// The unit that was requested at this position. It includes the parts of all shards.
    Unit {
        /// Number of the command within the unit.
        command: u32,
        /// True for a write itself, which several shards may log. False for deletions of expired keys, which come before the
        /// command and go to all readers, and for a [message](Part::message).
        is_own: bool,
        /// The readers that get the command.
        readers: Readers,
    },
    /// A unit of its own after that: a served blocked client, or an expired key. The shard numbers them.
    Alone(u64),
    /// A PUBLISH as a unit of its own. Nothing writes it, but stored journals can contain it.
    Message(u64),
    /// No command, but a mark, see [`LogStream::mark`].
    Mark(u64),
}

impl Part {
    /// A PUBLISH with this number within its unit. It changes no data, and files leave it out.
    pub fn message(command: u32) -> Part {
        Part::Unit {
            command,
            is_own: false,
            readers: Reader::Replicas.into(),
        }
    }

    /// True for the write of a command itself.
    #[inline]
    pub fn is_own(self) -> bool {
        matches!(self, Part::Unit { is_own: true, .. })
    }

    /// True for a PUBLISH.
    #[inline]
    pub fn is_message(self) -> bool {
        match self {
            Part::Unit { command, .. } => self == Part::message(command),
            Part::Message(_) => true,
            Part::Alone(_) | Part::Mark(_) => false,
        }
    }
}

/// Each entry holds one.
const _: () = assert!(size_of::<Part>() <= 16);

/// One command of a [`LogStream`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its position in the global order.
    pub place: LogPosition,
    /// Its unit at that position.
    pub part: Part,
    /// Its database.
    pub db: DbIndex,
    /// Its length in bytes.
    pub len: u32,
}

/// Bytes reserved for the header before the first word, and the end after the last one.
const HEAD: usize = 2 * MAX_HEADER_BYTES + "\r\n".len();
/// Maximum number of entries and of bytes for which a new stream reserves memory.
const MOST_ROOM: (usize, usize) = (1 << 10, 64 << 10);

/// Log entries of a shard that are not shipped yet.
#[derive(Clone, Debug, Default)]
pub struct LogStream {
    entries: Vec<Entry>,
    bytes: Spliced,
}

impl LogStream {
    /// An empty stream with capacity for a little more than this one holds.
    fn successor(&self) -> LogStream {
        let (entries, bytes) = MOST_ROOM;
        LogStream {
            entries: Vec::with_capacity((self.entries.len() * 3 / 2).min(entries)),
            bytes: Vec::with_capacity((self.bytes.buffer().len() * 3 / 2).min(bytes)).into(),
        }
    }

    /// Takes all entries, and leaves an empty stream with similar capacity.
    pub(super) fn take(&mut self) -> LogStream {
        debug_assert_eq!(
            self.entries
                .iter()
                .map(|entry| entry.len as usize)
                .sum::<usize>(),
            self.bytes.len(),
            "each byte belongs to an entry"
        );
        let next = self.successor();
        std::mem::replace(self, next)
    }

    /// True if there are no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Number of bytes in all commands.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Memory of the commands and their entries, in bytes.
    pub(crate) fn used_bytes(&self) -> usize {
        self.len() + size_of_val(self.entries.as_slice())
    }

    /// Adds a command. Words with allocations of their own are shared instead of copied.
    pub fn push(&mut self, place: LogPosition, part: Part, db: DbIndex, words: &Args<'_>) {
        let start = self.bytes.len();
        match words.stretch() {
            Some(_) => encode(words, self.bytes.buffer_mut()),
            None => encode_sharing(words, &mut self.bytes),
        }
        debug_assert!(!words.is_empty(), "a command has a name");
        debug_assert!(u32::try_from(self.bytes.len() - start).is_ok());
        let len = (self.bytes.len() - start) as u32;
        self.entries.push(Entry {
            place,
            part,
            db,
            len,
        });
    }

    /// Adds an entry whose command is encoded already.
    ///
    /// # Panics
    /// If `bytes` does not have the length that the entry states.
    pub fn push_encoded(&mut self, entry: Entry, bytes: &[u8]) {
        assert_eq!(entry.len as usize, bytes.len(), "an entry has its length");
        self.entries.push(entry);
        self.bytes.extend_from_slice(bytes);
    }

    /// Marks a position, after all its entries. The reader of the log learns the offset of the mark.
    pub fn mark(&mut self, place: LogPosition, number: u64) {
        self.entries.push(Entry {
            place,
            part: Part::Mark(number),
            db: DbIndex(0),
            len: 0,
        });
    }

    /// Appends the entries of another stream.
    pub(crate) fn append(&mut self, other: LogStream) {
        self.entries.extend(other.entries);
        self.bytes.append(&other.bytes);
    }

    /// Gives all entries this position. Invariant: they belong to one unit.
    pub(crate) fn move_to(&mut self, place: LogPosition) {
        for entry in &mut self.entries {
            entry.place = place;
        }
    }

    /// The entry of every command. Their bytes are in the same order in [`LogStream::into_bytes`].
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The bytes of all commands.
    pub fn bytes(&self) -> &Spliced {
        &self.bytes
    }

    /// Takes the bytes of all commands.
    pub fn into_bytes(self) -> Spliced {
        self.bytes
    }
}

fn encode_sharing(words: &Args<'_>, out: &mut Spliced) {
    ReplyWriter::new(out.buffer_mut(), Protocol::Resp2).array(words.len());
    for index in 0..words.len() {
        match words.shared(index) {
            Some(word) => out.push_bulk(word.clone()),
            None => ReplyWriter::new(out.buffer_mut(), Protocol::Resp2).bulk(words.at(index)),
        }
    }
}

/// Appends a command in the format of client requests. If the words still lie as a client has sent them, they are
/// copied together with the bytes between them, which is much faster than a copy of each word.
pub fn encode(words: &Args<'_>, out: &mut Vec<u8>) {
    let Some((stretch, mut spans)) = words.stretch() else {
        return encode_by_words(words, out);
    };
    let first = spans.next().map_or(0, |span| span.len as usize);
    let mut end = first;
    let is_as_sent = spans.all(|span| {
        let gap = &stretch[end..span.start as usize];
        end = (span.start + span.len) as usize;
        stands_before(gap, span.len)
    });
    if !is_as_sent || words.is_empty() {
        return encode_by_words(words, out);
    }
    append(
        out,
        stretch.len() + HEAD,
        #[inline(always)]
        |out| {
            write_header(out, b'*', words.len() as i64);
            write_header(out, b'$', first as i64);
            out.bytes(stretch);
            out.array(*b"\r\n");
        },
    );
}

#[inline(never)]
fn encode_by_words(words: &Args<'_>, out: &mut Vec<u8>) {
    let mut writer = ReplyWriter::new(out, Protocol::Resp2);
    writer.array(words.len());
    words.iter().for_each(|word| writer.bulk(word));
}

/// True if `gap` is exactly the bytes that a client sends between a word and the next one of `len` bytes.
#[inline]
fn stands_before(gap: &[u8], len: u32) -> bool {
    match *gap {
        [b'\r', b'\n', b'$', ref digits @ .., b'\r', b'\n'] => match *digits {
            [one] => u32::from(one) == u32::from(b'0') + len && len < 10,
            [ten, one] => {
                let [ten, one] = [ten, one].map(|digit| u32::from(digit.wrapping_sub(b'0')));
                (1..10).contains(&ten) && one < 10 && ten * 10 + one == len
            }
            _ => digits == itoa::Buffer::new().format(len).as_bytes(),
        },
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::args::OwnedArgs;
    use crate::resp::request::{RequestLimits, RequestParser};
    use proptest::prelude::*;

    fn plainly(words: &[Vec<u8>]) -> Vec<u8> {
        let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
            bytes.extend_from_slice(word);
            bytes.extend_from_slice(b"\r\n");
        }
        bytes
    }

    #[test]
    fn only_the_header_of_a_word_is_accepted_before_it() {
        for len in [0, 3, 10, 42, 99, 100, 12345] {
            let gap = format!("\r\n${len}\r\n");
            assert!(stands_before(gap.as_bytes(), len), "{len}");
            assert!(!stands_before(gap.as_bytes(), len + 1), "{len}");
        }
        for gap in [
            "",
            " ",
            "\r\n$\r\n",
            "\r\n$03\r\n",
            "\r\n$3\r\nx",
            "$3\r\n",
            "\r\n$+3\r\n",
        ] {
            assert!(!stands_before(gap.as_bytes(), 3), "{gap:?}");
        }
    }

    proptest! {
        #[test]
        fn encoding_does_not_depend_on_the_bytes_between_words(
            words in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..120), 1..6)
        ) {
            let expected = plainly(&words);
            let side_by_side: OwnedArgs = words.iter().map(Vec::as_slice).collect();
            let mut encoded = Vec::new();
            encode(&side_by_side.as_args(), &mut encoded);
            prop_assert_eq!(&encoded, &expected);
            let (mut parser, mut spans) = (RequestParser::default(), Vec::new());
            parser.parse(&expected, &RequestLimits::default(), &mut spans).expect("it is a request");
            encoded.clear();
            encode(&Args::new(&expected, &spans), &mut encoded);
            prop_assert_eq!(&encoded, &expected);
        }
    }
}
