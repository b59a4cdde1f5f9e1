//! Scripts and functions.

use super::WIDE_NATURAL;
use crate::value::Kind;

topic! {
    /// Scripts and functions.
    pub struct Scripting in scripting {
        /// Time in milliseconds after which a running script makes the server answer other clients with BUSY; 0 disables this.
        busy_reply_threshold: i64 = 5000, "busy-reply-threshold" / "lua-time-limit", WIDE_NATURAL;
        /// Gives scripts `getfenv`, `setfenv` and `newproxy`, by which one script can change another.
        deprecated_api: bool = false, "lua-enable-deprecated-api" / "lua-enable-insecure-api", Kind::Switch, [HIDDEN];
    }
}
