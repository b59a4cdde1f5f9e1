//! Options of XADD and XTRIM: `MAXLEN|MINID [=|~] threshold [LIMIT count]`, [`References`], and XADD's `NOMKSTREAM`,
//! `IDMP` and id.

use super::id_argument::{INVALID, id};
use super::idempotence;
use super::references::References;
use data::limits::Limits;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind};
use engine::command::traits::Release;
use engine::command::value_use::KeyUse;
use engine::effect::log_form::ShardLog;
use engine::shard::guard::Guard;
use engine::value::collection::Collection;
use engine::value::piece::Wants;
use engine::value::stream::id::{Sequence, StreamId};
use engine::value::stream::surplus::GroupTrim;
use engine::value::stream::trim::{Keep, Precision};
use engine::value::stream::{NewId, Stream};

pub(super) const TRIM: Argument = Argument::new(
    "trim",
    ArgumentKind::Block(&[
        Argument::new(
            "strategy",
            ArgumentKind::OneOf(&[
                Argument::word("maxlen", "MAXLEN"),
                Argument::word("minid", "MINID").since("6.2.0"),
            ]),
        ),
        Argument::new(
            "operator",
            ArgumentKind::OneOf(&[
                Argument::word("equal", "="),
                Argument::word("approximately", "~"),
            ]),
        )
        .optional(),
        Argument::new("threshold", ArgumentKind::String),
        Argument::new("count", ArgumentKind::Integer)
            .token("LIMIT")
            .optional()
            .since("6.2.0"),
    ]),
);

const TWO_STRATEGIES: CommandError = CommandError::new(
    "ERR syntax error, MAXLEN and MINID options at the same time are not compatible",
);
const NEGATIVE_LENGTH: CommandError = CommandError::new("ERR The MAXLEN argument must be >= 0.");
const NEGATIVE_LIMIT: CommandError = CommandError::new("ERR The LIMIT argument must be >= 0.");
const LIMIT_ALONE: CommandError = CommandError::new(
    "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
);
const LIMIT_OF_EXACT: CommandError =
    CommandError::new("ERR syntax error, LIMIT cannot be used without the special ~ option");
const TWO_TOKENS: CommandError =
    CommandError::new("ERR syntax error, IDMP/IDMPAUTO specified multiple times");
const TOKEN_WITH_ID: CommandError =
    CommandError::new("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
const NO_STRATEGY: CommandError =
    CommandError::new("ERR syntax error, XTRIM called without a trimming strategy");

/// Command whose options are parsed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Add,
    Trim,
}

/// Parsed trimming option.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trim {
    keep: Keep,
    is_approximate: bool,
    limit: Option<i64>,
    /// Indexes of `MAXLEN` or `MINID`, and of the threshold.
    strategy_at: usize,
    threshold_at: usize,
    limit_at: Option<usize>,
}

/// Arguments between the key and the fields.
#[derive(Clone, Copy, Debug)]
pub(super) struct Options {
    pub trim: Option<Trim>,
    pub references: Option<References>,
    /// Index of `IDMP` or `IDMPAUTO`; 0 if there is none.
    pub idempotence_at: u32,
    /// `NOMKSTREAM`: do not create the stream.
    pub needs_stream: bool,
    /// The new entry's id and its index. `None` if it is missing.
    pub id: Option<(NewId, usize)>,
}

impl Options {
    /// Parses the arguments after the key. `is_recorded` is true for a command of a primary or a log: Redis records `~` as `=`
    /// with the threshold that it has reached, and leaves the LIMIT, which then has no meaning.
    pub(super) fn parse(
        args: &Args<'_>,
        purpose: Purpose,
        is_recorded: bool,
    ) -> Result<Options, CommandError> {
        let mut options = Options {
            trim: None,
            references: None,
            idempotence_at: 0,
            needs_stream: false,
            id: None,
        };
        let (mut limit, mut at) = (None, 2);
        while at < args.len() {
            let has_more = at + 1 < args.len();
            if purpose == Purpose::Add && args.at(at) == b"*" {
                options.id = Some((NewId::Auto, at));
                break;
            } else if has_more && (args.is(at, "MAXLEN") || args.is(at, "MINID")) {
                if options.trim.is_some() {
                    return Err(TWO_STRATEGIES);
                }
                let trim = Trim::parse(args, at)?;
                at = trim.threshold_at;
                options.trim = Some(trim);
            } else if has_more && args.is(at, "LIMIT") {
                let number = integer(args.at(at + 1))?;
                if number < 0 {
                    return Err(NEGATIVE_LIMIT);
                }
                limit = Some((number, at));
                at += 1;
            } else if purpose == Purpose::Add && args.is(at, "NOMKSTREAM") {
                options.needs_stream = true;
            } else if purpose == Purpose::Add
                && let Some(id) = new_id(args.at(at))
            {
                if options.idempotence_at != 0 && !is_recorded {
                    return Err(TOKEN_WITH_ID);
                }
                options.id = Some((id, at));
                break;
            } else {
                at += options.take_rare(args, at, purpose)?;
            }
            at += 1;
        }
        let is_exact = options.trim.is_some_and(|trim| !trim.is_approximate);
        options.set_limit(limit.filter(|_| !(is_recorded && is_exact)))?;
        if purpose == Purpose::Trim && options.trim.is_none() {
            return Err(NO_STRATEGY);
        }
        Ok(options)
    }

    /// Parses an option about references or repetitions. Returns the number of its operands.
    #[cold]
    fn take_rare(
        &mut self,
        args: &Args<'_>,
        at: usize,
        purpose: Purpose,
    ) -> Result<usize, CommandError> {
        if self.references.is_none()
            && let Some(references) = References::at(args, at)
        {
            self.references = Some(references);
            return Ok(0);
        }
        if purpose == Purpose::Trim {
            return Err(CommandError::SYNTAX);
        }
        let option = idempotence::option_at(args, at).ok_or(INVALID)?;
        if self.idempotence_at != 0 {
            return Err(TWO_TOKENS);
        }
        idempotence::check(&option)?;
        self.idempotence_at = at as u32;
        Ok(option.len() - 1)
    }

    /// Names the pieces that the trim touches.
    pub(super) fn want_pieces(&self, stream: &Stream, key: &KeyUse<'_>, wants: &mut Wants) {
        let Some(trim) = self.trim else { return };
        let precision = trim.precision(key.limits);
        let added = u64::from(self.id.is_some());
        match self
            .references
            .unwrap_or_default()
            .group_trim(trim.keep, precision, key.is_logged)
        {
            Some(trim) => _ = stream.surplus(GroupTrim { added, ..trim }, Some(wants)),
            None => stream.want_trim(trim.keep, precision.limit(), added, wants),
        }
    }

    fn set_limit(&mut self, limit: Option<(i64, usize)>) -> Result<(), CommandError> {
        let Some((limit, at)) = limit else {
            return Ok(());
        };
        let trim = self.trim.as_mut().ok_or(LIMIT_ALONE)?;
        if !trim.is_approximate {
            return Err(LIMIT_OF_EXACT);
        }
        trim.limit = Some(limit);
        trim.limit_at = Some(at);
        Ok(())
    }
}

impl Trim {
    fn parse(args: &Args<'_>, strategy_at: usize) -> Result<Trim, CommandError> {
        let mut threshold_at = strategy_at + 1;
        let mut is_approximate = false;
        let has_two_more = strategy_at + 2 < args.len();
        if has_two_more && matches!(args.at(threshold_at), b"~" | b"=") {
            is_approximate = args.at(threshold_at) == b"~";
            threshold_at += 1;
        }
        let threshold = args.at(threshold_at);
        let keep = if args.is(strategy_at, "MAXLEN") {
            let length = integer(threshold)?;
            Keep::Last(u64::try_from(length).map_err(|_| NEGATIVE_LENGTH)?)
        } else {
            Keep::From(id(threshold)?)
        };
        Ok(Trim {
            keep,
            is_approximate,
            limit: None,
            strategy_at,
            threshold_at,
            limit_at: None,
        })
    }

    /// Trims the stream. Returns the number of deleted entries.
    pub(super) fn run(&self, stream: &mut Guard<'_, Stream>) -> u64 {
        let precision = self.precision(stream.limits());
        stream.trim(self.keep, precision)
    }

    /// As [`Trim::run`], with regard to consumer groups. Logs its effects.
    pub(super) fn run_logged(
        &self,
        stream: &mut Guard<'_, Stream>,
        key: &[u8],
        references: References,
    ) -> u64 {
        let precision = self.precision(stream.limits());
        references.trim(stream, key, self.keep, precision)
    }

    fn precision(&self, limits: &Limits) -> Precision {
        match (self.is_approximate, self.limit) {
            (false, _) => Precision::Exact,
            (true, Some(0)) => Precision::WholeNodes(None),
            (true, Some(limit)) => Precision::WholeNodes(Some(limit as u64)),
            (true, None) => Precision::WholeNodes(Some(default_limit(limits))),
        }
    }

    /// True if a replay may delete other entries, because `~` depends on how entries are split into nodes.
    pub(super) fn is_inexact(&self) -> bool {
        self.is_approximate
    }
}

/// Default `LIMIT` of an approximate trim.
fn default_limit(limits: &Limits) -> u64 {
    match limits.stream_node_max_entries.saturating_mul(100) {
        ..=0 => 10_000,
        limit => limit.min(1_000_000) as u64,
    }
}

fn new_id(word: &[u8]) -> Option<NewId> {
    let (ms, sequence) = StreamId::parse_parts(word)?;
    Some(match sequence {
        Sequence::Auto => NewId::AutoSequence(ms),
        Sequence::Missing => NewId::Given(StreamId::new(ms, 0)),
        Sequence::Given(seq) => NewId::Given(StreamId { ms, seq }),
    })
}

/// Logs XADD or XTRIM in a form that has the same effect on every copy of the stream: with the generated id, and with the
/// exact threshold that an approximate trim has reached.
pub(super) fn log_exact(
    log: &mut ShardLog,
    args: &Args<'_>,
    options: &Options,
    stream: &Stream,
    made: Option<StreamId>,
) {
    if !log.is_read {
        return;
    }
    let mut length = itoa::Buffer::new();
    let (id, oldest) = (made.map(StreamId::text), stream.oldest_node().text());
    let inexact = options.trim.filter(Trim::is_inexact);
    let mut words: Vec<&[u8]> = Vec::with_capacity(args.len() + 1);
    let mut threshold: &[u8] = &[];
    if let Some(trim) = inexact {
        threshold = match trim.keep {
            Keep::Last(_) => length.format(stream.len()).as_bytes(),
            Keep::From(_) => oldest.bytes(),
        };
    }
    for (at, word) in args.iter().enumerate() {
        match (inexact, options.id, &id) {
            (Some(trim), _, _) if at == trim.strategy_at + 1 => words.push(b"="),
            (Some(trim), _, _) if at == trim.threshold_at => words.push(threshold),
            // The exact threshold makes LIMIT superfluous.
            (Some(trim), _, _)
                if trim
                    .limit_at
                    .is_some_and(|limit| (limit..=limit + 1).contains(&at)) => {}
            (_, Some((_, id_at)), Some(id)) if at == id_at => words.push(id.bytes()),
            _ => words.push(word),
        }
    }
    log.instead(&words);
}

/// Reads only up to the entry's id, as a field may have the name of an option.
pub(super) fn release_of_options(args: &Args<'_>) -> Option<Release> {
    let is_any = |at, words: &[&str]| words.iter().any(|word| args.is(at, word));
    let (mut at, mut need) = (2, None);
    loop {
        if is_any(at, &["idmp", "idmpauto"]) {
            return Some(Release::Redis8_6);
        } else if is_any(at, &["keepref", "delref", "acked"]) {
            need = Some(Release::Redis8_2);
        } else if is_any(at, &["maxlen", "minid", "limit"]) {
            at += 1 + usize::from(is_any(at + 1, &["=", "~"]));
        } else if !args.is(at, "nomkstream") {
            return need;
        }
        at += 1;
    }
}
