//! The positions of messages and keyspace notifications. They are those of the log, and also order the keys of one command.

use super::LogPosition;
use super::block::{Block, Op, OpKind};
use super::core::Core;
use super::participant::Participant;
use super::plan::{Owners, Plan};
use super::stamp::ShardId;
use super::transaction::Unit;
use crate::command::execute::key_positions;
use crate::command::payload::Payload;
use crate::command::spec::Run;
use crate::command::table::table;
use crate::effect::message::{LOOKUPS, MessagePosition};
use crate::effect::notice::EventMask;

impl Core {
    /// Takes a position among this core's own operations, for something that no shard runs.
    pub fn take_message_position(&mut self) -> MessagePosition {
        self.participant.begin_own();
        self.participant.shard.log.position.into()
    }

    /// True if a request that holds or awaits locks here may still publish before or at `position`.
    pub fn is_locked_at(&self, position: LogPosition) -> bool {
        let first = self.participant.locks.first_position();
        first.is_some_and(|first| first.before() <= position)
    }

    /// True if subscribers may get keyspace notifications.
    #[inline]
    pub(super) fn publishes_events(&self) -> bool {
        let shard = self.shard_ref();
        shard.log.has_subscribers && shard.limits.notify != EventMask::default()
    }
}

impl Participant {
    /// Ranks the notifications of an operation as if one shard had run the whole command.
    pub(super) fn rank_notices(&mut self, block: &Block, op: &Op) {
        match op.kind {
            OpKind::Gather { key, .. } => self.shard.rank_notices(key),
            OpKind::LookUp(_) => self.shard.rank_notices(LOOKUPS),
            OpKind::Apply { key, .. } => self.shard.rank_notices(LOOKUPS.saturating_add(key)),
            OpKind::Run(command) | OpKind::RunHeld(command) => {
                if let Some(Payload::Ranks(ranks)) = block.payload(op) {
                    let args = block.args(op);
                    let keys = key_positions(table().row(command).keys, &args);
                    let names = keys.into_iter().map(|index| args.at(index));
                    self.shard
                        .rank_notices_by_key(names.zip(ranks.iter().copied()));
                }
            }
            _ => {}
        }
    }
}

/// The payload for the part of a split command that `shard` runs.
pub(super) fn ranks_on(shard: ShardId, owners: &Owners) -> Payload {
    let own = owners.iter().zip(1..).filter(|(owner, _)| *owner == shard);
    Payload::Ranks(own.map(|(_, rank)| rank).collect())
}

/// Moves each PUBLISH of a transaction to a shard that takes part anyway. A further shard would cost a message, and with WATCH
/// also locks.
pub(super) fn join_other_commands(units: &mut [Unit]) {
    let publishes = |unit: &Unit| {
        unit.row()
            .is_some_and(|row| matches!(row.run, Run::Publish(_)))
    };
    let mut others = units
        .iter()
        .filter(|unit| unit.command.is_some() && !publishes(unit));
    let shard = others.find_map(|unit| match &unit.plan {
        Plan::One(shard) => Some(*shard),
        Plan::Split(owners) => owners.iter().next(),
        Plan::Steps(keys) => keys.first().map(|(_, shard)| *shard),
        Plan::Everywhere | Plan::Walk(_) => Some(ShardId(0)),
    });
    if let Some(shard) = shard {
        for unit in units.iter_mut().filter(|unit| publishes(unit)) {
            unit.plan = Plan::One(shard);
        }
    }
}
