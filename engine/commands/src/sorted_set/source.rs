//! Sources of commands that combine several keys: sorted sets, or sets, whose members count with score 1. Also stores the
//! result.

use crate::lending::{lend, lent};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::payload::Payload;
use engine::effect::event::Event;
use engine::packed::element::Element;
use engine::shard::context::ShardContext;
use engine::shard::parcel::Parcel;
use engine::value::ValueRef;
use engine::value::collection::Collection;
use engine::value::collection::Variant;
use engine::value::set::Set;
use engine::value::sorted_set::{Draft, SortedSet};

/// Members at a source key.
#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    Missing,
    Scored(&'a SortedSet),
    Plain(&'a Set),
}

impl<'a> Source<'a> {
    /// Sources lent for the arguments from index `first` on. Errors: WRONGTYPE.
    pub(super) fn all(
        args: &Args<'_>,
        first: usize,
        payloads: &'a [Payload],
    ) -> Result<Vec<Source<'a>>, CommandError> {
        let values = lent(args, first, payloads)?;
        Ok(values.into_iter().map(Source::of).collect())
    }

    fn of(value: Option<ValueRef<'a>>) -> Source<'a> {
        match value {
            Some(ValueRef::SortedSet(set)) => Source::Scored(set),
            Some(ValueRef::Set(set)) => Source::Plain(set),
            _ => Source::Missing,
        }
    }

    pub(super) fn len(self) -> usize {
        match self {
            Source::Missing => 0,
            Source::Scored(set) => set.len(),
            Source::Plain(set) => set.len(),
        }
    }

    /// Prepares this number of lookups of a member's score.
    pub(super) fn lookup(self, searches: usize) -> impl FnMut(&[u8]) -> Option<f64> {
        let (mut scored, mut plain) = match self {
            Source::Missing => (None, None),
            Source::Scored(set) => (Some(set.lookup(searches)), None),
            Source::Plain(set) => (None, Some(set.lookup(searches))),
        };
        move |member| match &mut scored {
            Some(score) => score(member),
            None => plain.as_mut()?(Element::Bytes(member)).then_some(1.0),
        }
    }

    /// Calls `visit` with each member and its score until it returns false.
    pub(super) fn each(self, mut visit: impl FnMut(&[u8], f64) -> bool) {
        match self {
            Source::Missing => {}
            Source::Scored(set) => {
                set.iter()
                    .all(|(member, score)| member.with_bytes(|bytes| visit(bytes, score)));
            }
            Source::Plain(set) => {
                set.iter()
                    .all(|member| member.with_bytes(|bytes| visit(bytes, 1.0)));
            }
        }
    }
}

/// Lends the value at a key if it is a set or a sorted set.
pub(super) fn lend_source(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    lend(context, args.at(key), |value| {
        matches!(value, ValueRef::SortedSet(_) | ValueRef::Set(_))
    })
}

/// Stores the members as a sorted set, or deletes the key if there are none.
pub(super) fn store(context: &mut ShardContext<'_>, key: &[u8], draft: Draft, event: Event) {
    if draft.is_empty() {
        context.delete(key, Event::DEL);
        return;
    }
    let limits = context.limits().values;
    let set = draft.into_set(&limits, context.seed());
    let parcel = Parcel::new(Box::new(set).into_value(), None);
    context.install(key, parcel, event);
}
