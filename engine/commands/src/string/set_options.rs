//! The options of SET.

use super::comparison::Comparison;
use super::expiry_option::{ExpiryOption, Purpose};
use engine::command::args::Args;
use engine::command::error::CommandError;

/// Condition under which SET writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Condition {
    /// Writes in any case.
    #[default]
    Always,
    /// `NX`: writes only if the key does not exist.
    IfAbsent,
    /// `XX`: writes only if the key exists.
    IfPresent,
}

impl Condition {
    pub(super) fn allows(self, present: bool) -> bool {
        match self {
            Condition::Always => true,
            Condition::IfAbsent => !present,
            Condition::IfPresent => present,
        }
    }
}

/// Options after the key and the value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SetOptions<'a> {
    pub condition: Condition,
    /// Condition on the old value, with the index of its operand.
    pub comparison: Option<(Comparison, usize)>,
    /// `GET`: SET replies with the old value.
    pub returns_old: bool,
    pub expiry: ExpiryOption<'a>,
}

impl<'a> SetOptions<'a> {
    /// Parses the words from index `first` on. Errors: an unknown option, or two that exclude each other.
    #[inline(always)]
    pub(super) fn parse(args: &Args<'a>, first: usize) -> Result<Self, CommandError> {
        match first < args.len() {
            true => Self::parse_words(args, first),
            false => Ok(SetOptions::default()),
        }
    }

    #[inline(always)]
    fn parse_words(args: &Args<'a>, first: usize) -> Result<Self, CommandError> {
        let mut options = SetOptions::default();
        let mut at = first;
        while at < args.len() {
            let used = options.expiry.take(args, at, Purpose::Write)?;
            at += used.max(1);
            if used > 0 {
                continue;
            }
            let word = args.at(at - 1);
            if word.eq_ignore_ascii_case(b"get") {
                options.returns_old = true;
            } else if word.eq_ignore_ascii_case(b"nx") && options.condition != Condition::IfPresent
            {
                options.condition = Condition::IfAbsent;
            } else if word.eq_ignore_ascii_case(b"xx") && options.condition != Condition::IfAbsent {
                options.condition = Condition::IfPresent;
            } else {
                options.take_comparison(args, at - 1)?;
                at += 1;
            }
        }
        Ok(options)
    }

    /// Parses the condition at index `at`. As in Redis, `NX` or `XX` may follow it but not precede it.
    fn take_comparison(&mut self, args: &Args<'_>, at: usize) -> Result<(), CommandError> {
        let new = Comparison::at(args, at).ok_or(CommandError::SYNTAX)?;
        let conflicts = self.comparison.is_some_and(|(old, _)| old != new);
        if conflicts || self.condition != Condition::Always || at + 1 == args.len() {
            return Err(CommandError::SYNTAX);
        }
        self.comparison = Some((new, at + 1));
        Ok(())
    }
}
