//! Changes of a key's expiry, and the deletion of expired keys.

use super::ShardContext;
use crate::command::flags::Flags;
use crate::effect::event::Event;
use crate::keyspace::key::Key;
use crate::time::UnixMillis;

impl ShardContext<'_> {
    /// True if expired keys are hidden but not deleted: on a replica, and for reads during a pause.
    ///
    /// A write can meet a pause, as the client's core admits it at another moment than the shard runs it. It has to log the
    /// deletions, also of keys that it only reads, or its replay would see their old values.
    #[cold]
    pub fn keeps_expired(&self) -> bool {
        let may_write = self
            .command_flags
            .intersects(Flags::WRITE | Flags::MAY_REPLICATE);
        let is_replica = self.shard.own_expiries.is_kept();
        self.shard.keeps_expired(self.due_by) && (is_replica || !may_write)
    }

    /// Deletes an expired key that the command accesses, unless such keys are kept.
    #[cold]
    pub(super) fn expire_seen(&mut self, key: Key<'_>) {
        if !self.keeps_expired() {
            self.shard.expire(self.db, key);
        }
    }

    /// Sets or removes the expiry of `key`. Returns true if the key exists.
    pub fn set_expiry(&mut self, key: &[u8], expiry: Option<UnixMillis>, event: Event) -> bool {
        let key = self.key(key);
        if !self.alive(key) {
            return false;
        }
        self.replace_expiry(key, expiry, event);
        true
    }

    /// Sets the expiry of `key` if it exists, and `allows` is true for its present expiry. Returns true if so.
    /// Updates the access bits in any case.
    #[inline]
    pub fn set_expiry_if(
        &mut self,
        key: &[u8],
        at: UnixMillis,
        allows: impl FnOnce(Option<UnixMillis>) -> bool,
    ) -> bool {
        let key = self.key(key);
        let due_by = self.due_by;
        let entry = if self.caller.no_touch {
            self.shard.database(self.db).get(key)
        } else {
            self.renew_access(key)
        };
        let Some(entry) = entry else {
            return false;
        };
        let present = entry.expiry();
        let may_be_gone = present.is_some_and(|at| at <= due_by) || entry.has_due_fields(due_by);
        let is_allowed = (!may_be_gone || self.alive(key)) && allows(present);
        if is_allowed {
            self.replace_expiry(key, Some(at), Event::EXPIRE);
        }
        is_allowed
    }

    fn replace_expiry(&mut self, key: Key<'_>, expiry: Option<UnixMillis>, event: Event) {
        self.shard.keep_for_queries(self.db, key);
        self.shard.keep_expiry(self.db, key);
        self.shard.database_mut(self.db).set_expiry(key, expiry);
        self.shard.commit(self.db, key, event);
    }
}
