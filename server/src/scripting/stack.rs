//! Safe access to the Lua stack of the current native function, without needless copies.
//!
//! Invariant of this module: Lua leaves a function by a long jump when it runs out of memory or raises an error. While a
//! function runs that may allocate in Lua, no frame above it may own a value with a destructor. Native functions therefore
//! build their bytes in the [`CallContext`](super::call_context::CallContext), which the machine owns.

use std::ffi::{c_char, c_int, c_void};

use mlua_sys as ffi;

use super::names::Name;

/// Error that a native function raises.
pub(super) enum Raised {
    /// A table whose `err` is this line, like the error replies of commands.
    Reply(&'static str),
    /// This message, prefixed with the script's source and line, like the errors of Lua's libraries.
    Message(&'static str),
    /// The value at the top of the stack.
    Top,
    /// The text in the context's `text`, prefixed with the script's source and line.
    Text,
}

/// Type of a Lua value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// No value: the index is past the last argument.
    None,
    /// `nil`
    Nil,
    /// `true` or `false`.
    Boolean,
    /// A pointer.
    LightUserdata,
    /// A number.
    Number,
    /// A byte string.
    String,
    /// A table.
    Table,
    /// A function.
    Function,
    /// Any other type, such as a coroutine.
    Other,
}

impl Kind {
    /// Name of the type in Lua's error messages.
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::None => "no value",
            Kind::Nil => "nil",
            Kind::Boolean => "boolean",
            Kind::LightUserdata | Kind::Other => "userdata",
            Kind::Number => "number",
            Kind::String => "string",
            Kind::Table => "table",
            Kind::Function => "function",
        }
    }
}

/// The stack of the native function that Lua has called.
pub(super) struct Stack(*mut ffi::lua_State);

// SAFETY, for every block below: `self.0` is the state that Lua passed to the native function holding this `Stack`. Indices
// refer to existing values or to ones that Lua defines as "none". Callers use `reserve` before they push more than a few
// values.
impl Stack {
    /// # Safety
    /// `state` is alive as long as the `Stack` is used, and its user runs in protected mode.
    pub(super) unsafe fn new(state: *mut ffi::lua_State) -> Stack {
        Stack(state)
    }

    /// Number of values on the stack.
    pub(super) fn len(&self) -> c_int {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_gettop(self.0) }
    }

    /// Removes all values above the first `len`.
    pub(super) fn truncate(&self, len: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_settop(self.0, len) }
    }

    /// Removes the top `count` values.
    pub(super) fn pop(&self, count: c_int) {
        self.truncate(-count - 1);
    }

    /// Reserves room for `count` more values. Returns false if that exceeds Lua's limit.
    pub(super) fn reserve(&self, count: c_int) -> bool {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_checkstack(self.0, count) != 0 }
    }

    /// Type of the value at `index`.
    pub(super) fn kind(&self, index: c_int) -> Kind {
        // SAFETY: see the top of the impl.
        match unsafe { ffi::lua_type(self.0, index) } {
            ffi::LUA_TNONE => Kind::None,
            ffi::LUA_TNIL => Kind::Nil,
            ffi::LUA_TBOOLEAN => Kind::Boolean,
            ffi::LUA_TLIGHTUSERDATA => Kind::LightUserdata,
            ffi::LUA_TNUMBER => Kind::Number,
            ffi::LUA_TSTRING => Kind::String,
            ffi::LUA_TTABLE => Kind::Table,
            ffi::LUA_TFUNCTION => Kind::Function,
            _ => Kind::Other,
        }
    }

    /// The number at `index`. Numeric strings are converted; other values count as 0.
    pub(super) fn number(&self, index: c_int) -> f64 {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_tonumber(self.0, index) }
    }

    /// True if the value at `index` is a number or a numeric string.
    pub(super) fn is_number(&self, index: c_int) -> bool {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_isnumber(self.0, index) != 0 }
    }

    /// The value at `index` as a condition: false for `false` and `nil`, otherwise true.
    pub(super) fn boolean(&self, index: c_int) -> bool {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_toboolean(self.0, index) != 0 }
    }

    /// The string at `index`, valid as long as the value is on the stack. Converts a number in place to a string.
    pub(super) fn bytes(&self, index: c_int) -> Option<&[u8]> {
        let mut len = 0;
        // SAFETY: see the top of the impl. Lua returns the length, and keeps the bytes while the value is reachable.
        unsafe {
            let start = ffi::lua_tolstring(self.0, index, &mut len);
            (!start.is_null()).then(|| std::slice::from_raw_parts(start.cast(), len))
        }
    }

    /// The light userdata at `index`, or null.
    pub(super) fn pointer(&self, index: c_int) -> *mut c_void {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_touserdata(self.0, index) }
    }

    /// Pushes nil.
    pub(super) fn push_nil(&self) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_pushnil(self.0) }
    }

    /// Pushes a boolean.
    pub(super) fn push_boolean(&self, value: bool) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_pushboolean(self.0, value.into()) }
    }

    /// Pushes a number.
    pub(super) fn push_number(&self, value: f64) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_pushnumber(self.0, value) }
    }

    /// Pushes a string.
    pub(super) fn push_bytes(&self, bytes: &[u8]) {
        // SAFETY: see the top of the impl; Lua copies the bytes.
        unsafe { ffi::lua_pushlstring_(self.0, bytes.as_ptr().cast(), bytes.len()) }
    }

    /// Pushes a pointer as light userdata.
    pub(super) fn push_pointer(&self, pointer: *mut c_void) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_pushlightuserdata(self.0, pointer) }
    }

    /// Pushes a table with preallocated room for `elements` array entries and `fields` other ones.
    pub(super) fn push_table(&self, elements: usize, fields: usize) {
        let most = |count: usize| count.min(1 << 20) as c_int;
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_createtable(self.0, most(elements), most(fields)) }
    }

    /// Pushes a copy of the value at `index`.
    pub(super) fn push_copy(&self, index: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_pushvalue(self.0, index) }
    }

    /// Pushes element `number` of the table at `index`, ignoring metatables.
    pub(super) fn push_element(&self, index: c_int, number: usize) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_rawgeti_(self.0, index, number as c_int) }
    }

    /// Pushes the field `name` of the table at `index`, ignoring metatables.
    pub(super) fn push_field(&self, index: c_int, name: &str) {
        self.push_bytes(name.as_bytes());
        let is_from_top = index < 0 && index > ffi::LUA_REGISTRYINDEX;
        let index = if is_from_top { index - 1 } else { index };
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_rawget_(self.0, index) }
    }

    /// Gives the table at the top a new metatable in which `mark` is true. Needs room for three values.
    pub(super) fn mark_table(&self, mark: &str) {
        self.push_table(0, 1);
        self.push_boolean(true);
        self.set_field(mark);
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_setmetatable(self.0, -2) };
    }

    /// True if the table at `index` has a metatable in which `mark` is true. Needs room for two values.
    pub(super) fn is_marked(&self, index: c_int, mark: &str) -> bool {
        // SAFETY: see the top of the impl.
        if unsafe { ffi::lua_getmetatable(self.0, index) } == 0 {
            return false;
        }
        self.push_field(-1, mark);
        let is_marked = self.boolean(-1);
        self.pop(2);
        is_marked
    }

    /// Length of the table at `index`, as the operator `#` has it.
    pub(super) fn table_len(&self, index: c_int) -> usize {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_objlen(self.0, index) }
    }

    /// Pushes a name as a string.
    pub(super) fn push_name(&self, name: Name) {
        self.push_ref(name as c_int);
    }

    /// Pushes the field `name` of the table at the absolute `index`, ignoring metatables.
    pub(super) fn push_named(&self, index: c_int, name: Name) {
        self.push_name(name);
        self.replace_by_raw(index);
    }

    /// Pushes a table with the one field `name`, whose value `push` provides.
    pub(super) fn push_tagged(&self, name: Name, push: impl FnOnce()) {
        self.push_table(0, 1);
        self.push_name(name);
        push();
        self.set_pair(-3);
    }

    /// Replaces the key at the top by its value in the table at `index`, ignoring metatables.
    pub(super) fn replace_by_raw(&self, index: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_rawget_(self.0, index) }
    }

    /// Pops the top value and stores it as element `number` of the table at `index`.
    pub(super) fn set_element(&self, index: c_int, number: usize) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_rawseti_(self.0, index, number as c_int) }
    }

    /// Pops a value and the key below it, and stores them in the table at `index`.
    pub(super) fn set_pair(&self, index: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_rawset(self.0, index) }
    }

    /// Pops the top value and stores it at `index`.
    pub(super) fn replace(&self, index: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_replace(self.0, index) }
    }

    /// Pops the top value and stores it as field `name` of the table below it.
    pub(super) fn set_field(&self, name: &str) {
        self.push_bytes(name.as_bytes());
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_insert(self.0, -2) };
        self.set_pair(-3);
    }

    /// Replaces the key at the top by the next key of the table at `index` and its value. Returns false and only pops the key
    /// if it was the last one.
    pub(super) fn next_pair(&self, index: c_int) -> bool {
        // SAFETY: see the top of the impl; the key comes from the previous step of this iteration.
        unsafe { ffi::lua_next(self.0, index) != 0 }
    }

    /// Converts a negative index, counted from the top, to an absolute one.
    pub(super) fn absolute(&self, index: c_int) -> c_int {
        debug_assert!(index < 0, "the index is counted from the top");
        self.len() + index + 1
    }

    /// Pops `BOUND` values and pushes a native function with them as upvalues.
    pub(super) fn push_native<const BOUND: c_int>(&self, native: ffi::lua_CFunction) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_pushcclosure(self.0, native, BOUND) }
    }

    /// Compiles `source` and pushes the function. On failure it pushes the message and returns false. Precompiled bytecode is
    /// refused.
    pub(super) fn load(&self, source: &[u8], name: &std::ffi::CStr) -> bool {
        if source.first() == ffi::LUA_SIGNATURE.first() {
            self.push_bytes(b"precompiled code is not accepted");
            return false;
        }
        let start: *const c_char = source.as_ptr().cast();
        // Lua's parser does not protect the chunk name from the garbage collector. As Lua interns strings, this copy keeps it
        // alive.
        self.push_bytes(name.to_bytes());
        // SAFETY: see the top of the impl.
        unsafe {
            let status = ffi::luaL_loadbuffer(self.0, start, source.len(), name.as_ptr());
            ffi::lua_remove(self.0, -2);
            status == ffi::LUA_OK
        }
    }

    /// Calls the function below its `arguments` arguments in protected mode, with the function at index `handler` as error
    /// handler. Returns false with the error at the top if there was one.
    pub(super) fn call(&self, arguments: c_int, results: c_int, handler: c_int) -> bool {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_pcall(self.0, arguments, results, handler) == ffi::LUA_OK }
    }

    /// Pops the top value, stores it in Lua's registry, and returns its reference.
    pub(super) fn make_ref(&self) -> c_int {
        // SAFETY: see the top of the impl.
        unsafe { ffi::luaL_ref(self.0, ffi::LUA_REGISTRYINDEX) }
    }

    /// Pushes a value from Lua's registry by its reference.
    pub(super) fn push_ref(&self, number: c_int) {
        self.push_element(ffi::LUA_REGISTRYINDEX, number as usize);
    }

    /// Removes a value from Lua's registry.
    pub(super) fn drop_ref(&self, number: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::luaL_unref(self.0, ffi::LUA_REGISTRYINDEX, number) }
    }

    /// Loads those of Lua's libraries into the globals from which the sandbox chooses its functions.
    pub(super) fn open_libraries(&self) {
        let libraries: [ffi::lua_CFunction; 5] = [
            ffi::luaopen_base,
            ffi::luaopen_table,
            ffi::luaopen_string,
            ffi::luaopen_math,
            ffi::luaopen_debug,
        ];
        for open in libraries {
            self.push_native::<0>(open);
            // SAFETY: see the top of the impl.
            unsafe { ffi::lua_call(self.0, 0, 0) };
        }
    }

    /// Pops the top table and makes it the globals of all code compiled afterwards.
    pub(super) fn set_globals(&self) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_replace(self.0, ffi::LUA_GLOBALSINDEX) }
    }

    /// Pushes the source and line of the function `level` calls up, as a prefix for error messages.
    pub(super) fn push_place(&self, level: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::luaL_where(self.0, level) }
    }

    /// Concatenates the top `count` strings.
    pub(super) fn join(&self, count: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_concat(self.0, count) }
    }

    /// Calls `hook` after every `instructions` instructions.
    pub(super) fn set_hook(&self, hook: ffi::lua_Hook, instructions: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_sethook(self.0, Some(hook), ffi::LUA_MASKCOUNT, instructions) };
    }

    /// Runs one step of the garbage collector of this size.
    pub(super) fn collect_some(&self, size: c_int) {
        // SAFETY: see the top of the impl.
        unsafe { ffi::lua_gc(self.0, ffi::LUA_GCSTEP, size) };
    }

    /// Raises the value at the top as an error, by a long jump.
    ///
    /// # Safety
    /// Lua has called the current function, and no frame up to Lua's owns a value with a destructor.
    pub(super) unsafe fn raise(&self) -> ! {
        // SAFETY: promised by the caller.
        unsafe { ffi::lua_error(self.0) }
    }
}
