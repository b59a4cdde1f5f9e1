//! DIGEST, and the conditions of SET and DELEX on the old value: `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE`.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::value::string::StringRef;
use twox_hash::XxHash3_64;

pub(super) const IFEQ: Argument = Argument::new("ifeq-value", ArgumentKind::String).token("IFEQ");
pub(super) const IFNE: Argument = Argument::new("ifne-value", ArgumentKind::String).token("IFNE");
pub(super) const IFDEQ: Argument =
    Argument::new("ifdeq-digest", ArgumentKind::String).token("IFDEQ");
pub(super) const IFDNE: Argument =
    Argument::new("ifdne-digest", ArgumentKind::String).token("IFDNE");

/// Number of hexadecimal digits in a digest.
const DIGITS: usize = 16;
const NO_DIGEST: CommandError = CommandError::new("ERR must be exactly 16 hexadecimal characters");

pub(super) const DIGEST: Command = Command {
    head: Head::read("digest", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(2),
    docs: Docs::new(
        "string",
        "8.4.0",
        "O(N) for N bytes",
        "Returns the XXH3 hash of the string at a key",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(|context, args, reply| {
        match context.read_string(args.at(1))? {
            Some(string) => reply.bulk(&string.with_bytes(digest)),
            None => reply.null(),
        }
        Ok(())
    }),
    ..super::get::GET
};

fn digest(bytes: &[u8]) -> [u8; DIGITS] {
    let hash = XxHash3_64::oneshot(bytes);
    std::array::from_fn(|at| b"0123456789abcdef"[(hash >> (60 - 4 * at)) as usize & 15])
}

/// Condition on the string at a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    Equal,
    NotEqual,
    DigestEqual,
    DigestNotEqual,
}

impl Comparison {
    /// The condition that the word at index `at` names.
    pub(super) fn at(args: &Args<'_>, at: usize) -> Option<Self> {
        let words = [
            ("ifeq", Self::Equal),
            ("ifne", Self::NotEqual),
            ("ifdeq", Self::DigestEqual),
            ("ifdne", Self::DigestNotEqual),
        ];
        words
            .into_iter()
            .find_map(|(word, comparison)| args.is(at, word).then_some(comparison))
    }

    /// True if the condition is met. A missing key differs from every operand. Errors: a digest of the wrong length.
    pub(super) fn holds(
        self,
        string: Option<StringRef<'_>>,
        operand: &[u8],
    ) -> Result<bool, CommandError> {
        let is_equal = match (string, self) {
            (None, _) => false,
            (Some(string), Self::Equal | Self::NotEqual) => {
                string.with_bytes(|bytes| bytes == operand)
            }
            (Some(_), _) if operand.len() != DIGITS => return Err(NO_DIGEST),
            (Some(string), _) => string.with_bytes(digest).eq_ignore_ascii_case(operand),
        };
        Ok(is_equal == matches!(self, Self::Equal | Self::DigestEqual))
    }
}
