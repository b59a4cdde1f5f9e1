//! Evaluates the test of a filter. A comparison with a query holds if it holds for any of the query's values.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::pattern::Pattern;
use super::select::{Search, Stop, TooCostly};
use super::{Dialect, Query, Relation, Term, Test};
use crate::value::json::{Json, Kind, Node, Number};

/// Maximum number of compiled regular expressions that a search keeps for each dialect.
const MOST_PATTERNS: usize = 64;

/// Regular expressions by their text; None for invalid ones, which match nothing.
pub(super) type Patterns = BTreeMap<Dialect, BTreeMap<Vec<u8>, Option<Pattern>>>;

type Verdict = Result<bool, TooCostly>;
type Check<'c, 'a> = &'c mut dyn FnMut(&mut Search<'a, '_>, Json<'_>) -> Verdict;

impl<'a> Search<'a, '_> {
    pub(super) fn holds(&mut self, test: &Test<'_>, current: Json<'a>) -> Verdict {
        self.budget.spend(1)?;
        match test {
            Test::Any(tests) | Test::All(tests) => {
                let decisive = matches!(test, Test::Any(_));
                for test in tests {
                    if self.holds(test, current)? == decisive {
                        return Ok(decisive);
                    }
                }
                Ok(!decisive)
            }
            Test::Not(test) => Ok(!self.holds(test, current)?),
            Test::Exists(term) => self.exists(term, current),
            Test::Compare(left, Relation::Unequal, right) => {
                Ok(!self.compare(left, Relation::Equal, right, current)?)
            }
            Test::Compare(left, relation, right) => self.compare(left, *relation, right, current),
        }
    }

    fn exists(&mut self, term: &Term<'_>, current: Json<'a>) -> Verdict {
        self.any(term, current, &mut |_, _| Ok(true))
    }

    fn compare(
        &mut self,
        left: &Term<'_>,
        relation: Relation,
        right: &Term<'_>,
        current: Json<'a>,
    ) -> Verdict {
        let mut has_left = false;
        let holds = self.any(left, current, &mut |search, one| {
            has_left = true;
            search.any(right, current, &mut |search, other| {
                search.relates(one, relation, other)
            })
        })?;
        // Two missing values are equal by the RFC, but not for RedisJSON, which has no functions.
        let may_both_miss = matches!(
            relation,
            Relation::Equal | Relation::AtMost | Relation::AtLeast
        ) && !matches!((left, right), (Term::Query(_), Term::Query(_)));
        Ok(holds || (may_both_miss && !has_left && !self.exists(right, current)?))
    }

    /// True if `check` accepts one of the term's values.
    fn any(&mut self, term: &Term<'_>, current: Json<'a>, check: Check<'_, 'a>) -> Verdict {
        let number = |count: usize| Node::from(Number::from(count as u64));
        match term {
            Term::Literal(value) => check(self, value.view()),
            Term::Query(query) if !self.quirks.needs_single_values => {
                self.any_match(query, current, &mut |search, value| check(search, value))
            }
            Term::Length(term) => self.any(term, current, &mut |search, value| {
                let length = match value.string() {
                    Some(text) => {
                        search.budget.spend(text.len() / 16)?;
                        text.iter().filter(|byte| **byte & 0xc0 != 0x80).count()
                    }
                    None if value.kind().is_container() => {
                        search.budget.charge_client(value.counting_steps())?;
                        value.len()
                    }
                    None => return Ok(false),
                };
                check(search, number(length).view())
            }),
            Term::Query(query) | Term::Count(query) | Term::Value(query) => {
                let (mut count, mut last) = (0, current);
                self.any_match(query, current, &mut |_, value| {
                    (count, last) = (count + 1, value);
                    Ok(false)
                })?;
                match term {
                    Term::Count(_) => check(self, number(count).view()),
                    _ => Ok(count == 1 && check(self, last)?),
                }
            }
        }
    }

    fn any_match(
        &mut self,
        query: &Query<'_>,
        current: Json<'a>,
        check: &mut dyn FnMut(&mut Search<'a, '_>, Json<'a>) -> Verdict,
    ) -> Verdict {
        let start = if query.is_absolute {
            self.root
        } else {
            current
        };
        let flow = self.follow(&query.segments, start, &mut |search, value| {
            if check(search, value)? {
                Err(Stop::Enough)
            } else {
                Ok(())
            }
        });
        match flow {
            Ok(()) => Ok(false),
            Err(Stop::Enough) => Ok(true),
            Err(Stop::TooCostly) => Err(TooCostly),
        }
    }

    fn relates(&mut self, one: Json<'_>, relation: Relation, other: Json<'_>) -> Verdict {
        self.budget
            .spend(1 + one.memory().min(other.memory()) / 8)?;
        let order = match (one.kind(), other.kind()) {
            (Kind::String, Kind::String) if relation != Relation::Equal => {
                let [one, other] = [one, other].map(|string| string.string().unwrap_or_default());
                self.budget.spend((one.len() + other.len()) / 8)?;
                if let Relation::Matches(dialect) = relation {
                    return self.is_match(&one, dialect, &other);
                }
                Some(one.cmp(&other))
            }
            (Kind::Array | Kind::Object, _) if relation != Relation::Equal => None,
            (Kind::Boolean, Kind::Boolean) => Some(one.boolean().cmp(&other.boolean())),
            (Kind::Integer | Kind::Float, _) => one
                .number()
                .zip(other.number())
                .and_then(|(one, other)| one.compare(other)),
            _ => {
                let by_value = |one: Number, other| one.compare(other) == Some(Ordering::Equal);
                one.equals(other, by_value, self.budget)?
                    .then_some(Ordering::Equal)
            }
        };
        Ok(order.is_some_and(|order| relation.admits(order)))
    }

    fn is_match(&mut self, text: &[u8], dialect: Dialect, pattern: &[u8]) -> Verdict {
        let known = self
            .patterns
            .get_or_insert_default()
            .entry(dialect)
            .or_default();
        if !known.contains_key(pattern) {
            if known.len() == MOST_PATTERNS {
                known.pop_last();
            }
            let compiled =
                Pattern::compile(&String::from_utf8_lossy(pattern), dialect, self.budget)?;
            known.insert(pattern.to_vec(), compiled);
        }
        match known.get_mut(pattern) {
            Some(Some(compiled)) => compiled.is_match(text, self.budget),
            _ => Ok(false),
        }
    }
}
