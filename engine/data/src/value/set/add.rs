//! Adding members, and the changes of form that this causes.

use super::integers::{Block, Tree};
use super::mixed::Mixed;
use super::position::key_of;
use super::{Form, LongIntset, PackedMembers, Set, max_intset_len};
use crate::limits::Limits;
use crate::packed::element::Element;
use crate::packed::intset::Width;
use crate::packed::listpack::Listpack;
use crate::table::member::Member;
use crate::table::{HashSeed, Table};
use crate::thin::ThinBox;
use crate::value::collection::Collection;
use crate::value::string::parse_int;

/// Maximum number of bytes that a member takes in a listpack beyond its text.
const PACKED_EXTRA: usize = 10;
/// Inserting an integer takes about as long as decoding and encoding this many.
const REBUILT_PER_INSERTION: usize = 4;
/// Number of integers that are added together at most. They take 1 MiB meanwhile, which may be thirty times their size in the set.
const MAX_COLLECTED: usize = 128 << 10;

impl Set {
    /// Adds the `count` members of one command or stored value. Returns the number of new members.
    ///
    /// As in Redis, the form depends on `count` and the first member, even if fewer members turn out to be new.
    pub fn add_all(
        &mut self,
        members: impl IntoIterator<Item = impl AsRef<[u8]>>,
        count: usize,
        limits: &Limits,
        seed: HashSeed,
    ) -> usize {
        let before = self.len();
        // The integers are collected, as it is faster to sort and encode them together.
        let mut numbers = Vec::new();
        // The texts of a new hashtable are collected, too, so that the table gets its size at once.
        let mut texts = Vec::new();
        for (index, member) in members.into_iter().enumerate() {
            let member = member.as_ref();
            if index == 0 {
                self.announce(member, count, limits, seed);
            }
            if count == 1 || matches!(self.form, Form::Listpack(_)) {
                self.add(member, limits, seed);
            } else if let Some(number) = parse_int(member) {
                if numbers.is_empty() {
                    numbers.reserve(count.saturating_sub(index).min(1 << 10));
                }
                numbers.push(number);
                if numbers.len() == MAX_COLLECTED {
                    self.add_numbers(std::mem::take(&mut numbers), limits, seed);
                }
            } else if before == 0 && self.has_empty_table() {
                texts.push(Member::new(member));
            } else {
                if self.is_intset() {
                    // The earlier integers decide which form follows, and come first in a listpack.
                    self.add_numbers(std::mem::take(&mut numbers), limits, seed);
                }
                self.add_text(member, limits, seed);
            }
        }
        if !texts.is_empty() {
            *self.table_mut(seed).expect("the set is a hashtable") = table_of(texts, seed);
        }
        self.add_numbers(numbers, limits, seed);
        self.len() - before
    }

    /// True for a hashtable that has no members but integers.
    fn has_empty_table(&self) -> bool {
        match &self.form {
            Form::Table(table) => table.is_empty(),
            Form::Mixed(mixed) => mixed.len() == mixed.integers.len(),
            _ => false,
        }
    }

    /// The table for the members that are not integers, if the set is a hashtable.
    #[inline]
    fn table_mut(&mut self, seed: HashSeed) -> Option<&mut Table<Member>> {
        match &mut self.form {
            Form::Table(table) => Some(table),
            Form::Mixed(mixed) => Some(mixed.table(seed)),
            _ => None,
        }
    }

    /// Prepares the form for adding `count` members, of which `first` is the first.
    fn announce(&mut self, first: &[u8], count: usize, limits: &Limits, seed: HashSeed) {
        let count = count as u64;
        let (ints, packed) = (
            count <= limits.set_max_intset_entries,
            count <= limits.set_max_listpack_entries,
        );
        match self.form {
            Form::Empty if ints && parse_int(first).is_some() => {
                self.form = Form::Intset(Block::of(&[]));
            }
            Form::Empty if packed => self.form = Form::Listpack(Listpack::new()),
            Form::Intset(_) | Form::LongIntset(_) if ints => {}
            Form::Listpack(_) if packed => {}
            _ => self.become_hashtable(seed),
        }
    }

    /// Adds a member. Returns true if it is new.
    #[inline]
    pub fn add(&mut self, member: &[u8], limits: &Limits, seed: HashSeed) -> bool {
        if matches!(self.form, Form::Empty) {
            self.announce(member, 1, limits, seed);
        }
        if let Form::Listpack(pack) = &self.form {
            let is_new = pack.find(member, 0).is_none();
            if is_new {
                self.push(member, limits, seed);
            }
            return is_new;
        }
        match parse_int(member) {
            Some(number) => self.add_number(number, limits, seed),
            None => self.add_text(member, limits, seed),
        }
    }

    /// Adds a new member to a set that is a listpack or a hashtable.
    fn push(&mut self, member: &[u8], limits: &Limits, seed: HashSeed) {
        if let Form::Listpack(pack) = &mut self.form
            && (pack.len() as u64) < limits.set_max_listpack_entries
            && member.len() as u64 <= limits.set_max_listpack_value
            && pack.would_fit(member.len() + PACKED_EXTRA)
        {
            pack.push_back(member);
        } else {
            self.become_hashtable(seed);
            self.add(member, limits, seed);
        }
    }

    /// Adds a member that is not an integer to an intset or a hashtable. Returns true if it is new.
    #[inline]
    fn add_text(&mut self, text: &[u8], limits: &Limits, seed: HashSeed) -> bool {
        let Some(table) = self.table_mut(seed) else {
            self.leave_intset(text, limits, seed);
            return true;
        };
        table.get_or_insert(text, || Member::new(text)).is_none()
    }

    /// Adds a member that is not an integer to an intset. The set becomes a listpack if the limits allow it, else a hashtable.
    #[cold]
    fn leave_intset(&mut self, text: &[u8], limits: &Limits, seed: HashSeed) {
        let is_short = |len: usize| len as u64 <= limits.set_max_listpack_value;
        let fits = (self.len() as u64) < limits.set_max_listpack_entries
            && self.len() * PACKED_EXTRA + text.len() < Listpack::MAX_BYTES / 2
            && is_short(text.len())
            && self.iter().all(|member| is_short(member.len()));
        if fits {
            let mut pack = Listpack::with_capacity(self.len() * 4 + text.len());
            self.iter().for_each(|member| pack.push_back(member));
            pack.push_back(text);
            pack.shrink();
            self.form = Form::Listpack(pack);
        } else {
            self.become_hashtable(seed);
            self.add_text(text, limits, seed);
        }
    }

    /// Adds an integer to an intset or a hashtable. Returns true if it is new.
    fn add_number(&mut self, number: i64, limits: &Limits, seed: HashSeed) -> bool {
        let is_new = match &mut self.form {
            Form::Intset(block) if block.len() < Block::MAX_LEN => block.insert(number),
            Form::Intset(block) if block.contains(number) => false,
            Form::Intset(_) => {
                self.merge_into_intset(vec![number], limits);
                return true;
            }
            Form::LongIntset(long) => {
                long.width = long.width.max(Width::of(number));
                long.numbers.insert(number)
            }
            _ => return self.mixed().insert(number),
        };
        if is_new && self.len() > max_intset_len(limits) {
            self.become_hashtable(seed);
        }
        is_new
    }

    /// Adds integers in any order to an intset or a hashtable.
    fn add_numbers(&mut self, mut numbers: Vec<i64>, limits: &Limits, seed: HashSeed) {
        if numbers.is_empty() {
            return;
        }
        let max_rebuilt = numbers.len() * REBUILT_PER_INSERTION;
        if self.is_intset() {
            if self.len() < max_rebuilt {
                return self.merge_into_intset(numbers, limits);
            }
        } else if let mixed = self.mixed()
            && mixed.integers.len() < max_rebuilt
            && mixed.past.is_none()
        {
            numbers.iter_mut().for_each(|key| *key = key_of(*key));
            mixed.integers = Tree::of(&merged(numbers, mixed.integers.iter()));
            return;
        }
        for number in numbers {
            self.add_number(number, limits, seed);
        }
    }

    /// Builds an intset anew with further integers, or a hashtable if they are too many.
    fn merge_into_intset(&mut self, numbers: Vec<i64>, limits: &Limits) {
        let numbers = merged(numbers, self.iter().filter_map(|member| member.as_int()));
        // A set stays an intset above a limit that was lowered, until it grows.
        if numbers.len() > self.len() {
            let width = self.intset_width().unwrap_or(Width::Two);
            *self = Set::of_numbers(numbers, width, limits);
        }
    }

    /// Creates an intset of strictly increasing integers, or a hashtable if they are too many.
    pub(super) fn of_numbers(numbers: Vec<i64>, least_width: Width, limits: &Limits) -> Set {
        if numbers.len() <= max_intset_len(limits) {
            return Set::intset_of(&numbers, least_width);
        }
        Set::hashtable_of(numbers, None)
    }

    /// Creates an intset of strictly increasing integers.
    pub(super) fn intset_of(numbers: &[i64], least_width: Width) -> Set {
        let form = match *numbers {
            [first, .., last] if numbers.len() > Block::MAX_LEN => {
                Form::LongIntset(ThinBox::new(LongIntset {
                    numbers: Tree::of(numbers),
                    width: least_width.max(Width::of(first)).max(Width::of(last)),
                }))
            }
            _ => {
                let mut block = Block::of(numbers);
                block.widen_intset(least_width);
                Form::Intset(block)
            }
        };
        Set { form }
    }

    /// Creates a hashtable of distinct integers in any order, and of a table of other members.
    fn hashtable_of(mut numbers: Vec<i64>, texts: Option<Table<Member>>) -> Set {
        let form = match texts.map(ThinBox::new) {
            Some(table) if numbers.is_empty() => Form::Table(table),
            texts => {
                numbers.iter_mut().for_each(|key| *key = key_of(*key));
                numbers.sort_unstable();
                let mut mixed = Mixed::new(texts);
                mixed.integers = Tree::of(&numbers);
                Form::Mixed(ThinBox::new(mixed))
            }
        };
        Set { form }
    }

    /// Gives the set the encoding "hashtable", if it has another one.
    pub(super) fn become_hashtable(&mut self, seed: HashSeed) {
        if self.is_table() {
            return;
        }
        let numbers: Vec<i64> = self.iter().filter_map(|member| member.as_int()).collect();
        let text_count = self.len() - numbers.len();
        let texts = (text_count > 0 || numbers.is_empty()).then(|| {
            let mut table = Table::with_capacity(text_count + 1, seed);
            for member in self.iter() {
                if let Element::Bytes(text) = member.normalized() {
                    table.insert(text, Member::new(text));
                }
            }
            table
        });
        *self = Set::hashtable_of(numbers, texts);
    }

    /// Returns a hashtable in the form that can have integers.
    #[inline]
    fn mixed(&mut self) -> &mut Mixed {
        if matches!(self.form, Form::Table(_))
            && let Form::Table(table) = std::mem::take(&mut self.form)
        {
            self.form = Form::Mixed(ThinBox::new(Mixed::new(Some(table))));
        }
        match &mut self.form {
            Form::Mixed(mixed) => mixed,
            _ => unreachable!("the caller has checked that the set is a hashtable"),
        }
    }

    /// Creates a set from the distinct members of a command's result. It is an intset if all are integers and the
    /// limits allow it, else a listpack or a hashtable. `began_as_intset` says that the command collected the members in an
    /// intset; if there are too many for one, the set is then a hashtable.
    pub fn of_result(
        members: &PackedMembers,
        began_as_intset: bool,
        limits: &Limits,
        seed: HashSeed,
    ) -> Set {
        let mut numbers: Vec<i64> = members.iter().filter_map(parse_int).collect();
        let text_count = members.len() - numbers.len();
        if text_count == 0 && numbers.len() <= max_intset_len(limits) {
            numbers.sort_unstable();
            return Set::intset_of(&numbers, Width::Two);
        }
        let is_long = members.len() as u64 > limits.set_max_listpack_entries;
        if is_long || (text_count == 0 && began_as_intset) {
            let texts = (text_count > 0).then(|| {
                let mut table = Table::with_capacity(text_count, seed);
                for member in members.iter() {
                    if numbers.is_empty() || parse_int(member).is_none() {
                        table.insert(member, Member::new(member));
                    }
                }
                table
            });
            return Set::hashtable_of(numbers, texts);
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

/// Creates a table of members, which may repeat.
fn table_of(members: Vec<Member>, seed: HashSeed) -> Table<Member> {
    let count = members.len();
    let mut table = Table::with_capacity(count, seed);
    members
        .into_iter()
        .for_each(|member| table.insert_if_new(member));
    if table.len() < count - count / 8 {
        // A table never frees capacity that it has not used.
        let distinct = table.iter().map(|member| Member::new(member.bytes()));
        return table_of(distinct.collect(), seed);
    }
    table
}

/// Joins integers in any order with increasing ones, and drops repetitions.
fn merged(mut numbers: Vec<i64>, increasing: impl Iterator<Item = i64>) -> Vec<i64> {
    numbers.sort_unstable();
    numbers.dedup();
    let mut increasing = increasing.peekable();
    if increasing.peek().is_none() {
        return numbers;
    }
    let mut all = Vec::with_capacity(numbers.len() * 2);
    let mut numbers = numbers.into_iter().peekable();
    for old in increasing {
        while let Some(new) = numbers.next_if(|new| *new <= old) {
            if new < old {
                all.push(new);
            }
        }
        all.push(old);
    }
    all.extend(numbers);
    all
}
