//! Hash table of at most about 500 items: the unit in which tables grow and shrink.
//!
//! ```text
//! short:  tag 1 .. | address 6 ..             one bucket without a header, 1 to 9 cells in 8 to 64 bytes
//! full:   +------+-------+-----------+
//!         | meta | tags  | addresses |        any number of buckets of one cache line each
//!         | 1    | 9 x 1 | 9 x 6     |
//!         +------+-------+-----------+        meta, from the low bit: used cells 4 | reach 4
//! ```
//!
//! Each hash has a home bucket; home buckets are in hash order. If the home bucket is full, the item goes to the next
//! bucket with an unused cell, wrapping around at the end. `reach` of the home bucket is the greatest distance of such
//! an item in buckets (15 means any distance). Used cells precede unused ones.
//!
//! Invariants:
//! - Each used cell owns a live item, and this segment is its only owner.
//! - The distance of an item's bucket from its home bucket is at most the home bucket's reach.

mod defrag;

use super::cell::{Cell, prefetch};
use super::hash::{HashSeed, Probe};
use super::item::{Item, copy};
use super::shape::{BUCKET_CELLS, Shape};
use std::marker::PhantomData;
use std::mem;
use std::ops::Range;
use std::ptr::{self, NonNull};
use std::slice;

/// Reach of a home bucket whose items may be in any bucket of the segment.
const FAR: u8 = 15;

#[derive(Clone, Copy)]
#[repr(C, align(64))]
struct Bucket {
    meta: u8,
    tags: [u8; BUCKET_CELLS],
    cells: [Cell; BUCKET_CELLS],
}

const _: () = assert!(size_of::<Bucket>() == 64);

impl Bucket {
    const EMPTY: Bucket = Bucket {
        meta: 0,
        tags: [0; BUCKET_CELLS],
        cells: [Cell::UNUSED; BUCKET_CELLS],
    };

    #[inline]
    fn used(&self) -> usize {
        (self.meta & 15) as usize
    }

    #[inline]
    fn reach(&self) -> u8 {
        self.meta >> 4
    }

    /// Returns the used cells with this tag. Compares all tags at once.
    #[inline(always)]
    fn candidates(&self, tag: u8) -> Candidates {
        Candidates(self.cells_with(tag) & ((1 << self.used()) - 1))
    }

    /// Sets bit n if cell n has this tag. The bits beyond the cells have no meaning.
    #[cfg(target_arch = "x86_64")]
    #[inline(always)]
    fn cells_with(&self, tag: u8) -> u32 {
        use std::arch::x86_64::{_mm_cmpeq_epi8, _mm_load_si128, _mm_movemask_epi8, _mm_set1_epi8};
        // SAFETY: every x86-64 processor has SSE2. A bucket is aligned, and has no padding.
        let equal = unsafe {
            let start = _mm_load_si128(ptr::from_ref(self).cast());
            _mm_movemask_epi8(_mm_cmpeq_epi8(start, _mm_set1_epi8(tag as i8)))
        };
        let cells = equal as u32 >> mem::offset_of!(Bucket, tags);
        debug_assert_eq!(cells % (1 << BUCKET_CELLS), equal_tags(self.tags, tag));
        cells
    }

    #[cfg(not(target_arch = "x86_64"))]
    #[inline(always)]
    fn cells_with(&self, tag: u8) -> u32 {
        equal_tags(self.tags, tag)
    }

    fn set_reach(&mut self, reach: u8) {
        debug_assert!(reach <= FAR);
        self.meta = (self.meta & 15) | (reach << 4);
    }
}

/// Sets bit n if `tags[n]` equals `tag`, without vector instructions.
#[inline(always)]
fn equal_tags(tags: [u8; BUCKET_CELLS], tag: u8) -> u32 {
    const ONES: u64 = u64::MAX / 255;
    const LOW: u64 = ONES * 127;
    /// A product with this number has the high bits of all bytes in its highest byte.
    const GATHER: u64 = 0x0002_0408_1020_4081;
    let [first @ .., last] = tags;
    let differing = u64::from_le_bytes(first) ^ (ONES * u64::from(tag));
    // Sets the high bit of each byte that is zero: adding 127 carries into the high bit from any lower bit that is set.
    let equal = !(((differing & LOW) + LOW) | differing | LOW);
    (equal.wrapping_mul(GATHER) >> 56) as u32 | u32::from(last == tag) << 8
}

/// Set of cells of a bucket, with one bit for each.
struct Candidates(u32);

impl Iterator for Candidates {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        if self.0 == 0 {
            return None;
        }
        let cell = self.0.trailing_zeros() as usize;
        self.0 &= self.0 - 1;
        Some(cell)
    }
}

/// Position of an item in a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CellIndex {
    bucket: usize,
    cell: usize,
}

/// Hash table of the items with hashes that share their first `depth` bits.
pub(crate) struct Segment<I: Item> {
    memory: NonNull<u8>,
    count: u32,
    shape: Shape,
    depth: u8,
    items: PhantomData<I>,
}

// SAFETY: a segment owns its memory and its items, which are `Send`.
unsafe impl<I: Item> Send for Segment<I> {}

impl<I: Item> Segment<I> {
    /// Creates a segment that has allocated no memory.
    pub(crate) const fn empty(depth: u8) -> Segment<I> {
        Segment {
            memory: NonNull::dangling(),
            count: 0,
            shape: Shape::EMPTY,
            depth,
            items: PhantomData,
        }
    }

    /// Creates an empty segment of this shape.
    pub(crate) fn with_shape(shape: Shape, depth: u8) -> Segment<I> {
        let memory = match shape.short_cells() {
            Some(0) => return Segment::empty(depth),
            Some(_) => Box::into_raw(vec![0u8; shape.bytes()].into_boxed_slice()).cast(),
            None => {
                let buckets = vec![Bucket::EMPTY; shape.buckets() as usize];
                Box::into_raw(buckets.into_boxed_slice()).cast()
            }
        };
        Segment {
            // SAFETY: the address of a box is not null.
            memory: unsafe { NonNull::new_unchecked(memory) },
            count: 0,
            shape,
            depth,
            items: PhantomData,
        }
    }

    #[inline]
    pub(crate) fn len(&self) -> u32 {
        self.count
    }

    pub(crate) fn depth(&self) -> u8 {
        self.depth
    }

    pub(crate) fn set_depth(&mut self, depth: u8) {
        self.depth = depth;
    }

    pub(crate) fn shape(&self) -> Shape {
        self.shape
    }

    pub(crate) fn is_full(&self) -> bool {
        self.count >= self.shape.limit()
    }

    #[inline]
    fn buckets(&self) -> &[Bucket] {
        debug_assert!(self.shape.short_cells().is_none());
        // SAFETY: `with_shape` made a slice of this many buckets for a shape that is not short.
        unsafe { slice::from_raw_parts(self.memory.as_ptr().cast(), self.shape.buckets() as usize) }
    }

    #[inline]
    fn buckets_mut(&mut self) -> &mut [Bucket] {
        debug_assert!(self.shape.short_cells().is_none());
        // SAFETY: as in `buckets`, and `self` is borrowed exclusively.
        unsafe {
            slice::from_raw_parts_mut(self.memory.as_ptr().cast(), self.shape.buckets() as usize)
        }
    }

    /// Tags and cells of a short bucket, including unused ones.
    #[inline]
    fn short(&self, cells: usize) -> (&[u8], &[Cell]) {
        debug_assert_eq!(self.shape.short_cells(), Some(cells));
        // SAFETY: `with_shape` allocated at least 7 bytes per cell (none for 0 cells). Cells have alignment 1, and
        // every bit pattern is a valid cell.
        unsafe {
            (
                slice::from_raw_parts(self.memory.as_ptr(), cells),
                slice::from_raw_parts(self.memory.as_ptr().add(cells).cast(), cells),
            )
        }
    }

    #[inline]
    fn short_mut(&mut self, cells: usize) -> (&mut [u8], &mut [Cell]) {
        debug_assert_eq!(self.shape.short_cells(), Some(cells));
        // SAFETY: as in `short`. `self` is borrowed exclusively and the two parts do not overlap.
        unsafe {
            (
                slice::from_raw_parts_mut(self.memory.as_ptr(), cells),
                slice::from_raw_parts_mut(self.memory.as_ptr().add(cells).cast(), cells),
            )
        }
    }

    /// Tags and cells of a bucket that are in use.
    #[inline]
    fn used(&self, bucket: usize) -> (&[u8], &[Cell]) {
        if let Some(cells) = self.shape.short_cells() {
            let (tags, pointers) = self.short(cells);
            let used = self.count as usize;
            (&tags[..used], &pointers[..used])
        } else {
            let bucket = &self.buckets()[bucket];
            let used = bucket.used();
            (&bucket.tags[..used], &bucket.cells[..used])
        }
    }

    /// Number of buckets after `home` that may hold items of this home bucket.
    #[inline]
    fn reach(&self, home: usize) -> usize {
        if self.shape.short_cells().is_some() {
            return 0;
        }
        let buckets = self.buckets();
        match buckets[home].reach() {
            FAR => buckets.len() - 1,
            reach => reach as usize,
        }
    }

    #[inline]
    fn bucket_after(&self, home: usize, distance: usize) -> usize {
        let buckets = self.shape.buckets() as usize;
        let at = home + distance;
        if at < buckets { at } else { at - buckets }
    }

    /// Home bucket of a hash, where lookups start. It increases monotonically with the hash.
    #[inline]
    pub(crate) fn home(&self, hash: u64) -> usize {
        let fraction = (order(hash) << self.depth) >> 32;
        ((fraction * u64::from(self.shape.buckets())) >> 32) as usize
    }

    /// Returns the lowest position in hash order after this home bucket, or None after the last one of the table.
    /// `hash` is any hash that belongs to this segment.
    pub(crate) fn end_of_home(&self, hash: u64, home: usize) -> Option<u64> {
        let buckets = u64::from(self.shape.buckets());
        let next = home as u64 + 1;
        let first = if self.depth == 0 {
            0
        } else {
            hash >> (64 - self.depth) << (64 - self.depth)
        };
        if next == buckets {
            let width = if self.depth == 0 {
                return None;
            } else {
                1u64 << (64 - self.depth)
            };
            return first.checked_add(width);
        }
        let fraction = (next << 32).div_ceil(buckets);
        let offset = (fraction << 32) >> self.depth;
        first.checked_add(offset)?.checked_add(!ORDER).map(order)
    }

    #[inline(never)]
    pub(crate) fn find(&self, probe: Probe<'_>) -> Option<CellIndex> {
        self.search(probe.hash(), |place, cell| {
            self.is(cell, probe).then_some(place)
        })
    }

    /// The address of the cell with this key. The first cell with its tag is nearly always the right one.
    #[inline(always)]
    fn cell_of(&self, probe: Probe<'_>) -> Option<NonNull<Cell>> {
        let first = self.search(
            probe.hash(),
            #[inline(always)]
            |place, _| Some(self.address(place)),
        )?;
        // SAFETY: `search` offers cells in use, which own live items. `self` is borrowed.
        match probe.equals(I::key(&unsafe { I::view(first.read()) })) {
            true => Some(first),
            false => self.cell_after_collision(probe.bytes(), probe.hash()),
        }
    }

    #[cold]
    #[inline(never)]
    fn cell_after_collision(&self, key: &[u8], hash: u64) -> Option<NonNull<Cell>> {
        self.find(Probe::with_hash(key, hash))
            .map(|place| self.address(place))
    }

    /// The address of a cell that `search` has offered.
    #[inline(always)]
    fn address(&self, place: CellIndex) -> NonNull<Cell> {
        let first_cell = match self.shape.short_cells() {
            Some(tags) => tags,
            None => place.bucket * size_of::<Bucket>() + mem::offset_of!(Bucket, cells),
        };
        // SAFETY: such a cell is within the segment's memory.
        unsafe { self.memory.add(first_cell).cast::<Cell>().add(place.cell) }
    }

    #[inline(always)]
    pub(crate) fn get(&self, probe: Probe<'_>) -> Option<I::Ref<'_>> {
        // SAFETY: a cell in use owns a live item, and `self` is borrowed.
        self.cell_of(probe)
            .map(|cell| unsafe { I::view(cell.read()) })
    }

    #[inline(always)]
    pub(crate) fn get_mut(&mut self, probe: Probe<'_>) -> Option<I::Mut<'_>> {
        // SAFETY: a cell in use owns a live item, and `self` is borrowed exclusively.
        self.cell_of(probe)
            .map(|mut cell| unsafe { I::view_mut(cell.as_mut()) })
    }

    /// Offers the used cells that may have this hash to `accept`, until it returns something.
    #[inline(always)]
    fn search<T>(&self, hash: u64, accept: impl Fn(CellIndex, Cell) -> Option<T>) -> Option<T> {
        let tag = tag(hash);
        if self.shape.short_cells().is_some() {
            let (tags, cells) = self.used(0);
            for (cell, stored) in tags.iter().enumerate() {
                if *stored == tag
                    && let Some(found) = accept(CellIndex { bucket: 0, cell }, cells[cell])
                {
                    return Some(found);
                }
            }
            return None;
        }
        let buckets = self.buckets();
        let home = self.home(hash);
        let mut bucket = home;
        let mut distance = 0;
        loop {
            for cell in buckets[bucket].candidates(tag) {
                if let Some(found) = accept(CellIndex { bucket, cell }, buckets[bucket].cells[cell])
                {
                    return Some(found);
                }
            }
            if distance == self.reach(home) {
                return None;
            }
            distance += 1;
            bucket = self.bucket_after(home, distance);
        }
    }

    /// True if the item of a used cell has this key.
    #[inline(always)]
    fn is(&self, cell: Cell, probe: Probe<'_>) -> bool {
        // SAFETY: a cell in use owns a live item, and `self` is borrowed.
        I::key(&unsafe { I::view(cell) }) == probe.bytes()
    }

    /// Prefetches the home bucket of a hash and the next one, which one lookup in ten needs, too. `prefetch_item` then
    /// prefetches the item that they point to.
    #[inline(always)]
    pub(crate) fn prefetch_bucket(&self, hash: u64) {
        let (home, buckets) = (self.home(hash), self.memory.as_ptr().cast::<Bucket>());
        prefetch(buckets.wrapping_add(home).cast());
        prefetch(buckets.wrapping_add(home + 1).cast());
    }

    /// Prefetches and returns the item that `find` will compare first. It is the one with this hash, unless another has the same tag.
    #[inline(always)]
    pub(crate) fn prefetch_item(&self, hash: u64) -> Option<I::Ref<'_>> {
        let cell = self.search(hash, |_, cell| Some(cell))?;
        cell.prefetch_start();
        // SAFETY: a cell in use owns a live item, and `self` is borrowed.
        Some(unsafe { I::view(cell) })
    }

    #[inline]
    pub(crate) fn item(&self, place: CellIndex) -> I::Ref<'_> {
        let (_, cells) = self.used(place.bucket);
        // SAFETY: a cell in use owns a live item, and `self` is borrowed.
        unsafe { I::view(cells[place.cell]) }
    }

    #[inline]
    pub(crate) fn item_mut(&mut self, place: CellIndex) -> I::Mut<'_> {
        // SAFETY: a cell in use owns a live item, and `self` is borrowed exclusively.
        unsafe { I::view_mut(&mut self.used_mut(place.bucket)[place.cell]) }
    }

    /// Cells of a bucket that are in use.
    #[inline]
    fn used_mut(&mut self, bucket: usize) -> &mut [Cell] {
        let used = self.used(bucket).0.len();
        let cells = match self.shape.short_cells() {
            Some(cells) => self.short_mut(cells).1,
            None => &mut self.buckets_mut()[bucket].cells,
        };
        &mut cells[..used]
    }

    /// Inserts an item with a key that the segment does not contain yet. Invariant: the segment is not full.
    pub(crate) fn insert(&mut self, hash: u64, item: I) {
        debug_assert!(!self.is_full(), "the caller makes room first");
        self.place(hash, item.into_cell());
    }

    /// Inserts a cell and takes ownership of its item.
    fn place(&mut self, hash: u64, cell: Cell) {
        if self.shape.short_cells().is_some() {
            self.append(0, tag(hash), cell);
            return;
        }
        let home = self.home(hash);
        let buckets = self.buckets();
        let distance = (0..buckets.len())
            .find(|&distance| buckets[self.bucket_after(home, distance)].used() < BUCKET_CELLS)
            .expect("a segment below its limit has an unused cell");
        self.append(self.bucket_after(home, distance), tag(hash), cell);
        let reach = distance.min(FAR as usize) as u8;
        let home = &mut self.buckets_mut()[home];
        if reach > home.reach() {
            home.set_reach(reach);
        }
    }

    /// Adds a cell after the used cells of a bucket.
    #[inline]
    fn append(&mut self, bucket: usize, tag: u8, cell: Cell) {
        let used = self.count as usize;
        self.count += 1;
        match self.shape.short_cells() {
            Some(cells) => {
                let (tags, pointers) = self.short_mut(cells);
                tags[used] = tag;
                pointers[used] = cell;
            }
            None => {
                let bucket = &mut self.buckets_mut()[bucket];
                let used = bucket.used();
                bucket.tags[used] = tag;
                bucket.cells[used] = cell;
                bucket.meta += 1;
            }
        }
    }

    /// Removes an item and returns it.
    pub(crate) fn remove(&mut self, place: CellIndex, hash: u64, seed: HashSeed) -> I {
        let pointer = self.unplace(place);
        let home = if self.shape.short_cells().is_some() {
            place.bucket
        } else {
            self.home(hash)
        };
        // A nearer item leaves the farthest one where it is.
        if place.bucket != home
            && (self.is_far(home) || place.bucket == self.bucket_after(home, self.reach(home)))
        {
            self.shrink_reach(home, seed);
        }
        // SAFETY: the cell owned a live item, and `unplace` has overwritten it.
        unsafe { I::from_cell(pointer) }
    }

    fn unplace(&mut self, place: CellIndex) -> Cell {
        self.count -= 1;
        let last = self.count as usize;
        let (tags, pointers, last) = match self.shape.short_cells() {
            Some(cells) => {
                let (tags, pointers) = self.short_mut(cells);
                (tags, pointers, last)
            }
            None => {
                let bucket = &mut self.buckets_mut()[place.bucket];
                bucket.meta -= 1;
                let last = bucket.used();
                (&mut bucket.tags[..], &mut bucket.cells[..], last)
            }
        };
        assert!(place.cell <= last, "the cell is in use");
        tags[place.cell] = tags[last];
        let pointer = pointers[place.cell];
        pointers[place.cell] = pointers[last];
        pointers[last] = Cell::UNUSED;
        pointer
    }

    /// True if the distance of the farthest item of a home bucket is unknown.
    fn is_far(&self, home: usize) -> bool {
        self.buckets()[home].reach() == FAR
    }

    /// Reduces the reach of a home bucket to what its items need. Otherwise insertions and removals would make it grow
    /// forever.
    fn shrink_reach(&mut self, home: usize, seed: HashSeed) {
        let farthest = (1..=self.reach(home))
            .rev()
            .find(|&distance| {
                let (_, cells) = self.used(self.bucket_after(home, distance));
                cells.iter().for_each(|cell| cell.prefetch_start());
                // SAFETY: cells in use own live items, and `self` is borrowed.
                cells
                    .iter()
                    .any(|cell| self.home(I::hash(&unsafe { I::view(*cell) }, seed)) == home)
            })
            .unwrap_or(0);
        self.buckets_mut()[home].set_reach(farthest.min(FAR as usize) as u8);
    }

    /// Moves all items to newly allocated memory of another shape.
    pub(crate) fn reshape(&mut self, shape: Shape, seed: HashSeed) {
        assert!(shape.limit() >= self.count, "all items fit");
        let old = mem::replace(self, Segment::with_shape(shape, self.depth));
        old.move_items(seed, |_| 0, &mut [self]);
    }

    /// Splits the segment by the next bit of the hash.
    pub(crate) fn split(self, seed: HashSeed) -> [Segment<I>; 2] {
        let bit = 63 - self.depth;
        let depth = self.depth + 1;
        let mut upper = 0;
        self.for_each_cell(|item| upper += (I::hash(&item, seed) >> bit) as u32 & 1);
        let mut halves = [self.count - upper, upper]
            .map(|count| Segment::with_shape(Shape::for_count(count + count / 16), depth));
        let [lower, upper] = &mut halves;
        let count = self.count;
        self.move_items(seed, |hash| (hash >> bit) as usize & 1, &mut [lower, upper]);
        assert_eq!(lower.count + upper.count, count, "no item is lost");
        halves
    }

    /// Merges two sibling segments.
    pub(crate) fn merge(lower: Segment<I>, upper: Segment<I>, seed: HashSeed) -> Segment<I> {
        assert!(
            lower.depth == upper.depth && lower.depth > 0,
            "siblings have one depth"
        );
        let count = lower.count + upper.count;
        let mut whole = Segment::with_shape(Shape::for_count(count), lower.depth - 1);
        lower.move_items(seed, |_| 0, &mut [&mut whole]);
        upper.move_items(seed, |_| 0, &mut [&mut whole]);
        assert_eq!(whole.count, count, "no item is lost");
        whole
    }

    /// Moves every item to the segment of `into` whose index `choose` returns for its hash.
    fn move_items(
        self,
        seed: HashSeed,
        choose: impl Fn(u64) -> usize,
        into: &mut [&mut Segment<I>],
    ) {
        #[cfg(test)]
        moves::add(self.count);
        let mut old = mem::ManuallyDrop::new(self);
        let buckets = old.shape.buckets() as usize;
        old.prefetch_ahead(0);
        for at in 0..buckets {
            old.prefetch_ahead(at + 1);
            for &cell in old.used(at).1 {
                // SAFETY: a cell in use owns a live item, which moves from `old` to another segment.
                let hash = I::hash(&unsafe { I::view(cell) }, seed);
                into[choose(hash)].place(hash, cell);
            }
        }
        old.free_memory();
    }

    /// Prefetches items for a loop over all buckets. With 0, at the start, it prefetches the first two buckets;
    /// otherwise the bucket after `bucket`.
    pub(super) fn prefetch_ahead(&self, bucket: usize) {
        const AHEAD: usize = 2;
        let first = if bucket == 0 { 0 } else { bucket + AHEAD - 1 };
        for bucket in first..(bucket + AHEAD).min(self.shape.buckets() as usize) {
            self.used(bucket).1.iter().for_each(|cell| cell.prefetch());
        }
    }

    /// Frees the memory of the cells, but not the items they point to.
    fn free_memory(&mut self) {
        let old = mem::ManuallyDrop::new(mem::replace(self, Segment::empty(self.depth)));
        match old.shape.short_cells() {
            Some(0) => {}
            Some(_) => {
                let memory = ptr::slice_from_raw_parts_mut(old.memory.as_ptr(), old.shape.bytes());
                // SAFETY: `with_shape` made this box of bytes.
                drop(unsafe { Box::from_raw(memory) });
            }
            None => {
                let buckets = old.shape.buckets() as usize;
                let memory =
                    ptr::slice_from_raw_parts_mut(old.memory.as_ptr().cast::<Bucket>(), buckets);
                // SAFETY: `with_shape` made this box of buckets.
                drop(unsafe { Box::from_raw(memory) });
            }
        }
    }

    fn for_each_cell(&self, mut visit: impl FnMut(I::Ref<'_>)) {
        self.prefetch_ahead(0);
        for bucket in 0..self.shape.buckets() as usize {
            self.prefetch_ahead(bucket + 1);
            for cell in self.used(bucket).1 {
                // SAFETY: a cell in use owns a live item, and `self` is borrowed.
                visit(unsafe { I::view(*cell) });
            }
        }
    }

    /// Returns the used cells of a bucket, or None after the last. Prefetches items for a caller that reads the buckets
    /// in order.
    pub(crate) fn bucket_cells(&self, bucket: usize) -> Option<&[Cell]> {
        if bucket >= self.shape.buckets() as usize {
            return None;
        }
        self.prefetch_for(bucket);
        Some(self.used(bucket).1)
    }

    /// Prefetches items for a caller that reads the buckets in order and is at `bucket`.
    #[inline]
    fn prefetch_for(&self, bucket: usize) {
        if bucket == 0 {
            self.prefetch_ahead(0);
        }
        self.prefetch_ahead(bucket + 1);
    }

    /// Visits all items with mutable access, in no particular order.
    pub(crate) fn for_each_mut(&mut self, visit: &mut dyn FnMut(I::Mut<'_>)) {
        (0..self.shape.buckets() as usize).for_each(|bucket| self.of_bucket_mut(bucket, visit));
    }

    /// Visits the items that are stored in a bucket, whatever their homes, and prefetches those of the next one.
    pub(crate) fn of_bucket_mut(&mut self, bucket: usize, visit: &mut dyn FnMut(I::Mut<'_>)) {
        self.prefetch_ahead(bucket);
        for cell in 0..self.used(bucket).0.len() {
            visit(self.item_mut(CellIndex { bucket, cell }));
        }
    }

    /// Visits all items in no particular order.
    pub(crate) fn for_each(&self, visit: &mut dyn FnMut(I::Ref<'_>)) {
        self.for_each_cell(visit);
    }

    /// Visits the items of enough home buckets for about `wanted` items, beginning at the position
    /// `from`. Returns the last of these buckets.
    pub(crate) fn scan(
        &self,
        from: u64,
        wanted: usize,
        seed: HashSeed,
        visit: &mut dyn FnMut(I::Ref<'_>),
    ) -> usize {
        let (first, buckets) = (self.home(from), self.shape.buckets() as usize);
        let homes = first..buckets.min(first + (wanted / BUCKET_CELLS).max(1));
        // Only a part of a segment needs the hashes of its items.
        let is_whole = homes.len() == buckets && from << self.depth == 0;
        let end = homes
            .clone()
            .fold(first, |end, home| end.max(home + self.reach(home) + 1));
        for distance in 0..buckets.min(end - first) {
            let bucket = self.bucket_after(first, distance);
            self.prefetch_for(bucket);
            for cell in self.used(bucket).1 {
                // SAFETY: a cell in use owns a live item, and `self` is borrowed.
                let item = unsafe { I::view(*cell) };
                let is_within = |hash| homes.contains(&self.home(hash)) && hash >= order(from);
                if is_whole || is_within(I::hash(&item, seed)) {
                    visit(item);
                }
            }
        }
        homes.end - 1
    }

    /// Visits the items of one home bucket with their hashes. `visit` must not change keys.
    pub(crate) fn of_home_mut(
        &mut self,
        home: usize,
        seed: HashSeed,
        visit: &mut dyn FnMut(I::Mut<'_>, u64),
    ) {
        self.prefetch_for(home);
        for distance in 0..=self.reach(home) {
            let bucket = self.bucket_after(home, distance);
            for cell in 0..self.used(bucket).1.len() {
                let place = CellIndex { bucket, cell };
                let hash = I::hash(&self.item(place), seed);
                if self.home(hash) == home {
                    visit(self.item_mut(place), hash);
                }
            }
        }
    }

    /// Visits the items of one home bucket that have this tag, with mutable access. May also visit items with the same
    /// tag from other home buckets.
    pub(crate) fn of_tag(&mut self, home: usize, tag: u8, visit: &mut dyn FnMut(I::Mut<'_>)) {
        for distance in 0..=self.reach(home) {
            let bucket = self.bucket_after(home, distance);
            for cell in 0..self.used(bucket).0.len() {
                if self.used(bucket).0[cell] == tag {
                    visit(self.item_mut(CellIndex { bucket, cell }));
                }
            }
        }
    }

    /// Returns the item in the cell with this number, which is less than [`Segment::cells`], or None if the cell is
    /// unused.
    pub(crate) fn at(&self, number: usize) -> Option<I::Ref<'_>> {
        let cell = self
            .used(number / BUCKET_CELLS)
            .1
            .get(number % BUCKET_CELLS)?;
        // SAFETY: a cell in use owns a live item, and `self` is borrowed.
        Some(unsafe { I::view(*cell) })
    }

    /// Prefetches the buckets of some cells.
    #[inline]
    pub(crate) fn prefetch_cells(&self, cells: &Range<usize>) {
        for bucket in cells.start / BUCKET_CELLS..cells.end.div_ceil(BUCKET_CELLS) {
            prefetch(
                self.memory
                    .as_ptr()
                    .cast::<Bucket>()
                    .wrapping_add(bucket)
                    .cast(),
            );
        }
    }

    /// Appends the items of some cells to `sample`, and prefetches them.
    #[inline]
    pub(crate) fn sample<'a>(&'a self, cells: Range<usize>, sample: &mut Vec<I::Ref<'a>>) {
        for bucket in cells.start / BUCKET_CELLS..cells.end.div_ceil(BUCKET_CELLS) {
            let (first, used) = (bucket * BUCKET_CELLS, self.used(bucket).1);
            let index = |cell: usize| cell.saturating_sub(first).min(used.len());
            sample.extend(
                used[index(cells.start)..index(cells.end)]
                    .iter()
                    .map(|cell| {
                        cell.prefetch();
                        // SAFETY: a cell in use owns a live item, and `self` is borrowed.
                        unsafe { I::view(*cell) }
                    }),
            );
        }
    }

    /// Number of cells. A short bucket counts as a full one.
    pub(crate) fn cells(&self) -> usize {
        self.shape.buckets() as usize * BUCKET_CELLS
    }
}

impl<I: Item + Clone> Segment<I> {
    /// Clones an item.
    pub(crate) fn copy(&self, place: CellIndex) -> I {
        let (_, cells) = self.used(place.bucket);
        // SAFETY: a cell in use owns a live item, and `self` is borrowed.
        unsafe { copy(cells[place.cell]) }
    }
}

impl<I: Item + Clone> Clone for Segment<I> {
    fn clone(&self) -> Segment<I> {
        let mut segment = Segment::with_shape(self.shape, self.depth);
        // Appends the copies one by one, so that a panic while cloning can leak an item but never free one twice.
        for bucket in 0..self.shape.buckets() as usize {
            for (at, &cell) in self.used(bucket).1.iter().enumerate() {
                // SAFETY: a cell in use owns a live item, and `self` is borrowed.
                let item: I = unsafe { copy(cell) };
                let tag = self.used(bucket).0[at];
                segment.append(bucket, tag, item.into_cell());
            }
            if self.shape.short_cells().is_none() {
                let reach = self.buckets()[bucket].reach();
                segment.buckets_mut()[bucket].set_reach(reach);
            }
        }
        segment
    }
}

impl<I: Item> Drop for Segment<I> {
    fn drop(&mut self) {
        for bucket in 0..self.shape.buckets() as usize {
            for &cell in self.used(bucket).1 {
                // SAFETY: the cell owns a live item and is not read again before its memory is freed below.
                drop(unsafe { I::from_cell(cell) });
            }
        }
        self.free_memory();
    }
}

/// Bits of a hash that determine the item's position in scan order. With more, a slot and a position
/// would not fit a cursor of 14 digits.
const ORDER: u64 = !0xFFFF_FFFF;

/// Position of a hash in scan order.
#[inline]
pub(crate) fn order(hash: u64) -> u64 {
    hash & ORDER
}

/// Tag of a hash: 8 bits that a bucket stores to skip most non-matching items. They are not among the bits that select
/// the bucket.
#[inline]
pub(crate) fn tag(hash: u64) -> u8 {
    hash as u8
}

/// Test counter of the items that growth and shrinking move.
#[cfg(test)]
pub(crate) mod moves {
    use std::cell::Cell;

    thread_local! {
        static MOVES: Cell<u32> = const { Cell::new(0) };
    }

    pub(crate) fn add(count: u32) {
        MOVES.set(MOVES.get() + count);
    }

    pub(crate) fn take() -> u32 {
        MOVES.take()
    }
}
