//! One Lua machine: its compiled scripts, its memory limit, and the synchronous run of a script on the caller's stack.
//!
//! Invariant: every operation that can run out of memory happens in protected mode, inside [`Machine::protected`].

use super::lua_ref::LuaRef;
use std::collections::HashMap;
use std::ffi::{CStr, c_int, c_void};
use std::ptr::NonNull;

use corosensei::stack::DefaultStack;
use engine::command::args::{Args, OwnedArgs};
use engine::resp::reply::ReplyWriter;
use mlua_sys as ffi;

use super::api;
use super::call_context::CallContext;
use super::context_ptr::ContextPtr;
use super::held_log::HeldLog;
use super::host::Environment;
use super::interpreter::Interpreter;
use super::libraries;
use super::loading::Loaded;
use super::names::{NAMES, Name};
use super::running::new_stack;
use super::script::{Script, ScriptFlags, Sha};
use super::stack::{Kind, Stack};
use super::standard;
use super::to_reply::ReplyEncoder;

/// Number of runs after which the collector works as if each had allocated 1 KiB more.
const COLLECT_EVERY: u32 = 50;
/// Growth of memory during one run, in bytes, from which the collector catches up afterwards.
const LARGE_GROWTH: usize = 64 << 10;
/// Maximum capacity in bytes of a buffer that is kept for the next run.
const KEPT_BUFFER: usize = 64 << 10;
/// The same for the buffer of the encoders, which scripts with large documents fill in each run.
const KEPT_TEXT_BYTES: usize = 4 << 20;
/// Lua instructions between two checks of the clock.
pub(super) const INSTRUCTIONS: c_int = 100_000;
/// Chunk name of scripts in error messages.
const SCRIPT: &CStr = c"@user_script";

/// Growth in bytes below which a regular step is left out. It would mark the whole sandbox, and free little.
const SOME_GARBAGE: usize = 32 << 10;

/// A Lua interpreter with the sandbox for scripts.
pub struct Machine {
    pub(super) lua: Interpreter,
    /// True if it belongs into the [`SharedMachine`](crate::SharedMachine).
    pub is_shared: bool,
    /// The stack on which scripts run; None while a coroutine has it.
    pub(super) call_stack: Option<DefaultStack>,
    context: NonNull<CallContext>,
    /// The real table of globals, in which `KEYS` and `ARGV` are set. Scripts see a read-only table in front of it.
    pub(super) globals: LuaRef,
    /// True if `KEYS` and `ARGV` of the last script are still set.
    pub(super) has_script_arguments: bool,
    handler: LuaRef,
    /// Lua function that tells the sandbox when the loading of a library begins and ends.
    loading: LuaRef,
    pub(super) loaded: Loaded,
    compiled: HashMap<Sha, (LuaRef, ScriptFlags), foldhash::fast::RandomState>,
    /// Generation of the script cache to which the compiled scripts belong.
    generation: u64,
    has_deprecated_api: bool,
    runs: u32,
    /// Memory of Lua after the last run, in bytes.
    used_before: usize,
    /// The lowest such value since the last step of the collector.
    least_used: usize,
}

/// Closure that runs in protected mode.
struct ProtectedCall<'a> {
    stack: Stack,
    work: &'a mut dyn FnMut(&Stack),
}

impl Machine {
    /// Creates a machine for this generation of the script cache. Returns None if there is not enough memory.
    pub fn new(generation: u64, environment: Environment) -> Option<Machine> {
        let has_deprecated_api = environment.has_deprecated_api;
        let lua = Interpreter::new()?;
        let call_stack = Some(new_stack()?);
        let context = NonNull::from(Box::leak(Box::new(CallContext::new(environment))));
        let mut kept = [LuaRef(0); 3];
        let mut machine = Machine {
            lua,
            is_shared: false,
            call_stack,
            context,
            globals: kept[0],
            has_script_arguments: false,
            handler: kept[1],
            loading: kept[2],
            loaded: Loaded::default(),
            compiled: HashMap::default(),
            generation,
            has_deprecated_api,
            runs: 0,
            used_before: 0,
            least_used: 0,
        };
        if !machine.protected(&mut |stack| kept = open(stack, context)) {
            let why = text_of(&machine.stack());
            tracing::warn!("Can't prepare a Lua machine: {why}");
            return None;
        }
        [machine.globals, machine.handler, machine.loading] = kept;
        machine.reset();
        Some(machine)
    }

    fn stack(&self) -> Stack {
        // SAFETY: the state lives as long as the machine. Callers use protected mode for everything that can raise an error.
        unsafe { Stack::new(self.lua.state()) }
    }

    /// State shared with native functions.
    pub(super) fn context(&mut self) -> ContextPtr {
        // SAFETY: the context lives as long as the machine.
        unsafe { ContextPtr::new(self.context) }
    }

    /// Memory allocated by Lua, in bytes.
    pub fn used_memory(&self) -> usize {
        self.lua.used_memory()
    }

    /// Runs `work` in protected mode. Returns false, with the error at the top of the stack, if Lua raised one.
    pub(super) fn protected(&mut self, work: &mut dyn FnMut(&Stack)) -> bool {
        unsafe extern "C-unwind" fn enter(state: *mut ffi::lua_State) -> c_int {
            // SAFETY: `protected` pushed the pointer, and its frame outlives this call.
            let call = unsafe { &mut *Stack::new(state).pointer(-1).cast::<ProtectedCall<'_>>() };
            call.stack.pop(1);
            (call.work)(&call.stack);
            call.stack.len()
        }
        let mut call = ProtectedCall {
            stack: self.stack(),
            work,
        };
        let pointer: *mut c_void = (&raw mut call).cast();
        // SAFETY: a call without results allocates nothing outside protected mode.
        unsafe { ffi::lua_cpcall(self.lua.state(), enter, pointer) == ffi::LUA_OK }
    }

    /// Generation of the script cache to which the compiled scripts belong.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Drops the compiled scripts, for a new generation of the script cache.
    pub fn forget_scripts(&mut self, generation: u64) {
        self.generation = generation;
        let compiled = std::mem::take(&mut self.compiled);
        self.drop_refs(compiled.into_values().map(|(code, _)| code));
    }

    /// True if this machine was created with [`Environment::has_deprecated_api`].
    pub fn has_deprecated_api(&self) -> bool {
        self.has_deprecated_api
    }

    /// Returns the compiled script with this digest, and its flags.
    pub fn compiled(&self, sha: Sha) -> Option<(LuaRef, ScriptFlags)> {
        self.compiled.get(&sha).copied()
    }

    /// Compiles a script. The error is Lua's message.
    pub fn compile(&mut self, sha: Sha, script: &Script) -> Result<LuaRef, String> {
        let mut result = Err(String::from("not enough memory"));
        let code = script.code();
        self.protected(&mut |stack| {
            result = match stack.load(code, SCRIPT) {
                true => Ok(LuaRef(stack.make_ref())),
                false => Err(text_of(stack)),
            };
        });
        self.stack().truncate(0);
        let kept = result?;
        self.compiled.insert(sha, (kept, script.flags));
        Ok(kept)
    }

    /// Runs a compiled script with the context's `words` as its arguments, and leaves its reply in the context.
    pub(super) fn run_script(&mut self, script: LuaRef, name: Sha, keys: usize) {
        let (globals, handler, mut context) = (self.globals, self.handler, self.context());
        self.has_script_arguments = true;
        let fine = self.protected(&mut |stack| {
            stack.push_ref(globals.0);
            let words = context.call.words.as_args();
            stack.push_name(Name::Keys);
            push_words(stack, words, 0, keys);
            stack.set_pair(1);
            stack.push_name(Name::Argv);
            push_words(stack, words, keys, words.len());
            stack.set_pair(1);
            stack.truncate(0);
            stack.push_ref(handler.0);
            stack.push_ref(script.0);
            finish(stack, &mut context, stack.call(0, 1, 1), name.as_bytes());
        });
        self.end_run(fine);
    }

    pub(super) fn end_run(&mut self, fine: bool) {
        let mut context = self.context();
        if !fine {
            context.reply.clear();
            let protocol = context.client_protocol;
            let why = context.ends.unwrap_or("ERR not enough memory");
            ReplyWriter::new(&mut context.reply, protocol).error(why);
        }
        self.reset();
        self.collect_garbage();
    }

    /// Lets the collector catch up. In a small heap it takes one step for each allocation, however large, so it falls behind scripts with a few
    /// long strings. Regular steps keep a small heap near its live size, and restart a collector that a script has stopped.
    fn collect_garbage(&mut self) {
        self.runs = self.runs.wrapping_add(1);
        let grown = self.used_memory().saturating_sub(self.used_before);
        self.least_used = self.least_used.min(self.used_memory());
        let has_garbage = self.used_memory() - self.least_used >= SOME_GARBAGE;
        if grown >= LARGE_GROWTH || has_garbage && self.runs.is_multiple_of(COLLECT_EVERY) {
            let kib = (grown >> 10).max(COLLECT_EVERY as usize) as c_int;
            self.protected(&mut |stack| stack.collect_some(kib));
            self.stack().truncate(0);
            self.least_used = self.used_memory();
        }
        self.used_before = self.used_memory();
    }

    /// Frees all garbage, even at the memory limit.
    pub(super) fn collect_all(&mut self) {
        self.lua.heap().allow_overdraft(true);
        self.protected(&mut |stack| stack.collect_all());
        self.lua.heap().allow_overdraft(false);
        self.stack().truncate(0);
    }

    /// Drops the last run's lines for the log, and its use of `math.random`.
    pub fn roll_back(&mut self) {
        let context = &mut *self.context();
        context.log = HeldLog::default();
        std::mem::take(&mut context.random).undo(&context.environment.random);
    }

    /// Lets the last run take effect outside the machine: in the log, and on the generator of `math.random`.
    pub fn commit(&mut self) {
        let context = &mut *self.context();
        context.log.write();
        std::mem::take(&mut context.random).commit(&context.environment.random);
    }

    /// The settings of `cjson`, if the last run has changed them.
    pub fn changed_json_settings(&mut self) -> Option<crate::JsonSettings> {
        let context = self.context();
        (context.json != context.first_json).then_some(context.json)
    }

    /// Returns the reply of the last run, and takes `spare` as the buffer for the next one. Releases the other buffers if they are large.
    pub fn take_reply(&mut self, mut spare: Vec<u8>) -> Vec<u8> {
        let mut context = self.context();
        if context.call.words.allocated() > KEPT_BUFFER {
            context.call.words = OwnedArgs::new();
        }
        if context.text.capacity() > KEPT_TEXT_BYTES {
            context.text = Vec::new();
        }
        spare.clear();
        std::mem::replace(&mut context.reply, spare)
    }
}

impl Machine {
    /// Lua function that converts errors into tables with message, source and line.
    pub(super) fn handler(&self) -> LuaRef {
        self.handler
    }

    /// Lua function that tells the sandbox when the loading of a library begins and ends.
    pub(super) fn loading(&self) -> LuaRef {
        self.loading
    }

    /// Resets the stack, the collector's pace and the instruction hook, whatever the last run left there.
    pub(super) fn reset(&mut self) {
        self.context().steps = 0;
        self.stack().reset_collector();
        self.stack().truncate(0);
        self.stack()
            .set_hook(super::running::look_at_time, INSTRUCTIONS);
    }

    /// Releases references to Lua values.
    pub(super) fn drop_refs(&mut self, mut kept: impl Iterator<Item = LuaRef>) {
        // The list of free references may need memory.
        self.lua.heap().allow_overdraft(true);
        self.protected(&mut |stack| kept.by_ref().for_each(|kept| stack.drop_ref(kept.0)));
        self.lua.heap().allow_overdraft(false);
        self.stack().truncate(0);
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // SAFETY: `new` leaked this box, and no script is running that could use it.
        drop(unsafe { Box::from_raw(self.context.as_ptr()) });
    }
}

/// Loads the sandbox into a new machine. Returns the references for `globals`, `handler` and `loading`.
fn open(stack: &Stack, context: NonNull<CallContext>) -> [LuaRef; 3] {
    for (name, text) in NAMES {
        stack.push_bytes(text.as_bytes());
        stack.set_element(ffi::LUA_REGISTRYINDEX, name as usize);
    }
    stack.open_libraries();
    standard::replace_functions(stack);
    ContextPtr::keep(stack, context);
    if !stack.load(include_bytes!("sandbox.lua"), c"@sandbox") {
        raise_text(stack);
    }
    stack.push_table(0, 4);
    api::push(stack, context);
    libraries::push(stack, context);
    stack.push_field(ffi::LUA_GLOBALSINDEX, "debug");
    stack.push_field(-1, "getinfo");
    let getinfo = stack.absolute(-1);
    stack.push_copy(getinfo - 3);
    stack.push_copy(getinfo - 2);
    stack.push_copy(getinfo);
    if !stack.call(2, 4, 0) {
        raise_text(stack);
    }
    let loading = LuaRef(stack.make_ref());
    let handler = LuaRef(stack.make_ref());
    let globals = LuaRef(stack.make_ref());
    stack.set_globals();
    [globals, handler, loading]
}

fn raise_text(stack: &Stack) -> ! {
    panic!("the sandbox is sound: {}", text_of(stack))
}

pub(super) fn text_of(stack: &Stack) -> String {
    let text = stack.bytes(-1).unwrap_or_default();
    String::from_utf8_lossy(text).into_owned()
}

/// Pushes a table with the arguments `first..end`.
pub(super) fn push_words(stack: &Stack, words: Args<'_>, first: usize, end: usize) {
    debug_assert!(
        first <= end && end <= words.len(),
        "the number of keys is checked before"
    );
    stack.push_table(end - first, 0);
    for at in first..end {
        stack.push_bytes(words.at(at));
        stack.set_element(-2, at - first + 1);
    }
}

/// Encodes the script's result, or the error it raised, from the top of the stack as its reply.
pub(super) fn finish(stack: &Stack, context: &mut ContextPtr, fine: bool, name: &[u8]) {
    let is_counted = is_error_of_call(stack);
    context.reply.clear();
    match fine {
        true => ReplyEncoder { stack, context }.write_top(0),
        false => write_error(stack, name, &mut context.reply),
    }
    if is_counted
        && context.reply.first() == Some(&b'-')
        && let Some((host, ..)) = context.host()
    {
        host.end_with_last_error();
    }
}

/// True if the value at the top is the error reply of a command that the script called.
fn is_error_of_call(stack: &Stack) -> bool {
    if stack.kind(-1) != Kind::Table {
        return false;
    }
    stack.push_named(stack.absolute(-1), Name::Counted);
    let is_counted = stack.boolean(-1);
    stack.pop(1);
    is_counted
}

/// Writes the error at the top of the stack as an error reply in one line.
fn write_error(stack: &Stack, name: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.push(b'-');
    if stack.kind(-1) != Kind::Table {
        out.extend_from_slice(b"ERR ");
        out.extend_from_slice(stack.bytes(-1).unwrap_or(b"unknown error"));
    } else {
        let table = stack.absolute(-1);
        stack.push_field(table, "err");
        stack.push_field(table, "source");
        stack.push_field(table, "line");
        let is_line = matches!(stack.kind(-3), Kind::String | Kind::Number);
        let line = stack.bytes(-3).filter(|_| is_line);
        out.extend_from_slice(line.unwrap_or(b"ERR unknown error"));
        out.extend_from_slice(b" script: ");
        out.extend_from_slice(name);
        if let (Some(source), Some(number)) = (stack.bytes(-2), stack.bytes(-1)) {
            for part in [b", on ", source, b":", number, b"."] {
                out.extend_from_slice(part);
            }
        }
    }
    let breaks = out[start..]
        .iter_mut()
        .filter(|byte| matches!(byte, b'\r' | b'\n'));
    breaks.for_each(|byte| *byte = b' ');
    out.extend_from_slice(b"\r\n");
}
