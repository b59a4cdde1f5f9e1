//! The interface of a command's handler to its data: one database of one shard, at one moment, for one client.
//!
//! Invariants:
//! - A handler never sees an expired key. Access to such a key deletes it first, unless [`ShardContext::keeps_expired`].
//! - Every change ends in `Shard::commit`, which the methods here call. A handler has no other way to write.
//! - The values that a command needs are in memory, see [`crate::command::value_use`].
//! - All keys of a command belong to this shard, as the planner has checked.

mod expiries;
mod moving;
mod writes;

use crate::value::Type;
use crate::value::hash::Rules;
use std::cell::Cell;

use smallvec::SmallVec;

use super::access;
pub use super::caller::{Caller, UserTicket};
use super::clock::LifetimeStart;
use super::known_key::KnownKey;
use super::owned_slots::OwnedSlots;
use super::{DbIndex, Shard};
use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::effect::event::{Event, EventClass};
use crate::effect::log_form::ShardLog;
use crate::effect::notice::{Notice, Notified};
use crate::keyspace::database::{Database, Look};
use crate::keyspace::entry::Entry;
use crate::keyspace::key::{HashSeed, Key};
use crate::limits::Limits;
use crate::random::Random;
use crate::resp::reply::ReplyWriter;
use crate::time::UnixMillis;
use crate::value::ValueRef;
use crate::value::collection::Collection;
use crate::value::string::StringRef;
use crate::value::string::shared::SharedBytes;

/// The expiry of a key that is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ttl {
    /// The key does not expire.
    Clear,
    /// The key keeps its old expiry, if there is one.
    Keep,
    /// The key expires at this time.
    At(UnixMillis),
}

/// The large strings that a handler need not copy into its reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sharing {
    Nothing,
    /// The whole reply, which the caller has to take from [`Shard::shared_reply`].
    Reply,
    /// Elements of the reply, which the caller has to take from [`Shard::left_out`].
    Elements,
}

/// A handler's access to one database, at one moment, for one client.
pub struct ShardContext<'a> {
    shard: &'a mut Shard,
    db: DbIndex,
    now: UnixMillis,
    /// Keys that expire up to this time are hidden.
    due_by: UnixMillis,
    caller: Caller,
    /// Keys of the command that are hashed and prefetched already.
    known: &'a [KnownKey],
    /// The first of them, or the only key.
    first_key: KnownKey,
    /// Index of the known key that was used last. Handlers take their keys in order.
    last_known: Cell<usize>,
    sharing: Sharing,
    /// False if the command is known to name no key twice.
    pub may_repeat_keys: bool,
    /// The flags of the running command.
    command_flags: Flags,
}

impl<'a> ShardContext<'a> {
    /// Access to database `db` of `shard` at the time `now`, for a command with these flags.
    #[inline(always)]
    pub fn new(
        shard: &'a mut Shard,
        db: DbIndex,
        now: UnixMillis,
        caller: Caller,
        command_flags: Flags,
    ) -> Self {
        debug_assert!(
            (db.0 as usize) < shard.databases.len(),
            "the number of the database was checked"
        );
        shard.tracking.begin(caller.origin());
        shard.command_time = now;
        let due_by = match caller.sees_expired() {
            true => UnixMillis::default(),
            false => now,
        };
        ShardContext {
            shard,
            db,
            now,
            due_by,
            caller,
            known: &[],
            first_key: KnownKey::NONE,
            last_known: Cell::new(0),
            sharing: Sharing::Nothing,
            may_repeat_keys: true,
            command_flags,
        }
    }

    /// A context with the same shard, database, time, caller and command, for a function that takes a context by value.
    pub(crate) fn reborrow(&mut self) -> ShardContext<'_> {
        ShardContext::new(
            self.shard,
            self.db,
            self.now,
            self.caller,
            self.command_flags,
        )
    }

    /// Provides the keys of the command that are hashed and prefetched already.
    #[inline]
    pub(crate) fn set_known_keys(&mut self, known: &'a [KnownKey]) {
        self.known = known;
    }

    /// Begins the next command of a run, whose commands share one context.
    #[inline(always)]
    pub(crate) fn begin_command(&mut self, flags: Flags, key: KnownKey) {
        self.command_flags = flags;
        self.first_key = key;
    }

    /// Provides the first key of the command.
    #[inline(always)]
    pub(crate) fn set_first_key(&mut self, key: KnownKey) {
        self.first_key = key;
    }

    /// Allows the handler to leave large strings out of its reply.
    #[inline]
    pub(crate) fn sharing(self, sharing: Sharing) -> Self {
        ShardContext { sharing, ..self }
    }

    /// True if the handler may leave its reply in [`Shard::shared_reply`].
    #[inline]
    pub fn may_share_reply(&self) -> bool {
        self.sharing == Sharing::Reply
    }

    /// Writes a large string as the element `index` of a reply that is an array, without a copy if that is possible.
    #[cold]
    pub fn reply_with_element(
        &mut self,
        index: usize,
        string: SharedBytes,
        reply: &mut ReplyWriter<'_>,
    ) {
        if self.sharing != Sharing::Elements {
            return reply.bulk(&string);
        }
        reply.null();
        self.shard.left_out.push((index, string));
    }

    /// The time at which the command runs. It does not change while the command runs.
    pub fn now(&self) -> UnixMillis {
        self.now
    }

    /// The time from which the command counts lifetimes.
    #[inline]
    pub fn lifetime_start(&self) -> LifetimeStart {
        LifetimeStart::new(self.now, self.shard.lifetime_start)
    }

    /// Keys and fields that expire up to this time are hidden. It is the current time, except for a caller that applies
    /// the stream of a primary.
    pub fn due_by(&self) -> UnixMillis {
        self.due_by
    }

    /// The selected database.
    pub fn db(&self) -> DbIndex {
        self.db
    }

    /// The caller.
    pub fn caller(&self) -> Caller {
        self.caller
    }

    /// Runs `work`, and limits its notifications to `notified`, except for those of expiries.
    #[inline]
    pub fn notifying<T>(&mut self, notified: Notified, work: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.shard.notices.len();
        let result = work(self);
        let new = self.shard.notices.iter_mut().skip(before);
        for notice in new.filter_map(Notice::key_event) {
            if notice.notified == Notified::All && notice.event.class != EventClass::Expired {
                notice.notified = notified;
            }
        }
        result
    }

    /// Records a key that the caller has read, if the caller uses client-side caching.
    #[inline]
    pub fn remember_read(&mut self, key: &[u8]) {
        // After blocking on several shards, the words also name keys of other shards.
        if let Some(reader) = self.caller.origin().filter(|_| self.caller.tracks)
            && self.shard.owned_slots.holds(key)
        {
            self.shard.report_read(key, reader);
        }
    }

    /// Parameters for commands.
    pub fn limits(&self) -> &Limits {
        &self.shard.limits
    }

    /// For a short command that makes a value of this size in a cache. `present` gives the part that the command does not add out of
    /// nothing: what the key or the request already has.
    ///
    /// # Errors
    /// The value can never fit, or the rest is more than [`Shard::room_in_cache`].
    #[inline]
    pub fn check_fit(
        &mut self,
        bytes: usize,
        present: impl FnOnce(&mut Self) -> usize,
    ) -> Result<(), CommandError> {
        if !self.shard.is_large_for_cache(self.caller, bytes) {
            return Ok(());
        }
        // Redis accepts any size, so only what would leave next to nothing is refused.
        const PERCENT: u64 = 90;
        let room = self.shard.room_in_cache(PERCENT) as usize;
        if bytes > room
            && (self.shard.can_never_fit(bytes) || bytes.saturating_sub(present(self)) > room)
        {
            return Err(super::eviction::OUT_OF_MEMORY.clone());
        }
        Ok(())
    }

    /// [`ShardContext::check_fit`] for a command that makes the string at `key` at least this long.
    ///
    /// # Errors
    /// The string does not fit.
    #[inline]
    pub fn check_string_fit(&mut self, key: &[u8], len: usize) -> Result<(), CommandError> {
        self.check_fit(len, |context| {
            match context.peek(key).map(|entry| entry.value()) {
                Some(ValueRef::String(string)) => string.len(),
                _ => 0,
            }
        })
    }

    /// The random number generator.
    pub fn random(&mut self) -> &mut Random {
        &mut self.shard.random
    }

    /// The seed of hashes, for a collection that becomes a hash table.
    pub fn seed(&self) -> HashSeed {
        self.shard.seed
    }

    /// The rules for a new hash.
    pub fn hash_rules(&mut self) -> Rules<'_> {
        let due_by = self.due_by();
        self.shard.hash_rules(due_by)
    }

    /// The log entries of the running command, see [`ShardLog`].
    pub fn log(&mut self) -> &mut ShardLog {
        &mut self.shard.log
    }

    /// The whole shard, for commands that concern all of it.
    pub fn shard(&mut self) -> &mut Shard {
        self.shard
    }

    /// The selected database, read-only. It may contain expired keys, so check [`Entry::expiry`].
    #[inline]
    pub fn database(&self) -> &Database {
        self.shard.database(self.db)
    }

    /// True in a cluster, unless the command is from a primary or an AOF.
    #[inline]
    pub fn minds_slots(&self) -> bool {
        self.shard.host.slots.is_some() && !self.caller().applies()
    }

    /// The slots that commands on the whole keyspace skip.
    pub fn hidden(&self) -> &super::hidden::HiddenSlots {
        &self.shard.hidden
    }

    /// The slots of this shard.
    pub fn owned_slots(&self) -> &OwnedSlots {
        &self.shard.owned_slots
    }

    /// Runs `work` with another database selected.
    pub fn in_db<T>(&mut self, db: DbIndex, work: impl FnOnce(&mut Self) -> T) -> T {
        let home = std::mem::replace(&mut self.db, db);
        let result = work(self);
        self.db = home;
        result
    }

    #[inline(always)]
    fn key<'k>(&self, bytes: &'k [u8]) -> Key<'k> {
        match self.first_key.of(bytes) {
            Some(key) => key,
            None => self.known_key(bytes),
        }
    }

    /// Hashes the key unless it is the current or the next known one. Not inlined, to keep handlers small.
    #[inline(never)]
    fn known_key<'k>(&self, bytes: &'k [u8]) -> Key<'k> {
        let last = self.last_known.get();
        for index in [last + 1, last] {
            if let Some(key) = self.known.get(index).and_then(|known| known.of(bytes)) {
                debug_assert_eq!(key.hash(), Key::new(bytes, self.shard.seed).hash());
                self.last_known.set(index);
                return key;
            }
        }
        self.hashed(bytes)
    }

    #[inline(never)]
    fn hashed<'k>(&self, bytes: &'k [u8]) -> Key<'k> {
        Key::new(bytes, self.shard.seed)
    }

    /// Prefetches the memory of up to 16 keys that will be read next.
    pub fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        let mut next = [None; 16];
        for (item, key) in next.iter_mut().zip(keys) {
            let key = self.key(key);
            *item = Some((self.db, key.into()));
        }
        self.shard.prefetch(next.iter().flatten().copied());
    }

    /// Deletes the key if it has expired. Returns true if the key exists.
    #[inline]
    fn alive(&mut self, key: Key<'_>) -> bool {
        match self.shard.database(self.db).get(key) {
            None => false,
            Some(entry) if entry.expiry().is_some_and(|at| at <= self.due_by) => {
                self.expire_seen(key);
                false
            }
            Some(entry) if entry.has_due_fields(self.due_by) => self.outlives_fields(key),
            Some(_) => true,
        }
    }

    /// Deletes expired fields of a hash. Returns true if the hash still exists.
    #[cold]
    fn outlives_fields(&mut self, key: Key<'_>) -> bool {
        if !self.keeps_expired() {
            self.shard.expire_fields_seen(self.db, key, self.due_by);
        }
        self.shard.database(self.db).get(key).is_some()
    }

    /// Deletes a field that a read has just missed, if it was only hidden. A replay of the command would see it.
    pub(crate) fn expire_field(&mut self, key: &[u8], field: &[u8]) {
        if !self.keeps_expired() {
            let key = self.key(key);
            self.shard
                .expire_named_fields(self.db, key, self.due_by, &mut std::iter::once(field));
        }
    }

    /// Ends a read of a hash with expired fields. Where these are kept, it may stay compressed.
    #[cold]
    #[inline(never)]
    fn read_due_hash(&mut self, key: Key<'_>) -> Option<Entry<'_>> {
        let is_there = self.outlives_fields(key);
        let stats = &mut self.shard.stats;
        stats.hits += u64::from(is_there);
        stats.misses += u64::from(!is_there);
        self.shard.readable(self.db, key)
    }

    /// The entry of `key`, without counting a hit or changing its access bits.
    pub fn peek(&mut self, key: &[u8]) -> Option<Entry<'_>> {
        let key = self.key(key);
        if self.alive(key) {
            self.shard.readable(self.db, key)
        } else {
            None
        }
    }

    /// As [`ShardContext::peek`], for a command that does not look into the value, which may be compressed.
    pub fn peek_outline(&mut self, key: &[u8]) -> Option<Entry<'_>> {
        let key = self.key(key);
        if self.alive(key) {
            self.shard.database(self.db).get(key)
        } else {
            None
        }
    }

    /// True if `key` exists. Counts no hit and leaves the access bits unchanged.
    pub fn exists(&mut self, key: &[u8]) -> bool {
        let key = self.key(key);
        self.alive(key)
    }

    /// The entry of `key` for a command that reads it. Counts a hit or a miss, and updates the access bits.
    #[inline(never)]
    pub fn read(&mut self, key: &[u8]) -> Option<Entry<'_>> {
        self.read_inline(key)
    }

    /// As [`ShardContext::read`], for the one function of each type through which its commands read.
    #[inline(always)]
    pub fn read_inline(&mut self, key: &[u8]) -> Option<Entry<'_>> {
        let key = self.key(key);
        let Shard {
            databases,
            limits,
            random,
            eviction,
            stats,
            undo,
            ..
        } = &mut *self.shard;
        let database: *mut Database = &mut databases[self.db.0 as usize];
        let (now, due_by, no_touch) = (self.now, self.due_by, self.caller.no_touch);
        let db = self.db;

        // SAFETY: the database is borrowed from `self.shard`, which is borrowed for as long as the returned entry. The
        // borrow checker does not see that the borrow ends in the branches that return `None`.
        let found = unsafe { &mut *database }.look(
            key,
            due_by,
            #[inline(always)]
            |old| {
                if no_touch {
                    return old;
                }
                let new = access::touched(
                    old,
                    limits,
                    now,
                    random,
                    eviction.hit_counter(db, key.bytes()),
                );
                if let Some(record) = undo
                    && new != old
                {
                    record.keep_access(db, key, old);
                }
                new
            },
        );
        match found {
            Look::Alive(entry) if entry.has_due_fields(due_by) => self.read_due_hash(key),
            Look::Alive(entry) if entry.is_compressed() => {
                stats.hits += 1;
                self.shard.read_compressed(self.db, key)
            }
            Look::Alive(entry) => {
                stats.hits += 1;
                Some(entry)
            }
            Look::Missing => {
                stats.misses += 1;
                self.shard.notify(self.db, key, Event::MISS);
                None
            }
            Look::Expired => {
                stats.misses += 1;
                self.expire_seen(key);
                self.shard.notify(self.db, key, Event::MISS);
                None
            }
        }
    }

    /// The entry of `key` for a command that needs only its outline, as the value may be compressed. Counts a hit or a miss,
    /// and leaves the access bits unchanged.
    pub fn look(&mut self, key: &[u8]) -> Option<Entry<'_>> {
        if !self.exists(key) {
            let key = self.key(key);
            self.shard.notify(self.db, key, Event::MISS);
        }
        self.look_quietly(key)
    }

    /// As [`ShardContext::look`], without a notification for a miss.
    pub fn look_quietly(&mut self, key: &[u8]) -> Option<Entry<'_>> {
        let key = self.key(key);
        if !self.alive(key) {
            self.shard.stats.misses += 1;
            return None;
        }
        self.shard.stats.hits += 1;
        self.shard.database(self.db).get(key)
    }

    /// Updates the access bits of `key`, even for a CLIENT NO-TOUCH caller, and counts a hit or a miss. Returns true if
    /// the key exists.
    pub fn touch_explicitly(&mut self, key: &[u8]) -> bool {
        let found = self.look(key).is_some();
        if found {
            self.renew_access(self.key(key));
        }
        found
    }

    /// Updates the access bits of `key`, except for a CLIENT NO-TOUCH caller. Counts nothing.
    pub fn touch_quietly(&mut self, key: &[u8]) {
        if !self.caller.no_touch {
            self.renew_access(self.key(key));
        }
    }

    #[inline]
    fn renew_access(&mut self, key: Key<'_>) -> Option<Entry<'_>> {
        let (db, now) = (self.db.0 as usize, self.now);
        let Shard {
            databases,
            limits,
            random,
            eviction,
            undo,
            ..
        } = &mut *self.shard;
        let mut entry = databases[db].get_to_touch(key)?;
        let bits = access::touched(
            entry.access(),
            limits,
            now,
            random,
            eviction.hit_counter(self.db, key.bytes()),
        );
        if let Some(record) = undo
            && bits != entry.access()
        {
            record.keep_access(self.db, key, entry.access());
        }
        entry.set_access(bits);
        Some(entry.into_entry())
    }

    /// Prefetches the keys of a command, and runs its handler, which reads them one after the other. The first key is
    /// the word `first`, and each further key follows `width` words later.
    pub(crate) fn with_prefetched<T>(
        &mut self,
        args: &Args<'_>,
        (first, width): (usize, usize),
        handler: impl FnOnce(&mut ShardContext<'_>) -> T,
    ) -> T {
        /// The memory of so many keys stays in the processor's second cache until their turn.
        const MOST_KEYS: usize = 2048;
        let end = args.len().min(first + MOST_KEYS * width);
        if end <= first + self.known.len().max(1) * width {
            return handler(self);
        }
        let mut known = SmallVec::<KnownKey, 16>::new();
        let mut at = first;
        while at < end {
            let key = Key::new(args.at(at), self.shard.seed);
            known.push(KnownKey::new(key.bytes(), key.into()));
            at += width;
        }
        self.shard
            .prefetch(known.iter().map(|known| (self.db, known.key)));
        handler(&mut ShardContext {
            shard: self.shard,
            known: &known,
            last_known: Cell::new(0),
            ..*self
        })
    }

    /// The string at `key` for a command that reads it. Errors: WRONGTYPE.
    #[inline]
    pub fn read_string(&mut self, key: &[u8]) -> Result<Option<StringRef<'_>>, CommandError> {
        match self.read(key).map(|entry| entry.value()) {
            None => Ok(None),
            Some(ValueRef::String(string)) => Ok(Some(string)),
            Some(_) => Err(CommandError::WRONG_TYPE),
        }
    }

    /// The length of the value at `key`, which must have this type; 0 for a missing key. Errors: WRONGTYPE.
    pub fn read_len(&mut self, key: &[u8], wanted: Type) -> Result<usize, CommandError> {
        let due_by = self.due_by;
        let Some(entry) = self.read(key) else {
            return Ok(0);
        };
        match (entry.outline(), entry.hot_value()) {
            (outline, _) if outline.value_type != wanted => Err(CommandError::WRONG_TYPE),
            (_, Some(ValueRef::Hash(hash))) => Ok(hash.live_len(due_by)),
            (outline, _) => Ok(outline.len),
        }
    }

    /// The collection at `key` for a command that reads it. Errors: WRONGTYPE.
    #[inline(never)]
    pub fn read_as<T: Collection>(&mut self, key: &[u8]) -> Result<Option<&T>, CommandError> {
        match self.read_inline(key) {
            None => Ok(None),
            Some(entry) => T::of(entry.value_inline())
                .map(Some)
                .ok_or(CommandError::WRONG_TYPE),
        }
    }
}
