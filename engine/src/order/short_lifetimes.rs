//! Transactions that set lifetimes which may end before they do. In one hop, a shard runs its part at once, while another is still
//! busy with a slow command. Keys with the same lifetime would then expire far apart, and a blocked client would get an element that
//! has expired by the end of the transaction. So these take locks, and clients are served at the unlock.
//! So do transactions that renew lifetimes on several shards.

use super::plan::Plan;
use super::transaction::{Transaction, Unit};
use crate::command::flags::{Acl, Flags};
use crate::command::traits::Traits;
use crate::time::UnixMillis;

/// Longest lifetime in milliseconds that a transaction is expected to outlast. Longer ones are common, and not worth the hops.
const SHORT: i64 = 1000;

impl Transaction {
    /// True if its parts must not run at the times of their shards.
    pub(super) fn needs_one_time(&self, now: UnixMillis) -> bool {
        self.sets_short_lifetime(now) || self.renews_on_several_shards()
    }

    /// Of keys with one expiry, an idle shard would renew its own, while a busy shard finds its own expired.
    fn renews_on_several_shards(&self) -> bool {
        let mut shards = self.units.iter().filter_map(|unit| match unit.plan {
            Plan::One(shard) if unit.row()?.has(Traits::RENEWS) => Some(shard),
            _ => None,
        });
        let first = shards.next();
        !self.caller.applies() && shards.any(|shard| Some(shard) != first)
    }

    fn sets_short_lifetime(&self, now: UnixMillis) -> bool {
        let lifetime = |unit| lifetime_by_option(unit).or_else(|| lifetime_of(unit, now));
        let mut lifetimes = self.units.iter().filter_map(lifetime);
        lifetimes.any(|millis| millis <= SHORT)
    }
}

/// The milliseconds that the option EX or PX of a command leaves to its string or fields.
fn lifetime_by_option(unit: &Unit) -> Option<i64> {
    unit.row().filter(|row| {
        row.flags.contains(Flags::WRITE) && row.acl.intersects(Acl::STRING | Acl::HASH)
    })?;
    let args = unit.args.as_args();
    let at = (2..args.len()).rfind(|at| args.is(*at, "ex") || args.is(*at, "px"))?;
    let factor = if args.is(at, "ex") { 1000 } else { 1 };
    number(args.get(at + 1)?)?.checked_mul(factor)
}

fn number(word: &[u8]) -> Option<i64> {
    std::str::from_utf8(word).ok()?.parse().ok()
}

/// The milliseconds that SETEX or a command of the EXPIRE family leaves to its key.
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
    number(args.get(2)?)?
        .checked_mul(factor)?
        .checked_sub(start)
}
