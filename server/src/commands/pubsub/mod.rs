//! Commands for publishing and subscribing.

mod introspection;
pub(super) mod publish;
mod subscribe;

use engine::command::flags::Flags;
use engine::command::spec::Command;

/// Commands of this module.
pub const FAMILY: &[&Command] = &[
    &subscribe::SUBSCRIBE,
    &subscribe::UNSUBSCRIBE,
    &subscribe::PSUBSCRIBE,
    &subscribe::PUNSUBSCRIBE,
    &subscribe::SSUBSCRIBE,
    &subscribe::SUNSUBSCRIBE,
    &publish::PUBLISH,
    &publish::SPUBLISH,
    &introspection::PUBSUB,
];

const BASE: Flags = Flags::PUBSUB.union(Flags::LOADING).union(Flags::STALE);
