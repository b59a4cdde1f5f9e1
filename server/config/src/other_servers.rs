//! Tells which settings a Redis or Valkey would refuse, for the way back from Darter.

use super::catalogue;
use super::parameter::Marks;
use super::query::SINCE_REDIS_8;

/// The parameters that came with Redis 7.2.
const SINCE_REDIS_7_2: [&str; 5] = [
    "cluster-announce-human-nodename",
    "cluster-ping-interval",
    "locale-collate",
    "set-max-listpack-entries",
    "set-max-listpack-value",
];

/// The releases whose parameters are known here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Redis 7.0.
    Redis7_0,
    /// Redis 7.2.
    Redis7_2,
    /// Redis 8.8 or later.
    Redis8_8,
    /// Valkey, or a Redis between 7.2 and 8.8. It has the parameters of Redis 7.2, and some later ones.
    Other,
}

/// The doubt that another server starts with a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objection {
    /// It refuses the setting, for this reason.
    Refused(&'static str),
    /// Only some releases after Redis 7.2 accept it.
    Uncertain,
}

/// None if the release has what came with this version of Redis or Valkey, such as `7.4.0`.
pub fn objection_to_version(since: &str, release: Release) -> Option<Objection> {
    let mut numbers = since
        .split('.')
        .map(|number| number.parse().unwrap_or(0_u8));
    match ((numbers.next(), numbers.next()), release) {
        ((Some(..7), _) | (Some(7), Some(..2)), _) => None,
        ((Some(7), Some(2)), Release::Redis7_2 | Release::Redis8_8 | Release::Other) => None,
        (_, Release::Redis7_0 | Release::Redis7_2) => {
            Some(Objection::Refused("that release lacks it"))
        }
        (_, Release::Redis8_8 | Release::Other) => Some(Objection::Uncertain),
    }
}

/// None if the release accepts a parameter with this name and value.
pub fn objection(name: &[u8], value: &[u8], release: Release) -> Option<Objection> {
    let row = catalogue::find(name)?;
    let too_new = Objection::Refused("that release lacks this parameter");
    if !row
        .names()
        .any(|known| known.as_bytes().eq_ignore_ascii_case(name))
    {
        return objection_to_version("8.0.0", release);
    }
    let is_of_redis_8 = match row.name {
        "maxmemory-policy" => value.to_ascii_lowercase().ends_with(b"-lrm"),
        "notify-keyspace-events" => value.iter().any(|letter| b"oca".contains(letter)),
        _ => false,
    };
    if is_of_redis_8 && release != Release::Redis8_8 {
        return objection_to_version("8.0.0", release);
    }
    if row.marks.has(Marks::DARTER) {
        return Some(Objection::Refused("only Darter has this parameter"));
    }
    if row.name == "maxmemory" && value.ends_with(b"%") {
        return Some(Objection::Refused("only Darter takes a percentage"));
    }
    if row.name == "maxmemory-policy" && value.eq_ignore_ascii_case(b"allkeys-adaptive") {
        return Some(Objection::Refused("only Darter has this policy"));
    }
    match (release, row.marks.has(Marks::OWN)) {
        (Release::Redis7_0, _) if SINCE_REDIS_7_2.contains(&row.name) => Some(too_new),
        (_, false) => None,
        (Release::Redis7_0 | Release::Redis7_2, true) => Some(too_new),
        (Release::Redis8_8, true) if SINCE_REDIS_8.contains(&row.name) => None,
        (Release::Redis8_8 | Release::Other, true) => Some(Objection::Uncertain),
    }
}
