//! Paths into documents: JSONPath (RFC 9535), with the extensions and the legacy syntax of RedisJSON.
//!
//! Where both accept a path but select different values, RedisJSON's meaning holds, because it replicates writes with their
//! paths. `docs/reference/json.md` lists these cases.

mod filter;
mod foreign;
mod parse;
mod parse_filter;
mod pattern;
mod select;
#[cfg(test)]
mod tests;
mod valkey;

use std::borrow::Cow;

pub use foreign::{Found, Unfollowed};
pub use parse::SyntaxError;
pub(crate) use pattern::Pattern;
pub use select::{Budget, TooCostly};

use super::Node;

/// A parsed path.
#[derive(Debug)]
pub struct Path<'p> {
    text: &'p [u8],
    segments: Vec<Segment<'p>>,
    is_legacy: bool,
}

impl Path<'_> {
    /// True if the path does not begin with `$`. Commands then reply for one match instead of all.
    pub fn is_legacy(&self) -> bool {
        self.is_legacy
    }

    /// True for `$` and `.`.
    pub fn is_root(&self) -> bool {
        self.segments.is_empty()
    }

    /// True if each step is one name or one index, so that at most one value matches.
    pub fn is_singular(&self) -> bool {
        self.segments.iter().all(Segment::is_singular)
    }

    /// True if the path has only simple names and indexes from 0 on, which all modules read alike.
    pub fn is_portable(&self) -> bool {
        let is_simple = |byte: &u8| byte.is_ascii_alphanumeric() || b"_.[]".contains(byte);
        self.is_singular()
            && self.text[usize::from(!self.is_legacy)..]
                .iter()
                .all(is_simple)
    }

    /// True if a quoted string in the path has an escape.
    pub fn has_escapes(&self) -> bool {
        self.text.contains(&b'\\')
    }

    /// The last step, if it is a name.
    pub fn last_name(&self) -> Option<&str> {
        match &self.segments.last()?.selector {
            Selector::Name(name) => Some(name),
            _ => None,
        }
    }
}

#[derive(Debug)]
struct Segment<'p> {
    selector: Selector<'p>,
    /// True after `..`: the selector also applies to all descendants.
    descends: bool,
}

impl Segment<'_> {
    fn is_singular(&self) -> bool {
        !self.descends && matches!(self.selector, Selector::Name(_) | Selector::Index(_))
    }
}

#[derive(Debug)]
enum Selector<'p> {
    Name(Cow<'p, str>),
    Index(i64),
    All,
    /// Start, end and step.
    Slice(Option<i64>, Option<i64>, i64),
    Filter(Box<Test<'p>>),
    List(Vec<Selector<'p>>),
}

#[derive(Debug)]
enum Test<'p> {
    Any(Vec<Test<'p>>),
    All(Vec<Test<'p>>),
    Not(Box<Test<'p>>),
    Exists(Term<'p>),
    Compare(Term<'p>, Relation, Term<'p>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    Equal,
    Unequal,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Matches(Dialect),
}

impl Relation {
    fn admits(self, order: std::cmp::Ordering) -> bool {
        match self {
            Relation::Equal => order.is_eq(),
            Relation::Unequal => order.is_ne(),
            Relation::Less => order.is_lt(),
            Relation::AtMost => order.is_le(),
            Relation::Greater => order.is_gt(),
            Relation::AtLeast => order.is_ge(),
            Relation::Matches(_) => false,
        }
    }
}

/// Way to apply a regular expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Dialect {
    /// `=~`: Rust's syntax, anywhere in the string.
    Operator,
    /// `search()`: RFC 9485, anywhere in the string.
    Search,
    /// `match()`: RFC 9485, the whole string.
    Match,
}

#[derive(Debug)]
enum Term<'p> {
    Literal(Node),
    Query(Query<'p>),
    Length(Box<Term<'p>>),
    Count(Query<'p>),
    Value(Query<'p>),
}

/// A path within a filter.
#[derive(Debug)]
struct Query<'p> {
    /// True after `$`, false after `@`.
    is_absolute: bool,
    segments: Vec<Segment<'p>>,
}
