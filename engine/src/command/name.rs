//! Names of commands.

use std::fmt;

/// Name of a command, in lower case. It can be printed, but not compared: code that decides by
/// names overlooks the next command, and takes SLOWLOG RESET for RESET. A property of several
/// commands belongs in their [`Head`](super::head::Head)s, and a single command is
/// [`Known`](super::id::Known).
///
/// ```compile_fail,E0369
/// fn is_random(row: &engine::command::spec::Command) -> bool {
///     row.name() == "spop"
/// }
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Name<'a>(pub(super) &'a str);

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0)
    }
}
