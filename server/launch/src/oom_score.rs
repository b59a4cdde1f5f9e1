//! The kernel's out-of-memory score of this process, as set by `oom-score-adj`.

use config::Settings;
use config::topic::memory::OomScoreAdj;
use parking_lot::Mutex;
use std::{fs, io};

const FILE: &str = "/proc/self/oom_score_adj";

/// Original score, while it is changed.
static BEFORE: Mutex<Option<i32>> = Mutex::new(None);

/// Sets the score for the current role, or restores the original one if `oom-score-adj` is off.
///
/// # Errors
/// The system refuses the score: only privileged processes may go below their original one.
pub fn apply(settings: &Settings) -> io::Result<()> {
    let memory = &settings.memory;
    let mut before = BEFORE.lock();
    let [primary, replica, _] = memory.oom_score_adj_values.0;
    let wanted = match settings.replication.replicaof {
        Some(_) => replica,
        None => primary,
    };
    let (base, score) = match (memory.oom_score_adj, *before) {
        (OomScoreAdj::No, None) => return Ok(()),
        (OomScoreAdj::No, Some(base)) => (None, base),
        (kind, known) => {
            let base = known.map_or_else(read, Ok)?;
            let start = if kind == OomScoreAdj::Relative {
                base
            } else {
                0
            };
            (Some(base), start + wanted)
        }
    };
    fs::write(FILE, format!("{}\n", score.clamp(-1000, 1000)))?;
    *before = base;
    Ok(())
}

fn read() -> io::Result<i32> {
    let text = fs::read_to_string(FILE)?;
    text.trim().parse().map_err(io::Error::other)
}
