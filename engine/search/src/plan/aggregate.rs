//! The arguments of FT.AGGREGATE. Steps may use the distances of the query, which depends on options
//! that come later. So they are first only divided, and get their columns afterwards.

use data::ordered::{OrderedMap, OrderedSet};

use super::builder::{Builder, Limit, MAX_COLUMNS, is_descending, limit, property};
use super::{Output, Paging, Plan};
use crate::arguments::Arguments;
use crate::error::{Result, error, shown};
use crate::expression::{Expression, Syntax};
use crate::pipeline::{Form, Formula, Grouping, Load, Reducer, Reduction, Sort, SortKey, Step};
use crate::schema::{Field, Kind};

/// Each GROUPBY can nest lists once more.
const MAX_GROUPINGS: usize = 32;

/// A step as the command has it.
enum Written<'a> {
    /// None for all fields.
    Load(Option<Arguments<'a>>),
    Apply {
        text: &'a [u8],
        name: &'a [u8],
    },
    Filter(&'a [u8]),
    Arrange(Arrangement<'a>),
    Group(Arguments<'a>, Vec<WrittenReducer<'a>>),
}

/// As in Redis, SORTBY and LIMIT are one step unless GROUPBY is between them.
#[derive(Default)]
struct Arrangement<'a> {
    keys: Option<Arguments<'a>>,
    page: Option<Limit>,
}

struct WrittenReducer<'a> {
    function: &'a [u8],
    arguments: Arguments<'a>,
    name: Option<&'a [u8]>,
}

#[derive(Default)]
pub(super) struct Steps<'a> {
    written: Vec<Written<'a>>,
}

pub(super) fn plan<'a>(mut builder: Builder<'a>, words: &mut Arguments<'a>) -> Result<Plan> {
    let (text, mut steps, mut paging) = (words.word()?, Steps::default(), None::<Paging>);
    while let Some(option) = words.option() {
        match (&option[..], &mut paging) {
            (b"ADDSCORES", _) => _ = builder.show(b"__score", Load::Score)?,
            (b"WITHCURSOR", _) => {
                paging = Some(Paging {
                    count: 1000,
                    idle_ms: builder.settings.cursor_idle_ms,
                })
            }
            (b"COUNT", Some(paging)) => paging.count = words.number_in(1..)?,
            (b"MAXIDLE", Some(paging)) => {
                paging.idle_ms = paging.idle_ms.min(words.number_in(1.0..)? as u64)
            }
            (option, _) => steps.option(option, words, &mut builder)?,
        }
    }
    let filter = builder.filter(text)?;
    let by_distance = filter
        .nearest()
        .map(|nearest| SortKey::ascending(builder.column(Load::Distance(nearest.target))));
    steps.build(&mut builder, by_distance)?;
    // Without any order the rows would come by their ids, and node by node. Only a cursor gains from that.
    if paging.is_none() && by_distance.is_none() && !builder.steps.iter().any(Step::needs_all_rows)
    {
        builder.steps.push(Step::Sort(Sort::top(None, usize::MAX)));
    }
    Ok(builder.finish(filter, Output::Rows(paging)))
}

impl<'a> Steps<'a> {
    /// Handles a step or a common option.
    pub(super) fn option(
        &mut self,
        option: &[u8],
        words: &mut Arguments<'a>,
        builder: &mut Builder<'a>,
    ) -> Result {
        match option {
            _ if self.written.len() == MAX_COLUMNS => {
                return Err(error!("ERR A query may have {MAX_COLUMNS} steps"));
            }
            b"LOAD" => self.written.push(Written::Load(
                (!words.take("*")).then(|| words.counted()).transpose()?,
            )),
            b"FILTER" => self.written.push(Written::Filter(words.word()?)),
            b"APPLY" => {
                let text = words.word()?;
                self.written.push(Written::Apply {
                    text,
                    name: words.alias()?.unwrap_or(text),
                });
            }
            b"LIMIT" => {
                self.arrangement().page =
                    Some(limit(words, builder.settings.max_aggregate_results)?)
            }
            b"SORTBY" => {
                if self.arrangement().keys.is_some() {
                    self.written.push(Written::Arrange(Arrangement::default()));
                }
                self.arrangement().keys = Some(words.counted()?);
                if words.take("MAX")
                    && let count @ 1.. = words.number()?
                {
                    self.arrangement().page.get_or_insert(Limit::DEFAULT).count = count;
                }
            }
            b"GROUPBY" => {
                let (keys, mut reducers) = (words.counted()?, Vec::new());
                while words.take("REDUCE") {
                    reducers.push(WrittenReducer {
                        function: words.word()?,
                        arguments: words.counted()?,
                        name: words.alias()?,
                    });
                }
                self.written.push(Written::Group(keys, reducers));
            }
            _ => builder.common_option(option, words)?,
        }
        Ok(())
    }

    /// The arrangement since the last GROUPBY. It is added if necessary.
    fn arrangement(&mut self) -> &mut Arrangement<'a> {
        let last = self
            .written
            .iter()
            .rfind(|it| matches!(it, Written::Arrange(_) | Written::Group(..)));
        if !matches!(last, Some(Written::Arrange(_))) {
            self.written.push(Written::Arrange(Arrangement::default()));
        }
        let found = self.written.iter_mut().rev().find_map(|it| match it {
            Written::Arrange(arrangement) => Some(arrangement),
            _ => None,
        });
        found.expect("there is one now")
    }

    /// Lets the steps end with the usual limit, unless they have another.
    pub(super) fn limit_by_default(&mut self) {
        self.arrangement();
    }

    /// The names that LOAD gives, if there is one.
    pub(super) fn loaded(&self) -> Option<Vec<&'a [u8]>> {
        let mut all = None::<Vec<_>>;
        for step in &self.written {
            let Written::Load(words) = step else { continue };
            let names = all.get_or_insert_default();
            for words in words.iter().map(Arguments::rest) {
                names.extend(
                    (0..words.len())
                        .filter(|at| !words.is(at + 1, "as"))
                        .map(|at| property(words.at(at))),
                );
            }
        }
        all
    }

    /// `order` is that of the rows before the first step.
    pub(super) fn build(self, builder: &mut Builder<'_>, mut order: Option<SortKey>) -> Result {
        let mut computed = OrderedSet::new();
        for step in self.written {
            match step {
                Written::Load(_) if builder.is_grouped => {
                    return Err("LOAD cannot be applied after projectors or reducers".into());
                }
                Written::Load(None) if builder.all_fields.is_some() => {}
                Written::Load(None) => load_all(builder, &computed),
                Written::Load(Some(names)) => load(builder, names, &computed)?,
                Written::Apply { text, name } => {
                    let formula = formula(builder, text)?;
                    let column = builder.show(name, Load::Nothing)?;
                    computed.insert(column);
                    builder.steps.push(Step::Apply { formula, column });
                }
                Written::Filter(text) => {
                    let formula = formula(builder, text)?;
                    builder.steps.push(Step::Filter(formula));
                }
                Written::Arrange(arrangement) => arrange(builder, arrangement, order)?,
                Written::Group(keys, reducers) => {
                    group(builder, keys, reducers)?;
                    order = None;
                }
            }
        }
        hide_rounded_numbers(builder, &computed);
        Ok(())
    }
}

fn formula(builder: &mut Builder<'_>, text: &[u8]) -> Result<Formula> {
    let mut columns = OrderedMap::<Vec<u8>, usize>::new();
    let mut resolve = |name: &[u8]| match columns.get(name) {
        Some(column) => Ok(*column),
        None => builder
            .resolve(name, true)
            .inspect(|column| _ = columns.insert(name.into(), *column)),
    };
    let expression = Expression::parse(text, Syntax::Search, &mut resolve)?;
    Ok(Formula {
        expression,
        text_len: text.len(),
        columns: columns.into_values().collect(),
    })
}

/// If an earlier step has used a field without LOAD, later steps and the reply see it as it was written. A column that APPLY has
/// `computed` keeps its name.
fn forget_sortable(builder: &mut Builder<'_>, name: &[u8], computed: &OrderedSet<usize>) {
    if let Some(column) = builder.named(name)
        && matches!(builder.loads[column], Load::Field(_, Form::Sortable))
        && !computed.contains(&column)
    {
        builder.remove_name(name);
    }
}

/// The fields of the schema that `LOAD *` returns, with their numbers. It has no value for an alias, or for a field of JSON.
fn fields_of_load_all<'a>(
    builder: &Builder<'a>,
) -> impl Iterator<Item = (usize, &'a Field)> + use<'a> {
    let definition = builder.reading.definition;
    let loads_hash = builder.all_fields.is_some() && !definition.is_json;
    let fields = definition.fields.iter().enumerate();
    fields.filter(move |(_, field)| loads_hash && field.name == field.path)
}

fn load_all(builder: &mut Builder<'_>, computed: &OrderedSet<usize>) {
    builder.all_fields = Some(builder.column(Load::All));
    for (_, field) in fields_of_load_all(builder) {
        if field.sorts_folded() {
            forget_sortable(builder, &field.name, computed);
        }
    }
}

/// The reply has twelve digits for the column of a number, which would take the place of the full text from `LOAD *`.
fn hide_rounded_numbers(builder: &mut Builder<'_>, computed: &OrderedSet<usize>) {
    for (number, field) in fields_of_load_all(builder) {
        if field.kind == Kind::Numeric
            && let Some(column) = builder.named(&field.name)
            && matches!(builder.loads[column], Load::Field(loaded, _) if loaded == number)
            && !computed.contains(&column)
        {
            builder.remove_name(&field.name);
        }
    }
}

fn load(
    builder: &mut Builder<'_>,
    mut names: Arguments<'_>,
    computed: &OrderedSet<usize>,
) -> Result {
    while names.peek().is_some() {
        let source = property(names.word()?);
        let (name, load) = (
            names.alias()?.unwrap_or(source),
            builder.source(source, Form::Loaded),
        );
        match builder.named(source) {
            _ if name == source => forget_sortable(builder, name, computed),
            // It names a distance, a score or a computed value, which no document has.
            Some(column)
                if matches!(load, Load::Path(..))
                    && !matches!(builder.loads[column], Load::Path(..) | Load::Field(..))
                    && builder.named(name).is_none() =>
            {
                builder.add_name(name, column)
            }
            _ => {}
        }
        builder.show(name, load)?;
    }
    Ok(())
}

fn arrange(
    builder: &mut Builder<'_>,
    Arrangement { keys, page }: Arrangement<'_>,
    order: Option<SortKey>,
) -> Result {
    let Limit { offset, count } = page.unwrap_or(Limit::DEFAULT);
    let mut sort = Sort {
        offset,
        ..Sort::top(order.filter(|_| keys.is_none()), count)
    };
    if let Some(mut keys) = keys {
        if keys.rest().len() > 64 {
            return Err("ERR SORTBY takes at most 64 arguments".into());
        }
        while keys.peek().is_some() {
            let column = builder.resolve(property(keys.word()?), false)?;
            sort.puts_newest_first = is_descending(&mut keys);
            sort.keys.push(SortKey {
                column,
                is_descending: sort.puts_newest_first,
            });
        }
    }
    // What the sort does not need is only computed for the rows that it keeps.
    let may_follow = |step: &Step| match step {
        Step::Apply { column, .. } => sort.keys.iter().all(|key| key.column != *column),
        _ => false,
    };
    let place = builder
        .steps
        .iter()
        .rposition(|it| !may_follow(it))
        .map_or(0, |it| it + 1);
    builder.steps.insert(place, Step::Sort(sort));
    Ok(())
}

fn group(
    builder: &mut Builder<'_>,
    keys: Arguments<'_>,
    reducers: Vec<WrittenReducer<'_>>,
) -> Result {
    if builder
        .steps
        .iter()
        .filter(|it| matches!(it, Step::Group(_)))
        .count()
        == MAX_GROUPINGS
    {
        return Err(error!("ERR A query may group {MAX_GROUPINGS} times"));
    }
    let mut names = Vec::from_iter(keys.rest().iter().map(|it| property(it).to_vec()));
    let keys = names.iter().map(|name| {
        builder
            .resolve(name, false)
            .map_err(|_| error!("No such property `{}`", shown(name)))
    });
    let mut grouping = Grouping {
        keys: keys.collect::<Result<_>>()?,
        reducers: Vec::new(),
    };
    for WrittenReducer {
        function,
        arguments,
        name,
    } in reducers
    {
        let listed = Vec::from_iter(arguments.rest().iter().map(property)).join(&b',');
        names.push(name.map_or_else(
            || {
                [b"__generated_alias", function, &listed]
                    .concat()
                    .to_ascii_lowercase()
            },
            Vec::from,
        ));
        grouping
            .reducers
            .push(reducer(builder, function, arguments)?);
    }
    builder.take_names();
    builder.all_fields = None;
    builder.is_grouped = true;
    for (column, name) in names.iter().enumerate() {
        if builder.show(name, Load::Nothing)? != column {
            return Err(error!(
                "Property `{}` specified more than once",
                shown(name)
            ));
        }
    }
    builder.steps.push(Step::Group(grouping));
    Ok(())
}

fn reducer(
    builder: &mut Builder<'_>,
    function: &[u8],
    mut words: Arguments<'_>,
) -> Result<Reducer> {
    let function = function.to_ascii_uppercase();
    let name = (function != b"COUNT").then(|| words.word());
    let reduction = match &function[..] {
        b"COUNT" => Reduction::Count,
        b"SUM" => Reduction::Sum,
        b"MIN" => Reduction::Min,
        b"MAX" => Reduction::Max,
        b"AVG" => Reduction::Average,
        b"STDDEV" => Reduction::Deviation,
        b"COUNT_DISTINCT" | b"COUNT_DISTINCTISH" => Reduction::CountDistinct,
        b"TOLIST" => Reduction::List,
        b"QUANTILE" => {
            let share = words.number_in(0.0..=1.0)?;
            // The resolution of Redis's estimate has no effect here.
            if words.peek().is_some() {
                words.number_in(1..=1000_u32)?;
            }
            Reduction::Quantile(share)
        }
        b"RANDOM_SAMPLE" => Reduction::Sample(words.number()?),
        b"FIRST_VALUE" if words.take("BY") => Reduction::First(Some(SortKey {
            column: builder.resolve(property(words.word()?), false)?,
            is_descending: is_descending(&mut words),
        })),
        b"FIRST_VALUE" => Reduction::First(None),
        _ => return Err(error!("No such reducer: {}", shown(&function))),
    };
    words.end()?;
    Ok(Reducer {
        column: name
            .map(|name| builder.resolve(property(name?), false))
            .transpose()?,
        reduction,
    })
}
