//! A running script as a coroutine with a stack of its own.
//!
//! Invariant: a script that has started is never dropped before it has ended, because its stack holds Lua's frames, which Rust
//! can't unwind. To cancel a script, call [`Running::end`].

use std::mem::ManuallyDrop;
use std::ptr::NonNull;
use std::time::Duration;

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use engine::command::args::Args;
use engine::effect::readers::Readers;
use engine::resp::reply::Protocol;
use mlua_sys as ffi;
use smallvec::SmallVec;

use super::call_context::{CallContext, Pause};
use super::context_ptr::ContextPtr;
use super::held_log::HeldLog;
use super::host::{Call, Host};
use super::lua_ref::LuaRef;
use super::machine::Machine;
use super::script::Sha;
use super::stack::Stack;

/// Address space for a script's stack, in bytes; the system provides memory only for the pages in use. Lua nests about 200
/// calls of C functions, and the largest of their frames take 10 KiB.
const STACK: usize = 8 << 20;
/// Time slice of a script that was suspended before.
const TURN: Duration = Duration::from_millis(2);
/// Steps of native functions between two checks of the clock. A step is like an instruction.
pub(super) const STEPS_PER_CHECK: usize = 100_000;

/// A script's coroutine.
type Script = Coroutine<(), Pause, Box<Machine>, DefaultStack>;

/// Allocates a stack for a script. Returns None if there is not enough memory.
pub(super) fn new_stack() -> Option<DefaultStack> {
    DefaultStack::new(STACK)
        .inspect_err(|why| tracing::warn!("No stack for a script: {why}"))
        .ok()
}

/// The kind of code that runs, with its name for error messages.
pub enum Entry<'a> {
    /// A script, which reads `KEYS` and `ARGV`.
    Script(Sha),
    /// A function, which gets its keys and arguments as parameters.
    Function(&'a [u8]),
}

/// The input of one run.
pub struct Invocation<'a> {
    /// The code, from [`Machine::compile`] or [`Machine::function`].
    pub code: LuaRef,
    /// Kind and name of the code.
    pub entry: Entry<'a>,
    /// The keys, followed by the other arguments.
    pub words: Args<'a>,
    /// Number of keys; at most the number of words.
    pub keys: usize,
    /// RESP version of the script's own reply.
    pub protocol: Protocol,
    /// The settings with which `cjson` begins.
    pub json: crate::JsonSettings,
    /// The current time, by the clock of the machine's environment.
    pub now: Duration,
    /// Time after which the first turn ends; None means no limit.
    pub time_slice: Option<Duration>,
}

/// Result of starting or resuming a script.
pub enum Turn {
    /// The script has ended; [`Machine::take_reply`] returns its reply, and [`Machine::commit`] has to follow.
    Ended(Box<Machine>),
    /// The script yielded: it waits for a command, or its time slice is over.
    Paused(Running, Pause),
}

/// A suspended script with its Lua machine. Dropping it leaks the machine: use [`Running::end`].
pub struct Running {
    script: ManuallyDrop<Script>,
    context: NonNull<CallContext>,
    awaits_reply: bool,
}

impl Running {
    /// Starts a script, and runs its first turn.
    pub fn begin(
        mut machine: Box<Machine>,
        invocation: Invocation<'_>,
        host: &mut dyn Host,
    ) -> Turn {
        let mut context = machine.context();
        context.call.words.assign(&invocation.words);
        context.call.protocol = Protocol::Resp2;
        context.call.readers = Readers::ALL;
        context.client_protocol = invocation.protocol;
        if matches!(invocation.entry, Entry::Script(_)) {
            machine.loaded.called = None;
        }
        (context.json, context.first_json) = (invocation.json, invocation.json);
        context.ends = None;
        context.waiting_bytes = machine.used_memory();
        context.turn_began = invocation.now;
        context.busy_threshold = invocation.time_slice;
        let (code, keys) = (invocation.code, invocation.keys);
        // The coroutine may outlive the words of the command.
        let (sha, name) = match invocation.entry {
            Entry::Script(sha) => (Some(sha), SmallVec::<u8, 32>::new()),
            Entry::Function(name) => (None, name.iter().copied().collect()),
        };
        let stack = machine.call_stack.take().expect("the machine is idle");
        let script = Coroutine::with_stack(stack, move |yielder: &Yielder<(), Pause>, ()| {
            machine.context().yielder = yielder;
            match sha {
                Some(sha) => machine.run_script(code, sha, keys),
                None => machine.run_function(code, &name, keys),
            }
            machine.context().yielder = std::ptr::null();
            machine
        });
        let (script, context) = (ManuallyDrop::new(script), context.as_pointer());
        Running {
            script,
            context,
            awaits_reply: false,
        }
        .turn(host)
    }

    /// Context of the script's machine.
    fn context(&mut self) -> ContextPtr {
        // SAFETY: the coroutine owns the machine, and the machine owns the context.
        unsafe { ContextPtr::new(self.context) }
    }

    /// Bytes of Lua when the script last waited for a command, or when it began.
    pub fn used_memory(&self) -> usize {
        // SAFETY: as in `context`.
        unsafe { self.context.as_ref() }.waiting_bytes
    }

    /// Takes the command for which the script waits after [`Pause::Command`].
    pub fn take_call(&mut self) -> Call {
        assert!(self.awaits_reply, "the script may still use its words");
        let call = &mut self.context().call;
        Call {
            words: std::mem::take(&mut call.words),
            ..*call
        }
    }

    /// Resumes the script. `reply` is that of its command, and is ignored after [`Pause::Long`].
    pub fn go_on(mut self, reply: &[u8], host: &mut dyn Host) -> Turn {
        let mut context = self.context();
        // A script whose time slice has ended may be in the middle of writing to this buffer.
        if self.awaits_reply {
            context.reply.clear();
            context.reply.extend_from_slice(reply);
        }
        context.write_due_lines();
        context.busy_threshold = Some(TURN);
        context.turn_began = (context.environment.now)();
        self.turn(host)
    }

    /// Terminates the script: it raises the error `why` until all its frames have returned, and
    /// calls no more commands.
    pub fn end(mut self, why: &'static str, host: &mut dyn Host) -> Box<Machine> {
        self.context().ends = Some(why);
        loop {
            match self.turn(host) {
                Turn::Ended(machine) => return machine,
                Turn::Paused(running, _) => self = running,
            }
        }
    }

    /// As [`Running::end`], for a run that will be repeated. It leaves no line in the log, and no used random number.
    pub fn undo(mut self, why: &'static str, host: &mut dyn Host) -> Box<Machine> {
        // The script may catch the error, and log it.
        self.context().log = HeldLog::muted();
        let mut machine = self.end(why, host);
        machine.roll_back();
        machine
    }

    fn turn(mut self, host: &mut dyn Host) -> Turn {
        // SAFETY: only the lifetime changes, and the pointer is removed before the borrow ends.
        let host = unsafe {
            std::mem::transmute::<NonNull<dyn Host + '_>, NonNull<dyn Host>>(host.into())
        };
        self.context().host = Some(host);
        let result = self.script.resume(());
        self.context().host = None;
        match result {
            CoroutineResult::Yield(pause) => {
                self.awaits_reply = pause != Pause::Long;
                Turn::Paused(self, pause)
            }
            CoroutineResult::Return(mut machine) => {
                machine.call_stack = Some(ManuallyDrop::into_inner(self.script).into_stack());
                Turn::Ended(machine)
            }
        }
    }
}

impl CallContext {
    /// Suspends the script until the core resumes it.
    pub(super) fn pause(context: &mut ContextPtr, pause: Pause) {
        assert!(
            !context.yielder.is_null(),
            "only a running script can be suspended"
        );
        // SAFETY: a script is running, so the pointer is that of its own coroutine.
        let yielder = unsafe { &*context.yielder };
        yielder.suspend(pause);
    }
}

/// Instruction hook: Lua calls it every `INSTRUCTIONS` instructions, and after large allocations.
pub(super) unsafe extern "C-unwind" fn look_at_time(
    state: *mut ffi::lua_State,
    _: *mut ffi::lua_Debug,
) {
    // SAFETY: Lua calls the hook with a live state and in protected mode.
    let stack = unsafe { Stack::new(state) };
    let mut context = ContextPtr::of(&stack);
    if !context.check_time() {
        context.terminate(&stack);
    }
    if stack.hook_period() == 1 {
        stack.set_hook(look_at_time, super::machine::INSTRUCTIONS);
    }
}

impl ContextPtr {
    /// Counts work of a native function, which the instruction hook does not see, and may suspend
    /// the script. Returns false if the script has to terminate.
    #[inline]
    pub(super) fn try_spend(&mut self, steps: usize) -> bool {
        self.steps += steps;
        self.steps < STEPS_PER_CHECK || self.check_time()
    }

    /// As [`ContextPtr::try_spend`], but terminates the script itself.
    #[inline]
    pub(super) fn spend(&mut self, stack: &Stack, steps: usize) {
        if !self.try_spend(steps) {
            stack.truncate(0);
            self.terminate(stack);
        }
    }

    /// Suspends the script if its time slice is over. Returns false if it has to terminate.
    #[cold]
    fn check_time(&mut self) -> bool {
        self.write_due_lines();
        if self.ends.is_none() && self.is_impatient() && !self.yielder.is_null() {
            CallContext::pause(self, Pause::Long);
        }
        if self.registered.is_some() && self.is_impatient() {
            self.ends = Some("FUNCTION LOAD timeout");
        }
        // Other coroutines of a terminated script end at their next step.
        self.steps = self.ends.map_or(0, |_| STEPS_PER_CHECK);
        self.ends.is_none()
    }

    /// Raises the error with which the script has to terminate.
    #[cold]
    pub(super) fn terminate(&self, stack: &Stack) -> ! {
        // The script may catch the error with `pcall`, so the hook raises it again at each further instruction.
        stack.set_hook(look_at_time, 1);
        // The sandbox prepends the error code `ERR` to messages without one.
        let why = self.ends.unwrap_or_default();
        stack.fail_without_place(why.strip_prefix("ERR ").unwrap_or(why))
    }
}

impl CallContext {
    fn is_impatient(&self) -> bool {
        self.busy_threshold
            .is_some_and(|limit| (self.environment.now)().saturating_sub(self.turn_began) >= limit)
    }
}
