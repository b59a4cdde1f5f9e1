//! The options of MONITOR. A command is shown if it matches one value of each kind of option that is given.

use super::identity::shortened;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::execute::key_positions;
use engine::command::number::integer;
use engine::command::table::{CommandId, table};
use engine::key::glob::{Case, matches};
use engine::random::Random;

/// Number of words in a call of MONITOR. Each command of every client is compared with all patterns.
const MAX_WORDS: usize = 256;

/// The commands that one monitoring client gets.
#[derive(Debug, Default)]
pub struct MonitorFilter {
    /// By the number of the command; empty for all commands.
    commands: Vec<bool>,
    keys: Patterns,
    users: Patterns,
    names: Patterns,
    /// One of this many matching commands is shown; 0 for all.
    sample: u64,
    /// True if lines name their client in full.
    pub with_clients: bool,
}

/// Glob patterns, of which one has to match. Without patterns everything does.
#[derive(Debug, Default)]
struct Patterns(Vec<Box<[u8]>>);

impl Patterns {
    fn is_given(&self) -> bool {
        !self.0.is_empty()
    }

    fn admit(&self, text: &[u8]) -> bool {
        !self.is_given()
            || self
                .0
                .iter()
                .any(|pattern| matches(pattern, text, Case::Exact))
    }
}

impl MonitorFilter {
    /// Reads a call of MONITOR.
    ///
    /// # Errors
    /// An option, command or category is unknown, or a value is missing or out of range.
    pub fn parse(args: &Args<'_>) -> Result<Self, CommandError> {
        if args.len() > MAX_WORDS {
            return Err(CommandError::with(format!(
                "ERR MONITOR takes at most {} arguments",
                MAX_WORDS - 1
            )));
        }
        let mut filter = MonitorFilter::default();
        let mut words = args.iter().skip(1);
        while let Some(option) = words.next() {
            if option.eq_ignore_ascii_case(b"withclients") {
                filter.with_clients = true;
                continue;
            }
            let value = words.next().ok_or_else(|| CommandError::arity("monitor"))?;
            match &option.to_ascii_lowercase()[..] {
                b"command" => filter.add_commands(value)?,
                b"key" => filter.keys.0.push(value.into()),
                b"user" => filter.users.0.push(value.into()),
                b"name" => filter.names.0.push(value.into()),
                b"sample" => match integer(value) {
                    Ok(ratio @ 1..) => filter.sample = ratio as u64,
                    _ => {
                        return Err(CommandError::new(
                            "ERR SAMPLE must be a positive integer: 100 shows one command in 100",
                        ));
                    }
                },
                _ => return Err(CommandError::SYNTAX),
            }
        }
        Ok(filter)
    }

    /// Adds a command with its subcommands, or an ACL category such as `@write`.
    fn add_commands(&mut self, name: &[u8]) -> Result<(), CommandError> {
        let named = table().by_full_name(name);
        let is_meant = |command: &CommandId| match name.strip_prefix(b"@") {
            Some(wanted) => {
                let mut categories = table().row(*command).acl().names();
                categories.any(|category| wanted.eq_ignore_ascii_case(category.as_bytes()))
            }
            None => {
                named.is_some() && (named == Some(*command) || named == table().parent(*command))
            }
        };
        let meant = Vec::from_iter(table().ids().filter(is_meant));
        let name = shortened(name).escape_ascii();
        if meant.is_empty() {
            return Err(CommandError::with(format!(
                "ERR Unknown command or category '{name}'"
            )));
        }
        if !meant.iter().copied().any(super::monitor::is_shown) {
            return Err(CommandError::with(format!(
                "ERR MONITOR never shows '{name}'. audit-log records administrative commands"
            )));
        }
        self.commands.resize(table().len(), false);
        for command in meant {
            self.commands[command.index()] = true;
        }
        Ok(())
    }

    /// True if a command matches COMMAND and KEY.
    pub fn admits_command(&self, command: CommandId, args: &Args<'_>) -> bool {
        let has_key = || {
            let positions = key_positions(table().row(command).keys, args);
            positions
                .iter()
                .filter_map(|at| args.get(*at))
                .any(|key| self.keys.admit(key))
        };
        self.commands.get(command.index()) != Some(&false) && (!self.keys.is_given() || has_key())
    }

    /// True if a client matches USER and NAME.
    pub fn admits_client(&self, user: &[u8], name: &[u8]) -> bool {
        self.users.admit(shortened(user)) && self.names.admit(shortened(name))
    }

    /// Decides at random, as each n-th command of a program's loop could always be the same one.
    #[inline]
    pub fn samples(&self, random: &mut Random) -> bool {
        self.sample <= 1 || random.below(self.sample) == 0
    }

    /// True if the filter needs to know the client of a command.
    pub fn needs_client(&self) -> bool {
        self.with_clients || self.users.is_given() || self.names.is_given()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    #[test]
    fn random_options_select_what_they_name() {
        let table = engine::command::table::install(&data_commands::rows());
        let words = |line: &str| OwnedArgs::from_iter(line.split(' ').map(str::as_bytes));
        let get = words("GET job:1");
        let command = table.resolve(&get.as_args()).unwrap();
        // For each kind of option, a value that matches and one that does not.
        let options = [
            ["COMMAND @read", "command set"],
            ["key job:?", "KEY GET"],
            ["USER shop", "USER ["],
            ["NAME *", "NAME key"],
        ];
        for seed in 0..2000 {
            let mut random = Random::new(seed);
            let mut line = "MONITOR".to_owned();
            let mut given = [[false; 2]; 4];
            for _ in 0..random.below(6) {
                let [kind, value] = [4, 2].map(|count| random.below(count) as usize);
                given[kind][value] = true;
                line += &format!(" {}", options[kind][value]);
            }
            let filter = MonitorFilter::parse(&words(&line).as_args()).unwrap();
            let admits = filter.admits_client(b"shop", b"")
                && filter.admits_command(command, &get.as_args());
            assert_eq!(admits, !given.contains(&[false, true]), "{line}");
            if let Some((incomplete, _)) = line.rsplit_once(' ') {
                assert!(
                    MonitorFilter::parse(&words(incomplete).as_args()).is_err(),
                    "{incomplete}"
                );
            }
        }
    }
}
