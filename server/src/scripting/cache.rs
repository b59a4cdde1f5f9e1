//! Cache of the scripts that clients loaded or ran, shared by all cores.
//!
//! SCRIPT FLUSH starts a new generation. Lua machines of an older generation are discarded with their compiled scripts.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::script::{Script, Sha};

/// Scripts by their SHA-1 digests.
#[derive(Default)]
pub struct ScriptCache {
    scripts: Mutex<HashMap<Sha, Arc<Script>>>,
    generation: AtomicU64,
}

impl ScriptCache {
    /// Returns the script with this digest.
    pub fn get(&self, sha: Sha) -> Option<Arc<Script>> {
        self.scripts.lock().get(&sha).cloned()
    }

    /// Adds a script.
    pub fn add(&self, sha: Sha, script: Arc<Script>) {
        self.scripts.lock().insert(sha, script);
    }

    /// Removes all scripts and starts a new generation.
    pub fn flush(&self) {
        let former = std::mem::take(&mut *self.scripts.lock());
        self.generation.fetch_add(1, Ordering::Release);
        drop(former);
    }

    /// Current generation; it increases with every flush.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Number of scripts, and total bytes of their sources.
    pub fn size(&self) -> (usize, usize) {
        let scripts = self.scripts.lock();
        let bytes = scripts.values().map(|script| script.text.len());
        (scripts.len(), bytes.sum())
    }
}
