//! The kinds of steps in an undo record, and how each is reversed.

use std::ops::Range;

use super::super::parcel::Parcel;
use super::super::{DbIndex, Shard};
use crate::keyspace::cold::Cold;
use crate::keyspace::entry::EntryMut;
use crate::keyspace::key::Key;
use crate::memory::Allocated;
use crate::time::UnixMillis;
use crate::value::bloom;
use crate::value::collection::Variant;
use crate::value::hash::{NewExpiry, Rules};
use crate::value::list::{End, Excerpt};
use crate::value::sorted_set::TakenMembers;
use crate::value::stream::Stream;
use crate::value::stream::group::{Group, Pending, Progress};
use crate::value::stream::id::StreamId;
use crate::value::stream::node::Node;
use crate::value::stream::producers::Change;
use crate::value::stream::rollback::Mark;
use crate::value::suggestions::{Suggestion, Suggestions};
use crate::value::vector_set::{FormerElement, VectorSet};
use crate::value::{NewValue, ValueMut};

/// A time at which no field has expired.
pub(super) const EVER: UnixMillis = UnixMillis(i64::MIN);

/// Bytes that the record has stored.
type Stored = Range<usize>;

/// What a key held before a change. `None` means that the key or element did not exist.
#[derive(Debug)]
pub(in crate::shard) enum Former {
    /// The whole entry.
    Entry(Option<Parcel>),
    /// The whole entry of a cold value, with its expiry and access clock.
    Cold(Cold, Option<UnixMillis>, u32),
    /// The expiry of the key.
    Expiry(Option<UnixMillis>),
    /// The time at which this replica deletes the key itself.
    OwnExpiry(Option<UnixMillis>),
    /// The access bits of the key.
    Access(u32),
    /// The length of a string, and its bytes from an offset on.
    Bytes { len: usize, at: usize, old: Stored },
    /// A field of a hash table, with value and expiry.
    Field(Stored, Option<(Stored, Option<UnixMillis>)>),
    /// A member of a set's table, and whether it was in the set.
    Member(Stored, bool),
    /// A member of a large sorted set, with its score.
    Score(Stored, Option<f64>),
    /// Members that were removed from a large sorted set, with their scores.
    Removed(TakenMembers),
    /// The end of a list before this many elements were pushed.
    Shorter(End, usize),
    /// The element at an end of a list.
    Element(End, Stored),
    /// Nodes of a list.
    Nodes(Excerpt),
    /// The counters of a Bloom filter, and bytes of its last bitmap.
    Bits(Box<bloom::Mark>),
    /// An element of a vector set, with its name.
    Vector(Stored, Box<FormerElement>),
    /// The text of a suggestion, with score and payload.
    Suggestion(Stored, Option<(f32, Stored)>),
    /// The counters and the end of a stream.
    Mark(Mark),
    /// A node of a stream, with its first id.
    Node(StreamId, Node),
    /// A whole group, with its name.
    Group(Stored, Option<Box<Group>>),
    /// The position of a group, and the times of the consumer with the second name.
    Progress(Stored, Stored, Progress),
    /// An entry that a group has delivered.
    Pending(Stored, StreamId, Option<Pending>),
    /// A change of the tokens that a stream keeps.
    Producers(Change),
}

impl Former {
    /// Heap memory of a step for a part, in bytes.
    pub(super) fn copied_bytes(&self) -> usize {
        match self {
            Former::Removed(members) => members.allocated(),
            Former::Nodes(excerpt) => excerpt.allocated(),
            Former::Bits(mark) => mark.allocated(),
            Former::Vector(_, former) => FormerElement::allocated(former),
            Former::Node(_, node) => node.allocated(),
            Former::Group(_, Some(group)) => group.allocated(),
            _ => 0,
        }
    }

    /// Reverses the change. Invariant: all later ones have been reversed.
    pub(super) fn restore(self, shard: &mut Shard, db: DbIndex, key: Key<'_>, stored: &[u8]) {
        let database = shard.database_mut(db);
        match self {
            Former::Entry(None) => drop(database.delete(key)),
            Former::Entry(Some(parcel)) => {
                let access = parcel.access.unwrap_or_default();
                database.put(key, NewValue::Owned(parcel.value), parcel.expiry, access);
            }
            Former::Cold(cold, expiry, access) => database.put_cold(key, cold, expiry, access),
            Former::Expiry(expiry) => drop(database.set_expiry(key, expiry)),
            Former::OwnExpiry(expiry) => shard.own_expiries.set(db, key, expiry),
            Former::Access(bits) => {
                if let Some(mut entry) = database.get_to_touch(key) {
                    entry.set_access(bits);
                }
            }
            Former::Bytes { len, at, old } => {
                let entry = database.get_mut(key).expect("the string is restored");
                let range = at..at + old.len();
                let bytes = entry.into_bytes_mut(range.clone());
                bytes.resize(len, 0);
                bytes[range].copy_from_slice(&stored[old]);
            }
            part => {
                part.restore_part(shard, db, key, stored);
                shard.database_mut(db).fields_stay_due(key);
            }
        }
        shard.collect_discarded(db);
    }

    /// Reverses a change of a collection.
    fn restore_part(self, shard: &mut Shard, db: DbIndex, key: Key<'_>, stored: &[u8]) {
        let (limits, seed) = (&shard.limits.values, shard.seed);
        let entry = shard.databases[db.0 as usize].get_mut(key);
        let value = entry.and_then(EntryMut::into_value_mut);
        match (self, value.expect("the collection is restored")) {
            (Former::Field(name, Some((value, expiry))), ValueMut::Hash(hash)) => {
                let expiry = expiry.map_or(NewExpiry::Clear, NewExpiry::At);
                let mut rules = Rules {
                    now: EVER,
                    limits,
                    seed,
                    shapes: None,
                };
                hash.set(&stored[name], &stored[value], expiry, &mut rules);
            }
            (Former::Field(name, None), ValueMut::Hash(hash)) => {
                hash.remove(&stored[name], EVER);
            }
            (Former::Member(member, true), ValueMut::Set(set)) => {
                set.add(&stored[member], limits, seed);
            }
            (Former::Member(member, false), ValueMut::Set(set)) => {
                set.remove(&stored[member]);
            }
            (Former::Score(member, Some(score)), ValueMut::SortedSet(set)) => {
                // Changing a score in place would not turn 0 into -0.
                set.remove(&stored[member.clone()]);
                set.insert(score, &stored[member], limits, seed);
            }
            (Former::Score(member, None), ValueMut::SortedSet(set)) => {
                set.remove(&stored[member]);
            }
            (Former::Removed(members), ValueMut::SortedSet(set)) => {
                set.put_back(members, limits, seed);
            }
            (Former::Shorter(end, count), ValueMut::List(list)) => list.drop_some(end, count),
            (Former::Element(end, element), ValueMut::List(list)) => {
                list.put_back(end, &stored[element]);
            }
            (Former::Nodes(excerpt), ValueMut::List(list)) => list.restore(excerpt),
            (Former::Bits(mark), value) => bloom::Bloom::of_mut(value)
                .expect("the mark is from a Bloom filter")
                .rewind(&mark),
            (Former::Vector(name, former), value) => VectorSet::of_mut(value)
                .expect("the element is from a vector set")
                .restore(&stored[name], *former),
            (Former::Suggestion(text, former), value) => {
                let all = Suggestions::of_mut(value).expect("the text is from a dictionary");
                let text = &stored[text];
                match former {
                    Some((score, payload)) => all.put(Suggestion {
                        text,
                        score,
                        payload: &stored[payload],
                    }),
                    None => all.remove(text),
                }
            }
            (part, ValueMut::Stream(stream)) => part.restore_in_stream(stream, stored),
            (part, _) => unreachable!("{part:?} was saved from a value of another type"),
        }
    }

    fn restore_in_stream(self, stream: &mut Stream, stored: &[u8]) {
        const RESTORED: &str = "the group is restored";
        match self {
            Former::Mark(mark) => stream.rewind(mark),
            Former::Producers(change) => stream.revert(change),
            Former::Node(first, node) => stream.restore_node(first, node),
            Former::Group(name, None) => drop(stream.remove_group(&stored[name])),
            Former::Group(_, Some(group)) => drop(stream.add_group(*group)),
            Former::Progress(group, consumer, progress) => {
                let group = stream.group_mut(&stored[group]).expect(RESTORED);
                group.restore_progress(&stored[consumer], progress);
            }
            Former::Pending(group, id, pending) => {
                let group = stream.group_mut(&stored[group]).expect(RESTORED);
                group.restore_pending(id, pending);
            }
            part => unreachable!("{part:?} was not saved from a stream"),
        }
    }
}
