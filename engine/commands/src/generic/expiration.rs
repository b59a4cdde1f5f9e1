//! COMMAND DOCS entries for the options that set an expiry: of keys in SET, GETEX and EXPIRE, of fields in HSETEX, HGETEX and
//! HEXPIRE.

use engine::command::spec::{Argument, ArgumentKind};

const EX: Argument = Argument::new("seconds", ArgumentKind::Integer).token("EX");
const PX: Argument = Argument::new("milliseconds", ArgumentKind::Integer).token("PX");
const EXAT: Argument = Argument::new("unix-time-seconds", ArgumentKind::UnixTime).token("EXAT");
const PXAT: Argument =
    Argument::new("unix-time-milliseconds", ArgumentKind::UnixTime).token("PXAT");
const KEEPTTL: Argument = Argument::word("keepttl", "KEEPTTL");
const PERSIST: Argument = Argument::word("persist", "PERSIST");

/// Sets or keeps the expiry.
pub(crate) const EXPIRES_OR_KEEPS: Argument = optional(&[EX, PX, EXAT, PXAT, KEEPTTL]);
/// Like [`EXPIRES_OR_KEEPS`], for SET, which got these options in later versions.
pub(crate) const SET_EXPIRES_OR_KEEPS: Argument = optional(&[
    EX.since("2.6.12"),
    PX.since("2.6.12"),
    EXAT.since("6.2.0"),
    PXAT.since("6.2.0"),
    KEEPTTL.since("6.0.0"),
]);
/// Sets or removes the expiry.
pub(crate) const EXPIRES_OR_PERSISTS: Argument = optional(&[EX, PX, EXAT, PXAT, PERSIST]);

/// Condition that the old expiry must meet.
pub(crate) const CONDITION: Argument = Argument::new(
    "condition",
    ArgumentKind::OneOf(&[
        Argument::word("nx", "NX"),
        Argument::word("xx", "XX"),
        Argument::word("gt", "GT"),
        Argument::word("lt", "LT"),
    ]),
)
.optional();

const fn optional(words: &'static [Argument]) -> Argument {
    Argument::new("expiration", ArgumentKind::OneOf(words)).optional()
}
