//! Sets.
//!
//! ```text
//! encoding   members                               form
//! intset     integers, in increasing order         a block of differences, or several if the limit was raised above 1024
//! listpack   few and short, in insertion order     Redis's bytes
//! hashtable  any                                   integers in blocks of differences, other members in a table
//! ```
//!
//! The first member, and the number of members that the command adds, determine the initial encoding. A set that exceeds
//! the limits changes to a later encoding of this list. It never changes back, unless a command stores a new set.
//!
//! Invariant: no table has a member that is an integer. So each member has one position in a scan, whatever else is in the set.

mod add;
mod algebra;
mod integers;
#[cfg(test)]
mod large_model;
mod members;
mod mixed;
#[cfg(test)]
mod model;
mod packed_members;
mod past;
mod position;
mod sample;
mod stored;

pub use algebra::{difference, intersection, union};
pub use members::Members;
pub use packed_members::PackedMembers;

use super::collection::Collection;
use super::string::parse_int;
use crate::defrag::Mover;
use crate::limits::Limits;
use crate::packed::element::Element;
use crate::packed::intset::Width;
use crate::packed::listpack::Listpack;
use crate::table::Table;
use crate::table::ahead::Prefetch;
use crate::table::hash::hash;
use crate::table::member::Member;
use crate::table::past::PastReads;
use crate::thin::ThinBox;
use crate::value::Encoding;
use integers::{Block, Finder, Tree};
use mixed::Mixed;
use position::key_of;

/// Maximum number of members of an intset, as in Redis. Its header in a file counts them in 32 bits.
const INTSET_MAX: u64 = 1 << 30;
/// A block is decoded for searches if it has at most this many integers for each search. A search in plain integers is faster.
const DECODED_PER_SEARCH: usize = 2;

fn max_intset_len(limits: &Limits) -> usize {
    limits.set_max_intset_entries.min(INTSET_MAX) as usize
}

/// Set value.
#[derive(Clone, Default)]
pub struct Set {
    form: Form,
}

#[derive(Clone, Default)]
enum Form {
    /// No member has been added yet, and no memory allocated.
    #[default]
    Empty,
    Intset(Block),
    LongIntset(ThinBox<LongIntset>),
    Listpack(Listpack),
    /// A hashtable to which no integer was added.
    Table(ThinBox<Table<Member>>),
    /// Any other hashtable.
    Mixed(ThinBox<Mixed>),
}

/// An intset that has outgrown one block.
#[derive(Clone)]
struct LongIntset {
    numbers: Tree,
    /// As [`Block::intset_width`].
    width: Width,
}

impl Prefetch for Set {
    #[inline]
    fn prefetch(&self, members: &[&[u8]]) {
        let table = match &self.form {
            Form::Table(table) => Some(table),
            Form::Mixed(mixed) => mixed.texts.as_ref(),
            _ => None,
        };
        if let Some(table) = table {
            table.prefetch(members.iter().map(|member| hash(member, table.seed())));
        }
    }
}

impl Set {
    /// Creates an empty set in the listpack form.
    fn empty_listpack() -> Set {
        Set {
            form: Form::Listpack(Listpack::new()),
        }
    }

    /// Removes a member. Returns true if it existed.
    pub fn remove(&mut self, member: &[u8]) -> bool {
        match &mut self.form {
            Form::Empty => false,
            Form::Intset(block) => parse_int(member).is_some_and(|number| block.remove(number)),
            Form::LongIntset(long) => {
                parse_int(member).is_some_and(|number| long.numbers.remove(number))
            }
            Form::Listpack(pack) => match pack.find(member, 0) {
                Some(cursor) => {
                    pack.remove(cursor);
                    true
                }
                None => false,
            },
            Form::Table(table) => table.remove(member).is_some(),
            Form::Mixed(mixed) => mixed.remove(member.into()),
        }
    }

    /// True if `member` is in the set.
    #[inline]
    pub fn contains(&self, member: &[u8]) -> bool {
        match &self.form {
            Form::Empty => false,
            Form::Intset(block) => parse_int(member).is_some_and(|number| block.contains(number)),
            Form::LongIntset(long) => {
                parse_int(member).is_some_and(|number| long.numbers.contains(number))
            }
            Form::Listpack(pack) => pack.find(member, 0).is_some(),
            Form::Table(table) => table.contains(member),
            Form::Mixed(mixed) => mixed.contains(member.into()),
        }
    }

    /// Prepares this number of tests whether the set contains a member.
    pub fn lookup(&self, searches: usize) -> impl FnMut(Element<'_>) -> bool {
        let mut finder = self.listpack().map(|pack| pack.finder(searches, 0));
        let decoded: Vec<i64> = match &self.form {
            Form::Intset(block) if block.len() / DECODED_PER_SEARCH < searches => {
                block.iter().collect()
            }
            _ => Vec::new(),
        };
        let mut key_finder = match &self.form {
            Form::Mixed(mixed) => Finder::new(&mixed.integers, searches),
            _ => None,
        };
        move |member| match (&mut finder, &self.form, member) {
            (Some(finder), ..) => member.with_bytes(|member| finder.after(member).is_some()),
            _ if !decoded.is_empty() => member
                .as_int()
                .is_some_and(|number| decoded.binary_search(&number).is_ok()),
            (_, Form::Intset(block), Element::Int(number)) => block.contains(number),
            (_, Form::LongIntset(long), Element::Int(number)) => long.numbers.contains(number),
            (_, Form::Mixed(mixed), Element::Int(number)) => match &mut key_finder {
                Some(finder) => finder.contains(key_of(number)),
                None => mixed.contains(member),
            },
            _ => member.with_bytes(|member| self.contains(member)),
        }
    }

    /// Iterates over all members: of an intset in increasing order, of a listpack in insertion order, of a hashtable in no
    /// particular order.
    #[inline]
    pub fn iter(&self) -> Members<'_> {
        match &self.form {
            Form::Empty => Members::None,
            Form::Intset(block) => Members::Intset(block.iter()),
            Form::LongIntset(long) => Members::LongIntset(long.numbers.iter()),
            Form::Listpack(pack) => Members::Listpack(pack.iter()),
            Form::Table(table) => Members::Table(table.iter()),
            Form::Mixed(mixed) => mixed.iter(),
        }
    }

    /// Returns the listpack of a set with the encoding "listpack".
    pub fn listpack(&self) -> Option<&Listpack> {
        match &self.form {
            Form::Listpack(pack) => Some(pack),
            _ => None,
        }
    }

    /// Visits about `count` members of a hashtable, or all members of a smaller set, and returns the next cursor. A scan
    /// starts and ends with cursor 0. A member that exists during the whole scan is visited at least once.
    pub fn scan(&self, cursor: u64, count: u64, visit: &mut dyn FnMut(Element<'_>)) -> u64 {
        match &self.form {
            Form::Table(table) => table.scan(cursor, count, |member| {
                visit(Element::Bytes(member.bytes()))
            }),
            Form::Mixed(mixed) => mixed.scan(cursor, count, visit),
            Form::Empty | Form::Intset(_) | Form::LongIntset(_) | Form::Listpack(_) => {
                self.iter().for_each(visit);
                0
            }
        }
    }

    /// True if the set has the encoding "hashtable".
    #[inline]
    pub fn is_table(&self) -> bool {
        matches!(self.form, Form::Table(_) | Form::Mixed(_))
    }

    /// True if the set has the encoding "intset".
    #[inline]
    pub fn is_intset(&self) -> bool {
        matches!(self.form, Form::Intset(_) | Form::LongIntset(_))
    }
}

impl Collection for Set {
    #[inline]
    fn len(&self) -> usize {
        match &self.form {
            Form::Empty => 0,
            Form::Intset(block) => block.len(),
            Form::LongIntset(long) => long.numbers.len(),
            Form::Listpack(pack) => pack.len(),
            Form::Table(table) => table.len(),
            Form::Mixed(mixed) => mixed.len(),
        }
    }

    fn encoding(&self) -> Encoding {
        match self.form {
            Form::Intset(_) | Form::LongIntset(_) => Encoding::Intset,
            Form::Empty | Form::Listpack(_) => Encoding::Listpack,
            Form::Table(_) | Form::Mixed(_) => Encoding::Hashtable,
        }
    }

    fn allocated(&self) -> usize {
        match &self.form {
            Form::Empty => 0,
            Form::Intset(block) => block.allocated(),
            Form::LongIntset(long) => size_of::<LongIntset>() + long.numbers.allocated(),
            Form::Listpack(pack) => pack.allocated(),
            Form::Table(table) => size_of::<Table<Member>>() + table.allocated(),
            Form::Mixed(mixed) => size_of::<Mixed>() + mixed.allocated(),
        }
    }

    #[inline]
    fn first_address(&self) -> *const u8 {
        match &self.form {
            Form::Empty => std::ptr::null(),
            Form::Intset(block) => block.address(),
            Form::LongIntset(long) => long.pointer().cast(),
            Form::Listpack(pack) => pack.address(),
            Form::Table(table) => table.pointer().cast(),
            Form::Mixed(mixed) => mixed.pointer().cast(),
        }
    }

    fn release_some(&mut self, elements: usize) -> bool {
        match &mut self.form {
            Form::Empty | Form::Intset(_) | Form::Listpack(_) => true,
            Form::LongIntset(long) => long.numbers.release_some(elements),
            Form::Table(table) => table.release_some(elements),
            Form::Mixed(mixed) => mixed.release_some(elements),
        }
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        match &mut self.form {
            Form::Empty => 0,
            Form::Intset(block) => {
                block.defrag(mover);
                0
            }
            Form::LongIntset(long) => {
                if cursor == 0 {
                    long.defrag_box(mover);
                }
                long.numbers.defrag(cursor, mover)
            }
            Form::Listpack(pack) => pack.defrag(mover),
            Form::Table(table) => {
                if cursor == 0 {
                    table.defrag_box(mover);
                }
                table.defrag(cursor, mover, &mut |_| true)
            }
            Form::Mixed(mixed) => {
                if cursor == 0 {
                    mixed.defrag_box(mover);
                }
                mixed.defrag(cursor, mover)
            }
        }
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        match &self.form {
            Form::Table(table) => Some(&**table),
            Form::Mixed(mixed) => Some(&**mixed),
            _ => None,
        }
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        match &mut self.form {
            Form::Table(table) => Some(&mut **table),
            Form::Mixed(mixed) => Some(&mut **mixed),
            _ => None,
        }
    }
}

impl std::fmt::Debug for Set {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
