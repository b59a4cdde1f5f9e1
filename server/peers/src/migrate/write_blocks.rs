//! Write blocks: commands that may change a key wait while MIGRATE is sending it.
//!
//! Every core has the same blocks in the same order, as they are added and removed in the global order of requests.

use engine::order::ShardId;
use std::sync::Arc;

/// Identifies a MIGRATE by its core and its number there.
pub type Mover = (ShardId, u64);

/// Write block for the keys of one MIGRATE.
#[derive(Clone, Debug)]
pub struct WriteBlock {
    /// The MIGRATE.
    pub mover: Mover,
    /// Its keys.
    pub keys: Arc<[Box<[u8]>]>,
}

/// All write blocks, oldest first. As with locks, a block applies to the key's name in all databases.
#[derive(Clone, Debug, Default)]
pub struct WriteBlocks {
    all: Vec<WriteBlock>,
}

impl WriteBlocks {
    /// Adds the newest block.
    pub fn add(&mut self, block: WriteBlock) {
        self.all.push(block);
    }

    /// Removes the block of `mover`.
    pub fn remove(&mut self, mover: Mover) {
        self.all.retain(|block| block.mover != mover);
    }

    /// True if no key is blocked.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// True if `key` is blocked.
    #[inline]
    pub fn stop(&self, key: &[u8]) -> bool {
        self.all.iter().any(|block| block.is_before(key))
    }

    /// True if no earlier MIGRATE blocks a key of `mover`.
    pub fn is_first(&self, mover: Mover) -> bool {
        let own = self.all.iter().position(|block| block.mover == mover);
        let (earlier, rest) = self.all.split_at(own.unwrap_or(0));
        let mut keys = rest.first().into_iter().flat_map(|block| block.keys.iter());
        !keys.any(|key| earlier.iter().any(|block| block.is_before(key)))
    }
}

impl WriteBlock {
    #[inline]
    fn is_before(&self, key: &[u8]) -> bool {
        self.keys.iter().any(|other| **other == *key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(mover: u64, keys: &[&str]) -> WriteBlock {
        WriteBlock {
            mover: (ShardId(0), mover),
            keys: keys.iter().map(|key| key.as_bytes().into()).collect(),
        }
    }

    #[test]
    fn the_first_migrate_of_a_key_runs_first() {
        let all = vec![
            block(1, &["a", "b"]),
            block(2, &["c"]),
            block(3, &["b", "c"]),
        ];
        let mut blocks = WriteBlocks { all };
        let is_first =
            |blocks: &WriteBlocks| [1, 2, 3].map(|mover| blocks.is_first((ShardId(0), mover)));
        assert_eq!(is_first(&blocks), [true, true, false]);
        blocks.all.remove(0);
        assert_eq!(is_first(&blocks), [true, true, false]);
        blocks.all.remove(0);
        assert_eq!(is_first(&blocks), [true, true, true]);
        assert!(blocks.stop(b"b") && !blocks.stop(b"a"));
    }
}
