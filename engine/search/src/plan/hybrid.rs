//! FT.HYBRID: a search for text and one for vectors, whose rankings are fused.

use super::aggregate::Steps;
use super::builder::{Builder, property};
use super::{Leg, Output, Plan};
use crate::arguments::{Arguments, parsed};
use crate::error::{Result, unsupported};
use crate::expression::Value;
use crate::filter::{Clause, Filter, Parser, Reach};
use crate::pipeline::{Load, Row, Sort, SortKey, Step};
use crate::schema::{Kind, Metric};

/// The column of the fused score. Those of the two legs precede it.
const FUSED: usize = 2;

#[derive(Clone, Copy)]
enum Method {
    /// Reciprocal rank fusion with its constant.
    Ranks(f64),
    /// The weights of the two scores.
    Linear([f64; 2]),
}

pub(crate) struct Fusion {
    method: Method,
    is_euclidean: bool,
}

impl Fusion {
    /// Scores the row at `rank` of a leg. `earlier` is the same document in the other leg.
    pub(crate) fn add(&self, leg: usize, rank: u64, row: &mut Row, earlier: Option<Row>) {
        let score = match row.values[leg].number().unwrap_or(0.0) {
            score if leg == 0 => score,
            distance if self.is_euclidean => 1.0 / (1.0 + distance),
            distance => 1.0 - distance / 2.0,
        };
        if let Some(earlier) = earlier {
            *row = earlier;
        }
        let share = match self.method {
            Method::Ranks(constant) => 1.0 / (constant + rank as f64),
            Method::Linear(weights) => weights[leg] * score,
        };
        row.values[leg] = Value::Number(score);
        row.values[FUSED] = Value::Number(row.values[FUSED].number().unwrap_or(0.0) + share);
    }
}

/// The part from VSIM on.
struct Similarity<'a> {
    field: &'a [u8],
    vector: &'a [u8],
    reach: Reach,
    filter: &'a [u8],
    /// Names and values.
    options: Vec<[&'a [u8]; 2]>,
}

fn score_name<'a>(words: &mut Arguments<'a>, name: &mut Option<&'a [u8]>) -> Result<bool> {
    let is_there = words.take("YIELD_SCORE_AS");
    if is_there {
        *name = Some(words.word()?);
    }
    Ok(is_there)
}

impl<'a> Similarity<'a> {
    fn parse(words: &mut Arguments<'a>, name: &mut Option<&'a [u8]>) -> Result<Self> {
        let mut this = Similarity {
            field: property(words.word()?),
            vector: words.word()?,
            reach: Reach::Nearest(10),
            filter: b"*",
            options: Vec::new(),
        };
        let mut has_filter = false;
        loop {
            let mut options = if words.take("KNN") || words.take("RANGE") {
                words.counted()?
            } else if !has_filter && words.take("FILTER") {
                has_filter = true;
                if words.peek().and_then(parsed::<usize>).is_none() {
                    this.filter = words.word()?;
                    continue;
                }
                let mut options = words.counted()?;
                this.filter = options.word()?;
                options
            } else if score_name(words, name)? {
                continue;
            } else {
                return Ok(this);
            };
            while options.peek().is_some() {
                if options.take("K") {
                    this.reach = Reach::Nearest(options.number_in(1..)?);
                } else if options.take("RADIUS") {
                    this.reach = Reach::Within(options.number_in(0.0..)?);
                } else if !score_name(&mut options, name)? {
                    this.options.push([options.word()?, options.word()?]);
                }
            }
        }
    }

    fn filter(&self, builder: &Builder<'_>) -> Result<Filter> {
        let vector = self
            .vector
            .strip_prefix(b"$")
            .and_then(|name| builder.reading.parameter(name).ok())
            .unwrap_or(self.vector);
        let (mut target, mut filter) = (
            builder.reading.target(self.field, vector, self.reach)?,
            without_vectors(self.filter, builder)?,
        );
        self.options
            .iter()
            .try_for_each(|[name, value]| target.set_option(name, value))?;
        filter.targets.push(target);
        if let Reach::Within(_) = self.reach {
            filter.root = Clause::And(vec![filter.root, Clause::Within(0)], None);
        }
        Ok(filter)
    }
}

fn without_vectors(text: &[u8], builder: &Builder<'_>) -> Result<Filter> {
    Some(Parser::parse(text, &builder.reading)?)
        .filter(|it| it.targets.is_empty())
        .ok_or_else(|| "Vector expressions are not allowed in FT.HYBRID SEARCH or FILTER".into())
}

struct Combination {
    method: Method,
    /// Number of rows of each leg.
    window: usize,
}

/// Parses COMBINE.
fn combination<'a>(words: &mut Arguments<'a>, name: &mut Option<&'a [u8]>) -> Result<Combination> {
    let (mut method, mut window) = (Method::Ranks(60.0), 20);
    if words.take("COMBINE") {
        method = words.choice(&[("RRF", method), ("LINEAR", Method::Linear([0.3, 0.7]))])?;
        let mut options = words
            .peek()
            .and_then(parsed::<usize>)
            .map(|_| words.counted())
            .transpose()?;
        while let Some(options) = &mut options
            && let Some(option) = options.option()
        {
            match (&option[..], &mut method) {
                (b"WINDOW", _) => window = options.number_in(1..)?,
                (b"YIELD_SCORE_AS", _) => *name = Some(options.word()?),
                (b"CONSTANT", Method::Ranks(number))
                | (b"ALPHA", Method::Linear([number, _]))
                | (b"BETA", Method::Linear([_, number])) => *number = options.number()?,
                _ => return Err(options.unknown()),
            }
        }
        score_name(words, name)?;
    }
    Ok(Combination { method, window })
}

pub(super) fn plan<'a>(mut builder: Builder<'a>, words: &mut Arguments<'a>) -> Result<Plan> {
    if words.peek().and_then(parsed::<i64>).is_some() && words.number::<i64>()? != 2 {
        return Err("ERR FT.HYBRID takes two subqueries: SEARCH and VSIM".into());
    }
    words.choice(&[("SEARCH", ())])?;
    let (text, mut names, mut steps) = (words.word()?, [None; 3], Steps::default());
    builder.reading.dialect = builder.reading.dialect.max(2);
    while !words.take("VSIM") {
        if !score_name(words, &mut names[0])? {
            builder.common_option(&words.option().ok_or("VSIM argument is required")?, words)?;
        }
    }
    let similarity = Similarity::parse(words, &mut names[1])?;
    let Combination { method, window } = combination(words, &mut names[FUSED])?;
    while let Some(option) = words.option() {
        match &option[..] {
            b"NOSORT" => {}
            b"WITHCURSOR" => return Err(unsupported("WITHCURSOR in FT.HYBRID")),
            option => steps.option(option, words, &mut builder)?,
        }
    }
    builder.loads = vec![Load::Nothing; names.len()];
    builder.show(b"__key", Load::Key)?;
    builder.add_name(b"__score", FUSED);
    for (column, name) in names.iter().enumerate() {
        if let Some(name) = name {
            builder.add_name(name, column);
        }
    }
    let wanted = steps
        .loaded()
        .unwrap_or_else(|| vec![b"__key", names[FUSED].unwrap_or(b"__score")]);
    steps.limit_by_default();
    steps.build(&mut builder, Some(SortKey::descending(FUSED)))?;
    for name in [&b"__key"[..], b"__score"] {
        if !builder.is_grouped && !wanted.contains(&name) {
            builder.remove_name(name);
        }
    }

    let (words, vectors) = (
        without_vectors(text, &builder)?,
        similarity.filter(&builder)?,
    );
    let is_euclidean = matches!(builder.reading.definition.fields[vectors.targets[0].field].kind, Kind::Vector(shape) if shape.metric == Metric::Euclidean);
    let legs = [(words, Load::Score), (vectors, Load::Distance(0))]
        .into_iter()
        .enumerate()
        .map(|(column, (filter, load))| {
            let (mut loads, count) = (
                builder.loads.clone(),
                filter
                    .nearest()
                    .map_or(window, |nearest| nearest.count.min(window)),
            );
            loads[column] = load;
            Leg {
                is_cut: true,
                ..builder.leg(
                    filter,
                    loads,
                    vec![Step::Sort(Sort::top(
                        Some(SortKey {
                            column,
                            is_descending: column == 0,
                        }),
                        count,
                    ))],
                    true,
                )
            }
        });
    let legs = legs.collect();
    Ok(builder.into_plan(
        legs,
        Output::Fused(Fusion {
            method,
            is_euclidean,
        }),
    ))
}
