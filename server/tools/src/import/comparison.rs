//! Finds the keys that differ between the two sides, by their whole values and their expiries.

use super::DIFFERENT;
use super::streams::Streams;
use crate::live::definitions::Definitions;
use crate::live::dump::{self, Dump, Life};
use crate::live::losses::Losses;
use crate::live::pieces::Pieces;
use crate::live::reply::{integer, printable};
use crate::live::scan::Scanner;
use crate::live::side::Side;
use crate::live::{Key, Result, Trouble};
use crate::progress::ProgressLine;
use engine::search::schema::Definition;
use engine::time::UnixMillis;
use persistence::rdb::comparison::are_equal;
use std::process::ExitCode;

/// The difference in milliseconds up to which expiries count as equal, if the source tells only the time that is left.
const TOLERANCE: u64 = 2000;

pub(super) struct Comparison<'c> {
    pub(super) source: &'c mut Side,
    pub(super) target: &'c mut Side,
    pub(super) streams: &'c mut Streams,
}

impl Comparison<'_> {
    /// Returns the keys whose value or expiry differs between the source and the target.
    pub(super) fn differing(&mut self, keys: Vec<Key>) -> Result<Vec<Key>> {
        let sorted = dump::sort_by_size(self.source, keys)?;
        let mut differing = Vec::new();
        let mut undecided = sorted.large;
        for batch in sorted.batches {
            for (verdict, key) in self.compare_dumps(&batch)?.into_iter().zip(batch) {
                match verdict {
                    Some(true) => {}
                    Some(false) => differing.push(key),
                    None => undecided.push(key),
                }
            }
        }
        for key in undecided {
            match self.compare_pieces(&key) {
                Ok(true) => {}
                Ok(false) | Err(Trouble::Replaced) => differing.push(key),
                Err(trouble) => return Err(trouble),
            }
        }
        Ok(differing)
    }

    /// For each key, true if it is equal. None if DUMP does not show that.
    fn compare_dumps(&mut self, keys: &[Key]) -> Result<Vec<Option<bool>>> {
        dump::request(self.source, keys)?;
        dump::request(self.target, keys)?;
        keys.iter()
            .map(|key| {
                Ok(
                    match (dump::receive(self.source)?, dump::receive(self.target)?) {
                        (Dump::Missing, Dump::Missing) => Some(true),
                        (Dump::Missing, _) | (_, Dump::Missing) => Some(false),
                        (
                            Dump::Value { payload, expiry },
                            Dump::Value {
                                payload: copy,
                                expiry: copied_expiry,
                            },
                        ) => {
                            self.streams.note_payload(key, &payload);
                            Some(
                                self.is_same_time(expiry, copied_expiry)
                                    && are_equal(&payload, &copy),
                            )
                        }
                        _ => None,
                    },
                )
            })
            .collect()
    }

    fn compare_pieces(&mut self, key: &Key) -> Result<bool> {
        let Some(pieces) = Pieces::open(self.source, key)? else {
            return Ok(self.compare_dumps(std::slice::from_ref(key))? == [Some(true)]);
        };
        self.streams.note_kind(key, pieces.kind());
        match (dump::life(self.source, key)?, dump::life(self.target, key)?) {
            (Life::Until(one), Life::Until(other)) if self.is_same_time(one, other) => {
                pieces.equals(self.source, self.target)
            }
            _ => Ok(false),
        }
    }

    fn is_same_time(&self, one: Option<UnixMillis>, other: Option<UnixMillis>) -> bool {
        match one.zip(other) {
            Some((UnixMillis(one), UnixMillis(other))) if !self.source.has_exact_expiries => {
                one.abs_diff(other) <= TOLERANCE
            }
            _ => one == other,
        }
    }
}

/// Returns the keys that do not exist on `side`. All `keys` must be of one database.
pub(super) fn missing(side: &mut Side, keys: Vec<Key>) -> Result<Vec<Key>> {
    if lacks_database(side, &keys)? {
        return Ok(keys);
    }
    side.pace(keys.len());
    for key in &keys {
        side.send(key, &[b"EXISTS", &key.name]);
    }
    let mut missing = Vec::new();
    for key in keys {
        if integer(side.reply()?)? == 0 {
            missing.push(key);
        }
    }
    Ok(missing)
}

fn lacks_database(side: &mut Side, keys: &[Key]) -> Result<bool> {
    match keys.first() {
        Some(key) if key.db != 0 => Ok(!side.has_database(0, key.db)?),
        _ => Ok(false),
    }
}

/// `--verify`: prints a line for each difference, and changes nothing.
pub(super) fn verify(source: &mut Side, target: &mut Side) -> Result<ExitCode> {
    let mut progress = ProgressLine::new();
    let mut differences = 0;
    let mut report = |progress: &ProgressLine, line: String| {
        progress.say(line);
        differences += 1;
    };
    let mut scanner = Scanner::begin(source)?;
    while let Some(mut keys) = scanner.next(source)? {
        if !lacks_database(target, &keys)? {
            let mut comparison = Comparison {
                source,
                target,
                streams: &mut Streams::default(),
            };
            // A key may have expired between the reads of the two sides.
            for _ in 0..2 {
                keys = comparison.differing(keys)?;
            }
        }
        let mut absent = missing(target, keys.clone())?.into_iter().peekable();
        for key in keys {
            let what = if absent.next_if_eq(&key).is_some() {
                "only on the source"
            } else {
                "differs"
            };
            report(&progress, format!("{what}: {key}"));
        }
        scanner.show("comparing", &mut progress);
    }
    let mut scanner = Scanner::begin(target)?;
    while let Some(keys) = scanner.next(target)? {
        for key in missing(source, keys)? {
            if dump::life(target, &key)? != Life::Gone {
                report(&progress, format!("only on the target: {key}"));
            }
        }
        scanner.show("looking for further keys", &mut progress);
    }
    for line in differing_definitions(source, target)? {
        report(&progress, line);
    }
    source.check_layout()?;
    target.check_layout()?;
    if differences > 0 {
        progress.say(format_args!("Differences: {differences}"));
        return Ok(ExitCode::from(DIFFERENT));
    }
    progress.say(format_args!(
        "Both sides are equal, with {} keys",
        source.count_keys()?
    ));
    Ok(ExitCode::SUCCESS)
}

fn differing_definitions(
    source: &mut Side,
    target: &mut Side,
) -> Result<data::ordered::OrderedSet<String>> {
    let mut losses = Losses::default();
    let (one, other) = (
        Definitions::read(source, &mut losses)?,
        Definitions::read(target, &mut losses)?,
    );
    let libraries = one
        .libraries
        .keys()
        .chain(other.libraries.keys())
        .filter(|name| one.libraries.get(*name) != other.libraries.get(*name));
    let [ones, others] =
        [&one, &other].map(|side| Vec::from_iter(side.indexes.iter().map(shown_words)));
    let indexes = one.indexes.iter().chain(&other.indexes).filter(|index| {
        let words = shown_words(index);
        !ones.contains(&words) || !others.contains(&words)
    });
    Ok(libraries
        .map(|name| format!("differs: the library {}", printable(name)))
        .chain(indexes.map(|index| format!("differs: the index {}", printable(&index.name))))
        .chain(
            losses
                .lines()
                .iter()
                .map(|line| format!("not compared: {line}")),
        )
        .collect())
}

/// The words that create an index, without the value of EF_RUNTIME, which only some servers show.
fn shown_words(index: &Definition) -> Vec<Vec<u8>> {
    let mut words = Vec::new();
    for command in index.commands() {
        words.extend(command.as_args().iter().map(<[u8]>::to_vec));
    }
    let mut is_value = false;
    words.retain(|word| !std::mem::replace(&mut is_value, word == b"EF_RUNTIME"));
    words
}
