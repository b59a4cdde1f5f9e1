//! Parsed arguments of a geospatial search.
//!
//! Invariant: arguments are checked from left to right, including lookups of a member in the source, so that clients get the
//! same first error as from Redis.

use super::inspect::position_of;
use super::point::position;
use super::unit::{self, Unit};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::command::syntax::Check;
use engine::geo::{Polygon, Position, Shape};
use engine::value::sorted_set::SortedSet;

/// Command that searches. Each accepts different arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// GEOSEARCH.
    Search,
    /// GEOSEARCHSTORE.
    SearchStore,
    /// GEORADIUS.
    Radius,
    /// GEORADIUS_RO.
    RadiusReadOnly,
    /// GEORADIUSBYMEMBER.
    ByMember,
    /// GEORADIUSBYMEMBER_RO.
    ByMemberReadOnly,
}

impl Form {
    /// Index of the source key.
    pub(super) fn source(self) -> usize {
        if self == Form::SearchStore { 2 } else { 1 }
    }

    pub(super) fn is_search(self) -> bool {
        matches!(self, Form::Search | Form::SearchStore)
    }

    fn may_store(self) -> bool {
        matches!(self, Form::Radius | Form::ByMember)
    }
}

/// Order of the results by distance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Nearest,
    Farthest,
}

/// Destination of a storing search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Target {
    /// Index of the destination key.
    pub at: usize,
    /// True if distances become the scores.
    pub stores_distances: bool,
}

/// Center, shape and options of a search.
#[derive(Debug)]
pub(super) struct Query {
    /// `None` if the center is a member and the source does not exist.
    pub center: Option<Position>,
    pub shape: Option<Shape>,
    /// `BYPOLYGON`, which takes the place of center and shape.
    pub polygon: Option<Polygon>,
    pub unit: Unit,
    pub with_distance: bool,
    pub with_hash: bool,
    pub with_position: bool,
    pub order: Option<Order>,
    /// Maximum number of results.
    pub count: Option<usize>,
    /// `ANY`: the search may stop at `count` results, instead of finding the nearest ones.
    pub any: bool,
    pub target: Option<Target>,
}

const NO_MEMBER: CommandError = CommandError::new("ERR could not decode requested zset member");

impl Query {
    /// Parses all arguments. Errors: the first error from the left, then conflicting or missing options.
    pub(super) fn parse(
        args: &Args<'_>,
        form: Form,
        source: Option<&SortedSet>,
    ) -> Result<Query, CommandError> {
        let mut query = Query {
            center: None,
            shape: None,
            polygon: None,
            unit: Unit::METER,
            with_distance: false,
            with_hash: false,
            with_position: false,
            order: None,
            count: None,
            any: false,
            target: None,
        };
        let first = query.fixed_words(args, form, source)?;
        let (mut at, mut origin) = (first, Origin::Open);
        while at < args.len() {
            at += query.option(args, at, form, source, &mut origin)?;
        }
        query.judge(args, form, origin)?;
        Ok(query)
    }

    /// Parses the arguments before the options. Returns the index of the first option.
    fn fixed_words(
        &mut self,
        args: &Args<'_>,
        form: Form,
        source: Option<&SortedSet>,
    ) -> Result<usize, CommandError> {
        let (center, circle) = match form {
            Form::Search => return Ok(2),
            Form::SearchStore => {
                self.target = Some(Target {
                    at: 1,
                    stores_distances: false,
                });
                return Ok(3);
            }
            Form::Radius | Form::RadiusReadOnly => (position(args, 2)?, 4),
            Form::ByMember | Form::ByMemberReadOnly => match source {
                Some(set) => (position_of(set, args.at(2)).ok_or(NO_MEMBER)?, 3),
                None => return Ok(5),
            },
        };
        let (shape, unit) = unit::circle(args, circle)?;
        (self.center, self.shape, self.unit) = (Some(center), Some(shape), unit);
        Ok(circle + 2)
    }

    /// Parses one option. Returns the number of its arguments, its name included.
    fn option(
        &mut self,
        args: &Args<'_>,
        at: usize,
        form: Form,
        source: Option<&SortedSet>,
        origin: &mut Origin,
    ) -> Result<usize, CommandError> {
        // Number of arguments after this one.
        let left = args.len() - at - 1;
        let is = |word: &str, values: usize| args.is(at, word) && left >= values;
        if is("withdist", 0) {
            self.with_distance = true;
        } else if is("withhash", 0) {
            self.with_hash = true;
        } else if is("withcoord", 0) {
            self.with_position = true;
        } else if is("any", 0) {
            self.any = true;
        } else if is("asc", 0) {
            self.order = Some(Order::Nearest);
        } else if is("desc", 0) {
            self.order = Some(Order::Farthest);
        } else if is("count", 1) {
            let count = usize::try_from(integer(args.at(at + 1))?).ok();
            let count = count.filter(|count| *count > 0);
            self.count = Some(count.ok_or(CommandError::new("ERR COUNT must be > 0"))?);
            return Ok(2);
        } else if form.may_store() && (is("store", 1) || is("storedist", 1)) {
            self.target = Some(Target {
                at: at + 1,
                stores_distances: args.is(at, "storedist"),
            });
            return Ok(2);
        } else if form == Form::SearchStore && is("storedist", 0) {
            self.target = Some(Target {
                at: 1,
                stores_distances: true,
            });
        } else if form.is_search() {
            return self.place_or_shape(args, at, source, origin);
        } else {
            return Err(CommandError::SYNTAX);
        }
        Ok(1)
    }

    fn place_or_shape(
        &mut self,
        args: &Args<'_>,
        at: usize,
        source: Option<&SortedSet>,
        origin: &mut Origin,
    ) -> Result<usize, CommandError> {
        let left = args.len() - at - 1;
        let is = |word: &str, values: usize| args.is(at, word) && left >= values;
        if is("bypolygon", 2) && *origin == Origin::Open && self.shape.is_none() {
            let corners = corners(args, at + 1)?;
            let words = 2 + 2 * corners.len();
            self.polygon = Some(Polygon::new(corners));
            return Ok(words);
        }
        if self.polygon.is_some() {
            return Err(CommandError::SYNTAX);
        }
        if is("frommember", 1) && *origin != Origin::Coordinates {
            if let Some(set) = source {
                self.center = Some(position_of(set, args.at(at + 1)).ok_or(NO_MEMBER)?);
            }
            *origin = Origin::Member;
            return Ok(2);
        }
        if is("fromlonlat", 2) && *origin != Origin::Member {
            self.center = Some(position(args, at + 1)?);
            *origin = Origin::Coordinates;
            return Ok(3);
        }
        let is_box = matches!(self.shape, Some(Shape::Box { .. }));
        let is_circle = matches!(self.shape, Some(Shape::Circle { .. }));
        if is("byradius", 2) && !is_box {
            let (shape, unit) = unit::circle(args, at + 1)?;
            (self.shape, self.unit) = (Some(shape), unit);
            return Ok(3);
        }
        if is("bybox", 3) && !is_circle {
            let (shape, unit) = unit::rectangle(args, at + 1)?;
            (self.shape, self.unit) = (Some(shape), unit);
            return Ok(4);
        }
        Err(CommandError::SYNTAX)
    }

    /// Checks that the options are complete and compatible.
    fn judge(&self, args: &Args<'_>, form: Form, origin: Origin) -> Result<(), CommandError> {
        if self.target.is_some() && (self.with_distance || self.with_hash || self.with_position) {
            let what = match form {
                Form::SearchStore => "GEOSEARCHSTORE",
                _ => "STORE option in GEORADIUS",
            };
            return Err(CommandError::with(format!(
                "ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            )));
        }
        let exactly_one = |words: &str| {
            let name = String::from_utf8_lossy(args.at(0));
            CommandError::with(format!(
                "ERR exactly one of {words} can be specified for {name}"
            ))
        };
        let needs_area = form.is_search() && self.polygon.is_none();
        if needs_area && origin == Origin::Open {
            return Err(exactly_one("FROMMEMBER or FROMLONLAT"));
        }
        if needs_area && self.shape.is_none() {
            return Err(exactly_one("BYRADIUS and BYBOX"));
        }
        if self.any && self.count.is_none() {
            return Err(CommandError::new(
                "ERR the ANY argument requires COUNT argument",
            ));
        }
        Ok(())
    }
}

/// Parses the corners of a polygon, whose number is at index `at`.
fn corners(args: &Args<'_>, at: usize) -> Result<Vec<Position>, CommandError> {
    let count = integer(args.at(at))
        .ok()
        .and_then(|count| i32::try_from(count).ok());
    let count = count.ok_or(CommandError::new("ERR invalid number of vertices"))?;
    if count < 3 || count as usize > (args.len() - at - 1) / 2 {
        return Err(CommandError::new(
            "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices",
        ));
    }
    (0..count as usize)
        .map(|corner| position(args, at + 1 + 2 * corner))
        .collect()
}

/// Option that gave the center of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Open,
    Member,
    Coordinates,
}

pub(super) const CHECK_SEARCH: Check =
    |args, _| Query::parse(args, Form::SearchStore, None).map(drop);

pub(super) const CHECK_RADIUS: Check = |args, _| Query::parse(args, Form::Radius, None).map(drop);

pub(super) const CHECK_BY_MEMBER: Check =
    |args, _| Query::parse(args, Form::ByMember, None).map(drop);
