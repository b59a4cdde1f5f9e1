//! A page of an array: up to 256 elements in the order of their indexes, however far apart these are.
//!
//! ```text
//! bytes    payload .. | mark .. | offset ..          one of each for an element
//! mark     u16: the kind in two bits, above the end of the payload
//! offset   the element's index less the page's key, in `width` bytes
//! payload  a short text | an integer in the fewest bytes | nothing for a long text, which is in `long`
//! ```
//!
//! Numbers are little-endian. In a *dense* page each offset equals its position, and `width` is 0.

use std::ops::Range;
use std::sync::Arc;

use crate::defrag::Mover;
use crate::packed::element::Element;
use crate::table::size_class::block_bytes;

/// Most elements of a page.
pub const PAGE_ELEMENTS: usize = if cfg!(test) { 8 } else { 256 };
/// Size in bytes beyond which no payload makes a page grow.
const PAGE_BYTES: usize = if cfg!(test) { 1100 } else { 4096 };
/// Most bytes of a text inside a page.
const SHORT_BYTES: usize = 512;
const MARK_BYTES: usize = 2;
const END_MASK: u16 = (1 << 14) - 1;
const SHORT: u16 = 0;
const INTEGER: u16 = 1 << 14;
const LONG: u16 = 2 << 14;
/// Bytes of the counters in the allocation of an `Arc`.
pub(super) const ARC_BYTES: usize = 2 * size_of::<usize>();

/// The text has an allocation of its own, because defragmentation can't move that of an `Arc`.
#[derive(Debug, Default)]
pub(super) struct LongText(Box<[u8]>);

impl LongText {
    fn heap_bytes(&self) -> usize {
        size_of::<Arc<Self>>() + ARC_BYTES + size_of::<Self>() + block_bytes(self.0.len())
    }
}

#[derive(Clone, Debug, Default)]
struct LongTexts {
    /// In the order of their positions.
    texts: Vec<Arc<LongText>>,
    heap_bytes: usize,
}

/// An element on its way into a page.
pub(super) enum Item<'a> {
    Integer([u8; 8]),
    Short(&'a [u8]),
    Long(Arc<LongText>),
}

impl<'a> Item<'a> {
    pub(super) fn new(element: Element<'a>) -> Self {
        match element {
            Element::Int(number) => Item::Integer(number.to_le_bytes()),
            Element::Bytes(text) if text.len() <= SHORT_BYTES => Item::Short(text),
            Element::Bytes(text) => Item::Long(Arc::new(LongText(text.into()))),
        }
    }

    fn payload(&self) -> &[u8] {
        match self {
            Item::Integer(bytes) => {
                let number = i64::from_le_bytes(*bytes);
                let bits_without_sign = i64::BITS - (number ^ (number >> 63)).leading_zeros();
                &bytes[..=bits_without_sign as usize / 8]
            }
            Item::Short(text) => text,
            Item::Long(_) => &[],
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Page {
    bytes: Vec<u8>,
    long: Option<Box<LongTexts>>,
    /// Start of the marks in `bytes`.
    marks_at: u16,
    count: u16,
    width: u8,
}

/// The capacity for `len` bytes. It grows in steps of an eighth or less.
fn capacity_for(len: usize) -> usize {
    let step = (len.next_power_of_two() / 16).max(16);
    (len + step - 1) & !(step - 1)
}

/// Number of bytes that an offset needs.
fn width_of(offset: u64) -> u8 {
    (offset | 1).ilog2() as u8 / 8 + 1
}

/// Takes the first bytes of a slice.
pub(super) fn take_array<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

impl Page {
    #[inline]
    pub(super) fn count(&self) -> usize {
        self.count.into()
    }

    #[inline]
    pub(super) fn is_dense(&self) -> bool {
        self.width == 0
    }

    /// True if two such pages together fill at most half a page.
    pub(super) fn is_small(&self) -> bool {
        self.count() <= PAGE_ELEMENTS / 4 && self.bytes.len() <= PAGE_BYTES / 4
    }

    /// It follows from the contents, so that the copy of a shared page counts as much as the page.
    pub(super) fn heap_bytes(&self) -> usize {
        let long = self.long.as_ref();
        block_bytes(capacity_for(self.bytes.len()))
            + long.map_or(0, |long| size_of::<LongTexts>() + long.heap_bytes)
    }

    #[inline]
    fn mark_at(&self, position: usize) -> usize {
        usize::from(self.marks_at) + position * MARK_BYTES
    }

    #[inline]
    fn mark(&self, position: usize) -> u16 {
        let at = self.mark_at(position);
        u16::from_le_bytes([self.bytes[at], self.bytes[at + 1]])
    }

    #[inline]
    fn payload_at(&self, position: usize) -> usize {
        position
            .checked_sub(1)
            .map_or(0, |previous| (self.mark(previous) & END_MASK).into())
    }

    #[inline]
    fn offset_at(&self, position: usize) -> usize {
        self.mark_at(self.count()) + position * usize::from(self.width)
    }

    /// The 1 to 8 bytes at `at`, as the highest bytes of a number.
    #[inline]
    fn high_bytes(&self, at: usize, len: usize) -> u64 {
        match self.bytes[at..].first_chunk() {
            Some(word) => u64::from_le_bytes(*word) << (64 - 8 * len),
            None => self.bytes[at..at + len]
                .iter()
                .fold(0, |word, byte| word >> 8 | u64::from(*byte) << 56),
        }
    }

    #[inline]
    pub(super) fn offset(&self, position: usize) -> u64 {
        match usize::from(self.width) {
            0 => position as u64,
            width => self.high_bytes(self.offset_at(position), width) >> (64 - 8 * width),
        }
    }

    /// Number of elements whose offsets are below `offset`.
    pub(super) fn count_below(&self, offset: u64) -> usize {
        let mut high = offset.min(self.count.into()) as usize;
        let Some(excess) = high
            .checked_sub(1)
            .and_then(|last| self.offset(last).checked_sub(offset))
        else {
            return high;
        };
        // Offsets differ by at least one, so a page with few gaps leaves few positions to search.
        let mut low = (high as u64 - 1).saturating_sub(excess) as usize;
        while low < high {
            let middle = (low + high) / 2;
            if self.offset(middle) < offset {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// The position of the element at `offset`, or an empty range where it belongs.
    pub(super) fn find(&self, offset: u64) -> Range<usize> {
        let position = self.count_below(offset);
        if position < self.count() && self.offset(position) == offset {
            position..position + 1
        } else {
            position..position
        }
    }

    fn count_long(&self, positions: Range<usize>) -> usize {
        let marks = &self.bytes[self.mark_at(positions.start)..self.mark_at(positions.end)];
        marks
            .as_chunks()
            .0
            .iter()
            .filter(|mark| u16::from_le_bytes(**mark) >= LONG)
            .count()
    }

    #[inline(never)]
    fn long_text(&self, position: usize) -> &Arc<LongText> {
        &self.long.as_ref().expect("a mark refers to it").texts[self.count_long(0..position)]
    }

    #[inline]
    pub(super) fn element(&self, position: usize) -> Element<'_> {
        let mark = self.mark(position);
        let payload = self.payload_at(position)..usize::from(mark & END_MASK);
        self.decode(position, mark, payload)
    }

    /// The elements at these positions, faster than one by one.
    #[inline]
    pub(super) fn elements(&self, positions: Range<usize>) -> impl Iterator<Item = Element<'_>> {
        let marks = &self.bytes[self.mark_at(positions.start)..self.mark_at(positions.end)];
        let mut start = self.payload_at(positions.start);
        positions.zip(marks.as_chunks().0).map(
            #[inline(always)]
            move |(position, mark)| {
                let mark = u16::from_le_bytes(*mark);
                let end = usize::from(mark & END_MASK);
                self.decode(position, mark, std::mem::replace(&mut start, end)..end)
            },
        )
    }

    #[inline(always)]
    fn decode(&self, position: usize, mark: u16, payload: Range<usize>) -> Element<'_> {
        match mark & !END_MASK {
            SHORT => Element::Bytes(&self.bytes[payload]),
            INTEGER => Element::Int(
                self.high_bytes(payload.start, payload.len()) as i64 >> (64 - 8 * payload.len()),
            ),
            _ => Element::Bytes(&self.long_text(position).0),
        }
    }

    /// An element for another page, with which it shares a long text.
    pub(super) fn item(&self, position: usize) -> Item<'_> {
        match self.mark(position) {
            LONG.. => Item::Long(self.long_text(position).clone()),
            _ => Item::new(self.element(position)),
        }
    }

    /// True if `item` may be put at this result of [`Page::find`].
    pub(super) fn has_room(&self, place: &Range<usize>, item: &Item<'_>) -> bool {
        let grown = self.bytes.len() + item.payload().len();
        if place.is_empty() {
            self.count() < PAGE_ELEMENTS
                && grown + MARK_BYTES + usize::from(self.width) <= PAGE_BYTES
        } else {
            grown - (self.payload_at(place.end) - self.payload_at(place.start)) <= PAGE_BYTES
        }
    }

    /// Stores an element at the place that [`Page::find`] has returned for its offset.
    pub(super) fn put(&mut self, place: Range<usize>, offset: u64, item: Item<'_>) {
        let position = place.start;
        let is_dense_append = position == self.count() && offset == position as u64;
        if is_dense_append {
            self.append_payload(item.payload());
        } else {
            if place.is_empty() {
                self.insert_empty(position, offset);
            }
            self.replace_payloads(position..position + 1, item.payload());
        }
        let end = (self.payload_at(position) + item.payload().len()) as u16;
        let kind = match item {
            Item::Short(_) => SHORT,
            Item::Integer(_) => INTEGER,
            Item::Long(text) => {
                let at = self.count_long(0..position);
                let long = self.long.get_or_insert_default();
                long.heap_bytes += text.heap_bytes();
                long.texts.insert(at, text);
                LONG
            }
        };
        let at = self.mark_at(position);
        self.bytes[at..at + MARK_BYTES].copy_from_slice(&(kind | end).to_le_bytes());
        if !is_dense_append {
            self.compact();
        }
    }

    /// Adds an element after the last one of a dense page, which is the most frequent write. The caller sets its mark.
    fn append_payload(&mut self, payload: &[u8]) {
        let marks = self.mark_at(0)..self.bytes.len();
        self.grow_to(marks.end + payload.len() + MARK_BYTES);
        self.bytes
            .copy_within(marks.clone(), marks.start + payload.len());
        self.bytes[marks.start..][..payload.len()].copy_from_slice(payload);
        self.marks_at += payload.len() as u16;
        self.count += 1;
    }

    #[inline]
    fn grow_to(&mut self, len: usize) {
        if len > self.bytes.capacity() {
            self.bytes
                .reserve_exact(capacity_for(len) - self.bytes.len());
        }
        self.bytes.resize(len, 0);
    }

    fn insert_empty(&mut self, position: usize, offset: u64) {
        if !self.is_dense() || offset != position as u64 {
            self.widen(width_of(offset));
            let at = self.offset_at(position);
            self.splice(at..at, &offset.to_le_bytes()[..self.width.into()]);
        }
        let at = self.mark_at(position);
        self.splice(at..at, &(self.payload_at(position) as u16).to_le_bytes());
        self.count += 1;
    }

    pub(super) fn remove(&mut self, positions: Range<usize>) {
        if positions.end < self.count() {
            self.widen(1);
        }
        self.replace_payloads(positions.clone(), &[]);
        self.splice(
            self.offset_at(positions.start)..self.offset_at(positions.end),
            &[],
        );
        self.splice(
            self.mark_at(positions.start)..self.mark_at(positions.end),
            &[],
        );
        self.count -= positions.len() as u16;
        self.compact();
    }

    /// Drops the contents of some elements, and puts `new` there. The caller mends or removes their marks.
    fn replace_payloads(&mut self, positions: Range<usize>, new: &[u8]) {
        if let Some(mut long) = self.long.take() {
            let first = self.count_long(0..positions.start);
            for text in long
                .texts
                .drain(first..first + self.count_long(positions.clone()))
            {
                long.heap_bytes -= text.heap_bytes();
            }
            self.long = Some(long);
        }
        let old = self.payload_at(positions.start)..self.payload_at(positions.end);
        let growth = new.len().wrapping_sub(old.len()) as u16;
        self.splice(old, new);
        if growth != 0 {
            self.marks_at = self.marks_at.wrapping_add(growth);
            let later = self.mark_at(positions.end)..self.mark_at(self.count());
            for mark in self.bytes[later].as_chunks_mut().0 {
                *mark = u16::from_le_bytes(*mark).wrapping_add(growth).to_le_bytes();
            }
        }
    }

    fn splice(&mut self, old: Range<usize>, new: &[u8]) {
        let end = old.start + new.len();
        if end != old.end {
            let old_len = self.bytes.len();
            let len = old_len - old.len() + new.len();
            self.grow_to(len.max(old_len));
            self.bytes.copy_within(old.end..old_len, end);
            self.bytes.truncate(len);
        }
        self.bytes[old.start..end].copy_from_slice(new);
    }

    /// Gives each offset at least `width` bytes.
    fn widen(&mut self, width: u8) {
        if width <= self.width {
            return;
        }
        let mut offsets = [0; PAGE_ELEMENTS * 8];
        for position in 0..self.count() {
            // The next offset overwrites the excess bytes.
            offsets[position * usize::from(width)..][..8]
                .copy_from_slice(&self.offset(position).to_le_bytes());
        }
        self.splice(
            self.offset_at(0)..self.bytes.len(),
            &offsets[..self.count() * usize::from(width)],
        );
        self.width = width;
    }

    /// Frees what a change has made unnecessary.
    fn compact(&mut self) {
        if self.count == 0 || self.offset(self.count() - 1) < self.count.into() {
            self.bytes.truncate(self.offset_at(0));
            self.width = 0;
        }
        self.long.take_if(|long| long.texts.is_empty());
        let capacity = capacity_for(self.bytes.len());
        if self.bytes.capacity() > capacity + capacity / 8 {
            self.bytes.shrink_to(capacity);
        }
    }

    /// A page with some of the elements, whose offsets are lower by `shift`.
    pub(super) fn part(&self, positions: Range<usize>, shift: u64) -> Page {
        let count = positions.len();
        let payloads = self.payload_at(positions.start)..self.payload_at(positions.end);
        let offsets = positions
            .clone()
            .map(|position| self.offset(position) - shift);
        let width = match offsets.clone().next_back() {
            Some(last) if last >= count as u64 => width_of(last),
            _ => 0,
        };
        let len = payloads.len() + count * (MARK_BYTES + usize::from(width));
        let mut bytes = Vec::with_capacity(capacity_for(len));
        bytes.extend_from_slice(&self.bytes[payloads.clone()]);
        for position in positions.clone() {
            bytes.extend_from_slice(&(self.mark(position) - payloads.start as u16).to_le_bytes());
        }
        for offset in offsets.take_while(|_| width > 0) {
            bytes.extend_from_slice(&offset.to_le_bytes()[..width.into()]);
        }
        let long = self.long.as_ref().and_then(|long| {
            let texts = long.texts[self.count_long(0..positions.start)..]
                [..self.count_long(positions)]
                .to_vec();
            let heap_bytes = texts.iter().map(|text| text.heap_bytes()).sum();
            (!texts.is_empty()).then(|| Box::new(LongTexts { texts, heap_bytes }))
        });
        Page {
            bytes,
            long,
            marks_at: payloads.len() as u16,
            count: count as u16,
            width,
        }
    }

    /// Appends the page to a piece: its header, its bytes, and its long texts.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let header = [self.marks_at, self.count, self.width.into()];
        out.extend_from_slice(header.map(u16::to_le_bytes).as_flattened());
        out.extend_from_slice(&self.bytes);
        for text in self.long.iter().flat_map(|long| &long.texts) {
            out.extend_from_slice(&text.0.len().to_le_bytes());
            out.extend_from_slice(&text.0);
        }
    }

    /// The reverse of [`Page::encode`]. The piece's checksum has vouched for the marks.
    pub(super) fn decode_from(rest: &mut &[u8]) -> Option<Page> {
        let mut page = Page {
            marks_at: u16::from_le_bytes(take_array(rest)?),
            count: u16::from_le_bytes(take_array(rest)?),
            width: u16::from_le_bytes(take_array(rest)?) as u8,
            ..Page::default()
        };
        page.bytes = rest.split_off(..page.offset_at(page.count()))?.to_vec();
        for _ in 0..page.count_long(0..page.count()) {
            let len = usize::from_le_bytes(take_array(rest)?);
            let text = LongText(rest.split_off(..len)?.into());
            let long = page.long.get_or_insert_default();
            long.heap_bytes += text.heap_bytes();
            long.texts.push(Arc::new(text));
        }
        Some(page)
    }

    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        mover.vec(&mut self.bytes);
        if let Some(long) = &mut self.long {
            mover.boxed(long);
            mover.vec(&mut long.texts);
            for text in &mut long.texts {
                mover.counted(text, LongText::default(), |text, mover| {
                    mover.slice(&mut text.0)
                });
            }
        }
    }
}
