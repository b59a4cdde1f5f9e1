//! The expiry in an entry. It takes five bytes until the year 2058, and any other time takes nine.
//!
//! ```text
//! short   | milliseconds since SHORT_FROM: 5 bytes, of which the last is not 255 |
//! long    | low half: 4 bytes | 255 | high half: 4 bytes |
//! ```

use super::body::Writer;
use super::{Entry, FIXED};
use crate::time::UnixMillis;

/// The first time that has the short form, in November 2023.
const SHORT_FROM: i64 = 1_700_000_000_000;
const SHORT_BYTES: usize = 5;
const LONG_BYTES: usize = 9;
/// The fifth byte of the long form.
const IS_LONG: u8 = u8::MAX;

/// The number that the short form stores, if the time has that form.
#[inline]
fn short_form(at: UnixMillis) -> Option<u64> {
    let millis = at.0.wrapping_sub(SHORT_FROM) as u64;
    (millis >> 32 < IS_LONG.into()).then_some(millis)
}

/// Number of bytes that an entry needs for this expiry.
#[inline]
pub(in crate::keyspace) fn expiry_len(expiry: Option<UnixMillis>) -> usize {
    expiry.map_or(0, |at| short_form(at).map_or(LONG_BYTES, |_| SHORT_BYTES))
}

impl Writer {
    /// Writes [`expiry_len`] bytes.
    #[inline]
    pub(super) fn expiry(&mut self, at: UnixMillis) {
        if let Some(millis) = short_form(at) {
            return self.bytes(&millis.to_le_bytes()[..SHORT_BYTES]);
        }
        let bytes = at.0.to_le_bytes();
        self.bytes(&bytes[..4]);
        self.bytes(&[IS_LONG]);
        self.bytes(&bytes[4..]);
    }
}

impl Entry<'_> {
    /// Returns the expiry time, if the key expires.
    #[inline]
    pub fn expiry(&self) -> Option<UnixMillis> {
        self.header().has_expiry().then(|| {
            // One load takes five bytes with the three before them.
            let first = self.read_u64(FIXED + SHORT_BYTES - 8) >> 24;
            if first >> 32 < IS_LONG.into() {
                return UnixMillis(SHORT_FROM + first as i64);
            }
            let high = self.read_u64(FIXED + LONG_BYTES - 8) >> 32;
            UnixMillis((high << 32 | first & u64::from(u32::MAX)) as i64)
        })
    }

    /// Number of bytes that its expiry takes.
    #[inline]
    pub(in crate::keyspace) fn expiry_len(&self) -> usize {
        if !self.header().has_expiry() {
            0
        } else if self.bytes_at(FIXED + SHORT_BYTES - 1, 1)[0] == IS_LONG {
            LONG_BYTES
        } else {
            SHORT_BYTES
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::database::Database;
    use crate::keyspace::key::{HashSeed, Key};
    use crate::value::{NewValue, ValueRef};

    const LONG_FROM: i64 = SHORT_FROM + (255 << 32);

    #[test]
    #[cfg_attr(miri, ignore = "takes Miri minutes")]
    fn each_form_of_an_expiry_and_an_integer_can_follow_each_other() {
        let times = [
            i64::MIN,
            -1,
            7,
            SHORT_FROM - 1,
            SHORT_FROM,
            LONG_FROM - 1,
            LONG_FROM,
            i64::MAX,
        ];
        let expiries = Vec::from_iter(
            times
                .map(|at| Some(UnixMillis(at)))
                .into_iter()
                .chain([None]),
        );
        let numbers = [
            0,
            -32768,
            32767,
            32768,
            -32769,
            -1 << 31,
            1 << 31,
            i64::MIN,
            i64::MAX,
        ];
        let texts = numbers
            .map(|number| number.to_string())
            .into_iter()
            .chain(["text".into()]);
        let states = Vec::from_iter(
            texts.flat_map(|text| expiries.iter().map(move |at| (text.clone(), *at))),
        );
        let mut database = Database::new(HashSeed(1));
        // Further keys let the entry into a slab, where a wrong size would damage its neighbors.
        let others = Vec::from_iter((0..20).map(|number| [b'a' + number; 3]));
        for name in &others {
            database.put(Key::new(name, HashSeed(1)), NewValue::Int(5), None, 0);
        }
        let key = Key::new(b"key", HashSeed(1));
        let read = |database: &Database, key| {
            let entry = database.get(key).unwrap();
            let ValueRef::String(string) = entry.value() else {
                panic!("it is a string");
            };
            (String::from_utf8(string.to_vec()).unwrap(), entry.expiry())
        };
        for first in &states {
            for second in &states {
                for (text, expiry) in [first, second] {
                    database.put(key, NewValue::from_bytes(text.as_bytes()), *expiry, 0);
                    assert_eq!(read(&database, key), (text.clone(), *expiry));
                }
                database.set_expiry(key, first.1);
                assert_eq!(read(&database, key), (second.0.clone(), first.1));
            }
        }
        for name in &others {
            assert_eq!(
                read(&database, Key::new(name, HashSeed(1))),
                ("5".into(), None)
            );
        }
    }
}
