//! The documents that have a term, in the order of their ids. They change in place, so no garbage
//! has to be collected.
//!
//! Most words occur once in a document. Their postings then have all that a score or a phrase needs, which
//! spares a query a cache miss for each document:
//!
//! ```text
//!   bits of    31   30..27   26..13     12..0
//!   once        1   label    position   length of the document
//!
//!              31   30..16                         15..0
//!   otherwise   0   upper half of the count's f32  a bit for each label; from 15 on they share one
//! ```

use data::defrag::Mover;
use data::ids::Vacancy;
use data::table::size_class::buffer_bytes;

use super::sorted::{self, BLOCK, Sorted};
use super::tight;

const ONCE: u32 = 1 << 31;
/// Number of labels that a posting can tell apart.
pub(crate) const DISTINCT_LABELS: u32 = 15;
const LENGTH_BITS: u32 = 13;
const POSITION_BITS: u32 = 14;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Posting {
    pub id: u32,
    bits: u32,
}

/// The only occurrence of a term in a document.
#[derive(Clone, Copy)]
pub(crate) struct Once {
    pub label: u32,
    pub position: u32,
    /// The length of the document.
    pub length: u32,
}

/// A count with the precision that a posting has.
pub(super) fn rounded_count(count: f32) -> f64 {
    Posting::counted(0, 0, count).count()
}

impl Posting {
    /// `count` is the number of occurrences, each multiplied by the weight of its field.
    pub(super) fn counted(id: u32, labels: u16, count: f32) -> Posting {
        Posting {
            id,
            bits: count.max(0.0).to_bits() & 0x7fff_0000 | u32::from(labels),
        }
    }

    /// None if a number is too large.
    pub(super) fn of_once(id: u32, once: Once) -> Option<Posting> {
        let fits = once.label < DISTINCT_LABELS
            && once.position < 1 << POSITION_BITS
            && once.length < 1 << LENGTH_BITS;
        let bits =
            ONCE | (once.label << POSITION_BITS | once.position) << LENGTH_BITS | once.length;
        fits.then_some(Posting { id, bits })
    }

    #[inline(always)]
    pub(crate) fn once(self) -> Option<Once> {
        (self.bits & ONCE != 0).then_some(Once {
            label: self.bits >> (POSITION_BITS + LENGTH_BITS) & 15,
            position: (self.bits >> LENGTH_BITS) % (1 << POSITION_BITS),
            length: self.bits % (1 << LENGTH_BITS),
        })
    }

    /// A bit for each label with the term.
    #[inline(always)]
    pub(crate) fn labels(self) -> u16 {
        self.once().map_or(self.bits as u16, |once| 1 << once.label)
    }

    /// The count of a posting without [`Posting::once`].
    #[inline]
    pub(crate) fn count(self) -> f64 {
        debug_assert!(self.once().is_none());
        f32::from_bits(self.bits & 0xffff_0000).into()
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) enum Postings {
    #[default]
    None,
    One(Posting),
    Block(Vec<Posting>),
    Blocks(Box<Sorted<Posting>>),
}

impl Vacancy for Postings {
    fn is_vacant(&self) -> bool {
        matches!(self, Postings::None)
    }
}

impl Postings {
    pub(crate) fn len(&self) -> usize {
        match self {
            Postings::None => 0,
            Postings::One(_) => 1,
            Postings::Block(block) => block.len(),
            Postings::Blocks(all) => all.len(),
        }
    }

    /// Bytes of its allocations.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        match self {
            Postings::None | Postings::One(_) => 0,
            Postings::Block(block) => buffer_bytes(block),
            Postings::Blocks(all) => size_of_val(&**all) + all.bytes(),
        }
    }

    /// Adds or replaces the posting of a document.
    pub(super) fn put(&mut self, new: Posting) {
        match self {
            Postings::One(only) if only.id < new.id => *self = Postings::Block(vec![*only, new]),
            Postings::One(only) if only.id > new.id => *self = Postings::Block(vec![new, *only]),
            Postings::None | Postings::One(_) => *self = Postings::One(new),
            Postings::Block(block) => {
                let place = match block[block.len() - 1].id < new.id {
                    true => Err(block.len()),
                    false => block.binary_search_by_key(&new.id, |posting| posting.id),
                };
                match place {
                    Ok(at) => block[at] = new,
                    Err(at) => tight::insert(block, at, new, &mut buffer_bytes(block)),
                }
                if block.len() == BLOCK {
                    *self = Postings::Blocks(Sorted::of_block(std::mem::take(block)).into());
                }
            }
            Postings::Blocks(all) => {
                all.put_by(
                    new,
                    |posting| posting.id < new.id,
                    |posting| posting.id == new.id,
                );
            }
        }
    }

    /// Removes the posting of a document, which is not the last one.
    pub(super) fn remove(&mut self, id: u32) {
        match self {
            Postings::None | Postings::One(_) => {
                unreachable!("the last posting goes with its term")
            }
            Postings::Block(block) => {
                let place = block.binary_search_by_key(&id, |posting| posting.id);
                tight::remove(
                    block,
                    place.expect("the document has the term"),
                    &mut buffer_bytes(block),
                );
                if let [only] = block[..] {
                    *self = Postings::One(only);
                }
            }
            Postings::Blocks(all) => {
                let was_there =
                    all.remove_by(|posting| posting.id < id, |posting| posting.id == id);
                assert!(was_there, "the document has the term");
                if all.len() == BLOCK / 4 {
                    *self = Postings::Block(all.reader().collect());
                }
            }
        }
    }

    pub(crate) fn reader(&self) -> Reader<'_> {
        match self {
            Postings::None => Reader::of_block(&[]),
            Postings::One(only) => Reader::of_block(std::slice::from_ref(only)),
            Postings::Block(block) => Reader::of_block(block),
            Postings::Blocks(all) => all.reader(),
        }
    }

    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        match self {
            Postings::None | Postings::One(_) => {}
            Postings::Block(block) => mover.vec(block),
            Postings::Blocks(all) => {
                mover.boxed(all);
                let mut step = 0;
                while all.defrag(step, mover) {
                    step += 1;
                }
            }
        }
    }
}

/// A position in postings.
pub(crate) type Reader<'a> = sorted::Reader<'a, Posting>;

impl<'a> Reader<'a> {
    /// After a seek: passes the postings of the present block below the id `end`, and returns them.
    #[inline]
    pub(crate) fn take_below(&mut self, end: u32) -> &'a [Posting] {
        let count = self
            .items
            .iter()
            .take_while(|posting| posting.id < end)
            .count();
        self.items.split_off(..count).unwrap_or_default()
    }

    /// Moves to the first posting from the id `from` on.
    #[inline]
    pub(crate) fn seek(&mut self, from: u32) -> Option<Posting> {
        self.seek_by(|posting| posting.id < from)
    }
}
