//! Timeouts of blocking commands.

use super::error::CommandError;
use super::number::integer;
use crate::value::string::float::parse_float;

/// Time for which a client can be blocked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    /// Does not block.
    None,
    /// Until data arrives.
    Forever,
    /// At most this number of milliseconds.
    Millis(i64),
}

/// Longest timeout in milliseconds. Added to the current time it still fits 64 bits.
const LONGEST: i64 = i64::MAX - (1 << 46);

const NEGATIVE: CommandError = CommandError::new("ERR timeout is negative");
const OUT_OF_RANGE: CommandError = CommandError::new("ERR timeout is out of range");

/// Parses a timeout in seconds, possibly with a fraction, and rounds it up to milliseconds. 0 means forever.
pub fn seconds(word: &[u8]) -> Result<Timeout, CommandError> {
    let wrong = CommandError::new("ERR timeout is not a float or out of range");
    let seconds = parse_float(word)
        .filter(|seconds| !seconds.is_nan())
        .ok_or(wrong)?;
    let millis = (seconds * 1000.0).ceil();
    if millis < 0.0 {
        return Err(NEGATIVE);
    }
    if millis >= LONGEST as f64 {
        return Err(OUT_OF_RANGE);
    }
    Ok(of_millis(millis as i64))
}

/// Parses a timeout in milliseconds. 0 means forever.
pub fn millis(word: &[u8]) -> Result<Timeout, CommandError> {
    let wrong = CommandError::new("ERR timeout is not an integer or out of range");
    match integer(word).map_err(|_| wrong)? {
        ..0 => Err(NEGATIVE),
        millis if millis > LONGEST => Err(OUT_OF_RANGE),
        millis => Ok(of_millis(millis)),
    }
}

fn of_millis(millis: i64) -> Timeout {
    match millis {
        0 => Timeout::Forever,
        millis => Timeout::Millis(millis),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(result: Result<Timeout, CommandError>) -> String {
        result.unwrap_err().line().to_owned()
    }

    #[test]
    fn seconds_are_rounded_up_to_milliseconds() {
        assert_eq!(seconds(b"0"), Ok(Timeout::Forever));
        assert_eq!(seconds(b"0.00001"), Ok(Timeout::Millis(1)));
        assert_eq!(seconds(b"1.5"), Ok(Timeout::Millis(1500)));
        assert_eq!(seconds(b"0x10"), Ok(Timeout::Millis(16_000)));
        assert_eq!(error(seconds(b"-1")), "ERR timeout is negative");
        assert_eq!(error(seconds(b"inf")), "ERR timeout is out of range");
        assert_eq!(
            error(seconds(b"9223372036854775807")),
            "ERR timeout is out of range"
        );
        for word in [b"x".as_slice(), b"", b"nan", b"1 "] {
            assert_eq!(
                error(seconds(word)),
                "ERR timeout is not a float or out of range"
            );
        }
    }

    #[test]
    fn milliseconds_are_whole() {
        assert_eq!(millis(b"0"), Ok(Timeout::Forever));
        assert_eq!(millis(b"20"), Ok(Timeout::Millis(20)));
        assert_eq!(error(millis(b"-1")), "ERR timeout is negative");
        assert_eq!(
            error(millis(b"9223372036854775807")),
            "ERR timeout is out of range"
        );
        assert_eq!(
            error(millis(b"1.5")),
            "ERR timeout is not an integer or out of range"
        );
    }
}
