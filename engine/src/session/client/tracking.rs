//! The options of CLIENT TRACKING, and the mode that follows from them.

use crate::command::args::Args;
use crate::command::error::{CommandError, printed};
use crate::command::number::integer;
use crate::ordered::ColdSort;
use std::collections::BTreeSet;

/// Keys for which a client gets invalidations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// All keys that it reads.
    Reads,
    /// Only keys read by the command after CLIENT CACHING YES.
    OptIn {
        /// True if CLIENT CACHING YES was the last command.
        caches: bool,
    },
    /// All keys that it reads, except by the command after CLIENT CACHING NO.
    OptOut {
        /// True if CLIENT CACHING NO was the last command.
        skips: bool,
    },
    /// All keys that start with one of these prefixes, whether it reads them or not.
    Broadcast(BTreeSet<Box<[u8]>>),
}

/// Beginnings of keys.
pub type Prefixes = Vec<Box<[u8]>>;

/// Parsed options.
#[derive(Debug, Default)]
pub struct TrackingOptions {
    /// ID of the client that receives the invalidations.
    pub redirect: Option<u64>,
    prefixes: Prefixes,
    broadcast: bool,
    opt_in: bool,
    opt_out: bool,
    /// True for NOLOOP.
    pub no_loop: bool,
}

impl TrackingOptions {
    /// Parses the options after ON or OFF. REDIRECT may be given only once.
    pub fn read(args: &Args<'_>) -> Result<Self, CommandError> {
        let mut options = TrackingOptions::default();
        let mut at = 3;
        while at < args.len() {
            let value = args.get(at + 1);
            match (args.at(at).to_ascii_lowercase().as_slice(), value) {
                (b"redirect", Some(_)) if options.redirect.is_some_and(|id| id != 0) => {
                    return Err(CommandError::new(
                        "ERR A client can only redirect to a single other client",
                    ));
                }
                (b"redirect", Some(id)) => options.redirect = Some(integer(id)? as u64),
                (b"prefix", Some(prefix)) => options.prefixes.push(prefix.into()),
                (b"bcast", _) => options.broadcast = true,
                (b"optin", _) => options.opt_in = true,
                (b"optout", _) => options.opt_out = true,
                (b"noloop", _) => options.no_loop = true,
                _ => return Err(CommandError::SYNTAX),
            }
            let takes_value = args.is(at, "redirect") || args.is(at, "prefix");
            at += 1 + usize::from(takes_value);
        }
        Ok(options)
    }

    /// Returns the mode that replaces `before`, and the prefixes that the client did not track before.
    pub fn grant(&self, before: Option<&Mode>) -> Result<(Mode, Prefixes), CommandError> {
        self.check(before)?;
        Ok(match before {
            Some(Mode::Broadcast(there)) => self.listen(there)?,
            _ if self.broadcast => self.listen(&BTreeSet::new())?,
            Some(mode @ Mode::OptIn { .. }) if self.opt_in => (mode.clone(), Vec::new()),
            Some(mode @ Mode::OptOut { .. }) if self.opt_out => (mode.clone(), Vec::new()),
            _ if self.opt_in => (Mode::OptIn { caches: false }, Vec::new()),
            _ if self.opt_out => (Mode::OptOut { skips: false }, Vec::new()),
            _ => (Mode::Reads, Vec::new()),
        })
    }

    /// Checks the options against each other and against the current mode.
    fn check(&self, before: Option<&Mode>) -> Result<(), CommandError> {
        let was_broadcast = |mode: &Mode| matches!(mode, Mode::Broadcast(_));
        let switches = match before {
            Some(Mode::OptIn { .. }) => self.opt_out,
            Some(Mode::OptOut { .. }) => self.opt_in,
            _ => false,
        };
        let wrong = match () {
            () if !self.broadcast && !self.prefixes.is_empty() => {
                "ERR PREFIX option requires BCAST mode to be enabled"
            }
            () if before.is_some_and(|mode| was_broadcast(mode) != self.broadcast) => {
                "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it \
                 with a different mode."
            }
            () if self.broadcast && (self.opt_in || self.opt_out) => {
                "ERR OPTIN and OPTOUT are not compatible with BCAST"
            }
            () if self.opt_in && self.opt_out => {
                "ERR You can't specify both OPTIN mode and OPTOUT mode"
            }
            () if switches => {
                "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it \
                 with a different mode."
            }
            () => return Ok(()),
        };
        Err(CommandError::new(wrong))
    }

    /// Combines the existing prefixes `there` with the requested ones, and returns the new ones separately. Prefixes must not
    /// overlap. The only exception is the empty prefix, which is used when no prefix is given.
    fn listen(&self, there: &BTreeSet<Box<[u8]>>) -> Result<(Mode, Prefixes), CommandError> {
        let faulty = with_overlap(there.iter().chain(&self.prefixes).map(|it| &**it).collect());
        if let Some(index) = self.prefixes.iter().position(|it| faulty.contains(&**it)) {
            let prefix = &self.prefixes[index];
            if let Some(other) = there.iter().find(|other| overlap(prefix, other)) {
                return Err(overlapping(prefix, "an existing prefix", other));
            }
            let behind = &self.prefixes[index + 1..];
            if let Some(other) = behind.iter().find(|other| overlap(prefix, other)) {
                return Err(overlapping(prefix, "another provided prefix", other));
            }
        }
        let mut wanted = self.prefixes.clone();
        if wanted.is_empty() {
            wanted.push(Box::default());
        }
        wanted.retain(|prefix| !there.contains(prefix));
        let all = there.iter().chain(&wanted).cloned().collect();
        Ok((Mode::Broadcast(all), wanted))
    }
}

/// The prefixes that overlap with another one. Sorting puts each right before its extensions.
fn with_overlap(mut prefixes: Vec<&[u8]>) -> BTreeSet<&[u8]> {
    prefixes.cold_sort();
    let mut found = BTreeSet::new();
    prefixes.dedup_by(|later, kept| {
        let extends = later.starts_with(kept);
        if extends {
            found.extend([*later, *kept]);
        }
        extends
    });
    found
}

fn overlap(one: &[u8], other: &[u8]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

fn overlapping(prefix: &[u8], whose: &str, other: &[u8]) -> CommandError {
    CommandError::with(format!(
        "ERR Prefix '{}' overlaps with {whose} '{}'. Prefixes for a single client must not overlap.",
        printed(prefix),
        printed(other)
    ))
}
