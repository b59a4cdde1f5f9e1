//! A file for a tier that is in memory, and whose faults a test controls.

use std::collections::HashMap;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::random::Random;
use engine::tier::{SEGMENT, TierFile};
use runtime::simulation;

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
    holds_reads: bool,
    /// Longest time that a read or write takes, and the source of the actual times.
    latency: Option<(Duration, Random)>,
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

    /// Lets reads wait, or run again.
    pub fn hold_reads(&self, holds: bool) {
        self.state().holds_reads = holds;
    }

    /// Lets reads and writes take up to `longest`.
    pub fn set_latency(&self, longest: Duration, seed: u64) {
        self.state().latency = Some((longest, Random::new(seed)));
    }

    /// Delays the tier's own threads on a simulated machine. A core reads only where it can't wait.
    fn delay(&self, is_read: bool) {
        if simulation::thread_name().as_deref() != Some("darter-tier") {
            return;
        }
        let latency = self
            .state()
            .latency
            .as_mut()
            .map(|(longest, dice)| longest.mul_f64(dice.unit()));
        runtime::thread::sleep(latency.unwrap_or_default());
        if is_read {
            simulation::wait_for(|| (!self.state().holds_reads).then_some(()));
        }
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
        self.delay(true);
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
        self.delay(false);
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
