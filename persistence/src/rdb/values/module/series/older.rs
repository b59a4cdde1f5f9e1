//! Time series that RedisTimeSeries saved before 1.12, in the encodings 0 to 7. They are only read.
//!
//! ```text
//! 1.0, 1.2  s key | retention | samples of a chunk | from 1.2: options | labels | no rules: 0 | count | (time | d value) ..
//! 1.4 on    as encoding 8 without IGNORE. Early ones also lack the policy, the alignment of a rule, and the flags in its state
//! ```
//!
//! The layouts come from files with the encodings 0, 1, 2 and 7. So the reader ignores the number of the encoding, and tells the
//! layout by the kinds of the fields. It rewrites them in encoding 8, whose reader then checks them.

use engine::series::aggregate::Aggregator;
use engine::series::settings::Policy;
use engine::series::{MAX_TIME, Sample};
use engine::value::series::Series;

use super::super::Field::{self, Double, Number};
use super::super::{Fault, FaultKind, Reader, Writer, read_fields, write_fields};
use super::USUAL;
use crate::rdb::format::Version;

/// The bytes of a sample in the releases that count a chunk's size in samples.
const SAMPLE_BYTES: u64 = 16;
/// The two fields of IGNORE when it is off.
const NO_IGNORE: [Field<'_>; 2] = [Number(0), Double(0.0)];

/// Reads a value with its end.
pub(in crate::rdb::values::module) fn read(reader: &mut Reader<'_>) -> Result<Series, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let fields = read_fields(reader)?;
    // Some encodings have a policy, and others don't.
    let with_policy = [true, false].map(|has_policy| with_chunks(&fields, has_policy));
    let found = with_policy.into_iter().flatten().next();
    found.or_else(|| with_samples(&fields)).ok_or(fault)
}

fn read_as_usual(fields: &[Field<'_>]) -> Option<Series> {
    let mut bytes = Vec::new();
    write_fields(fields, &mut Writer::new(&mut bytes, Version::V10, false));
    let mut reader = Reader::new(&bytes);
    let series = super::read(USUAL, &mut reader).ok()?;
    (reader.left() == 0).then_some(series)
}

/// Splits after the number of labels and their names and values.
fn split_labels<'f, 'a>(fields: &'f [Field<'a>]) -> Option<(&'f [Field<'a>], &'f [Field<'a>])> {
    let Number(count) = fields.first()? else {
        return None;
    };
    fields.split_at_checked(
        usize::try_from(*count)
            .ok()?
            .checked_mul(2)?
            .checked_add(1)?,
    )
}

/// The layout of 1.0 and 1.2. A rule is refused: its target does not name its source there, so it would end without a word.
fn with_samples(fields: &[Field<'_>]) -> Option<Series> {
    let (key, retention, chunk_samples, options, rest) = match fields {
        // With options there is one more number before the first label, or before the first sample's value.
        [key, retention, Number(size), rest @ ..] if lists_samples(rest).is_some() => {
            (key, retention, size, &Number(0), rest)
        }
        [key, retention, Number(size), options, rest @ ..] => (key, retention, size, options, rest),
        _ => return None,
    };
    let (labels, samples) = lists_samples(rest)?;
    let head = [
        key.clone(),
        retention.clone(),
        Number(chunk_samples.saturating_mul(SAMPLE_BYTES)),
        options.clone(),
        Number(0),
        Double(0.0),
        Number(0),
        Number(0),
        Number(0),
    ];
    let mut series =
        read_as_usual(&[&head, &NO_IGNORE[..], labels, &[Number(0), Number(0)]].concat())?;
    for pair in samples.chunks(2) {
        let [Number(time @ ..=MAX_TIME), Double(value)] = *pair else {
            return None;
        };
        series.add(Sample { time, value }, Policy::Last).ok()?;
    }
    Some(series)
}

/// The labels and the samples, if these fields are labels, no rules, and a list of samples.
fn lists_samples<'f, 'a>(fields: &'f [Field<'a>]) -> Option<(&'f [Field<'a>], &'f [Field<'a>])> {
    let (labels, [Number(0), Number(count), samples @ ..]) = split_labels(fields)? else {
        return None;
    };
    (count.checked_mul(2) == Some(samples.len() as u64)).then_some((labels, samples))
}

/// The layout from 1.4 on.
fn with_chunks(fields: &[Field<'_>], has_policy: bool) -> Option<Series> {
    // From the key to the number of samples.
    let (head, mut rest) = fields.split_at_checked(7)?;
    let mut usual = head.to_vec();
    usual.push(if has_policy {
        rest.split_off_first()?.clone()
    } else {
        Number(0)
    });
    let source_fields = if *rest.first()? == Number(0) { 1 } else { 2 };
    usual.extend_from_slice(rest.split_off(..source_fields)?);
    usual.extend(NO_IGNORE);
    let (labels, [Number(rule_count), rest @ ..]) = split_labels(rest)? else {
        return None;
    };
    usual.extend_from_slice(labels);
    usual.push(Number(*rule_count));
    let is_plain = matches!(head[3], Number(options) if options & 1 == 1);
    let (mut rules, chunks) = split_chunks(rest, if is_plain { 4 } else { 11 })?;
    for _ in 0..*rule_count {
        // The next rule begins with its target and its duration.
        let mut later = rules.windows(2).skip(1);
        let next = later.position(|pair| matches!(pair, [Field::String(_), Number(_)]));
        let length = next.map_or(rules.len(), |position| position + 1);
        add_rule(rules.split_off(..length)?, &mut usual)?;
    }
    usual.extend_from_slice(chunks);
    read_as_usual(&usual).filter(|_| rules.is_empty())
}

/// Splits before the number of the chunks at the end. Each has `chunk_fields` fields, of which only the last is no number.
fn split_chunks<'f, 'a>(
    fields: &'f [Field<'a>],
    chunk_fields: usize,
) -> Option<(&'f [Field<'a>], &'f [Field<'a>])> {
    let is_chunk = |chunk: &&[Field<'_>]| matches!(chunk, [numbers @ .., Field::String(_)] if numbers.iter().all(|field| matches!(field, Number(_))));
    let count = fields
        .rchunks_exact(chunk_fields)
        .take_while(is_chunk)
        .count();
    let (before, chunks) = fields.split_at(fields.len().checked_sub(count * chunk_fields + 1)?);
    (chunks[0] == Number(count as u64)).then_some((before, chunks))
}

fn add_rule<'a>(rule: &[Field<'a>], usual: &mut Vec<Field<'a>>) -> Option<()> {
    let (head, state) = rule.split_at(rule.iter().position(|field| matches!(field, Double(_)))?);
    let (target, duration, alignment, kind, start) = match head {
        [target, duration, Number(kind), start] => (target, duration, &Number(0), kind, start),
        [target, duration, alignment, Number(kind), start] => {
            (target, duration, alignment, kind, start)
        }
        _ => return None,
    };
    usual.extend([target, duration, alignment, &Number(*kind), start].map(Field::clone));
    // A flag that is a string has no place in encoding 8.
    let kept = Vec::from_iter(
        state
            .iter()
            .filter(|field| !matches!(field, Field::String(_)))
            .cloned(),
    );
    let lacks_flag = matches!(
        (
            Aggregator::ALL.get((*kind as usize).wrapping_sub(1))?,
            kept.len()
        ),
        (Aggregator::First, 1) | (Aggregator::Avg, 2)
    );
    usual.extend(kept);
    usual.extend(lacks_flag.then_some(Number(0)));
    Some(())
}

#[cfg(test)]
mod tests {
    use super::super::TYPE;
    use super::*;
    use crate::rdb::values::module::dumps::{damaged, decoded};
    use engine::random::Random;
    use engine::value::Contents;

    /// A value whose fields are words: a number, a double with a point, `@` for a plain chunk with one sample, or a string.
    fn dump(encoding: u64, words: &str) -> Vec<u8> {
        let chunk = [&100u64.to_le_bytes()[..], &3f64.to_le_bytes(), &[0; 32]].concat();
        let field = |word: &str| match (word.parse(), word.parse()) {
            (Ok(number), _) => Number(number),
            (_, Ok(double)) => Double(double),
            _ if word == "@" => Field::String(chunk.clone().into()),
            _ => Field::String(word.as_bytes().to_vec().into()),
        };
        Field::encode_all(
            TYPE | encoding,
            &Vec::from_iter(words.split(' ').map(field)),
        )
    }

    fn series(bytes: &[u8]) -> Option<Series> {
        match decoded(bytes)? {
            Contents::Series(series) => Some(series),
            _ => None,
        }
    }

    const WITH_RULES: [&str; 3] = [
        "k 500 48 1 100 3.0 1 0 1 a b 2 low 1000 1 0 9.0 2.0 x mean 1000 4 0 8.0 2.0 1 100 1 48 @",
        "k 500 48 1 100 3.0 1 0 0 1 a b 2 low 1000 1 0 9.0 2.0 x mean 1000 4 0 8.0 2.0 0 1 100 1 48 @",
        "k 500 48 1 100 3.0 1 0 0 1 a b 2 low 1000 0 1 0 9.0 2.0 mean 1000 0 4 0 8.0 2.0 0 1 100 1 48 @",
    ];
    const WITHOUT_RULES: [&str; 4] = [
        "k 500 3 1 a b 0 2 50 1.0 100 3.0",
        "k 500 3 1 1 a b 0 2 50 1.0 100 3.0",
        "k 500 48 1 100 3.0 1 1 raw 1 a b 0 1 100 1 48 @",
        "k 500 48 1 100 3.0 1 2 1 raw 1 a b 0 1 100 1 48 @",
    ];

    #[test]
    fn each_layout_gives_the_same_settings_and_newest_sample() {
        for words in WITH_RULES.iter().chain(&WITHOUT_RULES) {
            let series = series(&dump(2, words)).expect(words);
            let settings = series.settings();
            assert_eq!(
                series.newest(),
                Some(Sample {
                    time: 100,
                    value: 3.0
                }),
                "{words}"
            );
            assert_eq!(
                (settings.tuning.retention, settings.tuning.chunk_size),
                (500, 48),
                "{words}"
            );
            assert_eq!(settings.labels.iter().count(), 1, "{words}");
            assert_eq!(
                settings.source().is_some(),
                words.contains("raw"),
                "{words}"
            );
        }
    }

    #[test]
    fn rules_keep_their_open_buckets() {
        for words in WITH_RULES {
            let series = series(&dump(7, words)).expect(words);
            let latest = [&b"low"[..], b"mean"]
                .map(|target| series.latest_for(target).map(|sample| sample.value));
            assert_eq!(latest, [Some(2.0), Some(4.0)], "{words}");
        }
        assert!(series(&dump(1, "k 0 3 0 0 1 sum 1000 3 5.0 0")).is_none());
    }

    #[test]
    fn damaged_bytes_are_refused_or_give_a_usable_series() {
        let mut random = Random::new(1);
        for words in WITH_RULES.iter().chain(&WITHOUT_RULES) {
            let dump = dump(2, words);
            assert!((0..dump.len()).all(|length| decoded(&dump[..length]).is_none()));
            for _ in 0..2000 {
                if let Some(mut series) = series(&damaged(&dump, &mut random)) {
                    let sample = Sample {
                        time: 5000,
                        value: 1.5,
                    };
                    assert!(series.add(sample, Policy::Last).is_ok());
                }
            }
        }
    }
}
