//! The keys of a command among its words, as COMMAND GETKEYS reports them and ACL checks them.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::Command;
use engine::command::table::table;

/// Index of a key among the arguments, and how the command uses it.
pub(crate) type Found = (usize, KeyFlags);

pub(crate) fn keys_of(words: &Args<'_>) -> Result<Vec<Found>, CommandError> {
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
pub(crate) fn found_at_all(row: &Command, words: &Args<'_>) -> Vec<Found> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    fn keys(line: &str) -> Result<String, CommandError> {
        crate::commands::register();
        let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        let words = words.as_args();
        let text = |(at, flags): Found| {
            let names: Vec<&str> = flags.names().collect();
            format!(
                "{}:{}",
                String::from_utf8_lossy(words.at(at)),
                names.join(",")
            )
        };
        Ok(keys_of(&words)?
            .into_iter()
            .map(text)
            .collect::<Vec<_>>()
            .join(" "))
    }

    #[test]
    fn keys_are_returned_with_their_use() {
        for (line, expected) in [
            ("get key", "key:RO,access"),
            ("set k 1", "k:OW,update"),
            ("set k get", "k:OW,update"),
            ("set k 1 ex 5 GET", "k:RW,access,update"),
            ("mset a 1 b 2", "a:OW,update b:OW,update"),
            ("memory usage key", "key:RO"),
        ] {
            assert_eq!(keys(line).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn errors_are_those_of_redis() {
        for (line, error) in [
            ("nope a", "ERR Invalid command specified"),
            ("memory nope", "ERR Invalid command specified"),
            ("ping", "ERR The command has no key arguments"),
            ("memory", "ERR The command has no key arguments"),
            (
                "get",
                "ERR Invalid number of arguments specified for command",
            ),
        ] {
            assert_eq!(keys(line).unwrap_err().line(), error, "{line}");
        }
    }

    #[test]
    fn arguments_are_parsed_where_specifications_are_incomplete() {
        crate::commands::register();
        let at = |line: &str| -> Vec<usize> {
            let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            keys_of(&words.as_args())
                .unwrap()
                .into_iter()
                .map(|(at, _)| at)
                .collect()
        };
        assert_eq!(at("sort k by store get store store a store b"), [1, 9]);
        assert_eq!(at("sort k limit 0 store"), [1]);
        assert_eq!(at("migrate h p k 0 5"), [3]);
        assert_eq!(at("migrate h p  0 5 auth keys keys a b"), [9, 10]);
        assert_eq!(keys("bitfield a get u8 0").unwrap(), "a:RO,access");
    }
}
