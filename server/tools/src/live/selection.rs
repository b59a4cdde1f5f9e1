//! The keys that a copy is about, and the databases that they get on the target. All other keys stay as they are on both sides.

use super::Key;
use cluster::slots::{Slot, SlotSet};
use data::key::glob::{Case, matches};
use std::ffi::OsString;
use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::str::FromStr;

/// A database of the source, and its number on the target.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mapping {
    source: u32,
    target: u32,
}

impl FromStr for Mapping {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (source, target) = text.split_once(':').unwrap_or((text, text));
        let number = |text: &str| {
            text.parse::<u16>()
                .map(u32::from)
                .map_err(|_| "the form is 3, or 3:0 for database 0 of the target")
        };
        Ok(Mapping {
            source: number(source)?,
            target: number(target)?,
        })
    }
}

/// The default selects everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct Selection {
    /// Empty for all databases.
    databases: Vec<Mapping>,
    /// Empty for all names.
    patterns: Vec<Vec<u8>>,
    slots: Option<Box<SlotSet>>,
}

impl Selection {
    /// Errors: two databases would be joined, or one would be copied twice.
    pub(crate) fn new(databases: &[Mapping], patterns: &[OsString]) -> Result<Selection, String> {
        for (index, one) in databases.iter().enumerate() {
            if databases[..index]
                .iter()
                .any(|other| one.source == other.source || one.target == other.target)
            {
                return Err("--db may name each database only once on each side".to_owned());
            }
        }
        Ok(Selection {
            databases: databases.to_vec(),
            patterns: patterns
                .iter()
                .map(|pattern| pattern.as_bytes().to_vec())
                .collect(),
            slots: None,
        })
    }

    pub(crate) fn of_slots(slots: Option<&SlotSet>) -> Selection {
        Selection {
            slots: slots.cloned().map(Box::new),
            ..Selection::default()
        }
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.databases.is_empty() && !self.filters_names()
    }

    /// True if it has only a part of a database, so that a server's counts of keys say nothing about it.
    pub(crate) fn filters_names(&self) -> bool {
        !self.patterns.is_empty() || self.slots.is_some()
    }

    pub(crate) fn slots(&self) -> Option<&SlotSet> {
        self.slots.as_deref()
    }

    /// Search indexes belong to database 0.
    pub(crate) fn has_indexes(&self) -> bool {
        self.target_db(0) == Some(0)
    }

    /// True if the keys of database 0 go to another one, where no index can follow them.
    pub(crate) fn leaves_indexes_behind(&self) -> bool {
        self.target_db(0).is_some_and(|db| db != 0)
    }

    /// None for a database that is not selected.
    pub(crate) fn target_db(&self, source: u32) -> Option<u32> {
        let found = self
            .databases
            .iter()
            .find(|mapping| mapping.source == source);
        found
            .map(|mapping| mapping.target)
            .or(self.databases.is_empty().then_some(source))
    }

    /// None for a database that gets no keys.
    pub(super) fn source_db(&self, target: u32) -> Option<u32> {
        let found = self
            .databases
            .iter()
            .find(|mapping| mapping.target == target);
        found
            .map(|mapping| mapping.source)
            .or(self.databases.is_empty().then_some(target))
    }

    pub(crate) fn has(&self, Key { db, name }: &Key) -> bool {
        self.target_db(*db).is_some()
            && (self.patterns.is_empty()
                || self
                    .patterns
                    .iter()
                    .any(|pattern| matches(pattern, name, Case::Exact)))
            && self
                .slots
                .as_ref()
                .is_none_or(|slots| slots.contains(Slot::of(name)))
    }

    /// The pattern with which a server can filter the keys itself.
    pub(super) fn only_pattern(&self) -> Option<&[u8]> {
        match &self.patterns[..] {
            [pattern] => Some(pattern),
            _ => None,
        }
    }
}

/// The options of `darter import` that make it, each with a blank after it.
impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Mapping { source, target } in &self.databases {
            write!(f, "--db={source}:{target} ")?;
        }
        self.patterns
            .iter()
            .try_for_each(|pattern| write!(f, "--match={} ", pattern.escape_ascii()))
    }
}
