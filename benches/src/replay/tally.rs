//! Counts the replies of a connection, and the errors and nulls in them.

use crate::Failure;

/// Replies which show that a command found no work. A replay that had more of them than its recording would look fast.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Failures {
    /// Error replies, also within arrays.
    pub(super) errors: usize,
    /// Nulls, and the negative numbers by which BullMQ's scripts report a missing job.
    pub(super) nulls: usize,
}

/// A stream of replies in RESP2 or RESP3.
#[derive(Default)]
pub(super) struct Tally {
    /// Number of complete replies.
    pub(super) replies: usize,
    /// Values that the present reply still lacks.
    missing_values: usize,
    /// The beginning of a value.
    unread: Vec<u8>,
}

impl Tally {
    pub(super) fn consume(&mut self, bytes: &[u8], failures: &mut Failures) -> Result<(), Failure> {
        self.unread.extend_from_slice(bytes);
        let mut rest = &self.unread[..];
        while let Some(line_end) = rest.iter().position(|byte| *byte == b'\n') {
            let mut value_bytes = line_end + 1;
            let mut elements = 0;
            match &rest[..line_end] {
                [b'$' | b'*' | b':', b'-', ..] | b"_\r" => failures.nulls += 1,
                [b'-', ..] => failures.errors += 1,
                [b'+' | b':' | b',' | b'#', ..] => {}
                [b'$' | b'=', digits @ .., b'\r'] => value_bytes += length(digits)? + 2,
                [b'*' | b'~' | b'>', digits @ .., b'\r'] => elements = length(digits)?,
                [b'%', digits @ .., b'\r'] => elements = 2 * length(digits)?,
                line => return Err(format!("unexpected reply: {}", line.escape_ascii()).into()),
            }
            let Some(after) = rest.get(value_bytes..) else {
                break;
            };
            rest = after;
            self.missing_values = self.missing_values.saturating_sub(1) + elements;
            if self.missing_values == 0 {
                self.replies += 1;
            }
        }
        let read = self.unread.len() - rest.len();
        self.unread.drain(..read);
        Ok(())
    }
}

fn length(digits: &[u8]) -> Result<usize, Failure> {
    Ok(std::str::from_utf8(digits)?.parse::<u32>()? as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counts_do_not_depend_on_how_the_bytes_are_cut() {
        let bytes =
            b"%1\r\n+a\r\n,1.5\r\n*3\r\n-ERR no\r\n*1\r\n$-1\r\n*0\r\n*-1\r\n$6\r\n-a\r\n*9\r\n*2\r\n:1\r\n";
        for size in 1..=bytes.len() {
            let mut tally = Tally::default();
            let mut failures = Failures::default();
            for piece in bytes.chunks(size) {
                tally.consume(piece, &mut failures).unwrap();
            }
            assert_eq!(tally.replies, 4);
            assert_eq!(
                failures,
                Failures {
                    errors: 1,
                    nulls: 2
                }
            );
        }
    }
}
