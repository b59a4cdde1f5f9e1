//! Command rules of a selector: `+get -@write +config|get +select|0`.
//!
//! The rules are stored as given, without those that later ones override, together with their result: a bit for each command.
//!
//! Invariant: applying the stored rules in order gives the bits and the first arguments. They start from all commands or from
//! none, as `covers_future` says.

use engine::command::args::Args;
use engine::command::flags::Acl;
use engine::command::missing::missing_feature;
use engine::command::table::{CommandId, table};
use engine::ordered::OrderedMap;

use super::rule::{RuleError, has_blanks};
use engine::command::listing::{is_listed, subcommands};

/// Command rules, and the set of commands that they allow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandRules {
    /// Rules `+name` or `-name` in lower case, with `@` before a category.
    rules: Vec<Box<[u8]>>,
    /// One bit per command number.
    allowed: Vec<u64>,
    /// True if every command is allowed.
    is_everything: bool,
    /// True if the rules start from all commands, so that future commands are allowed, too.
    covers_future: bool,
    /// Commands that are allowed only with one of these first arguments.
    first_arguments: OrderedMap<CommandId, Vec<Box<[u8]>>>,
}

impl CommandRules {
    /// Rules that allow no command.
    pub fn nothing() -> Self {
        CommandRules {
            rules: Vec::new(),
            allowed: vec![0; table().len().div_ceil(64)],
            is_everything: false,
            covers_future: false,
            first_arguments: OrderedMap::new(),
        }
    }

    /// Rules that allow all commands, including future ones.
    pub fn everything() -> Self {
        CommandRules {
            allowed: vec![u64::MAX; table().len().div_ceil(64)],
            is_everything: true,
            covers_future: true,
            ..Self::nothing()
        }
    }

    /// True if every command is allowed.
    pub fn is_everything(&self) -> bool {
        self.is_everything
    }

    /// True if `command`, as resolved by [`as_clients_know_it`], may run with these arguments.
    #[inline(always)]
    pub(super) fn allow(&self, command: CommandId, args: &Args<'_>) -> bool {
        self.is_everything || self.has(command) || self.allow_first_argument(command, args)
    }

    /// True if FORWARD is allowed, by which a server proves that it belongs to the cluster.
    pub(super) fn allow_forwarding(&self) -> bool {
        let forward = table().by_original_name(b"forward");
        forward.is_some_and(|forward| self.has(forward))
    }

    fn allow_first_argument(&self, command: CommandId, args: &Args<'_>) -> bool {
        let words = self.first_arguments.get(&command);
        words.zip(args.get(1)).is_some_and(|(words, given)| {
            words
                .iter()
                .any(|allowed| allowed.eq_ignore_ascii_case(given))
        })
    }

    /// Applies a rule `+..` or `-..`.
    ///
    /// # Errors
    /// The rule is invalid. Then nothing changes.
    pub(super) fn apply(&mut self, rule: &[u8]) -> Result<(), RuleError> {
        match rule {
            _ if rule.eq_ignore_ascii_case(b"+@all") => *self = Self::everything(),
            _ if rule.eq_ignore_ascii_case(b"-@all") => *self = Self::nothing(),
            // Such rules are kept without effect, so that the files of newer servers can be read.
            [b'+' | b'-', name @ ..]
                if missing_feature(name).is_some() && command_named(name).is_none() =>
            {
                self.note(rule)
            }
            [sign, b'@', category @ ..] => {
                let category = category_named(category).ok_or(RuleError::Unknown)?;
                for command in table().ids() {
                    if table().row(command).acl().intersects(category) {
                        self.set_with_subcommands(command, *sign == b'+');
                    }
                }
                self.note(rule);
            }

            [b'+', name @ ..] => self.add(rule, name)?,
            [b'-', name @ ..] => {
                let command = command_named(name).ok_or(RuleError::Unknown)?;
                self.set_with_subcommands(command, false);
                self.note(rule);
            }
            _ => return Err(RuleError::Syntax),
        }
        Ok(())
    }

    fn add(&mut self, rule: &[u8], name: &[u8]) -> Result<(), RuleError> {
        let Some(bar) = name.iter().rposition(|byte| *byte == b'|') else {
            let command = command_named(name).ok_or(RuleError::Unknown)?;
            self.set_with_subcommands(command, true);
            self.note(rule);
            return Ok(());
        };
        let (parent, word) = (&name[..bar], &name[bar + 1..]);
        let parent = command_named(parent).ok_or(RuleError::Unknown)?;
        if table().parent(parent).is_some() {
            return Err(RuleError::FirstArgumentOfSubcommand);
        }
        if word.is_empty() || has_blanks(word) {
            return Err(RuleError::Syntax);
        }
        if subcommands(parent).is_empty() {
            let words = self.first_arguments.entry(parent).or_default();
            if !words.iter().any(|known| known.eq_ignore_ascii_case(word)) {
                words.push(word.into());
            }
        } else {
            let command = command_named(name).ok_or(RuleError::Unknown)?;
            self.set_with_subcommands(command, true);
        }
        self.note(rule);
        Ok(())
    }

    fn has(&self, command: CommandId) -> bool {
        let index = command.index();
        self.allowed[index / 64] & (1 << (index % 64)) != 0
    }

    fn set_with_subcommands(&mut self, command: CommandId, allowed: bool) {
        self.set(command, allowed);
        self.first_arguments.remove(&command);
        for subcommand in subcommands(command) {
            self.set(subcommand, allowed);
        }
    }

    fn set(&mut self, command: CommandId, allowed: bool) {
        let (index, bit) = (command.index() / 64, 1 << (command.index() % 64));
        if allowed {
            self.allowed[index] |= bit;
            // Commands that were denied and allowed again don't restrict anything.
            let is_all = self.allowed.iter().all(|bits| *bits == u64::MAX);
            self.is_everything |= self.covers_future && is_all;
        } else {
            self.allowed[index] &= !bit;
            self.is_everything = false;
        }
    }

    /// Stores a rule and removes earlier ones about the same command or category, or about a part of it.
    fn note(&mut self, rule: &[u8]) {
        let rule = rule.to_ascii_lowercase();
        let is_part = |earlier: &[u8]| {
            let rest = earlier[1..].strip_prefix(&rule[1..]);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(b"|"))
        };
        self.rules.retain(|earlier| !is_part(earlier));
        self.rules.push(rule.into());
    }

    /// Rules that reproduce these permissions, starting with `+@all` or `-@all`.
    pub fn words(&self) -> impl Iterator<Item = &[u8]> {
        let first: &[u8] = if self.covers_future {
            b"+@all"
        } else {
            b"-@all"
        };
        std::iter::once(first).chain(self.rules.iter().map(AsRef::as_ref))
    }
}

/// Command or subcommand with this full name, in any case. Rules refer to original names, not to those of `rename-command`.
fn command_named(name: &[u8]) -> Option<CommandId> {
    table().by_original_name(name).filter(|id| is_listed(*id))
}

/// Category with this name, in any case.
pub fn category_named(name: &[u8]) -> Option<Acl> {
    Acl::from_name(str::from_utf8(&name.to_ascii_uppercase()).ok()?)
}

/// Maps a subcommand that is hidden from clients to its container command; returns other commands unchanged.
pub fn as_clients_know_it(command: CommandId) -> CommandId {
    match table().parent(command) {
        Some(parent) if !is_listed(command) => parent,
        _ => command,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    fn rules(words: &str) -> CommandRules {
        crate::testing::register();
        let mut rules = CommandRules::nothing();
        for word in words.split_ascii_whitespace() {
            rules.apply(word.as_bytes()).expect(word);
        }
        rules
    }

    fn shown(words: &str) -> String {
        let words = rules(words).words().collect::<Vec<_>>().join(&b' ');
        String::from_utf8(words).expect("UTF-8")
    }

    fn allow(words: &str, command: &str) -> bool {
        let rules = rules(words);
        let args: OwnedArgs = command.split(' ').map(str::as_bytes).collect();
        let args = args.as_args();
        let id = table().resolve(&args).expect(command);
        rules.allow(as_clients_know_it(id), &args)
    }

    #[test]
    fn overridden_rules_are_removed() {
        for (given, kept) in [
            ("", "-@all"),
            ("+@all -@hash -@slow +hget", "+@all -@hash -@slow +hget"),
            (
                "+@all -@hash -@slow +hget -@hash",
                "+@all -@slow +hget -@hash",
            ),
            (
                "+@all -@slow +hget -@hash +@hash",
                "+@all -@slow +hget +@hash",
            ),
            ("-@string -@slow +@all", "+@all"),
            ("+@HASH +@hash +@HaSh", "-@all +@hash"),
            ("+HGET +hget", "-@all +hget"),
            (
                "+@hash +@slow +@set +@set +@slow +@hash",
                "-@all +@set +@slow +@hash",
            ),
            ("+hget -hset +hset -hget", "-@all +hset -hget"),
            (
                "+client|list +client|list +config|get +config",
                "-@all +client|list +config",
            ),
            (
                "+select|0 +select|0 +debug|segfault +debug",
                "-@all +select|0 +debug",
            ),
            ("-@dangerous", "-@all -@dangerous"),
            ("+config +config|get -config|set +config", "-@all +config"),
            ("+get +getset", "-@all +get +getset"),
        ] {
            assert_eq!(shown(given), kept, "{given}");
            assert_eq!(rules(kept), rules(given), "{given}");
        }
    }

    #[test]
    fn commands_are_allowed_by_name_category_and_first_argument() {
        for (words, command, expected) in [
            ("+get", "get a", true),
            ("+get", "set a b", false),
            ("+@all -get", "get a", false),
            ("+@all -get", "set a b", true),
            ("+@string -@write", "get a", true),
            ("+@string -@write", "set a b", false),
            ("+config", "config get a", true),
            ("+config -config|set", "config set a b", false),
            ("+config|get", "config get a", true),
            ("+config|get", "config set a b", false),
            ("+@all -client +client|id", "client id", true),
            ("+@all -client +client|id", "client list", false),
            ("+select|0", "select 0", true),
            ("+select|0", "select 1", false),
            ("+select|0 -select", "select 0", false),
            ("+debug|object", "debug object a", true),
            ("+debug|object", "debug jmap", false),
            ("+@all -debug", "debug object a", false),
            ("+@stream", "xinfo stream a", true),
        ] {
            assert_eq!(allow(words, command), expected, "{words}: {command}");
        }
    }

    #[test]
    fn wrong_rules_change_nothing() {
        crate::testing::register();
        for (rule, why) in [
            ("+nope", RuleError::Unknown),
            ("-nope", RuleError::Unknown),
            ("+@nope", RuleError::Unknown),
            ("+@", RuleError::Unknown),
            ("+", RuleError::Unknown),
            ("-get|a", RuleError::Unknown),
            ("+get|", RuleError::Syntax),
            ("+get|a|b", RuleError::Unknown),
            ("+config|", RuleError::Syntax),
            ("+config|nope", RuleError::Unknown),
            ("-config|nope", RuleError::Unknown),
            ("+config|get|x", RuleError::FirstArgumentOfSubcommand),
            ("get", RuleError::Syntax),
        ] {
            let mut rules = CommandRules::nothing();
            assert_eq!(rules.apply(rule.as_bytes()), Err(why), "{rule}");
            assert_eq!(rules, CommandRules::nothing());
        }
    }
}
