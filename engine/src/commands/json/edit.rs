//! Changes all matches of a path, or none.
//!
//! Matches are found first, as positions. They are changed from the last in the text to the first, so that no change moves
//! a match that is still to come.

use std::ops::Range;

use smallvec::SmallVec;

use super::access::{Done, NO_KEY, WRONG_TYPE};
use crate::command::error::CommandError;
use crate::effect::event::Event;
use crate::keyspace::key::HashSeed;
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;
use crate::shard::guard::Guard;
use crate::value::json::path::{Budget, Path};
use crate::value::json::{Document, Json, Kind, MOST_LEVELS, Node};

/// Memory in bytes up to which a client's writes may extend a document.
const MOST_BYTES: usize = 1 << 30;

/// Steps to add, change or remove one item of a container.
const ITEM_STEPS: usize = 16;

/// The result of a change for each match; None where it did not fit.
pub(super) type Outcomes<T> = SmallVec<[Option<T>; 1]>;

/// The limits of a write.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    /// True if a primary has accepted the write. Its documents may take other amounts of memory than those here.
    is_decided: bool,
}

impl Bounds {
    pub(super) fn of(context: &ShardContext<'_>) -> Bounds {
        Bounds {
            is_decided: context.caller().applies(),
        }
    }

    pub(super) fn budget(self, root: Json<'_>) -> Budget {
        if self.is_decided {
            Budget::of_recorded(root)
        } else {
            Budget::of(root)
        }
    }

    /// Checks that each match may grow.
    pub(super) fn admit(self, root: Json<'_>, matches: &Matches, growth: Growth) -> Done {
        if matches
            .locations()
            .any(|location| location.len() + growth.levels > MOST_LEVELS)
        {
            return Err(CommandError::new("ERR recursion limit exceeded"));
        }
        let most = if self.is_decided {
            u32::MAX as usize
        } else {
            MOST_BYTES
        };
        match growth.bytes.saturating_mul(matches.fitting.len())
            <= most.saturating_sub(root.memory())
        {
            true => {
                // The work for the first match is bounded by the size of the request.
                let repeated = growth
                    .items
                    .saturating_mul(matches.fitting.len().saturating_sub(1));
                Ok(self
                    .budget(root)
                    .charge_client(repeated.saturating_mul(ITEM_STEPS))?)
            }
            false => Err(CommandError::new(
                "ERR JSON limit exceeded: the document is too large",
            )),
        }
    }
}

/// What a write adds to each match, at most.
#[derive(Clone, Copy, Default)]
pub(super) struct Growth {
    levels: usize,
    bytes: usize,
    /// Number of separate changes.
    items: usize,
}

impl Growth {
    /// The value takes the place of the match, or is joined with it.
    pub(super) fn by(value: &Node) -> Growth {
        Growth {
            levels: value.view().levels(),
            bytes: value.view().memory(),
            items: 1,
        }
    }

    /// The value is a merge patch, whose members are applied one by one.
    pub(super) fn by_patch(patch: &Node) -> Growth {
        fn items(patch: Json<'_>) -> usize {
            let members = patch
                .children()
                .take_while(|_| patch.kind() == Kind::Object);
            1 + members.map(|(_, member)| items(member)).sum::<usize>()
        }
        Growth {
            items: items(patch.view()),
            ..Growth::by(patch)
        }
    }

    /// The values become children of the match.
    pub(super) fn by_children(values: &[Node]) -> Growth {
        values
            .iter()
            .map(Growth::by)
            .fold(Growth::default(), |all, one| Growth {
                levels: all.levels.max(one.levels + 1),
                bytes: all.bytes + one.bytes,
                items: all.items + 1,
            })
    }
}

/// The locations of those matches that a write applies to.
#[derive(Default)]
pub(super) struct Matches {
    positions: SmallVec<[u32; 8]>,
    /// The number of each among all matches, and its range of `positions`. In the order of the text.
    fitting: SmallVec<[(usize, Range<usize>); 1]>,
    /// Number of all matches.
    count: usize,
}

impl Matches {
    pub(super) fn find(
        path: &Path<'_>,
        root: Json<'_>,
        bounds: Bounds,
        fits: fn(Json<'_>) -> bool,
    ) -> Done<Matches> {
        let mut matches = Matches::default();
        path.select(root, &mut bounds.budget(root), &mut |location, value| {
            matches.push(fits(value).then_some(location));
            true
        })?;
        let Matches {
            positions, fitting, ..
        } = &mut matches;
        // Of the same location, the first match is changed first.
        fitting.sort_unstable_by_key(|(number, range)| (&positions[range.clone()], !*number));
        Ok(matches)
    }

    pub(super) fn push(&mut self, location: Option<&[u32]>) {
        if let Some(location) = location {
            let start = self.positions.len();
            self.positions.extend_from_slice(location);
            self.fitting.push((self.count, start..self.positions.len()));
        }
        self.count += 1;
    }

    /// Drops matches that repeat another one, or are within it.
    pub(super) fn outermost(mut self) -> Matches {
        let location = |range: &Range<usize>| &self.positions[range.clone()];
        self.fitting
            .dedup_by(|(_, inner), (_, outer)| location(inner).starts_with(location(outer)));
        self
    }

    pub(super) fn is_empty(&self) -> bool {
        self.fitting.is_empty()
    }

    pub(super) fn locations(&self) -> impl Iterator<Item = &[u32]> {
        self.fitting
            .iter()
            .map(|(_, range)| &self.positions[range.clone()])
    }
}

/// A document that is about to change.
pub(super) struct Edit<'s> {
    pub(super) document: Guard<'s, Document>,
    pub(super) bounds: Bounds,
}

impl<'s> Edit<'s> {
    pub(super) fn open(context: &'s mut ShardContext<'_>, key: &'s [u8]) -> Done<Option<Edit<'s>>> {
        let bounds = Bounds::of(context);
        let document = context.edit(key).map_err(|_| WRONG_TYPE)?;
        Ok(document.map(|document| Edit { document, bounds }))
    }

    pub(super) fn existing(context: &'s mut ShardContext<'_>, key: &'s [u8]) -> Done<Edit<'s>> {
        Edit::open(context, key)?.ok_or(NO_KEY)
    }

    pub(super) fn root(&self) -> Json<'_> {
        self.document.root.view()
    }

    pub(super) fn find(
        &self,
        path: &Path<'_>,
        fits: fn(Json<'_>) -> bool,
        growth: Growth,
    ) -> Done<Matches> {
        let matches = Matches::find(path, self.root(), self.bounds, fits)?;
        self.bounds.admit(self.root(), &matches, growth)?;
        Ok(matches)
    }

    /// Changes each match, and records the write if there is one. Invariant: a `change` that fails leaves its value as it was.
    pub(super) fn apply<T>(
        mut self,
        matches: &Matches,
        event: &'static str,
        change: &mut dyn FnMut(&mut Node, HashSeed) -> Done<T>,
    ) -> Done<Outcomes<T>> {
        let mut outcomes: Outcomes<T> = (0..matches.count).map(|_| None).collect();
        let before = (matches.fitting.len() > 1).then(|| self.document.root.clone());
        let (seed, mut failure) = (self.document.seed(), None);
        for (number, range) in matches.fitting.iter().rev() {
            self.document
                .root
                .update(
                    &matches.positions[range.clone()],
                    seed,
                    &mut |node| match change(node, seed) {
                        Ok(outcome) => outcomes[*number] = Some(outcome),
                        Err(error) => failure = Some(error),
                    },
                );
            if let Some(error) = failure {
                if let Some(before) = before {
                    self.document.root = before;
                }
                self.document.leave();
                return Err(error);
            }
        }
        if !matches.is_empty() {
            self.document.commit(Event::module(event));
        }
        Ok(outcomes)
    }
}

/// Replies with all outcomes, or for a legacy path with the last. Errors: `no_match`, if that has none.
pub(super) fn reply_outcomes<'r, T>(
    outcomes: Outcomes<T>,
    is_legacy: bool,
    no_match: CommandError,
    reply: &mut ReplyWriter<'r>,
    write: impl Fn(&mut ReplyWriter<'r>, T),
) -> Done {
    if is_legacy {
        write(
            reply,
            outcomes.into_iter().flatten().next_back().ok_or(no_match)?,
        );
        return Ok(());
    }
    reply.array(outcomes.len());
    for outcome in outcomes {
        match outcome {
            Some(outcome) => write(reply, outcome),
            None => reply.null(),
        }
    }
    Ok(())
}
