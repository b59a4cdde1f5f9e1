//! A configuration directive from any source, and the error message that points to it.

use super::value::Reason;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Position of a directive in its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// Source.
    pub origin: Origin,
    /// Line number, from 1.
    pub line: usize,
    /// Text of the line without surrounding blanks.
    pub text: Vec<u8>,
}

/// Source of directives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// A file.
    File(Arc<Path>),
    /// Standard input.
    Stdin,
    /// Flags of the command line.
    Flags,
}

/// A directive: its name and its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directive {
    /// Name in lower case.
    pub name: Vec<u8>,
    /// Arguments.
    pub words: Vec<Vec<u8>>,
    /// Position, for error messages.
    pub place: Location,
}

impl Directive {
    /// Error message that points to this directive.
    pub fn refused(&self, why: impl Into<Reason>) -> Fatal {
        Fatal::At(self.place.clone(), why.into())
    }

    /// The arguments as slices.
    #[cfg(test)]
    pub(crate) fn word_slices(&self) -> Vec<&[u8]> {
        self.words.iter().map(Vec::as_slice).collect()
    }
}

/// Errors that prevent the start. `Display` is the text for standard error; the exit status is 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fatal {
    /// A directive is wrong.
    At(Location, Reason),
    /// The directives contradict each other, or a file they name can't be used.
    Whole(Reason),
    /// A configuration file can't be read.
    Unreadable(PathBuf, Reason),
}

impl fmt::Display for Fatal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Unreadable(path, why) = self {
            return write!(
                f,
                "Fatal error, can't open config file '{}': {why}",
                path.display()
            );
        }
        writeln!(
            f,
            "\n*** FATAL CONFIG FILE ERROR (Darter {}) ***",
            env!("CARGO_PKG_VERSION")
        )?;
        match self {
            Self::At(place, why) => write!(f, "{place}{why}"),
            Self::Whole(why) | Self::Unreadable(_, why) => write!(f, "{why}"),
        }
    }
}

impl std::error::Error for Fatal {}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = self.line;
        match &self.origin {
            Origin::File(path) => {
                writeln!(
                    f,
                    "Reading the configuration file, at line {line}\n(file '{}')",
                    path.display()
                )?;
            }
            Origin::Stdin => writeln!(
                f,
                "Reading the configuration from standard input, at line {line}"
            )?,
            Origin::Flags => writeln!(f, "Reading the command line")?,
        }
        writeln!(f, ">>> '{}'", String::from_utf8_lossy(&self.text))
    }
}
