//! The part of `darter check --from` that examines search indexes. It turns the reply to FT.INFO into an FT.CREATE, and gives that
//! to the server's own parser.

use data::resp::value::Value;
use engine::command::args::OwnedArgs;
use engine::search::schema::{Catalog, Change, Verb};

/// The reason why Darter can't take the index that a reply to FT.INFO describes. None if it can.
///
/// # Errors
/// The reply has an unknown form.
pub(super) fn obstacle(info: &[Value]) -> Result<Option<String>, String> {
    let command = create_command(info).ok_or("unexpected reply to FT.INFO")?;
    let args = command.as_args();
    let checked = Change::parse(Verb::Create, &args).and_then(|change| {
        let catalog = Catalog::default();
        change
            .subjects(&catalog)
            .try_for_each(|definition| definition.check_support())
    });
    Ok(checked.err().map(|error| error.0.to_string()))
}

/// FT.CREATE with those options of the index that Darter might refuse.
fn create_command(info: &[Value]) -> Option<OwnedArgs> {
    let mut command = OwnedArgs::from_iter([&b"FT.CREATE"[..], b"index"]);
    let definition = list(info, "index_definition")?;
    for (option, name) in [
        ("ON", "key_type"),
        ("FILTER", "filter"),
        ("LANGUAGE", "default_language"),
    ] {
        if let Some(word) = word(definition, name).filter(|word| !word.is_empty()) {
            command.push(option.as_bytes());
            command.push(&word);
        }
    }
    command.push(b"SCHEMA");
    for attribute in list(info, "attributes")? {
        let Value::Array(attribute) = attribute else {
            return None;
        };
        let kind = word(attribute, "type")?;
        command.push(&word(attribute, "identifier")?);
        command.push(b"AS");
        command.push(&word(attribute, "attribute")?);
        command.push(&kind);
        if kind == b"VECTOR" {
            push_vector_options(attribute, &mut command);
        } else if attribute
            .iter()
            .skip(4)
            .any(|word| word.text() == Some(b"PHONETIC"))
        {
            command.push(b"PHONETIC");
            command.push(b"dm:en");
        }
    }
    Some(command)
}

/// Appends what follows VECTOR. Early releases of RediSearch don't show these options, and valkey-search has them in inner lists.
fn push_vector_options(attribute: &[Value], command: &mut OwnedArgs) {
    let options = list(attribute, "index").unwrap_or(attribute);
    let algorithm = list(options, "algorithm").and_then(|inner| word(inner, "name"));
    let algorithm = algorithm.or_else(|| word(options, "algorithm"));
    let dimensions = word(options, "dim").or_else(|| word(options, "dimensions"));
    for word in [
        algorithm.as_deref().unwrap_or(b"FLAT"),
        b"6",
        b"TYPE",
        word(options, "data_type").as_deref().unwrap_or(b"FLOAT32"),
        b"DIM",
        dimensions.as_deref().unwrap_or(b"1"),
        b"DISTANCE_METRIC",
        word(options, "distance_metric").as_deref().unwrap_or(b"L2"),
    ] {
        command.push(word);
    }
}

/// The value after `name` in a list of names and values.
fn value<'v>(pairs: &'v [Value], name: &str) -> Option<&'v Value> {
    let mut pairs = pairs.as_chunks().0.iter();
    pairs.find_map(|[found, value]| (found.text() == Some(name.as_bytes())).then_some(value))
}

fn list<'v>(pairs: &'v [Value], name: &str) -> Option<&'v [Value]> {
    match value(pairs, name)? {
        Value::Array(elements) => Some(elements),
        _ => None,
    }
}

fn word(pairs: &[Value], name: &str) -> Option<Vec<u8>> {
    match value(pairs, name)? {
        Value::Integer(number) => Some(number.to_string().into_bytes()),
        other => other.text().map(<[u8]>::to_vec),
    }
}
