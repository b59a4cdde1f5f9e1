//! Channels that a selector allows: all, or those that match one of its glob patterns (`&p`).

use engine::key::glob::{Case, matches};
use engine::ordered::OrderedSet;

use super::rule::{RuleError, has_blanks};

/// Channel argument of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named<'a> {
    /// Name of a channel.
    Channel(&'a [u8]),
    /// Pattern, as of PSUBSCRIBE. It is allowed only if the selector has exactly the same one.
    Pattern(&'a [u8]),
}

/// Channels that a selector allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Channels {
    /// All channels.
    All,
    /// Channels that match one of these glob patterns.
    /// The list has their order, and the set finds them.
    Of(Vec<Box<[u8]>>, OrderedSet<Box<[u8]>>),
}

impl Channels {
    /// No channels.
    pub const NONE: Self = Channels::Of(Vec::new(), OrderedSet::new());

    /// True if the channel or the pattern is allowed.
    pub(crate) fn permit(&self, named: Named<'_>) -> bool {
        let Channels::Of(globs, known) = self else {
            return true;
        };
        match named {
            Named::Channel(name) => globs.iter().any(|glob| matches(glob, name, Case::Exact)),
            Named::Pattern(pattern) => known.contains(pattern),
        }
    }

    /// Adds a glob pattern.
    ///
    /// # Errors
    /// All channels are allowed already, or the pattern contains blanks. Then nothing changes.
    pub(super) fn add(&mut self, glob: &[u8]) -> Result<(), RuleError> {
        let Channels::Of(globs, known) = self else {
            return Err(RuleError::AllChannelsAlready);
        };
        if has_blanks(glob) {
            return Err(RuleError::Syntax);
        }
        if known.insert(glob.into()) {
            globs.push(glob.into());
        }
        Ok(())
    }

    /// The glob patterns; empty if all channels are allowed.
    pub(crate) fn globs(&self) -> &[Box<[u8]>] {
        match self {
            Channels::All => &[],
            Channels::Of(globs, _) => globs,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels_must_match_and_patterns_must_be_equal() {
        let mut channels = Channels::NONE;
        assert!(!channels.permit(Named::Channel(b"a")));
        channels.add(b"news:*").expect("the pattern is valid");
        channels.add(b"news:*").expect("the pattern is valid");
        assert_eq!(channels.globs().len(), 1);
        assert!(channels.permit(Named::Channel(b"news:1")));
        assert!(channels.permit(Named::Pattern(b"news:*")));
        assert!(!channels.permit(Named::Pattern(b"news:1")));
        assert!(Channels::All.permit(Named::Pattern(b"*")));
        assert_eq!(Channels::All.add(b"a"), Err(RuleError::AllChannelsAlready));
        assert_eq!(channels.add(b"a b"), Err(RuleError::Syntax));
    }
}
