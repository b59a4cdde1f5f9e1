//! Counts the memory of Lua machines, which is no data: as in Redis, it causes no eviction.

use std::cell::Cell;
use std::rc::Rc;

use mlua::{Lua, WeakLua};

/// One machine's part in the total of its pool. The default counts nothing.
#[derive(Default)]
pub(super) struct LuaMemory {
    source: Option<(WeakLua, Rc<Cell<usize>>)>,
    counted: usize,
}

impl LuaMemory {
    /// Counts the memory of `lua` in `total`, until this is dropped.
    pub(super) fn new(lua: &Lua, total: &Rc<Cell<usize>>) -> LuaMemory {
        LuaMemory {
            source: Some((lua.weak(), total.clone())),
            counted: 0,
        }
    }

    /// Updates the total.
    pub(super) fn count(&mut self) {
        let lua = self.source.as_ref().and_then(|(lua, _)| lua.try_upgrade());
        let requested = lua.map_or(0, |lua| lua.used_memory());
        // The allocator rounds each size up, by at most a quarter.
        self.set(requested + requested / 4);
    }

    fn set(&mut self, bytes: usize) {
        if let Some((_, total)) = &self.source {
            total.set(total.get() - std::mem::replace(&mut self.counted, bytes) + bytes);
        }
    }
}

impl Drop for LuaMemory {
    fn drop(&mut self) {
        self.set(0);
    }
}
