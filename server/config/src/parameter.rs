//! A row of the parameter table, with all data that parsing, CONFIG GET, SET and REWRITE, flags and `--help` need.

use super::settings::Settings;
use super::value::{Kind, Reason, ValueLine};

/// Set of properties of a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marks(u16);

impl Marks {
    /// No special property: a single word that can be changed at run time.
    pub const NONE: Self = Self(0);
    /// Can be set only at the start.
    pub(crate) const IMMUTABLE: Self = Self(1);
    /// Can be changed at run time only if `enable-protected-configs` allows it.
    pub const PROTECTED: Self = Self(1 << 1);
    /// Found by its exact name only, not by patterns of CONFIG GET; omitted from `--help`.
    pub(crate) const HIDDEN: Self = Self(1 << 2);
    /// Takes any number of words and checks the number itself.
    pub const MULTI: Self = Self(1 << 3);
    /// Its value is kept out of logs, MONITOR and the slow log.
    pub const SECRET: Self = Self(1 << 4);
    /// Can't be changed while a data set is loaded.
    pub(crate) const NOT_LOADING: Self = Self(1 << 5);
    /// Names an external resource such as a file, so that setting the same value again counts as a change.
    pub(crate) const VOLATILE: Self = Self(1 << 6);
    /// Unknown to Redis 7.2. `CONFIG GET *` finds it only if the reported version of Redis has it, as tools may try to set all
    /// parameters they find on a Redis server. It is found by its name or its prefix, and listed in `--help`.
    pub const OWN: Self = Self(1 << 7);
    /// Unknown to newer versions of Redis and to Valkey, too. Includes [`Marks::OWN`].
    pub const DARTER: Self = Self(1 << 8).and(Self::OWN);
    /// Is not implemented, so its type accepts only the default.
    pub(crate) const ONLY_DEFAULT: Self = Self(1 << 9);

    /// A list to which each further line of the configuration adds. An empty word clears it. Includes [`Marks::MULTI`].
    pub(crate) const LIST: Self = Self(1 << 10).and(Self::MULTI);

    /// Must be the same on all servers of a group or cluster. Otherwise a failover or a move of slots changes what clients get.
    pub const SAME_EVERYWHERE: Self = Self(1 << 11);
    /// Must be the same on a primary and its replicas. The shards of a cluster may differ in it.
    pub const SAME_IN_SHARD: Self = Self(1 << 12);
    /// Names an address, a file or the role of one server, so its value does not suit another server.
    pub const LOCAL: Self = Self(1 << 13);

    /// Union of both sets.
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// True if this set contains all of `other`.
    pub const fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

/// Effect of setting a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Changes the server's behaviour.
    Acts,
    /// None: the value is accepted and stored only. Contains the reason.
    Ignored(&'static str),
}

/// Parses words into the parameter's field, as its kind allows.
type Assign = fn(&mut Settings, &[&[u8]], &Kind) -> Result<(), Reason>;

/// Definition of a parameter: names, accepted values, and access to its field of [`Settings`].
#[derive(Debug)]
pub struct Parameter {
    /// Name that CONFIG REWRITE uses.
    pub name: &'static str,
    /// Another name that Redis has for the same parameter.
    pub alias: Option<&'static str>,
    /// Description for `--help`, in one or two sentences.
    pub about: &'static str,
    /// Accepted values.
    pub kind: Kind,
    /// Properties.
    pub marks: Marks,
    /// Effect of setting it.
    pub effect: Effect,
    /// Location of the value in [`Settings`]: name of the topic, name of the field.
    pub(super) place: (&'static str, &'static str),
    pub(super) show: fn(&Settings) -> Vec<u8>,
    pub(super) assign: Assign,
    pub(super) lines: fn(&Settings, &Settings, &Kind) -> Vec<ValueLine>,
    pub(super) same: fn(&Settings, &Settings) -> bool,
}

impl Parameter {
    /// Value in the form of CONFIG GET.
    pub fn show(&self, settings: &Settings) -> Vec<u8> {
        (self.show)(settings)
    }

    /// Sets the value from words.
    ///
    /// # Errors
    /// The reason in Redis's words; then the settings are unchanged.
    pub fn assign(&self, settings: &mut Settings, words: &[&[u8]]) -> Result<(), Reason> {
        if !self.marks.has(Marks::MULTI) && words.len() != 1 {
            return Err("wrong number of arguments".into());
        }
        (self.assign)(settings, words, &self.kind)
    }

    /// Lines that store the value in a configuration file, without the name.
    pub fn lines(&self, settings: &Settings, default: &Settings) -> Vec<ValueLine> {
        let mut lines = (self.lines)(settings, default, &self.kind);
        // An unset value needs a line only if `DARTER_DEFAULTS` sets it.
        if lines.is_empty() && !self.same(settings, default) {
            let text = if self.name == "replicaof" {
                "no one"
            } else {
                "\"\""
            };
            lines.push(ValueLine::needed(text.into()));
        }
        lines
    }

    /// True if both settings have the same value for this parameter.
    pub fn same(&self, one: &Settings, other: &Settings) -> bool {
        (self.same)(one, other)
    }

    /// Name and alias.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        std::iter::once(self.name).chain(self.alias)
    }
}
