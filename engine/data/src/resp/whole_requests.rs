//! Parser for valid arrays that have arrived in one piece, as nearly all requests have. It keeps no state and names no error.
//!
//! Invariant: it accepts only what [`super::request`] accepts byte by byte, and finds the same arguments.

use super::request::{RequestLimits, Span, number};

/// Input with any number of requests.
#[derive(Clone, Copy)]
pub struct WholeRequests<'a> {
    /// Cut so that no request within it can exceed a limit, and no span can overflow.
    input: &'a [u8],
}

/// A line with a count or a length.
struct Header {
    value: usize,
    /// Offset of the next line.
    end: usize,
}

impl<'a> WholeRequests<'a> {
    #[inline(always)]
    pub(super) fn new(input: &'a [u8], limits: &RequestLimits) -> Self {
        let most = limits
            .max_bulk
            .min(limits.max_args as u64)
            .min(u32::MAX.into());
        WholeRequests {
            input: &input[..input.len().min(most as usize)],
        }
    }

    /// Appends the arguments of the request at `start`, as spans of the whole input, and returns its end. Returns None, and
    /// appends nothing, if there is no such request.
    #[inline(always)]
    pub fn parse_at(self, start: usize, args: &mut Vec<Span>) -> Option<usize> {
        let before = args.len();
        let end = self.array(start, args);
        if end.is_none() {
            args.truncate(before);
        }
        end
    }

    #[inline(always)]
    fn array(self, start: usize, args: &mut Vec<Span>) -> Option<usize> {
        let Header {
            value: count,
            mut end,
        } = self.header(start, b'*')?;
        for _ in 0..count {
            let bulk = self.header(end, b'$')?;
            args.push(Span {
                start: bulk.end as u32,
                len: bulk.value as u32,
            });
            end = bulk.end + bulk.value + "\r\n".len();
        }
        (end <= self.input.len()).then_some(end)
    }

    #[inline(always)]
    fn header(self, at: usize, kind: u8) -> Option<Header> {
        let bytes = *self.input.get(at..at + 4)?.first_chunk()?;
        // In the difference to an expected line, digits become their values, and all other bytes must become zero.
        let difference =
            |line| (u32::from_le_bytes(bytes) ^ u32::from_le_bytes(line)).rotate_right(8) as usize;
        if let value @ 0..=9 = difference([kind, b'0', b'\r', b'\n']) {
            return Some(Header { value, end: at + 4 });
        }
        let digits = difference([kind, b'0', b'0', b'\r']);
        if let (tens @ 1..=9, ones @ 0..=9) = (digits & 0xff, digits >> 8) {
            return Some(Header {
                value: 10 * tens + ones,
                end: at + 5,
            });
        }
        let (value, end) = number(self.input, at).filter(|_| bytes[0] == kind)?;
        Some(Header {
            value: u32::try_from(value).ok()? as usize,
            end,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::request::{Parsed, RequestParser};

    #[test]
    fn any_changed_byte_gives_the_result_of_the_incremental_parser_or_none() {
        let request = format!(
            "*3\r\n$3\r\nSET\r\n$12\r\n{:12}\r\n$100\r\n{:100}\r\n",
            1, 2
        );
        let limits = RequestLimits::default();
        for at in 0..request.len() {
            for byte in 0..=u8::MAX {
                let mut input = request.clone().into_bytes();
                input[at] = byte;
                let mut found = Vec::new();
                let Some(consumed) = WholeRequests::new(&input, &limits).parse_at(0, &mut found)
                else {
                    assert!(found.is_empty() && input != request.as_bytes());
                    continue;
                };
                let mut parser = RequestParser::default();
                let mut expected = Vec::new();
                parser.parse(&input[..1], &limits, &mut expected).unwrap();
                assert_eq!(
                    parser.parse(&input, &limits, &mut expected),
                    Ok(Parsed::Complete { consumed })
                );
                assert_eq!(found, expected);
            }
            let cut = WholeRequests::new(&request.as_bytes()[..at], &limits);
            assert_eq!(cut.parse_at(0, &mut Vec::new()), None);
        }
    }
}
