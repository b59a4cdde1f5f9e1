//! The options of REPLCONF by which a replica introduces itself.

use crate::primary::{Content, Introduction, Product};
use crate::version::Offer;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::id::Id;
use engine::packed::listpack::Backlens;

/// Maximum length of an address announced by a replica, in bytes.
const LONGEST_ADDRESS: usize = 255;

const NOT_A_NUMBER: CommandError = CommandError::new("ERR value is not an integer or out of range");

/// Applies the option at position `at`, whose value follows it.
pub fn introduce(
    introduction: &mut Introduction,
    args: &Args<'_>,
    at: usize,
) -> Result<(), CommandError> {
    let value = args.at(at + 1);
    match args.at(at).to_ascii_lowercase().as_slice() {
        b"listening-port" => {
            let port = integer(value)?;
            introduction.port = u16::try_from(port).map_err(|_| NOT_A_NUMBER)?;
        }
        b"ip-address" if value.len() <= LONGEST_ADDRESS => {
            introduction.ip = String::from_utf8_lossy(value).into_owned();
        }
        b"ip-address" => {
            let length = value.len();
            return Err(CommandError::with(format!(
                "ERR REPLCONF ip-address provided by replica instance is too long: {length} bytes"
            )));
        }
        b"capa" if value.eq_ignore_ascii_case(b"eof") => introduction.knows_eof = true,
        b"capa" if value.eq_ignore_ascii_case(b"psync2") => introduction.knows_psync2 = true,
        b"capa" if value.eq_ignore_ascii_case(b"darter") => introduction.product = Product::Darter,
        b"capa" if value.eq_ignore_ascii_case(b"rdb-channel-repl") => {
            introduction.is_redis_8 = true
        }
        // Capabilities that this server does not use are ignored.
        b"capa" => introduction.offer = Offer::parse(value).or(introduction.offer),
        b"version" => {
            introduction.backlens = Some(Backlens::of_valkey(value));
            let major = value.split(|byte| *byte == b'.').next().unwrap_or_default();
            let product = match integer(major).unwrap_or(0) {
                9.. => Product::Valkey,
                _ => Product::Valkey8,
            };
            introduction.product = introduction.product.max(product);
        }
        b"set-cluster-node-id" => {
            // The ID of a node has no capitals.
            let id = Id::parse(value).filter(|_| !value.iter().any(u8::is_ascii_uppercase));
            introduction.node_id = id.map(|id| id.as_str().to_owned());
        }
        b"rdb-only" => {
            let wants = integer(value)?;
            introduction.wants_snapshot_only = wants == 1;
        }
        b"observer" => introduction.is_observer = integer(value)? == 1,
        b"rdb-filter-only" => introduction.content = content(value)?,
        other => {
            let other = String::from_utf8_lossy(other);
            return Err(CommandError::with(format!(
                "ERR Unrecognized REPLCONF option: {other}"
            )));
        }
    }
    Ok(())
}

/// Parses the list of contents that the snapshot should have.
fn content(words: &[u8]) -> Result<Content, CommandError> {
    let words = words.split(|byte| *byte == b' ');
    let mut content = Content::Nothing;
    for word in words.filter(|word| !word.is_empty()) {
        if !word.eq_ignore_ascii_case(b"functions") {
            let word = String::from_utf8_lossy(word);
            return Err(CommandError::with(format!(
                "ERR Unsupported rdb-filter-only option: {word}"
            )));
        }
        content = Content::Functions;
    }
    Ok(content)
}
