//! Pieces: runs of nodes of a long list, stream, time series, array or sketch whose contents are on a disk.
//!
//! A cold node keeps its place and its number of elements, and refers to its piece. So copies, undo
//! records and point-in-time reads treat it like any node, and the last reference frees the disk.
//!
//! ```text
//! piece   kind 1 | size 4, little-endian | listpack, plain bytes or pages of an array | kind ..
//! ```
//!
//! Invariants:
//! - A piece never changes. A node that is about to change takes a copy of its contents.
//! - A loaded piece stays loaded, and so does a node that was loaded alone. To free its memory, a value exchanges it for an unloaded twin.
//! - The first and the last node of a list or stream are in memory, and the open chunk of a series.

mod cells;
mod copies;
mod divisible;
mod preview;
mod shed;
mod wants;

use std::collections::VecDeque;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::{fmt, io};

pub use cells::advance_reader;
pub use copies::Copies;
pub use divisible::Divisible;
pub use preview::Preview;
pub use shed::{Middle, Progress, Shedder};
pub(super) use shed::{STEP, Sheddable, WINDOW};
pub use wants::{Want, Wants};

use super::array::RunPages;
use super::collection::Variant;
use super::list::NodeRef;
use super::series::Series;
use super::stream::id::StreamId;
use super::{ValueMut, ValueRef};
use crate::packed::element::Wanted;
use crate::packed::listpack::Listpack;

/// Number of searches that a piece remembers. A script may search for several elements.
const MOST_SEARCHES: usize = 4;
/// Approximate memory of a piece that is not loaded in bytes, with the records of its store.
const OVERHEAD: usize = 512;

/// The form of a stored node.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Packed = 0,
    Plain = 1,
    Pages = 2,
}

impl Kind {
    fn encode(self, bytes: &[u8], out: &mut Vec<u8>) {
        out.push(self as u8);
        out.extend((bytes.len() as u32).to_le_bytes());
        out.extend_from_slice(bytes);
    }
}

/// A total of the bytes of loaded pieces. They are shared, so they are not part of any value's size.
pub type Account = Arc<AtomicUsize>;

/// The bytes of a piece on a disk. Their room becomes free when this is dropped.
pub trait Stored: Send + Sync {
    /// Reads them, on any thread.
    fn read(&self) -> io::Result<Vec<u8>>;
}

enum Contents {
    Packed(Listpack),
    Plain(Box<[u8]>),
    Pages(RunPages),
}

impl Contents {
    fn as_ref(&self) -> NodeRef<'_> {
        match self {
            Contents::Packed(pack) => NodeRef::Packed(pack),
            Contents::Plain(element) => NodeRef::Plain(element),
            Contents::Pages(_) => unreachable!("an array asks for its pages"),
        }
    }

    fn encode(node: NodeRef<'_>, out: &mut Vec<u8>) {
        let kind = match node {
            NodeRef::Packed(_) => Kind::Packed,
            NodeRef::Plain(_) => Kind::Plain,
        };
        kind.encode(node.bytes(), out);
    }

    fn decode(rest: &mut &[u8]) -> Option<Contents> {
        let (&[kind, ref size @ ..], after) = rest.split_first_chunk::<5>()?;
        let (bytes, after) = after.split_at_checked(u32::from_le_bytes(*size) as usize)?;
        *rest = after;
        match kind {
            0 => Listpack::from_bytes(bytes.to_vec()).map(Contents::Packed),
            1 => Some(Contents::Plain(bytes.into())),
            _ => RunPages::decode(bytes).map(Contents::Pages),
        }
    }
}

/// The contents of some adjacent nodes.
pub struct Piece {
    stored: Arc<dyn Stored>,
    size: usize,
    nodes: usize,
    contents: OnceLock<Box<[Contents]>>,
    /// The nodes that were loaded without the rest, by their index.
    single_nodes: OnceLock<Box<[OnceLock<Contents>]>>,
    /// The total that includes these contents.
    account: OnceLock<Account>,
    /// Bytes that it has added to this total.
    charged: AtomicUsize,
    /// The latest searches that have passed it without keeping it in memory.
    searches: Mutex<VecDeque<Search>>,
}

/// The result of a search in a piece.
#[derive(Clone)]
struct Search {
    element: Arc<[u8]>,
    is_found: bool,
}

impl Piece {
    fn new(stored: Arc<dyn Stored>, size: usize, nodes: usize) -> Arc<Piece> {
        Arc::new(Piece {
            stored,
            size,
            nodes,
            contents: OnceLock::new(),
            single_nodes: OnceLock::new(),
            account: OnceLock::new(),
            charged: AtomicUsize::new(0),
            searches: Mutex::default(),
        })
    }

    fn unloaded_twin(&self) -> Arc<Piece> {
        Piece::new(self.stored.clone(), self.size, self.nodes)
    }

    fn searches(&self) -> MutexGuard<'_, VecDeque<Search>> {
        self.searches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Its bytes on the disk.
    pub fn stored(&self) -> &Arc<dyn Stored> {
        &self.stored
    }

    /// Number of these bytes.
    pub fn size(&self) -> usize {
        self.size
    }

    /// True if its contents are in memory.
    pub fn is_loaded(&self) -> bool {
        self.contents.get().is_some()
    }

    fn decode(&self, mut bytes: &[u8]) -> io::Result<Box<[Contents]>> {
        let contents: Option<_> = (0..self.nodes)
            .map(|_| Contents::decode(&mut bytes))
            .collect();
        contents.ok_or_else(|| io::Error::other("the piece can't be decoded"))
    }

    /// Takes the stored bytes.
    ///
    /// # Errors
    /// They can't be decoded.
    pub fn load(&self, bytes: &[u8]) -> io::Result<()> {
        let contents = self.decode(bytes)?;
        self.contents.get_or_init(|| contents);
        Ok(())
    }

    /// Takes only the nodes with these indices from the stored bytes.
    ///
    /// # Errors
    /// They can't be decoded.
    pub fn load_nodes(&self, bytes: &[u8], indices: &[u32]) -> io::Result<()> {
        let all = self.decode(bytes)?;
        let places = self
            .single_nodes
            .get_or_init(|| (0..self.nodes).map(|_| OnceLock::new()).collect());
        for (contents, index) in all.into_iter().zip(0..) {
            if indices.contains(&index) {
                places[index as usize].get_or_init(|| contents);
            }
        }
        Ok(())
    }

    /// Bytes of its contents that are in memory.
    fn loaded_bytes(&self) -> usize {
        let places = self.single_nodes.get().into_iter().flatten();
        let nodes = places.filter_map(OnceLock::get);
        let single: usize = nodes.map(|node| node.as_ref().bytes().len()).sum();
        single + self.contents.get().map_or(0, |_| self.size)
    }

    /// Takes the stored bytes if they have this element and fit into `room`. Otherwise only the result of the search is kept.
    ///
    /// # Errors
    /// They can't be decoded.
    pub fn search(&self, bytes: &[u8], element: Arc<[u8]>, room: usize) -> io::Result<()> {
        let contents = self.decode(bytes)?;
        let wanted = Wanted::new(&element);
        let is_found = contents
            .iter()
            .any(|node| node.as_ref().find(&wanted).is_some());
        if is_found && self.size <= room {
            self.contents.get_or_init(|| contents);
        } else {
            let mut searches = self.searches();
            searches.truncate(MOST_SEARCHES - 1);
            searches.push_front(Search { element, is_found });
        }
        Ok(())
    }

    /// Adds its loaded bytes to a total until it is dropped. It stays with the first total that it was added to.
    pub fn charge(&self, account: &Account) {
        if let bytes @ 1.. = self.loaded_bytes() {
            let added = bytes.saturating_sub(self.charged.fetch_max(bytes, Relaxed));
            self.account
                .get_or_init(|| account.clone())
                .fetch_add(added, Relaxed);
        }
    }

    /// Loads it on the calling thread, if necessary.
    ///
    /// # Errors
    /// The disk did not return it.
    pub fn load_blocking(&self) -> io::Result<()> {
        match self.is_loaded() {
            true => Ok(()),
            false => self.load(&self.stored.read()?),
        }
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        if let Some(account) = self.account.get() {
            account.fetch_sub(self.charged.load(Relaxed), Relaxed);
        }
    }
}

impl fmt::Debug for Piece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Piece({} nodes, {} bytes)", self.nodes, self.size)
    }
}

/// A node whose contents are in a piece.
#[derive(Clone, Debug)]
pub struct ColdNode {
    piece: Arc<Piece>,
    index: u32,
    elements: u32,
}

impl ColdNode {
    /// Its contents. Invariant: the piece is loaded, as the running command has named it in its
    /// [`Wants`]. A release build survives an omission there by blocking.
    #[cold]
    pub fn contents(&self) -> NodeRef<'_> {
        self.named().as_ref()
    }

    /// As [`ColdNode::contents`], for a node of an array.
    #[cold]
    pub(super) fn pages(&self) -> &RunPages {
        match self.named() {
            Contents::Pages(pages) => pages,
            _ => unreachable!("an array stores only pages"),
        }
    }

    /// The only node of a piece.
    fn alone(stored: Arc<dyn Stored>, size: usize) -> ColdNode {
        ColdNode {
            piece: Piece::new(stored, size, 1),
            index: 0,
            elements: 0,
        }
    }

    /// The same node in an unloaded twin of its piece.
    pub(super) fn unloaded(&self) -> ColdNode {
        self.with_piece(self.piece.unloaded_twin())
    }

    /// The same node for a copy of its list. Searches in copies would displace each other's results in a shared piece.
    /// `last` is the twin that an earlier node got.
    pub(super) fn for_copy(&self, last: &mut Option<Arc<Piece>>) -> ColdNode {
        last.take_if(|twin| !Arc::ptr_eq(&twin.stored, &self.piece.stored));
        let twin = last.get_or_insert_with(|| {
            let twin = self.piece.unloaded_twin();
            twin.searches().clone_from(&self.piece.searches());
            twin
        });
        self.with_piece(twin.clone())
    }

    fn named(&self) -> &Contents {
        debug_assert!(
            self.is_loaded(),
            "a command names the pieces that it touches"
        );
        let loaded = self.load_blocking().ok().and(self.loaded());
        loaded.expect("the piece was loaded before")
    }

    fn loaded(&self) -> Option<&Contents> {
        match self.piece.contents.get() {
            Some(all) => Some(&all[self.index as usize]),
            None => self.piece.single_nodes.get()?[self.index as usize].get(),
        }
    }

    pub(super) fn load_blocking(&self) -> io::Result<()> {
        if self.is_loaded() {
            return Ok(());
        }
        self.piece.load_blocking()
    }

    pub(super) fn elements(&self) -> usize {
        self.elements as usize
    }

    pub(super) fn is_loaded(&self) -> bool {
        self.loaded().is_some()
    }

    /// Tells whether the piece has this element, if a search has found that out.
    pub(super) fn piece_contains(&self, element: &[u8]) -> Option<bool> {
        self.piece
            .searches()
            .iter()
            .find(|search| *search.element == *element)
            .map(|search| search.is_found)
    }

    /// True if a search has not found this element in the piece.
    pub(super) fn is_known_to_lack(&self, element: &[u8]) -> bool {
        self.piece_contains(element) == Some(false)
    }

    pub(super) fn allocated(&self) -> usize {
        OVERHEAD / self.piece.nodes
    }

    fn with_piece(&self, piece: Arc<Piece>) -> ColdNode {
        ColdNode {
            piece,
            index: self.index,
            elements: self.elements,
        }
    }
}

impl ValueRef<'_> {
    /// False if neither the value nor its point-in-time read has cold nodes.
    #[inline]
    pub fn may_have_pieces(&self) -> bool {
        match self {
            ValueRef::List(list) => list.may_have_pieces(),
            ValueRef::Stream(stream) => stream.may_have_pieces(),
            ValueRef::Paged(paged) => paged.may_have_pieces(),
            _ => false,
        }
    }

    /// Asks for all its pieces.
    pub fn want_all_pieces(self, wants: &mut Wants) {
        match self {
            ValueRef::List(list) => list.want_range(0, usize::MAX, wants),
            ValueRef::Stream(stream) => {
                _ = stream.want_range(StreamId::MIN, StreamId::MAX, usize::MAX, wants)
            }
            other => {
                if let Some(series) = Series::of(other) {
                    series.want_span(series::Span::ALL, wants);
                } else if let Some(value) = other.divisible() {
                    value
                        .cold_nodes(0)
                        .flatten()
                        .for_each(|node| wants.need_cold(node));
                }
            }
        }
    }

    /// Measures the nodes that can go cold, up to a size of `largest` each.
    pub fn middle(&self, largest: usize) -> Middle {
        match self {
            ValueRef::List(list) => list.middle(largest),
            ValueRef::Stream(stream) => stream.middle(largest),
            other => match other.divisible() {
                Some(_) if other.may_have_pieces() => Middle::Long,
                Some(value) => value.middle(largest),
                None => Series::of(*other).map_or(Middle::Hot(0), |series| series.middle(largest)),
            },
        }
    }
}

impl ValueMut<'_> {
    /// Takes a step of a pass that moves the middle of a value out of memory. Returns true
    /// if there is more. The value may change between two steps.
    pub fn shed(&mut self, progress: &mut Progress, shedder: &mut Shedder<'_>) -> bool {
        match self {
            ValueMut::List(list) => list.shed(&mut progress.node, shedder),
            ValueMut::Stream(stream) => stream.shed(&mut progress.id, shedder),
            ValueMut::Paged(paged) => paged.shed(progress, shedder),
            _ => false,
        }
    }
}
