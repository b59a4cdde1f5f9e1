//! Full chunks. Their data can go to a disk in [pieces](crate::value::piece), while their heads and summaries stay.

use std::io;
use std::sync::Arc;

use series::aggregate::Summary;
use series::chunk::{Chunk, Head};
use series::cursor::{Chunks, ColdReads, NOT_READ, StoredChunk};
use series::range::{Range, Reader};
use series::{Done, Error, Sample};

use super::{ARC_BYTES, Series};
use crate::defrag::Mover;
use crate::memory::Allocated;
use crate::table::size_class::size_class;
use crate::value::list::NodeRef;
use crate::value::piece::{ColdNode, Copies, Middle, Piece, Preview, Sheddable, Shedder, Wants};
use series::Span;

/// Number of chunks that a step of a pass looks at.
const WINDOW: usize = 128;
/// Number of chunks among which a reader looks for pieces to read ahead.
const CHUNKS_AHEAD: usize = 512;

const UNREADABLE: Error = Error("IOERR A chunk of the time series can't be read from tier-dir");

fn copies_of(cold: &mut ColdReads) -> &mut Copies {
    let copies = cold
        .copies
        .get_or_insert_with(|| Box::new(Copies::default()));
    copies.downcast_mut().expect("nothing else is put there")
}

#[derive(Debug)]
enum Data {
    Hot(Box<[u8]>),
    Cold(ColdNode),
}

#[derive(Debug)]
pub(super) struct Closed {
    head: Head,
    summary: Summary,
    data: Data,
}

impl Closed {
    pub(super) fn new(mut chunk: Chunk) -> Closed {
        chunk.resize(chunk.head.used_bytes());
        let mut samples = Vec::new();
        chunk.head.decode(&chunk.data, &mut samples);
        Closed {
            head: chunk.head,
            summary: Summary::of(&samples),
            data: Data::Hot(chunk.data),
        }
    }

    pub(super) fn defrag(chunk: &mut Arc<Closed>, mover: &mut Mover<'_>) {
        let empty = Closed {
            data: Data::Hot(Box::default()),
            ..**chunk
        };
        mover.counted(chunk, empty, |chunk, mover| {
            if let Data::Hot(data) = &mut chunk.data {
                mover.slice(data);
            }
        });
    }
}

impl StoredChunk for Closed {
    fn head(&self) -> &Head {
        &self.head
    }

    fn summary(&self) -> Option<&Summary> {
        self.summary.is_usable().then_some(&self.summary)
    }

    fn decode(&self, cold: &mut ColdReads, samples: &mut Vec<Sample>) -> Done {
        match &self.data {
            Data::Cold(node) if !node.is_loaded() => {
                let copy = copies_of(cold).of(node);
                if cold.defers && !copy.is_loaded() {
                    cold.missed = self.head.first.time;
                    return Err(NOT_READ);
                }
                copy.load_blocking().map_err(|_| UNREADABLE)?;
                self.head.decode(copy.contents().bytes(), samples);
            }
            _ => _ = self.head.decode(self.data()?, samples),
        }
        Ok(())
    }

    /// Commands name their pieces beforehand. Only a rule's target can't know them for sure, and may have to wait here.
    fn data(&self) -> Done<&[u8]> {
        match &self.data {
            Data::Hot(data) => Ok(data),
            Data::Cold(node) => {
                node.load_blocking().map_err(|_| UNREADABLE)?;
                Ok(node.contents().bytes())
            }
        }
    }
}

impl Allocated for Arc<Closed> {
    fn allocated(&self) -> usize {
        size_class(size_of::<Closed>() + ARC_BYTES)
            + match &self.data {
                Data::Hot(data) => size_class(data.len()),
                Data::Cold(node) => node.allocated(),
            }
    }
}

impl Sheddable for Arc<Closed> {
    fn cold(&self) -> Option<&ColdNode> {
        match &self.data {
            Data::Hot(_) => None,
            Data::Cold(node) => Some(node),
        }
    }

    fn with_contents<R>(&self, read: impl FnOnce(NodeRef<'_>) -> R) -> R {
        read(match &self.data {
            Data::Hot(data) => NodeRef::Plain(data),
            Data::Cold(node) => node.contents(),
        })
    }

    fn elements(&self) -> usize {
        self.head.count as usize
    }

    fn set_cold(&mut self, cold: ColdNode) {
        *self = Arc::new(Closed {
            data: Data::Cold(cold),
            ..**self
        });
    }
}

/// A chunk whose data is not in memory.
pub struct ColdChunk<'a> {
    /// Its head.
    pub head: Head,
    /// Its data.
    pub node: &'a ColdNode,
}

impl Series {
    /// Asks for the chunks that overlap a span.
    pub fn want_span(&self, span: Span, wants: &mut Wants) {
        for chunk in self.chunks(span) {
            self.want_chunk(chunk.head().first.time, wants);
        }
    }

    /// True if it has or has had chunks on a disk.
    #[inline]
    pub fn may_have_pieces(&self) -> bool {
        self.may_have_pieces
    }

    pub(in crate::value) fn middle(&self, largest: usize) -> Middle {
        Middle::of(self.closed.from(0).map(|slot| &slot.value), largest)
    }

    /// Moves some chunks out of memory, from the time `next` on. Returns true if there may be more.
    pub(in crate::value) fn shed(&mut self, next: &mut u64, shedder: &mut Shedder<'_>) -> bool {
        let mut chunks: Vec<_> = self
            .closed
            .from(*next)
            .take(WINDOW)
            .map(|slot| slot.value.clone())
            .collect();
        let passed = shedder.step(&mut Vec::from_iter(&mut chunks), &mut self.closed_bytes);
        for chunk in chunks.drain(..passed) {
            *next = chunk.head.last.time + 1;
            self.may_have_pieces = true;
            let slot = self
                .closed
                .floor_mut(chunk.head.first.time)
                .expect("it was taken from there");
            *slot.value = chunk;
        }
        passed > 0
    }

    /// Names the piece of the chunk in which a sample of this time is, or would be.
    pub fn want_chunk(&self, time: u64, wants: &mut Wants) {
        if self
            .open
            .as_ref()
            .is_some_and(|open| time < open.head.first.time)
            && let Some(slot) = self.closed.floor(time).or_else(|| self.closed.ceiling(0))
        {
            wants.need(&slot.value);
        }
    }

    /// The first chunk that begins at `time` or later, if its data is not in memory.
    pub fn cold_chunk_from(&self, time: u64) -> Option<ColdChunk<'_>> {
        let chunk = &self.closed.ceiling(time)?.value;
        Some(ColdChunk {
            head: chunk.head,
            node: chunk.absent()?,
        })
    }

    /// The pieces that a reader needs next, after it has got [`NOT_READ`]. They are its own copies, and it waits for the first.
    pub fn pieces_ahead(&self, range: &Range, reader: &mut Reader) -> Vec<Arc<Piece>> {
        let rest = reader.rest(range);
        let cold = reader.cold_reads();
        let later = rest.iter().flat_map(|range| range.decoded_chunks(self));
        let times = std::iter::once(cold.missed).chain(later.map(|chunk| chunk.head().first.time));
        let chunks = times
            .take(CHUNKS_AHEAD)
            .filter_map(|time| self.cold_chunk_from(time));
        copies_of(cold).ahead(chunks.map(|chunk| chunk.node))
    }

    /// Shows the samples within the retention. Cold chunks are read on the calling thread, and stay cold.
    pub(super) fn inspect(&self, visit: &mut dyn FnMut(&Sample)) -> io::Result<()> {
        let retained = self.retained();
        let mut preview = Preview::default();
        for chunk in self.chunks(retained) {
            let loaded = preview.read(
                self.cold_chunk_from(chunk.head().first.time)
                    .map(|cold| cold.node),
            )?;
            let data = match &loaded {
                Some(node) => node.contents().bytes(),
                None => chunk.data().map_err(|Error(line)| io::Error::other(line))?,
            };
            let mut samples = Vec::new();
            chunk.head().decode(data, &mut samples);
            samples
                .iter()
                .filter(|sample| sample.time >= retained.from)
                .for_each(&mut *visit);
        }
        Ok(())
    }
}
