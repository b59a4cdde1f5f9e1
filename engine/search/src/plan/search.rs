//! The arguments of FT.SEARCH.

use super::builder::{Builder, Limit, is_descending, limit, property};
use super::{Listing, Output, Plan};
use crate::arguments::Arguments;
use crate::error::{Result, error, shown};
use crate::filter::{Clause, circle, interval};
use crate::pipeline::{Form, Load, Sort, SortKey, Step};
use crate::schema::{Flag, Hint, Kind};
use crate::settings::MAX_CLAUSES;
use data::ordered::ColdSort;

/// The options that only FT.SEARCH has.
#[derive(Default)]
struct Options<'a> {
    listing: Listing,
    limit: Option<Limit>,
    sorted_by: Option<&'a [u8]>,
    is_descending: bool,
    /// The arguments of each RETURN.
    returned: Vec<Arguments<'a>>,
    /// Those of INKEYS, FILTER and GEOFILTER.
    clauses: Vec<Clause>,
    shows_scores: bool,
    shows_payloads: bool,
    shows_sort_keys: bool,
}

impl<'a> Options<'a> {
    fn parse(builder: &mut Builder<'a>, words: &mut Arguments<'a>) -> Result<Self> {
        let definition = builder.reading.definition;
        let field = |name: &[u8], kind| {
            let found = definition
                .field(name)
                .filter(|field| definition.fields[*field].kind == kind);
            found.ok_or_else(|| error!("Unknown Field '{}'", shown(name)))
        };
        let mut options = Options::default();
        while let Some(option) = words.option() {
            match &option[..] {
                _ if options.clauses.len() > MAX_CLAUSES => {
                    return Err(error!("ERR A query may have {MAX_CLAUSES} terms"));
                }
                b"LIMIT" => {
                    options.limit = Some(limit(words, builder.settings.max_search_results)?)
                }
                b"SORTBY" => {
                    options.sorted_by = Some(property(words.word()?));
                    options.is_descending = is_descending(words);
                }
                b"RETURN" => options.returned.push(words.counted()?),
                b"NOCONTENT" => options.listing.lacks_content = true,
                b"WITHSCORES" => options.shows_scores = true,
                b"WITHPAYLOADS" => options.shows_payloads = true,
                b"WITHSORTKEYS" => options.shows_sort_keys = true,
                b"INKEYS" => {
                    let keys = words.counted()?.rest();
                    options.clauses.push(Clause::Keys(keys.iter().collect()));
                }
                b"FILTER" => options.clauses.push(Clause::Range(
                    field(words.word()?, Kind::Numeric)?,
                    interval(words.word()?, words.word()?).ok_or("Bad filter range")?,
                )),
                b"GEOFILTER" => options.clauses.push(Clause::Geo(
                    field(words.word()?, Kind::Geo)?,
                    circle([words.word()?, words.word()?, words.word()?, words.word()?])?,
                )),
                b"HIGHLIGHT" => options.listing.decoration.parse_highlight(words)?,
                b"SUMMARIZE" => options.listing.decoration.parse_summary(words)?,
                option => builder.common_option(option, words)?,
            }
        }
        if !options.listing.decoration.is_empty() {
            if definition.is_json && options.returned.is_empty() {
                return Err("HIGHLIGHT and SUMMARIZE need RETURN with JSON indexes".into());
            }
            if definition.hints.contains(&Hint::NoOffsets)
                || definition.hints.contains(&Hint::NoHighlights)
            {
                return Err("Cannot use highlight/summarize because NOOFFSETS or NOHL was specified at index level".into());
            }
        }
        Ok(options)
    }
}

pub(super) fn plan<'a>(mut builder: Builder<'a>, words: &mut Arguments<'a>) -> Result<Plan> {
    let text = words.word()?;
    let options = Options::parse(&mut builder, words)?;
    let mut listing = options.listing;
    let mut clauses = options.clauses;
    let mut filter = builder.filter(text)?;
    if !clauses.is_empty() {
        match filter.root {
            // Some scorers look at the distances between the words of the outermost clause.
            Clause::And(words, None) => clauses.extend(words),
            root => clauses.push(root),
        }
        filter.root = Clause::And(clauses, None);
    }
    if !listing.decoration.is_empty() {
        filter.list_wanted();
    }
    listing.score = options.shows_scores.then(|| builder.column(Load::Score));
    if options.shows_payloads {
        let path = builder.reading.definition.payload_path();
        listing.payload = Some(builder.column(path.map_or(Load::Nothing, |path| {
            Load::Path(path.into(), Form::Returned)
        })));
    }
    let Limit { offset, count } = options.limit.unwrap_or(Limit::DEFAULT);
    let sorted_by = options
        .sorted_by
        .map(|name| builder.resolve(name, false))
        .transpose()?;
    let key = match sorted_by {
        Some(column) => Some(SortKey {
            column,
            is_descending: options.is_descending,
        }),
        None if count > 0 => Some(SortKey::descending(
            listing.score.unwrap_or_else(|| builder.column(Load::Score)),
        )),
        None => None,
    };
    if options.shows_sort_keys {
        listing.sort_key = Some(sorted_by.unwrap_or_else(|| builder.column(Load::Nothing)));
    }
    listing.lacks_content |= options.returned.iter().any(|names| names.peek().is_none());
    if !listing.lacks_content {
        choose_content(&mut builder, options.returned)?;
    }
    builder.steps.push(Step::Sort(Sort {
        offset,
        puts_newest_first: options.is_descending,
        ..Sort::top(key, count)
    }));
    Ok(builder.finish(filter, Output::Documents(listing)))
}

/// As in Redis, distances and the sort key come before the other fields.
fn choose_content(builder: &mut Builder<'_>, returned: Vec<Arguments<'_>>) -> Result {
    let (early, mut wanted) = (builder.take_names(), Vec::new());
    let loads_all = returned.is_empty();
    if loads_all {
        wanted.extend(early.iter().map(|shown| (&shown.name[..], &shown.name[..])));
        builder.all_fields = Some(builder.column(Load::All));
    }
    for mut words in returned {
        while words.peek().is_some() {
            let source = words.word()?;
            wanted.push((source, words.alias()?.unwrap_or(source)));
        }
    }
    wanted.cold_sort_by_key(|(_, name)| {
        early
            .iter()
            .position(|shown| shown.name == *name)
            .unwrap_or(usize::MAX)
    });
    for (source, name) in wanted {
        let definition = builder.reading.definition;
        let shows_sorted_tag = |number: usize| {
            let field = &definition.fields[number];
            definition.is_json
                && builder.reading.dialect < 3
                && field.has(Flag::Sortable)
                && matches!(field.kind, Kind::Tag { .. })
        };
        let load = match early
            .iter()
            .find(|shown| shown.name == source)
            .map(|shown| &builder.loads[shown.column])
        {
            Some(Load::Distance(target)) => Load::Distance(*target),
            Some(load @ Load::Field(field, _)) if loads_all && shows_sorted_tag(*field) => {
                load.clone()
            }
            Some(Load::Field(field, _)) if loads_all => {
                Load::Path(definition.fields[*field].path.clone(), Form::Returned)
            }
            _ => builder.source(source, Form::Returned),
        };
        builder.show(name, load)?;
    }
    Ok(())
}
