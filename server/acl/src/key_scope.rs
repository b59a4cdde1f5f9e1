//! The keys that a user's searches may find, in a form that two servers can compare.

use crate::key_pattern::plain_prefix;
use crate::user::User;
use engine::command::args::Args;
use engine::command::flags::{Acl, Flags};
use engine::command::table::{CommandId, table};
use engine::ordered::OrderedSet;
use engine::shard::DbIndex;
use engine::shard::indexes::INDEXED;

/// True if a command uses an index or labels, and so needs permissions for keys that it does not name.
pub fn is_search(command: CommandId) -> bool {
    let row = table().row(command);
    // The commands for suggestions have a key in the place of the index.
    row.acl.contains(Acl::SEARCH) && row.keys.iter().all(|spec| spec.only_index() != Some(1))
        || row.acl.contains(Acl::TIMESERIES) && row.keys.is_empty()
}

/// A set of entries `command R glob` and `command RW glob`. Servers exchange them.
#[derive(Clone, Debug, Default)]
pub struct KeyScope(OrderedSet<Vec<u8>>);

impl KeyScope {
    /// The scope with these [entries](Self::entries).
    pub fn read(entries: &Args<'_>) -> Self {
        KeyScope(entries.iter().map(<[u8]>::to_vec).collect())
    }

    /// The words that describe the scope.
    pub fn entries(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(Vec::as_slice)
    }

    /// Adds the keys that a command of `user` may find, if it [is a search](is_search).
    pub fn add(&mut self, user: &User, db: DbIndex, command: CommandId, args: &Args<'_>) {
        if !is_search(command) {
            return;
        }
        let row = table().row(command);
        let db = if row.acl.contains(Acl::SEARCH) {
            INDEXED
        } else {
            db
        };
        let name = table().full_name(command).to_string();
        for selector in user
            .selectors()
            .filter(|selector| selector.commands().allow(command, args))
        {
            selector.each_pattern(db, |glob, permission| {
                let entry = |access: &str| [name.as_bytes(), access.as_bytes(), glob].concat();
                if permission.read {
                    self.0.insert(entry(" R "));
                }
                if permission.read && permission.write && !row.flags.contains(Flags::READONLY) {
                    self.0.insert(entry(" RW "));
                }
            });
        }
    }

    /// True if `other` certainly has all keys of this scope: by the same pattern, or by a shorter prefix.
    pub fn is_within(&self, other: &KeyScope) -> bool {
        self.0.iter().all(|entry| {
            let mut prefixes = other.entries().filter_map(plain_prefix);
            other.0.contains(entry) || prefixes.any(|prefix| entry.starts_with(prefix))
        })
    }
}
