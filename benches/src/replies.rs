//! Finds the ends of RESP2 replies in a stream without storing them.

use crate::Failure;

/// Counts the replies that a connection still expects. Errors and nulls are failures: a server that refuses its work would
/// look fast.
#[derive(Default)]
pub struct Replies {
    /// Values whose first line is missing, including the elements of arrays that have begun.
    values: usize,
    /// Bytes of a bulk string and its line end that are missing.
    bulk: usize,
    /// Beginning of a line whose end is missing.
    line: Vec<u8>,
}

impl Replies {
    /// Expects `count` more replies.
    pub fn expect(&mut self, count: usize) {
        self.values += count;
    }

    /// Consumes received bytes. Returns true if all expected replies are complete.
    ///
    /// # Errors
    /// A reply is an error, a null, malformed or unexpected.
    pub fn consume(&mut self, mut bytes: &[u8]) -> Result<bool, Failure> {
        loop {
            let skipped = self.bulk.min(bytes.len());
            self.bulk -= skipped;
            bytes = &bytes[skipped..];
            let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
                self.line.extend_from_slice(bytes);
                return Ok(self.values == 0 && self.bulk == 0);
            };
            if self.line.is_empty() {
                self.begin_value(&bytes[..end])?;
            } else {
                let line = [&std::mem::take(&mut self.line), &bytes[..end]].concat();
                self.begin_value(&line)?;
            }
            bytes = &bytes[end + 1..];
        }
    }

    fn begin_value(&mut self, line: &[u8]) -> Result<(), Failure> {
        let unexpected = || format!("unexpected reply: {}", String::from_utf8_lossy(line).trim());
        self.values = self.values.checked_sub(1).ok_or_else(unexpected)?;
        match line {
            [b'+' | b':', ..] => {}
            [b'$', digits @ .., b'\r'] => self.bulk = length(digits).ok_or_else(unexpected)? + 2,
            [b'*', digits @ .., b'\r'] => self.values += length(digits).ok_or_else(unexpected)?,
            _ => return Err(unexpected().into()),
        }
        Ok(())
    }
}

/// None for the -1 of a null, and for anything else that is no length.
fn length(digits: &[u8]) -> Option<usize> {
    let add = |sum: u32, digit: &u8| {
        let digit = char::from(*digit).to_digit(10)?;
        sum.checked_mul(10)?.checked_add(digit)
    };
    Some(digits.iter().try_fold(0, add)? as usize)
}

#[cfg(test)]
mod tests {
    use super::Replies;

    #[test]
    fn replies_end_with_their_last_byte_however_they_are_cut() {
        let bytes = b"+OK\r\n*2\r\n:1\r\n*1\r\n$0\r\n\r\n*0\r\n$6\r\n-a\r\n*9\r\n";
        for size in 1..=bytes.len() {
            let mut replies = Replies::default();
            replies.expect(4);
            let pieces = bytes.chunks(size);
            let ends: Vec<bool> = pieces.map(|it| replies.consume(it).unwrap()).collect();
            assert_eq!(ends.iter().position(|end| *end), Some(ends.len() - 1));
        }
    }

    #[test]
    fn errors_nulls_and_surplus_replies_are_failures() {
        let wrong = [
            "-ERR no\r\n",
            "*1\r\n-ERR no\r\n",
            "$-1\r\n",
            "*-1\r\n",
            ":1\r\n:2\r\n",
            "$99999999999\r\n",
            "\n",
        ];
        for bytes in wrong {
            let mut replies = Replies::default();
            replies.expect(1);
            assert!(replies.consume(bytes.as_bytes()).is_err(), "{bytes:?}");
        }
    }
}
