//! One pass of defragmentation through all databases of a shard; see [`crate::defrag`].

use super::Shard;
use crate::defrag::Mover;
use crate::keyspace::database::Pass;

/// Position of a pass in a shard.
#[derive(Debug, Default)]
pub struct ShardPass {
    db: usize,
    within: Pass,
}

impl Shard {
    /// Takes one step of a pass, in which about `most` allocations of a value are examined. Returns false at the end.
    /// Invariant: no snapshot is running.
    pub fn defrag(&mut self, pass: &mut ShardPass, most: u64, mover: &mut Mover<'_>) -> bool {
        let Some(database) = self.databases.all_mut().nth(pass.db) else {
            return false;
        };
        if database.is_empty() || !database.defrag(&mut pass.within, most, mover) {
            (pass.db, pass.within) = (pass.db + 1, Pass::default());
        }
        true
    }
}
