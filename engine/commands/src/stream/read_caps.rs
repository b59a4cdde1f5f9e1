//! `MAXCOUNT` and `MAXSIZE` of XREAD and XREADGROUP: caps on the whole reply.
//!
//! A shard does not know what the streams of other shards hold. So each stream gathers enough entries to reach the caps
//! alone, and the decision cuts off what is too much, before any entry counts as delivered.

use std::num::NonZeroUsize;

use super::read_options::{Position, ReadOptions};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind};
use engine::resp::elements::{array_elements, element_len};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::value::stream::Stream;
use engine::value::stream::delivery::{Delivery, Kind};
use engine::value::stream::group::Group;
use engine::value::stream::id::StreamId;
use engine::value::stream::node::Entry;
use engine::value::string::parse_int;

pub(super) const MAXCOUNT: Argument = Argument::new("maxcount", ArgumentKind::Integer)
    .token("MAXCOUNT")
    .optional()
    .since("8.10.0");
pub(super) const MAXSIZE: Argument = Argument::new("maxsize", ArgumentKind::Integer)
    .token("MAXSIZE")
    .optional()
    .since("8.10.0");

const INVALID_COUNT: CommandError = CommandError::new("ERR MAXCOUNT must be a positive integer");
const INVALID_SIZE: CommandError = CommandError::new("ERR MAXSIZE must be a positive integer");
const BELOW_COUNT: CommandError =
    CommandError::new("ERR MAXCOUNT must be greater than or equal to COUNT");

/// The most that a reply may have, from all streams together.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Caps {
    entries: Option<NonZeroUsize>,
    pub bytes: Option<NonZeroUsize>,
}

impl Caps {
    /// Parses the option at the index `at`, and its value. Errors: a syntax error if it is no cap.
    #[cold]
    pub(super) fn parse_option(&mut self, args: &Args<'_>, at: usize) -> Result<(), CommandError> {
        let number = parse_int(args.get(at + 1).ok_or(CommandError::SYNTAX)?);
        let positive = number.and_then(|number| NonZeroUsize::new(number.try_into().ok()?));
        if args.is(at, "MAXCOUNT") {
            self.entries = Some(positive.ok_or(INVALID_COUNT)?);
        } else if args.is(at, "MAXSIZE") {
            self.bytes = Some(positive.ok_or(INVALID_SIZE)?);
        } else {
            return Err(CommandError::SYNTAX);
        }
        Ok(())
    }

    /// The most entries of one stream. `count` is the value of `COUNT`, or `usize::MAX` without that option.
    #[inline]
    pub(super) fn limit_count(self, count: usize) -> Result<usize, CommandError> {
        match self.entries {
            Some(entries) if count == usize::MAX => Ok(entries.get()),
            Some(entries) if count > entries.get() => Err(BELOW_COUNT),
            _ => Ok(count),
        }
    }

    #[inline]
    pub(super) fn any(self) -> bool {
        self.entries.is_some() || self.bytes.is_some()
    }

    fn admit(self, entries: usize, bytes: usize) -> bool {
        self.entries.is_none_or(|cap| entries <= cap.get())
            && self.bytes.is_none_or(|cap| bytes <= cap.get())
    }
}

/// The number of entries to gather from a stream: `options.most`, or fewer if these are all, or certain to reach `MAXSIZE`.
#[inline]
pub(super) fn count_to_gather(
    options: &ReadOptions<'_>,
    stream: &Stream,
    group: Option<&Group>,
    position: Position,
) -> usize {
    match options.caps.bytes {
        None => options.most,
        Some(bytes) => count_to_reach(bytes.get(), options, stream, group, position),
    }
}

#[inline(never)]
fn count_to_reach(
    bytes: usize,
    options: &ReadOptions<'_>,
    stream: &Stream,
    group: Option<&Group>,
    position: Position,
) -> usize {
    // Takes no entry beyond the last one that it counts, as that entry may be cold.
    let count = |entries: &mut dyn Iterator<Item = Option<Entry<'_>>>| {
        let mut counted = 0;
        let mut size = 0;
        while counted < options.most
            && size < bytes
            && let Some(entry) = entries.next()
        {
            counted += 1;
            size += least_size(entry);
        }
        counted
    };
    let count_after = |id: StreamId| match id.next().filter(|_| stream.has_entries_after(id)) {
        Some(first) => count(&mut stream.range(first, StreamId::MAX).map(Some)),
        None => 0,
    };
    match (group, position) {
        (None, Position::After(id)) => count_after(id),
        (None, _) => options.most,
        (Some(group), Position::After(id)) => {
            count(&mut history(group, options.consumer, id).map(|id| stream.entry(id)))
        }
        (Some(group), _) if options.claim.is_some() => {
            // The tier must get the same number without a clock. The sum is enough, however many of these are idle.
            let pending = group.longest_idle().filter_map(|(id, _)| stream.entry(id));
            let sum = count(&mut pending.map(Some)) + count_after(group.last_delivered);
            sum.min(options.most)
        }
        (Some(group), _) => count_after(group.last_delivered),
    }
}

/// A lower bound of an entry's bytes in a reply. `None` is a pending entry that was deleted.
fn least_size(entry: Option<Entry<'_>>) -> usize {
    let mut size = "*2\r\n$3\r\n0-1\r\n_\r\n".len();
    if let Some(entry) = entry {
        entry.each(|element| size += "$0\r\n\r\n".len() + element.len());
    }
    size
}

/// The ids above `after` that are pending for a consumer.
pub(super) fn history(
    group: &Group,
    consumer: &[u8],
    after: StreamId,
) -> impl Iterator<Item = StreamId> {
    let consumers = group.consumers();
    let start = consumers.find(consumer).zip(after.next());
    let pending = start.map(|(number, first)| consumers.at(number).pending.iter_from(first));
    pending.into_iter().flatten().map(|(id, ())| id)
}

/// Removes the first entry that exceeds the caps from the gathered payloads, and all that follows it. The reply's first
/// entry always stays, or a reader could never get past a large one.
pub(super) fn cut(caps: Caps, payloads: &mut [Payload], protocol: Protocol) {
    let mut tally = Tally {
        caps,
        ..Tally::default()
    };
    for payload in payloads {
        let encoded = match &*payload {
            Payload::Bytes(encoded) => Some(encoded.as_slice()),
            other => other.as_custom().and_then(Delivery::reply),
        };
        let Some(encoded) = encoded else { continue };
        let mut kept = Part::default();
        if !tally.is_full {
            kept = Part::parse(encoded, protocol);
            tally.add(&mut kept);
            if !tally.is_full {
                continue;
            }
        }
        *payload = match payload.as_custom() {
            Some(delivery) => Payload::custom(kept.delivery(delivery)),
            _ if kept.entries.is_empty() => Payload::Nothing,
            _ => Payload::Bytes(kept.encode()),
        };
    }
}

/// What the reply has so far.
#[derive(Default)]
struct Tally {
    caps: Caps,
    streams: usize,
    entries: usize,
    /// Without the line that gives the number of streams.
    bytes: usize,
    /// True once something did not fit.
    is_full: bool,
}

impl Tally {
    /// Adds a stream's part, and removes the entries from it that don't fit.
    fn add(&mut self, part: &mut Part<'_>) {
        self.streams += 1;
        self.bytes += part.head.len();
        // The loop does not see a consumer's empty history, which a full reply must omit, too.
        self.is_full = self.entries > 0 && !self.caps.admit(self.entries + 1, self.size(0));
        for kept in 0..part.entries.len() {
            self.entries += 1;
            self.bytes += part.entries[kept].len();
            if self.entries > 1 && !self.caps.admit(self.entries, self.size(kept + 1)) {
                self.is_full = true;
                return part.entries.truncate(kept);
            }
        }
        self.bytes += header_size(part.entries.len());
    }

    /// Bytes of the reply if its last stream has `count` entries.
    fn size(&self, count: usize) -> usize {
        header_size(self.streams) + self.bytes + header_size(count)
    }
}

/// Bytes of the line that begins an array or a map of this length.
fn header_size(len: usize) -> usize {
    "*0\r\n".len() + len.checked_ilog10().unwrap_or(0) as usize
}

/// One stream's part of the reply, in encoded form.
#[derive(Default)]
struct Part<'a> {
    /// All before the array of entries.
    head: &'a [u8],
    entries: Vec<&'a [u8]>,
}

impl<'a> Part<'a> {
    fn parse(encoded: &'a [u8], protocol: Protocol) -> Self {
        let key_at = match protocol {
            Protocol::Resp2 => header_size(2),
            Protocol::Resp3 => 0,
        };
        let key_len = element_len(&encoded[key_at..]).expect("the gather step has written a key");
        let (head, entries) = encoded.split_at(key_at + key_len);
        Part {
            head,
            entries: array_elements(entries),
        }
    }

    /// Empty if no entry is left: the reply then omits the stream.
    fn encode(&self) -> Vec<u8> {
        let mut encoded = Vec::new();
        if !self.entries.is_empty() {
            let mut reply = ReplyWriter::new(&mut encoded, Protocol::Resp2);
            reply.raw(self.head);
            reply.array(self.entries.len());
            self.entries.iter().for_each(|entry| reply.raw(entry));
        }
        encoded
    }

    /// The delivery of these entries, which are the first ones of `gathered`.
    fn delivery(&self, gathered: &Delivery) -> Delivery {
        let claimed = gathered.claimed.len().min(self.entries.len());
        let others = match gathered.kind() {
            Kind::New => self.entries.len() - claimed,
            // A deleted entry is in the reply, but not among the delivered ids.
            Kind::Again => self
                .entries
                .iter()
                .filter(|entry| !is_deleted(entry))
                .count(),
        };
        let ids = gathered.ids()[..others].to_vec();
        let mut delivery = Delivery::new(gathered.kind(), ids, self.encode());
        delivery.claimed = gathered.claimed[..claimed].to_vec();
        delivery
    }
}

/// True if an encoded entry has null instead of its fields.
fn is_deleted(entry: &[u8]) -> bool {
    matches!(array_elements(entry)[..], [_, b"*-1\r\n" | b"_\r\n"])
}
