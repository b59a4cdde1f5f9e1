//! Commands that only read. An item never changes, so a reference to it is as good as a copy. The command takes its values at its
//! position, and runs later in a shard of its own. Nothing waits for it: no write of its keys, no SCAN, and not the log.

use smallvec::SmallVec;

use super::{Map, Waiter, fail};
use crate::command::execute::{execute, key_positions};
use crate::command::flags::Flags;
use crate::command::keys::KeyFlags;
use crate::command::spec::{Command, Reach};
use crate::command::table::{CommandId, table};
use crate::effect::notice::EventMask;
use crate::keyspace::cold::Extent;
use crate::keyspace::{DbIndex, Key};
use crate::limits::Limits;
use crate::order::ShardId;
use crate::order::block::{Block, OpKind, ReplyTo};
use crate::order::core::{Core, Request};
use crate::order::key_copies::may_read_copies;
use crate::order::participant::{Participant, Turn};
use crate::resp::args::Args;
use crate::shard::Shard;
use crate::shard::parcel::Parcel;
use crate::shard::undo_record::is_too_large;
use crate::tier::LARGE;
use crate::time::UnixMillis;
use crate::value::string::StringValue;
use crate::value::{NewValue, Value};

/// The only database of the shard in which the commands run.
const DB: DbIndex = DbIndex(0);

/// The commands that wait.
#[derive(Default)]
pub(super) struct Reads {
    waiting: Map<u64, Read>,
    next: u64,
    /// Empty between two commands.
    scratch: Option<Box<Shard>>,
}

struct Read {
    from: ShardId,
    command: CommandId,
    /// Has only this command.
    block: Block,
    now: UnixMillis,
    /// Sorted by extent.
    keys: Keys,
    missing: usize,
}

type Keys = SmallVec<[KeyAtPosition; 1]>;

/// An entry as it was at the command's position.
struct KeyAtPosition {
    /// Index among the words.
    at: usize,
    expiry: Option<UnixMillis>,
    access: u32,
    extent: Option<Extent>,
    value: Option<Value>,
}

/// True if a command neither changes its keys nor uses other state of the shard. PFCOUNT stores its result, and the internal
/// commands of memcached give out tokens.
fn only_reads(row: &Command, args: &Args<'_>) -> bool {
    row.flags.contains(Flags::READONLY)
        && row
            .keys
            .iter()
            .all(|spec| spec.flags.contains(KeyFlags::RO))
        && !row.docs.is_internal
        && row.run.reach(args) == Reach::Nowhere
}

/// Takes the entries of a command. `None` if that needs a large copy, or if the command has to delete what has expired.
fn take_keys(
    shard: &Shard,
    row: &Command,
    db: DbIndex,
    args: &Args<'_>,
    now: UnixMillis,
) -> Option<Keys> {
    let (positions, mut keys) = (key_positions(row.keys, args), Keys::new());
    for at in positions.iter().copied() {
        let Some(entry) = shard.database(db).get(Key::new(args.at(at), shard.seed())) else {
            continue;
        };
        let (cold, expiry) = (entry.cold(), entry.expiry());
        let is_unsuited = match cold {
            Some(cold) => {
                cold.may_have_due_fields(now)
                    || positions.len() > 1 && shard.tier.as_ref()?.size_of(cold.extent) >= LARGE
            }
            None => {
                entry.has_due_fields(now)
                    || entry.shared_string().is_none() && is_too_large(entry.value())
            }
        };
        if is_unsuited || expiry.is_some_and(|at| at <= now) {
            return None;
        }
        let value = cold.is_none().then(|| Parcel::copy(entry).value);
        keys.push(KeyAtPosition {
            at,
            expiry,
            access: entry.access(),
            extent: cold.map(|cold| cold.extent),
            value,
        });
    }
    keys.sort_unstable_by_key(|key| key.extent);
    // A key may be named twice.
    keys.dedup_by(|one, other| one.extent.is_some() && one.extent == other.extent);
    Some(keys)
}

impl Core {
    /// Begins a command of this core's own client that could run now but for its cold values, if it only reads. That spares it a
    /// message and a tick.
    #[inline(never)]
    pub(in crate::order) fn detach_own_read(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
    ) -> bool {
        if !only_reads(table().row(command), args) {
            return false;
        }
        let mut block = self.spare.take();
        block.push_args(
            OpKind::Run(command),
            request.db,
            request.caller,
            ReplyTo::Client(request.client),
            args,
        );
        let turn = Turn {
            from: self.me(),
            own: None,
            now: request.now,
        };
        self.participant
            .detach_read(&mut block, 0, turn, std::mem::take)
    }
}

impl Participant {
    /// Takes an operation with cold values out of its block, by `split`, if it only reads. Returns false otherwise.
    pub(super) fn detach_read(
        &mut self,
        block: &mut Block,
        index: usize,
        turn: Turn,
        split: impl FnOnce(&mut Block) -> Block,
    ) -> bool {
        let op = &block.ops[index];
        let (OpKind::Run(command) | OpKind::RunHeld(command)) = op.kind else {
            return false;
        };
        let (row, args) = (table().row(command), block.args(op));
        if !only_reads(row, &args) || !may_read_copies(&self.shard, op.caller) {
            return false;
        }
        let Some(keys) = take_keys(&self.shard, row, op.db, &args, turn.now) else {
            return false;
        };
        let (id, mut missing) = (self.cold.reads.next, 0);
        self.cold.reads.next += 1;
        for (key, extent) in keys.iter().filter_map(|key| Some((key, key.extent?))) {
            let promotes =
                !op.caller.no_touch && self.shard.read_promotes(extent, key.access, turn.now);
            self.await_value(Waiter::Read(id), args.at(key.at), extent, promotes);
            missing += 1;
        }
        let now = self.time_of(op.kind, turn.now);
        let read = Read {
            from: turn.from,
            command,
            block: split(block),
            now,
            keys,
            missing,
        };
        self.cold.reads.waiting.insert(id, read);
        true
    }

    /// Passes a fetched value to a command, which runs if that was its last one. `None` lets it fail.
    pub(super) fn give_to_read(&mut self, id: u64, extent: Extent, value: Option<&mut Value>) {
        let Some(mut read) = self.cold.reads.waiting.remove(&id) else {
            return;
        };
        let index = read.keys.partition_point(|key| key.extent < Some(extent));
        read.missing -= 1;
        match value {
            None => fail(&mut read.block, 0),
            Some(value) if read.missing > 0 => {
                read.keys[index].value = Some(value.clone());
                self.cold.reads.waiting.insert(id, read);
                return;
            }
            Some(value) => {
                read.keys[index].value =
                    Some(std::mem::replace(value, Value::String(StringValue::Int(0))));
                self.run_read(&mut read);
                *value = read.keys[index]
                    .value
                    .take()
                    .expect("a read leaves its keys");
            }
        }
        self.late.push((read.from, read.block));
    }

    fn run_read(&mut self, read: &mut Read) {
        let (seed, shard) = (self.shard.seed(), &mut self.shard);
        let limits = Limits {
            databases: 1,
            notify: EventMask::default(),
            ..shard.limits
        };
        let scratch =
            self.cold.reads.scratch.get_or_insert_with(|| {
                Box::new(Shard::new(seed, shard.random().next_u64(), limits))
            });
        scratch.limits = limits;
        let (db, caller) = (read.block.ops[0].db, read.block.ops[0].caller);
        let (args, replies) = read.block.args_and_replies(0);
        for key in &mut read.keys {
            let value = NewValue::Owned(key.value.take().expect("all values have arrived"));
            scratch.database_mut(DB).put(
                Key::new(args.at(key.at), seed),
                value,
                key.expiry,
                key.access,
            );
        }
        shard.meter.start();
        execute(
            scratch,
            table().row(read.command),
            DB,
            caller,
            read.now,
            &args,
            replies,
        );
        let took = shard.meter.lap(read.command);
        shard.stats.add(std::mem::take(&mut scratch.stats));
        for key in &mut read.keys {
            let name = Key::new(args.at(key.at), seed);
            let Some(used) = scratch.database_mut(DB).remove(name) else {
                continue;
            };
            if let Some(mut entry) = shard
                .database_mut(db)
                .get_to_touch(name)
                .filter(|entry| entry.access() == key.access)
            {
                entry.set_access(used.access);
            }
            key.value = Some(used.value);
        }
        while scratch.database_mut(DB).take_discarded().is_some() {}
        read.block.set_answer(0, 0);
        (read.block.done_mut(0).took, read.block.ended) = (took, shard.meter.ended());
    }
}
