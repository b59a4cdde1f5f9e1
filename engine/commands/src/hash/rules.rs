//! Changes of fields under the limits of the shard.

use engine::shard::guard::Guard;
use engine::value::hash::{Hash, NewExpiry};

/// Sets a field of the open hash. Returns true if the field is new.
#[inline]
pub(super) fn set_field(
    hash: &mut Guard<'_, Hash>,
    name: &[u8],
    value: &[u8],
    expiry: NewExpiry,
) -> bool {
    let (hash, mut rules) = hash.with_hash_rules();
    hash.set(name, value, expiry, &mut rules)
}
