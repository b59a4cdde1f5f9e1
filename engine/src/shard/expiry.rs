//! Active expiry: deletes expired keys and hash fields that no command accesses, in slices short enough for a tick.

use super::context::Ttl;
use super::{DbIndex, Shard};
use crate::effect::event::Event;
use crate::keyspace::entry::EntryMut;
use crate::keyspace::key::Key;
use crate::time::UnixMillis;
use crate::value::collection::Collection;
use crate::value::hash::Hash;
use crate::value::{ValueMut, ValueRef};

/// Maximum number of expired fields that are deleted when a command accesses their hash. Further ones are hidden and
/// left to active expiry.
const FIELDS_OF_A_LOOK: usize = 1000;

/// The [heavy work](Shard::heavy_work) of deleting one of them.
const FIELD_WORK: usize = 1000;

/// The state of active expiry after its last batch.
#[derive(Default)]
pub(super) struct Progress {
    /// Place among the databases in use at which it goes on.
    next_db: usize,
    /// Time of the batch.
    time: UnixMillis,
    /// True if the batch has left work that needs no lock: due keys, or positions of keys that are gone.
    is_behind: bool,
    /// True if the batch was left out, as during the replay of an AOF.
    is_skipped: bool,
}

impl Shard {
    /// True if the next batch of expiry should follow at once.
    pub fn is_expiry_behind(&self) -> bool {
        self.expiry.is_behind
    }

    fn expires_actively(&self) -> bool {
        self.active_expire && !self.limits.is_importing
    }

    /// True if expired keys and fields are deleted without any command.
    pub(super) fn is_expiry_running(&self, now: UnixMillis) -> bool {
        self.expires_actively() && !self.keeps_expired(now) && !self.expiry.is_skipped
    }

    /// True if keys or fields may have expired between the last batch and `now`.
    pub fn has_newly_expired(&self, now: UnixMillis) -> bool {
        now > self.expiry.time
            && self.expires_actively()
            && !self.keeps_expired(now)
            && self
                .databases
                .in_use()
                .any(|database| database.has_due(now) || database.has_due_fields(now))
    }

    /// Lets eviction and writers go on while no batches run.
    pub fn skip_expiry(&mut self, now: UnixMillis) {
        self.expiry.is_skipped = true;
        self.expiry.time = now;
        self.expiry.is_behind = false;
        self.eviction.publish_dead_keys(false);
    }

    /// Deletes up to `most` expired keys and hash fields, without regard to locks.
    pub fn expire_some(&mut self, now: UnixMillis, most: usize) -> usize {
        self.expire_free(now, most, |_| true)
    }

    /// Deletes up to `most` expired keys and hash fields, one database after the other, starting where the last call
    /// stopped. Returns the number deleted; `most` means that there may be more.
    /// Keys without `is_free` stay scheduled.
    pub(crate) fn expire_free(
        &mut self,
        now: UnixMillis,
        most: usize,
        is_free: impl Fn(&[u8]) -> bool,
    ) -> usize {
        self.databases.forget_vacant(now);
        self.expiry.is_skipped = false;
        self.expiry.time = now;
        self.expiry.is_behind = false;
        let gone = if !self.expires_actively() {
            0
        } else if self.keeps_expired(now) {
            self.expire_own(now, most, &is_free)
        } else {
            self.expire_in_databases(now, most, is_free)
        };
        self.expiry.is_behind |= gone >= most;
        gone
    }

    /// Tells all shards whether this one has left expired keys for its next tick. No live key is evicted meanwhile.
    pub fn report_dead_keys(&mut self, has_dead_keys: bool) {
        self.eviction
            .publish_dead_keys(has_dead_keys && self.has_memory_limit());
    }

    fn expire_in_databases(
        &mut self,
        now: UnixMillis,
        most: usize,
        is_free: impl Fn(&[u8]) -> bool,
    ) -> usize {
        let mut gone = 0;
        let count = self.databases.numbers().len();
        for _ in 0..count {
            let db = self.databases.numbers()[self.expiry.next_db % count];
            gone += self.expire_keys_some(db, now, most - gone, &is_free);
            gone += self.expire_fields_some(db, now, most - gone, &is_free);
            if gone >= most {
                self.stats.expire_budget_reached += 1;
                return gone;
            }
            self.expiry.next_db = (self.expiry.next_db + 1) % count;
        }
        gone
    }

    /// Deletes up to `most` expired keys.
    fn expire_keys_some(
        &mut self,
        db: DbIndex,
        now: UnixMillis,
        most: usize,
        is_free: &impl Fn(&[u8]) -> bool,
    ) -> usize {
        let take = |shard: &mut Shard| shard.database_mut(db).take_due(now);
        let expire = |shard: &mut Shard, key: Key<'_>, _| {
            shard.expire(db, key);
            1
        };
        let (gone, kept) = self.expire_due(db, most, is_free, take, expire);
        self.expiry.is_behind |= kept.is_empty() && self.database(db).has_due(now);
        for key in kept {
            let key = Key::new(&key, self.seed);
            self.database_mut(db).stays_due(key);
        }
        gone
    }

    /// Deletes up to `most` expired hash fields.
    fn expire_fields_some(
        &mut self,
        db: DbIndex,
        now: UnixMillis,
        most: usize,
        is_free: &impl Fn(&[u8]) -> bool,
    ) -> usize {
        let take = |shard: &mut Shard| shard.database_mut(db).take_due_fields(now);
        let expire = |shard: &mut Shard, key: Key<'_>, most| match shard
            .database(db)
            .get(key)
            .and_then(|entry| entry.cold())
        {
            // The hash is scheduled again when it is in memory.
            Some(cold) => {
                shard.fetch(key.bytes(), cold.extent, true);
                1
            }
            None => shard.expire_fields(db, key, now, most),
        };
        let (gone, kept) = self.expire_due(db, most, is_free, take, expire);
        self.expiry.is_behind |= kept.is_empty() && self.database(db).has_due_fields(now);
        for key in kept {
            let key = Key::new(&key, self.seed);
            self.database_mut(db).fields_stay_due(key);
        }
        gone
    }

    /// Takes expired keys from the schedule and deletes up to `most` of them, or of their fields. Returns the number
    /// deleted, and the keys to schedule again: those that are not free, and large ones that a snapshot has not saved
    /// completely. The snapshot saves those next.
    fn expire_due(
        &mut self,
        db: DbIndex,
        most: usize,
        is_free: &impl Fn(&[u8]) -> bool,
        take: impl Fn(&mut Shard) -> Option<Box<[u8]>>,
        expire: impl Fn(&mut Shard, Key<'_>, usize) -> usize,
    ) -> (usize, Vec<Box<[u8]>>) {
        let (mut gone, mut kept) = (0, Vec::new());
        let heavy_end = self.heavy_work + self.limits.step;
        while gone + kept.len() < most && self.heavy_work < heavy_end {
            let Some(key) = take(self) else { break };
            let at = Key::new(&key, self.seed);
            if self.is_kept_for_walk(db, at) {
                self.database_mut(db).prioritize_in_walk(at);
                kept.push(key);
            } else if is_free(&key) && !self.hidden.hides(&key) {
                gone += expire(self, at, most - gone);
            } else {
                kept.push(key);
            }
        }
        debug_assert!(gone <= most, "{gone} of {most} went");
        (gone, kept)
    }

    /// Deletes expired fields of a hash that a command accesses.
    #[cold]
    pub(crate) fn expire_fields_seen(&mut self, db: DbIndex, key: Key<'_>, now: UnixMillis) {
        let most = self.fields_of_look(db, key, now);
        self.keep_due_fields(db, key, now, most);
        let gone = self.expire_fields(db, key, now, most);
        self.heavy_work += gone * FIELD_WORK;
    }

    /// A transaction, script or block can't pause after a heavy step. Its further commands delete many fields only if
    /// these are the last expired ones, as that decides whether the key exists.
    fn fields_of_look(&self, db: DbIndex, key: Key<'_>, now: UnixMillis) -> usize {
        if self.has_done_heavy_step()
            && let Some(entry) = self.database(db).get(key)
            && let Some(ValueRef::Hash(hash)) = entry.hot_value()
            && hash.due(now) > FIELDS_OF_A_LOOK
        {
            1
        } else {
            FIELDS_OF_A_LOOK
        }
    }

    /// Deletes the expired fields among those that a write names. They are hidden here, but a replay of the write would see them.
    #[cold]
    pub(super) fn expire_named_fields(
        &mut self,
        db: DbIndex,
        key: Key<'_>,
        now: UnixMillis,
        names: &mut dyn Iterator<Item = &[u8]>,
    ) {
        const EVER: UnixMillis = UnixMillis(i64::MIN);
        let entry = self.databases[db.0 as usize]
            .get(key)
            .filter(|entry| entry.has_due_fields(now));
        let Some(ValueRef::Hash(hash)) = entry.and_then(|entry| entry.hot_value()) else {
            return;
        };
        let due: Vec<&[u8]> = names
            .filter(|name| hash.get(name, now).is_none() && hash.get(name, EVER).is_some())
            .collect();
        // The look before this call has saved a packed hash as a whole.
        if let Some(record) = self
            .undo
            .as_deref_mut()
            .filter(|record| !record.has_whole(db, key))
        {
            due.iter()
                .for_each(|name| record.keep_field(db, key, hash, name));
        }
        self.expire_fields_by(db, key, now, |hash, report| {
            let mut gone = 0;
            for name in due {
                if hash.remove(name, EVER) {
                    report(name);
                    gone += 1;
                }
            }
            gone
        });
    }

    /// Deletes up to `most` expired fields of a hash, and the hash itself if it becomes empty. Returns the number of
    /// fields.
    fn expire_fields(&mut self, db: DbIndex, key: Key<'_>, now: UnixMillis, most: usize) -> usize {
        self.expire_fields_by(db, key, now, |hash, report| {
            hash.expire_some(now, most, report)
        })
    }

    /// Logs and announces the expiry of the fields that `remove` removes, reports and counts.
    fn expire_fields_by(
        &mut self,
        db: DbIndex,
        key: Key<'_>,
        now: UnixMillis,
        remove: impl FnOnce(&mut Hash, &mut dyn FnMut(&[u8])) -> usize,
    ) -> usize {
        self.command_time = now;
        self.keep_for_queries(db, key);
        if self
            .database(db)
            .get(key)
            .is_some_and(|entry| entry.is_compressed())
        {
            self.limit_expansion(db, key);
            self.database_mut(db).expand_due_hash(key);
        }
        let needs_names = self.log.is_read || self.reports_fields();
        let entry = self.database_mut(db).get_mut(key);
        let Some(ValueMut::Hash(hash)) = entry.and_then(EntryMut::into_value_mut) else {
            return 0;
        };
        let mut names = Vec::new();
        let gone = remove(hash, &mut |name| {
            if needs_names {
                names.push(name.to_vec());
            }
        });
        let (is_empty, alarm) = (hash.is_empty(), hash.take_alarm());
        if let Some(at) = alarm {
            self.database_mut(db).wake_for_fields(key, at);
        }
        if gone == 0 {
            return 0;
        }
        self.stats.expired_fields += gone as u64;
        self.log.expired_fields(db, key.bytes(), &names);
        if is_empty {
            self.remove_now(db, key);
        }
        self.commit_unasked(db, key, Event::hash("hexpired"));
        self.name_fields(|| names.iter().map(Vec::as_slice));
        if is_empty {
            self.notify(db, key, Event::DEL);
        }
        gone
    }

    /// Reports the expiry of a key that a write has just replaced without a look at it.
    #[cold]
    pub(super) fn report_replaced_expired(&mut self, db: DbIndex, key: Key<'_>, ttl: Ttl) {
        self.stats.expired += 1;
        // A replay would keep the past expiry. Other writes leave nothing of the old key.
        if matches!(ttl, Ttl::Keep) {
            self.log.expired(db, key.bytes(), self.limits.lazy_expire);
        }
        self.commit_unasked(db, key, Event::EXPIRED);
        self.notify(db, key, Event::NEW);
    }

    /// Deletes an expired key.
    pub(crate) fn expire(&mut self, db: DbIndex, key: Key<'_>) {
        if self.remove_now(db, key) {
            self.stats.expired += 1;
            let is_lazy = self.limits.lazy_expire;
            self.log.expired(db, key.bytes(), is_lazy);
            self.commit_unasked(db, key, Event::EXPIRED);
        }
    }
}
