//! Turns the arguments of a command into a plan.
//!
//! ```text
//!   FT.AGGREGATE shop "@color:{red}" SORTBY 2 @price ASC MAX 3 LOAD 1 @title APPLY "upper(@title)" AS loud
//!
//!   leg     filter   the tag `red` in `color`
//!           loads    column 0: `price`, early      1: `title`, late      2: nothing yet
//!           steps    sort by column 0, and keep 3
//!   tail             apply `upper` to column 1, into column 2
//!   shown            price: 0      title: 1      loud: 2
//! ```
//!
//! Each node of a cluster runs the **leg**, and the client's node then runs the **tail** on the merged rows. A column is
//! **early** if the leg's steps need it. The others are loaded late, only for the three rows that the sort keeps.
//!
//! Invariants:
//! - Only the last step of a leg needs all rows, so the results of several nodes can be merged by repeating it.
//! - The steps of a leg use only columns that it loads.

mod aggregate;
mod builder;
mod hybrid;
mod search;
mod spelling;

use std::sync::Arc;

use data::resp::args::Args;

use crate::arguments::Arguments;
use crate::error::{Result, error, shown};
use crate::filter::{Filter, Ranking, Scorer};
use crate::pipeline::{Grouping, Load, Loader, Sort, Step};
use crate::schema::{Catalog, Index, Kind};
use crate::settings::Settings;
use crate::text::Decoration;
use builder::Builder;
pub(crate) use hybrid::Fusion;
pub(crate) use spelling::Spelling;

/// A command that reads an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// FT.SEARCH and FT.EXPLAIN.
    Search,
    /// FT.AGGREGATE.
    Aggregate,
    /// FT.HYBRID.
    Hybrid,
    /// FT.PROFILE.
    Profile,
    /// FT.INFO.
    Info,
    /// FT.TAGVALS.
    TagValues,
    /// FT.SPELLCHECK.
    SpellCheck,
}

/// A parsed command.
pub struct Plan {
    /// The index, as it was defined when the command began.
    pub index: Arc<Index>,
    /// The parameters, with the options of the command in their place.
    pub(crate) settings: Settings,
    /// FT.HYBRID has two, and other commands one.
    pub(crate) legs: Vec<Leg>,
    /// The steps after the merge.
    pub(crate) tail: Vec<Step>,
    pub(crate) shown: Vec<Shown>,
    /// The column of [`Load::All`].
    pub(crate) all_fields: Option<usize>,
    pub(crate) output: Output,
    pub(crate) request: Request,
}

/// A value in the reply.
pub(crate) struct Shown {
    pub name: Vec<u8>,
    pub column: usize,
}

/// One search through the index.
#[derive(Default)]
pub(crate) struct Leg {
    pub filter: Filter,
    pub ranking: Ranking,
    pub needs_statistics: bool,
    pub loads: Vec<Load>,
    /// For each column.
    pub is_early: Vec<bool>,
    pub steps: Vec<Step>,
    /// True if only the rows that these steps keep count as results, as for KNN.
    pub is_cut: bool,
    /// True if a LIMIT without SORTBY follows other steps. Documents that are newer than its rows then only add to the count.
    pub may_skip_newer: bool,
}

pub(crate) enum Output {
    Documents(Listing),
    Rows(Option<Paging>),
    Fused(Fusion),
    Info,
    /// The tags of this field.
    Tags(usize),
    Spelling(Spelling),
}

/// The parts of each document in the reply of FT.SEARCH, by their columns.
#[derive(Default)]
pub(crate) struct Listing {
    pub score: Option<usize>,
    pub payload: Option<usize>,
    pub sort_key: Option<usize>,
    pub lacks_content: bool,
    pub decoration: Decoration,
}

/// WITHCURSOR.
#[derive(Clone, Copy)]
pub(crate) struct Paging {
    pub count: usize,
    pub idle_ms: u64,
}

impl Leg {
    /// The step that merges the results of nodes, if there is one.
    pub(crate) fn merge(&self) -> &[Step] {
        self.steps
            .last()
            .filter(|it| it.needs_all_rows())
            .map_or(&[], std::slice::from_ref)
    }

    /// Number of values in the rows that nodes return.
    pub(crate) fn width(&self) -> usize {
        match self.merge() {
            [Step::Group(grouping)] => grouping.keys.len() + grouping.reducers.len(),
            _ => self.loads.len(),
        }
    }

    /// Decides which columns are early.
    fn divide_columns(&mut self, narrowing: Option<&Step>) {
        debug_assert!(!self.steps.iter().rev().skip(1).any(Step::needs_all_rows));
        // Without a sort or a grouping, each row goes into the reply.
        self.is_early = vec![self.merge().is_empty(); self.loads.len()];
        for column in self.steps.iter().chain(narrowing).flat_map(Step::columns) {
            match self.is_early.get_mut(column) {
                Some(is_early) => *is_early = true,
                None => debug_assert!(
                    self.loads.is_empty(),
                    "only a list of terms has other columns"
                ),
            }
        }
    }

    /// A sort that no step precedes. It can choose documents before they are loaded.
    pub(crate) fn preselection(&self) -> Option<&Sort> {
        match &self.steps[..] {
            [Step::Sort(sort)] => Some(sort),
            _ => None,
        }
    }

    /// The column of [`Load::MatchedTerms`].
    pub(crate) fn terms_column(&self) -> Option<usize> {
        self.loads
            .iter()
            .position(|load| matches!(load, Load::MatchedTerms))
    }
}

impl Plan {
    /// Parses a whole command.
    ///
    /// # Errors
    /// Its reply.
    pub fn parse(
        mut request: Request,
        args: &Args<'_>,
        catalog: &Catalog,
        settings: Settings,
    ) -> Result<Plan> {
        let words = &mut Arguments::new(args.skip(1));
        let name = words.word()?;
        let index = catalog.find(name).ok_or_else(|| match request {
            Request::Info => "Unknown index name".into(),
            Request::TagValues | Request::SpellCheck => "Unknown Index name".into(),
            _ => error!("No such index {}", shown(name)),
        })?;
        let is_profiled = request == Request::Profile;
        if is_profiled {
            request = words
                .choice(&[
                    ("SEARCH", Request::Search),
                    ("AGGREGATE", Request::Aggregate),
                    ("HYBRID", Request::Hybrid),
                ])
                .map_err(|_| "No `SEARCH` or `AGGREGATE` provided")?;
            words.take("LIMITED");
            words
                .choice(&[("QUERY", ())])
                .map_err(|_| "The QUERY keyword is expected")?;
        }
        let builder = Builder::new(index, settings);
        let mut plan = match request {
            Request::Search | Request::Profile => search::plan(builder, words)?,
            Request::Aggregate => aggregate::plan(builder, words)?,
            Request::Hybrid => hybrid::plan(builder, words)?,
            Request::SpellCheck => spelling::plan(builder, words, catalog)?,
            Request::Info => builder.into_plan(vec![Leg::default()], Output::Info),
            Request::TagValues => tag_values(builder, words)?,
        };
        let narrowing = plan.narrowing().cloned();
        for leg in &mut plan.legs {
            leg.divide_columns(narrowing.as_ref());
        }
        if is_profiled && plan.paging().is_some() {
            return Err("FT.PROFILE does not support cursor".into());
        }
        Ok(Plan {
            request: if is_profiled {
                Request::Profile
            } else {
                request
            },
            ..plan
        })
    }

    /// About the memory of its filters and expressions in bytes.
    pub(crate) fn bytes(&self) -> usize {
        const BYTES_PER_CHARACTER: usize = 32;
        let steps = self
            .legs
            .iter()
            .flat_map(|leg| &leg.steps)
            .chain(&self.tail);
        let expressions = steps.map(|step| match step {
            Step::Apply { formula, .. } | Step::Filter(formula) => {
                formula.text_len * BYTES_PER_CHARACTER
            }
            Step::Sort(_) | Step::Group(_) => 0,
        });
        self.legs
            .iter()
            .map(|leg| leg.filter.bytes)
            .chain(expressions)
            .sum()
    }

    /// The lines of FT.EXPLAIN.
    pub fn explain(&self) -> Vec<String> {
        self.legs
            .iter()
            .flat_map(|leg| leg.filter.explain(&self.index.definition))
            .collect()
    }

    /// A sort directly after KNN that keeps fewer rows. Only these have to be loaded.
    pub(crate) fn narrowing(&self) -> Option<&Step> {
        let ([leg], [step @ Step::Sort(sort), ..]) = (&self.legs[..], &self.tail[..]) else {
            return None;
        };
        let is_narrower = sort.end() < leg.filter.nearest()?.count;
        (is_narrower && leg.ranking.scorer != Scorer::Bm25Norm && self.paging().is_none())
            .then_some(step)
    }

    /// The fields whose scans a query has to await. Other fields can be read from the documents.
    pub(crate) fn searched_fields(&self) -> Vec<usize> {
        let mut fields = Vec::from_iter(
            self.legs
                .iter()
                .flat_map(|leg| leg.filter.fields(&self.index.definition)),
        );
        if let Output::Tags(field) = self.output {
            fields.push(field);
        }
        fields
    }

    pub(crate) fn paging(&self) -> Option<Paging> {
        match self.output {
            Output::Rows(paging) => paging,
            _ => None,
        }
    }

    pub(crate) fn loader<'a>(&'a self, leg: &'a Leg) -> Loader<'a> {
        let definition = &self.index.definition;
        Loader {
            definition,
            filter: &leg.filter,
            shows_all_matches: definition.is_json && self.settings.dialect >= 3,
        }
    }
}

fn tag_values(builder: Builder<'_>, words: &mut Arguments<'_>) -> Result<Plan> {
    let definition = builder.reading.definition;
    let field = definition.field(words.word()?).ok_or("No such field")?;
    let Kind::Tag { .. } = definition.fields[field].kind else {
        return Err("Not a tag field".into());
    };
    let steps = vec![Step::Group(Grouping {
        keys: vec![0],
        reducers: Vec::new(),
    })];
    Ok(builder.into_plan(
        vec![Leg {
            steps,
            ..Leg::default()
        }],
        Output::Tags(field),
    ))
}
