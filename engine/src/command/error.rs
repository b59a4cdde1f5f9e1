//! Error replies of commands. Their texts are those of Redis 7.2, because clients match on them.

use std::borrow::Cow;

use crate::hyperloglog::Problem;
use crate::value::json::path::TooCostly;

/// An error reply: one line that begins with the error code, without the leading `-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandError(Cow<'static, str>);

/// The result of a handler, or of a part of one.
pub type CommandResult<T = ()> = Result<T, CommandError>;

impl CommandError {
    /// The key holds a value of another type.
    pub const WRONG_TYPE: Self =
        Self::new("WRONGTYPE Operation against a key holding the wrong kind of value");
    /// An unknown option, or options that exclude each other.
    pub const SYNTAX: Self = Self::new("ERR syntax error");
    /// An argument that is not a 64-bit decimal integer.
    pub const NOT_AN_INTEGER: Self = Self::new("ERR value is not an integer or out of range");
    /// An argument that is not a floating-point number.
    pub const NOT_A_FLOAT: Self = Self::new("ERR value is not a valid float");
    /// A number outside its allowed range.
    pub const OUT_OF_RANGE: Self = Self::new("ERR value is out of range");
    /// A missing key that the command requires.
    pub const NO_SUCH_KEY: Self = Self::new("ERR no such key");
    /// A database number that is not below `databases`.
    pub const DB_OUT_OF_RANGE: Self = Self::new("ERR DB index is out of range");
    /// A string that would exceed `proto-max-bulk-len`.
    pub const STRING_TOO_LONG: Self =
        Self::new("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    /// Source and destination are the same key.
    pub const SAME_OBJECT: Self = Self::new("ERR source and destination objects are the same");

    /// An error with a constant line, which begins with the error code.
    pub const fn new(line: &'static str) -> Self {
        CommandError(Cow::Borrowed(line))
    }

    /// An error with a line composed at run time, which begins with the error code.
    pub fn with(line: String) -> Self {
        CommandError(Cow::Owned(line))
    }

    /// `ERR wrong number of arguments for 'x' command`. `name` is in lower case, and `parent|child` for a subcommand.
    pub fn arity(name: impl std::fmt::Display) -> Self {
        Self::with(format!(
            "ERR wrong number of arguments for '{name}' command"
        ))
    }

    /// Error for a subcommand that is unknown or has bad arguments. `container` is in upper case.
    pub fn subcommand_syntax(container: &str, subcommand: &[u8]) -> Self {
        let word = printed(&subcommand[..subcommand.len().min(128)]);
        Self::with(format!(
            "ERR unknown subcommand or wrong number of arguments for '{word}'. Try {container} HELP."
        ))
    }

    /// The whole line.
    pub fn line(&self) -> &str {
        &self.0
    }

    /// The error code, which is the line's first word.
    pub fn code(&self) -> &str {
        self.0.split(' ').next().unwrap_or("ERR")
    }
}
/// An argument as error messages show it: up to the first zero byte, where Redis's C strings end.
pub fn printed(word: &[u8]) -> Cow<'_, str> {
    let end = word.iter().position(|byte| *byte == 0);
    String::from_utf8_lossy(&word[..end.unwrap_or(word.len())])
}

impl From<search::Error> for CommandError {
    fn from(error: search::Error) -> Self {
        CommandError::with(error.0)
    }
}

impl From<crate::series::Error> for CommandError {
    fn from(crate::series::Error(line): crate::series::Error) -> Self {
        CommandError::new(line)
    }
}

impl From<TooCostly> for CommandError {
    fn from(_: TooCostly) -> Self {
        CommandError::new("ERR JSON limit exceeded: the path takes too many steps")
    }
}

impl From<Problem> for CommandError {
    fn from(problem: Problem) -> Self {
        match problem {
            Problem::NotASketch => {
                CommandError::new("WRONGTYPE Key is not a valid HyperLogLog string value.")
            }
            Problem::Corrupted => CommandError::new("INVALIDOBJ Corrupted HLL object detected"),
        }
    }
}
