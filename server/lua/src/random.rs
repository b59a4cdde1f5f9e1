//! The generator behind `math.random`. It returns the same sequence for a seed as Redis does, as scripts rely on equal choices
//! on every server.
//!
//! It is the 48-bit linear congruential generator that POSIX defines for `lrand48`. All scripts of the process share its state,
//! which is never reset.

use std::sync::atomic::{AtomicU64, Ordering};

const MULTIPLIER: u64 = 0x5_DEEC_E66D;
const INCREMENT: u64 = 0xB;
const STATE: u64 = (1 << 48) - 1;
/// Low 16 bits of the state after seeding.
const SEEDED: u64 = 0x330E;
/// Number of random bits per draw.
const DRAWN: u32 = 31;

/// State of the generator, shared by all cores.
#[derive(Debug)]
pub struct ScriptRandom(AtomicU64);

impl Default for ScriptRandom {
    fn default() -> Self {
        ScriptRandom(AtomicU64::new(0x1234_ABCD << 16 | SEEDED))
    }
}

impl ScriptRandom {
    /// Returns the next number in `0.0..1.0`.
    pub(crate) fn next_fraction(&self) -> f64 {
        const GREATEST: u64 = (1 << DRAWN) - 1;
        let step = |state: u64| state.wrapping_mul(MULTIPLIER).wrapping_add(INCREMENT) & STATE;
        let next = |state| Some(step(state));
        // `fetch_update` can't fail, as the closure always returns a state.
        let former = self
            .0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, next);
        let drawn = step(former.unwrap_or_default()) >> (48 - DRAWN);
        (drawn % GREATEST) as f64 / GREATEST as f64
    }

    /// Current state, for [`ScriptRandom::restore`].
    pub fn state(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Returns to an earlier state.
    pub fn restore(&self, state: u64) {
        self.0.store(state, Ordering::Relaxed);
    }

    /// Seeds the generator with the low 32 bits of the integer part of `seed`.
    pub(crate) fn seed(&self, seed: f64) {
        let seed = seed as i64 as u32;
        let state = u64::from(seed) << 16 | SEEDED;
        self.0.store(state, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_three(random: &ScriptRandom) -> [f64; 3] {
        std::array::from_fn(|_| random.next_fraction())
    }

    #[test]
    fn sequences_are_those_of_redis() {
        let random = ScriptRandom::default();
        let fresh = [0.3964647736383904, 0.8404853697123403, 0.3533360973714553];
        assert_eq!(first_three(&random), fresh);
        for (seed, expected) in [
            (
                0.0,
                [0.1708280361121651, 0.7499019805108672, 0.0963716553972902],
            ),
            (
                1.0,
                [0.041630344484760586, 0.4544924448498024, 0.8348172185173338],
            ),
            (
                42.9,
                [0.7445250003340305, 0.34270147855519384, 0.11108528222473585],
            ),
            (
                4294967297.0,
                [0.041630344484760586, 0.4544924448498024, 0.8348172185173338],
            ),
        ] {
            random.seed(seed);
            assert_eq!(first_three(&random), expected, "{seed}");
        }
    }
}
