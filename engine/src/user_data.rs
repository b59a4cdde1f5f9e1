//! `hide-user-data-from-log`. Like the log, the switch exists once in a process, as any thread may write a line.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

static IS_HIDDEN: AtomicBool = AtomicBool::new(false);

/// A part of a log line that comes from users: a key, an argument, or the name of a client or user.
pub struct UserData<T>(pub T);

impl<T: fmt::Display> fmt::Display for UserData<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if IS_HIDDEN.load(Ordering::Relaxed) {
            return f.write_str("*redacted*");
        }
        self.0.fmt(f)
    }
}

/// Sets whether further lines hide their [`UserData`].
pub fn set_hidden(is_hidden: bool) {
    IS_HIDDEN.store(is_hidden, Ordering::Relaxed);
}
