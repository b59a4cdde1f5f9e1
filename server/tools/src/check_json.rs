//! The part of `darter check --from` that examines JSON documents.

use super::reach::client::{Client, text_of};
use data::resp::value::Value;
use engine::table::HashSeed;
use engine::value::json::{Source, parse, rounded_number};
use storage::log::json_source;

/// The module that serves a server's documents, and a warning if Darter would assume another one.
pub(super) fn module(client: &mut Client) -> Result<(Source, Option<String>), String> {
    let info = text_of(client.ask(&["INFO"])?)?;
    let assumed = json_source::of_info(&info).unwrap_or_default();
    let version = info
        .split_once("module:name=ReJSON,ver=")
        .and_then(|(_, rest)| rest.split(',').next()?.parse::<u32>().ok());
    let module = match version {
        _ if info.contains("darter_version:") => return Ok((Source::Darter, None)),
        Some(..80000) => Source::RedisJson2,
        Some(80000..80800) => Source::RedisJson8,
        Some(_) => Source::RedisJson8_8,
        None if info.contains("module:name=json,") => Source::ValkeyJson,
        None => return Ok((Source::Darter, None)),
    };
    let warning = format!(
        "detection of this server's JSON module: start Darter with `json-source {}`",
        module.name()
    );
    Ok((module, (module != assumed).then_some(warning)))
}

/// Describes how JSON commands change for the clients of `module` once Darter serves them.
pub(super) fn differences(module: Source) -> Option<&'static str> {
    match module {
        Source::ValkeyJson => Some(
            "after the move, JSON commands act as in RedisJSON 8.8, not as in valkey-json: DEL of the last member deletes \
             the key, SET adds no members through filters and keeps the expiry, `!=` matches other types; see docs/reference/migrating.md",
        ),
        Source::RedisJson2 => Some(
            "after the move, JSON commands act as in RedisJSON 8.8: DEL of the last member deletes the key; see docs/reference/migrating.md",
        ),
        Source::Darter | Source::RedisJson8 | Source::RedisJson8_8 => None,
    }
}

/// Reads a document. Returns its feature that Darter lacks, if it has one.
pub(super) fn obstacle(client: &mut Client, key: &[u8]) -> Result<Option<&'static str>, String> {
    let reply = client.ask(&[b"JSON.GET", key])?;
    if matches!(reply, Value::Error(_)) {
        return text_of(reply).map(|_| None);
    }
    Ok(reply
        .text()
        .and_then(|text| match parse(text, HashSeed(0)) {
            Ok(_) => rounded_number(text).map(|_| "JSON numbers with more digits than a double"),
            Err(_) => Some("JSON that is deeper than 127 levels or not UTF-8"),
        }))
}
