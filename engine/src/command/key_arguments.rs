//! The keys of a command among its words, as COMMAND GETKEYS reports them and ACL checks them.

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::command::keys::{KeyFlags, KeySpec};
use crate::command::spec::Command;
use crate::command::table::table;

/// Index of a key among the arguments, and how the command uses it.
pub type Found = (usize, KeyFlags);

/// Finds the command that `words` name, and returns its keys.
///
/// # Errors
/// The error reply of COMMAND GETKEYS.
pub fn keys_of(words: &Args<'_>) -> Result<Vec<Found>, CommandError> {
    let id = table()
        .find_command(words)
        .ok_or(CommandError::new("ERR Invalid command specified"))?;
    let row = table().row(id);
    if row
        .keys
        .iter()
        .all(|spec| spec.flags.contains(KeyFlags::NOT_KEY))
    {
        return Err(CommandError::new("ERR The command has no key arguments"));
    }
    if !row.arity.admits(words.len()) {
        return Err(CommandError::new(
            "ERR Invalid number of arguments specified for command",
        ));
    }
    match found(row, words) {
        Some(keys) if !keys.is_empty() => Ok(keys),
        _ if row.flags.contains(Flags::NO_MANDATORY_KEYS) => Ok(Vec::new()),
        _ => Err(CommandError::new(
            "ERR Invalid arguments specified for command",
        )),
    }
}

/// Returns the keys of a command, or None if the arguments do not match the key specifications.
fn found(row: &Command, words: &Args<'_>) -> Option<Vec<Found>> {
    if let Some(keys) = unsure(row, words) {
        return Some(keys);
    }
    let mut keys = Vec::new();
    key_specs(row)
        .all(|spec| spec.each(words, &mut |at| keys.push((at, spec.flags))))
        .then_some(keys)
}

/// Returns as many keys of a command as its arguments contain, even if some are missing.
pub fn found_at_all(row: &Command, words: &Args<'_>) -> Vec<Found> {
    unsure(row, words).unwrap_or_else(|| {
        let mut keys = Vec::new();
        for spec in key_specs(row) {
            spec.each(words, &mut |at| keys.push((at, spec.flags)));
        }
        keys
    })
}

fn key_specs(row: &Command) -> impl Iterator<Item = &KeySpec> {
    let specs = row.keys.iter();
    specs.filter(|spec| !spec.flags.contains(KeyFlags::NOT_KEY))
}

/// Parses the arguments of a command whose key specifications are incomplete.
fn unsure(row: &Command, words: &Args<'_>) -> Option<Vec<Found>> {
    let is_unsure =
        |flags: KeyFlags| flags.intersects(KeyFlags::INCOMPLETE | KeyFlags::VARIABLE_FLAGS);
    let is_unsure = row.keys.iter().any(|spec| is_unsure(spec.flags));
    is_unsure.then(|| looked_at(row.name, words)).flatten()
}

const READ: KeyFlags = KeyFlags::RO.union(KeyFlags::ACCESS);
const READ_AND_CHANGED: KeyFlags = KeyFlags::RW.union(KeyFlags::ACCESS).union(KeyFlags::UPDATE);
const WRITTEN: KeyFlags = KeyFlags::OW.union(KeyFlags::UPDATE);

fn looked_at(name: &str, words: &Args<'_>) -> Option<Vec<Found>> {
    match name {
        "set" => Some(vec![(
            1,
            if (3..words.len()).any(|at| words.is(at, "get")) {
                READ_AND_CHANGED
            } else if compares(words) {
                KeyFlags::RW | KeyFlags::UPDATE
            } else {
                WRITTEN
            },
        )]),
        "delex" if words.len() == 2 => Some(vec![(1, KeyFlags::RM | KeyFlags::DELETE)]),
        "delex" => Some(vec![(1, KeyFlags::RW | KeyFlags::DELETE)]),
        "bitfield" => Some(vec![(
            1,
            if only_reads(words) {
                READ
            } else {
                READ_AND_CHANGED
            },
        )]),
        "sort_ro" => Some(vec![(1, READ)]),
        "sort" => Some(sort(words)),
        "migrate" => migrate(words),
        _ => None,
    }
}

/// True if SET has a condition on the old value.
fn compares(words: &Args<'_>) -> bool {
    let conditions = ["ifeq", "ifne", "ifdeq", "ifdne"];
    (3..words.len()).any(|at| conditions.iter().any(|word| words.is(at, word)))
}

/// True if BITFIELD has no subcommand that writes.
fn only_reads(words: &Args<'_>) -> bool {
    let mut at = 2;
    while at < words.len() {
        at += match words.len() - at {
            3.. if words.is(at, "get") => 3,
            2.. if words.is(at, "overflow") => 2,
            _ => return false,
        };
    }
    true
}

/// Finds the keys of SORT. The last STORE applies. Arguments of BY, GET and LIMIT are not options, even if they look like one.
fn sort(words: &Args<'_>) -> Vec<Found> {
    let mut store = None;
    let mut at = 2;
    while at < words.len() {
        if words.is(at, "limit") {
            at += 2;
        } else if words.is(at, "get") || words.is(at, "by") {
            at += 1;
        } else if words.is(at, "store") && at + 1 < words.len() {
            store = Some((at + 1, WRITTEN));
            at += 1;
        }
        at += 1;
    }
    std::iter::once((1, READ)).chain(store).collect()
}

/// Finds the keys of MIGRATE: a single key as third argument, or those after KEYS if it is empty.
fn migrate(words: &Args<'_>) -> Option<Vec<Found>> {
    const GONE: KeyFlags = KeyFlags::RW.union(KeyFlags::ACCESS).union(KeyFlags::DELETE);
    let single = words.get(3)?;
    if !single.is_empty() {
        return Some(vec![(3, GONE)]);
    }
    let mut at = 6;
    while at < words.len() {
        if words.is(at, "keys") {
            return Some((at + 1..words.len()).map(|key| (key, GONE)).collect());
        }
        at += match () {
            () if words.is(at, "auth") => 2,
            () if words.is(at, "auth2") => 3,
            () => 1,
        };
    }
    Some(Vec::new())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::args::OwnedArgs;

    #[test]
    fn arguments_are_parsed_where_specifications_are_incomplete() {
        let at = |name: &str, line: &str| -> Vec<usize> {
            let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            looked_at(name, &words.as_args())
                .unwrap()
                .into_iter()
                .map(|(at, _)| at)
                .collect()
        };
        assert_eq!(
            at("sort", "sort k by store get store store a store b"),
            [1, 9]
        );
        assert_eq!(at("sort", "sort k limit 0 store"), [1]);
        assert_eq!(at("migrate", "migrate h p k 0 5"), [3]);
        assert_eq!(
            at("migrate", "migrate h p  0 5 auth keys keys a b"),
            [9, 10]
        );
        assert!(only_reads(
            &["bitfield", "a", "get", "u8", "0"]
                .map(str::as_bytes)
                .into_iter()
                .collect::<OwnedArgs>()
                .as_args()
        ));
    }
}
