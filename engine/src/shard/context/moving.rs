//! Values that leave their keys, for commands that move or lend them to other keys and cores.

use super::{ShardContext, Ttl};
use crate::command::error::CommandError;
use crate::effect::event::{Event, EventClass};
use crate::shard::notices::MoveEnd;
use crate::shard::parcel::{Loan, Parcel};
use crate::shard::{access, indexes, series};
use crate::value::{NewValue, ValueRef};

impl ShardContext<'_> {
    /// Moves a value out of its key without recording a change; see [`crate::command::spec::Steps::gather`]. One of
    /// [`ShardContext::install`], [`ShardContext::moved_away`] and [`ShardContext::give_back`] has to follow.
    pub fn detach(&mut self, key: &[u8]) -> Option<Parcel> {
        let key = self.key(key);
        if !self.alive(key) {
            return None;
        }
        self.shard.keep_for_queries(self.db, key);
        // A script that is undone restores its copy and drops the parcel, so no snapshot may depend on that.
        if self.shard.is_recording() && self.shard.record_for(self.db, key).is_none() {
            let detached = self.shard.database_mut(self.db).remove(key)?;
            return Some(detached.into());
        }
        self.shard.remove_with_save(self.db, key)
    }

    /// Puts back the value that [`ShardContext::detach`] has moved out. The key counts as unchanged.
    pub fn give_back(&mut self, key: &[u8], parcel: Parcel) {
        let key = self.key(key);
        debug_assert!(
            self.shard.database(self.db).get(key).is_none(),
            "the lock of the key prevents other writes"
        );
        let access = parcel
            .access
            .unwrap_or_else(|| access::fresh(&self.shard.limits, self.now));
        self.shard.database_mut(self.db).put(
            key,
            NewValue::Owned(parcel.value),
            parcel.expiry,
            access,
        );
        if let Some(unsaved) = parcel.unsaved {
            self.shard.resume_save(self.db, key, *unsaved);
        }
        // The scan of a new index may have missed it.
        self.shard.index_key(self.db, key, indexes::Cause::Undo);
    }

    /// The value of `key` for a command that also reads values of other shards. A small value is copied, a large one is
    /// moved out, as by [`ShardContext::detach`]. The apply step has to return it with [`ShardContext::take_back`]. If
    /// a key is named twice, only the first read finds a large value. Errors: WRONGTYPE, if `accepts` returns false.
    pub fn lend(
        &mut self,
        key: &[u8],
        accepts: impl FnOnce(ValueRef<'_>) -> bool,
    ) -> Result<Option<Loan>, CommandError> {
        let Some(entry) = self.read(key) else {
            return Ok(None);
        };
        let value = entry.value();
        if !accepts(value) {
            return Err(CommandError::WRONG_TYPE);
        }
        if value.is_large() && !shares_with_copies(value) {
            Ok(self.detach(key).map(Loan::Taken))
        } else {
            Ok(Some(Loan::Copy(Parcel::copy(entry))))
        }
    }

    /// Returns a value that [`ShardContext::lend`] has moved out.
    pub fn take_back(&mut self, key: &[u8], loan: Loan) {
        if let Loan::Taken(parcel) = loan {
            self.give_back(key, parcel);
        }
    }

    /// Sets `key` to a value from another key or shard.
    pub fn install(&mut self, key: &[u8], mut parcel: Parcel, event: Event) {
        let series = series::series_in(&mut parcel.value);
        let is_series = series.is_some();
        if let Some(series) = series {
            // A copy, or a series in another database, has no rules. RENAME has set the key already.
            if *series.settings().key != *key || !matches!(event.name, "rename_to" | "restore") {
                series.forget_all();
            }
            series.set_key(key);
        }
        let ttl = parcel.expiry.map_or(Ttl::Clear, Ttl::At);
        let value = NewValue::Owned(parcel.value);
        let earlier = self.shard.notices_len();
        // For RENAME, MOVE, COPY and RESTORE, a key is also new if it replaces another one.
        let is_new_key = event.class == EventClass::Generic;
        if is_new_key && self.shard.limits.notify.contains(EventClass::New) && self.exists(key) {
            self.also(key, Event::NEW);
        }
        self.put_with_access(key, value, ttl, parcel.access, event);
        if let Some(unsaved) = parcel.unsaved {
            let key = self.key(key);
            self.shard.resume_save(self.db, key, *unsaved);
        }
        if is_series {
            self.shard.index_series(self.db, key);
        }
        if is_new_key {
            self.shard.rank_move(earlier, MoveEnd::Target);
        }
    }

    /// Records that the value which [`ShardContext::detach`] has moved out of `key` was stored elsewhere.
    pub fn moved_away(&mut self, key: &[u8], event: Event) {
        let key = self.key(key);
        let earlier = self.shard.notices_len();
        self.shard.commit(self.db, key, event);
        self.shard.rank_move(earlier, MoveEnd::Source);
        // The write to the new key counts the elements.
        self.counts(0);
    }
}

/// True if a copy of a large value shares its memory, so that the value need not leave its key.
fn shares_with_copies(value: ValueRef<'_>) -> bool {
    !matches!(
        value,
        ValueRef::Set(_)
            | ValueRef::SortedSet(_)
            | ValueRef::Hash(_)
            | ValueRef::List(_)
            | ValueRef::Stream(_)
    )
}
