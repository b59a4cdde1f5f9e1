//! Finds out which implementation has recorded the JSON writes of a stream or an AOF.
//!
//! Neither names its modules, so the kind of server decides, unless `json-source` does. Darter logs
//! its own writes in a form that all sources read alike. So a source stays valid when Darter
//! continues the stream or the file.

use engine::command::args::Args;
use engine::value::json::{Source, rounding_warning};
use persistence::rdb::format::Version;

/// Field of an RDB header in which a replica names the source of the stream that it passes on.
pub const AUX_FIELD: &str = "darter-json-source";
/// Field of INFO for the same purpose.
pub const INFO_FIELD: &str = "darter_json_source";
/// Start of the line that names the source of the following commands in the AOF of a backup.
pub const ANNOTATION: &str = "#JSON-SOURCE:";

/// The server that wrote an RDB file, according to its header.
#[derive(Clone, Copy, Debug, Default)]
pub struct Author {
    source: Source,
    /// True if the file was not written as the base of an AOF.
    is_dump: bool,
    has_position: bool,
    /// True for Valkey from 9.1 on, whose replicas make the RDB of a full sync their AOF's base.
    adopts_dumps: bool,
}

impl Author {
    /// Reads a field of the header of a file in the format `format`.
    pub fn take(&mut self, name: &[u8], text: &str, format: Version) {
        match name {
            b"valkey-ver" => {
                (self.source, self.adopts_dumps) = (Source::ValkeyJson, release(text) >= (9, 1));
            }
            // Darter writes this field too, but an older format than the Redis that it names.
            b"redis-ver" if self.source == Source::Darter && format >= format_of_redis(text) => {
                self.source = of_redis(text)
            }
            b"aof-base" => self.is_dump = text == "0",
            b"repl-id" => self.has_position = true,
            _ if name == AUX_FIELD.as_bytes() => {
                self.source = Source::named(text).unwrap_or_default()
            }
            _ => {}
        }
    }

    /// The source of the replication stream that follows the file.
    pub fn of_stream(self) -> Source {
        self.source
    }

    /// The source of an AOF with this base. If that is a dump, Darter has begun the AOF.
    pub fn of_aof(self) -> Source {
        match !self.is_dump || self.adopts_dumps && self.has_position {
            true => self.source,
            false => Source::Darter,
        }
    }
}

fn release(version: &str) -> (u32, u32) {
    let mut numbers = version.split('.').map(|number| number.parse().unwrap_or(0));
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
}

fn format_of_redis(version: &str) -> Version {
    let formats = [
        ((8, 6), Version::V13),
        ((7, 4), Version::V12),
        ((7, 2), Version::V11),
    ];
    let found = formats
        .into_iter()
        .find(|(since, _)| release(version) >= *since);
    found.map_or(Version(0), |(_, format)| format)
}

fn of_redis(version: &str) -> Source {
    match release(version) {
        (..8, _) => Source::RedisJson2,
        (8, ..8) => Source::RedisJson8,
        _ => Source::RedisJson8_8,
    }
}

/// The source of a server's stream, from its INFO. None if the text does not say.
pub fn of_info(info: &str) -> Option<Source> {
    let field = |name| data::resp::info::field(info, name);
    field(INFO_FIELD)
        .and_then(Source::named)
        .or(field("darter_version").map(|_| Source::Darter))
        .or(field("valkey_version").map(|_| Source::ValkeyJson))
        .or(field("redis_version").map(of_redis))
}

/// The source that an annotation of an AOF names.
pub(crate) fn of_annotation(line: &[u8]) -> Option<Source> {
    Source::named(
        str::from_utf8(line)
            .ok()?
            .strip_prefix(ANNOTATION)?
            .trim_end(),
    )
}

/// The source that a command in the base of an AOF reveals. Darter names the root `$` there, and
/// RedisJSON writes no such base.
pub(crate) fn of_base_command(args: &Args<'_>) -> Option<Source> {
    (args.is(0, "json.set") && args.is(2, ".")).then_some(Source::ValkeyJson)
}

/// True for the name of a JSON command.
#[inline]
pub(crate) fn is_json(name: &[u8]) -> bool {
    name.get(..5)
        .is_some_and(|start| start.eq_ignore_ascii_case(b"json."))
}

/// Logs the keys for which a recorded write has numbers with more digits than Darter keeps.
#[inline]
pub fn warn_of_rounding(source: Source, args: &Args<'_>) {
    if source != Source::ValkeyJson || !is_json(args.at(0)) {
        return;
    }
    let step = if args.is(0, "json.mset") { 3 } else { 1 };
    for at in (3..args.len()).step_by(step) {
        let key = args.at(if step == 1 { 1 } else { at - 2 });
        if let Some(warning) = rounding_warning(key, args.at(at)) {
            tracing::warn!("{warning}");
        }
    }
}
