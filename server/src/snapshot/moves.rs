//! RENAME and MOVE of a large value that the running snapshot has yet to save. Their client is held until it is saved.
//!
//! The shard would let such a command wait, too, but at its place in the order. A later request for the whole shard, such as
//! DBSIZE, would queue behind it, and all other commands behind that one. A script can't wait at all, and would save the value at
//! once. So a script that names such a command is held for all its declared keys.

use super::core_state::CoreSnapshots;
use crate::core::context::CoreContext;
use crate::scripting::declared::may_move_values;
use crate::sessions::database_number::database_number;
use crate::sessions::gates::{Candidate, Stop};
use crate::sessions::{Connection, Hold};
use engine::command::flags::Acl;
use engine::command::id::Known;
use engine::command::keys::KeySpec;
use engine::command::spec::Command;
use engine::command::table::table;
use engine::command::value_use::takes_elsewhere;
use engine::keyspace::key::Key;
use engine::order::ShardId;
use engine::shard::{DbIndex, Shard};
use runtime::net::ConnId;
use std::collections::BTreeMap;

/// The wait of a held client. It visits the cores of its keys, one after the other.
pub(super) struct HeldMove {
    home: ShardId,
    conn: ConnId,
    /// The keys that may be unsaved. The last one is next.
    keys: Vec<MovedKey>,
}

struct MovedKey {
    /// Its database before the command or transaction runs.
    db: DbIndex,
    name: Box<[u8]>,
}

impl HeldMove {
    /// True if the next key is on this shard, and unsaved.
    fn waits_at(&self, shard: &Shard) -> bool {
        self.keys.last().is_some_and(|key| {
            let database = shard.database(key.db);
            shard.owned_slots().holds(&key.name)
                && database.owes_to_walk(Key::new(&key.name, shard.seed()))
        })
    }

    /// Drops the next keys as long as they are on this shard, and saved.
    fn skip_saved(&mut self, shard: &Shard) {
        while self
            .keys
            .last()
            .is_some_and(|key| shard.owned_slots().holds(&key.name))
            && !self.waits_at(shard)
        {
            self.keys.pop();
        }
    }

    fn release(self, context: &mut CoreContext) {
        let HeldMove { home, conn, .. } = self;
        context.tell_unless_parked(home, move |core| {
            if let Some(connection) = core.context.connections.get_mut(conn) {
                connection.input.has_awaited_snapshot = true;
                core.context.release(conn, Hold::Snapshot);
            }
        });
    }
}

impl CoreSnapshots {
    fn continue_move(&mut self, context: &mut CoreContext, mut held: HeldMove) {
        held.skip_saved(context.engine.shard_ref());
        let Some(key) = held.keys.last() else {
            return held.release(context);
        };
        if held.waits_at(context.engine.shard_ref()) {
            let shard = context.engine.shard();
            let hashed = Key::new(&key.name, shard.seed());
            shard.database_mut(key.db).prioritize_in_walk(hashed);
            self.held_moves.push(held);
        } else {
            let holder = context.engine.placement().of_key(&key.name);
            context.tell_one(holder, move |core| {
                core.snapshot.continue_move(&mut core.context, held)
            });
        }
    }

    /// Continues the waits for values that are saved by now.
    #[cold]
    pub(super) fn continue_moves(&mut self, context: &mut CoreContext) {
        let shard = context.engine.shard_ref();
        let over: Vec<HeldMove> = self
            .held_moves
            .extract_if(.., |held| !held.waits_at(shard))
            .collect();
        for held in over {
            self.continue_move(context, held);
        }
    }
}

/// False if a command needs no [`check`]. This is no gate, as that would slow all commands down during a snapshot.
#[inline(always)]
pub(crate) fn needs_check(context: &CoreContext, connection: &Connection, row: &Command) -> bool {
    row.acl
        .intersects(Acl::KEYSPACE.union(Acl::TRANSACTION).union(Acl::SCRIPTING))
        && (connection.input.has_awaited_snapshot || context.process.storage.saves.is_running())
}

/// Holds a command that has passed the gates until the values that it moves are saved. It is held only once.
pub(crate) fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    if std::mem::take(&mut candidate.connection.input.has_awaited_snapshot)
        || !needs_check(
            &candidate.core.context,
            candidate.connection,
            candidate.row(),
        )
        || candidate.is_queued()
    {
        return Ok(());
    }
    let mut keys = moved_keys(candidate);
    let context = &mut candidate.core.context;
    keys.sort_by_cached_key(|key| context.engine.placement().of_key(&key.name));
    let mut held = HeldMove {
        home: context.me(),
        conn: candidate.connection.conn,
        keys,
    };
    held.skip_saved(context.engine.shard_ref());
    if held.keys.is_empty() {
        return Ok(());
    }
    candidate.core.snapshot.continue_move(context, held);
    Err(Stop::Hold(Hold::Snapshot))
}

/// The keys whose values a command, script or transaction may move.
fn moved_keys(candidate: &Candidate<'_>) -> Vec<MovedKey> {
    let databases = candidate.core.context.engine.shard_ref().limits.databases;
    let mut selected = candidate.connection.db;
    // For each number that SWAPDB has named so far, the database whose keys it stands for by then.
    let mut swapped: BTreeMap<u32, DbIndex> = BTreeMap::new();
    let mut keys = Vec::new();
    candidate.for_each(|command, args| {
        let row = table().row(command);
        let number_at = |at: usize| database_number(args.at(at), databases);
        let original = |db: DbIndex| swapped.get(&db.0).copied().unwrap_or(db);
        let is_moving_script = may_move_values(&candidate.core.context, command, args);
        let is_moved = |spec: &&KeySpec| is_moving_script || takes_elsewhere(row, spec);
        for spec in row.keys.iter().filter(is_moved) {
            spec.each(args, &mut |at| {
                keys.push(MovedKey {
                    db: original(selected),
                    name: args.at(at).into(),
                });
            });
        }
        if row.is(Known::Select) {
            selected = number_at(1).unwrap_or(selected);
        } else if row.is(Known::SwapDb)
            && let (Ok(one), Ok(other)) = (number_at(1), number_at(2))
        {
            let exchanged = [(one.0, original(other)), (other.0, original(one))];
            swapped.extend(exchanged);
        }
    });
    keys
}
