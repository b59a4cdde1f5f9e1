//! Changes of fields under the limits of the shard.

use engine::shard::guard::Guard;
use engine::value::hash::{Hash, NewExpiry, Rules};

/// Sets a field of the open hash. Returns true if the field is new.
#[inline]
pub(super) fn set_field(
    hash: &mut Guard<'_, Hash>,
    name: &[u8],
    value: &[u8],
    expiry: NewExpiry,
) -> bool {
    let (hash, mut rules) = with_rules(hash);
    hash.set(name, value, expiry, &mut rules)
}

/// The open hash, and the rules for changing it: the time, the limits and the seed.
#[inline]
pub(super) fn with_rules<'g>(hash: &'g mut Guard<'_, Hash>) -> (&'g mut Hash, Rules<'g>) {
    let (now, seed) = (hash.due_by(), hash.seed());
    let (hash, limits, _) = hash.parts();
    let rules = Rules { now, limits, seed };
    (hash, rules)
}
