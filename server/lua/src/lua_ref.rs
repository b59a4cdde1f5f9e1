//! References to Lua values.

use std::ffi::c_int;

/// Reference to a value in Lua's registry, such as a compiled script. It belongs to one machine.
#[derive(Clone, Copy)]
pub struct LuaRef(pub(crate) c_int);
