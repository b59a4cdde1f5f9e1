//! One shard: its databases, and the state that writes have to update. One core owns it and never shares it.

pub mod access;
pub mod caller;
pub mod cas;
pub mod clock;
pub mod compression;
pub mod context;
mod databases;
pub mod defrag;
pub mod eviction;
pub mod expiry;
pub mod garbage;
pub mod guard;
pub mod hidden;
pub mod host;
pub mod indexes;
pub mod known_key;
pub mod load;
pub mod meter;
mod notices;
pub mod own_expiries;
pub mod owned_slots;
pub mod parcel;
mod reassignment;
pub mod refills;
pub mod replies;
mod series;
pub mod shard_task;
pub mod snapshot;
pub mod stage;
pub mod stats;
pub mod string_guard;
pub mod tiering;
pub mod tracking;
pub mod undo_record;
pub mod waiting;
pub mod watch;

use crate::effect::event::Event;
use crate::effect::log_form::ShardLog;
use crate::effect::message::Subscribers;
use crate::effect::notice::Notice;
pub use crate::keyspace::DbIndex;
use crate::keyspace::database::Database;
use crate::keyspace::database::Lookups;
use crate::keyspace::key::{HashSeed, Key};
use crate::keyspace::sizes::{SizeCounts, SizedType};
use crate::limits::{AccessPolicy, Limits};
use crate::order::ShardId;
use crate::random::Random;
use crate::shard::tiering::Tier;
use crate::time::UnixMillis;
use crate::value::Value;
use crate::value::collection::Variant;
use crate::value::hash::{Rules, Shapes};
use crate::value::string::shared::SharedBytes;
use databases::Databases;
use eviction::{Eviction, Ledger};
use garbage::{Garbage, free_retired};
use known_key::KeyHash;
use meter::Meter;
use own_expiries::OwnExpiries;
use owned_slots::OwnedSlots;
use stats::ShardStats;
use tracking::TrackTable;
use undo_record::UndoRecord;
use waiting::WaitTable;
use watch::{Presence, WatchTable};

pub use crate::keyspace::database::MOST_PREFETCHED;
pub use snapshot::WalkWatch;

/// Maximum number of warnings kept for the server's log. Further ones are dropped.
const MOST_WARNINGS: usize = 64;

/// A shard of the keyspace: the keys of the partitions that a core holds, in every database.
pub struct Shard {
    databases: Databases,
    seed: HashSeed,
    /// The field names that its new hashes can share.
    shapes: Shapes,
    /// Parameters for commands; replaced as a whole when the configuration changes.
    pub limits: Limits,
    /// Counters for INFO.
    pub stats: ShardStats,
    /// Durations of commands. Off until the server provides a clock.
    pub meter: Meter,
    /// A large string that is the whole reply of the running command, and was not copied to the reply buffer. The code
    /// that has allowed this takes it when the command has run.
    pub shared_reply: Option<SharedBytes>,
    /// The same for the large strings among the elements of that reply.
    pub(crate) left_out: Vec<replies::LeftOut>,
    /// The bytes of replies to clients with an output limit.
    pub replies: replies::ReplyCharges,
    /// WATCH: watched keys and their connections.
    pub watch: WatchTable,
    /// Blocked clients, by key.
    pub waiting: WaitTable,
    /// Client-side caching: keys that clients have read.
    pub tracking: TrackTable,
    /// Search indexes over database 0.
    pub indexes: indexes::Indexes,
    /// The keys that commands have to use together. All shards have the same directory.
    pub(crate) related_keys: std::sync::Arc<crate::command::relation::Directory>,
    /// Work of indexing, queries and vector sets, in the units of [`crate::budget::Budget`]. A long pipeline of
    /// such commands has to pause, or it would delay other clients by milliseconds.
    pub heavy_work: usize,
    /// The clock, the permissions and the cluster.
    pub host: host::Host,
    /// Log entries of the running command.
    pub log: ShardLog,
    /// Number of writes since start. A difference shows that a command has written.
    pub changes: u64,
    /// Difference between the number of changed elements and the number of writes; see [`Shard::changed_elements`].
    pub(crate) more_elements: i64,
    /// Until this time expired keys are hidden but not deleted (CLIENT PAUSE).
    pub keep_expired_until: UnixMillis,
    /// On a replica, keys that it expires itself.
    pub own_expiries: OwnExpiries,
    /// Slots whose keys belong to another server.
    pub hidden: hidden::HiddenSlots,
    /// True while active expiry runs (DEBUG SET-ACTIVE-EXPIRE).
    pub active_expire: bool,
    /// Reads the wall clock. Returns 0 if there is no clock.
    pub wall_clock: fn() -> UnixMillis,
    reading: clock::Reading,
    /// The time from which the running command counts new lifetimes, if that is after its own time. See [`clock`].
    pub(crate) lifetime_start: UnixMillis,
    refills: refills::Refills,
    /// Asks the kernel whether a client has closed its socket. Returns false if there are no sockets.
    pub has_hung_up: fn(waiting::Descriptor) -> bool,
    /// The time at which the current command or expiry runs.
    command_time: UnixMillis,
    random: Random,
    notices: Vec<Notice>,
    /// The subscriptions of the server, for PUBLISH.
    pub subscribers: Option<std::sync::Arc<dyn Subscribers>>,
    /// Messages for the server's log, with details that clients don't get.
    warnings: Vec<String>,
    eviction: Eviction,
    compression: compression::Compression,
    garbage: Garbage,
    /// Former contents of databases that a snapshot has not saved yet.
    set_aside: Vec<Database>,
    /// Databases into which a data set is loaded while the others are served; empty otherwise.
    stage: Databases,
    /// Set while a snapshot is running here.
    walker: Option<snapshot::Walker>,
    /// Number of times that all databases were emptied at once.
    pub flushes: u64,
    /// Value of [`Shard::changed_elements`] when that last happened.
    pub changes_at_flush: u64,
    expiry: expiry::Progress,
    owned_slots: OwnedSlots,
    /// The record of the script whose command is running, if that script may have to be undone.
    undo: Option<Box<UndoRecord>>,
    /// An empty record for the next script.
    spare_undo: Option<Box<UndoRecord>>,
    /// The values that are on a disk.
    pub tier: Option<Box<Tier>>,
    /// True while the tier keeps memory within `maxmemory`, so that no key is evicted and no write refused.
    pub is_relieved: bool,
    /// True while the tier's disk takes no writes. Evicting a cold key would then make room for no other value.
    pub spares_cold: bool,
}

impl Shard {
    /// An empty shard. All shards of a process share `seed`, so that the position of a key in the order of SCAN does
    /// not depend on its shard.
    pub fn new(seed: HashSeed, random_seed: u64, limits: Limits) -> Self {
        assert!(limits.databases > 0, "database 0 always exists");
        Shard {
            databases: Databases::new((0..limits.databases).map(|_| Database::new(seed))),
            seed,
            shapes: Shapes::default(),
            limits,
            stats: ShardStats::default(),
            meter: Meter::default(),
            shared_reply: None,
            left_out: Vec::new(),
            replies: Default::default(),
            watch: WatchTable::default(),
            waiting: WaitTable::default(),
            refills: Default::default(),
            tracking: TrackTable::default(),
            indexes: Default::default(),
            related_keys: Default::default(),
            heavy_work: 0,
            host: Default::default(),
            log: ShardLog::default(),
            changes: 0,
            more_elements: 0,
            keep_expired_until: UnixMillis::default(),
            own_expiries: OwnExpiries::default(),
            hidden: Default::default(),
            active_expire: true,
            wall_clock: UnixMillis::default,
            reading: clock::Reading::default(),
            lifetime_start: UnixMillis::default(),
            has_hung_up: |_| false,
            command_time: UnixMillis::default(),
            random: Random::new(random_seed),
            notices: Vec::new(),
            subscribers: None,
            warnings: Vec::new(),
            eviction: Eviction::new(Ledger::new(1, 0).into(), ShardId(0)),
            compression: Default::default(),
            garbage: Garbage::default(),
            set_aside: Vec::new(),
            stage: Databases::default(),
            walker: None,
            flushes: 0,
            changes_at_flush: 0,
            expiry: Default::default(),
            owned_slots: OwnedSlots::whole(),
            undo: None,
            spare_undo: None,
            tier: None,
            is_relieved: false,
            spares_cold: false,
        }
    }

    /// The seed of key hashes.
    pub fn seed(&self) -> HashSeed {
        self.seed
    }

    /// The slots of this shard; all slots until [`Shard::set_owned_slots`] is called.
    pub fn owned_slots(&self) -> &OwnedSlots {
        &self.owned_slots
    }

    /// True if expired keys are hidden but not deleted at `now`.
    #[inline]
    pub fn keeps_expired(&self, now: UnixMillis) -> bool {
        now < self.keep_expired_until
    }

    /// Adjusts the expiry timers after the wall clock was set back to `now`. Otherwise they would be late by that
    /// amount.
    pub fn clock_was_set_back(&mut self, now: UnixMillis) {
        self.command_time = now;
        self.databases.forget_vacant(now);
        let databases = self.databases.all_mut().chain(self.stage.all_mut());
        databases.for_each(|database| database.turn_back(now));
    }

    /// The databases that have keys, with their numbers in ascending order.
    pub fn databases(&self) -> impl Iterator<Item = (DbIndex, &Database)> {
        self.databases.filled()
    }

    /// The first database after `db` that has keys.
    pub fn next_filled_database(&self, db: DbIndex) -> Option<DbIndex> {
        let numbers = self.databases.numbers();
        let later = &numbers[numbers.partition_point(|number| number.0 <= db.0)..];
        later
            .iter()
            .copied()
            .find(|number| !self.database(*number).is_empty())
    }

    /// The sum of [`Database::overhead`].
    pub fn database_overhead(&self) -> usize {
        self.databases
            .in_use()
            .map(Database::overhead)
            .sum::<usize>()
            + self.shapes.allocated()
    }

    /// See [`Database::has_expiring_fields`]; true if it holds for any database.
    pub fn has_expiring_fields(&mut self) -> bool {
        self.databases
            .in_use_mut()
            .any(Database::has_expiring_fields)
    }

    /// True if a key of any database holds a value of this type.
    pub fn has_any(&mut self, kind: SizedType) -> bool {
        self.databases
            .in_use_mut()
            .any(|database| database.sizes().has_any(kind))
    }

    /// See [`Database::sizes`].
    pub fn sizes(&mut self, db: DbIndex) -> &SizeCounts {
        self.database_mut(db).sizes()
    }

    /// A database. Invariant: numbers were checked against `limits.databases` when they were received.
    #[inline]
    pub fn database(&self, db: DbIndex) -> &Database {
        &self.databases[db.0 as usize]
    }

    /// The value of a key if it is in memory and of this type, for planning a command. Ignores expiry, and counts no access.
    pub fn hot_value_as<T: Variant>(&self, db: DbIndex, key: &[u8]) -> Option<&T> {
        T::of(
            self.database(db)
                .get(Key::new(key, self.seed))?
                .hot_value()?,
        )
    }

    /// Direct access to a database. Changes through it are not reported to the log, WATCH, blocked clients or indexes.
    #[inline]
    pub fn database_mut(&mut self, db: DbIndex) -> &mut Database {
        &mut self.databases[db.0 as usize]
    }

    /// The rules for new fields and new hashes. Fields that expire at `now` or before count as absent.
    #[inline]
    pub fn hash_rules(&mut self, now: UnixMillis) -> Rules<'_> {
        Rules {
            now,
            limits: &self.limits.values,
            seed: self.seed,
            shapes: Some(&mut self.shapes),
        }
    }

    /// Lets a hash that returns from the tier share its names again.
    fn share_names(&mut self, value: &mut Value) {
        if let Value::Hash(hash) = value {
            hash.share_names(&mut self.shapes, self.seed);
        }
    }

    /// Prefetches the memory of `keys`, so that the accesses of up to [`MOST_PREFETCHED`] of them overlap.
    #[inline(always)]
    pub fn prefetch(&self, keys: impl Iterator<Item = (DbIndex, KeyHash)>) {
        let mut lookups = Lookups::default();
        for (db, key) in keys {
            lookups.add(self.database(db), key.slot, key.hash);
        }
        lookups.finish();
    }

    /// Records a write. This is the only place that informs watchers, blocked clients, client-side caches and
    /// search indexes, counts the change, and sends the notification.
    #[inline]
    pub(crate) fn commit(&mut self, db: DbIndex, key: Key<'_>, event: Event) {
        self.commit_without_event(db, key);
        self.notify(db, key, event);
    }

    /// Number of elements that commands have added, removed or changed since start. Save points (`save`) count these.
    pub fn changed_elements(&self) -> u64 {
        self.changes.wrapping_add_signed(self.more_elements)
    }

    /// Counts the current write as one of `elements` elements instead of one. To be called before or after the write is
    /// recorded.
    #[inline]
    pub(crate) fn count_elements(&mut self, elements: usize) {
        self.more_elements += elements as i64 - 1;
    }

    /// As [`Shard::commit`], for a write that no client requested. Save points do not count it.
    pub(crate) fn commit_unasked(&mut self, db: DbIndex, key: Key<'_>, event: Event) {
        self.count_elements(0);
        let running = self.tracking.begin(None);
        self.commit(db, key, event);
        self.tracking.begin(running);
    }

    /// As [`Shard::commit`], without a notification.
    #[inline]
    pub(crate) fn commit_without_event(&mut self, db: DbIndex, key: Key<'_>) {
        debug_assert!(
            self.owned_slots.holds(key.bytes()),
            "a shard changes keys of its own"
        );
        self.changes += 1;
        self.report_write(db, key);
        self.index_key(db, key, indexes::Cause::Write);
        self.note_own_expiry(db, key);
        self.note_write_time(db, key);
        if !self.waiting.is_empty() {
            self.waiting
                .touch(db, key.bytes(), key.slot(), self.log.position);
        }
    }

    /// Stores the time of a write in its key, if eviction goes by that.
    #[inline]
    fn note_write_time(&mut self, db: DbIndex, key: Key<'_>) {
        if self.limits.access == AccessPolicy::Modification {
            self.store_write_time(db, key);
        }
    }

    #[cold]
    fn store_write_time(&mut self, db: DbIndex, key: Key<'_>) {
        let bits = access::fresh(&self.limits, self.command_time);
        if let Some(mut entry) = self.databases[db.0 as usize].get_to_touch(key) {
            if let Some(record) = &mut self.undo
                && bits != entry.access()
            {
                record.keep_access(db, key, entry.access());
            }
            entry.set_access(bits);
        }
    }

    /// Records a write without informing watchers; see [`guard::Guard::note`].
    pub(crate) fn note(&mut self, db: DbIndex, key: Key<'_>, event: Option<Event>) {
        self.changes += 1;
        self.note_write_time(db, key);
        if !self.waiting.is_empty() {
            self.waiting
                .touch(db, key.bytes(), key.slot(), self.log.position);
        }
        if let Some(event) = event {
            self.notify(db, key, event);
        }
    }

    /// Adds a line to the server's log.
    pub fn warn(&mut self, line: impl FnOnce() -> String) {
        if self.warnings.len() < MOST_WARNINGS {
            self.warnings.push(line());
        }
    }

    /// True if there are lines for the server's log.
    #[inline]
    pub fn has_warnings(&self) -> bool {
        !self.warnings.is_empty()
    }

    /// Takes the lines for the server's log.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Empties a database. With `lazily`, later calls of [`Shard::free_some`] free the memory.
    pub fn flush(&mut self, db: DbIndex, lazily: bool, now: UnixMillis) {
        let database = &mut self.databases[db.0 as usize];
        self.changes += database.len() as u64;
        let before = |key: &[u8]| presence(database, Key::new(key, self.seed), now);
        self.watch.replace(db, before, |_| Presence::Missing);
        self.waiting.touch_all(db, self.log.position);
        self.tracking.flushed();
        self.hidden.was_flushed = true;
        self.clear(db, lazily);
        if db == indexes::INDEXED {
            self.indexes.flush();
        }
    }

    /// Empties a database without informing clients.
    fn clear(&mut self, db: DbIndex, lazily: bool) {
        self.indexes.announce_replacement(Some(db));
        self.own_expiries.clear(db);
        let database = &mut self.databases[db.0 as usize];
        if database.is_walking() {
            self.set_aside.push(database.set_aside());
            return;
        }
        let mut retired = database.take_all();
        debug_assert!(database.is_empty() && database.expiring_len() == 0);
        if lazily {
            self.add_garbage(retired);
        } else {
            while !free_retired(&mut retired, 1 << 16, &mut self.tier) {}
        }
    }

    /// Empties all databases at once. Later calls of [`Shard::free_some`] free the memory.
    pub fn flush_all(&mut self, now: UnixMillis) {
        for db in 0..self.databases.len() {
            self.flush(DbIndex(db as u32), true, now);
        }
    }

    /// Swaps two databases.
    pub fn swap(&mut self, one: DbIndex, other: DbIndex, now: UnixMillis) {
        // SWAPDB counts as one change, though it runs on every shard.
        let counted = usize::from(self.owned_slots.holds(b""));
        if one == other {
            self.more_elements += counted as i64;
            return;
        }
        self.count_elements(counted);
        for (db, with) in [(one, other), (other, one)] {
            let (before, after) = (
                &self.databases[db.0 as usize],
                &self.databases[with.0 as usize],
            );
            let seed = self.seed;
            self.watch.replace(
                db,
                |key| presence(before, Key::new(key, seed), now),
                |key| presence(after, Key::new(key, seed), now),
            );
        }
        self.indexes.announce_replacement(Some(one));
        self.indexes.announce_replacement(Some(other));
        self.databases.swap(one.0 as usize, other.0 as usize);
        self.own_expiries.swap(one, other);
        if [one, other].contains(&indexes::INDEXED) {
            self.rebuild_indexes();
        }
        self.waiting.touch_all(one, self.log.position);
        self.waiting.touch_all(other, self.log.position);
        self.changes += 1;
    }

    /// Deletes a key and frees its value, at once or in slices. Returns true if the key existed.
    pub(crate) fn remove_now(&mut self, db: DbIndex, key: Key<'_>) -> bool {
        self.keep_for_queries(db, key);
        if self.record_for(db, key).is_some() {
            return self.remove_into_record(db, key);
        }
        let removed = self.database_mut(db).delete(key);
        self.collect_discarded(db);
        removed
    }

    /// True if [`Shard::ends_turn`] will be.
    #[inline]
    pub fn has_done_heavy_step(&self) -> bool {
        self.heavy_work >= self.limits.step
    }

    /// True once after each step of [heavy work](Shard::heavy_work).
    #[inline]
    pub fn ends_turn(&mut self) -> bool {
        let is_over = self.has_done_heavy_step();
        if is_over {
            self.heavy_work = 0;
        }
        is_over
    }

    /// The random number generator of this shard.
    pub fn random(&mut self) -> &mut Random {
        &mut self.random
    }
}

fn presence(database: &Database, key: Key<'_>, now: UnixMillis) -> Presence {
    match database.get(key) {
        None => Presence::Missing,
        Some(entry) if entry.expiry().is_some_and(|at| at <= now) => Presence::Expired,
        Some(_) => Presence::Alive,
    }
}
