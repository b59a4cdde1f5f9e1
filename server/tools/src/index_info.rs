//! Finds the definition of another server's search index. It turns the reply to FT.INFO into an FT.CREATE, and gives that to
//! Darter's own parser.

use crate::reach::reply::{list, word};
use data::resp::value::Value;
use engine::command::args::OwnedArgs;
use engine::search::schema::{Catalog, Change, Definition, Verb};

const UNEXPECTED: &str = "unexpected reply to FT.INFO";
const RULE: [[&str; 2]; 7] = [
    ["ON", "key_type"],
    ["FILTER", "filter"],
    ["LANGUAGE", "default_language"],
    ["LANGUAGE_FIELD", "language_field"],
    ["SCORE", "default_score"],
    ["SCORE_FIELD", "score_field"],
    ["PAYLOAD_FIELD", "payload_field"],
];
const VECTOR: [[&str; 2]; 10] = [
    ["TYPE", "data_type"],
    ["DIM", "dim"],
    ["DIM", "dimensions"],
    ["DISTANCE_METRIC", "distance_metric"],
    ["M", "M"],
    ["M", "m"],
    ["EF_CONSTRUCTION", "ef_construction"],
    ["EF_RUNTIME", "ef_runtime"],
    ["GRAPH_MAX_DEGREE", "graph_max_degree"],
    ["CONSTRUCTION_WINDOW_SIZE", "construction_window_size"],
];
/// The flags of a field, in an order that FT.CREATE takes.
const FLAGS: [&str; 8] = [
    "CASESENSITIVE",
    "NOSTEM",
    "WITHSUFFIXTRIE",
    "INDEXEMPTY",
    "INDEXMISSING",
    "SORTABLE",
    "UNF",
    "NOINDEX",
];

/// The reason why Darter can't take the index that a reply to FT.INFO describes. None if it can.
///
/// # Errors
/// The reply has an unknown form.
pub(super) fn obstacle(info: &[Value]) -> Result<Option<String>, String> {
    let mut command = create_command(b"index", info).ok_or(UNEXPECTED)?;
    // Early releases of RediSearch don't show the options of vectors. A replica gets them all the same.
    while let Some(at) = command
        .windows(3)
        .position(|words| words == [&b"VECTOR"[..], b"FLAT", b"0"])
    {
        command.splice(
            at + 2..at + 3,
            "6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"
                .split(' ')
                .map(Vec::from),
        );
    }
    Ok(parse(&command).err())
}

/// The index that a reply to FT.INFO describes. Errors: the reason why Darter can't take it.
pub(super) fn definition(name: &[u8], info: &[Value]) -> Result<Definition, String> {
    parse(&create_command(name, info).ok_or(UNEXPECTED)?)
}

fn parse(words: &[Vec<u8>]) -> Result<Definition, String> {
    let command: OwnedArgs = words.iter().map(Vec::as_slice).collect();
    let change =
        Change::parse(Verb::Create, &command.as_args()).map_err(|error| error.0.to_string())?;
    let definition = change
        .subjects(&Catalog::default())
        .next()
        .cloned()
        .ok_or(UNEXPECTED)?;
    definition
        .check_support()
        .map_err(|error| error.0.to_string())?;
    Ok(definition)
}

fn texts(values: &[Value]) -> impl Iterator<Item = Vec<u8>> {
    values.iter().filter_map(Value::text).map(<[u8]>::to_vec)
}

/// The options of FT.CREATE for which `pairs` have a value. `names` has each option with its name in FT.INFO.
fn options(pairs: &[Value], names: &[[&str; 2]]) -> Vec<Vec<u8>> {
    let found = names.iter().filter_map(|[option, name]| {
        Some([
            option.as_bytes().to_vec(),
            word(pairs, name).filter(|word| !word.is_empty())?,
        ])
    });
    found.flatten().collect()
}

fn counted(option: &[u8], words: Vec<Vec<u8>>) -> impl Iterator<Item = Vec<u8>> {
    [option.to_vec(), words.len().to_string().into_bytes()]
        .into_iter()
        .chain(words)
}

fn create_command(name: &[u8], info: &[Value]) -> Option<Vec<Vec<u8>>> {
    let mut command = vec![b"FT.CREATE".to_vec(), name.to_vec()];
    let rule = list(info, "index_definition")?;
    command.extend(options(rule, &RULE));
    // Early releases of Dragonfly have a single prefix.
    let prefixes: Vec<_> = texts(list(rule, "prefixes").unwrap_or_default())
        .chain(word(rule, "prefix"))
        .collect();
    if !prefixes.is_empty() {
        command.extend(counted(b"PREFIX", prefixes));
    }
    if let Some(words) = list(info, "stopwords_list") {
        command.extend(counted(b"STOPWORDS", texts(words).collect()));
    }
    command.extend(texts(list(info, "index_options").unwrap_or_default()));
    command.push(b"SCHEMA".to_vec());
    for attribute in list(info, "attributes")? {
        let Value::Array(attribute) = attribute else {
            return None;
        };
        let kind = word(attribute, "type")?;
        command.extend([
            word(attribute, "identifier")?,
            b"AS".to_vec(),
            word(attribute, "attribute")?,
            kind.clone(),
        ]);
        push_field_options(&kind, attribute.get(4..)?, &mut command);
    }
    Some(command)
}

/// Appends what follows the type of a field. In `shown`, flags stand between the pairs of names and values.
fn push_field_options(kind: &[u8], shown: &[Value], command: &mut Vec<Vec<u8>>) {
    let (mut pairs, mut flags) = (Vec::new(), Vec::new());
    let mut rest = shown.iter().peekable();
    while let Some(item) = rest.next() {
        match FLAGS
            .iter()
            .find(|flag| item.text() == Some(flag.as_bytes()))
        {
            // valkey-search gives each flag a value.
            Some(flag) => {
                let value = rest.next_if(|next| matches!(next.text(), Some(b"0" | b"1")));
                flags.extend(
                    value
                        .is_none_or(|value| value.text() == Some(b"1"))
                        .then_some(flag),
                );
            }
            None => pairs.push(item.clone()),
        }
    }
    if kind == b"VECTOR" {
        push_vector_options(&pairs, command);
    }
    command.extend(word(&pairs, "coord_system"));
    command.extend(options(
        &pairs,
        &[["WEIGHT", "WEIGHT"], ["SEPARATOR", "SEPARATOR"]],
    ));
    if texts(&pairs).any(|word| word == b"PHONETIC") {
        command.extend([b"PHONETIC".to_vec(), b"dm:en".to_vec()]);
    }
    command.extend(
        FLAGS
            .iter()
            .filter(|flag| flags.contains(flag))
            .map(|flag| flag.as_bytes().to_vec()),
    );
}

/// Appends what follows VECTOR. valkey-search has these options in inner lists.
fn push_vector_options(attribute: &[Value], command: &mut Vec<Vec<u8>>) {
    let outer = list(attribute, "index").unwrap_or(attribute);
    let inner = list(outer, "algorithm").unwrap_or_default();
    let algorithm = word(inner, "name").or_else(|| word(outer, "algorithm"));
    let found = [options(outer, &VECTOR), options(inner, &VECTOR)].concat();
    command.extend(counted(algorithm.as_deref().unwrap_or(b"FLAT"), found));
}
