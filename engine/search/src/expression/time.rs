//! Dates in expressions. Redis uses C's `strptime` and `gmtime`, which accept more texts and years than `jiff` does.

use jiff::civil::Weekday;
use jiff::fmt::strtime::{BrokenDownTime, Config, PosixCustom};
use jiff::{Timestamp, ZonedDateTime, tz::TimeZone};

use crate::arguments::parsed;

const DAY_SECONDS: i64 = 86_400;
/// The calendar repeats after this time, also with its weekdays.
const CYCLE_YEARS: i64 = 400;
const CYCLE_SECONDS: i64 = 146_097 * DAY_SECONDS;
const MONTHS: &str =
    "january february march april may june july august september october november december";
const WEEKDAYS: &str = "sunday monday tuesday wednesday thursday friday saturday";

/// A time in UTC.
pub(super) struct Moment {
    /// Since 1970.
    pub seconds: i64,
    /// The same time, but earlier by `cycles` if its year is out of the library's range.
    pub calendar: ZonedDateTime,
    cycles: i64,
}

/// The format for which a directive stands.
fn expansion(directive: u8) -> Option<&'static [u8]> {
    Some(match directive {
        b'c' => b"%a %b %e %T %Y",
        b'D' | b'x' => b"%m/%d/%y",
        b'F' => b"%Y-%m-%d",
        b'r' => b"%I:%M:%S %p",
        b'R' => b"%H:%M",
        b'T' | b'X' => b"%H:%M:%S",
        _ => return None,
    })
}

fn take_while<'a>(text: &mut &'a [u8], test: impl Fn(&u8) -> bool) -> &'a [u8] {
    let len = text.iter().take_while(|byte| test(byte)).count();
    text.split_off(..len).unwrap_or_default()
}

/// True for the bytes between `%` and its letter.
fn is_flag(byte: &u8) -> bool {
    byte.is_ascii_digit() || b"_-^#:.EO".contains(byte)
}

impl Moment {
    /// None if the year needs more than 32 bits.
    pub(super) fn at(seconds: f64) -> Option<Moment> {
        let seconds = seconds as i64;
        let cycles = Timestamp::from_second(seconds).map_or(seconds / CYCLE_SECONDS, |_| 0);
        let shifted = Timestamp::from_second(seconds - cycles * CYCLE_SECONDS).ok()?;
        let moment = Moment {
            seconds,
            calendar: shifted.to_zoned_datetime(TimeZone::UTC),
            cycles,
        };
        i32::try_from(moment.year()).is_ok().then_some(moment)
    }

    pub(super) fn year(&self) -> i64 {
        i64::from(self.calendar.year()) + self.cycles * CYCLE_YEARS
    }

    pub(super) fn format(&self, format: &[u8]) -> Option<String> {
        let format = if self.cycles == 0 {
            format
        } else {
            &self.with_true_years(format)?
        };
        let posix = Config::new().custom(PosixCustom::new());
        BrokenDownTime::from(&self.calendar)
            .to_string_with_config(&posix, format)
            .ok()
    }

    /// Replaces the directives that would show the shifted year of `calendar`.
    fn with_true_years(&self, mut format: &[u8]) -> Option<Vec<u8>> {
        let mut result = Vec::new();
        loop {
            result.extend(take_while(&mut format, |byte| *byte != b'%'));
            if format.split_off_first().is_none() {
                return Some(result);
            }
            let flags = take_while(&mut format, is_flag);
            let text = |number: i64| number.to_string().into_bytes();
            result.extend(match *format.split_off_first()? {
                b'Y' => text(self.year()),
                b'C' => text(self.year() / 100),
                b'G' => text(
                    i64::from(self.calendar.date().iso_week_date().year())
                        + self.cycles * CYCLE_YEARS,
                ),
                b's' => text(self.seconds),
                directive @ (b'c' | b'F') => self.with_true_years(expansion(directive)?)?,
                directive => [b"%", flags, &[directive]].concat(),
            });
        }
    }
}

/// The seconds since 1970. Text after the end of the format is ignored.
pub(super) fn parse(text: &[u8], format: &[u8]) -> Option<i64> {
    let mut reader = Reader {
        rest: text,
        ..Reader::default()
    };
    reader.read(format)?;
    reader.timestamp.or_else(|| reader.seconds())
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a [u8],
    timestamp: Option<i64>,
    century: Option<i64>,
    year_of_century: Option<i64>,
    month: Option<i8>,
    day: Option<i64>,
    /// Weeks, the weekday and the day of the year. They count unless there are a month and a day.
    other_parts: BrokenDownTime,
    hour: i64,
    has_twelve_hours: bool,
    is_afternoon: bool,
    minute: i64,
    second: i64,
    offset_seconds: i64,
}

impl Reader<'_> {
    fn read(&mut self, mut format: &[u8]) -> Option<()> {
        while let Some(byte) = format.split_off_first() {
            if *byte == b'%' {
                take_while(&mut format, is_flag);
                self.directive(*format.split_off_first()?)?;
            } else if byte.is_ascii_whitespace() {
                self.skip_blanks();
            } else if self.rest.split_off_first() != Some(byte) {
                return None;
            }
        }
        Some(())
    }

    fn directive(&mut self, letter: u8) -> Option<()> {
        self.skip_blanks();
        match letter {
            b'n' | b't' => {}
            b'%' => self.take("%").then_some(())?,
            b'Y' => {
                let year = self.sign().unwrap_or(1) * self.number(0, 9999)?;
                self.century = Some(year / 100);
                self.year_of_century = Some(year % 100);
            }
            b'C' => self.century = Some(self.number(0, 99)?),
            b'y' => self.year_of_century = Some(self.number(0, 99)?),
            b'm' => self.month = Some(self.number(1, 12)? as i8),
            b'b' | b'B' | b'h' => self.month = Some(self.name(MONTHS)? as i8 + 1),
            b'd' | b'e' => self.day = Some(self.number(1, 31)?),
            b'H' | b'k' => self.hour = self.number(0, 23)?,
            b'I' | b'l' => {
                self.hour = self.number(1, 12)? % 12;
                self.has_twelve_hours = true;
            }
            b'p' | b'P' => self.is_afternoon = self.name("am pm")? == 1,
            b'M' => self.minute = self.number(0, 59)?,
            b'S' => self.second = self.number(0, 61)?,
            b'f' | b'N' => {
                self.take(".");
                take_while(&mut self.rest, u8::is_ascii_digit);
            }
            b's' => {
                let sign = self.sign().unwrap_or(1);
                self.timestamp =
                    Some(sign * parsed::<i64>(take_while(&mut self.rest, u8::is_ascii_digit))?);
            }
            b'Q' if self.rest.first()?.is_ascii_alphabetic() => {
                take_while(&mut self.rest, |byte| {
                    byte.is_ascii_alphanumeric() || b"/_+-".contains(byte)
                });
            }
            b'z' | b'Q' => self.offset_seconds = self.offset()?,
            b'Z' => _ = take_while(&mut self.rest, |byte| !byte.is_ascii_whitespace()),
            _ => match expansion(letter) {
                Some(format) => self.read(format)?,
                None => self.other_part(letter)?,
            },
        }
        Some(())
    }

    fn other_part(&mut self, letter: u8) -> Option<()> {
        let number = match letter {
            b'a' | b'A' => self.name(WEEKDAYS)? as i64,
            b'u' => self.number(1, 7)? % 7,
            b'w' => self.number(0, 6)?,
            b'j' => self.number(1, 366)?,
            b'U' | b'V' | b'W' => self.number(0, 53)?,
            b'G' => self.number(0, 9999)?,
            b'g' => full_year(self.number(0, 99)?),
            _ => return None,
        };
        let parts = &mut self.other_parts;
        match letter {
            b'j' => parts.set_day_of_year(Some(number as i16)).ok()?,
            b'U' => parts.set_sunday_based_week(Some(number as i8)).ok()?,
            b'V' => parts.set_iso_week(Some(number as i8)).ok()?,
            b'W' => parts.set_monday_based_week(Some(number as i8)).ok()?,
            b'G' | b'g' => parts.set_iso_week_year(Some(number as i16)).ok()?,
            _ => parts.set_weekday(Weekday::from_sunday_zero_offset(number as i8).ok()),
        }
        Some(())
    }

    fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_ascii_start();
    }

    /// Takes a word in any case, if it follows.
    fn take(&mut self, word: &str) -> bool {
        let start = self.rest.get(..word.len());
        let follows = start.is_some_and(|start| start.eq_ignore_ascii_case(word.as_bytes()));
        if follows {
            self.rest = &self.rest[word.len()..];
        }
        follows
    }

    /// Takes one of the names, or its first three letters. Returns its index.
    fn name(&mut self, names: &str) -> Option<usize> {
        names
            .split(' ')
            .position(|name| self.take(name) || self.take(&name[..name.len().min(3)]))
    }

    fn sign(&mut self) -> Option<i64> {
        self.name("+ -").map(|index| [1, -1][index])
    }

    /// Numbers need no separators, so it takes only the digits that `max` has room for.
    fn number(&mut self, min: i64, max: i64) -> Option<i64> {
        self.rest.first().filter(|byte| byte.is_ascii_digit())?;
        let mut number = 0;
        for _ in 0..=max.ilog10() {
            if let [digit @ b'0'..=b'9', rest @ ..] = self.rest
                && number * 10 <= max
            {
                number = number * 10 + i64::from(digit - b'0');
                self.rest = rest;
            }
        }
        (min..=max).contains(&number).then_some(number)
    }

    /// Takes `Z`, `+02`, `+0200` or `+02:00`. Returns seconds.
    fn offset(&mut self) -> Option<i64> {
        if self.take("Z") {
            return Some(0);
        }
        let sign = self.sign()?;
        let mut seconds = 3600 * self.number(0, 99)?;
        for unit in [60, 1] {
            if let [b':', b'0'..=b'9', ..] | [b'0'..=b'9', ..] = self.rest {
                self.take(":");
                seconds += unit * self.number(0, 99).filter(|number| *number < 60)?;
            }
        }
        Some(sign * seconds)
    }

    fn seconds(&mut self) -> Option<i64> {
        let year = match self.century {
            Some(century) => century * 100 + self.year_of_century.unwrap_or(0),
            None => self.year_of_century.map_or(1900, full_year),
        };
        let mut parts = std::mem::take(&mut self.other_parts);
        parts.set_year(Some(year as i16)).ok()?;
        let mut seconds = self.hour * 3600 + self.minute * 60 + self.second - self.offset_seconds;
        if self.has_twelve_hours && self.is_afternoon {
            seconds += DAY_SECONDS / 2;
        }
        if self.month.is_some() && self.day.is_some() || parts.to_date().is_err() {
            // As in C, a day beyond the month's end is in the next month.
            seconds += (self.day.unwrap_or(1) - 1) * DAY_SECONDS;
            parts = BrokenDownTime::default();
            parts.set_year(Some(year as i16)).ok()?;
            parts.set_month(self.month.or(Some(1))).ok()?;
            parts.set_day(Some(1)).ok()?;
        }
        let midnight = TimeZone::UTC.to_timestamp(parts.to_datetime().ok()?).ok()?;
        Some(midnight.as_second() + seconds)
    }
}

/// The year that POSIX means by two digits.
fn full_year(digits: i64) -> i64 {
    digits + if digits < 69 { 2000 } else { 1900 }
}
