//! One pass of defragmentation through all databases of a shard; see [`crate::defrag`]. One shard also visits the search indexes.

use super::Shard;
use crate::defrag::Mover;
use crate::keyspace::database::Pass;

/// Position of a pass in a shard.
#[derive(Debug, Default)]
pub struct ShardPass {
    db: u32,
    within: Pass,
    indexes: search::DefragPass,
}

impl Shard {
    /// Takes one step of a pass, in which about `most` allocations of a value are examined. Returns false at the end.
    pub fn defrag(&mut self, pass: &mut ShardPass, most: u64, mover: &mut Mover<'_>) -> bool {
        let Some((database, db)) = self
            .databases
            .numbered_mut(0)
            .find(|(_, db)| *db >= pass.db)
        else {
            return self.owned_slots.holds(b"")
                && self.indexes.registry.defrag(&mut pass.indexes, mover);
        };
        if database.is_empty() || !database.defrag(&mut pass.within, most, mover) {
            pass.db = db + 1;
            pass.within = Pass::default();
        }
        true
    }
}
