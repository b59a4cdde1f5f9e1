//! A free list of emptied buffers for reuse, so that steady load causes no allocations.
//!
//! ```text
//!   keep ──> │ a │ b │ c │ d │ ──> take        `a` and `b` were never taken since the last release: the next one frees them
//! ```
//!
//! Invariants:
//! - The kept buffers hold at most `limit` bytes in total.
//! - `release_unused` frees the buffers that were not needed since its last call, except for the last `NEVER_RELEASED` bytes.

/// Number of bytes that are never released. Without them, the first command after an idle period would raise the memory
/// use, and keys that just fit below `maxmemory` would be evicted.
const NEVER_RELEASED: usize = 4 << 10;

/// Capacity that a table with `len` entries keeps after a burst: room to double, and enough for the usual few.
pub fn room_for(len: usize) -> usize {
    (2 * len).max(32)
}

/// Container that keeps its memory when it is emptied.
pub trait Reusable: Default {
    /// Heap memory in bytes that the empty container holds.
    fn held(&self) -> usize;
}

impl<V> Reusable for Vec<V> {
    fn held(&self) -> usize {
        self.capacity() * size_of::<V>()
    }
}

/// Free list of containers.
#[derive(Debug)]
pub struct Spares<T> {
    things: Vec<T>,
    held: usize,
    limit: usize,
    /// Lowest number of kept containers since the last release.
    fewest: usize,
}

impl<T: Reusable> Spares<T> {
    /// Creates an empty free list that keeps at most `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Spares {
            things: Vec::new(),
            held: 0,
            limit,
            fewest: 0,
        }
    }

    /// Bytes of the kept containers.
    pub fn bytes(&self) -> usize {
        self.held
    }

    /// Returns an empty container: a kept one if there is one, else a new one.
    #[inline]
    pub fn take(&mut self) -> T {
        let Some(thing) = self.things.pop() else {
            return T::default();
        };
        self.held -= thing.held();
        self.fewest = self.fewest.min(self.things.len());
        thing
    }

    /// Keeps an emptied container, if it holds memory and the limit allows it.
    #[inline]
    pub fn keep(&mut self, emptied: T) {
        let held = emptied.held();
        if held > 0 && self.held + held <= self.limit {
            self.held += held;
            self.things.push(emptied);
        }
    }

    /// Frees the containers that were not needed since the last call. The caller runs it several times a second.
    pub fn release_unused(&mut self) {
        let mut unneeded = 0;
        while unneeded < self.fewest && self.held > NEVER_RELEASED {
            self.held -= self.things[unneeded].held();
            unneeded += 1;
        }
        self.things.drain(..unneeded);
        self.fewest = self.things.len();
        if self.things.capacity() > 8 * self.fewest.max(4) {
            self.things.shrink_to(2 * self.fewest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room(bytes: usize) -> Vec<u8> {
        Vec::with_capacity(bytes)
    }

    #[test]
    fn release_frees_only_unneeded_buffers() {
        let mut spares = Spares::new(100_000);
        (0..4).for_each(|_| spares.keep(room(NEVER_RELEASED)));
        spares.release_unused();
        assert_eq!(
            spares.held,
            4 * NEVER_RELEASED,
            "buffers kept since the last release stay"
        );
        let (one, other) = (spares.take(), spares.take());
        assert_eq!(
            (one.capacity(), other.capacity()),
            (NEVER_RELEASED, NEVER_RELEASED)
        );
        spares.keep(one);
        spares.keep(other);
        spares.release_unused();
        assert_eq!(
            spares.held,
            2 * NEVER_RELEASED,
            "two buffers were taken and stay"
        );
        spares.release_unused();
        spares.release_unused();
        assert_eq!(
            spares.held, NEVER_RELEASED,
            "the last few bytes are never released"
        );
        spares.take();
        assert_eq!(spares.take().capacity(), 0);
    }

    #[test]
    fn kept_buffers_never_exceed_the_limit() {
        let mut spares = Spares::new(250);
        (0..4).for_each(|_| spares.keep(room(100)));
        spares.keep(room(50));
        spares.keep(Vec::new());
        assert_eq!((spares.held, spares.things.len()), (250, 3));
    }
}
