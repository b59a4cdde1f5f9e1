//! An array in the leaves of a radix tree, whose clones share all nodes but the root.
//!
//! Elements that a node lacks are blank. So an array of any length is created at once, and a page is allocated by its first write.
//! An array of one page is a single allocation.
//!
//! Invariant: no node holds elements beyond the length of the array.

mod cold;

use std::io;
use std::ops::Range;
use std::sync::Arc;

use cold::ColdState;
pub use cold::{BLOCK_BYTES, ColdBlock};

/// An inner node has up to 2 to the power of this many children.
const CHILD_BITS: u32 = if cfg!(test) { 2 } else { 6 };
/// Bytes that the tree takes for each page: its node with the counts of the `Arc`, and the pointer to it.
const PAGE_OVERHEAD: usize = 56;

/// An element of [`Pages`].
pub trait Element: Clone + Default + 'static {
    /// Elements of a page, a power of two.
    const PER_PAGE: usize;

    /// A page of default elements.
    fn blank_page() -> &'static [Self];
}

impl Element for u8 {
    const PER_PAGE: usize = if cfg!(test) { 32 } else { 4096 };

    fn blank_page() -> &'static [u8] {
        &[0; Self::PER_PAGE]
    }
}

/// This `Arc` has no weak references, so a plain load tells that a node has one owner. The standard `Arc` takes a locked
/// instruction for that, on each level of each write.
type SharedNode<T> = triomphe::Arc<Node<T>>;

#[derive(Clone, Debug)]
enum Node<T> {
    Page(Box<[T]>),
    /// All pages of a cold block share this node.
    Cold(Arc<dyn ColdBlock<T>>),
    Inner {
        /// Each child covers 2 to the power of this many elements.
        shift: u32,
        children: Box<[Option<SharedNode<T>>]>,
    },
}

impl<T> Default for Node<T> {
    fn default() -> Self {
        Node::Page(Box::default())
    }
}

#[cold]
fn set_len<T: Clone + Default>(slice: &mut Box<[T]>, len: usize) {
    let mut elements = std::mem::take(slice).into_vec();
    elements.reserve_exact(len.saturating_sub(elements.len()));
    elements.resize(len, T::default());
    *slice = elements.into();
}

impl<T: Element> Node<T> {
    /// An empty node for 2 to the power of `bits` elements.
    fn covering(bits: u32) -> Self {
        match bits == T::PER_PAGE.ilog2() {
            true => Node::default(),
            false => Node::Inner {
                shift: bits - CHILD_BITS,
                children: Box::default(),
            },
        }
    }

    /// The next node on the way to an element.
    #[inline]
    fn child(&self, at: usize) -> Option<&Node<T>> {
        match self {
            Node::Inner { shift, children } => children.get(child_index(at, *shift))?.as_deref(),
            Node::Page(_) | Node::Cold(_) => None,
        }
    }

    fn covered_bits(&self) -> u32 {
        match self {
            Node::Page(_) | Node::Cold(_) => T::PER_PAGE.ilog2(),
            Node::Inner { shift, .. } => shift + CHILD_BITS,
        }
    }

    /// Frees up to `pages` pages, and returns true if none is left. Missing nodes, and nodes that a clone still uses, cost nothing.
    fn release(&mut self, pages: &mut usize) -> bool {
        let Node::Inner { children, .. } = self else {
            *pages = pages.saturating_sub(1);
            return true;
        };
        for child in children {
            if let Some(own) = child.as_mut().and_then(SharedNode::get_mut)
                && (*pages == 0 || !own.release(pages))
            {
                return false;
            }
            *child = None;
        }
        true
    }

    fn truncate(&mut self, len: usize) {
        match self {
            Node::Page(page) => set_len(page, len.min(page.len())),
            Node::Cold(_) => unreachable!("a block that is cut was thawed"),
            Node::Inner { shift, children } => {
                let span = 1 << *shift;
                set_len(children, len.div_ceil(span).min(children.len()));
                if let Some(Some(last)) = children.get_mut(len / span) {
                    SharedNode::make_mut(last).truncate(len % span);
                }
            }
        }
    }
}

fn child_index(at: usize, shift: u32) -> usize {
    (at >> shift) % (1 << CHILD_BITS)
}

/// The array.
#[derive(Clone, Debug, Default)]
pub struct Pages<T> {
    root: Node<T>,
    len: usize,
    cold: Option<Box<ColdState<T>>>,
}

impl<T: Element> Pages<T> {
    pub(crate) fn blank(len: usize) -> Self {
        let mut pages = Self::default();
        pages.resize(len);
        pages
    }

    /// Number of elements.
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if there are no elements.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Number of pages, allocated or not.
    pub fn page_count(&self) -> usize {
        self.len.div_ceil(T::PER_PAGE)
    }

    /// Memory in bytes, with that of the hot pages that are not written yet.
    pub fn reserved_bytes(&self) -> usize {
        let hot = self.len - self.cold_blocks() * Self::PER_BLOCK;
        hot * size_of::<T>()
            + hot / T::PER_PAGE * PAGE_OVERHEAD
            + self.cold_blocks() * cold::BLOCK_OVERHEAD
    }

    /// Drops elements at the end, or adds blank ones.
    pub fn resize(&mut self, len: usize) {
        if len < self.len {
            self.drop_cold_from(len);
            self.root.truncate(len);
        }
        while len > 1 << self.root.covered_bits() {
            self.root = Node::Inner {
                shift: self.root.covered_bits(),
                children: Box::new([Some(SharedNode::new(std::mem::take(&mut self.root)))]),
            };
        }
        self.len = len;
    }

    /// Frees about `count` pages. Returns true if nothing is left. Afterwards the array can only be freed further.
    pub(crate) fn release(&mut self, count: usize) -> bool {
        self.root.release(&mut count.max(1))
    }

    /// The lowest node on the way to an element.
    #[inline]
    fn node(&self, at: usize) -> &Node<T> {
        let mut node = &self.root;
        while let Some(child) = node.child(at) {
            node = child;
        }
        node
    }

    /// The elements from `at` on that are adjacent in their page: at least one. Blank ones may reach beyond the array.
    #[inline]
    pub fn run(&self, at: usize) -> &[T] {
        self.run_in(self.node(at), at)
    }

    /// The elements at these indices. It descends level by level, so that the processor waits for the cache misses of a level at once.
    #[inline]
    pub fn gather<const N: usize>(&self, indices: [usize; N]) -> [&T; N] {
        let mut nodes = [&self.root; N];
        for _ in 0..(self.root.covered_bits() - T::PER_PAGE.ilog2()) / CHILD_BITS {
            for (node, at) in nodes.iter_mut().zip(&indices) {
                *node = node.child(*at).unwrap_or(node);
            }
        }
        std::array::from_fn(|number| &self.run_in(nodes[number], indices[number])[0])
    }

    /// As [`Pages::run`], given the lowest node on the way.
    #[inline(always)]
    fn run_in<'a>(&self, node: &'a Node<T>, at: usize) -> &'a [T] {
        debug_assert!(at < self.len);
        let offset = at % T::PER_PAGE;
        match node {
            Node::Page(page) if offset < page.len() => &page[offset..],
            Node::Cold(block) => self.cold_run(block, at),
            _ => &T::blank_page()[offset..],
        }
    }

    /// The elements from `at` to the end of their page, which is allocated or copied if necessary.
    #[inline]
    pub fn run_mut(&mut self, at: usize) -> &mut [T] {
        assert!(at < self.len);
        if self.cold.is_some() {
            self.thaw(at / Self::PER_BLOCK);
        }
        let mut node = &mut self.root;
        loop {
            match node {
                Node::Page(page) => {
                    let offset = at % T::PER_PAGE;
                    let len = T::PER_PAGE.min(self.len - (at - offset));
                    if page.len() < len {
                        set_len(page, len);
                    }
                    return &mut page[offset..];
                }
                Node::Cold(_) => unreachable!("the block was thawed"),
                Node::Inner { shift, children } => {
                    let index = child_index(at, *shift);
                    if children.len() <= index {
                        set_len(children, index + 1);
                    }
                    let child = children[index]
                        .get_or_insert_with(|| SharedNode::new(Node::covering(*shift)));
                    node = SharedNode::make_mut(child);
                }
            }
        }
    }

    /// The elements of a range, in slices whose borders depend on the history of the array.
    pub(crate) fn runs(&self, mut range: Range<usize>) -> impl Iterator<Item = &[T]> {
        std::iter::from_fn(move || {
            if range.is_empty() {
                return None;
            }
            let run = self.run(range.start);
            let run = &run[..run.len().min(range.len())];
            range.start += run.len();
            Some(run)
        })
    }

    /// The index of the first element in a range that `is_wanted`.
    pub(crate) fn find(
        &self,
        range: Range<usize>,
        is_wanted: impl Fn(&T) -> bool,
    ) -> Option<usize> {
        let mut start = range.start;
        for run in self.runs(range) {
            if let Some(offset) = run.iter().position(&is_wanted) {
                return Some(start + offset);
            }
            start += run.len();
        }
        None
    }
}

impl Pages<u8> {
    /// A copy of a range, which must be within the array.
    pub fn read(&self, range: Range<usize>) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(range.len());
        self.runs(range)
            .for_each(|run| bytes.extend_from_slice(run));
        bytes
    }

    /// Overwrites bytes, which must be within the array. Pages that don't change are neither allocated nor copied.
    pub fn write(&mut self, mut at: usize, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let part;
            (part, bytes) = bytes.split_at(bytes.len().min(u8::PER_PAGE - at % u8::PER_PAGE));
            if !self.run(at).starts_with(part) {
                self.run_mut(at)[..part.len()].copy_from_slice(part);
            }
            at += part.len();
        }
    }

    /// Adds bytes at the end.
    pub fn append(&mut self, bytes: &[u8]) {
        let at = self.len;
        self.resize(at + bytes.len());
        self.write(at, bytes);
    }

    /// The allocation of a page, for defragmentation. None if it is missing or shared.
    pub fn own_page(&mut self, number: usize) -> Option<&mut Box<[u8]>> {
        let mut node = &mut self.root;
        loop {
            match node {
                Node::Page(page) => return Some(page),
                Node::Cold(_) => return None,
                Node::Inner { shift, children } => {
                    let child = children.get_mut(child_index(number * u8::PER_PAGE, *shift))?;
                    node = SharedNode::get_mut(child.as_mut()?)?;
                }
            }
        }
    }

    /// Shows each page that is not blank, followed by its position. Errors: those of [`Pages::inspect`].
    pub fn show(&self, show: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        let mut start = 0_usize;
        self.inspect(0..self.len, &mut |block| {
            for page in block.chunks(u8::PER_PAGE) {
                if !u8::blank_page().starts_with(page) {
                    show(&[page, &start.to_le_bytes()].concat());
                }
                start += page.len();
            }
        })
    }
}

/// The bytes of the number at the start of a run. Numbers are aligned, so none lies in two pages.
pub(crate) fn leading<const N: usize>(run: &[u8]) -> [u8; N] {
    *run.first_chunk().expect("the run has a whole number")
}
