//! What the parsers of all commands share: common options, columns, and the division of the steps
//! between leg and tail.

use std::sync::Arc;

use data::ordered::OrderedMap;

use super::{Leg, Output, Plan, Shown};
use crate::arguments::Arguments;
use crate::error::{Result, error, shown, unsupported};
use crate::expression::MATCHED_TERMS;
use crate::filter::{Filter, Nearest, Parser, Ranking, Reading, Scorer};
use crate::pipeline::{Form, Load, Sort, SortKey, Step};
use crate::schema::{Flag, Index};
use crate::settings::Settings;
use crate::text::Language;

/// Most values in a row, and most steps.
pub(super) const MAX_COLUMNS: usize = 2048;

pub(super) struct Builder<'a> {
    index: &'a Arc<Index>,
    pub settings: Settings,
    tanh_factor: f64,
    /// True with WITHCOUNT.
    needs_count: bool,
    pub reading: Reading<'a>,
    pub loads: Vec<Load>,
    pub steps: Vec<Step>,
    /// The named columns after the last step.
    shown: Vec<Shown>,
    /// The same columns by name.
    named: OrderedMap<Vec<u8>, usize>,
    pub all_fields: Option<usize>,
    /// True after GROUPBY. All columns then have names, and none can be loaded.
    pub is_grouped: bool,
}

impl<'a> Builder<'a> {
    pub(super) fn new(index: &'a Arc<Index>, settings: Settings) -> Self {
        let definition = &index.definition;
        let reading = Reading {
            definition,
            table: &index.table,
            dialect: settings.dialect,
            parameters: Default::default(),
            language: definition.language,
            is_verbatim: false,
            adds_stems: true,
            adds_sounds: true,
            keeps_stop_words: false,
            fields: u128::MAX,
            proximity: None,
            min_prefix: settings.min_prefix,
        };
        Builder {
            index,
            settings,
            reading,
            loads: Vec::new(),
            steps: Vec::new(),
            shown: Vec::new(),
            named: OrderedMap::new(),
            all_fields: None,
            is_grouped: false,
            needs_count: false,
            tanh_factor: Ranking::default().tanh_factor,
        }
    }

    /// Handles an option that all queries have.
    pub(super) fn common_option(&mut self, option: &[u8], words: &mut Arguments<'a>) -> Result {
        let reading = &mut self.reading;
        match option {
            b"DIALECT" => {
                reading.dialect = words
                    .number_in(1..=4)
                    .map_err(|_| "DIALECT requires a non negative integer >=1 and <= 4")?
            }
            b"TIMEOUT" => {
                self.settings.timeout_ms = words
                    .number()
                    .map_err(|_| "TIMEOUT requires a non negative integer")?
            }
            b"VERBATIM" => reading.is_verbatim = true,
            b"NOSTOPWORDS" => reading.keeps_stop_words = true,
            b"SLOP" => {
                reading.proximity.get_or_insert_default().slop = words.number::<i32>()? as u32
            }
            b"INORDER" => reading.proximity.get_or_insert_default().is_ordered = true,
            b"INFIELDS" => {
                reading.fields = words
                    .counted()?
                    .rest()
                    .iter()
                    .map(|it| reading.bit_of(it))
                    .reduce(|one, other| one | other)
                    .unwrap_or(u128::MAX)
            }
            b"LANGUAGE" => {
                reading.language = Language::named(words.word()?).ok_or("No such language")?;
                reading.language.check_support()?;
            }
            b"SCORER" => {
                self.settings.scorer = words.word().and_then(|name| {
                    Scorer::named(name).ok_or_else(|| error!("No such scorer {}", shown(name)))
                })?
            }
            b"PARAMS" => {
                let pairs = Some(words.counted()?.rest())
                    .filter(|it| it.len() % 2 == 0)
                    .ok_or("Parameters must be specified in PARAM VALUE pairs")?;
                if let Some((name, _)) = pairs
                    .pairs()
                    .find(|(name, value)| reading.parameters.insert(name, value).is_some())
                {
                    return Err(error!("Duplicate parameter `{}`", shown(name)));
                }
            }
            b"WITHCOUNT" | b"WITHOUTCOUNT" => self.needs_count = option == b"WITHCOUNT",
            b"FORMAT" => words
                .choice(&[("STRING", ())])
                .map_err(|_| unsupported("A FORMAT other than STRING"))?,
            b"BM25STD_TANH_FACTOR" => self.tanh_factor = words.number_in(1..=10_000_u32)?.into(),
            b"EXPANDER" => {
                reading.adds_sounds = words.rest().is(0, "default");
                reading.adds_stems = words
                    .choice(&[("DEFAULT", true), ("SYNONYM", false), ("SBSTEM", true)])
                    .map_err(|_| unsupported("This EXPANDER"))?
            }
            b"EXPLAINSCORE" | b"PAYLOAD" => return Err(unsupported(&shown(option))),
            _ => return Err(words.unknown()),
        }
        Ok(())
    }

    /// Parses a query, and names the distances that it yields.
    pub(super) fn filter(&mut self, text: &[u8]) -> Result<Filter> {
        let filter = Parser::parse(text, &self.reading)?;
        for (target, name) in filter
            .targets
            .iter()
            .enumerate()
            .filter_map(|(number, target)| Some((number, target.name.as_ref()?)))
        {
            if self.reading.field(name).is_some() {
                return Err(error!(
                    "Property `{}` already exists in schema",
                    shown(name)
                ));
            }
            self.show(name, Load::Distance(target))?;
        }
        Ok(filter)
    }

    /// A column that replies don't show by itself.
    pub(super) fn column(&mut self, load: Load) -> usize {
        self.loads.push(load);
        self.loads.len() - 1
    }

    pub(super) fn named(&self, name: &[u8]) -> Option<usize> {
        self.named.get(name).copied()
    }

    /// Shows a column under a further name.
    pub(super) fn add_name(&mut self, name: &[u8], column: usize) {
        self.named.entry(name.into()).or_insert(column);
        self.shown.push(Shown {
            name: name.into(),
            column,
        });
    }

    pub(super) fn remove_name(&mut self, name: &[u8]) {
        self.named.remove(name);
        self.shown.retain(|shown| shown.name != name);
    }

    /// Removes all names.
    pub(super) fn take_names(&mut self) -> Vec<Shown> {
        self.named.clear();
        std::mem::take(&mut self.shown)
    }

    /// The column with this name. If there is none, it gets the source `load`.
    pub(super) fn show(&mut self, name: &[u8], load: Load) -> Result<usize> {
        if let Some(column) = self.named(name) {
            return Ok(column);
        }
        if self.shown.len() >= MAX_COLUMNS {
            return Err(error!("ERR A row may have {MAX_COLUMNS} values"));
        }
        let column = if self.is_grouped {
            self.shown.len()
        } else {
            self.column(load)
        };
        self.add_name(name, column);
        Ok(column)
    }

    /// The source of a name in LOAD or RETURN.
    pub(super) fn source(&self, name: &[u8], form: Form) -> Load {
        match self.reading.field(name) {
            Some(field) => Load::Field(field, form),
            None if name == b"__key" => Load::Key,
            None => Load::Path(name.into(), form),
        }
    }

    /// The column of a name that a step uses. Fields of the schema need no LOAD.
    pub(super) fn resolve(&mut self, name: &[u8], is_computed: bool) -> Result<usize> {
        if let Some(column) = self.named(name) {
            return Ok(column);
        }
        let (definition, loads_all) = (self.reading.definition, self.all_fields.is_some());
        let load = match self.source(
            name,
            if loads_all {
                Form::Loaded
            } else {
                Form::Sortable
            },
        ) {
            _ if self.is_grouped => None,
            _ if name == MATCHED_TERMS => {
                let known = self
                    .loads
                    .iter()
                    .position(|load| *load == Load::MatchedTerms);
                return Ok(known.unwrap_or_else(|| self.column(Load::MatchedTerms)));
            }
            // As in Redis, `LOAD *` gives expressions the fields of a hash, but of JSON only `$`.
            Load::Field(field, _)
                if loads_all
                    && is_computed
                    && definition.is_json
                    && !definition.fields[field].has(Flag::Sortable) =>
            {
                Some(Load::Nothing)
            }
            Load::Field(field, _)
                if definition.is_json && definition.fields[field].has(Flag::Sortable) =>
            {
                Some(Load::Field(field, Form::Sortable))
            }
            Load::Path(..) if !loads_all => None,
            load => Some(load),
        };
        let place = if is_computed { "pipeline" } else { "schema" };
        self.show(
            name,
            load.ok_or_else(|| error!("Property `{}` not loaded nor in {place}", shown(name)))?,
        )
    }

    /// A leg with the present columns. `shows_scores` is false if only their order matters.
    pub(super) fn leg(
        &self,
        mut filter: Filter,
        loads: Vec<Load>,
        steps: Vec<Step>,
        shows_scores: bool,
    ) -> Leg {
        if loads.contains(&Load::MatchedTerms) {
            filter.list_wanted();
        }
        let scorer = loads.contains(&Load::Score).then_some(self.settings.scorer);
        let needs_counts = |it: Scorer| {
            shows_scores
                || !it.is_okapi()
                || filter.root.has_words()
                || self.reading.definition.score_field.is_some()
        };
        Leg {
            needs_statistics: !filter.patterns.is_empty() || scorer.is_some_and(needs_counts),
            filter,
            ranking: scorer.map_or_else(Ranking::default, |scorer| Ranking {
                scorer,
                tanh_factor: self.tanh_factor,
            }),
            loads,
            is_early: Vec::new(),
            may_skip_newer: !self.needs_count
                && matches!(&steps[..], [_, .., Step::Sort(sort)] if sort.keys.is_empty()),
            steps,
            is_cut: false,
        }
    }

    /// Ends a plan with one leg.
    pub(super) fn finish(mut self, filter: Filter, output: Output) -> Plan {
        let shows_scores =
            !matches!(&output, Output::Documents(listing) if listing.score.is_none());
        let nearest = filter.nearest();
        let steps = match nearest {
            Some(Nearest { target, count }) => vec![Step::Sort(Sort::top(
                Some(SortKey::ascending(self.column(Load::Distance(target)))),
                count,
            ))],
            // These scores are known only when all rows are.
            None if self.settings.scorer == Scorer::Bm25Norm
                && !matches!(self.steps[..], [Step::Sort(_), ..]) =>
            {
                vec![Step::Sort(Sort::top(None, usize::MAX))]
            }
            None => {
                let end = self
                    .steps
                    .iter()
                    .position(Step::needs_all_rows)
                    .map_or(self.steps.len(), |it| it + 1);
                self.steps.drain(..end).collect()
            }
        };
        let loads = std::mem::take(&mut self.loads);
        let leg = Leg {
            is_cut: nearest.is_some() || matches!(steps.last(), Some(Step::Group(_))),
            ..self.leg(filter, loads, steps, shows_scores)
        };
        self.into_plan(vec![leg], output)
    }

    pub(super) fn into_plan(self, legs: Vec<Leg>, output: Output) -> Plan {
        let settings = Settings {
            dialect: self.reading.dialect,
            ..self.settings
        };
        Plan {
            index: self.index.clone(),
            settings,
            legs,
            tail: self.steps,
            shown: self.shown,
            all_fields: self.all_fields,
            output,
            request: super::Request::Search,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub offset: usize,
    pub count: usize,
}

impl Limit {
    pub(super) const DEFAULT: Limit = Limit {
        offset: 0,
        count: 10,
    };
}

/// Parses the arguments of LIMIT.
pub(super) fn limit(words: &mut Arguments<'_>, max: usize) -> Result<Limit> {
    let mut number = || {
        words
            .number::<usize>()
            .map_err(|_| "LIMIT needs two numeric arguments")
    };
    match (number()?, number()?) {
        (_, count) if count > max => Err(error!("LIMIT exceeds maximum of {max}")),
        (offset, _) if offset > max => Err(error!("OFFSET exceeds maximum of {max}")),
        (1.., 0) => Err("The `offset` of the LIMIT must be 0 when `num` is 0".into()),
        (offset, count) => Ok(Limit { offset, count }),
    }
}

/// A name without its `@`.
pub(super) fn property(word: &[u8]) -> &[u8] {
    word.strip_prefix(b"@").unwrap_or(word)
}

/// Takes ASC or DESC, if one follows. Returns true for DESC.
pub(super) fn is_descending(words: &mut Arguments<'_>) -> bool {
    !words.take("ASC") && words.take("DESC")
}
