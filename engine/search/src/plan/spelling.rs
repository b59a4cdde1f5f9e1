//! The arguments of FT.SPELLCHECK. Its rows are: the number of a word of the query, a similar word, and that word's documents.

use data::ordered::OrderedMap;
use data::typos::{MAX_EDITS, Typos};

use super::builder::Builder;
use super::{Leg, Output, Plan};
use crate::arguments::Arguments;
use crate::error::{Result, error, shown};
use crate::filter::{Clause, Filter};
use crate::pipeline::{Grouping, Reducer, Reduction, Step};
use crate::schema::{Catalog, WordList};
use crate::text::folded;

/// Number of the first letters of a word that are looked up in both cases. Each lookup compares all earlier letters again.
const MAX_TRIED_LETTERS: usize = 64;

pub(crate) struct Spelling {
    /// The words of the query that no EXCLUDE has.
    pub words: Vec<Checked>,
    /// The dictionaries of INCLUDE.
    pub included: Vec<WordList>,
}

pub(crate) struct Checked {
    pub typos: Typos,
    /// A bit for each text field from which suggestions come.
    pub fields: u128,
}

fn list_words(filter: &Filter, clause: &Clause, edits: usize, words: &mut Vec<Checked>) {
    match clause {
        Clause::Terms(scope, terms) if scope.tags.is_none() => {
            words.extend(terms.clone().map(|term| Checked {
                typos: Typos::new(filter.terms[term].text.to_vec(), edits),
                fields: scope.fields,
            }))
        }
        Clause::And(all, _) | Clause::Or(all) => all
            .iter()
            .for_each(|inner| list_words(filter, inner, edits, words)),
        Clause::Not(inner) | Clause::Optional(inner) | Clause::Weighted(inner, _) => {
            list_words(filter, inner, edits, words)
        }
        _ => {}
    }
}

/// True if a dictionary has a word of small letters, or the same with some capitals.
fn has_in_any_case(list: &WordList, word: &[u8]) -> bool {
    let Ok(word) = str::from_utf8(word) else {
        return list.contains(word);
    };
    let mut starts = vec![String::new()];
    if list.contains(word.as_bytes()) {
        return true;
    }
    let mut letters = word.chars();
    for letter in letters.by_ref().take(MAX_TRIED_LETTERS) {
        let longer = starts.iter().flat_map(|start| {
            [
                format!("{start}{letter}"),
                format!("{start}{}", letter.to_uppercase()),
            ]
        });
        let is_listed = |start: &String| {
            list.first_from(start.as_bytes())
                .is_some_and(|next| next.starts_with(start.as_bytes()))
        };
        starts = longer.filter(is_listed).collect();
        starts.dedup();
    }
    let end = letters.as_str().as_bytes();
    starts.iter().map(String::as_bytes).any(|start| {
        if end.is_empty() {
            return list.contains(start);
        }
        let mut ends = list
            .all_from(start)
            .map_while(|listed| listed.strip_prefix(start));
        ends.any(|listed| folded(listed) == end)
    })
}

pub(super) fn plan<'a>(
    mut builder: Builder<'a>,
    arguments: &mut Arguments<'a>,
    catalog: &Catalog,
) -> Result<Plan> {
    let text = arguments.word()?;
    let mut edits = 1;
    let mut included = OrderedMap::new();
    let mut excluded = OrderedMap::new();
    while let Some(option) = arguments.option() {
        match &option[..] {
            b"DISTANCE" => {
                arguments
                    .peek()
                    .ok_or("DISTANCE arg is given but no DISTANCE comes after")?;
                let distance = arguments.number_in(1..=MAX_EDITS);
                edits = distance.map_err(
                    |_| "bad distance given, distance must be a natural number between 1 to 4",
                )?;
            }
            b"TERMS" => {
                arguments
                    .rest()
                    .get(1)
                    .ok_or("TERM arg is given but no TERM params comes after")?;
                let lists = match arguments.option().as_deref() {
                    Some(b"INCLUDE") => &mut included,
                    Some(b"EXCLUDE") => &mut excluded,
                    _ => return Err("bad format, exclude/include operation was not given".into()),
                };
                let name = arguments.word()?;
                lists.insert(
                    name,
                    catalog
                        .dictionary(name)
                        .ok_or_else(|| error!("Dict does not exist: {}", shown(name)))?,
                );
            }
            b"DIALECT" | b"TIMEOUT" | b"PARAMS" => builder.common_option(&option, arguments)?,
            _ => return Err(arguments.unknown()),
        }
    }
    builder.reading.is_verbatim = true;
    let filter = builder.filter(text)?;
    let mut words = Vec::new();
    list_words(&filter, &filter.root, edits, &mut words);
    words.retain(|word| {
        !excluded
            .values()
            .any(|list| has_in_any_case(list, word.typos.word()))
    });
    let reducers = vec![Reducer {
        column: Some(2),
        reduction: Reduction::Sum,
    }];
    let steps = vec![Step::Group(Grouping {
        keys: vec![0, 1],
        reducers,
    })];
    Ok(builder.into_plan(
        vec![Leg {
            filter,
            steps,
            ..Leg::default()
        }],
        Output::Spelling(Spelling {
            words,
            included: included.into_values().collect(),
        }),
    ))
}
