//! Parses the test of a filter.
//!
//! ```text
//! test    all ("||" all)*
//! all     simple ("&&" simple)*
//! simple  ["!"] "(" test ")" | ["!"] ("match(" | "search(") term "," term ")" | "!" query | term [relation term]
//! term    query | literal | "length(" term ")" | ("count(" | "value(") query ")"
//! query   ("@" | "$") [bare] segment*
//! ```

use super::parse::{Parsed, Parser};
use super::{Dialect, Query, Relation, Term, Test};
use crate::table::HashSeed;
use crate::value::json::{Node, parse};

/// Maximum number of filters, parentheses and functions around each other.
const MOST_NESTING: usize = 64;

/// A token comes before those that are its beginning.
const RELATIONS: [(&str, Relation); 7] = [
    ("==", Relation::Equal),
    ("!=", Relation::Unequal),
    ("<=", Relation::AtMost),
    (">=", Relation::AtLeast),
    ("<", Relation::Less),
    (">", Relation::Greater),
    ("=~", Relation::Matches(Dialect::Operator)),
];

impl<'p> Parser<'p> {
    fn nested<T>(&mut self, inner: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        if self.nesting == MOST_NESTING {
            return self.fail("the path is too deep");
        }
        self.nesting += 1;
        let parsed = inner(self);
        self.nesting -= 1;
        parsed
    }

    pub(super) fn test(&mut self) -> Parsed<Test<'p>> {
        let all = |parser: &mut Self| parser.joined("&&", Self::simple, Test::All);
        self.nested(|parser| parser.joined("||", all, Test::Any))
    }

    fn joined(
        &mut self,
        operator: &str,
        operand: fn(&mut Self) -> Parsed<Test<'p>>,
        join: fn(Vec<Test<'p>>) -> Test<'p>,
    ) -> Parsed<Test<'p>> {
        let mut operands = vec![operand(self)?];
        while self.skip(operator) {
            operands.push(operand(self)?);
        }
        Ok(if operands.len() == 1 {
            operands.remove(0)
        } else {
            join(operands)
        })
    }

    fn simple(&mut self) -> Parsed<Test<'p>> {
        self.count_token()?;
        let is_negated = self.skip("!");
        let test = if self.skip("(") {
            self.closed(Self::test)?
        } else if self.skip("match(") {
            self.matching(Dialect::Match)?
        } else if self.skip("search(") {
            self.matching(Dialect::Search)?
        } else if is_negated {
            Test::Exists(Term::Query(self.query()?))
        } else {
            self.comparison()?
        };
        Ok(if is_negated {
            Test::Not(Box::new(test))
        } else {
            test
        })
    }

    fn closed<T>(&mut self, inner: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        let parsed = inner(self)?;
        self.require(")", "expected ')'")?;
        Ok(parsed)
    }

    fn matching(&mut self, dialect: Dialect) -> Parsed<Test<'p>> {
        let string = self.term()?;
        self.require(",", "expected ','")?;
        Ok(Test::Compare(
            string,
            Relation::Matches(dialect),
            self.closed(Self::term)?,
        ))
    }

    fn comparison(&mut self) -> Parsed<Test<'p>> {
        let left = self.term()?;
        match RELATIONS.iter().find(|(token, _)| self.skip(token)) {
            Some((_, relation)) => Ok(Test::Compare(left, *relation, self.term()?)),
            None if matches!(left, Term::Query(_) | Term::Literal(_)) => Ok(Test::Exists(left)),
            None => self.fail("expected a comparison"),
        }
    }

    fn term(&mut self) -> Parsed<Term<'p>> {
        self.count_token()?;
        Ok(match self.peek() {
            Some(b'@' | b'$') => Term::Query(self.query()?),
            Some(quote @ (b'"' | b'\'')) => {
                Term::Literal(Node::string(self.string(quote)?.as_bytes()))
            }
            _ if self.skip("length(") => {
                Term::Length(Box::new(self.nested(|parser| parser.closed(Self::term))?))
            }
            _ if self.skip("count(") => Term::Count(self.closed(Self::query)?),
            _ if self.skip("value(") => Term::Value(self.closed(Self::query)?),
            _ => {
                let word =
                    self.take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
                // A word is no object, so the seed is not used.
                Term::Literal(
                    parse(word.as_bytes(), HashSeed(0)).or(self.fail("expected a value"))?,
                )
            }
        })
    }

    fn query(&mut self) -> Parsed<Query<'p>> {
        let is_absolute = self.skip("$");
        if !is_absolute {
            self.require("@", "expected '@' or '$'")?;
        }
        Ok(Query {
            is_absolute,
            segments: self.segments(true)?,
        })
    }
}
