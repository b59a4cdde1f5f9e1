//! Sorted integers in one allocation, in the code of Elias and Fano.
//!
//! Each integer is split into its low bits, which are stored as they are, and the rest, which is its bucket. Of the buckets only
//! the differences are stored, in unary. So a search counts bits to find the bucket, and decodes no other integer.
//!
//! ```text
//! +---------+--------------+--------------------+-------------------------------------------+-------+
//! | header  | first bucket | low bits of each   | for each integer: as many zeros as its    | zeros |
//! | 40 bits | signed       | integer, in order  | bucket is beyond the one before, then a 1 |       |
//! +---------+--------------+--------------------+-------------------------------------------+-------+
//! ```
//!
//! The code is shortest with one or two buckets for each integer. The number of low bits is chosen anew only when the allocation
//! has to change. That is rare, and still a block that has grown is as small as one that was built at once.
//!
//! Invariant: the unary part begins and ends with a one, unless the block is empty.

use super::bits::{self, Word, mask};
use crate::defrag::Mover;
use crate::packed::intset::Width;
use crate::packed::text::signed_bits;
use crate::table::cell::prefetch;
use crate::table::size_class::size_class;
use crate::thin::ThinBytes;
use arrayvec::ArrayVec;
use fearless_simd::{Level, Simd, dispatch};

const HEADER_BITS: usize = 40;
/// The header counts the zeros of the unary part in 14 bits.
const MAX_ZEROS: usize = (1 << 14) - 1;

/// Up to [`Block::MAX_LEN`] integers.
pub(crate) struct Block {
    bytes: ThinBytes,
}

/// The header of a block and its first bucket.
#[derive(Clone, Copy)]
struct Header {
    len: usize,
    /// Number of low bits of each integer, less than 64.
    low_bits: usize,
    /// Number of bits of `first_bucket`, from 1 to 64.
    bucket_bits: usize,
    /// Number of zeros in the unary part, which is the difference between the last bucket and the first.
    zeros: usize,
    first_bucket: i64,
}

impl Header {
    /// The header of the shortest code for `len` integers from `first` to `last`.
    fn shortest(len: usize, first: i64, last: i64) -> Header {
        let per_bucket = last.abs_diff(first) / (2 * len.max(1) as u64);
        let low_bits = 64 - per_bucket.leading_zeros() as usize;
        let first_bucket = first >> low_bits;
        Header {
            len,
            low_bits,
            bucket_bits: signed_bits(first_bucket),
            zeros: (last >> low_bits).abs_diff(first_bucket) as usize,
            first_bucket,
        }
    }

    #[inline(always)]
    fn read(words: &[Word]) -> Header {
        let fields = bits::word(words, 0) as usize;
        let bucket_bits = (fields >> 17 & 63) + 1;
        let unused = 64 - bucket_bits;
        Header {
            len: fields & 0x7ff,
            low_bits: fields >> 11 & 63,
            bucket_bits,
            zeros: fields >> 23 & MAX_ZEROS,
            first_bucket: (bits::read(words, HEADER_BITS) << unused) as i64 >> unused,
        }
    }

    /// Writes all but the first bucket. The bits from [`WIDTH_AT`] on stay.
    #[inline(always)]
    fn write_counts(self, words: &mut [Word]) {
        let fields =
            self.len | self.low_bits << 11 | (self.bucket_bits - 1) << 17 | self.zeros << 23;
        words[0] = (bits::word(words, 0) & !mask(WIDTH_AT) | fields as u64).to_le_bytes();
    }

    fn write_first_bucket(self, words: &mut [Word]) {
        let bucket = self.first_bucket as u64;
        bits::replace(words, HEADER_BITS, self.bucket_bits, bucket);
    }

    /// Position of the low bits of the integer at `index`.
    #[inline(always)]
    fn low_at(self, index: usize) -> usize {
        HEADER_BITS + self.bucket_bits + index * self.low_bits
    }

    #[inline(always)]
    fn unary_at(self) -> usize {
        self.low_at(self.len)
    }

    /// Number of words that the code needs.
    #[inline(always)]
    fn words(self) -> usize {
        (self.unary_at() + self.len + self.zeros).div_ceil(64)
    }

    #[inline(always)]
    fn low(self, words: &[Word], index: usize) -> u64 {
        bits::read(words, self.low_at(index)) & mask(self.low_bits)
    }

    /// The integer at `index`, whose bucket is `zeros` beyond the first.
    #[inline(always)]
    fn number(self, words: &[Word], index: usize, zeros: usize) -> i64 {
        (self.first_bucket + zeros as i64) << self.low_bits | self.low(words, index) as i64
    }

    /// The first and the last integer of a block that is not empty.
    fn ends(self, words: &[Word]) -> (i64, i64) {
        let last = self.number(words, self.len - 1, self.zeros);
        (self.number(words, 0, 0), last)
    }

    /// The header after `number` is added with the same widths. None if its fields are too narrow for that.
    #[inline(always)]
    fn with(self, number: i64) -> Option<Header> {
        let bucket = number >> self.low_bits;
        let first_bucket = self.first_bucket.min(bucket);
        let last_bucket = bucket.max(self.first_bucket + self.zeros as i64);
        let zeros = last_bucket.abs_diff(first_bucket);
        let fits = self.len > 0
            && zeros <= MAX_ZEROS as u64
            && (bucket >= self.first_bucket || signed_bits(bucket) <= self.bucket_bits);
        fits.then_some(Header {
            len: self.len + 1,
            zeros: zeros as usize,
            first_bucket,
            ..self
        })
    }

    /// `Ok` with the index of `number`, or `Err` with the index where it belongs.
    #[inline(always)]
    fn search(self, words: &[Word], number: i64) -> Result<usize, usize> {
        let bucket = number >> self.low_bits;
        if bucket < self.first_bucket {
            return Err(0);
        }
        let zeros = bucket.abs_diff(self.first_bucket);
        if zeros > self.zeros as u64 {
            return Err(self.len);
        }
        let (zeros, unary_at) = (zeros as usize, self.unary_at());
        let bucket_at = match zeros {
            0 => unary_at,
            _ => bits::select::<false>(words, unary_at, zeros - 1) + 1,
        };
        let mut from = bucket_at - unary_at - zeros;
        // Most buckets have at most one integer, but an outlier can press all others into one.
        let mut to = from + bits::ones_from(words, bucket_at);
        let wanted = number as u64 & mask(self.low_bits);
        while from < to {
            let middle = from.midpoint(to);
            let low = self.low(words, middle);
            if low == wanted {
                return Ok(middle);
            }
            (from, to) = if low < wanted {
                (middle + 1, to)
            } else {
                (from, middle)
            };
        }
        Err(from)
    }
}

/// Position of the header's last three bits, which hold [`Block::intset_width`].
const WIDTH_AT: usize = 37;

impl Block {
    /// Maximum number of integers. The time of each operation grows with it.
    pub(crate) const MAX_LEN: usize = 1024;

    /// Creates a block of strictly increasing integers.
    pub(crate) fn of(numbers: &[i64]) -> Block {
        assert!(numbers.len() <= Block::MAX_LEN, "the header counts them");
        let [first, last] = [numbers.first(), numbers.last()].map(|end| *end.unwrap_or(&0));
        let header = Header::shortest(numbers.len(), first, last);
        let mut block = Block {
            bytes: ThinBytes::new(&[], header.words() * 8),
        };
        let words = block.words_mut();
        header.write_counts(words);
        header.write_first_bucket(words);
        let (low_bits, at) = (header.low_bits, header.low_at(0));
        if low_bits > 0 {
            let (mut index, mut filled) = (at / 64, at % 64);
            let mut pending = bits::word(words, index);
            for number in numbers {
                let low = *number as u64 & mask(low_bits);
                pending |= low << filled;
                filled += low_bits;
                if filled >= 64 {
                    words[index] = pending.to_le_bytes();
                    (index, filled) = (index + 1, filled - 64);
                    pending = low >> (low_bits - filled);
                }
            }
            words[index] = pending.to_le_bytes();
        }
        for (number, ones_end) in numbers.iter().zip(header.unary_at()..) {
            let at = ones_end + ((number >> low_bits) - header.first_bucket) as usize;
            words.as_flattened_mut()[at / 8] |= 1 << (at % 8);
        }
        block.widen_intset(Width::of(first).max(Width::of(last)));
        block
    }

    #[inline(always)]
    fn words(&self) -> &[Word] {
        self.bytes.as_chunks().0
    }

    #[inline(always)]
    fn words_mut(&mut self) -> &mut [Word] {
        self.bytes.as_chunks_mut().0
    }

    /// Number of integers.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        Header::read(self.words()).len
    }

    /// Heap memory in bytes.
    #[inline]
    pub(crate) fn allocated(&self) -> usize {
        self.bytes.len()
    }

    /// Address of the bytes, for prefetching.
    #[inline]
    pub(crate) fn address(&self) -> *const u8 {
        self.bytes.as_ptr()
    }

    /// Prefetches the end of the allocation, where the unary part is. A search would otherwise wait for the header first.
    #[inline]
    pub(super) fn prefetch_unary_part(&self) {
        const LINE_BYTES: usize = 64;
        // Up to a fifth of the allocation is unused, and the unary part of a leaf has about two lines.
        let lines = self.bytes.len() / 5 / LINE_BYTES + 2;
        for line in self.bytes.rchunks(LINE_BYTES).take(lines) {
            prefetch(line.as_ptr());
        }
    }

    /// The width of the widest integer that the block has ever had. Redis's intset keeps that width, and DUMP shows it.
    pub(crate) fn intset_width(&self) -> Width {
        match bits::word(self.words(), 0) >> WIDTH_AT & 7 {
            0..=1 => Width::Two,
            2..=3 => Width::Four,
            _ => Width::Eight,
        }
    }

    /// Raises [`Block::intset_width`] to at least `width`. Each width has a bit of its own.
    #[inline(always)]
    pub(crate) fn widen_intset(&mut self, width: Width) {
        bits::set(self.words_mut(), WIDTH_AT, width as u64 / 2);
    }

    /// `Ok` with the index of `number`, or `Err` with the index where it belongs.
    pub(crate) fn search(&self, number: i64) -> Result<usize, usize> {
        let words = self.words();
        dispatch!(Level::new(), _ => Header::read(words).search(words, number))
    }

    /// True if `number` is in the block.
    #[inline]
    pub(crate) fn contains(&self, number: i64) -> bool {
        self.search(number).is_ok()
    }

    /// The integer at `index`, in increasing order from 0.
    pub(crate) fn get(&self, index: usize) -> Option<i64> {
        self.iter_from(index).next()
    }

    /// Iterates over the integers in increasing order.
    #[inline]
    pub(crate) fn iter(&self) -> BlockIter<'_> {
        let header = Header::read(self.words());
        BlockIter::new(self.words(), header, 0, header.unary_at())
    }

    /// Iterates over the integers from `index` on.
    #[inline]
    pub(crate) fn iter_from(&self, index: usize) -> BlockIter<'_> {
        let (words, header) = (self.words(), Header::read(self.words()));
        if index >= header.len {
            return BlockIter::default();
        }
        let one_at = select_one(words, header.unary_at(), index);
        BlockIter::new(words, header, index, one_at)
    }

    /// Adds an integer. Returns true if it is new. The block must have room for it.
    pub(crate) fn insert(&mut self, number: i64) -> bool {
        dispatch!(Level::new(), simd => self.insert_with(simd, number))
    }

    #[inline(always)]
    fn insert_with<S: Simd>(&mut self, simd: S, number: i64) -> bool {
        let old = Header::read(self.words());
        let Err(index) = old.search(self.words(), number) else {
            return false;
        };
        assert!(old.len < Block::MAX_LEN, "the header counts the integers");
        let new = match old.with(number) {
            Some(new) if new.words() <= self.words().len() || self.grow(new, number) => new,
            _ => {
                self.rebuild(|numbers| numbers.insert(index, number));
                return true;
            }
        };
        self.widen_intset(Width::of(number));
        let words = &mut self.words_mut()[..new.words()];
        let zeros_before = ((number >> old.low_bits) - new.first_bucket) as usize;
        let mut leading_zeros = (old.first_bucket - new.first_bucket) as usize;
        if leading_zeros > 0 {
            new.write_first_bucket(words);
        }
        while leading_zeros > 0 {
            let some = leading_zeros.min(63);
            bits::open(simd, words, old.unary_at(), some);
            leading_zeros -= some;
        }
        let one_at = old.unary_at() + zeros_before + index;
        bits::open(simd, words, one_at, 1);
        bits::set(words, one_at, 1);
        if old.low_bits > 0 {
            bits::open(simd, words, old.low_at(index), old.low_bits);
            bits::set(words, old.low_at(index), number as u64 & mask(old.low_bits));
        }
        new.write_counts(words);
        true
    }

    /// Makes room for the code `new`, which includes `number`. Returns false instead if another code needs a smaller allocation.
    #[cold]
    fn grow(&mut self, new: Header, number: i64) -> bool {
        let (first, last) = Header::read(self.words()).ends(self.words());
        let shortest = Header::shortest(new.len, first.min(number), last.max(number));
        let is_best = size_class(new.words() * 8) <= size_class(shortest.words() * 8);
        if is_best {
            self.bytes.resize(new.words() * 8);
        }
        is_best
    }

    /// Removes an integer. Returns true if it was there.
    pub(crate) fn remove(&mut self, number: i64) -> bool {
        dispatch!(Level::new(), simd => self.remove_with(simd, number))
    }

    #[inline(always)]
    fn remove_with<S: Simd>(&mut self, simd: S, number: i64) -> bool {
        let old = Header::read(self.words());
        let Ok(index) = old.search(self.words(), number) else {
            return false;
        };
        let (mut new, mut leading_zeros) = (old, 0);
        new.len -= 1;
        if index == 0 && new.len > 0 {
            leading_zeros = select_one(self.words(), old.unary_at(), 1) - old.unary_at() - 1;
            new.first_bucket += leading_zeros as i64;
            new.zeros -= leading_zeros;
        } else if index == new.len && new.len > 0 {
            let last = index - 1;
            new.zeros = select_one(self.words(), old.unary_at(), last) - old.unary_at() - last;
        }
        // A quarter may stay unused, so that a member that comes and goes does not move the block each time.
        let is_wasteful = (new.words() + 1) * 4 <= self.words().len() * 3;
        if is_wasteful || new.len == 0 || signed_bits(new.first_bucket) > new.bucket_bits {
            self.rebuild(|numbers| _ = numbers.remove(index));
            return true;
        }
        let words = &mut self.words_mut()[..old.words()];
        let zeros_before = ((number >> old.low_bits) - old.first_bucket) as usize;
        bits::close(simd, words, old.unary_at() + zeros_before + index, 1);
        if leading_zeros > 0 {
            new.write_first_bucket(words);
        }
        while leading_zeros > 0 {
            let some = leading_zeros.min(63);
            bits::close(simd, words, old.unary_at(), some);
            leading_zeros -= some;
        }
        if old.low_bits > 0 {
            bits::close(simd, words, old.low_at(index), old.low_bits);
        }
        new.write_counts(words);
        true
    }

    /// Decodes the integers, lets `change` change them, and stores them in their shortest code.
    #[cold]
    #[inline(never)]
    fn rebuild(&mut self, change: impl FnOnce(&mut ArrayVec<i64, { Block::MAX_LEN }>)) {
        let (mut numbers, width) = (ArrayVec::new(), self.intset_width());
        numbers.extend(self.iter());
        change(&mut numbers);
        *self = Block::of(&numbers);
        self.widen_intset(width);
    }

    /// Moves the bytes; see [`crate::defrag`].
    pub(crate) fn defrag(&mut self, mover: &mut Mover<'_>) {
        self.bytes.defrag(mover);
    }
}

/// Position of the one that has `rank` ones between `from` and itself.
fn select_one(words: &[Word], from: usize, rank: usize) -> usize {
    dispatch!(Level::new(), _ => bits::select::<true>(words, from, rank))
}

impl Clone for Block {
    fn clone(&self) -> Block {
        Block {
            bytes: ThinBytes::new(&self.bytes, 0),
        }
    }
}

/// Iterator over the integers of a block.
#[derive(Default)]
pub struct BlockIter<'a> {
    words: &'a [Word],
    /// Number of integers that are left.
    left: usize,
    low_bits: usize,
    low_mask: u64,
    /// Position of the next integer's low bits.
    low_at: usize,
    /// Index of the current word of the unary part.
    word_index: usize,
    /// The ones of that word that are left.
    ones: u64,
    /// The next integer's bucket, if its one were the lowest bit of that word.
    bucket_at_word: i64,
}

impl<'a> BlockIter<'a> {
    /// Starts with the integer at `index`, whose one is at `one_at`.
    #[inline]
    fn new(words: &'a [Word], header: Header, index: usize, one_at: usize) -> BlockIter<'a> {
        let zeros = (one_at - header.unary_at() - index) as i64;
        BlockIter {
            words,
            left: header.len - index,
            low_bits: header.low_bits,
            low_mask: mask(header.low_bits),
            low_at: header.low_at(index),
            word_index: one_at / 64,
            ones: bits::word(words, one_at / 64) & !mask(one_at % 64),
            bucket_at_word: (header.first_bucket + zeros).wrapping_sub((one_at % 64) as i64),
        }
    }
}

impl Iterator for BlockIter<'_> {
    type Item = i64;

    #[inline(always)]
    fn next(&mut self) -> Option<i64> {
        self.left = self.left.checked_sub(1)?;
        while self.ones == 0 {
            self.word_index += 1;
            self.ones = u64::from_le_bytes(self.words[self.word_index]);
            self.bucket_at_word = self.bucket_at_word.wrapping_add(64);
        }
        let bit = self.ones.trailing_zeros();
        let bucket = self.bucket_at_word.wrapping_add(bit.into());
        self.ones &= self.ones - 1;
        self.bucket_at_word = self.bucket_at_word.wrapping_sub(1);
        let low = bits::read(self.words, self.low_at) & self.low_mask;
        self.low_at += self.low_bits;
        Some(bucket << self.low_bits | low as i64)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}
