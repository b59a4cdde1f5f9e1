//! The arguments of the commands, with the errors of RedisTimeSeries.
//!
//! As there, an option counts wherever its name first stands, and other words are skipped. Clients rely on that: some send options after LABELS.

use crate::aggregate::{Aggregator, Grid};
use crate::chunk::Form;
use crate::filter::Filter;
use crate::range::{Aggregation, Direction, Range};
use crate::settings::{Labels, Policy, Tuning, is_chunk_size};
use crate::{Done, Error, MAX_TIME, Name, Span};

/// Some words of a command.
pub type Words<'a> = &'a [&'a [u8]];

/// Most aggregators of one AGGREGATION.
const MAX_AGGREGATORS: usize = 16;
/// Most labels after SELECTED_LABELS.
const MAX_SELECTED: usize = 50;

fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

/// The words after an option's name, if it is there.
pub fn after<'a>(words: Words<'a>, name: &str) -> Option<Words<'a>> {
    Some(&words[words.iter().position(|word| is(word, name))? + 1..])
}

/// The words before an option's name, or all.
fn before<'a>(words: Words<'a>, name: &str) -> Words<'a> {
    &words[..words.iter().take_while(|word| !is(word, name)).count()]
}

/// An empty word stands for a missing one.
fn word_at<'a>(words: Words<'a>, at: usize) -> &'a [u8] {
    words.get(at).copied().unwrap_or_default()
}

fn integer(word: &[u8]) -> Option<i64> {
    str::from_utf8(word).ok()?.parse().ok()
}

fn natural(word: &[u8]) -> Option<u64> {
    integer(word)?.try_into().ok()
}

fn float(word: &[u8]) -> Option<f64> {
    str::from_utf8(word).ok()?.parse().ok()
}

/// A number that may be infinite, but not NaN.
pub fn number(word: &[u8]) -> Option<f64> {
    float(word).filter(|number| !number.is_nan())
}

/// The value of a sample: a finite number, or NaN without a sign, which the log would lose.
pub fn value(word: &[u8]) -> Done<f64> {
    float(word)
        .filter(|value| !value.is_infinite())
        .map(|value| if value.is_nan() { f64::NAN } else { value })
        .ok_or(Error("ERR TSDB: invalid value"))
}

/// The time of a sample. `*` stands for `now`.
pub fn timestamp(word: &[u8], now: u64) -> Done<u64> {
    if word == b"*" {
        return Ok(now);
    }
    let time = integer(word).ok_or(Error("ERR TSDB: invalid timestamp"))?;
    time.try_into()
        .map_err(|_| Error("ERR TSDB: invalid timestamp, must be a nonnegative integer"))
}

/// The two ends of a range.
pub fn span(from: &[u8], to: &[u8]) -> Done<Span> {
    Ok(Span {
        from: if from == b"-" {
            0
        } else {
            natural(from).ok_or(Error("ERR TSDB: wrong fromTimestamp"))?
        },
        to: if to == b"+" {
            MAX_TIME
        } else {
            natural(to).ok_or(Error("ERR TSDB: wrong toTimestamp"))?
        },
    })
}

/// The policy after the option `name`.
pub fn policy(words: Words<'_>, name: &str) -> Done<Option<Policy>> {
    match after(words, name) {
        None => Ok(None),
        Some([]) => Err(Error("ERR TSDB: Couldn't parse DUPLICATE_POLICY")),
        Some([word, ..]) => Policy::named(word)
            .map(Some)
            .ok_or(Error("ERR TSDB: Unknown DUPLICATE_POLICY")),
    }
}

/// The labels of TS.CREATE.
pub fn labels(words: Words<'_>) -> Done<Option<Labels>> {
    let Some(rest) = after(words, "labels") else {
        return Ok(None);
    };
    let (pairs, _) = rest.as_chunks();
    if pairs.iter().any(|[name, value]| {
        name.is_empty() || value.is_empty() || value.iter().any(|byte| b"(),".contains(byte))
    }) {
        return Err(Error("ERR TSDB: Couldn't parse LABELS"));
    }
    Ok(Some(Labels::new(pairs.as_flattened())))
}

/// Returns `tuning` with the other options of TS.CREATE.
pub fn tuning(words: Words<'_>, mut tuning: Tuning) -> Done<Tuning> {
    if let Some(rest) = after(words, "retention") {
        tuning.retention =
            natural(word_at(rest, 0)).ok_or(Error("ERR TSDB: Couldn't parse RETENTION"))?;
    }
    if let Some(rest) = after(words, "chunk_size") {
        let size = integer(word_at(rest, 0)).ok_or(Error("ERR TSDB: Couldn't parse CHUNK_SIZE"))?;
        if !is_chunk_size(size as u64) {
            return Err(Error(
                "ERR TSDB: CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]",
            ));
        }
        tuning.chunk_size = size as u32;
    }
    tuning.form = match after(words, "encoding") {
        Some([word, ..]) if is(word, "compressed") => Form::Compressed,
        Some([word, ..]) if is(word, "uncompressed") => Form::Plain,
        Some(_) => return Err(Error("ERR TSDB: unknown ENCODING parameter")),
        None if after(words, "uncompressed").is_some() => Form::Plain,
        None => tuning.form,
    };
    tuning.policy = policy(words, "duplicate_policy")?.or(tuning.policy);
    if let Some(rest) = after(words, "ignore") {
        let (time, value) = integer(word_at(rest, 0))
            .zip(number(word_at(rest, 1)))
            .ok_or(Error("ERR TSDB: Couldn't parse IGNORE"))?;
        if time < 0 || value < 0.0 {
            return Err(Error("ERR TSDB: IGNORE arguments cannot be negative"));
        }
        tuning.ignored_time = time as u64;
        tuning.ignored_value = value;
    }
    Ok(tuning)
}

/// The name of an aggregator.
pub fn aggregator(word: &[u8]) -> Done<Aggregator> {
    Aggregator::named(word).ok_or(Error("ERR TSDB: Unknown aggregation type"))
}

/// The duration and the alignment of buckets.
pub fn grid(duration: &[u8], alignment: &[u8]) -> Done<Grid> {
    let duration = integer(duration).ok_or(Error("ERR TSDB: Couldn't parse AGGREGATION"))?;
    if duration <= 0 {
        return Err(Error("ERR TSDB: bucketDuration must be greater than zero"));
    }
    Ok(Grid {
        duration: duration as u64,
        alignment: natural(alignment).ok_or(Error("ERR TSDB: Couldn't parse alignTimestamp"))?,
    })
}

fn aggregation(words: Words<'_>) -> Done<Option<Aggregation>> {
    let align = after(words, "align").map(|rest| word_at(rest, 0));
    let Some(rest) = after(words, "aggregation") else {
        return align.map_or(Ok(None), |_| {
            Err(Error(
                "ERR TSDB: ALIGN parameter can only be used with AGGREGATION",
            ))
        });
    };
    let mut grid = grid(word_at(rest, 1), b"0")?;
    let aggregators = rest[0]
        .split(|byte| *byte == b',')
        .take(MAX_AGGREGATORS + 1)
        .map(aggregator)
        .collect::<Done<Vec<_>>>()?;
    if aggregators.len() > MAX_AGGREGATORS {
        return Err(Error("ERR TSDB: AGGREGATION takes at most 16 aggregators"));
    }
    let is_start = |word| is(word, "-") || is(word, "start");
    let is_end = |word| is(word, "+") || is(word, "end");
    grid.alignment = match align {
        None => 0,
        Some(word) if is_start(word) => natural(words[0]).ok_or(Error(
            "ERR TSDB: start alignment can only be used with explicit start timestamp",
        ))?,
        Some(word) if is_end(word) => natural(words[1]).ok_or(Error(
            "ERR TSDB: end alignment can only be used with explicit end timestamp",
        ))?,
        Some(word) => natural(word).ok_or(Error("ERR TSDB: unknown ALIGN parameter"))?,
    };
    let reported_offset = match after(words, "buckettimestamp")
        .map(|rest| word_at(rest, 0))
        .filter(|word| !is_start(word))
    {
        None => 0,
        Some(word) if is_end(word) => grid.duration,
        Some(word) if is(word, "~") || is(word, "mid") => grid.duration / 2,
        Some(_) => return Err(Error("ERR TSDB: unknown BUCKETTIMESTAMP parameter")),
    };
    Ok(Some(Aggregation {
        aggregators,
        grid,
        reported_offset,
        reports_empty: after(words, "empty").is_some(),
    }))
}

/// The words of TS.RANGE after its key.
pub fn range(words: Words<'_>, direction: Direction) -> Done<Range> {
    let mut range = Range {
        span: span(word_at(words, 0), word_at(words, 1))?,
        direction,
        times: Vec::new(),
        values: None,
        count: usize::MAX,
        aggregation: aggregation(words)?,
    };
    // `count` is also the name of an aggregator.
    if let Some(at) = words
        .windows(2)
        .position(|pair| is(pair[1], "count") && !is(pair[0], "aggregation"))
    {
        let count = words
            .get(at + 2)
            .ok_or(Error("ERR TSDB: COUNT argument is missing"))?;
        range.count = match integer(count).ok_or(Error("ERR TSDB: Couldn't parse COUNT"))? {
            ..=0 => return Err(Error("ERR TSDB: Invalid COUNT value")),
            count => count as usize,
        };
    }
    range.values = match after(words, "filter_by_value") {
        Some([min, max, ..]) => Some(
            number(min).ok_or(Error("ERR TSDB: Couldn't parse MIN"))?
                ..=number(max).ok_or(Error("ERR TSDB: Couldn't parse MAX"))?,
        ),
        Some(_) => {
            return Err(Error(
                "ERR TSDB: FILTER_BY_VALUE one or more arguments are missing",
            ));
        }
        None => None,
    };
    if let Some(rest) = after(words, "filter_by_ts") {
        range.times = rest.iter().map_while(|word| natural(word)).collect();
        range.times.sort_unstable();
        if range.times.is_empty() {
            return Err(Error(
                "ERR TSDB: FILTER_BY_TS one or more arguments are missing",
            ));
        }
    }
    Ok(range)
}

/// The labels that a reply shows of each series.
#[derive(Debug)]
pub enum Shown {
    /// WITHLABELS.
    All,
    /// SELECTED_LABELS, or none.
    Selected(Vec<Name>),
}

fn shown(words: Words<'_>) -> Done<Shown> {
    const OPTIONS: [&str; 7] = [
        "count",
        "aggregation",
        "align",
        "latest",
        "filter_by_ts",
        "filter_by_value",
        "excludeempty",
    ];
    match (after(words, "withlabels"), after(words, "selected_labels")) {
        (Some(_), Some(_)) => Err(Error(
            "ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together",
        )),
        (Some(_), None) => Ok(Shown::All),
        (None, None) => Ok(Shown::Selected(Vec::new())),
        (None, Some(rest)) => match OPTIONS.into_iter().fold(rest, before) {
            [] => Err(Error(
                "ERR TSDB: SELECT_LABELS should have at least 1 parameter",
            )),
            names if names.len() > MAX_SELECTED => {
                Err(Error("ERR TSDB: reached max size for SELECT_LABELS"))
            }
            names => Ok(Shown::Selected(
                names.iter().copied().map(Name::from).collect(),
            )),
        },
    }
}

/// GROUPBY with REDUCE.
#[derive(Debug)]
pub struct Grouping {
    /// The label whose values name the groups.
    pub label: Name,
    /// Combines the values of one timestamp.
    pub reducer: Aggregator,
}

fn grouping(words: Words<'_>) -> Done<Grouping> {
    match words {
        [label, reduce, reducer] if is(reduce, "reduce") => match Aggregator::named(reducer) {
            None | Some(Aggregator::First | Aggregator::Last | Aggregator::Twa) => {
                Err(Error("ERR TSDB: Invalid reducer type"))
            }
            Some(reducer) => Ok(Grouping {
                label: (*label).into(),
                reducer,
            }),
        },
        _ => Err(Error(
            "ERR TSDB: GROUPBY takes a label, REDUCE and a reducer",
        )),
    }
}

/// What a query wants of each series.
#[derive(Debug)]
pub enum Wanted {
    /// Its key.
    Key,
    /// Its newest sample.
    Newest,
    /// A range.
    Range(Range),
}

/// A query over the series that have certain labels.
#[derive(Debug)]
pub struct Request {
    /// Its conditions.
    pub filter: Filter,
    /// The result for each series.
    pub wanted: Wanted,
    /// The labels in the reply.
    pub shown: Shown,
    /// Only for ranges.
    pub grouping: Option<Grouping>,
    /// LATEST: the open buckets of rules count as samples of their targets.
    pub is_latest: bool,
    /// EXCLUDEEMPTY: series without a result are left out.
    pub excludes_empty: bool,
}

impl Request {
    /// A request without further options.
    pub fn new(filter: Filter, wanted: Wanted) -> Request {
        Request {
            filter,
            wanted,
            shown: Shown::Selected(Vec::new()),
            grouping: None,
            is_latest: false,
            excludes_empty: false,
        }
    }

    /// Parses the arguments of TS.MGET, or with a direction those of TS.MRANGE.
    pub fn parse(words: Words<'_>, direction: Option<Direction>) -> Done<Request> {
        let options = before(words, "filter");
        let range = direction
            .map(|direction| range(options, direction))
            .transpose()?;
        let mut conditions =
            after(words, "filter").ok_or(Error("ERR TSDB: missing FILTER argument"))?;
        let mut groups = None;
        if let Some(range) = &range {
            if after(options, "groupby").is_some() {
                return Err(Error("ERR TSDB: GROUPBY should always come after filter"));
            }
            groups = after(conditions, "groupby").map(grouping).transpose()?;
            conditions = before(conditions, "groupby");
            if conditions.is_empty() {
                return Err(Error("ERR TSDB: missing labels for filter argument"));
            }
            if groups.is_some() && after(options, "excludeempty").is_some() {
                return Err(Error("ERR TSDB: EXCLUDEEMPTY is not allowed with GROUPBY"));
            }
            if groups.is_some() && range.aggregators().len() > 1 {
                return Err(Error(
                    "ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified",
                ));
            }
        }
        Ok(Request {
            shown: shown(options)?,
            filter: Filter::parse(conditions)?,
            wanted: range.map_or(Wanted::Newest, Wanted::Range),
            grouping: groups,
            is_latest: after(options, "latest").is_some(),
            excludes_empty: after(options, "excludeempty").is_some(),
        })
    }
}
