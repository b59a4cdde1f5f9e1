//! A running script as a coroutine with a stack of its own.
//!
//! Invariant: a script that has started is never dropped before it has ended, because its stack holds Lua's frames, which Rust
//! can't unwind. To cancel a script, resume it with [`Resume::End`].

use std::mem::ManuallyDrop;
use std::time::Duration;

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use engine::order::script::ScriptShard;
use mlua_sys as ffi;

use super::call_context::{CallContext, Pause, Resume};
use super::context_ptr::ContextPtr;
use super::machine::Machine;
use super::stack::Stack;

/// Address space for a script's stack, in bytes; the system provides memory only for the pages in use. Lua nests about 200
/// calls of C functions, and the largest of their frames take 10 KiB.
const STACK: usize = 8 << 20;
/// Time slice of a script that was suspended before.
const TURN: Duration = Duration::from_millis(2);
/// Steps of native functions between two checks of the clock. A step is like an instruction.
const STEPS_PER_CHECK: usize = 100_000;

/// A script's coroutine.
type Script = Coroutine<Resume, Pause, Machine, DefaultStack>;

/// Allocates a stack for a script. Returns None if there is not enough memory.
pub(super) fn new_stack() -> Option<DefaultStack> {
    DefaultStack::new(STACK)
        .inspect_err(|why| tracing::warn!("No stack for a script: {why}"))
        .ok()
}

/// Result of resuming a script.
pub(super) enum Turn {
    /// The script has ended; its reply is in the context.
    Ended(Machine, DefaultStack),
    /// The script yielded: it waits for the command in the context's `words`, or its time slice is over.
    Paused(Running, Pause),
}

/// A suspended script with its Lua machine.
pub(super) struct Running {
    script: ManuallyDrop<Script>,
    context: std::ptr::NonNull<CallContext>,
}

impl Running {
    /// Starts a script with access to a shard; `work` runs it to its end.
    pub(super) fn begin(
        mut machine: Machine,
        stack: DefaultStack,
        script_shard: &mut ScriptShard<'_>,
        work: impl FnOnce(&mut Machine) + 'static,
    ) -> Turn {
        let context = machine.context().as_pointer();
        let script =
            Coroutine::with_stack(stack, move |yielder: &Yielder<Resume, Pause>, go_on| {
                let mut machine = machine;
                let mut context = machine.context();
                context.yielder = yielder;
                context.go_on(go_on);
                work(&mut machine);
                context.yielder = std::ptr::null();
                machine
            });
        let script = ManuallyDrop::new(script);
        Running { script, context }.turn(on(script_shard))
    }

    /// Context of the script's machine.
    pub(super) fn context(&mut self) -> ContextPtr {
        // SAFETY: the coroutine owns the machine, and the machine owns the context.
        unsafe { ContextPtr::new(self.context) }
    }

    /// Resumes the script. If it waits for a command, the reply has to be in the context.
    pub(super) fn go_on(mut self, script_shard: &mut ScriptShard<'_>) -> Turn {
        self.context().busy_threshold = Some(TURN);
        self.context().turn_began = std::time::Instant::now();
        self.turn(on(script_shard))
    }

    /// Terminates the script: it raises the error `why` until all its frames have returned.
    pub(super) fn end(mut self, why: &'static str) -> (Machine, DefaultStack) {
        loop {
            match self.turn(Resume::End(why)) {
                Turn::Ended(machine, stack) => return (machine, stack),
                Turn::Paused(running, _) => self = running,
            }
        }
    }

    fn turn(mut self, go_on: Resume) -> Turn {
        match self.script.resume(go_on) {
            CoroutineResult::Yield(pause) => Turn::Paused(self, pause),
            CoroutineResult::Return(mut machine) => {
                machine.context().script_shard = std::ptr::null_mut();
                Turn::Ended(machine, ManuallyDrop::into_inner(self.script).into_stack())
            }
        }
    }
}

fn on(script_shard: &mut ScriptShard<'_>) -> Resume {
    // The script uses the pointer only until it yields, and the caller borrows `script_shard` for that time.
    Resume::With(std::ptr::from_mut(script_shard).cast())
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
        let go_on = yielder.suspend(pause);
        context.go_on(go_on);
    }

    fn go_on(&mut self, go_on: Resume) {
        match go_on {
            Resume::With(script_shard) => self.script_shard = script_shard,
            Resume::End(why) => {
                self.script_shard = std::ptr::null_mut();
                self.ends = Some(why);
            }
        }
    }
}

/// Instruction hook: Lua calls it every `INSTRUCTIONS` instructions.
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
        let busy_threshold = self.busy_threshold;
        busy_threshold.is_some_and(|busy_threshold| self.turn_began.elapsed() >= busy_threshold)
    }
}
