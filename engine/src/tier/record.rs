//! The bytes of the file.
//!
//! ```text
//! record     checksum 4 | size of the payload 4, top bit: a fragment | payload | padding to 16 bytes
//! payload    item, or: id of a long item 8 | a part of it
//! item       stored value | key | length of the key 4 | serial number of the database 4
//! ```
//!
//! Numbers are little-endian. The value comes first, so that a large one can be passed on without a copy. The checksum is XXH3
//! of size and payload. Its seed has the record's address and the generation of its segment, so stale and misplaced blocks fail, too.

use twox_hash::XxHash3_64;

/// Unit of addresses and sizes, in bytes.
pub(crate) const UNIT: usize = 16;
const HEAD: usize = 8;
/// Bytes of a fragment's record besides its part of the item.
pub(super) const FRAGMENT_HEAD: usize = HEAD + 8;
const FRAGMENT: u32 = 1 << 31;

/// An item, or a part of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record<'a> {
    /// The long item of which this is a fragment.
    pub(crate) part_of: Option<u64>,
    pub(crate) bytes: &'a [u8],
}

impl<'a> Record<'a> {
    fn len(self) -> usize {
        self.part_of.map_or(HEAD, |_| FRAGMENT_HEAD) + self.bytes.len()
    }

    /// Its bytes in the file.
    pub(crate) fn room(self) -> usize {
        self.len().next_multiple_of(UNIT)
    }

    pub(super) fn write(self, seed: u64, into: &mut [u8]) {
        let len = self.len();
        let size = (len - HEAD) as u32 | self.part_of.map_or(0, |_| FRAGMENT);
        into[4..HEAD].copy_from_slice(&size.to_le_bytes());
        if let Some(id) = self.part_of {
            into[HEAD..FRAGMENT_HEAD].copy_from_slice(&id.to_le_bytes());
        }
        into[len - self.bytes.len()..len].copy_from_slice(self.bytes);
        let sum = checksum(seed, &into[4..len]);
        into[..4].copy_from_slice(&sum);
    }

    /// Reads the record at the start of `bytes`. `None` if it is damaged.
    pub(crate) fn read(seed: u64, bytes: &'a [u8]) -> Option<Record<'a>> {
        let (sum, rest) = bytes.split_first_chunk()?;
        let size = u32::from_le_bytes(*rest.first_chunk()?);
        let summed = rest
            .get(..4 + (size & !FRAGMENT) as usize)
            .filter(|summed| checksum(seed, summed) == *sum)?;
        if size & FRAGMENT == 0 {
            return Some(Record {
                part_of: None,
                bytes: &summed[4..],
            });
        }
        let (id, bytes) = summed[4..].split_first_chunk()?;
        Some(Record {
            part_of: Some(u64::from_le_bytes(*id)),
            bytes,
        })
    }
}

fn checksum(seed: u64, bytes: &[u8]) -> [u8; 4] {
    // For long input XXH3 derives a secret from a seed, which costs as much as hashing 1 KiB.
    let hash = XxHash3_64::oneshot(bytes).to_le_bytes();
    (XxHash3_64::oneshot_with_seed(seed, &hash) as u32).to_le_bytes()
}

/// A stored value, with the name by which its entry is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Item<'a> {
    pub(crate) stored: &'a [u8],
    pub(crate) key: &'a [u8],
    pub(crate) serial: u32,
}

impl<'a> Item<'a> {
    /// Appends what follows the stored value.
    pub(crate) fn finish(bytes: &mut Vec<u8>, key: &[u8], serial: u32) {
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&serial.to_le_bytes());
    }

    pub(crate) fn read(bytes: &'a [u8]) -> Option<Item<'a>> {
        let (rest, serial) = bytes.split_last_chunk()?;
        let (rest, key_len) = rest.split_last_chunk()?;
        let (stored, key) = rest.split_at(
            rest.len()
                .checked_sub(u32::from_le_bytes(*key_len) as usize)?,
        );
        Some(Item {
            stored,
            key,
            serial: u32::from_le_bytes(*serial),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(crate::cases::cases(100))]

        #[test]
        fn a_record_is_read_only_as_it_was_written(bytes: Vec<u8>, part_of: Option<u64>, seed: u64, bit: usize) {
            let record = Record { part_of, bytes: &bytes };
            let mut file = vec![0; record.room()];
            record.write(seed, &mut file);
            prop_assert_eq!(Record::read(seed, &file), Some(record));
            prop_assert_eq!(Record::read(seed ^ 1 << (bit % 64), &file), None);
            prop_assert_eq!(Record::read(seed, &file[..bit % record.len()]), None);
            file[bit / 8 % record.len()] ^= 1 << (bit % 8);
            prop_assert_eq!(Record::read(seed, &file), None);
        }

        #[test]
        fn any_bytes_with_a_right_checksum_are_read_or_refused(
            payload in prop::collection::vec(prop_oneof![4 => Just(0), 2 => 0..20_u8, 1 => any::<u8>()], 0..40),
            size in prop_oneof![9 => 0..40_u32, 1 => any::<u32>()],
            flag in prop_oneof![Just(0), Just(FRAGMENT)],
        ) {
            let rest = [&(size | flag).to_le_bytes(), &payload[..]].concat();
            let summed = &rest[..rest.len().min(4 + (size & !FRAGMENT) as usize)];
            let file = [&checksum(1, summed), &rest[..]].concat();
            if let Some(record) = Record::read(1, &file) {
                let mut again = vec![0; record.len()];
                record.write(1, &mut again);
                prop_assert!(file.starts_with(&again));
            }
            if let Some(item) = Item::read(&payload) {
                let mut again = item.stored.to_vec();
                Item::finish(&mut again, item.key, item.serial);
                prop_assert_eq!(&again, &payload);
            }
        }

        #[test]
        fn an_item_is_read_as_it_was_written(stored: Vec<u8>, key: Vec<u8>, serial: u32) {
            let mut bytes = stored.clone();
            Item::finish(&mut bytes, &key, serial);
            prop_assert_eq!(Item::read(&bytes), Some(Item { stored: &stored, key: &key, serial }));
            prop_assert_eq!(Item::read(&bytes[stored.len() + 1..]), None);
        }
    }
}
