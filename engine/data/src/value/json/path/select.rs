//! Finds the values that a path selects, depth first.

use super::filter::Patterns;
use super::foreign::Quirks;
use super::{Path, Segment, Selector};
use crate::value::json::{Json, Kind};

/// Maximum depth of the recursion. A filter can begin again at the root, so the document's depth is no bound.
const MOST_DEPTH: usize = 256;
/// Cost of a match in steps, as the caller usually stores it.
pub(super) const MATCH_STEPS: usize = 16;

/// Number of steps that the paths of a command may still take. A short path such as `$..*..*..*` can describe far more work
/// than the document has values. A step takes about as long as the visit of one value.
#[derive(Debug)]
pub struct Budget {
    steps: usize,
    is_recorded: bool,
}

impl Budget {
    /// Enough to visit and select every value of a document.
    pub fn of(root: Json<'_>) -> Budget {
        Budget::of_bytes(root.memory())
    }

    /// The budget for a value that takes this much memory.
    pub fn of_bytes(memory: usize) -> Budget {
        Budget {
            steps: (16 << 20) + 32 * memory,
            is_recorded: false,
        }
    }

    /// The wider budget of a write from a primary or an AOF, which another server has accepted.
    pub fn of_recorded(root: Json<'_>) -> Budget {
        Budget {
            steps: 16 * Budget::of(root).steps,
            is_recorded: true,
        }
    }

    /// Number of steps that remain.
    pub fn left(&self) -> usize {
        self.steps
    }

    /// Takes steps from the budget.
    pub fn spend(&mut self, steps: usize) -> Result<(), TooCostly> {
        self.steps = self.steps.checked_sub(steps).ok_or(TooCostly)?;
        Ok(())
    }

    /// Takes steps unless the write is recorded. An AOF may hold a write that was accepted
    /// without this limit, and has to load.
    pub fn charge_client(&mut self, steps: usize) -> Result<(), TooCostly> {
        self.spend(if self.is_recorded { 0 } else { steps })
    }
}

/// Error: a path has used up its [`Budget`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooCostly;

/// Reason why a search ends early.
pub(super) enum Stop {
    /// The receiver needs no more matches.
    Enough,
    TooCostly,
}

impl From<TooCostly> for Stop {
    fn from(_: TooCostly) -> Self {
        Stop::TooCostly
    }
}

pub(super) type Flow = Result<(), Stop>;
pub(super) type Receiver<'r, 'a> = &'r mut dyn FnMut(&mut Search<'a, '_>, Json<'a>) -> Flow;

impl Path<'_> {
    /// Calls `found` with the location and value of each match, until it returns false. A location has a position for each level.
    pub fn select<'a>(
        &self,
        root: Json<'a>,
        budget: &mut Budget,
        found: &mut dyn FnMut(&[u32], Json<'a>) -> bool,
    ) -> Result<(), TooCostly> {
        select(&self.segments, Quirks::default(), root, budget, found)
    }

    /// As [`Path::select`], without the last step.
    pub fn select_parents<'a>(
        &self,
        root: Json<'a>,
        budget: &mut Budget,
        found: &mut dyn FnMut(&[u32], Json<'a>) -> bool,
    ) -> Result<(), TooCostly> {
        self.segments.split_last().map_or(Ok(()), |(_, parents)| {
            select(parents, Quirks::default(), root, budget, found)
        })
    }
}

pub(super) fn select<'a>(
    segments: &[Segment<'_>],
    quirks: Quirks,
    root: Json<'a>,
    budget: &mut Budget,
    found: &mut dyn FnMut(&[u32], Json<'a>) -> bool,
) -> Result<(), TooCostly> {
    let mut search = Search {
        quirks,
        root,
        budget,
        location: [0; MOST_DEPTH],
        depth: 0,
        patterns: None,
    };
    let flow = search.follow(segments, root, &mut |search, value| {
        search.budget.spend(MATCH_STEPS + search.depth / 4)?;
        found(&search.location[..search.depth], value)
            .then_some(())
            .ok_or(Stop::Enough)
    });
    match flow {
        Ok(()) | Err(Stop::Enough) => Ok(()),
        Err(Stop::TooCostly) => Err(TooCostly),
    }
}

/// State of the evaluation of a path.
pub(super) struct Search<'a, 'b> {
    pub(super) quirks: Quirks,
    pub(super) root: Json<'a>,
    pub(super) budget: &'b mut Budget,
    /// The first `depth` positions lead to the current value, except within a filter.
    location: [u32; MOST_DEPTH],
    depth: usize,
    pub(super) patterns: Option<Patterns>,
}

impl<'a> Search<'a, '_> {
    pub(super) fn follow(
        &mut self,
        segments: &[Segment<'_>],
        value: Json<'a>,
        found: Receiver<'_, 'a>,
    ) -> Flow {
        let Some((first, rest)) = segments.split_first() else {
            return found(self, value);
        };
        if !value.kind().is_container() {
            return match &first.selector {
                Selector::Filter(test)
                    if self.quirks.tests_scalars && self.holds(test, value)? =>
                {
                    self.follow(rest, value, found)
                }
                _ => Ok(()),
            };
        }
        self.apply(&first.selector, rest, value, found)?;
        if first.descends {
            self.apply(&Selector::All, segments, value, found)?;
        }
        Ok(())
    }

    fn enter(
        &mut self,
        (position, child): (usize, Json<'a>),
        rest: &[Segment<'_>],
        found: Receiver<'_, 'a>,
    ) -> Flow {
        self.budget.spend(1)?;
        *self.location.get_mut(self.depth).ok_or(TooCostly)? = position as u32;
        self.depth += 1;
        let flow = self.follow(rest, child, found);
        self.depth -= 1;
        flow
    }

    fn apply(
        &mut self,
        selector: &Selector<'_>,
        rest: &[Segment<'_>],
        value: Json<'a>,
        found: Receiver<'_, 'a>,
    ) -> Flow {
        // A lookup may search one packed value or run.
        self.budget.spend(match value {
            Json::Packed(bytes) => 1 + bytes.len() / 16,
            Json::Tree(_) => 16,
        })?;
        if let Selector::Name(name) = selector {
            self.budget.charge_client(name.len() / 64)?;
        }
        let mut children = value.children().enumerate();
        match selector {
            Selector::Name(name) => value
                .member(name.as_bytes())
                .map_or(Ok(()), |child| self.enter(child, rest, found)),
            Selector::All => {
                children.try_for_each(|(at, (_, child))| self.enter((at, child), rest, found))
            }
            Selector::List(all) => all
                .iter()
                .try_for_each(|selector| self.apply(selector, rest, value, found)),
            Selector::Filter(test) => {
                children.try_for_each(|(at, (_, child))| match self.holds(test, child)? {
                    true if self.quirks.confuses_members && value.kind() == Kind::Object => {
                        self.apply(&Selector::Name(at.to_string().into()), rest, value, found)
                    }
                    true => self.enter((at, child), rest, found),
                    false => Ok(()),
                })
            }
            _ if value.kind() != Kind::Array => Ok(()),
            Selector::Index(index) => {
                // RedisJSON takes the first element for an index before the start.
                let index = if *index < 0 {
                    (value.len() as i64 + index).max(0)
                } else {
                    *index
                };
                children
                    .nth(index as usize)
                    .map_or(Ok(()), |(at, (_, child))| {
                        self.enter((at, child), rest, found)
                    })
            }
            Selector::Slice(start, end, step) => {
                let (lowest, count) = slice(*start, *end, *step, value.len() as i64);
                let stride = step.unsigned_abs().max(1) as usize;
                if stride > 1 {
                    // Each jump searches a run from its start.
                    self.budget.charge_client(count * 16)?;
                }
                let mut chosen = children
                    .skip(lowest)
                    .step_by(stride)
                    .take(count)
                    .map(|(at, (_, child))| (at, child));
                if *step > 0 {
                    return chosen.try_for_each(|child| self.enter(child, rest, found));
                }
                self.budget.spend(count)?;
                let ascending: Vec<_> = chosen.collect();
                ascending
                    .into_iter()
                    .rev()
                    .try_for_each(|child| self.enter(child, rest, found))
            }
        }
    }
}

/// The lowest position that a slice selects among `len` elements, and the number of positions.
fn slice(start: Option<i64>, end: Option<i64>, step: i64, len: i64) -> (usize, usize) {
    let (first, last) = if step < 0 { (-1, len - 1) } else { (0, len) };
    let bound = |index: i64| if index < 0 { len + index } else { index }.clamp(first, last);
    let (low, high) = if step < 0 { (end, start) } else { (start, end) };
    let (low, high) = (low.map_or(first, bound), high.map_or(last, bound));
    if step == 0 || low >= high {
        return (0, 0);
    }
    let count = high.abs_diff(low).div_ceil(step.unsigned_abs()) as i64;
    let lowest = if step < 0 {
        high + (count - 1) * step
    } else {
        low
    };
    (lowest as usize, count as usize)
}
