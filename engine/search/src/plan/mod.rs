//! Turns the arguments of a command into a plan, which all its tasks share.

mod aggregate;
mod builder;
mod hybrid;
mod search;

use std::sync::Arc;

use data::resp::args::Args;

use crate::arguments::Arguments;
use crate::error::{Result, error, shown};
use crate::filter::{Filter, Scorer};
use crate::pipeline::{Grouping, Load, Loader, Sort, Step};
use crate::schema::{Catalog, Index, Kind};
use crate::settings::Settings;
use crate::text::Decoration;
use builder::Builder;
pub(crate) use hybrid::Fusion;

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
    /// Names and columns of the values in the reply.
    pub(crate) shown: Vec<(Vec<u8>, usize)>,
    /// The column of [`Load::All`].
    pub(crate) all_fields: Option<usize>,
    pub(crate) output: Output,
    pub(crate) request: Request,
}

/// One search through the index.
#[derive(Default)]
pub(crate) struct Leg {
    pub filter: Filter,
    /// None if no column has the score.
    pub scorer: Option<Scorer>,
    pub needs_statistics: bool,
    pub loads: Vec<Load>,
    /// The steps that tasks run. Only the last one may need all rows.
    pub steps: Vec<Step>,
    /// True if only the rows that these steps keep count as results, as for KNN.
    pub is_cut: bool,
}

pub(crate) enum Output {
    Documents(Listing),
    Rows(Option<Paging>),
    Fused(Fusion),
    Info,
    /// The tags of this field.
    Tags(usize),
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
    /// The step that merges the results of tasks, if there is one.
    pub(crate) fn merge(&self) -> &[Step] {
        self.steps
            .last()
            .filter(|it| it.needs_all_rows())
            .map_or(&[], std::slice::from_ref)
    }

    /// Number of values in the rows that tasks return.
    pub(crate) fn width(&self) -> usize {
        match self.merge() {
            [Step::Group(grouping)] => grouping.keys.len() + grouping.reducers.len(),
            _ => self.loads.len(),
        }
    }

    /// A sort that no step precedes. It can choose documents before they are loaded.
    pub(crate) fn preselection(&self) -> Option<&Sort> {
        match &self.steps[..] {
            [Step::Sort(sort)] => Some(sort),
            _ => None,
        }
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
            Request::TagValues => "Unknown Index name".into(),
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
        let plan = match request {
            Request::Search | Request::Profile => search::plan(builder, words)?,
            Request::Aggregate => aggregate::plan(builder, words)?,
            Request::Hybrid => hybrid::plan(builder, words)?,
            Request::Info => builder.into_plan(vec![Leg::default()], Output::Info),
            Request::TagValues => {
                let field = index
                    .definition
                    .field(words.word()?)
                    .ok_or("No such field")?;
                let Kind::Tag { .. } = index.definition.fields[field].kind else {
                    return Err("Not a tag field".into());
                };
                let steps = vec![Step::Group(Grouping {
                    keys: vec![0],
                    reducers: Vec::new(),
                })];
                builder.into_plan(
                    vec![Leg {
                        steps,
                        ..Leg::default()
                    }],
                    Output::Tags(field),
                )
            }
        };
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

    /// The lines of FT.EXPLAIN.
    pub fn explain(&self) -> Vec<String> {
        self.legs
            .iter()
            .flat_map(|leg| leg.filter.explain(&self.index.definition))
            .collect()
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
