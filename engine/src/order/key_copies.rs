//! Copies of other shards' keys for a script that has locked them. The script calls commands on the copies at once,
//! instead of waiting for the other shards at each call.
//!
//! ```text
//!   locks ──> granted, with a copy of each key ──> the script runs on the copies
//!                                                    └──> its writes are repeated on the keys' shards ──> locks released
//! ```
//!
//! Invariants:
//! - A copy has the same value as its key. No other transaction can change the key while it is locked, and commands
//!   that ran on the copy are repeated on the key later, in the same order and at the same time of its shard's clock.
//! - Only deterministic commands run on copies.
//! - Before any other operation is sent to a shard under these locks, the postponed commands are sent, and the copies
//!   are dropped.

use super::block::{OpKind, ReplyTo, TransactionId};
use super::core::Core;
use super::participant::Participant;
use super::requests::Requests;
use super::stamp::ShardId;
use super::transaction::Transaction;
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::{execute, key_positions};
use crate::command::flags::Flags;
use crate::command::payload::Payload;
use crate::command::spec::{Command, Run};
use crate::command::table::CommandId;
use crate::effect::event::EventClass;
use crate::effect::notice::EventMask;
use crate::keyspace::key::Key;
use crate::shard::context::{Caller, ShardContext};
use crate::shard::parcel::Parcel;
use crate::shard::undo_record::is_too_large;
use crate::shard::{DbIndex, Shard};
use crate::time::UnixMillis;
use crate::value::NewValue;

/// Maximum number of keys that are copied for a script. It accesses further keys on their shards.
const MOST: usize = 16;

/// A key of another shard.
struct KeyCopy {
    db: DbIndex,
    key: Box<[u8]>,
    home: ShardId,
    /// Time at which the copy was made; `None` until it arrives.
    copied: Option<UnixMillis>,
}

/// A command that has run on copies and will be repeated on the key's shard.
struct Postponed {
    home: ShardId,
    command: CommandId,
    db: DbIndex,
    caller: Caller,
    args: OwnedArgs,
    /// Number of the command within the transaction.
    number: u32,
}

/// The copies of a transaction.
#[derive(Default)]
pub(super) struct KeyCopies {
    copies: Vec<KeyCopy>,
    postponed: Vec<Postponed>,
}

/// A command that a script calls.
pub(super) struct Call<'a> {
    pub(super) command: CommandId,
    pub(super) row: &'static Command,
    pub(super) db: DbIndex,
    pub(super) caller: Caller,
    pub(super) args: &'a Args<'a>,
    /// The shard of its keys.
    pub(super) home: ShardId,
}

impl KeyCopies {
    /// Selects the keys to copy, given with their shards.
    pub(super) fn of<'k>(db: DbIndex, keys: impl Iterator<Item = (ShardId, &'k [u8])>) -> Self {
        let mut copies: Vec<KeyCopy> = Vec::new();
        for (home, key) in keys {
            if copies.len() < MOST && copies.iter().all(|copy| *copy.key != *key) {
                copies.push(KeyCopy {
                    db,
                    key: key.into(),
                    home,
                    copied: None,
                });
            }
        }
        let postponed = Vec::new();
        KeyCopies { copies, postponed }
    }

    /// Adds the requests for copies to the block for `shard`. Returns their number.
    pub(super) fn ask(
        &self,
        requests: &mut Requests,
        shard: ShardId,
        caller: Caller,
        reply_to: impl Fn(u32) -> ReplyTo,
    ) -> usize {
        let copies = self.copies.iter().enumerate();
        let mut asked = 0;
        for (number, copy) in copies.filter(|(_, copy)| copy.home == shard) {
            let words = std::iter::once(&*copy.key);
            requests[shard].push(
                OpKind::CopyKey,
                copy.db,
                caller,
                reply_to(number as u32),
                words,
            );
            asked += 1;
        }
        asked
    }

    /// The time at which the copies of the command's keys were made, or `None` if one is missing. All keys are on one
    /// shard, so there is only one time.
    fn moment(&self, call: &Call<'_>) -> Option<UnixMillis> {
        let mut moment = None;
        for at in key_positions(call.row.keys, call.args) {
            let key = call.args.at(at);
            let is_it = |copy: &&KeyCopy| copy.db == call.db && *copy.key == *key;
            moment = Some(self.copies.iter().find(is_it)?.copied?);
        }
        moment
    }

    /// Runs a command on copies, if it is deterministic and all its keys were copied. Returns true if it has run.
    pub(super) fn run(
        &mut self,
        copies: &mut Shard,
        own: &mut Shard,
        call: &Call<'_>,
        ran: &mut u32,
        out: &mut Vec<u8>,
    ) -> bool {
        if !is_repeatable(call.row) {
            return false;
        }
        let Some(moment) = self.moment(call) else {
            return false;
        };
        let (changes, stats) = (copies.changes, copies.stats);
        let Call {
            row, db, caller, ..
        } = *call;
        execute(copies, row, db, caller, moment, call.args, out);
        if row.flags.contains(Flags::WRITE) && copies.changes != changes {
            self.postponed.push(Postponed {
                home: call.home,
                command: call.command,
                db,
                caller,
                args: OwnedArgs::copy(call.args),
                number: *ran,
            });
        } else {
            // The command will not be repeated, so its statistics count here.
            own.stats.add(copies.stats.since(stats));
        }
        *ran = ran.wrapping_add(1);
        true
    }
}

/// True if a command always has the same effect on the same keys.
fn is_repeatable(row: &Command) -> bool {
    matches!(row.run, Run::OneShard(_) | Run::PerKey { .. })
        && row.effect().is_none_or(|effect| !effect.is_random)
}

/// True if a script may read copies: its reads cause no notifications and no client-side caching.
pub(super) fn may_read_copies(shard: &Shard, caller: Caller) -> bool {
    !caller.tracks && !shard.limits.notify.contains(EventClass::KeyMiss)
}

impl Participant {
    /// Copies a key for a script on another shard that has locked it. Counts as an access to the key.
    pub(super) fn lend(
        &mut self,
        db: DbIndex,
        caller: Caller,
        key: &[u8],
        now: UnixMillis,
    ) -> Payload {
        ShardContext::new(&mut self.shard, db, now, caller).touch_quietly(key);
        let key = Key::new(key, self.shard.seed());
        match self.shard.database(db).get(key) {
            None => Payload::Nothing,
            Some(entry) if entry.hot_value().is_none_or(is_too_large) => Payload::Present,
            Some(entry) => Payload::Value(Parcel::copy(entry)),
        }
    }

    /// Stores a copy that has arrived.
    pub(super) fn receive(
        &mut self,
        key_copies: &mut KeyCopies,
        number: usize,
        moment: UnixMillis,
        payload: Payload,
    ) {
        let copy = &mut key_copies.copies[number];
        let copies = self.copies_mut();
        match payload {
            Payload::Value(parcel) => {
                let key = Key::new(&copy.key, copies.seed());
                let access = parcel.access.unwrap_or_default();
                let value = NewValue::Owned(parcel.value);
                let database = copies.database_mut(copy.db);
                database.put(key, value, parcel.expiry, access);
            }
            Payload::Nothing => {}
            _ => return,
        }
        copy.copied = Some(moment);
    }

    /// The shard that holds the copies. All scripts of this core share it, as each one has locked its keys.
    fn copies_mut(&mut self) -> &mut Shard {
        let shard = &mut self.shard;
        let copies = self.copies.get_or_insert_with(|| {
            let random = shard.random().next_u64();
            Box::new(Shard::new(shard.seed(), random, shard.limits))
        });
        copies.limits = shard.limits;
        copies.limits.notify = EventMask::default();
        copies.keep_expired_until = shard.keep_expired_until;
        copies
    }

    /// Frees the shard that holds the copies if it is empty. To be called a few times per second.
    pub(super) fn release_copies(&mut self) {
        let is_empty = |copies: &mut Box<Shard>| copies.databases().all(|(_, db)| db.is_empty());
        self.copies.take_if(is_empty);
    }

    /// Drops the copies of a transaction.
    fn dismiss(&mut self, key_copies: KeyCopies) {
        let Some(copies) = &mut self.copies else {
            return;
        };
        let seed = copies.seed();
        for copy in key_copies
            .copies
            .iter()
            .filter(|copy| copy.copied.is_some())
        {
            copies.remove_now(copy.db, Key::new(&copy.key, seed));
        }
        while copies.free_some(usize::MAX) {}
    }
}

impl Core {
    /// Commits the script's writes on shards that postponed commands go to. The script has ended, so those commands
    /// need not be undoable.
    pub(super) fn commit_scripts(&mut self, transaction: &Transaction) {
        let (kind, caller) = (OpKind::Commit(transaction.id), transaction.caller);
        for shard in &transaction.locked {
            let mut postponed = transaction.key_copies.postponed.iter();
            if postponed.any(|postponed| postponed.home == *shard) {
                let words = std::iter::empty();
                self.requests[*shard].push(kind, DbIndex(0), caller, ReplyTo::Nobody, words);
            }
        }
    }

    /// Sends the postponed commands to their shards and drops the copies.
    pub(super) fn send_postponed(&mut self, transaction: &mut Transaction) {
        let mut key_copies = std::mem::take(&mut transaction.key_copies);
        let id: TransactionId = transaction.id;
        for postponed in key_copies.postponed.drain(..) {
            let Postponed {
                home,
                command,
                db,
                caller,
                args,
                number: unit,
            } = postponed;
            let (kind, reply_to) = (OpKind::RunHeld(command), ReplyTo::NobodyOf { id, unit });
            self.requests[home].push_args(kind, db, caller, reply_to, &args.as_args());
        }
        self.participant.dismiss(key_copies);
    }

    /// Drops the copies and the postponed commands.
    pub(super) fn forget_postponed(&mut self, transaction: &mut Transaction) {
        let key_copies = std::mem::take(&mut transaction.key_copies);
        self.participant.dismiss(key_copies);
    }
}
