//! Parsing of numeric arguments by Redis's strict rules: the whole argument is the number, without blanks around it.

use super::error::CommandError;
use crate::value::string::float::parse_float;
use crate::value::string::parse_int;

/// Parses a 64-bit integer in its canonical form. Errors: `value is not an integer or out of range`.
#[inline]
pub fn integer(word: &[u8]) -> Result<i64, CommandError> {
    parse_int(word).ok_or(CommandError::NOT_AN_INTEGER)
}

/// Parses a floating-point number. Errors: `value is not a valid float`.
#[inline]
pub fn float(word: &[u8]) -> Result<f64, CommandError> {
    parse_float(word).ok_or(CommandError::NOT_A_FLOAT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_are_no_numbers_are_refused() {
        assert_eq!(float(b"a"), Err(CommandError::NOT_A_FLOAT));
    }

    #[test]
    fn integers_need_their_canonical_form() {
        assert_eq!(integer(b"-9223372036854775808"), Ok(i64::MIN));
        assert_eq!(integer(b"+1"), Err(CommandError::NOT_AN_INTEGER));
        assert_eq!(integer(b" 1"), Err(CommandError::NOT_AN_INTEGER));
    }
}
