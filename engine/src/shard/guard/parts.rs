//! Saves the parts of a collection that a handler is about to change, if a script's writes are being recorded; see
//! [`crate::shard::undo_record`]. A packed collection is copied whole instead: its commands move all its bytes anyway,
//! and it may change its encoding.
//!
//! Invariant: a handler that calls one of these methods names all parts that it changes.

use std::ops::Range;

use super::{Guard, Saving};
use crate::keyspace::key::Key;
use crate::packed::element::Element;
use crate::shard::DbIndex;
use crate::shard::undo_record::{Former, UndoRecord};
use crate::value::bloom::Bloom;
use crate::value::collection::Collection;
use crate::value::hash::Hash;
use crate::value::list::{Chain, End, Excerpt, List};
use crate::value::set::Set;
use crate::value::sorted_set::SortedSet;
use crate::value::stream::Stream;
use crate::value::stream::id::StreamId;
use crate::value::stream::producers::Change;
use crate::value::stream::trim::{Keep, Precision};
use crate::value::suggestions::Suggestions;
use crate::value::vector_set::VectorSet;

/// The record, for steps on the key of a guard.
struct Steps<'a> {
    record: &'a mut UndoRecord,
    db: DbIndex,
    key: Key<'a>,
}

impl Steps<'_> {
    fn push(&mut self, former: Former) {
        self.record.push(self.db, self.key, former);
    }

    /// Adds the steps of one removal.
    fn push_removed(&mut self, removed: impl IntoIterator<Item = Former>) {
        let before = self.record.part_bytes();
        removed.into_iter().for_each(|former| self.push(former));
        self.record.end_removal(before);
    }

    fn store(&mut self, element: Element<'_>) -> Range<usize> {
        element.with_bytes(|bytes| self.record.store(bytes))
    }
}

impl<T: Collection> Guard<'_, T> {
    /// Returns the collection and the record if parts have to be saved. Saves the whole value unless it `has_parts`.
    #[inline]
    fn steps(&mut self, has_parts: impl FnOnce(&T) -> bool) -> Option<(&T, Steps<'_>)> {
        if self.saving == Saving::Nothing {
            return None;
        }
        if !has_parts(self) {
            self.keep_whole();
            return None;
        }
        self.saving = Saving::NamedParts;
        let (record, db, key) = (self.shard.undo.as_deref_mut()?, self.db, self.key);
        // SAFETY: see the invariant of `value`. The record is not part of the keyspace.
        Some((unsafe { self.value.as_ref() }, Steps { record, db, key }))
    }
}

impl Guard<'_, Hash> {
    /// Saves fields that are about to be set, removed or given another expiry.
    #[inline(always)]
    pub fn keep_fields<'a>(&mut self, names: impl IntoIterator<Item = &'a [u8]>) {
        if let Some((hash, steps)) = self.steps(Hash::is_table) {
            for name in names {
                steps.record.keep_field(steps.db, steps.key, hash, name);
            }
        }
    }
}

impl Guard<'_, Set> {
    /// Saves members that are about to be added or removed.
    #[inline]
    pub fn keep_members<'a>(&mut self, members: impl IntoIterator<Item = &'a [u8]>) {
        if let Some((set, mut steps)) = self.steps(Set::is_table) {
            for member in members {
                let stored = steps.record.store(member);
                steps.push(Former::Member(stored, set.contains(member)));
            }
        }
    }

    /// Announces that `count` random members are about to be removed. [`Guard::keep_popped`] has to follow.
    pub fn expect_pops(&mut self, count: usize) {
        self.steps(|set| set.is_table() && !set.is_rebuilt_by_pops(count));
    }

    /// Saves members that were just removed, after [`Guard::expect_pops`].
    pub fn keep_popped<'a>(&mut self, members: impl IntoIterator<Item = &'a [u8]>) {
        if let Some((_, mut steps)) = self.steps(|_| true) {
            for member in members {
                let stored = steps.record.store(member);
                steps.push(Former::Member(stored, true));
            }
        }
    }
}

impl Guard<'_, SortedSet> {
    /// Saves members that are about to be added, removed or given another score.
    #[inline]
    pub fn keep_scores<'a>(&mut self, members: impl IntoIterator<Item = &'a [u8]>) {
        if let Some((set, mut steps)) = self.steps(SortedSet::is_indexed) {
            for member in members {
                let stored = steps.record.store(member);
                steps.push(Former::Score(stored, set.score(member)));
            }
        }
    }

    /// Removes the members with these ranks, and saves them.
    #[inline]
    pub fn drop_ranks(&mut self, ranks: Range<usize>) {
        if self.steps(SortedSet::is_indexed).is_none() {
            self.remove_ranks(ranks);
            return;
        }
        let removed = self.take_ranks(ranks);
        if let Some((_, mut steps)) = self.steps(|_| true) {
            steps.push_removed([Former::Removed(removed)]);
        }
    }
}

impl Guard<'_, VectorSet> {
    /// Runs a change that concerns only the element `name`, and saves that with the changed links.
    pub fn change_element(&mut self, name: &[u8], change: impl FnOnce(&mut VectorSet)) {
        let is_recorded = self.steps(|set| set.len() > 1).is_some();
        let set: &mut VectorSet = self;
        if !is_recorded {
            return change(set);
        }
        let former = Box::new(set.record(name, change));
        if let Some((_, mut steps)) = self.steps(|_| true) {
            let name = steps.record.store(name);
            steps.push(Former::Vector(name, former));
        }
    }
}

impl Guard<'_, Suggestions> {
    /// Saves a suggestion that is about to be set or removed.
    pub fn keep_suggestion(&mut self, text: &[u8]) {
        if let Some((all, mut steps)) = self.steps(|all| all.len() > 1) {
            let former = all
                .get(text)
                .map(|former| (former.score, steps.record.store(former.payload)));
            let text = steps.record.store(text);
            steps.push(Former::Suggestion(text, former));
        }
    }
}

impl Guard<'_, Bloom> {
    /// Saves the bits of items that are about to be added. A copy of the value would take a page for each bit.
    pub fn keep_bits<'a>(&mut self, items: impl Iterator<Item = &'a [u8]>) {
        if let Some((bloom, mut steps)) = self.steps(Bloom::is_hot)
            && let Some(mark) = bloom.mark(items)
        {
            steps.push(Former::Bits(mark));
        }
    }
}

impl Guard<'_, List> {
    /// Saves an end at which `count` elements are about to be pushed.
    #[inline]
    pub fn keep_for_push(&mut self, end: End, count: usize) {
        if let Some((_, mut steps)) = self.steps(|list| list.chain().is_some()) {
            steps.push(Former::Shorter(end, count));
        }
    }

    /// Removes `count` elements from an end, and saves them.
    #[inline]
    pub fn drop_at_end(&mut self, end: End, mut count: usize) {
        if self.saving != Saving::Nothing {
            count = self.drop_outer_nodes(end, count);
            self.keep_for_drop(end, count);
        }
        self.drop_some(end, count);
    }

    /// Removes all but the last few nodes of a removal. Each is freed before the next one is copied. Returns the rest of `count`.
    fn drop_outer_nodes(&mut self, end: End, mut count: usize) -> usize {
        let mut removed = Vec::new();
        while let Some((list, _)) = self.steps(|list| list.chain().is_some())
            && let Some(chain) = list.chain()
            && chain.spans_three_nodes(end, count)
        {
            let len = chain.end_len(end);
            removed.push(Former::Nodes(chain.for_drop(end, len)));
            self.drop_some(end, len);
            count -= len;
        }
        // Two nodes are left, so the entry was not saved whole after these.
        if let Some((_, mut steps)) = self.steps(|_| true) {
            steps.push_removed(removed);
        }
        count
    }

    fn keep_for_drop(&mut self, end: End, count: usize) {
        if let Some((list, mut steps)) = self.steps(|list| list.chain().is_some())
            && let Some(chain) = list.chain()
        {
            if count >= chain.end_len(end) {
                return steps.push(Former::Nodes(chain.for_drop(end, count)));
            }
            list.visit(end, 0, count, |element| {
                let stored = steps.store(element);
                steps.push(Former::Element(end, stored));
            });
        }
    }

    /// Saves the nodes that `copy` returns, which are about to change.
    pub fn keep_nodes<I>(&mut self, copy: impl FnOnce(Chain<'_>) -> I)
    where
        I: IntoIterator<Item = Excerpt>,
    {
        if let Some((list, mut steps)) = self.steps(|list| list.chain().is_some()) {
            let excerpts = list.chain().map(copy).into_iter().flatten();
            steps.push_removed(excerpts.map(Former::Nodes));
        }
    }
}

impl Guard<'_, Stream> {
    /// Saves the counters and the end, before entries are added or removed.
    #[inline]
    pub fn keep_mark(&mut self) {
        if let Some((stream, mut steps)) = self.steps(|_| true) {
            steps.push(Former::Mark(stream.mark()));
        }
    }

    /// Saves the node of an entry that is about to be deleted, after [`Guard::keep_mark`].
    pub fn keep_node_of(&mut self, id: StreamId) {
        if let Some((stream, mut steps)) = self.steps(|_| true)
            && let Some(place) = stream.nodes().at_or_before(id)
        {
            let (first, node) = stream.nodes().at(place);
            // The mark separates the steps of other commands and keys.
            if !steps.record.ends_with_node(first) {
                steps.push(Former::Node(first, node.clone()));
            }
        }
    }

    /// Trims the stream and saves the nodes that this changes, after [`Guard::keep_mark`]. Returns the number of removed
    /// entries.
    pub fn trim(&mut self, keep: Keep, precision: Precision) -> u64 {
        let (is_recorded, mut changed) = (self.steps(|_| true).is_some(), Vec::new());
        let removed = self.trim_showing(keep, precision, &mut |first, node| {
            if is_recorded {
                changed.push(Former::Node(first, node.clone()));
            }
        });
        if let Some((_, mut steps)) = self.steps(|_| true) {
            steps.push_removed(changed);
        }
        removed
    }

    /// Lets `work` change the producers, and saves the changes that it reports.
    pub fn change_producers(&mut self, work: impl FnOnce(&mut Stream, &mut dyn FnMut(Change))) {
        if self.steps(|_| true).is_none() {
            return work(self, &mut drop);
        }
        let mut changes = Vec::new();
        work(self, &mut |change| changes.push(Former::Producers(change)));
        if let Some((_, mut steps)) = self.steps(|_| true) {
            changes.into_iter().for_each(|change| steps.push(change));
        }
    }

    /// Saves the absence of a group that is about to be created.
    pub fn keep_missing_group(&mut self, name: &[u8]) {
        if let Some((_, mut steps)) = self.steps(|_| true) {
            let stored = steps.record.store(name);
            steps.push(Former::Group(stored, None));
        }
    }

    /// Removes a group, and saves it. Returns true if it existed.
    pub fn drop_group(&mut self, name: &[u8]) -> bool {
        // Without this, the change would copy the stream.
        self.steps(|_| true);
        let Some(group) = self.take_group(name) else {
            return false;
        };
        if let Some((_, mut steps)) = self.steps(|_| true) {
            let stored = steps.record.store(name);
            steps.push_removed([Former::Group(stored, Some(Box::new(group)))]);
        }
        true
    }

    /// Saves a consumer that is about to be removed, with its pending entries.
    pub fn keep_consumer(&mut self, name: &[u8], consumer: &[u8]) {
        if let Some((stream, _)) = self.steps(|_| true)
            && let Some(group) = stream.group(name)
            && let Some(number) = group.consumers().find(consumer)
        {
            let pending = group.consumers().at(number).pending.iter();
            let ids: Vec<StreamId> = pending.map(|(id, _)| id).collect();
            self.keep_pending(name, ids);
            self.keep_progress(name, consumer);
        }
    }

    /// Saves the position of a group, and a consumer that is about to be created or to become active.
    pub fn keep_progress(&mut self, name: &[u8], consumer: &[u8]) {
        if let Some((stream, mut steps)) = self.steps(|_| true)
            && let Some(group) = stream.group(name)
        {
            let names = (steps.record.store(name), steps.record.store(consumer));
            steps.push(Former::Progress(names.0, names.1, group.progress(consumer)));
        }
    }

    /// Saves entries that a group is about to deliver, to pass to another consumer, or to acknowledge.
    pub fn keep_pending(&mut self, name: &[u8], ids: impl IntoIterator<Item = StreamId>) {
        if let Some((stream, mut steps)) = self.steps(|_| true)
            && let Some(group) = stream.group(name)
        {
            let name = steps.record.store(name);
            for id in ids {
                let pending = group.pending().get(id).copied();
                steps.push(Former::Pending(name.clone(), id, pending));
            }
        }
    }

    /// As [`Guard::keep_pending`], for the first `count` pending entries from the id `start` on.
    pub fn keep_pending_from(&mut self, name: &[u8], start: StreamId, count: usize) {
        if let Some((stream, _)) = self.steps(|_| true)
            && let Some(group) = stream.group(name)
        {
            let pending = group.pending().iter_from(start).take(count);
            let ids: Vec<StreamId> = pending.map(|(id, _)| id).collect();
            self.keep_pending(name, ids);
        }
    }
}
