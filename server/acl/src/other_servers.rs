//! Tells which rules a Redis or Valkey would refuse, for the way back from Darter. It does not start with such a rule.

use super::command_rules::category_named;
use config::other_servers::{Objection, Release, objection_to_version};
use engine::command::flags::Acl;
use engine::command::missing::missing_feature;
use engine::command::table::table;

/// The categories that Redis 7 lacks.
const NEW_CATEGORIES: [Acl; 10] = [
    Acl::JSON,
    Acl::BLOOM,
    Acl::SEARCH,
    Acl::VECTORSET,
    Acl::CUCKOO,
    Acl::CMS,
    Acl::TOPK,
    Acl::TDIGEST,
    Acl::TIMESERIES,
    Acl::ARRAY,
];
/// The commands that only Darter has.
const OWN_COMMANDS: [&[u8]; 4] = [
    b"forward",
    b"script|undo",
    b"function|undo",
    b"cluster|importslots",
];

/// The rules among the `words` of a user that the release may refuse.
pub fn objections<'a>(
    words: impl Iterator<Item = &'a [u8]>,
    release: Release,
) -> Vec<(String, Objection)> {
    let rules = words.flat_map(|word| word.split(|byte| b" ()".contains(byte)));
    let found = rules.filter_map(|rule| {
        let objection = objection(&rule.to_ascii_lowercase(), release)?;
        Some((rule.escape_ascii().to_string(), objection))
    });
    found.collect()
}

fn objection(rule: &[u8], release: Release) -> Option<Objection> {
    let since = match rule {
        b"alldbs" | b"resetdbs" | [b'd', b'b', b'=', ..] if release == Release::Redis8_8 => {
            return Some(Objection::Refused("that release lacks it"));
        }
        b"alldbs" | b"resetdbs" | [b'd', b'b', b'=', ..] => "9.1.0",
        [b'+' | b'-', name @ ..] if OWN_COMMANDS.contains(&name) => {
            return Some(Objection::Refused("only Darter has this command"));
        }
        [b'+' | b'-', name @ ..]
            if missing_feature(name).is_some() && table().by_original_name(name).is_none() =>
        {
            "8.0.0"
        }
        [b'+' | b'-', b'@', name @ ..] if NEW_CATEGORIES.contains(&category_named(name)?) => {
            "8.0.0"
        }
        [b'+' | b'-', name @ ..] => {
            // The word after the bar may be a first argument instead of a subcommand.
            let parent = name.split(|byte| *byte == b'|').next()?;
            let command = table()
                .by_original_name(name)
                .or(table().by_original_name(parent))?;
            table().row(command).docs.since
        }
        _ => return None,
    };
    objection_to_version(since, release)
}
