//! Types whose copies share their pages: Bloom filters, sketches, time series and arrays.
//!
//! A clone takes next to no time, and a later write copies only the pages that it changes. So these types need no code of their own for
//! snapshots, COPY or the undoing of scripts: each of those keeps a clone.

use std::fmt::Debug;
use std::io;

use super::collection::{Collection, Variant};
use super::piece::{Progress, Shedder};
use super::{Contents, Encoding, Value};
use crate::defrag::Mover;
use crate::table::past::PastReads;

/// What the keyspace needs of a paged type.
pub trait PagedType {
    /// Number of elements or pages. A value with many is freed and saved in steps.
    fn parts(&self) -> usize;

    /// False if the key has to be deleted.
    fn exists(&self) -> bool {
        true
    }

    /// Encoding as OBJECT ENCODING reports it.
    fn reported_encoding(&self) -> Encoding {
        Encoding::Raw
    }

    /// Memory in bytes outside of the struct itself, in constant time.
    fn heap_bytes(&self) -> usize;

    /// See [`Collection::release_some`].
    fn release_parts(&mut self, count: usize) -> bool;

    /// See [`Collection::defrag`].
    fn move_parts(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64;

    /// Shows all that distinguishes the value from others, in a form that a save and load don't change, by Darter or by Redis. For digests
    /// and comparisons. Errors: a part is on a disk, which did not return it.
    fn describe(&self, show: &mut dyn FnMut(&[u8])) -> io::Result<()>;
}

/// A value of one of the paged types.
#[derive(Debug)]
pub struct Paged {
    /// Its current state.
    pub contents: Contents,
    past: Option<Box<Past>>,
}

/// A point-in-time read.
#[derive(Debug)]
pub struct Past {
    /// The state at its start.
    pub contents: Contents,
    /// The reader's position, 0 at first.
    pub cursor: u64,
}

impl Paged {
    fn new(contents: Contents) -> Paged {
        Paged {
            contents,
            past: None,
        }
    }

    /// The point-in-time read, if one is active.
    pub fn past(&mut self) -> Option<&mut Past> {
        self.past.as_deref_mut()
    }

    /// Ends the point-in-time read. Until then, a snapshot asks for further parts.
    pub fn drop_past(&mut self) {
        self.past = None;
    }

    pub(super) fn may_have_pieces(&self) -> bool {
        self.contents.may_have_pieces()
            || self
                .past
                .as_ref()
                .is_some_and(|past| past.contents.may_have_pieces())
    }

    /// Also sheds the point-in-time read. It shares hot pages and loaded pieces with the value, and would keep them all in memory.
    pub(super) fn shed(&mut self, progress: &mut Progress, shedder: &mut Shedder<'_>) -> bool {
        let freed = shedder.freed;
        let past_has_more = self
            .past
            .as_mut()
            .is_some_and(|past| past.contents.shed(&mut progress.past_position, shedder));
        // Shared bytes must not count twice.
        shedder.freed = freed;
        self.contents.shed(&mut progress.position, shedder) || past_has_more
    }
}

impl From<Contents> for Value {
    fn from(contents: Contents) -> Value {
        Value::Paged(Box::new(Paged::new(contents)))
    }
}

impl Clone for Paged {
    fn clone(&self) -> Paged {
        Paged::new(self.contents.clone())
    }
}

impl Default for Paged {
    fn default() -> Paged {
        Paged::new(Contents::Array(Default::default()))
    }
}

impl PastReads for Paged {
    fn begin_past_read(&mut self) {
        // Each write and each piece of a snapshot calls this.
        if self.past.is_some() {
            return;
        }
        self.past = Some(Box::new(Past {
            contents: self.contents.clone(),
            cursor: 0,
        }));
    }

    fn past_read_left(&self) -> Option<usize> {
        Some(self.past.as_ref()?.contents.common().parts())
    }

    /// Counts only the loss of size, as the parts that are still shared are not known.
    fn past_bytes(&self) -> usize {
        let before = self
            .past
            .as_ref()
            .map_or(0, |past| past.contents.common().heap_bytes());
        before.saturating_sub(self.contents.common().heap_bytes())
    }

    fn end_past_read(&mut self) {
        self.past = None;
    }
}

impl Collection for Paged {
    fn len(&self) -> usize {
        self.contents.common().parts()
    }

    fn keeps_key(&self) -> bool {
        self.contents.common().exists()
    }

    fn encoding(&self) -> Encoding {
        self.contents.common().reported_encoding()
    }

    fn allocated(&self) -> usize {
        size_of::<Paged>() + self.contents.common().heap_bytes()
    }

    fn release_some(&mut self, elements: usize) -> bool {
        self.contents.common_mut().release_parts(elements)
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        self.contents.common_mut().move_parts(cursor, mover)
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        Some(self)
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        Some(self)
    }
}

/// Lets handlers ask the shard for their own type. The keyspace only sees the [`Paged`] around it.
impl<T: PagedType + Variant + Clone + Default + Debug> Collection for T {
    fn len(&self) -> usize {
        self.parts()
    }

    fn keeps_key(&self) -> bool {
        self.exists()
    }

    fn encoding(&self) -> Encoding {
        self.reported_encoding()
    }

    fn allocated(&self) -> usize {
        size_of::<Paged>() + self.heap_bytes()
    }

    fn release_some(&mut self, elements: usize) -> bool {
        self.release_parts(elements)
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        self.move_parts(cursor, mover)
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        None
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        None
    }
}
