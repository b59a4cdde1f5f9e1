//! A set of dense ids as a bitmap.

/// A set of ids. It takes one bit for each id up to the highest.
#[derive(Clone, Debug, Default)]
pub struct IdSet {
    words: Vec<u64>,
    len: usize,
}

impl IdSet {
    /// An empty set with room for the ids below `end`.
    pub fn with_room(end: u32) -> IdSet {
        IdSet {
            words: vec![0; end.div_ceil(64) as usize],
            len: 0,
        }
    }

    /// The set with these [`IdSet::words`].
    pub fn of_words(words: Vec<u64>) -> IdSet {
        IdSet {
            len: words.iter().map(|word| word.count_ones() as usize).sum(),
            words,
        }
    }

    /// Number of ids.
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there is no id.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// True if the set has `id`.
    #[inline]
    pub fn contains(&self, id: u32) -> bool {
        self.words
            .get(id as usize / 64)
            .is_some_and(|word| word >> (id % 64) & 1 == 1)
    }

    /// Returns true if `id` is new.
    #[inline]
    pub fn insert(&mut self, id: u32) -> bool {
        let (at, bit) = (id as usize / 64, 1 << (id % 64));
        if at >= self.words.len() {
            self.words.resize(at + 1, 0);
        }
        let is_new = self.words[at] & bit == 0;
        self.words[at] |= bit;
        self.len += usize::from(is_new);
        is_new
    }

    /// Returns true if the set had `id`.
    pub fn remove(&mut self, id: u32) -> bool {
        let was_there = self.contains(id);
        if was_there {
            self.words[id as usize / 64] ^= 1 << (id % 64);
            self.len -= 1;
            if self.len == 0 {
                self.words = Vec::new();
            }
        }
        was_there
    }

    /// The lowest id that is not below `from`.
    #[inline]
    pub fn next(&self, from: u32) -> Option<u32> {
        let mut at = from as usize / 64;
        let mut word = self.words.get(at).filter(|_| self.len > 0)? & u64::MAX << (from % 64);
        while word == 0 {
            at += 1;
            word = *self.words.get(at)?;
        }
        Some(at as u32 * 64 + word.trailing_zeros())
    }

    /// The lowest id from `from` on that the set lacks.
    pub fn next_absent(&self, from: u32) -> u32 {
        let absent = |at: usize| !self.words.get(at).copied().unwrap_or(0);
        let mut at = from as usize / 64;
        let mut word = absent(at) & u64::MAX << (from % 64);
        while word == 0 {
            at += 1;
            word = absent(at);
        }
        at as u32 * 64 + word.trailing_zeros()
    }

    /// Memory in bytes.
    pub fn bytes(&self) -> usize {
        crate::table::size_class::buffer_bytes(&self.words)
    }

    /// All ids in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u32> {
        std::iter::successors(self.next(0), |id| self.next(id + 1))
    }

    /// The bitmap. The lowest bit of its first word is id 0.
    pub fn words(&self) -> &[u64] {
        &self.words
    }

    /// Adds all ids of `other`.
    pub fn unite(&mut self, other: &IdSet) {
        if other.is_empty() {
            return;
        }
        self.words
            .resize(self.words.len().max(other.words.len()), 0);
        for (own, more) in self.words.iter_mut().zip(&other.words) {
            self.len += (more & !*own).count_ones() as usize;
            *own |= more;
        }
    }
}
