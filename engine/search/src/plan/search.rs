//! The arguments of FT.SEARCH.

use super::builder::{Builder, is_descending, limit, property};
use super::{Listing, Output, Plan};
use crate::arguments::Arguments;
use crate::error::{Result, error, shown};
use crate::filter::{Clause, bound, circle};
use crate::pipeline::{Form, Load, Sort, Step};
use crate::schema::Kind;
use data::ordered::ColdSort;

pub(super) fn plan<'a>(mut builder: Builder<'a>, words: &mut Arguments<'a>) -> Result<Plan> {
    let (text, definition) = (words.word()?, builder.reading.definition);
    let (mut listing, mut sort, mut clauses) =
        (Listing::default(), Sort::top(None, 10), Vec::new());
    let (mut returned, mut sorted_by, mut shows_scores, mut shows_payloads, mut shows_sort_keys) =
        (Vec::new(), None, false, false, false);
    let field = |name: &[u8], kind| {
        definition
            .field(name)
            .filter(|it| definition.fields[*it].kind == kind)
            .ok_or_else(|| error!("Unknown Field '{}'", shown(name)))
    };
    while let Some(option) = words.option() {
        match &option[..] {
            b"LIMIT" => {
                (sort.offset, sort.count) = limit(words, builder.settings.max_search_results)?
            }
            b"SORTBY" => sorted_by = Some((property(words.word()?), is_descending(words))),
            b"RETURN" => returned.push(words.counted()?),
            b"NOCONTENT" => listing.lacks_content = true,
            b"WITHSCORES" => shows_scores = true,
            b"WITHPAYLOADS" => shows_payloads = true,
            b"WITHSORTKEYS" => shows_sort_keys = true,
            b"INKEYS" => clauses.extend(
                Some(words.list()?)
                    .filter(|it| !it.is_empty())
                    .map(Clause::Keys),
            ),
            b"FILTER" => clauses.push(Clause::Range(
                field(words.word()?, Kind::Numeric)?,
                bound(words.word()?, 1)
                    .zip(bound(words.word()?, -1))
                    .ok_or("Bad filter range")?,
            )),
            b"GEOFILTER" => clauses.push(Clause::Geo(
                field(words.word()?, Kind::Geo)?,
                circle([words.word()?, words.word()?, words.word()?, words.word()?])?,
            )),
            b"HIGHLIGHT" => listing.decoration.parse_highlight(words)?,
            b"SUMMARIZE" => listing.decoration.parse_summary(words)?,
            option => builder.common_option(option, words)?,
        }
    }
    if definition.is_json && !listing.decoration.is_empty() && returned.is_empty() {
        return Err("HIGHLIGHT and SUMMARIZE need RETURN with JSON indexes".into());
    }
    let mut filter = builder.filter(text)?;
    if !clauses.is_empty() {
        match filter.root {
            // Some scorers look at the distances between the words of the outermost clause.
            Clause::And(words, None) => clauses.extend(words),
            root => clauses.push(root),
        }
        filter.root = Clause::And(clauses, None);
    }
    listing.score = shows_scores.then(|| builder.column(Load::Score));
    listing.payload = shows_payloads.then(|| {
        builder.column(
            definition
                .payload_field
                .clone()
                .map_or(Load::Nothing, |it| Load::Path(it, Form::Returned)),
        )
    });
    match sorted_by {
        Some((name, is_descending)) => {
            (sort.keys, sort.puts_newest_first) = (
                vec![(builder.resolve(name, false)?, is_descending)],
                is_descending,
            )
        }
        None if sort.count > 0 => sort.keys.push((
            listing.score.unwrap_or_else(|| builder.column(Load::Score)),
            true,
        )),
        None => {}
    }
    listing.sort_key = shows_sort_keys
        .then(|| sorted_by.map_or_else(|| builder.column(Load::Nothing), |_| sort.keys[0].0));
    listing.lacks_content |= returned.iter().any(|it| it.peek().is_none());
    if !listing.lacks_content {
        choose_content(&mut builder, returned)?;
    }
    builder.steps.push(Step::Sort(sort));
    Ok(builder.finish(filter, Output::Documents(listing)))
}

/// As in Redis, distances and the sort key come before the other fields.
fn choose_content(builder: &mut Builder<'_>, returned: Vec<Arguments<'_>>) -> Result {
    let (early, mut wanted) = (std::mem::take(&mut builder.shown), Vec::new());
    let loads_all = returned.is_empty();
    if loads_all {
        wanted.extend(early.iter().map(|it| (&it.0[..], &it.0[..])));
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
            .position(|it| it.0 == *name)
            .unwrap_or(usize::MAX)
    });
    for (source, name) in wanted {
        let definition = builder.reading.definition;
        let load = match early
            .iter()
            .find(|it| it.0 == source)
            .map(|it| &builder.loads[it.1])
        {
            Some(Load::Distance(target)) => Load::Distance(*target),
            Some(Load::Field(field, _)) if loads_all => {
                Load::Path(definition.fields[*field].path.clone(), Form::Returned)
            }
            _ => builder.source(source, Form::Returned),
        };
        builder.show(name, load)?;
    }
    Ok(())
}
