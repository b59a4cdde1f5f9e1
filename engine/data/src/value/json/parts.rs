//! The items of a large value in order: a B-tree in which each part knows its number of items and its memory.
//!
//! Invariants: no part is empty, and all leaves have the same depth. A branch that is shared with a copy of the document is
//! copied before it changes, with its runs but without the branches and trees below it.

use std::ops::Range;
use std::sync::Arc;

use super::packed::{self, MOST_BYTES};
use super::{Kind, Node};
use crate::defrag::Mover;
use crate::table::size_class::{block_bytes, size_class};

/// Maximum number of parts in a branch.
const FANOUT: usize = if cfg!(test) { 4 } else { 32 };
/// Usual number of items in a run, which is searched from its start.
const RUN_ITEMS: usize = if cfg!(test) { 4 } else { 64 };
/// Size of the counters in front of the contents of an `Arc`.
pub(super) const ARC_BYTES: usize = 2 * size_of::<usize>();

/// A name, which is empty outside of objects, and a value.
pub(super) type Item<'n> = (&'n [u8], Node);

/// Consecutive items.
#[derive(Clone, Debug)]
pub(super) struct Part {
    content: Content,
    items: usize,
    /// Heap memory of `content` in bytes.
    memory: usize,
}

#[derive(Clone, Debug)]
enum Content {
    Run(Box<[u8]>),
    /// One item whose value is a tree.
    Large(Box<(Box<[u8]>, Node)>),
    Branch(Arc<Vec<Part>>),
}

impl Part {
    fn new(content: Content, items: usize) -> Part {
        let mut part = Part {
            content,
            items,
            memory: 0,
        };
        part.measure();
        part
    }

    fn run(run: impl Into<Box<[u8]>>, items: usize) -> Part {
        Part::new(Content::Run(run.into()), items)
    }

    fn branch(mut parts: Vec<Part>) -> Part {
        parts.shrink_to_fit();
        Part::new(Content::Branch(Arc::new(parts)), 0)
    }

    pub(super) fn of_item(kind: Kind, (name, node): Item<'_>) -> Part {
        match node {
            Node::Packed(value) => Part::run(packed::item(kind, name, &value), 1),
            Node::Tree(_) => Part::new(Content::Large(Box::new((name.into(), node))), 1),
        }
    }

    fn measure(&mut self) {
        self.memory = match &self.content {
            Content::Run(run) => block_bytes(run.len()),
            Content::Large(item) => {
                size_of_val(&**item) + size_class(item.0.len()) + item.1.view().memory()
            }
            Content::Branch(parts) => {
                let (items, memory) = totals(parts);
                self.items = items;
                ARC_BYTES + size_of::<Vec<Part>>() + memory
            }
        };
    }

    /// Splits off the beginning if the part is too large. A run may grow to twice its usual size, so that both halves are
    /// well filled.
    fn split(&mut self, kind: Kind) -> Option<Part> {
        let first = match &mut self.content {
            Content::Run(run)
                if self.items > 5 * RUN_ITEMS / 2
                    || (self.items > 1 && run.len() > 2 * MOST_BYTES) =>
            {
                let (first, rest) = first_run(run, kind);
                *run = rest.into();
                first
            }
            Content::Branch(parts) if parts.len() > FANOUT => {
                let parts = Arc::make_mut(parts);
                let first = parts.drain(..parts.len() / 2).collect();
                parts.shrink_to_fit();
                Part::branch(first)
            }
            _ => return None,
        };
        self.items -= first.items;
        self.measure();
        Some(first)
    }

    /// Joins two neighbours if they are small.
    fn joined(&self, next: &Part) -> Option<Part> {
        let items = self.items + next.items;
        match (&self.content, &next.content) {
            (Content::Run(one), Content::Run(other))
                if items <= RUN_ITEMS && one.len() + other.len() <= MOST_BYTES =>
            {
                Some(Part::run([&**one, other].concat(), items))
            }
            (Content::Branch(one), Content::Branch(other))
                if one.len() + other.len() <= FANOUT / 2 =>
            {
                Some(Part::branch([&one[..], other].concat()))
            }
            _ => None,
        }
    }
}

/// Number of items, and heap memory in bytes.
pub(super) fn totals(parts: &Vec<Part>) -> (usize, usize) {
    let own = size_class(parts.capacity() * size_of::<Part>());
    parts.iter().fold((0, own), |(items, memory), part| {
        (items + part.items, memory + part.memory)
    })
}

/// Takes the usual number of items from `bytes`, and more if they fit the same allocation.
fn first_run(bytes: &[u8], kind: Kind) -> (Part, &[u8]) {
    let (mut end, mut items, mut room) = (0, 0, MOST_BYTES);
    while end < bytes.len() && items < 2 * RUN_ITEMS {
        let next = end + packed::skip(&bytes[end..], kind, 1);
        if next > room && items > 0 {
            break;
        }
        (end, items) = (next, items + 1);
        if items == RUN_ITEMS {
            room = size_class(end);
        }
    }
    (Part::run(&bytes[..end], items), &bytes[end..])
}

/// Cuts any number of items into runs.
pub(super) fn push_runs(mut bytes: &[u8], kind: Kind, parts: &mut Vec<Part>) {
    while !bytes.is_empty() {
        let (run, rest) = first_run(bytes, kind);
        parts.push(run);
        bytes = rest;
    }
}

/// Adds or removes levels until the top one has a proper number of parts.
pub(super) fn balance(parts: &mut Vec<Part>) {
    while parts.len() > FANOUT {
        let count = parts.len().div_ceil(FANOUT);
        let mut rest = std::mem::take(parts).into_iter();
        *parts = (0..count)
            .map(|_| Part::branch(rest.by_ref().take(FANOUT).collect()))
            .collect();
    }
    while let [
        Part {
            content: Content::Branch(only),
            ..
        },
    ] = &parts[..]
    {
        *parts = only.to_vec();
    }
    parts.shrink_to_fit();
}

/// Index of the part with the item at `position`, and the position within it. The end belongs to the last part.
#[inline]
fn locate(parts: &[Part], mut position: usize) -> (usize, usize) {
    let mut at = 0;
    while at + 1 < parts.len() && position >= parts[at].items {
        position -= parts[at].items;
        at += 1;
    }
    (at, position)
}

/// The items of a leaf from some position on.
pub(super) enum Leaf<'a> {
    Run(&'a [u8]),
    Large(&'a [u8], &'a Node),
}

/// Finds an item that exists.
pub(super) fn leaf(parts: &[Part], kind: Kind, position: usize) -> Leaf<'_> {
    let (at, offset) = locate(parts, position);
    match &parts[at].content {
        Content::Run(run) => Leaf::Run(&run[packed::skip(run, kind, offset)..]),
        Content::Large(item) => Leaf::Large(&item.0, &item.1),
        Content::Branch(parts) => leaf(parts, kind, offset),
    }
}

/// Restores the sizes of the part at `at`, which has changed, and of its neighbours.
fn mend(parts: &mut Vec<Part>, kind: Kind, mut at: usize) {
    parts[at].measure();
    while let Some(first) = parts[at].split(kind) {
        parts.insert(at, first);
        at += 1;
    }
    if parts[at].items == 0 {
        parts.remove(at);
    }
    for left in (at.saturating_sub(1)..=at).rev() {
        if let Some([one, other]) = parts.get(left..left + 2)
            && let Some(both) = one.joined(other)
        {
            parts[left] = both;
            parts.remove(left + 1);
        }
    }
}

/// Inserts an item before the one at `position`, or at the end.
pub(super) fn insert(parts: &mut Vec<Part>, kind: Kind, position: usize, item: Item<'_>) {
    let (at, offset) = locate(parts, position);
    let Some(part) = parts.get_mut(at) else {
        return parts.push(Part::of_item(kind, item));
    };
    match (&mut part.content, &item.1) {
        (Content::Branch(inner), _) => insert(Arc::make_mut(inner), kind, offset, item),
        (Content::Large(_), _) => {
            parts.insert(at + offset, Part::of_item(kind, item));
            return mend(parts, kind, at + offset);
        }
        (Content::Run(run), Node::Packed(value)) => {
            let start = if offset == part.items {
                run.len()
            } else {
                packed::skip(run, kind, offset)
            };
            packed::splice(run, start..start, &packed::item(kind, item.0, value));
            part.items += 1;
        }
        (Content::Run(run), Node::Tree(_)) => {
            let new = around(run, part.items, kind, offset..offset, item);
            parts.splice(at..=at, new);
        }
    }
    mend(parts, kind, at);
}

/// The parts that replace a run of `items` items if a large item takes the place of the range `gap`.
fn around(
    run: &[u8],
    items: usize,
    kind: Kind,
    gap: Range<usize>,
    item: Item<'_>,
) -> impl Iterator<Item = Part> + use<> {
    let span = packed::span(run, kind, gap.clone());
    let before = Part::run(&run[..span.start], gap.start);
    let after = Part::run(&run[span.end..], items - gap.end);
    [before, Part::of_item(kind, item), after]
        .into_iter()
        .filter(|part| part.items > 0)
}

/// Removes at least one and at most `most` items from `position` on. Returns their number.
pub(super) fn remove(parts: &mut Vec<Part>, kind: Kind, position: usize, most: usize) -> usize {
    let (at, offset) = locate(parts, position);
    let part = &mut parts[at];
    let mut count = most.min(part.items - offset);
    match &mut part.content {
        Content::Branch(inner) if count < part.items => {
            count = remove(Arc::make_mut(inner), kind, offset, most)
        }
        Content::Run(run) => {
            packed::splice(run, packed::span(run, kind, offset..offset + count), &[])
        }
        whole => *whole = Content::Run(Box::default()),
    }
    part.items -= count;
    mend(parts, kind, at);
    count
}

/// Calls `change` with the value at `position`.
pub(super) fn update(
    parts: &mut Vec<Part>,
    kind: Kind,
    position: usize,
    change: &mut dyn FnMut(&mut Node),
) {
    let (at, offset) = locate(parts, position);
    let part = &mut parts[at];
    match &mut part.content {
        Content::Branch(inner) => update(Arc::make_mut(inner), kind, offset, change),
        Content::Large(item) => {
            change(&mut item.1);
            if let Node::Packed(value) = &item.1 {
                *part = Part::run(packed::item(kind, &item.0, value), 1);
            }
        }
        Content::Run(run) => {
            let span = packed::value_span(run, kind, offset);
            let mut node = Node::Packed(run[span.clone()].into());
            change(&mut node);
            if let Node::Packed(value) = &node {
                packed::splice(run, span, value);
            } else {
                let name = match kind {
                    Kind::Object => {
                        packed::content(&run[packed::skip(run, kind, offset)..span.start])
                    }
                    _ => &[],
                };
                let new = around(run, part.items, kind, offset..offset + 1, (name, node));
                parts.splice(at..=at, new);
            }
        }
    }
    mend(parts, kind, at);
}

/// Frees parts from the end while `budget` lasts. Returns true if none is left.
pub(super) fn release(parts: &mut Vec<Part>, budget: &mut usize) -> bool {
    while *budget > 0
        && let Some(last) = parts.last_mut()
    {
        let is_small = match &mut last.content {
            Content::Run(_) => true,
            Content::Large(item) => item.1.release(budget),
            Content::Branch(inner) => {
                Arc::get_mut(inner).is_none_or(|inner| release(inner, budget))
            }
        };
        if is_small {
            parts.pop();
            *budget = budget.saturating_sub(1);
        }
    }
    parts.is_empty()
}

/// Moves the allocations in a range of the parts' memory, counted in their order. Shared ones stay.
pub(super) fn defrag(parts: &mut Vec<Part>, mut range: Range<usize>, mover: &mut Mover<'_>) {
    mover.vec(parts);
    for part in parts {
        match &mut part.content {
            _ if range.start >= part.memory || range.is_empty() => {}
            Content::Run(run) => mover.slice(run),
            Content::Large(item) => {
                mover.boxed(item);
                mover.slice(&mut item.0);
                item.1.defrag(range.clone(), mover);
            }
            Content::Branch(inner) => mover.counted(inner, Vec::new(), |inner, mover| {
                defrag(inner, range.clone(), mover)
            }),
        }
        range = range.start.saturating_sub(part.memory)..range.end.saturating_sub(part.memory);
    }
}
