//! Arguments of XREAD and XREADGROUP.

use super::id_argument::id;
use super::read_caps::Caps;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::keys::{Begin, Find, KeyFlags, KeySpec};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind};
use engine::command::timeout::{Timeout, millis};
use engine::value::stream::id::StreamId;

const GROUP_OF_READ: CommandError = CommandError::new(
    "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.",
);
const NOACK_OF_READ: CommandError = CommandError::new(
    "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.",
);
const CLAIM_OF_READ: CommandError = CommandError::new(
    "ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.",
);
const INVALID_IDLE: CommandError =
    CommandError::new("ERR min-idle-time is not an integer or out of range");
const NEGATIVE_IDLE: CommandError =
    CommandError::new("ERR min-idle-time must be a positive integer");
const NO_GROUP: CommandError = CommandError::new("ERR Missing GROUP option for XREADGROUP");
const UNBALANCED_READ: CommandError = CommandError::new(
    "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.",
);
const UNBALANCED_GROUP_READ: CommandError = CommandError::new(
    "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.",
);
const LAST_OF_GROUP: CommandError = CommandError::new(
    "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying \
     a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.",
);
const NEW_OF_READ: CommandError = CommandError::new(
    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
);

pub(super) const BLOCK: Argument = Argument::new("milliseconds", ArgumentKind::Integer)
    .token("BLOCK")
    .optional();
pub(super) const STREAMS: Argument = Argument::new(
    "streams",
    ArgumentKind::Block(&[
        Argument::key().multiple(),
        Argument::new("id", ArgumentKind::String).multiple(),
    ]),
)
.token("STREAMS");

/// Key specification: the first half of the arguments after `STREAMS`, which is searched from index `first` on.
pub(super) const fn streams_behind(first: isize) -> KeySpec {
    KeySpec {
        flags: KeyFlags::RO_ACCESS,
        begin: Begin::Keyword("STREAMS", first),
        find: Find::Range {
            last: -1,
            step: 1,
            limit: 2,
        },
        notes: "",
    }
}

/// Command that reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    /// XREAD
    Anybody,
    /// XREADGROUP
    Member,
}

/// Position in a stream from which to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Position {
    /// The entries after this id. XREADGROUP returns the consumer's pending entries after it.
    After(StreamId),
    /// `$`: only entries that are added later.
    End,
    /// `+`: the last entry, or else as `$`.
    Last,
    /// `>`: entries that were not delivered to the group yet.
    New,
}

/// Parsed arguments.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadOptions<'a> {
    /// `COUNT`: maximum number of entries of each stream. It is not above `MAXCOUNT`.
    pub most: usize,
    pub caps: Caps,
    pub timeout: Timeout,
    pub group: &'a [u8],
    pub consumer: &'a [u8],
    /// `NOACK`: delivered entries do not become pending.
    pub no_ack: bool,
    /// `CLAIM`: pending entries that are idle for this many milliseconds are delivered first.
    pub claim: Option<i64>,
    /// Index of the first key.
    pub first_key: usize,
    /// Number of keys.
    pub keys: usize,
}

impl<'a> ReadOptions<'a> {
    /// Parses all arguments but the ids. [`ReadOptions::position`] parses those, because errors of a key are reported before
    /// errors of its id.
    pub(super) fn parse(args: &Args<'a>, reader: Reader) -> Result<ReadOptions<'a>, CommandError> {
        let is_member = reader == Reader::Member;
        let mut options = ReadOptions {
            most: usize::MAX,
            caps: Caps::default(),
            timeout: Timeout::None,
            group: &[],
            consumer: &[],
            no_ack: false,
            claim: None,
            first_key: 0,
            keys: 0,
        };
        let (mut has_group, mut at) = (false, 1);
        while at < args.len() {
            let more = args.len() - 1 - at;
            if more >= 1 && args.is(at, "BLOCK") {
                at += 1;
                options.timeout = millis(args.at(at))?;
            } else if more >= 1 && args.is(at, "COUNT") {
                at += 1;
                options.most = match integer(args.at(at))? {
                    ..=0 => usize::MAX,
                    count => count as usize,
                };
            } else if more >= 1 && args.is(at, "STREAMS") {
                options.set_keys(args, at + 1, is_member)?;
                break;
            } else if more >= 2 && args.is(at, "GROUP") {
                if !is_member {
                    return Err(GROUP_OF_READ);
                }
                (options.group, options.consumer) = (args.at(at + 1), args.at(at + 2));
                has_group = true;
                at += 2;
            } else if args.is(at, "NOACK") {
                if !is_member {
                    return Err(NOACK_OF_READ);
                }
                options.no_ack = true;
            } else if more >= 1 && args.is(at, "CLAIM") {
                at += 1;
                options.claim = Some(match integer(args.at(at)) {
                    _ if !is_member => return Err(CLAIM_OF_READ),
                    Err(_) => return Err(INVALID_IDLE),
                    Ok(..0) => return Err(NEGATIVE_IDLE),
                    Ok(idle) => idle,
                });
            } else {
                options.caps.parse_option(args, at)?;
                at += 1;
            }
            at += 1;
        }
        if options.first_key == 0 {
            return Err(CommandError::SYNTAX);
        }
        if is_member && !has_group {
            return Err(NO_GROUP);
        }
        options.most = options.caps.limit_count(options.most)?;
        Ok(options)
    }

    fn set_keys(
        &mut self,
        args: &Args<'_>,
        first: usize,
        is_member: bool,
    ) -> Result<(), CommandError> {
        let words = args.len() - first;
        if words % 2 == 1 {
            return Err(if is_member {
                UNBALANCED_GROUP_READ
            } else {
                UNBALANCED_READ
            });
        }
        (self.first_key, self.keys) = (first, words / 2);
        Ok(())
    }

    /// Indexes of the keys among the arguments.
    pub(super) fn keys(&self) -> std::ops::Range<usize> {
        self.first_key..self.first_key + self.keys
    }

    /// Position in the stream of the key at this index. Errors: a bad id.
    pub(super) fn position(
        &self,
        args: &Args<'_>,
        key: usize,
        reader: Reader,
    ) -> Result<Position, CommandError> {
        match (args.at(key + self.keys), reader) {
            (b"$", Reader::Anybody) => Ok(Position::End),
            (b"$", Reader::Member) => Err(LAST_OF_GROUP),
            (b"+", Reader::Anybody) => Ok(Position::Last),
            (b"+", Reader::Member) => {
                Err(CommandError::with(LAST_OF_GROUP.line().replace('$', "+")))
            }
            (b">", Reader::Anybody) => Err(NEW_OF_READ),
            (b">", Reader::Member) => Ok(Position::New),
            (word, reader) => Ok(match (id(word)?, reader) {
                // Redis treats the highest id like `>`.
                (StreamId::MAX, Reader::Member) => Position::New,
                (id, _) => Position::After(id),
            }),
        }
    }
}
