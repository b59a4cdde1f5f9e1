//! Rewrites a snapshot of any server for a given release of Redis or Valkey, one value at a time.
//!
//! Invariant: everything that the new snapshot lacks is reported as a [`Loss`].

use std::io::{Read, Write};
use std::str::FromStr;

use engine::packed::listpack::Backlens;
use engine::time::UnixMillis;
use engine::value::{Origin, Type, Value};

use super::header::Header;
use super::reader::{RawKey, Record, SnapshotReader};
use super::stream::SnapshotStream;
use super::{LoadFault, valkey_api};
use crate::rdb::format::{Version, opcode};
use crate::rdb::writer::Writer;
use crate::rdb::{FaultKind, values};

/// Number of bytes to write at once.
const BLOCK: usize = 1 << 20;

/// The server that is to load a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    /// Newest version of the format that it reads.
    version: Version,
    is_valkey: bool,
    backlens: Backlens,
    /// True if it has RedisJSON or valkey-json.
    pub has_json: bool,
    /// True if it has RedisBloom.
    pub has_bloom: bool,
    /// True if it has RedisTimeSeries.
    pub has_time_series: bool,
    /// True if it has RediSearch.
    pub has_search: bool,
    is_redis_8: bool,
}

impl Target {
    /// The newest version of the format that it reads. None for Valkey.
    pub fn redis_format(self) -> Option<Version> {
        (!self.is_valkey).then_some(self.version)
    }

    fn has(self, origin: Origin) -> bool {
        match origin {
            Origin::Redis7 => true,
            Origin::Redis8 => self.is_redis_8,
            Origin::Redis8_8 => self.is_redis_8 && self.version >= Version::V14,
            Origin::TimeSeriesModule => self.has_time_series,
            Origin::JsonModule => self.has_json,
            Origin::BloomModule => self.has_bloom,
            Origin::SearchModule => self.has_search,
        }
    }
}

impl FromStr for Target {
    type Err = String;

    /// Parses `redis-8.8`, `valkey-9.1`, or a bare version of Redis. The modules are those of the official image.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.to_ascii_lowercase();
        let is_valkey = text.starts_with("valkey");
        let number = text
            .trim_start_matches(if is_valkey { "valkey" } else { "redis" })
            .trim_start_matches(['-', ':', ' ']);
        let parts: Vec<u16> = number
            .split('.')
            .map(str::parse)
            .collect::<Result<_, _>>()
            .unwrap_or_default();
        let version = match (is_valkey, &parts[..]) {
            (false, [7] | [7, ..2, ..]) => Version::V10,
            (false, [7, 2..4, ..]) | (true, [7 | 8, ..]) => Version::V11,
            (false, [7, ..] | [8] | [8, ..6, ..]) => Version::V12,
            (false, [8, 6..8, ..]) => Version::V13,
            (false, [8, ..]) => Version::V14,
            (true, [9, ..]) => Version::VALKEY,
            _ => {
                return Err(
                    "name Redis 7 or 8, or Valkey 7 to 9, as in redis-7.2 or valkey-9.1".to_owned(),
                );
            }
        };
        let has_modules = !is_valkey && parts[0] >= 8;
        let backlens = if is_valkey {
            Backlens::of_valkey(number.as_bytes())
        } else if version >= Version::V14 {
            Backlens::Shortest
        } else {
            Backlens::Padded
        };
        Ok(Target {
            version,
            is_valkey,
            backlens,
            has_json: has_modules,
            has_bloom: has_modules,
            has_time_series: has_modules,
            has_search: has_modules,
            is_redis_8: has_modules,
        })
    }
}

/// Something that the target can't hold.
#[derive(Debug)]
pub struct Loss<'a> {
    /// Description of its kind.
    pub what: &'a str,
    /// The key and its database, if it concerns one.
    pub key: Option<(&'a [u8], u32)>,
}

/// A running conversion.
pub struct Conversion<'a> {
    /// The server for which it writes.
    pub target: Target,
    /// Fields that have expired at this time are left out, as they would stay for ever without their expiries.
    pub now: UnixMillis,
    /// Called for each loss.
    pub lose: &'a mut dyn FnMut(Loss<'_>),
    /// Called with the number of bytes read so far.
    pub progress: &'a mut dyn FnMut(u64),
}

impl Conversion<'_> {
    /// Writes the new snapshot. It has no position in a replication history, as its data may differ from that history's.
    ///
    /// # Errors
    /// The old snapshot can't be loaded, or `out` fails.
    pub fn run(
        &mut self,
        mut reader: SnapshotReader<impl Read>,
        out: impl Write,
    ) -> Result<(), LoadFault> {
        reader.drop_missing_types();
        let mut header = Header::empty(self.target.version);
        header.aux.push(("ctime", self.now.seconds().to_string()));
        let mut out = SnapshotStream::begin(out, &header, true)?;
        let (mut bytes, mut db) = (Vec::new(), None);
        loop {
            let mut writer = Writer::new(&mut bytes, self.target.version, true);
            match reader.next_record()? {
                Record::Aux(..) => {}
                Record::Dropped(what, key) => (self.lose)(Loss {
                    what: &what,
                    key: key.as_ref().map(|(name, db)| (&name[..], *db)),
                }),
                Record::Indexes(all) if self.target.has_search => {
                    values::module::indexes::write(&all, &mut writer)
                }
                Record::Indexes(all) => all.iter().for_each(|it| {
                    (self.lose)(Loss {
                        what: &format!("the search index `{}`", it.name.escape_ascii()),
                        key: None,
                    })
                }),
                Record::Dictionaries(all) if self.target.has_search => {
                    values::module::indexes::write_dictionaries(&all, &mut writer)
                }
                Record::Dictionaries(all) => all.iter().for_each(|(name, _)| {
                    (self.lose)(Loss {
                        what: &format!("the dictionary `{}`", name.escape_ascii()),
                        key: None,
                    })
                }),
                Record::Function(source) => self.library(&source, &mut writer),
                Record::Key(key) => {
                    if db.replace(key.db) != Some(key.db) {
                        writer.raw(&[opcode::SELECT_DB]);
                        writer.number(key.db.into());
                    }
                    match key.decode() {
                        Ok(value) => self.key(&key, value, &mut bytes),
                        Err(fault) if fault.kind == FaultKind::Empty => {}
                        Err(fault) => return Err(fault.into()),
                    }
                }
                Record::End => break,
            }
            if bytes.len() >= BLOCK {
                out.append(&bytes)?;
                bytes.clear();
                (self.progress)(reader.offset());
            }
        }
        out.append(&bytes)?;
        out.finish()?;
        Ok(())
    }

    /// Redis can't run, and may not even start with, a library that uses Valkey's name for the object `redis`.
    fn library(&mut self, source: &[u8], writer: &mut Writer<'_>) {
        let text = String::from_utf8_lossy(source);
        if !self.target.is_valkey && valkey_api::usage(source).is_some() {
            let head = text.lines().next().unwrap_or_default().escape_debug();
            let what =
                &format!("the library `{head}`, which must call `redis.` instead of `server.`");
            return (self.lose)(Loss { what, key: None });
        }
        writer.raw(&[opcode::FUNCTION]);
        writer.string(source);
    }

    fn key(&mut self, raw: &RawKey<'_>, mut value: Value, bytes: &mut Vec<u8>) {
        let mut lose = |what| {
            (self.lose)(Loss {
                what,
                key: Some((&raw.key, raw.db)),
            })
        };
        let (target, needed) = (
            self.target,
            values::version_for(value.as_ref(), Version::V10),
        );
        let value_type = value.as_ref().value_type();
        let is_lost = !target.has(value_type.origin());
        match value_type {
            Type::Json if is_lost => return lose("JSON documents"),
            Type::VectorSet if is_lost => return lose("vector sets"),
            Type::Suggestions if is_lost => return lose("suggestions"),
            Type::Bloom if is_lost => return lose("Bloom filters"),
            Type::Cuckoo if is_lost => return lose("cuckoo filters"),
            Type::CountMin if is_lost => return lose("count-min sketches"),
            Type::TopK if is_lost => return lose("top-k lists"),
            Type::TDigest if is_lost => return lose("t-digests"),
            Type::Series if is_lost => return lose("time series"),
            Type::Array if is_lost => return lose("arrays"),
            _ if is_lost => return lose(value_type.name()),
            Type::Json if values::stored_rounding(&raw.key, raw.layout, raw.value).is_some() => {
                lose("the last digits of long numbers in JSON documents")
            }
            Type::Stream
                if needed > target.version || needed > Version::V11 && target.is_valkey =>
            {
                lose("the state of IDMP or XNACK in streams")
            }
            // A target that has one of these types holds all of such a value, except for the expiries of fields below.
            Type::String
            | Type::List
            | Type::Hash
            | Type::Set
            | Type::SortedSet
            | Type::Stream
            | Type::Json
            | Type::Bloom
            | Type::VectorSet
            | Type::Suggestions
            | Type::Cuckoo
            | Type::CountMin
            | Type::TopK
            | Type::TDigest
            | Type::Series
            | Type::Array => {}
        }
        if let Value::Hash(hash) = &mut value
            && needed > target.version
        {
            hash.expire_some(self.now, usize::MAX, &mut |_| ());
            match hash.live_len(self.now) {
                0 => return,
                _ if hash.has_expiries() => lose("the expiries of hash fields"),
                _ => {}
            }
        }
        let mut writer = Writer::new(bytes, target.version, true).with_backlens(target.backlens);
        let type_at = raw.write_head(&mut writer);
        let layout = values::write_within_version(value.as_ref(), &mut writer);
        bytes[type_at] = layout.code();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_have_their_versions() {
        let version = |text: &str| text.parse().ok().map(|target: Target| target.version.0);
        for (text, expected) in [
            ("7", 10),
            ("7.2.4", 11),
            ("redis-7.4", 12),
            ("Redis 8", 12),
            ("8.6", 13),
            ("redis:8.10", 14),
            ("valkey-8.1", 11),
            ("valkey9", 80),
        ] {
            assert_eq!(version(text), Some(expected), "{text}");
        }
        for text in ["", "redis", "6.2", "9.1", "11", "keydb-7", "7.x"] {
            assert_eq!(version(text), None, "{text}");
        }
    }
}
