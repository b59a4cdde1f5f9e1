//! Properties that the subcommands of DEBUG share.

use engine::command::flags::Flags;

/// Flags of all subcommands of DEBUG.
pub(super) const DEBUG_FLAGS: Flags = Flags::ADMIN
    .union(Flags::NOSCRIPT)
    .union(Flags::LOADING)
    .union(Flags::STALE)
    .union(Flags::PROTECTED)
    .union(Flags::UNLISTED);
