//! A script: its text, its digest, and the flags declared in its first line `#!lua ..`.

use std::sync::Arc;

use engine::command::error::{CommandError, printed};
use engine::id::Id;
use sha1::{Digest, Sha1};

bitflags::bitflags! {
    /// Flags that a script or function declares.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub struct ScriptFlags: u8 {
        /// It never writes.
        const NO_WRITES = 1;
        /// It may run when the server is out of memory.
        const ALLOW_OOM = 1 << 1;
        /// It may run on a replica with stale data.
        const ALLOW_STALE = 1 << 2;
        /// It can't run in a cluster.
        const NO_CLUSTER = 1 << 3;
        /// It may access keys of several hash slots.
        const ALLOW_CROSS_SLOT_KEYS = 1 << 4;
        /// It has no `#!lua` line. Redis applies older, more permissive rules to such scripts.
        const SILENT = 1 << 5;
    }
}

/// Flags by the names used in scripts.
pub const FLAG_NAMES: [(&str, ScriptFlags); 5] = [
    ("no-writes", ScriptFlags::NO_WRITES),
    ("allow-oom", ScriptFlags::ALLOW_OOM),
    ("allow-stale", ScriptFlags::ALLOW_STALE),
    ("no-cluster", ScriptFlags::NO_CLUSTER),
    ("allow-cross-slot-keys", ScriptFlags::ALLOW_CROSS_SLOT_KEYS),
];

impl ScriptFlags {
    /// Returns the flag with this name.
    pub(crate) fn named(name: &[u8]) -> Option<ScriptFlags> {
        let mut names = FLAG_NAMES.iter();
        names
            .find(|(other, _)| other.as_bytes() == name)
            .map(|(_, flag)| *flag)
    }
}

/// SHA-1 digest of a script's text, in lower-case hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Sha([u8; 40]);

impl Sha {
    /// Digest of `text`.
    pub fn of(text: &[u8]) -> Sha {
        Sha(Id::from_bits(Sha1::digest(text).into()).0)
    }

    /// Parses a digest from a client, in upper or lower case. None if its length is wrong.
    pub fn parse(word: &[u8]) -> Option<Sha> {
        let digits: [u8; 40] = word.try_into().ok()?;
        Some(Sha(digits.map(|digit| digit.to_ascii_lowercase())))
    }

    /// The 40 digits.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// A script as it is cached.
#[derive(Debug)]
pub struct Script {
    /// The whole text.
    pub text: Box<[u8]>,
    /// Offset of the code. The declaration is skipped, but its line break belongs to the code, so line numbers stay right.
    code: usize,
    /// Declared flags.
    pub flags: ScriptFlags,
}

impl Script {
    /// Parses a script's declaration. Errors have Redis's texts.
    pub fn new(text: &[u8]) -> Result<Arc<Script>, CommandError> {
        let (code, flags) = Script::declaration(text)?;
        Ok(Arc::new(Script {
            text: text.into(),
            code,
            flags,
        }))
    }

    /// Returns the offset of the Lua code in `text`, and the declared flags. Errors are those of Redis.
    pub fn declaration(text: &[u8]) -> Result<(usize, ScriptFlags), CommandError> {
        Ok(match Declaration::of(text)? {
            None => (0, ScriptFlags::SILENT),
            Some(declaration) => (declaration.len, declaration.script_flags()?),
        })
    }

    /// The part of the text that Lua compiles.
    pub(crate) fn code(&self) -> &[u8] {
        &self.text[self.code..]
    }
}

/// The first line `#!lua name=value ..` of a script or library.
pub(crate) struct Declaration<'a> {
    /// Length of the line without its line break.
    pub len: usize,
    /// Name of the engine, such as `lua`.
    pub engine: &'a [u8],
    options: Vec<Vec<u8>>,
}

impl<'a> Declaration<'a> {
    /// Parses the declaration of `text`; None if it has none.
    pub(crate) fn of(text: &'a [u8]) -> Result<Option<Self>, CommandError> {
        if !text.starts_with(b"#!") {
            return Ok(None);
        }
        let len = text.iter().position(|byte| *byte == b'\n');
        let len = len.ok_or(CommandError::new("ERR Invalid script shebang"))?;
        // The engine's name follows `#!` directly; otherwise it is empty.
        let mut words = text[2..len].split(u8::is_ascii_whitespace);
        let engine = words.next().unwrap_or_default();
        Ok(Some(Declaration {
            len,
            engine,
            options: engine::resp::words::split(&text[2 + engine.len()..len])
                .map_err(|_| CommandError::new("ERR Invalid engine in script shebang"))?,
        }))
    }

    /// Options with their values, in order.
    pub(crate) fn options(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.options.iter().map(
            |option| match option.iter().position(|byte| *byte == b'=') {
                Some(at) => (&option[..at], Some(&option[at + 1..])),
                None => (&option[..], None),
            },
        )
    }

    fn script_flags(&self) -> Result<ScriptFlags, CommandError> {
        if self.engine != b"lua" {
            let engine = printed(self.engine);
            return Err(CommandError::with(format!(
                "ERR Unexpected engine in script shebang: #!{engine}"
            )));
        }
        let mut flags = ScriptFlags::default();
        for (name, value) in self.options() {
            let (b"flags", Some(names)) = (name, value) else {
                let option = match value {
                    Some(value) => format!("{}={}", printed(name), printed(value)),
                    None => printed(name).into_owned(),
                };
                return Err(CommandError::with(format!(
                    "ERR Unknown lua shebang option: {option}"
                )));
            };
            for name in names
                .split(|byte| *byte == b',')
                .filter(|name| !name.is_empty())
            {
                flags |= ScriptFlags::named(name).ok_or_else(|| {
                    let name = printed(name);
                    CommandError::with(format!("ERR Unexpected flag in script shebang: {name}"))
                })?;
            }
        }
        Ok(flags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_starts_at_the_line_break_after_the_declaration() {
        let script = Script::new(b"#!lua flags=no-writes,allow-oom\nreturn 1").unwrap();
        assert_eq!(script.code(), b"\nreturn 1");
        assert_eq!(
            script.flags,
            ScriptFlags::NO_WRITES | ScriptFlags::ALLOW_OOM
        );
        assert_eq!(Script::new(b"return 1").unwrap().flags, ScriptFlags::SILENT);
        let error = |text: &[u8]| Script::new(text).unwrap_err().line().to_owned();
        assert_eq!(error(b"#!lua"), "ERR Invalid script shebang");
        assert_eq!(
            error(b"#!lua2\n"),
            "ERR Unexpected engine in script shebang: #!lua2"
        );
        assert_eq!(
            error(b"#!lua flags=x\n"),
            "ERR Unexpected flag in script shebang: x"
        );
        assert_eq!(
            error(b"#!lua name=x\n"),
            "ERR Unknown lua shebang option: name=x"
        );
    }

    #[test]
    fn digests_match_redis() {
        let sha = Sha::of(b"return 1");
        assert_eq!(sha.as_bytes(), b"e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
        assert!(Sha::parse(b"E0E1F9FABFC9D4800C877A703B823AC0578FF8DB") == Some(sha));
        assert!(Sha::parse(b"e0e1").is_none());
    }
}
