//! Times in the format that operators read and write, in UTC: `2026-11-21T21:06:43Z`.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::{DateTime, date};

/// A time in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub i64);

/// Error: the text is not a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoMoment;

impl fmt::Display for NoMoment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a time has the form 2026-11-21T21:06:43Z (UTC), or is a number of seconds since 1970"
        )
    }
}

impl std::error::Error for NoMoment {}

impl Moment {
    /// Text for file names. Contains no colons, because some tools interpret them as the end of a host name.
    pub fn as_name(self) -> String {
        self.to_string().replace(':', "-")
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Timestamp::from_second(self.0) {
            Ok(time) => write!(f, "{time}"),
            // Beyond the calendar's years, -9999 to 9999.
            Err(_) => write!(f, "{}", self.0),
        }
    }
}

/// Parses the output of [`fmt::Display`]. `T` may be a blank; `Z` and the time of day may be missing. Also accepts seconds
/// since 1970.
impl FromStr for Moment {
    type Err = NoMoment;

    fn from_str(text: &str) -> Result<Self, NoMoment> {
        if let Ok(seconds) = text.parse() {
            return Ok(Moment(seconds));
        }
        let text = text.strip_suffix('Z').unwrap_or(text);
        let text = text.replacen(' ', "T", 1);
        // The default parser would accept an offset from UTC, and ignore it.
        let mut formats = ["%FT%T", "%FT%R", "%F"].iter();
        let time = formats.find_map(|format| DateTime::strptime(format, &text).ok());
        let since_1970 = time
            .ok_or(NoMoment)?
            .duration_since(date(1970, 1, 1).into());
        Ok(Moment(since_1970.as_secs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn moments_are_formatted_in_utc() {
        for (seconds, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_399, "2000-02-28T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_795_295_203, "2026-11-21T21:06:43Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
            (i64::MAX, "9223372036854775807"),
        ] {
            assert_eq!(Moment(seconds).to_string(), text);
            assert_eq!(text.parse(), Ok(Moment(seconds)));
        }
        assert_eq!(Moment(0).as_name(), "1970-01-01T00-00-00Z");
    }

    #[test]
    fn all_accepted_formats_are_parsed() {
        let noon = Ok(Moment(1_795_262_400));
        for text in [
            "1795262400",
            "2026-11-21T12:00:00",
            "2026-11-21 12:00",
            "2026-11-21T12:0:0",
            "2026-11-21 12:00:00Z",
        ] {
            assert_eq!(text.parse(), noon, "{text}");
        }
        assert_eq!("2026-11-21".parse(), Ok(Moment(1_795_219_200)));
        for text in [
            "",
            "today",
            "2026-02-30",
            "2026-13-01",
            "2026-11-21T24:00",
            "2026-11",
            "2026-11-21T1",
            "-",
            "2026-11-21T12:00:00+02:00",
        ] {
            assert_eq!(text.parse::<Moment>(), Err(NoMoment), "{text}");
        }
    }

    proptest! {
        #[test]
        fn moments_survive_a_round_trip(seconds in -62_000_000_000_i64..250_000_000_000) {
            prop_assert_eq!(Moment(seconds).to_string().parse(), Ok(Moment(seconds)));
        }
    }
}
