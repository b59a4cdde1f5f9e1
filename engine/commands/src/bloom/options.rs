//! The arguments that describe a new filter. BF.RESERVE and BF.INSERT have the same limits, but different errors.

use std::ops::RangeInclusive;

use super::row::NOT_FOUND;
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::limits::BloomDefaults;
use engine::value::bloom::Bloom;
use engine::value::sketches::Sketch;
use engine::value::string::float::parse_float;
use engine::value::string::parse_int;

const TOO_LARGE: CommandError = CommandError::new("ERR Insufficient memory to create filter");
const CAPACITIES: RangeInclusive<i64> = 1..=1 << 30;
/// 0 means that the filter does not scale.
const EXPANSIONS: RangeInclusive<i64> = 0..=1 << 15;
/// A higher error rate is lowered to this one.
const HIGHEST_ERROR: f64 = 0.25;

pub(super) struct Options {
    capacity: Option<i64>,
    error: Option<f64>,
    expansion: Option<i64>,
    scales: bool,
    may_create: bool,
    /// Index of the first item among the arguments.
    pub(super) first_item: usize,
}

impl Options {
    /// Those of BF.ADD and BF.MADD.
    pub(super) const DEFAULT: Options = Options {
        capacity: None,
        error: None,
        expansion: None,
        scales: true,
        may_create: true,
        first_item: 2,
    };

    pub(super) fn of_reserve(args: &Args<'_>) -> CommandResult<Options> {
        let mut options = Options {
            error: Some(error_rate(args.at(2))?),
            capacity: Some(integer(args.at(3), "capacity", CAPACITIES)?),
            ..Options::DEFAULT
        };
        let mut words = args.skip(4).iter();
        while let Some(word) = words.next() {
            match &word.to_ascii_lowercase()[..] {
                b"nonscaling" => options.scales = false,
                b"expansion" => {
                    let word = words.next().ok_or(CommandError::new("ERR no expansion"))?;
                    options.expansion = Some(integer(word, "expansion", EXPANSIONS)?);
                }
                _ => return Err(CommandError::SYNTAX),
            }
        }
        match options.expansion {
            Some(1..) if !options.scales => {
                Err(CommandError::new("Nonscaling filters cannot expand"))
            }
            _ => Ok(options),
        }
    }

    pub(super) fn of_insert(args: &Args<'_>) -> CommandResult<Options> {
        let (mut options, mut indices) = (Options::DEFAULT, 2..args.len());
        let mut next = || {
            indices
                .next()
                .ok_or_else(|| CommandError::arity("bf.insert"))
        };
        let bad = |line| move |_| CommandError::new(line);
        loop {
            match &args.at(next()?).to_ascii_lowercase()[..] {
                b"capacity" => {
                    options.capacity = Some(
                        integer(args.at(next()?), "capacity", CAPACITIES)
                            .map_err(bad("Bad capacity"))?,
                    )
                }
                b"error" => {
                    options.error =
                        Some(error_rate(args.at(next()?)).map_err(bad("Bad error rate"))?)
                }
                b"expansion" => {
                    options.expansion = Some(
                        integer(args.at(next()?), "expansion", EXPANSIONS)
                            .map_err(bad("Bad expansion"))?,
                    )
                }
                b"nocreate" => options.may_create = false,
                b"nonscaling" => options.scales = false,
                b"items" => {
                    return Ok(Options {
                        first_item: next()?,
                        ..options
                    });
                }
                _ => return Err(CommandError::new("Unknown argument received")),
            }
        }
    }

    /// Creates the filter. Also returns its error rate, capacity and growth as words of BF.RESERVE,
    /// for readers of the log that have other `defaults`. Its bitmap may take `room` bytes.
    pub(super) fn create(
        &self,
        defaults: BloomDefaults,
        room: usize,
    ) -> CommandResult<(Bloom, Vec<String>)> {
        if !self.may_create {
            return Err(NOT_FOUND);
        }
        let error = self.error.unwrap_or(defaults.error_rate.min(HIGHEST_ERROR));
        let (capacity, expansion) = (
            self.capacity.unwrap_or(defaults.capacity),
            self.expansion.unwrap_or(defaults.expansion),
        );
        let mut words = vec![format!("{error:?}"), capacity.to_string()];
        if self.scales || self.expansion.is_some() {
            words.extend(["EXPANSION".to_owned(), expansion.to_string()]);
        }
        if !self.scales {
            words.push("NONSCALING".to_owned());
        }
        let bloom = Bloom::new(
            capacity as u64,
            error,
            expansion as u32,
            self.scales && expansion > 0,
        );
        Ok((fitting(bloom.ok_or(TOO_LARGE)?, room)?, words))
    }
}

/// Refuses a new filter whose bitmaps exceed `room` bytes. None of their pages is allocated yet.
pub(super) fn fitting(bloom: Bloom, room: usize) -> CommandResult<Bloom> {
    if bloom.cells().len() <= room {
        Ok(bloom)
    } else {
        Err(TOO_LARGE)
    }
}

fn error_rate(word: &[u8]) -> CommandResult<f64> {
    match parse_float(word).ok_or(CommandError::new("ERR bad error rate"))? {
        rate if rate > 0.0 && rate < 1.0 => Ok(rate.min(HIGHEST_ERROR)),
        _ => Err(CommandError::new(
            "ERR error rate must be in the range (0.000000, 1.000000)",
        )),
    }
}

fn integer(word: &[u8], name: &str, range: RangeInclusive<i64>) -> CommandResult<i64> {
    let (least, most) = (range.start(), range.end());
    match parse_int(word) {
        Some(number) if range.contains(&number) => Ok(number),
        Some(_) => Err(CommandError::with(format!(
            "ERR {name} must be in the range [{least}, {most}]"
        ))),
        None => Err(CommandError::with(format!("ERR bad {name}"))),
    }
}
