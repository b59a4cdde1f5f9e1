//! Key pattern: a glob pattern with the permission for matching keys. `~p`, `%R~p`, `%W~p`, `%RW~p`.

use engine::command::keys::KeyFlags;
use engine::key::glob::{Case, matches};

use super::rule::{RuleError, has_blanks};

/// Kinds of access to a key, allowed or needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Permission {
    /// Access to the existing data.
    pub read: bool,
    /// Changing, adding or removing data.
    pub write: bool,
}

impl Permission {
    pub(crate) const BOTH: Self = Permission {
        read: true,
        write: true,
    };

    /// Access that a command with these key flags needs. Commands that only return the existence or the size of a key need
    /// neither kind.
    pub(crate) fn needed_for(flags: KeyFlags) -> Self {
        let changes = KeyFlags::INSERT
            .union(KeyFlags::DELETE)
            .union(KeyFlags::UPDATE);
        Permission {
            read: flags.contains(KeyFlags::ACCESS),
            write: flags.intersects(changes),
        }
    }

    fn covers(self, needed: Self) -> bool {
        (self.read || !needed.read) && (self.write || !needed.write)
    }
}

/// A glob pattern for keys, and the permission for matching keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyPattern {
    glob: Box<[u8]>,
    /// True if the only special character is a star at the end.
    is_prefix: bool,
    pub(super) permission: Permission,
}

impl KeyPattern {
    /// Parses `~glob` or `%permission~glob`.
    ///
    /// # Errors
    /// [`RuleError::Syntax`].
    pub(super) fn read(rule: &[u8]) -> Result<Self, RuleError> {
        let (permission, glob) = match rule {
            [b'~', glob @ ..] => (Permission::BOTH, glob),
            [b'%', rest @ ..] => {
                // Without `~` the pattern is empty, as in Redis.
                let end = rest.iter().position(|byte| *byte == b'~');
                let glob = end.map_or(&[][..], |end| &rest[end + 1..]);
                (read_permission(&rest[..end.unwrap_or(rest.len())])?, glob)
            }
            _ => return Err(RuleError::Syntax),
        };
        if has_blanks(glob) {
            return Err(RuleError::Syntax);
        }
        Ok(KeyPattern {
            glob: glob.into(),
            is_prefix: plain_prefix(glob).is_some(),
            permission,
        })
    }

    /// True if `key` matches and all kinds of access in `needed` are allowed.
    #[inline(always)]
    pub(super) fn permits(&self, key: &[u8], needed: Permission) -> bool {
        self.permission.covers(needed)
            && match self.is_prefix {
                true => key.starts_with(&self.glob[..self.glob.len() - 1]),
                false => matches(&self.glob, key, Case::Exact),
            }
    }

    /// True if it permits every key that begins with `prefix`: it matches the prefix, and ends with a
    /// star that takes any rest.
    pub(super) fn permits_prefix(&self, prefix: &[u8], needed: Permission) -> bool {
        let (mut bytes, mut is_in_class, mut is_open) = (self.glob.iter(), false, false);
        while let Some(byte) = bytes.next() {
            is_open = *byte == b'*' && !is_in_class;
            match byte {
                b'\\' => _ = bytes.next(),
                // A range can end with a bracket, which then closes nothing.
                b'-' if is_in_class => _ = bytes.next(),
                b'[' | b']' => is_in_class = *byte == b'[',
                _ => {}
            }
        }
        is_open
            && (self.permits(prefix, needed)
                || *self.glob == *b"*" && self.permission.covers(needed))
    }

    /// True if every key may be read.
    pub(super) fn permits_reading_all(&self) -> bool {
        self.permission.read && *self.glob == *b"*"
    }

    /// The pattern without its permission.
    pub(super) fn glob(&self) -> &[u8] {
        &self.glob
    }

    /// Adds the permissions of `other`.
    pub(super) fn widen(&mut self, other: &Self) {
        self.permission.read |= other.permission.read;
        self.permission.write |= other.permission.write;
    }

    /// Rule that reproduces this pattern.
    pub(super) fn rule(&self) -> Vec<u8> {
        let Permission { read, write } = self.permission;
        let sign: &[u8] = match (read, write) {
            (true, false) => b"%R~",
            (false, true) => b"%W~",
            // `~*` would be the rule `allkeys`, after which no patterns can be added.
            _ if *self.glob == *b"*" => b"%RW~",
            _ => b"~",
        };
        [sign, &self.glob].concat()
    }
}

/// The text before a final star, if the pattern has no other special character.
pub(super) fn plain_prefix(glob: &[u8]) -> Option<&[u8]> {
    glob.strip_suffix(b"*")
        .filter(|prefix| !prefix.iter().any(|byte| b"*?[\\".contains(byte)))
}

/// Parses `R`, `W` or both, in any order and case.
fn read_permission(letters: &[u8]) -> Result<Permission, RuleError> {
    let mut permission = Permission {
        read: false,
        write: false,
    };
    for letter in letters {
        let one = match letter {
            b'r' | b'R' => &mut permission.read,
            b'w' | b'W' => &mut permission.write,
            _ => return Err(RuleError::Syntax),
        };
        if std::mem::replace(one, true) {
            return Err(RuleError::Syntax);
        }
    }
    if letters.is_empty() {
        return Err(RuleError::Syntax);
    }
    Ok(permission)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_have_permissions() {
        let permits = |rule: &str, key: &str, needed| {
            let pattern = KeyPattern::read(rule.as_bytes()).expect(rule);
            pattern.permits(key.as_bytes(), needed)
        };
        let needs = |read, write| Permission { read, write };
        assert!(permits("~a*", "ab", Permission::BOTH));
        assert!(!permits("~a*", "b", needs(false, false)));
        assert!(permits("%r~a", "a", needs(true, false)));
        assert!(permits("%R~a", "a", needs(false, false)));
        assert!(!permits("%R~a", "a", needs(false, true)));
        assert!(permits("%wR~a", "a", Permission::BOTH));
        assert!(permits("%RW", "", Permission::BOTH) && !permits("%RW", "a", needs(true, false)));
        assert!(permits("~a~b", "a~b", Permission::BOTH));
        assert!(permits("%W~a~b", "a~b", needs(false, true)));
        for wrong in ["%~a", "%", "%X~a", "%RR~a", "~a b", "~a\0", "a", ""] {
            assert_eq!(
                KeyPattern::read(wrong.as_bytes()),
                Err(RuleError::Syntax),
                "{wrong}"
            );
        }
    }
    #[test]
    fn patterns_are_shown_as_rules() {
        for (rule, shown) in [
            ("~a", "~a"),
            ("%wr~a", "~a"),
            ("%r~*", "%R~*"),
            ("%W~b", "%W~b"),
            ("%RW~*", "%RW~*"),
        ] {
            let pattern = KeyPattern::read(rule.as_bytes()).expect(rule);
            assert_eq!(pattern.rule(), shown.as_bytes());
        }
    }
}
