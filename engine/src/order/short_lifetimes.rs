//! Transactions whose new elements may expire before they end. In one hop, a shard would serve its blocked clients as soon as
//! its own part has run, while a slow part still runs elsewhere. So these take locks, and clients are served at the unlock.

use super::transaction::{Transaction, Unit};
use crate::command::flags::{Acl, Flags};
use crate::command::traits::Traits;
use crate::time::UnixMillis;

/// Longest lifetime in milliseconds that a transaction is expected to outlast. Longer ones are common, and not worth the hops.
const SHORT: i64 = 1000;

/// ACL categories of the types for which clients can wait.
const AWAITED: Acl = Acl::LIST.union(Acl::SORTEDSET).union(Acl::STREAM);

impl Transaction {
    /// True if it sets a short lifetime after a write that may unblock a client.
    pub(super) fn may_outlast_its_elements(&self, now: UnixMillis) -> bool {
        let mut from_first_write = self.units.iter().skip_while(|unit| !may_unblock(unit));
        from_first_write.any(|unit| lifetime_of(unit, now).is_some_and(|millis| millis <= SHORT))
    }
}

fn may_unblock(unit: &Unit) -> bool {
    let row = unit.row();
    row.is_some_and(|row| row.flags.contains(Flags::WRITE) && row.acl.intersects(AWAITED))
}

/// The milliseconds that a command of the EXPIRE family leaves to its key.
fn lifetime_of(unit: &Unit, now: UnixMillis) -> Option<i64> {
    let row = unit.row().filter(|row| row.has(Traits::EXPIRES))?;
    let factor = if row.has(Traits::EXPIRES_IN_SECONDS) {
        1000
    } else {
        1
    };
    let start = if row.has(Traits::EXPIRES_AT) {
        now.0
    } else {
        0
    };
    let args = unit.args.as_args();
    let number: i64 = std::str::from_utf8(args.get(2)?).ok()?.parse().ok()?;
    number.checked_mul(factor)?.checked_sub(start)
}
