//! Sets.
//!
//! ```text
//! intset    integers, sorted: Redis's bytes
//! listpack  few short members, in insertion order: Redis's bytes
//! table     any members, one allocation each
//! ```
//!
//! The first member, and the number of members that the command adds, determine the initial form. A set that exceeds
//! the limits changes to a later form of this list. It never changes back, unless a command stores a new set.

mod algebra;
mod members;
#[cfg(test)]
mod model;
mod packed_members;
mod past;
mod sample;
mod stored;

pub use algebra::{difference, intersection, union};
pub use members::Members;
pub use packed_members::PackedMembers;

use super::collection::Collection;
use super::string::{int_len, parse_int};
use crate::defrag::Mover;
use crate::limits::Limits;
use crate::packed::element::Element;
use crate::packed::intset::Intset;
use crate::packed::listpack::Listpack;
use crate::table::member::Member;
use crate::table::past::PastReads;
use crate::table::{HashSeed, Table};
use crate::thin::ThinBox;
use crate::value::Encoding;

/// Maximum number of members of an intset, as in Redis. Its header counts them in 32 bits.
const INTSET_MAX: u64 = 1 << 30;
/// Maximum number of bytes that a member takes in a listpack beyond its text.
const PACKED_EXTRA: usize = 10;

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
    Intset(Intset),
    Listpack(Listpack),
    Table(ThinBox<Table<Member>>),
}

impl Set {
    /// Creates an empty set in the listpack form.
    fn empty_listpack() -> Set {
        Set {
            form: Form::Listpack(Listpack::new()),
        }
    }

    /// Prepares the form for adding `count` members, of which `first` is the first.
    pub fn announce(&mut self, first: &[u8], count: usize, limits: &Limits, seed: HashSeed) {
        let count = count as u64;
        let (ints, packed) = (
            count <= limits.set_max_intset_entries,
            count <= limits.set_max_listpack_entries,
        );
        match self.form {
            Form::Empty if ints && parse_int(first).is_some() => {
                self.form = Form::Intset(Intset::new());
            }
            Form::Empty if packed => self.form = Form::Listpack(Listpack::new()),
            Form::Intset(_) if ints => {}
            Form::Listpack(_) if packed => {}
            _ => {
                self.table(seed);
            }
        }
    }

    /// Adds a member. Returns true if it is new.
    #[inline]
    pub fn add(&mut self, member: &[u8], limits: &Limits, seed: HashSeed) -> bool {
        match &mut self.form {
            Form::Table(table) => add_to_table(table, member),
            Form::Listpack(pack) => {
                if pack.find(member, 0).is_some() {
                    return false;
                }
                self.push(member, limits, seed);
                true
            }
            Form::Intset(ints) => match parse_int(member) {
                Some(number) => {
                    let added = ints.insert(number);
                    if added && ints.len() as u64 > limits.set_max_intset_entries.min(INTSET_MAX) {
                        self.table(seed);
                    }
                    added
                }
                None => {
                    self.leave_intset(member, limits, seed);
                    true
                }
            },
            Form::Empty => {
                self.announce(member, 1, limits, seed);
                self.add(member, limits, seed)
            }
        }
    }

    /// Adds a new member to a set that is not an intset.
    fn push(&mut self, member: &[u8], limits: &Limits, seed: HashSeed) {
        if let Form::Listpack(pack) = &mut self.form
            && (pack.len() as u64) < limits.set_max_listpack_entries
            && member.len() as u64 <= limits.set_max_listpack_value
            && pack.would_fit(member.len() + PACKED_EXTRA)
        {
            pack.push_back(member);
        } else {
            add_to_table(self.table(seed), member);
        }
    }

    /// Adds a member that is not an integer to an intset. The set becomes a listpack if the limits allow it, else a
    /// table.
    fn leave_intset(&mut self, member: &[u8], limits: &Limits, seed: HashSeed) {
        let Form::Intset(ints) = &self.form else {
            unreachable!("the caller has checked that the set is an intset")
        };
        let ends = [ints.get(0), ints.last()];
        let longest = ends.into_iter().flatten().map(int_len).max().unwrap_or(0);
        let fits = (ints.len() as u64) < limits.set_max_listpack_entries
            && member.len().max(longest) as u64 <= limits.set_max_listpack_value
            && ints.len() * PACKED_EXTRA + member.len() < Listpack::MAX_BYTES / 2;
        if fits {
            let mut pack = Listpack::with_capacity(ints.len() * 4 + member.len());
            ints.iter().for_each(|number| pack.push_back(number));
            pack.push_back(member);
            pack.shrink();
            self.form = Form::Listpack(pack);
        } else {
            add_to_table(self.table(seed), member);
        }
    }

    /// Returns the set's table. Converts the set to a table first if it has another form.
    fn table(&mut self, seed: HashSeed) -> &mut Table<Member> {
        if !matches!(self.form, Form::Table(_)) {
            let mut table = Table::with_capacity(self.len() + 1, seed);
            for member in self.iter() {
                member.with_bytes(|member| table.insert(member, Member::new(member)));
            }
            self.form = Form::Table(ThinBox::new(table));
        }
        match &mut self.form {
            Form::Table(table) => table,
            _ => unreachable!("the set was converted to a table above"),
        }
    }

    /// Removes a member. Returns true if it existed.
    pub fn remove(&mut self, member: &[u8]) -> bool {
        match &mut self.form {
            Form::Empty => false,
            Form::Intset(ints) => parse_int(member).is_some_and(|number| ints.remove(number)),
            Form::Listpack(pack) => match pack.find(member, 0) {
                Some(cursor) => {
                    pack.remove(cursor);
                    true
                }
                None => false,
            },
            Form::Table(table) => table.remove(member).is_some(),
        }
    }

    /// True if `member` is in the set.
    #[inline]
    pub fn contains(&self, member: &[u8]) -> bool {
        match &self.form {
            Form::Empty => false,
            Form::Intset(ints) => parse_int(member).is_some_and(|number| ints.contains(number)),
            Form::Listpack(pack) => pack.find(member, 0).is_some(),
            Form::Table(table) => table.contains(member),
        }
    }

    /// Prepares this number of tests whether the set contains a member.
    pub fn lookup(&self, searches: usize) -> impl FnMut(Element<'_>) -> bool {
        let mut finder = self.listpack().map(|pack| pack.finder(searches, 0));
        move |member| match (&mut finder, &self.form, member) {
            (Some(finder), ..) => member.with_bytes(|member| finder.after(member).is_some()),
            (_, Form::Intset(ints), Element::Int(number)) => ints.contains(number),
            _ => member.with_bytes(|member| self.contains(member)),
        }
    }

    /// Iterates over all members: of an intset in increasing order, of a listpack in insertion order, of a table in no
    /// particular order.
    pub fn iter(&self) -> Members<'_> {
        match &self.form {
            Form::Empty => Members::None,
            Form::Intset(ints) => Members::of_intset(ints),
            Form::Listpack(pack) => Members::Listpack(pack.iter()),
            Form::Table(table) => Members::Table(table.iter()),
        }
    }

    /// Returns the listpack of a set with the encoding "listpack".
    pub fn listpack(&self) -> Option<&Listpack> {
        match &self.form {
            Form::Listpack(pack) => Some(pack),
            _ => None,
        }
    }

    /// Visits about `count` members of a table, or all members of a smaller set, and returns the next cursor. A scan
    /// starts and ends with cursor 0. A member that exists during the whole scan is visited at least once.
    pub fn scan(&self, cursor: u64, count: u64, visit: &mut dyn FnMut(Element<'_>)) -> u64 {
        let Form::Table(table) = &self.form else {
            self.iter().for_each(visit);
            return 0;
        };
        table.scan(cursor, count, |member| {
            visit(Element::Bytes(member.bytes()))
        })
    }

    /// True if the set is a table.
    pub fn is_table(&self) -> bool {
        matches!(self.form, Form::Table(_))
    }

    /// True if the set is an intset.
    pub fn is_intset(&self) -> bool {
        matches!(self.form, Form::Intset(_))
    }

    /// Creates a set from the distinct members of a command's result. It is an intset if all are integers and the
    /// limits allow it, else a listpack or a table. `began_as_intset` says that the command collected the members in an
    /// intset; if there are too many for one, the set is then a table.
    pub fn of_result(
        members: &PackedMembers,
        began_as_intset: bool,
        limits: &Limits,
        seed: HashSeed,
    ) -> Set {
        let most = limits.set_max_intset_entries.min(INTSET_MAX) as usize;
        let are_ints = members.iter().all(|member| parse_int(member).is_some());
        if are_ints && members.len() <= most {
            let mut ints = Intset::new();
            let mut numbers: Vec<i64> = members.iter().filter_map(parse_int).collect();
            // Adding numbers in increasing order appends to the intset and moves nothing.
            numbers.sort_unstable();
            for number in numbers {
                ints.insert(number);
            }
            return Set {
                form: Form::Intset(ints),
            };
        }
        let is_long = members.len() as u64 > limits.set_max_listpack_entries;
        if is_long || (are_ints && began_as_intset) {
            let mut table = Table::with_capacity(members.len(), seed);
            members
                .iter()
                .for_each(|member| table.insert(member, Member::new(member)));
            return Set {
                form: Form::Table(ThinBox::new(table)),
            };
        }
        let mut set = Set::empty_listpack();
        members
            .iter()
            .for_each(|member| set.push(member, limits, seed));
        if let Form::Listpack(pack) = &mut set.form {
            pack.shrink();
        }
        set
    }
}

#[inline]
fn add_to_table(table: &mut Table<Member>, member: &[u8]) -> bool {
    table
        .get_or_insert(member, || Member::new(member))
        .is_none()
}

impl Collection for Set {
    #[inline]
    fn len(&self) -> usize {
        match &self.form {
            Form::Empty => 0,
            Form::Intset(ints) => ints.len(),
            Form::Listpack(pack) => pack.len(),
            Form::Table(table) => table.len(),
        }
    }

    fn encoding(&self) -> Encoding {
        match self.form {
            Form::Intset(_) => Encoding::Intset,
            Form::Empty | Form::Listpack(_) => Encoding::Listpack,
            Form::Table(_) => Encoding::Hashtable,
        }
    }

    fn allocated(&self) -> usize {
        match &self.form {
            Form::Empty => 0,
            Form::Intset(ints) => ints.allocated(),
            Form::Listpack(pack) => pack.allocated(),
            Form::Table(table) => size_of::<Table<Member>>() + table.allocated(),
        }
    }

    #[inline]
    fn first_address(&self) -> *const u8 {
        match &self.form {
            Form::Empty => std::ptr::null(),
            Form::Intset(ints) => ints.address(),
            Form::Listpack(pack) => pack.address(),
            Form::Table(table) => table.pointer().cast(),
        }
    }

    fn release_some(&mut self, elements: usize) -> bool {
        match &mut self.form {
            Form::Table(table) => table.release_some(elements),
            _ => true,
        }
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        match &mut self.form {
            Form::Empty => 0,
            Form::Intset(intset) => intset.defrag(mover),
            Form::Listpack(pack) => pack.defrag(mover),
            Form::Table(table) => {
                if cursor == 0 {
                    table.defrag_box(mover);
                }
                table.defrag(cursor, mover, &mut |_| true)
            }
        }
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        match &self.form {
            Form::Table(table) => Some(&**table),
            _ => None,
        }
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        match &mut self.form {
            Form::Table(table) => Some(&mut **table),
            _ => None,
        }
    }
}

impl std::fmt::Debug for Set {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
