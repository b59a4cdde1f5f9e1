//! Digest of the data that does not depend on the order of tables. It equals that of Redis's DEBUG DIGEST.
//!
//! A digest has 20 bytes and starts as zeros. To *add* bytes means to xor their SHA-1 onto it, which is independent of order.
//! To *mix* bytes means to add them and then replace the digest by its own SHA-1, so that order matters.
//!
//! ```text
//! value    = mix type (4 bytes, big-endian), then by type; add "!!expire!!" if it expires
//!   string     = mix the bytes
//!   list       = mix each element, from the front
//!   set        = add each member
//!   sorted set = for each member add the digest of: mix the member, mix its score
//!   hash       = for each field add the digest of: mix the field, mix its value
//!   stream     = for each entry: mix "ms.seq", mix each field and value; groups do not count
//!   array      = mix each element, and "(null)" for each index without one; the cursor does not count
//!   JSON       = mix the text                          Redis ignores the contents of these two
//!   Bloom      = mix the header and each bitmap
//! key      = mix the key, then its value as above
//! database = add the digests of all keys
//! dataset  = for each database with keys: mix its number (4 bytes, big-endian), then add its keys
//! ```
//!
//! Scores are formatted with 17 digits as in Redis 7.0; 7.2 uses the shortest form.

use sha1::{Digest as _, Sha1};

use engine::command::error::CommandError;
use engine::keyspace::entry::Entry;
use engine::packed::element::Element;
use engine::resp::double::precise_text;
use engine::shard::tiering::UNREADABLE;
use engine::value::array::Array;
use engine::value::bloom::Bloom;
use engine::value::sketches::Sketch;
use engine::value::{Contents, ValueRef};

const TYPE_STRING: u32 = 0;
const TYPE_LIST: u32 = 1;
const TYPE_SET: u32 = 2;
const TYPE_SORTED_SET: u32 = 3;
const TYPE_HASH: u32 = 4;
const TYPE_MODULE: u32 = 5;
const TYPE_STREAM: u32 = 6;
const TYPE_ARRAY: u32 = 7;

/// Most indexes without an element that count one by one in an array. Redis has no limit, and so may never finish.
const MAX_MIXED_GAPS: u64 = 1 << 16;

/// A digest under construction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Digest(pub(super) [u8; 20]);

impl Digest {
    /// Digest of a value, including the fact that it expires.
    pub(super) fn of_value(entry: Entry<'_>, value: ValueRef<'_>) -> Result<Digest, CommandError> {
        let mut digest = Digest::default();
        digest.mix_value(entry, value).map_err(|_| UNREADABLE)?;
        Ok(digest)
    }

    /// Digest of a key with its value.
    pub(super) fn of_key(entry: Entry<'_>, value: ValueRef<'_>) -> Result<Digest, CommandError> {
        let mut digest = Digest::default();
        digest.mix(entry.key());
        digest.mix_value(entry, value).map_err(|_| UNREADABLE)?;
        Ok(digest)
    }

    fn mix_value(&mut self, entry: Entry<'_>, value: ValueRef<'_>) -> std::io::Result<()> {
        match value {
            ValueRef::String(string) => {
                self.mix_type(TYPE_STRING);
                string.with_bytes(|bytes| self.mix(bytes));
            }
            ValueRef::List(list) => {
                self.mix_type(TYPE_LIST);
                list.inspect_nodes(|node| {
                    node.elements()
                        .for_each(|element| self.mix_element(element))
                })?;
            }
            ValueRef::Set(set) => {
                self.mix_type(TYPE_SET);
                set.iter()
                    .for_each(|member| member.with_bytes(|bytes| self.add(bytes)));
            }
            ValueRef::SortedSet(set) => {
                self.mix_type(TYPE_SORTED_SET);
                for (member, score) in set.iter() {
                    let mut one = Digest::default();
                    member.with_bytes(|bytes| one.mix(bytes));
                    one.mix(precise_text(score).as_bytes());
                    self.add(&one.0);
                }
            }
            ValueRef::Hash(hash) => {
                self.mix_type(TYPE_HASH);
                hash.for_each_timed(&mut |field, value, expiry| {
                    let mut one = Digest::default();
                    one.mix_element(field);
                    one.mix_element(value);
                    if expiry.is_some() {
                        one.add(b"!!hexpire!!");
                    }
                    self.add(&one.0);
                });
            }
            ValueRef::Json(document) => {
                self.mix_type(TYPE_MODULE);
                self.mix(&document.root.view().to_text());
            }
            ValueRef::VectorSet(set) => {
                self.mix_type(TYPE_MODULE);
                set.from(std::ops::Bound::Unbounded)
                    .flat_map(|it| [it.name, &it.element.vector.bytes, &it.element.attributes])
                    .for_each(|it| self.mix(it));
            }
            ValueRef::Suggestions(all) => {
                self.mix_type(TYPE_MODULE);
                all.iter().for_each(|it| {
                    self.mix(&[it.text, &it.score.to_le_bytes(), it.payload].concat())
                });
            }
            ValueRef::Paged(paged) => self.mix_paged(&paged.contents)?,
            ValueRef::Stream(stream) => {
                self.mix_type(TYPE_STREAM);
                stream.inspect_entries(|entry| {
                    self.mix(format!("{}.{}", entry.id.ms, entry.id.seq).as_bytes());
                    entry.each(|part| self.mix_element(part));
                })?;
            }
        }
        if entry.expiry().is_some() {
            self.add(b"!!expire!!");
        }
        Ok(())
    }

    fn mix_paged(&mut self, contents: &Contents) -> std::io::Result<()> {
        match contents {
            Contents::Array(array) if array.end() - array.count() as u64 <= MAX_MIXED_GAPS => {
                self.mix_array(array)
            }
            Contents::Bloom(bloom) => self.mix_bloom(bloom),
            _ => {
                self.mix_type(TYPE_MODULE);
                contents.common().describe(&mut |part| self.mix(part))
            }
        }
    }

    fn mix_array(&mut self, array: &Array) -> std::io::Result<()> {
        self.mix_type(TYPE_ARRAY);
        let mut next = 0;
        array.inspect(&mut |found| {
            (next..found.index).for_each(|_| self.mix(b"(null)"));
            self.mix_element(found.element);
            next = found.index + 1;
        })
    }

    fn mix_bloom(&mut self, bloom: &Bloom) -> std::io::Result<()> {
        self.mix_type(TYPE_MODULE);
        self.mix(&bloom.header());
        for filter in bloom.filters() {
            let mut hash = Sha1::new();
            bloom
                .cells()
                .inspect(filter.bitmap(), &mut |bytes| hash.update(bytes))?;
            self.combine(Digest(hash.finalize().into()));
            self.0 = Sha1::digest(self.0).into();
        }
        Ok(())
    }

    fn mix_type(&mut self, number: u32) {
        self.mix(&number.to_be_bytes());
    }

    fn mix_element(&mut self, element: Element<'_>) {
        element.with_bytes(|bytes| self.mix(bytes));
    }

    /// Adds bytes, independent of order.
    pub(super) fn add(&mut self, bytes: &[u8]) {
        self.combine(Digest(Sha1::digest(bytes).into()));
    }

    /// Mixes bytes in; their order matters.
    pub(super) fn mix(&mut self, bytes: &[u8]) {
        self.add(bytes);
        self.0 = Sha1::digest(self.0).into();
    }

    /// Merges two digests that were built with [`Digest::add`] alone, as if one digest had received all their bytes.
    pub(super) fn combine(&mut self, other: Digest) {
        self.0
            .iter_mut()
            .zip(other.0)
            .for_each(|(byte, other)| *byte ^= other);
    }

    /// Digest as 40 hexadecimal digits.
    pub(super) fn hex(&self) -> String {
        self.0.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}
