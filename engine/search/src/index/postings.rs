//! The documents that have a term, in the order of their ids. They change in place, so no garbage
//! has to be collected.

use super::tight;

/// Most postings in a block, and so the most that a change moves.
const BLOCK: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Posting {
    pub id: u32,
    /// A bit for each text field with the term. All from the 16th on share the highest.
    pub fields: u16,
    /// The upper half of an `f32`.
    count: u16,
}

impl Posting {
    pub(super) fn new(id: u32, fields: u16, count: f32) -> Posting {
        Posting {
            id,
            fields,
            count: (count.to_bits() >> 16) as u16,
        }
    }

    /// Occurrences of the term, each multiplied by the weight of its field.
    #[inline]
    pub(crate) fn count(self) -> f64 {
        f32::from_bits(u32::from(self.count) << 16).into()
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) enum Postings {
    #[default]
    None,
    One(Posting),
    Block(Vec<Posting>),
    Blocks(Box<Blocks>),
}

#[derive(Clone, Debug)]
pub(crate) struct Blocks {
    /// Each block with its highest id. None is empty.
    blocks: Vec<(u32, Vec<Posting>)>,
    len: usize,
}

/// Returns true if the id is new.
fn put_into(block: &mut Vec<Posting>, posting: Posting) -> bool {
    let is_last = block.last().is_none_or(|last| last.id < posting.id);
    let place = if is_last {
        Err(block.len())
    } else {
        block.binary_search_by_key(&posting.id, |it| it.id)
    };
    match place {
        Ok(at) => block[at] = posting,
        Err(at) => tight::insert(block, at, posting),
    }
    place.is_err()
}

fn remove_from(block: &mut Vec<Posting>, id: u32) {
    let place = block.binary_search_by_key(&id, |it| it.id);
    tight::remove(block, place.expect("the document has the term"));
}

impl Blocks {
    fn block_of(&self, id: u32) -> usize {
        self.blocks
            .partition_point(|it| it.0 < id)
            .min(self.blocks.len() - 1)
    }

    /// Splits or drops a block that has changed, if necessary.
    fn settle(&mut self, at: usize) {
        let (highest, block) = &mut self.blocks[at];
        match block.last() {
            None => _ = self.blocks.remove(at),
            Some(last) if block.len() < BLOCK => *highest = last.id,
            Some(last) => {
                let upper = (last.id, block.split_off(BLOCK / 2));
                block.shrink_to_fit();
                *highest = block[BLOCK / 2 - 1].id;
                self.blocks.insert(at + 1, upper);
            }
        }
    }
}

impl Postings {
    pub(crate) fn len(&self) -> usize {
        match self {
            Postings::None => 0,
            Postings::One(_) => 1,
            Postings::Block(block) => block.len(),
            Postings::Blocks(all) => all.len,
        }
    }

    /// Adds or replaces the posting of a document. Returns true if it is new.
    pub(super) fn put(&mut self, posting: Posting) -> bool {
        let before = self.len();
        match self {
            Postings::One(only) if only.id < posting.id => {
                *self = Postings::Block(vec![*only, posting])
            }
            Postings::One(only) if only.id > posting.id => {
                *self = Postings::Block(vec![posting, *only])
            }
            Postings::None | Postings::One(_) => *self = Postings::One(posting),
            Postings::Block(block) => {
                put_into(block, posting);
                if let Some(last) = block.get(BLOCK - 1) {
                    *self = Postings::Blocks(Box::new(Blocks {
                        blocks: vec![(last.id, std::mem::take(block))],
                        len: BLOCK,
                    }));
                }
            }
            Postings::Blocks(all) => {
                let at = all.block_of(posting.id);
                all.len += usize::from(put_into(&mut all.blocks[at].1, posting));
                all.settle(at);
            }
        }
        self.len() > before
    }

    /// Removes the posting of a document that has one.
    pub(super) fn remove(&mut self, id: u32) {
        match self {
            Postings::Block(block) if block.len() > 1 => remove_from(block, id),
            Postings::Blocks(all) if all.len > 1 => {
                let at = all.block_of(id);
                remove_from(&mut all.blocks[at].1, id);
                all.len -= 1;
                all.settle(at);
            }
            _ => *self = Postings::None,
        }
    }

    pub(crate) fn reader(&self) -> Reader<'_> {
        match self {
            Postings::None => Reader {
                block: &[],
                later: &[],
            },
            Postings::One(only) => Reader {
                block: std::slice::from_ref(only),
                later: &[],
            },
            Postings::Block(block) => Reader { block, later: &[] },
            Postings::Blocks(all) => Reader {
                block: &[],
                later: &all.blocks,
            },
        }
    }
}

/// A position in postings, which only moves forward.
pub(crate) struct Reader<'a> {
    block: &'a [Posting],
    later: &'a [(u32, Vec<Posting>)],
}

impl<'a> Reader<'a> {
    /// Passes some postings below the id `end`, and returns them. They are empty if none is left.
    #[inline]
    pub(crate) fn take_below(&mut self, end: u32) -> &'a [Posting] {
        self.seek(0);
        let count = self.block.iter().take_while(|it| it.id < end).count();
        self.block.split_off(..count).unwrap_or_default()
    }

    /// Moves to the first posting from the id `from` on.
    #[inline]
    pub(crate) fn seek(&mut self, from: u32) -> Option<Posting> {
        // The next posting is usually near.
        match self.block.iter().take(4).position(|it| it.id >= from) {
            Some(at) => self.block = &self.block[at..],
            None => self.leap(from)?,
        }
        self.block.first().copied()
    }

    /// The id that is this many postings further on, if it is in the same block.
    #[inline]
    pub(super) fn ahead(&self, count: usize) -> Option<u32> {
        Some(self.block.get(count)?.id)
    }

    fn leap(&mut self, from: u32) -> Option<()> {
        if self.block.last().is_none_or(|last| last.id < from) {
            let (first, later) =
                self.later[self.later.partition_point(|it| it.0 < from)..].split_first()?;
            (self.block, self.later) = (&first.1, later);
        }
        self.block = &self.block[self.block.partition_point(|it| it.id < from)..];
        Some(())
    }
}
