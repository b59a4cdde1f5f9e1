//! The fields of a small hash: all in one allocation, in the order in which they were added or moved. Its names are in a
//! [`Shape`] if other hashes have them, too. [`fields`] describes the bytes.

mod block;
mod fields;

use std::cmp::Ordering;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use super::name_hashes::NameHashes;
use super::shape::Shape;
use super::shapes::{Match, Shapes};
use crate::defrag::Mover;
use crate::packed::text::{MAX_FRAME_BYTES, Stored, Text, stored_size};
use crate::table::HashSeed;
use crate::vector::Vectors;
use block::{Block, HAS_OWN_NAMES, IS_WIDE};
pub(super) use fields::Pairs;
use fields::{Cursor, NO_INDEX, Name, OWN, Reference, reference};

/// The most bytes that a field takes beyond its name and its value.
const FIELD_FRAME_BYTES: usize = 1 + 2 * MAX_FRAME_BYTES;

/// The names and values of a small hash.
#[derive(Clone)]
pub(super) struct Packed(Block);

/// The position of a field among all, and its offsets.
struct Place {
    position: usize,
    start: usize,
    value: usize,
    /// The index that the next field need not state.
    implied: usize,
}

impl Place {
    /// The place of the field that begins at `start`, and whose name `cursor` has just passed.
    #[inline(always)]
    fn new(position: usize, start: usize, cursor: &Cursor<'_>) -> Place {
        Place {
            position,
            start,
            value: cursor.at,
            implied: cursor.implied,
        }
    }
}

/// The result of a search for a name that the hash lacks. It has all that is needed to append a field with that name.
struct Missing {
    /// The index of the name in the shape.
    index: Option<usize>,
    /// The index that an appended field need not state.
    implied: usize,
    /// Number of fields that store their names.
    own_names: usize,
}

/// The fields that a command has added.
#[derive(Clone, Copy, Default)]
pub(super) struct Added {
    pub(super) fields: usize,
    /// Number of those that store their names.
    own_names: usize,
    /// Number of all fields that store their names.
    all_own_names: usize,
}

impl Packed {
    pub(super) fn new() -> Packed {
        Packed(Block::new(None, 0, &[]))
    }

    /// True if a hash can have so many fields, with names and values of this total length.
    #[inline]
    pub(super) fn can_hold(fields: usize, bytes: usize) -> bool {
        // The rest is for the header, and for the names of a shape that a hash may have to store itself again.
        const MAX_BYTES: usize = block::MAX_BYTES / 2;
        fields <= u16::MAX.into() && bytes + fields * FIELD_FRAME_BYTES <= MAX_BYTES
    }

    /// Creates a hash, and also returns true if its shape proves that the names are distinct. Otherwise the caller has to check that.
    /// Invariant: a hash [can hold](Packed::can_hold) the pairs. `bytes` is about their total length.
    #[inline]
    pub(super) fn of<'t>(
        pairs: impl ExactSizeIterator<Item = (Text<'t>, Text<'t>)>,
        bytes: usize,
        found: Option<Match>,
    ) -> (Packed, bool) {
        let shape = found.as_ref().map(|found| &*found.shape);
        let mut searched = found
            .as_ref()
            .map_or(&[][..], |found| &found.indices)
            .iter();
        let count = pairs.len().try_into().expect("a hash can hold the pairs");
        let mut out = Vec::with_capacity(bytes + pairs.len() * FIELD_FRAME_BYTES);
        let mut implied = 0;
        let mut is_ascending = shape.is_some();
        let mut has_own_names = false;
        for (name, value) in pairs {
            let index = match searched.next() {
                Some(index) => index.map(usize::from),
                None => shape.and_then(|shape| shape.index_near(implied, name)),
            };
            if let Some(index) = index {
                is_ascending &= index >= implied;
                if index != implied {
                    out.extend(reference(index, implied));
                }
                implied = index + 1;
            } else {
                if shape.is_some() {
                    out.push(OWN);
                    (implied, is_ascending, has_own_names) = (NO_INDEX, false, true);
                }
                name.stored().append_to(&mut out);
            }
            value.stored().append_to(&mut out);
        }
        let mut block = Block::new(found.map(|found| found.shape), count, &out);
        block.set(HAS_OWN_NAMES, has_own_names);
        (Packed(block), is_ascending)
    }

    #[inline(always)]
    pub(super) fn len(&self) -> usize {
        self.0.count().into()
    }

    /// The bytes of the fields.
    #[inline(always)]
    pub(super) fn bytes(&self) -> &[u8] {
        self.0.fields()
    }

    /// True if Redis would have made the hash a table because of a long name or value.
    #[inline]
    pub(super) fn is_wide(&self) -> bool {
        self.0.has(IS_WIDE)
    }

    pub(super) fn set_wide(&mut self, is_wide: bool) {
        self.0.set(IS_WIDE, is_wide);
    }

    #[inline]
    pub(super) fn iter(&self) -> Pairs<'_> {
        Pairs {
            cursor: Cursor::new(self.bytes()),
            shape: self.0.shape(),
            left: self.len(),
        }
    }

    /// Returns the position of a field and its value.
    #[inline]
    pub(super) fn get(&self, name: &[u8]) -> Option<(usize, Text<'_>)> {
        let place = self.find(name).ok()?;
        Some((place.position, Text::read(&self.bytes()[place.value..]).0))
    }

    #[inline]
    fn find(&self, name: &[u8]) -> Result<Place, Missing> {
        let Some(shape) = self.0.shape() else {
            return self.find_without_shape(&Text::Bytes(name).stored());
        };
        match shape.index_of(name) {
            Some(index) => self.find_with_shape(Some(index), |own| own == Name::Shared(index)),
            None if self.0.has(HAS_OWN_NAMES) => {
                let (bytes, name) = (self.bytes(), Text::Bytes(name).stored());
                let is_wanted = |own| matches!(own, Name::Own(at) if name.begins(&bytes[at..]));
                self.find_with_shape(None, is_wanted)
            }
            None => Err(Missing {
                index: None,
                implied: NO_INDEX,
                own_names: 0,
            }),
        }
    }

    #[inline(always)]
    fn find_with_shape(
        &self,
        index: Option<usize>,
        is_wanted: impl Fn(Name) -> bool,
    ) -> Result<Place, Missing> {
        let mut cursor = Cursor::new(self.bytes());
        let mut own_names = 0;
        let mut position = 0;
        loop {
            let start = cursor.at;
            let Some(name) = cursor.pass_name() else {
                let implied = cursor.implied;
                return Err(Missing {
                    index,
                    implied,
                    own_names,
                });
            };
            if is_wanted(name) {
                return Ok(Place::new(position, start, &cursor));
            }
            position += 1;
            own_names += usize::from(matches!(name, Name::Own(_)));
            cursor.pass_text();
        }
    }

    fn find_without_shape(&self, name: &Stored<'_>) -> Result<Place, Missing> {
        let mut cursor = Cursor::new(self.bytes());
        if !self.is_known_to_lack(name) {
            for position in 0..self.len() {
                let start = cursor.at;
                cursor.pass_text();
                if name.begins(&cursor.bytes[start..]) {
                    return Ok(Place::new(position, start, &cursor));
                }
                cursor.pass_text();
            }
        }
        Err(Missing {
            index: None,
            implied: NO_INDEX,
            own_names: self.len(),
        })
    }

    /// True if a quick look at all bytes proves that no field has the name. Vectors check a cache line in the time in which a search
    /// passes one text.
    #[inline(always)]
    fn is_known_to_lack(&self, name: &Stored<'_>) -> bool {
        const FEW_FIELDS: usize = 8;
        const CACHE_LINE_BYTES: usize = 64;
        self.len() > FEW_FIELDS
            && self.bytes().len() <= 2 * self.len() * CACHE_LINE_BYTES
            && !name.body().is_empty()
            && !Vectors::best().may_contain(self.bytes(), name.body())
    }

    /// Sets a field, and returns its position. A new one is appended, and counted in `added`. Invariant: the hash [can hold](Packed::can_hold) it.
    #[inline]
    pub(super) fn set(&mut self, name: &[u8], value: &[u8], added: &mut Added) -> usize {
        let value = Text::Bytes(value).stored();
        match self.find(name) {
            Ok(Place {
                position,
                value: at,
                ..
            }) => {
                let end = at + stored_size(&self.bytes()[at..]);
                value.write(self.0.splice(at..end, value.size()));
                position
            }
            Err(missing) => {
                self.append(name, &value, &missing, added);
                self.len() - 1
            }
        }
    }

    fn append(&mut self, name: &[u8], value: &Stored<'_>, missing: &Missing, added: &mut Added) {
        let end = self.bytes().len();
        if let Some(index) = missing.index {
            let reference = reference(index, missing.implied);
            let field = self.0.splice(end..end, reference.len() + value.size());
            field[..reference.len()].copy_from_slice(&reference);
            value.write(&mut field[reference.len()..]);
        } else {
            let (name, has_shape) = (Text::Bytes(name).stored(), self.0.shape().is_some());
            let name_at = usize::from(has_shape);
            let value_at = name_at + name.size();
            let field = self.0.splice(end..end, value_at + value.size());
            // Without a shape, the name overwrites this byte.
            field[0] = OWN;
            name.write(&mut field[name_at..]);
            value.write(&mut field[value_at..]);
            self.0.set(HAS_OWN_NAMES, has_shape);
            added.own_names += 1;
            added.all_own_names = missing.own_names + 1;
        }
        let count = self.0.count().checked_add(1);
        self.0
            .set_count(count.expect("the hash can hold the field"));
        added.fields += 1;
    }

    /// Removes a field. Returns true if it existed.
    pub(super) fn remove(&mut self, name: &[u8]) -> bool {
        let Ok(place) = self.find(name) else {
            return false;
        };
        let mut end = Cursor::new(self.bytes());
        (end.at, end.implied) = (place.value, place.implied);
        end.pass_text();
        self.cut(place.start..end.at, end.reference(), 1);
        true
    }

    /// Removes `count` fields from the position `first` on.
    pub(super) fn remove_fields(&mut self, first: usize, count: usize) {
        let start = self.advanced(first, Cursor::new(self.bytes()));
        let end = self.advanced(count, start.clone());
        self.cut(start.at..end.at, end.reference(), count);
    }

    /// Removes the bytes of `count` fields. The next field gets `reference`, as it may have relied on them for its name.
    fn cut(&mut self, bytes: Range<usize>, reference: Reference, count: usize) {
        let reference = self.0.shape().map_or_else(Reference::new, |_| reference);
        (self.0.splice(bytes, reference.len())).copy_from_slice(&reference);
        self.0.set_count(self.0.count() - count as u16);
        if self.0.has(HAS_OWN_NAMES) {
            let own = self.find_with_shape(None, |name| matches!(name, Name::Own(_)));
            self.0.set(HAS_OWN_NAMES, own.is_ok());
        }
    }

    /// Gives the field at the position `from` the position `to`.
    pub(super) fn move_field(&mut self, from: usize, to: usize) {
        // Two neighboring runs of fields change places.
        let (first, first_len, second_len) = match from.cmp(&to) {
            Ordering::Less => (from, 1, to - from),
            Ordering::Equal => return,
            Ordering::Greater => (to, from - to, 1),
        };
        let start = self.advanced(first, Cursor::new(self.bytes()));
        let middle = self.advanced(first_len, start.clone());
        let end = self.advanced(second_len, middle.clone());
        let seams = [start, middle, end].map(|cursor| (cursor.at, cursor.reference()));
        // The field after each seam gets another predecessor, so it has to state its name.
        let mut inserted = 0;
        let [start, middle, end] = seams.map(|(at, reference)| {
            let at = at + inserted;
            if self.0.shape().is_some() {
                (self.0.splice(at..at, reference.len())).copy_from_slice(&reference);
                inserted += reference.len();
            }
            at
        });
        (self.0.splice(start..end, end - start)).rotate_left(middle - start);
    }

    /// Advances a cursor at the start of a field by `fields` fields.
    #[inline]
    fn advanced<'a>(&self, fields: usize, mut cursor: Cursor<'a>) -> Cursor<'a> {
        let has_shape = self.0.shape().is_some();
        for _ in 0..fields {
            if has_shape {
                cursor.pass_name();
            } else {
                cursor.pass_text();
            }
            cursor.pass_text();
        }
        cursor
    }

    /// Looks for a shape if that is worth a pass over all names: when the number of stored names has reached a power of two, and
    /// they are a good part of all. So a hash whose names never repeat pays a constant time for each.
    #[inline]
    pub(super) fn share_added(&mut self, added: Added, shapes: &mut Shapes, seed: HashSeed) {
        const MAX_FIELDS_PER_OWN_NAME: usize = 16;
        let own_names = added.all_own_names;
        if (own_names - added.own_names).leading_zeros() != own_names.leading_zeros()
            && own_names * MAX_FIELDS_PER_OWN_NAME >= self.len()
        {
            self.share(shapes, seed);
        }
    }

    /// Takes the shape for its names, if there is one with which it is smaller.
    pub(super) fn share(&mut self, shapes: &mut Shapes, seed: HashSeed) {
        let names = self.iter().map(|(name, _)| name);
        let Some(found) = shapes.find(names.clone(), &NameHashes::of(names, seed), seed) else {
            return;
        };
        let (former, shape) = (self.0.shape(), found.shape.clone());
        if former.is_some_and(|former| std::ptr::eq(former, &*shape)) {
            return;
        }
        let (mut shared, _) = Packed::of(self.iter(), self.bytes().len(), Some(found));
        if let Some(former) = former.filter(|_| !shared.has_own_names()) {
            shapes.note_growth(former, &shape);
        }
        if shared.bytes().len() <= self.bytes().len() {
            shared.set_wide(self.is_wide());
            *self = shared;
        }
    }

    /// Returns a hash with other fields, and the shape of this one. Invariant: the names are distinct, and a hash can hold the pairs.
    pub(super) fn with_fields<'t>(
        &self,
        pairs: impl ExactSizeIterator<Item = (Text<'t>, Text<'t>)> + Clone,
    ) -> Packed {
        let bytes = pairs.clone().map(|(_, value)| value.len()).sum::<usize>() + self.bytes().len();
        Packed::of(
            pairs,
            bytes,
            self.0.with_shape(|shape| shape.clone().into()),
        )
        .0
    }

    #[inline]
    pub(super) fn shape(&self) -> Option<&Shape> {
        self.0.shape()
    }

    /// The indices of the hash's names in its shape. Invariant: it has a shape.
    pub(super) fn shared_indices(&self) -> impl Iterator<Item = usize> {
        let mut cursor = Cursor::new(self.bytes());
        let names = std::iter::from_fn(move || cursor.pass_name().inspect(|_| cursor.pass_text()));
        names.filter_map(|name| match name {
            Name::Shared(index) => Some(index),
            Name::Own(_) => None,
        })
    }

    /// True if the hash stores any of its names itself.
    pub(super) fn has_own_names(&self) -> bool {
        self.0.shape().is_none() || self.0.has(HAS_OWN_NAMES)
    }

    /// About the bytes that its names and values take in a listpack.
    pub(super) fn listpack_bytes(&self) -> usize {
        self.0.shape().map_or(0, Shape::name_bytes) + 2 * self.bytes().len() + 4 * self.len()
    }

    /// Memory in bytes, without the shape.
    #[inline]
    pub(super) fn allocated(&self) -> usize {
        self.0.allocated()
    }

    /// The memory of the shape in bytes, divided by the number of its hashes.
    pub(super) fn share_of_shape(&self) -> usize {
        let share = |shape: &Arc<Shape>| shape.allocated() / Arc::strong_count(shape);
        self.0.with_shape(share).unwrap_or(0)
    }

    /// Address of the bytes, for prefetching.
    #[inline]
    pub(super) fn address(&self) -> *const u8 {
        self.0.address()
    }

    /// Moves the bytes; see [`crate::defrag`].
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        self.0.defrag(mover);
    }
}

impl fmt::Debug for Packed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
