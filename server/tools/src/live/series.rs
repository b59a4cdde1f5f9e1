//! Puts the rules of a time series back into its payload. DUMP leaves them out, so they come from TS.INFO.
//!
//! Darter also tells the open bucket of each rule there. RedisTimeSeries tells only the bucket's result, as the latest sample of the
//! rule's target. For some aggregators the result is all the state. For the others the state is computed from the samples, which
//! may not be all that the bucket has seen, so the result has to confirm it.

use data::resp::value::Value as Reply;
use engine::series::aggregate::{Aggregator, Totals};
use engine::series::cursor::Cursor;
use engine::series::rule::{MAX_RULES, OpenBucket, Rule};
use engine::series::{MAX_TIME, Sample, Span, options};
use engine::value::collection::Variant;
use engine::value::series::Series;
use persistence::rdb::format::Version;
use persistence::rdb::payload;

use super::dump::Dumped;
use super::side::Side;
use super::{Key, Result};
use crate::reach::reply::{bytes, elements, fixed, integer, list, number, printable, word};

const UNTOLD_RULES: &str = "the rules of time series, as TS.INFO does not tell them";
const UNTOLD_BUCKETS: &str = "a part of the open buckets of rules, as the source has dropped their samples or does not tell them";
/// The relative difference up to which two results count as equal. Servers add their samples in different orders.
const ROUNDING: f64 = 1e-9;

/// Completes the payloads of these series.
pub(super) fn add_rules(side: &mut Side, all: Vec<(&Key, &mut Dumped)>) -> Result<()> {
    for (key, _) in &all {
        side.send(key, &[b"TS.INFO", &key.name, b"BUCKETS"]);
    }
    let infos = all
        .iter()
        .map(|_| side.reply())
        .collect::<Result<Vec<_>>>()?;
    for ((key, dumped), mut info) in all.into_iter().zip(infos) {
        if matches!(info, Reply::Error(_)) {
            info = side.ask(key, &[b"TS.INFO", &key.name])?;
        }
        match info {
            Reply::Array(fields) => complete(side, key, dumped, &fields)?,
            // The key has changed since, and will be read again.
            Reply::Error(why)
                if ["does not exist", "WRONGTYPE"]
                    .iter()
                    .any(|text| printable(&why).contains(text)) => {}
            _ => dumped.lacks = Some(UNTOLD_RULES),
        }
    }
    Ok(())
}

fn complete(side: &mut Side, key: &Key, dumped: &mut Dumped, info: &[Reply]) -> Result<()> {
    let rules = list(info, "rules").filter(|rules| rules.len() <= MAX_RULES);
    let rules: Option<Vec<Rule>> = rules.and_then(|rules| rules.iter().map(rule_of).collect());
    let source = word(info, "sourceKey");
    if source.is_none() && rules.as_ref().is_some_and(Vec::is_empty) {
        return Ok(());
    }
    let mut value = payload::decode(&dumped.payload).ok();
    let series = value
        .as_mut()
        .and_then(|value| Series::of_mut(value.collection_mut()?));
    let Some((series, rules)) = series.zip(rules) else {
        dumped.lacks = Some(UNTOLD_RULES);
        return Ok(());
    };
    series.forget_all();
    if let Some(source) = source {
        series.set_source(&source);
    }
    for (index, rule) in rules.into_iter().enumerate() {
        let target = Key {
            db: key.db,
            name: rule.target.to_vec(),
        };
        let bucket = match list(info, "openBuckets").and_then(|buckets| buckets.get(index)) {
            Some(told) => told_bucket(&rule, told),
            None => inferred_bucket(side, key, &target, &rule, series)?,
        };
        if !side.selection.has(&target) {
            dumped.lacks = Some("rules of time series whose targets are not selected");
            continue;
        }
        dumped.related.push(target.name);
        series.add_rule(
            rule,
            match bucket {
                Bucket::Exact(bucket) => bucket,
                Bucket::Approximate(bucket) => {
                    dumped.lacks = Some(UNTOLD_BUCKETS);
                    bucket
                }
            },
        );
    }
    if let Some(value) = value {
        dumped.payload = payload::dump(value.as_ref(), Version::V10, false);
    }
    Ok(())
}

/// RedisTimeSeries before 1.8 has no alignment.
fn rule_of(reply: &Reply) -> Option<Rule> {
    let mut parts = elements(reply.clone()).ok()?.into_iter();
    let target = bytes(parts.next()?).ok()?;
    let duration = bytes(parts.next()?).ok()?;
    let aggregator = bytes(parts.next()?).ok()?;
    let alignment = bytes(parts.next().unwrap_or(Reply::Integer(0))).ok()?;
    Some(Rule {
        target: target.into(),
        aggregator: options::aggregator(&aggregator).ok()?,
        grid: options::grid(&duration, &alignment).ok()?,
    })
}

/// The open bucket of a rule. None if the rule has seen no sample.
enum Bucket {
    Exact(Option<OpenBucket>),
    Approximate(Option<OpenBucket>),
}

fn double(text: &[u8]) -> Option<f64> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// Reads an element of `openBuckets`.
fn told_bucket(rule: &Rule, told: &Reply) -> Bucket {
    let Reply::Array(fields) = told else {
        return Bucket::Exact(None);
    };
    let whole = |name| {
        u64::try_from(number(fields, name)?)
            .ok()
            .filter(|number| *number <= MAX_TIME)
    };
    let real = |name| double(&word(fields, name)?);
    let read = || {
        Some(OpenBucket {
            span: rule.grid.bucket(whole("startTimestamp")?),
            totals: Totals {
                count: whole("count")?,
                nans: whole("countNan")?,
                sum: real("sum")?,
                scaled_sum: real("scaledSum")?,
                squares: real("sumOfSquares")?,
                min: real("min")?,
                max: real("max")?,
                first: Sample {
                    time: whole("firstTimestamp")?,
                    value: real("first")?,
                },
                last: Sample {
                    time: whole("lastTimestamp")?,
                    value: real("last")?,
                },
                area: real("area")?,
            },
        })
    };
    read().map_or(Bucket::Approximate(None), |bucket| {
        Bucket::Exact(Some(bucket))
    })
}

/// The state of an aggregator that needs nothing but its result so far.
fn totals_from_result(aggregator: Aggregator, result: Sample) -> Option<Totals> {
    let mut totals = Totals::default();
    match aggregator {
        Aggregator::Sum
        | Aggregator::Min
        | Aggregator::Max
        | Aggregator::First
        | Aggregator::Last => totals.add(result),
        Aggregator::Count | Aggregator::CountAll => totals.count = result.value as u64,
        Aggregator::CountNan => totals.nans = result.value as u64,
        Aggregator::Avg
        | Aggregator::Range
        | Aggregator::StdP
        | Aggregator::StdS
        | Aggregator::VarP
        | Aggregator::VarS
        | Aggregator::Twa => return None,
    }
    Some(totals)
}

fn inferred_bucket(
    side: &mut Side,
    key: &Key,
    target: &Key,
    rule: &Rule,
    series: &Series,
) -> Result<Bucket> {
    let newest = Span::at(series.newest().unwrap_or_default().time);
    let mut computed = None;
    let is_computed = rule
        .revise(&mut computed, newest, series, &mut Cursor::default())
        .is_ok();
    // The keys of a rule are on one server.
    let latest = side.ask(key, &[b"TS.GET", &target.name, b"LATEST"])?;
    let (Some(bucket), Reply::Array(_)) = (computed, &latest) else {
        let is_exact = is_computed && computed.is_none();
        return Ok(if is_exact {
            Bucket::Exact(None)
        } else {
            Bucket::Approximate(computed)
        });
    };
    let sample = fixed(latest).ok().and_then(|[time, value]| {
        Some(Sample {
            time: integer(time).ok()?.try_into().ok()?,
            value: double(&bytes(value).ok()?)?,
        })
    });
    let Some(result) = sample.filter(|sample| sample.time == bucket.span.from) else {
        // The rule is younger than the newest sample.
        return Ok(Bucket::Exact(None));
    };
    if let Some(totals) = totals_from_result(rule.aggregator, result) {
        return Ok(Bucket::Exact(Some(OpenBucket { totals, ..bucket })));
    }
    let is_confirmed = series.retention_start() <= bucket.span.from
        && rule
            .result(&bucket)
            .is_some_and(|own| (own.value - result.value).abs() <= ROUNDING * result.value.abs());
    Ok(if is_confirmed {
        Bucket::Exact(computed)
    } else {
        Bucket::Approximate(computed)
    })
}
