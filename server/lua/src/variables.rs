//! The variables of a library exist once, although many machines load it.
//!
//! Lua marks the objects that a library creates while it loads, and reports writes to them (`variables.h`). Until the first such
//! write all copies are equal, so calls run on any machine. That write makes the library stateful. Its calls then need all locks,
//! under which each function runs on the [`SharedMachine`].
//!
//! Invariant: on other machines, no run that has changed a variable takes effect.

use parking_lot::Mutex;

use crate::heap::LIMIT;
use crate::library::Libraries;
use crate::machine::Machine;

/// Growth in bytes from which the shared machine collects all garbage. Unlike others, it can't be discarded instead.
///
/// That stops all clients. So except near the limit it leaves room for Lua's own steps, which begin at twice the live size.
fn max_growth_bytes(live_bytes: usize) -> usize {
    let room = LIMIT.saturating_sub(live_bytes);
    (2 * live_bytes).min(room / 2).max(64 << 20)
}

/// The `variable_watch` of `variables.h`.
#[derive(Default)]
#[repr(C)]
pub(super) struct VariableWatch {
    /// True while the top-level code of a library runs.
    pub is_marking: bool,
    /// True after a write to a marked object.
    pub has_changed: bool,
}

/// The machine of functions that hold all locks. Only one of them runs at a time, on the core of its client.
#[derive(Default)]
pub struct SharedMachine(Mutex<Idle>);

#[derive(Default)]
struct Idle {
    machine: Option<Box<Machine>>,
    /// Its least memory since the last full collection.
    least_bytes: usize,
}

// SAFETY: an idle machine has no host and no frames. All its pointers and `Rc`s lead to memory that only it reaches, and Lua keeps
// nothing in a thread.
unsafe impl Send for Idle {}

impl SharedMachine {
    /// Takes the machine for a run. If there is none, the caller creates it.
    pub fn take(&self) -> Option<Box<Machine>> {
        self.0.lock().machine.take()
    }

    /// Returns the machine after a run.
    pub fn put(&self, mut machine: Box<Machine>) {
        let mut least_bytes = self.0.lock().least_bytes.min(machine.used_memory());
        if machine.used_memory() - least_bytes > max_growth_bytes(least_bytes) {
            machine.collect_all();
            least_bytes = machine.used_memory();
        }
        *self.0.lock() = Idle {
            machine: Some(machine),
            least_bytes,
        };
    }

    /// Frees the variables of libraries that were deleted or replaced.
    pub fn release_unused(&self, libraries: &Libraries) {
        let idle = &mut *self.0.lock();
        if let Some(machine) = &mut idle.machine {
            let has_dropped = machine.follow_changes(libraries);
            if !machine.has_libraries() {
                idle.machine = None;
            } else if has_dropped {
                machine.collect_all();
            }
        }
    }

    /// Memory of the idle machine, in bytes.
    pub fn used_memory(&self) -> usize {
        self.0
            .lock()
            .machine
            .as_deref()
            .map_or(0, Machine::used_memory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_collections_come_after_those_of_lua_and_before_the_limit() {
        for mib in 0..900 {
            let live = mib << 20;
            assert!(mib > 300 || max_growth_bytes(live) > live, "{mib}");
            assert!(live + max_growth_bytes(live) < LIMIT, "{mib}");
        }
    }
}
