//! The syntax of `maxmemory-protect`.
//!
//! Special bytes of a prefix are written as in a URL. Quotes would not do: CONFIG SET, flags, redis.conf and TOML each treat them
//! in another way.

use crate::value::{Kind, Reason, Value, ValueLine};
use data::keyspace::DbIndex;
use data::keyspace::protection::{Prefixes, Protection};

impl Value for Protection {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let mut databases = Vec::new();
        let mut prefixes = Vec::new();
        for word in words.iter().filter(|word| !word.is_empty()) {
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
            // Taken literally, `bull:*` or `"bull:"` would protect nothing, and nobody would notice.
            b'*' | b'"' | b'\'' => {
                return Err("a prefix has no wildcards or quotes. If keys contain them, write %2A, %22 or %27".into());
            }
            _ => byte,
        });
    }
    Ok(prefix)
}

fn encode(prefix: &[u8]) -> String {
    let encode_byte = |byte: &u8| {
        if byte.is_ascii_graphic() && !b"%*\"'\\".contains(byte) {
            char::from(*byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    prefix.iter().map(encode_byte).collect()
}
