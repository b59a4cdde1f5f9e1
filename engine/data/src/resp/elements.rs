//! Parser for replies that are already encoded, used to merge the replies of several shards.

/// Returns the length in bytes of the element at the start of `encoded`, including nested elements. Returns None if it
/// is incomplete.
pub fn element_len(encoded: &[u8]) -> Option<usize> {
    let mut at = 0;
    let mut wanted = 1_usize;
    while wanted > 0 {
        wanted -= 1;
        let rest = encoded.get(at..)?;
        let (kind, line_len) = (*rest.first()?, line_len(rest)?);
        let number = || {
            std::str::from_utf8(&rest[1..line_len - 2])
                .ok()?
                .parse::<i64>()
                .ok()
        };
        at += line_len;
        match kind {
            b'$' | b'=' => {
                if let Ok(len) = usize::try_from(number()?) {
                    at += len + 2;
                }
            }
            b'*' | b'~' | b'>' => wanted += usize::try_from(number()?).unwrap_or(0),
            b'%' => wanted += 2 * usize::try_from(number()?).unwrap_or(0),
            // Attributes precede the element that they belong to, so one more element follows.
            b'|' => wanted += 2 * usize::try_from(number()?).unwrap_or(0) + 1,
            _ => {}
        }
    }
    (at <= encoded.len()).then_some(at)
}

#[inline]
fn line_len(encoded: &[u8]) -> Option<usize> {
    encoded
        .windows(2)
        .position(|pair| pair == b"\r\n")
        .map(|at| at + 2)
}

/// Returns the elements of an encoded array or set, or nothing for any other reply.
pub fn array_elements(encoded: &[u8]) -> Vec<&[u8]> {
    elements(encoded).collect()
}

/// As [`array_elements`], one at a time.
#[inline]
pub fn elements(encoded: &[u8]) -> Elements<'_> {
    Elements {
        rest: match encoded {
            [b'*', _, b'\r', b'\n', rest @ ..] => rest,
            [b'*' | b'~' | b'>', ..] => line_len(encoded).map_or(&[], |header| &encoded[header..]),
            _ => &[],
        },
    }
}

/// The remaining elements of an encoded array.
pub struct Elements<'a> {
    rest: &'a [u8],
}

impl Elements<'_> {
    /// Appends the next element to `out`, if there is one.
    #[inline(always)]
    pub fn copy_next(&mut self, out: &mut Vec<u8>) {
        let source = self.rest;
        if let Some(element) = self.next() {
            crate::appender::append_range(out, source, 0, element.len());
        }
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = &'a [u8];

    #[inline(always)]
    fn next(&mut self) -> Option<&'a [u8]> {
        let len = short_string_len(self.rest).or_else(|| element_len(self.rest))?;
        self.rest.split_off(..len)
    }
}

/// As [`element_len`], but only for a null or a bulk string of under 10,000 bytes, and by its header alone.
#[inline(always)]
fn short_string_len(encoded: &[u8]) -> Option<usize> {
    let [b'$', header @ ..] = encoded.first_chunk::<6>()? else {
        return None;
    };
    let mut len = 0;
    for (digits, byte) in header.iter().enumerate() {
        match byte {
            b'0'..=b'9' => len = 10 * len + usize::from(byte - b'0'),
            b'\r' if digits > 0 => return Some(digits + len + "$\r\n\r\n".len()),
            _ => break,
        }
    }
    header.starts_with(b"-1\r\n").then_some("$-1\r\n".len())
}

/// Returns the number of an encoded integer reply.
pub fn integer(encoded: &[u8]) -> Option<i64> {
    let digits = encoded.strip_prefix(b":")?.strip_suffix(b"\r\n")?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

/// Returns the content of an encoded bulk string. Returns None for a null and for any other reply.
pub fn bulk(encoded: &[u8]) -> Option<&[u8]> {
    let header = line_len(encoded).filter(|_| encoded.first() == Some(&b'$'))?;
    encoded.get(header..)?.strip_suffix(b"\r\n")
}

/// True if the reply is an error.
pub fn is_error(encoded: &[u8]) -> bool {
    encoded.first() == Some(&b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_elements_are_found() {
        let encoded = b"*4\r\n$1\r\na\r\n$-1\r\n*2\r\n:1\r\n%1\r\n+k\r\n_\r\n:7\r\n";
        assert_eq!(element_len(encoded), Some(encoded.len()));
        let elements = array_elements(encoded);
        assert_eq!(elements.len(), 4);
        assert_eq!(bulk(elements[0]), Some(b"a".as_slice()));
        assert_eq!(bulk(elements[1]), None);
        assert_eq!(integer(elements[3]), Some(7));
        assert_eq!(element_len(&encoded[..10]), None);
        assert!(array_elements(b"*0\r\n").is_empty());
    }
}
