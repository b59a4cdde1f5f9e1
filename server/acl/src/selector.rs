//! Selector: a set of allowed commands, with the keys and channels they may access. A user has a root selector, and optionally
//! others in parentheses.

use super::channel_pattern::Channels;
use super::check::Use;
use super::command_rules::CommandRules;
use super::databases::Databases;
use super::denial::Denial;
use super::key_pattern::{KeyPattern, Permission};
use super::rule::RuleError;
use engine::command::traits::Traits;
use engine::ordered::OrderedMap;

/// Allowed keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Keys {
    /// All keys.
    All,
    /// Keys that match one of these patterns. The map has the index of each glob.
    Of(Vec<KeyPattern>, OrderedMap<Box<[u8]>, usize>),
}

impl Keys {
    const NONE: Self = Keys::Of(Vec::new(), OrderedMap::new());

    #[inline(always)]
    fn permit(&self, key: &[u8], needed: Permission) -> bool {
        match self {
            Keys::All => true,
            Keys::Of(patterns, _) => patterns.iter().any(|pattern| pattern.permits(key, needed)),
        }
    }

    /// True if every key may be read.
    fn permit_reading_all(&self) -> bool {
        match self {
            Keys::All => true,
            Keys::Of(patterns, _) => patterns.iter().any(KeyPattern::permits_reading_all),
        }
    }

    fn add(&mut self, rule: &[u8]) -> Result<(), RuleError> {
        let Keys::Of(patterns, indices) = self else {
            return Err(RuleError::AllKeysAlready);
        };
        let new = KeyPattern::read(rule)?;
        let index = *indices.entry(new.glob().into()).or_insert(patterns.len());
        match patterns.get_mut(index) {
            Some(known) => known.widen(&new),
            None => patterns.push(new),
        }
        Ok(())
    }
}

/// Allowed commands, with the keys and channels they may access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector {
    keys: Keys,
    channels: Channels,
    databases: Databases,
    commands: CommandRules,
}

impl Selector {
    /// A selector without commands and keys, and with these channels.
    pub fn new(channels: Channels) -> Self {
        Selector {
            keys: Keys::NONE,
            channels,
            databases: Databases::All,
            commands: CommandRules::nothing(),
        }
    }

    /// A selector that allows everything.
    pub fn everything() -> Self {
        Selector {
            keys: Keys::All,
            channels: Channels::All,
            databases: Databases::All,
            commands: CommandRules::everything(),
        }
    }

    /// Parses `(rule ..)`.
    ///
    /// # Errors
    /// A rule is wrong. Rules that end with a parenthesis are refused, because the selector could not be written as text.
    pub(super) fn read(rule: &[u8], channels: Channels) -> Result<Self, RuleError> {
        let inside = rule
            .strip_prefix(b"(")
            .and_then(|rest| rest.strip_suffix(b")"))
            .ok_or(RuleError::Syntax)?;
        let mut selector = Self::new(channels);
        for word in inside.split(u8::is_ascii_whitespace) {
            match word {
                [] => {}
                [.., b')'] => return Err(RuleError::Syntax),
                word => selector.apply(word)?,
            }
        }
        Ok(selector)
    }

    /// Applies a rule.
    ///
    /// # Errors
    /// The rule is wrong. Then nothing changes.
    pub(super) fn apply(&mut self, rule: &[u8]) -> Result<(), RuleError> {
        match rule.to_ascii_lowercase().as_slice() {
            b"allkeys" | b"~*" => self.keys = Keys::All,
            b"resetkeys" => self.keys = Keys::NONE,
            b"allchannels" | b"&*" => self.channels = Channels::All,
            b"resetchannels" => self.channels = Channels::NONE,
            b"allcommands" => self.commands = CommandRules::everything(),
            b"nocommands" => self.commands = CommandRules::nothing(),
            b"alldbs" => self.databases = Databases::All,
            b"resetdbs" => self.databases = Databases::NONE,
            [b'd', b'b', b'=', list @ ..] => self.databases = Databases::read(list)?,
            [b'~' | b'%', ..] => self.keys.add(rule)?,
            [b'&', ..] => self.channels.add(&rule[1..])?,
            [b'+' | b'-', ..] => self.commands.apply(rule)?,
            _ => return Err(RuleError::Syntax),
        }
        Ok(())
    }

    /// Allowed channels.
    pub fn channels(&self) -> &Channels {
        &self.channels
    }

    /// Allowed commands.
    pub fn commands(&self) -> &CommandRules {
        &self.commands
    }

    /// True if everything is allowed.
    pub fn is_everything(&self) -> bool {
        self.commands.is_everything()
            && self.databases == Databases::All
            && matches!(self.keys, Keys::All)
            && matches!(self.channels, Channels::All)
    }

    /// Checks a command with its keys and channels.
    #[inline(always)]
    pub(super) fn check(&self, request: &Use<'_>) -> Result<(), Denial> {
        if !request.needs_no_login() && !self.commands.allow(request.command, &request.args) {
            return Err(Denial::Command);
        }
        if request.row.has(Traits::FROM_NODES) && !self.is_for_nodes() {
            return Err(Denial::Command);
        }
        if matches!(self.databases, Databases::Of(_)) {
            self.databases.check(request)?;
        }
        let is_permitted = |(key, most_needed)| self.keys.permit(key, most_needed);
        if !matches!(self.keys, Keys::All) && !request.only_key().is_some_and(is_permitted) {
            for (at, flags) in request.keys() {
                let needed = Permission::needed_for(*flags);
                if !self.keys.permit(request.args.at(*at), needed) {
                    return Err(Denial::Key(*at));
                }
            }
        }
        if request.row.channels().is_some() && !matches!(self.channels, Channels::All) {
            for (at, named) in request.channels() {
                if !self.channels.permit(named) {
                    return Err(Denial::Channel(at));
                }
            }
        }
        Ok(())
    }

    /// True if it has the rules of a `masteruser`. A category such as `@search` does not tell, as applications have it, too.
    #[cold]
    fn is_for_nodes(&self) -> bool {
        self.commands.allow_forwarding() && self.permits_prefix(b"", true)
    }

    /// True if a command may read keys that are not among its arguments.
    pub(super) fn permits_reading_all(&self) -> bool {
        self.keys.permit_reading_all()
    }

    /// See [`crate::check::may_read_key`].
    pub(super) fn permits_reading(&self, db: engine::shard::DbIndex, key: &[u8]) -> bool {
        let needed = Permission {
            read: true,
            write: false,
        };
        self.databases.has(db.0.into())
            && match &self.keys {
                Keys::All => true,
                Keys::Of(patterns, _) => {
                    patterns.iter().any(|pattern| pattern.permits(key, needed))
                }
            }
    }

    /// See [`crate::check::may_use_prefix`].
    pub(super) fn permits_prefix(&self, prefix: &[u8], write: bool) -> bool {
        let needed = Permission { read: true, write };
        self.databases.has(0)
            && match &self.keys {
                Keys::All => true,
                Keys::Of(patterns, _) => {
                    patterns.iter().any(|it| it.permits_prefix(prefix, needed))
                }
            }
    }

    /// Visits the patterns of the keys that are allowed in a database.
    pub(super) fn each_pattern(
        &self,
        db: engine::shard::DbIndex,
        mut visit: impl FnMut(&[u8], Permission),
    ) {
        match &self.keys {
            _ if !self.databases.has(db.0.into()) => {}
            Keys::All => visit(b"*", Permission::BOTH),
            Keys::Of(patterns, _) => {
                for pattern in patterns {
                    visit(pattern.glob(), pattern.permission);
                }
            }
        }
    }

    /// Rules for the allowed keys, separated by blanks.
    pub fn key_rules(&self) -> Vec<u8> {
        match &self.keys {
            Keys::All => b"~*".to_vec(),
            Keys::Of(patterns, _) => {
                let rules: Vec<Vec<u8>> = patterns.iter().map(KeyPattern::rule).collect();
                rules.join(&b' ')
            }
        }
    }

    /// Rules for the allowed channels, separated by blanks.
    pub fn channel_rules(&self) -> Vec<u8> {
        match &self.channels {
            Channels::All => b"&*".to_vec(),
            Channels::Of(globs, _) => {
                let rules = globs.iter().map(|glob| [b"&", &glob[..]].concat());
                rules.collect::<Vec<_>>().join(&b' ')
            }
        }
    }

    /// The numbers in the rule `db=`.
    pub(super) fn named_databases(&self) -> Vec<i64> {
        match &self.databases {
            Databases::All => Vec::new(),
            Databases::Of(numbers) => numbers.iter().copied().collect(),
        }
    }

    /// Rule for the allowed databases; None if all are allowed.
    pub fn database_rule(&self) -> Option<String> {
        self.databases.rule()
    }

    /// Rules for the allowed commands, separated by blanks.
    pub fn command_rules(&self) -> Vec<u8> {
        self.commands.words().collect::<Vec<_>>().join(&b' ')
    }

    /// As [`Selector::rules`], with neighbors of one kind sorted. Only the order of a `+` and a `-` has an effect.
    pub(super) fn sorted_rules(&self) -> Vec<u8> {
        let rules = self.rules();
        let mut words = Vec::from_iter(rules.split(|byte| *byte == b' '));
        let kind = |word: &[u8]| {
            word.first()
                .map(|&sign| if sign == b'%' { b'~' } else { sign })
        };
        for neighbors in words.chunk_by_mut(|one, other| kind(one) == kind(other)) {
            neighbors.sort_unstable();
        }
        words.join(&b' ')
    }

    /// Rules that turn an empty selector into this one.
    pub(super) fn rules(&self) -> Vec<u8> {
        let reset = match self.channels {
            Channels::All => Vec::new(),
            Channels::Of(..) => b"resetchannels".to_vec(),
        };
        let parts = [
            self.key_rules(),
            reset,
            self.channel_rules(),
            self.database_rule().unwrap_or_default().into_bytes(),
            self.command_rules(),
        ];
        let parts = parts.into_iter().filter(|part| !part.is_empty());
        parts.collect::<Vec<_>>().join(&b' ')
    }
}
