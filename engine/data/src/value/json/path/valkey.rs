//! Evaluates a path with valkey-json's meaning, which departs from RFC 9535:
//!
//! - A filter tests the elements of an array, but any other value itself. A `*` before it is ignored.
//! - A comparison, also `!=`, holds only between two strings, numbers or booleans, and for `null == null`.
//! - An index before the start selects nothing. A slice runs from 0 to the length unless it says
//!   otherwise, whatever the sign of its step.

use std::cmp::Ordering;

use super::foreign::{Found, Unfollowed};
use super::select::MATCH_STEPS;
use super::{Budget, Path, Query, Relation, Segment, Selector, Term, Test};
use crate::value::json::{Json, Kind};

const UNKNOWN_SYNTAX: Unfollowed = Unfollowed::Uncertain("this syntax in a path");

type Walked<T = ()> = Result<T, Unfollowed>;

pub(super) fn select<'a>(
    path: &Path<'_>,
    root: Json<'a>,
    budget: &mut Budget,
    found: &mut dyn FnMut(&[u32], Found<'a>),
) -> Walked {
    if !is_parsed_alike(path) {
        return Err(UNKNOWN_SYNTAX);
    }
    let finds_vacancies = !path.segments.iter().any(|segment| segment.descends);
    let mut walk = Walk {
        root,
        budget,
        found,
        finds_vacancies,
        location: Vec::new(),
        results: 0,
    };
    walk.follow(&path.segments, root)
}

/// False if valkey-json may split the text into other steps than our parser has.
fn is_parsed_alike(path: &Path<'_>) -> bool {
    let has = |part: &[u8]| path.text.windows(part.len()).any(|it| it == part);
    let steps = match &path.segments[..] {
        [
            before @ ..,
            Segment {
                selector: Selector::Slice(..),
                descends: false,
            },
        ] => before,
        all => all,
    };
    let has_odd_step = !steps.iter().all(Segment::is_singular)
        && [&b"*].["[..], b"*.$", b"].$", b"..$", b"[ ?"]
            .into_iter()
            .any(has);
    // Within single quotes it knows fewer escapes.
    let first_quote = path.text.iter().find(|byte| b"'\"".contains(byte));
    let has_odd_escape = first_quote == Some(&b'\'') && (has(b"\\u") || has(b"\\/"));
    let has_odd_start = path.is_legacy && path.text.starts_with(b"$");
    !(has_odd_step || has_odd_escape || has_odd_start || path.text.iter().any(|byte| *byte < b' '))
}

struct Walk<'a, 'w> {
    root: Json<'a>,
    budget: &'w mut Budget,
    found: &'w mut dyn FnMut(&[u32], Found<'a>),
    finds_vacancies: bool,
    location: Vec<u32>,
    /// Number of calls of `found`.
    results: usize,
}

impl<'a> Walk<'a, '_> {
    fn report(&mut self, found: Found<'a>) -> Walked {
        self.budget.spend(MATCH_STEPS + self.location.len() / 4)?;
        self.results += 1;
        (self.found)(&self.location, found);
        Ok(())
    }

    fn follow(&mut self, segments: &[Segment<'_>], value: Json<'a>) -> Walked {
        let Some((first, rest)) = segments.split_first() else {
            return self.report(Found::Value(value));
        };
        if first.descends && !value.kind().is_container() {
            return Ok(());
        }
        match (&first.selector, rest.first()) {
            (
                Selector::All,
                Some(Segment {
                    selector: Selector::Filter(_),
                    descends: false,
                }),
            ) => self.follow(rest, value)?,
            (selector, _) => self.apply(selector, rest, value)?,
        }
        match first.descends {
            true => self.apply(&Selector::All, segments, value),
            false => Ok(()),
        }
    }

    fn enter(&mut self, (at, child): (usize, Json<'a>), rest: &[Segment<'_>]) -> Walked {
        self.budget.spend(1)?;
        self.location.push(at as u32);
        let walked = self.follow(rest, child);
        self.location.pop();
        walked
    }

    fn apply(&mut self, selector: &Selector<'_>, rest: &[Segment<'_>], value: Json<'a>) -> Walked {
        self.budget.spend(16)?;
        let mut children = value.children().map(|(_, child)| child).enumerate();
        match selector {
            Selector::Name(_) | Selector::Index(_) => {
                let may_be_added = matches!(selector, Selector::Name(_))
                    && value.kind() == Kind::Object
                    && rest.is_empty();
                match child(value, selector) {
                    Some(child) => self.enter(child, rest),
                    None if may_be_added && self.finds_vacancies => self.report(Found::Vacancy),
                    None => Ok(()),
                }
            }
            Selector::All => children.try_for_each(|child| self.enter(child, rest)),
            Selector::List(all) => self.list(all, rest, value),
            Selector::Filter(test) if value.kind() == Kind::Array => {
                children.try_for_each(|child| match self.holds(test, child.1, true)? {
                    true => self.enter(child, rest),
                    false => Ok(()),
                })
            }
            Selector::Filter(test) if self.holds(test, value, false)? => self.follow(rest, value),
            Selector::Slice(start, end, step) if *step != 0 && value.kind() == Kind::Array => {
                let len = value.len() as i64;
                let bound = |index: i64| if index < 0 { index + len } else { index }.clamp(0, len);
                let (start, end) = (start.map_or(0, bound), end.map_or(len, bound));
                std::iter::successors(Some(start), |at| at.checked_add(*step))
                    .take_while(|at| (end - at).signum() == step.signum())
                    .try_for_each(|at| self.apply(&Selector::Index(at), rest, value))
            }
            Selector::Filter(_) | Selector::Slice(..) => Ok(()),
        }
    }

    fn list(&mut self, all: &[Selector<'_>], rest: &[Segment<'_>], value: Json<'a>) -> Walked {
        // In some commands valkey-json ends a list of indexes where the rest of the path fails.
        let mut may_have_ended = false;
        for selector in all {
            self.budget.spend(16)?;
            if !matches!(selector, Selector::Name(_) | Selector::Index(_)) {
                return Err(UNKNOWN_SYNTAX);
            }
            let Some(child) = child(value, selector) else {
                continue;
            };
            let before = self.results;
            self.enter(child, rest)?;
            if self.results == before {
                may_have_ended = value.kind() == Kind::Array;
            } else if may_have_ended {
                return Err(Unfollowed::Uncertain(
                    "a list of indexes that match in part",
                ));
            }
        }
        Ok(())
    }

    fn holds(&mut self, test: &Test<'_>, value: Json<'a>, is_element: bool) -> Walked<bool> {
        self.budget.spend(16)?;
        match test {
            Test::Any(tests) => tests.iter().try_fold(false, |any, test| {
                Ok(any || self.holds(test, value, is_element)?)
            }),
            Test::All(tests) => tests.iter().try_fold(true, |all, test| {
                Ok(all && self.holds(test, value, is_element)?)
            }),
            Test::Exists(term @ Term::Query(query)) => match &query.segments[..] {
                [_] => Ok(self.operand(term, value, is_element)?.is_some()),
                [
                    name,
                    Segment {
                        selector: Selector::Filter(inner),
                        ..
                    },
                ] => {
                    let array = child(value, &name.selector)
                        .filter(|(_, it)| is_element && it.kind() == Kind::Array);
                    let mut elements = array.iter().flat_map(|(_, array)| array.children());
                    elements.try_fold(
                        false,
                        |any, (_, it)| Ok(any || self.holds(inner, it, true)?),
                    )
                }
                _ => Err(UNKNOWN_SYNTAX),
            },
            Test::Compare(_, Relation::Matches(_), _) | Test::Exists(_) | Test::Not(_) => {
                Err(UNKNOWN_SYNTAX)
            }
            Test::Compare(left, relation, right) => {
                let pair = self
                    .operand(left, value, is_element)?
                    .zip(self.operand(right, value, is_element)?);
                Ok(pair.is_some_and(|(one, other)| relates(one, *relation, other)))
            }
        }
    }

    fn operand<'t>(
        &mut self,
        term: &'t Term<'_>,
        value: Json<'a>,
        is_element: bool,
    ) -> Walked<Option<Json<'t>>>
    where
        'a: 't,
    {
        let (start, segments) = match term {
            Term::Literal(literal) => return Ok(Some(literal.view())),
            Term::Query(Query {
                is_absolute: true,
                segments,
            }) => (self.root, segments),
            Term::Query(query) if query.segments.len() > 1 && !is_element => return Ok(None),
            Term::Query(query) => (value, &query.segments),
            _ => return Err(UNKNOWN_SYNTAX),
        };
        let mut reached = Some(start);
        for segment in segments {
            if !segment.is_singular() {
                return Err(UNKNOWN_SYNTAX);
            }
            reached = reached.and_then(|parent| Some(child(parent, &segment.selector)?.1));
        }
        let string = reached.filter(|it| it.kind() == Kind::String);
        self.budget.spend(string.map_or(0, Json::len) / 8)?;
        Ok(reached)
    }
}

/// Position and value of the child that a name or an index selects.
fn child<'a>(parent: Json<'a>, selector: &Selector<'_>) -> Option<(usize, Json<'a>)> {
    match *selector {
        Selector::Name(ref name) => parent.member(name.as_bytes()),
        Selector::Index(index) if parent.kind() == Kind::Array => {
            let at = if index < 0 {
                index + parent.len() as i64
            } else {
                index
            };
            let at = usize::try_from(at).ok()?;
            Some((at, parent.children().nth(at)?.1))
        }
        _ => None,
    }
}

fn relates(one: Json<'_>, relation: Relation, other: Json<'_>) -> bool {
    let order = match (one.kind(), other.kind()) {
        (Kind::Null, Kind::Null) if relation == Relation::Equal => Some(Ordering::Equal),
        (Kind::String, Kind::String) => Some(one.string().cmp(&other.string())),
        (Kind::Boolean, Kind::Boolean) => Some(one.boolean().cmp(&other.boolean())),
        _ => one
            .number()
            .zip(other.number())
            .and_then(|(one, other)| one.compare(other)),
    };
    order.is_some_and(|order| relation.admits(order))
}
