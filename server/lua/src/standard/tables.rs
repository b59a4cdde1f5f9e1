//! `unpack`, and the functions of `table` that write or loop over a range of indices.
//!
//! Indices are cut to 32 bits as in Redis, and then computed with 64. The length of a table is no
//! bound for the work: 30 entries at the powers of two give a length of 2^29.

use std::ffi::c_int;

use super::Meter;
use crate::stack::{Kind, Stack};

/// Position of the table among the arguments.
const TABLE: c_int = 1;
/// Field in the metatable of the read-only tables of `sandbox.lua`.
const READ_ONLY_MARK: &str = "read-only stand-in";

fn checked_len(stack: &Stack) -> i64 {
    stack.check_table(TABLE);
    stack.table_len(TABLE) as i64
}

fn push(stack: &Stack, index: i64) {
    stack.push_element(TABLE, index as usize);
}

fn store(stack: &Stack, index: i64) {
    stack.set_element(TABLE, index as usize);
}

pub(super) fn unpack(stack: &Stack) -> c_int {
    let len = checked_len(stack);
    let (first, last) = (stack.int_or(2, 1), stack.int_or(3, len));
    match c_int::try_from((last - first + 1).max(0)) {
        Ok(count) if stack.reserve(count) => {
            (first..last + 1).for_each(|index| push(stack, index));
            count
        }
        _ => stack.fail(&["too many results to unpack"]),
    }
}

pub(super) fn insert(stack: &Stack) -> c_int {
    let len = checked_len(stack);
    let position = match stack.len() {
        2 => len + 1,
        3 => stack.check_int(2),
        _ => stack.fail(&["wrong number of arguments to 'insert'"]),
    };
    // Read-only tables are empty, so `remove` and `sort` never write to them.
    if len == 0 && stack.is_marked(TABLE, READ_ONLY_MARK) {
        stack.fail_without_place("Attempt to modify a readonly table");
    }
    let mut meter = Meter::new(stack);
    for index in (position..len + 1).rev() {
        meter.add(1);
        push(stack, index);
        store(stack, index + 1);
    }
    store(stack, position);
    0
}

pub(super) fn remove(stack: &Stack) -> c_int {
    let len = checked_len(stack);
    let position = stack.int_or(2, len);
    if !(1..=len).contains(&position) {
        return 0;
    }
    push(stack, position);
    let mut meter = Meter::new(stack);
    for index in position..len {
        meter.add(1);
        push(stack, index + 1);
        store(stack, index);
    }
    stack.push_nil();
    store(stack, len);
    1
}

/// `table.foreachi`. A native callback runs no instructions.
pub(super) fn for_each_element(stack: &Stack) -> c_int {
    let (len, mut meter) = (checked_len(stack), Meter::new(stack));
    stack.check_function(2);
    for index in 1..=len {
        meter.add(1);
        stack.push_copy(2);
        stack.push_number(index as f64);
        push(stack, index);
        stack.call_unprotected(2, 1);
        if stack.kind(-1) != Kind::Nil {
            return 1;
        }
        stack.pop(1);
    }
    0
}

pub(super) fn sort(stack: &Stack) -> c_int {
    let len = checked_len(stack);
    let has_function = !matches!(stack.kind(ORDER), Kind::None | Kind::Nil);
    if has_function {
        stack.check_function(ORDER);
    }
    stack.truncate(ORDER);
    let mut sorter = Sorter {
        stack,
        has_function,
        meter: Meter::new(stack),
    };
    sorter.sort(1, len);
    0
}

/// Position of the order function among the arguments of `sort`. Compared values follow it.
const ORDER: c_int = 2;

/// Quicksort with the median of three. It is not stable, and scripts see the order of equal
/// elements, so it must compare and swap in the same sequence as Redis.
struct Sorter<'a> {
    stack: &'a Stack,
    has_function: bool,
    meter: Meter<'a>,
}

impl Sorter<'_> {
    /// Compares the values at two absolute positions of the stack.
    #[inline(always)]
    fn is_less(&mut self, left: c_int, right: c_int) -> bool {
        let stack = self.stack;
        self.meter.add(1);
        if !self.has_function {
            return stack.is_less(left, right);
        }
        stack.push_copy(ORDER);
        stack.push_copy(left);
        stack.push_copy(right);
        stack.call_unprotected(2, 1);
        let is_less = stack.boolean(-1);
        stack.pop(1);
        is_less
    }

    /// Swaps two elements if the later one is less. Returns true if it was.
    fn order_pair(&mut self, earlier: i64, later: i64) -> bool {
        push(self.stack, earlier);
        push(self.stack, later);
        let is_reversed = self.is_less(ORDER + 2, ORDER + 1);
        match is_reversed {
            true => self.store_pair(earlier, later),
            false => self.stack.pop(2),
        }
        is_reversed
    }

    /// Pops the top value into the element `top`, and the next into `below`.
    fn store_pair(&self, top: i64, below: i64) {
        store(self.stack, top);
        store(self.stack, below);
    }

    fn swap(&self, one: i64, other: i64) {
        push(self.stack, one);
        push(self.stack, other);
        self.store_pair(one, other);
    }

    /// Recurses only into the smaller part, so at most 31 calls deep.
    fn sort(&mut self, mut first: i64, mut last: i64) {
        while first < last {
            let (count, middle) = (last - first + 1, (first + last) / 2);
            self.order_pair(first, last);
            if count > 2 && !self.order_pair(first, middle) {
                self.order_pair(middle, last);
            }
            if count <= 3 {
                return;
            }
            let pivot = self.partition(first, middle, last);
            if pivot - first < last - pivot {
                self.sort(first, pivot - 1);
                first = pivot + 1;
            } else {
                self.sort(pivot + 1, last);
                last = pivot - 1;
            }
        }
    }

    /// Divides the elements by the one at `middle`, and returns its new index.
    fn partition(&mut self, first: i64, middle: i64, last: i64) -> i64 {
        const PIVOT: c_int = ORDER + 1;
        push(self.stack, middle);
        self.swap(middle, last - 1);
        let (mut low, mut high) = (first, last - 1);
        loop {
            low = self.skip_while_less(low, 1, last, (PIVOT + 1, PIVOT));
            high = self.skip_while_less(high, -1, first, (PIVOT, PIVOT + 2));
            if high < low {
                self.stack.truncate(ORDER);
                self.swap(last - 1, low);
                return low;
            }
            self.store_pair(low, high);
        }
    }

    /// Pushes the next element for which the comparison of these stack positions fails, and
    /// returns its index. With a consistent order function it is not beyond `bound`.
    #[inline(always)]
    fn skip_while_less(
        &mut self,
        mut index: i64,
        step: i64,
        bound: i64,
        (left, right): (c_int, c_int),
    ) -> i64 {
        loop {
            index += step;
            push(self.stack, index);
            if !self.is_less(left, right) {
                return index;
            }
            if (index - bound) * step > 0 {
                self.stack.fail(&["invalid order function for sorting"]);
            }
            self.stack.pop(1);
        }
    }
}
