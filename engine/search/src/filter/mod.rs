//! The query language: the tree of a query, its parser, and the search for its matches.

mod explain;
mod matcher;
mod parse;
mod proximity;
mod score;
mod statistics;

use data::geo;

use crate::index::Probe;
use crate::text::{Language, Pattern, STEM_MARK};
pub(crate) use matcher::{END, Match, Matcher};
pub(crate) use parse::{Parser, Reading, bound, circle};
pub use score::Scorer;
pub(crate) use statistics::{Counting, Statistics};

/// A parsed query.
#[derive(Default)]
pub(crate) struct Filter {
    pub root: Clause,
    /// Words, stems and tags, each with [`Scope::tags`].
    pub terms: Vec<(Option<usize>, Vec<u8>)>,
    pub patterns: Vec<(Option<usize>, Pattern)>,
    pub targets: Vec<Target>,
}

#[derive(Default)]
pub(crate) enum Clause {
    All,
    #[default]
    Nothing,
    /// Any of these [`Filter::terms`].
    Terms(Scope, Vec<usize>),
    Pattern(Scope, usize),
    /// A field, and the [ordered bits](crate::expression::ordered_bits) of its lowest and highest value.
    Range(usize, (u64, u64)),
    Geo(usize, Box<geo::Search>),
    Missing(usize),
    /// VECTOR_RANGE around one of [`Filter::targets`].
    Within(usize),
    Keys(Vec<Vec<u8>>),
    And(Vec<Clause>, Option<Proximity>),
    Or(Vec<Clause>),
    Not(Box<Clause>),
    /// Only adds to the score.
    Optional(Box<Clause>),
    Weighted(Box<Clause>, f64),
}

/// The fields in which a term may occur.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Scope {
    /// A tag field, or None for text.
    pub tags: Option<usize>,
    /// A bit for each text field.
    pub fields: u128,
}

/// A condition on the positions of words.
#[derive(Clone, Copy)]
pub(crate) struct Proximity {
    /// Most other words between the first and the last.
    pub slop: u32,
    pub is_ordered: bool,
}

impl Default for Proximity {
    fn default() -> Self {
        Proximity {
            slop: u32::MAX,
            is_ordered: false,
        }
    }
}

/// The vector of KNN or VECTOR_RANGE.
pub(crate) struct Target {
    pub field: usize,
    pub probe: Probe,
    pub reach: Reach,
    /// The name under which rows have the distance.
    pub name: Option<Vec<u8>>,
    /// EF_RUNTIME.
    pub width: usize,
    /// True if the graph must not be used.
    pub is_exact: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Reach {
    Nearest(usize),
    Within(f64),
}

impl Filter {
    /// The target of KNN by its number, and `k`.
    pub(crate) fn nearest(&self) -> Option<(usize, usize)> {
        match self.targets.last()?.reach {
            Reach::Nearest(count) => Some((self.targets.len() - 1, count)),
            Reach::Within(_) => None,
        }
    }

    /// A target to which all results are near, so that a graph can propose them.
    pub(crate) fn focus(&self) -> Option<&Target> {
        fn required(clause: &Clause) -> Option<usize> {
            match clause {
                Clause::Within(target) => Some(*target),
                Clause::And(all, _) => all.iter().find_map(required),
                _ => None,
            }
        }
        Some(
            &self.targets[self
                .nearest()
                .map(|it| it.0)
                .or_else(|| required(&self.root))?],
        )
    }

    /// True if the query looks for this word of a text.
    pub(crate) fn mentions(&self, word: &[u8], language: Language) -> bool {
        let stem = [&[STEM_MARK], &*language.stem(word)].concat();
        self.root.any_wanted(&|clause| match clause {
            Clause::Terms(Scope { tags: None, .. }, terms) => terms
                .iter()
                .any(|it| [word, &stem].contains(&&self.terms[*it].1[..])),
            Clause::Pattern(Scope { tags: None, .. }, pattern) => {
                self.patterns[*pattern].1.matches(word)
            }
            _ => false,
        })
    }
}

impl Clause {
    /// True if `test` holds for a leaf that is not negated.
    pub(crate) fn any_wanted(&self, test: &impl Fn(&Clause) -> bool) -> bool {
        match self {
            Clause::And(all, _) | Clause::Or(all) => all.iter().any(|it| it.any_wanted(test)),
            Clause::Optional(inner) | Clause::Weighted(inner, _) => inner.any_wanted(test),
            Clause::Not(_) => false,
            leaf => test(leaf),
        }
    }

    /// True if it looks for words in text fields.
    pub(crate) fn has_words(&self) -> bool {
        self.any_wanted(&|it| matches!(it, Clause::Terms(scope, _) | Clause::Pattern(scope, _) if scope.tags.is_none()))
    }
}
