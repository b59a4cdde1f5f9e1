//! Selects the values that another implementation has changed by a path.

use super::{Budget, Path, Selector, TooCostly, select, valkey};
use crate::value::json::{Json, Source};

/// Reason why the matches of a recorded path are not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfollowed {
    /// The budget is used up.
    TooCostly,
    /// The source's result depends on its version, or on one of its defects. Names the construct.
    Uncertain(&'static str),
}

impl From<TooCostly> for Unfollowed {
    fn from(_: TooCostly) -> Self {
        Unfollowed::TooCostly
    }
}

/// A result of [`Path::select_as`].
#[derive(Clone, Copy, Debug)]
pub enum Found<'a> {
    /// A match.
    Value(Json<'a>),
    /// An object that lacks the path's last name, and to which valkey-json's SET adds it.
    Vacancy,
}

/// The ways in which filters of RedisJSON before 8.8 differ from ours.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Quirks {
    /// A query with several values counts as missing.
    pub(super) needs_single_values: bool,
    /// A filter on a scalar tests that scalar.
    pub(super) tests_scalars: bool,
    /// A write takes the position of a member that passes for its name.
    pub(super) confuses_members: bool,
}

impl Path<'_> {
    /// Calls `found` with the location of each result that the path has in `source`.
    pub fn select_as<'a>(
        &self,
        source: Source,
        root: Json<'a>,
        budget: &mut Budget,
        found: &mut dyn FnMut(&[u32], Found<'a>),
    ) -> Result<(), Unfollowed> {
        if source == Source::ValkeyJson {
            return valkey::select(self, root, budget, found);
        }
        if matches!(source, Source::RedisJson2 | Source::RedisJson8) && self.has_filter() {
            for (location, value) in self.select_in_any_release(root, budget)? {
                found(&location, Found::Value(value));
            }
            return Ok(());
        }
        Ok(self.select(root, budget, &mut |location, value| {
            found(location, Found::Value(value));
            true
        })?)
    }

    /// True if a step is a filter.
    pub fn has_filter(&self) -> bool {
        self.segments
            .iter()
            .any(|segment| matches!(segment.selector, Selector::Filter(_)))
    }

    /// Patch releases have removed two quirks, and the module's patch release is not known. But it
    /// records no write without a match, so only the releases that find one must agree.
    fn select_in_any_release<'a>(
        &self,
        root: Json<'a>,
        budget: &mut Budget,
    ) -> Result<Vec<(Vec<u32>, Json<'a>)>, Unfollowed> {
        let mut agreed: Vec<(Vec<u32>, Json<'a>)> = Vec::new();
        for (tests_scalars, confuses_members) in [(false, false), (true, false), (true, true)] {
            let quirks = Quirks {
                needs_single_values: true,
                tests_scalars,
                confuses_members,
            };
            let mut matches = Vec::new();
            select::select(
                &self.segments,
                quirks,
                root,
                budget,
                &mut |location, value| {
                    matches.push((location.to_vec(), value));
                    true
                },
            )?;
            if agreed.is_empty() {
                agreed = matches;
            } else if !matches.is_empty()
                && !matches
                    .iter()
                    .map(|it| &it.0)
                    .eq(agreed.iter().map(|it| &it.0))
            {
                return Err(Unfollowed::Uncertain(
                    "a filter on values that are no arrays",
                ));
            }
        }
        Ok(agreed)
    }
}
