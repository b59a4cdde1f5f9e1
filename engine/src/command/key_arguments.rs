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
    row.find_keys()?(words)
}
