//! The syntax of `maxmemory-protect`.
//!
//! Special bytes of a prefix are written as in a URL. Quotes would not do: CONFIG SET, flags, redis.conf and TOML each treat them
//! in another way.

use crate::Settings;
use crate::value::{Kind, Reason, Value, ValueLine};
use data::keyspace::DbIndex;
use data::keyspace::protection::{Prefixes, Protection};

impl Value for Protection {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let mut databases = Vec::new();
        let mut prefixes = Vec::new();
        for word in words
            .iter()
            .flat_map(|word| word.split(u8::is_ascii_whitespace))
            .filter(|word| !word.is_empty())
        {
            if let Some(number) = word.strip_prefix(b"db:") {
                let mut db = 0u32;
                db.assign(&[number], &super::NATURAL)?;
                databases.push(DbIndex(db));
            } else if let Some(prefix @ [_, ..]) = word.strip_prefix(b"prefix:") {
                prefixes.push(decode(prefix)?);
            } else {
                return Err(
                    "each word must be db:NUMBER or prefix:TEXT, with %20 for a space".into(),
                );
            }
        }
        databases.sort_unstable();
        databases.dedup();
        *self = Protection {
            databases,
            prefixes: Prefixes::new(prefixes),
        };
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        let databases = self.databases.iter().map(|DbIndex(db)| format!("db:{db}"));
        let prefixes = self
            .prefixes
            .iter()
            .map(|prefix| format!("prefix:{}", encode(prefix)));
        databases
            .chain(prefixes)
            .collect::<Vec<_>>()
            .join(" ")
            .into()
    }

    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        Vec::from_iter((!self.is_empty()).then(|| ValueLine::needed(self.show())))
    }
}

fn decode(text: &[u8]) -> Result<Vec<u8>, Reason> {
    let mut prefix = Vec::new();
    let mut bytes = text.iter().copied();
    while let Some(byte) = bytes.next() {
        let mut digit = || {
            let digit = bytes.next().and_then(|byte| char::from(byte).to_digit(16));
            digit.ok_or("in a prefix, % must be followed by two hexadecimal digits")
        };
        prefix.push(match byte {
            b'%' => (digit()? * 16 + digit()?) as u8,
            // Prefixes are compared byte by byte. With a wildcard or quote no key would match, and the jobs would be evicted.
            b'*' | b'"' | b'\'' => {
                return Err("a prefix has no wildcards or quotes. If keys contain them, write %2A, %22 or %27".into());
            }
            b',' => return Err("names are separated by spaces. If keys contain a comma, write %2C".into()), _ => byte,
        });
    }
    Ok(prefix)
}

fn encode(prefix: &[u8]) -> String {
    let encode_byte = |byte: &u8| {
        if byte.is_ascii_graphic() && !b",%*\"'\\".contains(byte) {
            char::from(*byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    prefix.iter().map(encode_byte).collect()
}

impl Settings {
    /// The parameter and the reason, if a protected database can't exist.
    pub(crate) fn conflict_with_protection(&self) -> Option<(&'static str, &'static str)> {
        let count = if self.cluster.enabled {
            1
        } else {
            self.general.databases
        };
        let DbIndex(last) = self.memory.protect.databases.last()?;
        (*last >= count).then_some((
            "maxmemory-protect",
            "it names a database that this server does not have",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_understood_or_refused() {
        let read = |text: &str| {
            let mut settings = Settings::default();
            settings
                .memory
                .protect
                .assign(&[text.as_bytes()], &Kind::Text)
                .ok()?;
            settings
                .conflict_with_protection()
                .is_none()
                .then(|| settings.memory.protect.show())
        };
        assert_eq!(
            read("prefix:a%2c\tdb:15\r\nprefix:b\n").unwrap(),
            b"db:15 prefix:a%2C prefix:b"
        );
        for wrong in [
            "prefix:a,db:1",
            "db:1,db:2",
            "db:16",
            "prefix:a*",
            "prefix:%2",
            "a",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_prefix_can_be_written(prefix: Vec<u8>) {
            assert_eq!(decode(encode(&prefix).as_bytes()).ok(), Some(prefix));
        }
    }
}
