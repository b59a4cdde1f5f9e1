//! A file for a tier that is in memory, and whose faults a test controls.

use std::collections::HashMap;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::tier::{SEGMENT, TierFile};

/// Behaviour of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Health {
    /// It works.
    #[default]
    Sound,
    /// Reads fail.
    Unreadable,
    /// Reads return other bytes.
    Corrupt,
    /// Writes fail.
    Full,
    /// Writes are lost without an error.
    Forgetful,
}

/// A file in memory.
#[derive(Default)]
pub struct MemoryTier(Mutex<State>);

#[derive(Default)]
struct State {
    health: Health,
    /// By their offset.
    segments: HashMap<u64, Vec<u8>>,
}

impl MemoryTier {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the behaviour of later calls.
    pub fn set_health(&self, health: Health) {
        self.state().health = health;
    }
}

impl TierFile for MemoryTier {
    fn alignment(&self) -> usize {
        512
    }

    fn read(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        assert_eq!(
            (offset as usize | into.len() | into.as_ptr().addr()) % 512,
            0,
            "direct I/O is aligned"
        );
        let (state, within) = (self.state(), offset as usize % SEGMENT);
        let segment = state
            .segments
            .get(&(offset - within as u64))
            .filter(|_| state.health != Health::Unreadable);
        into.copy_from_slice(
            segment
                .and_then(|it| it.get(within..within + into.len()))
                .ok_or(io::ErrorKind::Other)?,
        );
        if state.health == Health::Corrupt {
            into.iter_mut()
                .skip(9)
                .step_by(16)
                .for_each(|byte| *byte ^= 1);
        }
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state();
        match state.health {
            Health::Full => return Err(io::ErrorKind::StorageFull.into()),
            Health::Forgetful => {}
            _ => drop(state.segments.insert(offset, bytes.to_vec())),
        }
        Ok(())
    }

    fn discard(&self, offset: u64, _: u64) -> io::Result<()> {
        self.state().segments.remove(&offset);
        Ok(())
    }
}
