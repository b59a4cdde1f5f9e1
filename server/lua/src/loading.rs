//! Libraries in one Lua machine. A machine loads a library at the first call of one of its functions, and again after that
//! library has changed. See [`crate::variables`] for its variables.

use std::collections::{HashMap, HashSet};
use std::ffi::CStr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::command::error::CommandError;

use super::call_context::Registered;
use super::held_log::HeldLog;
use super::host::Environment;
use super::library::{Function, Libraries, Library, Named};
use super::machine::{Machine, finish, push_words, text_of};
use super::names::Name;
use super::running::new_stack;
use super::script::ScriptFlags;
use super::stack::{Kind, Stack};
use crate::lua_ref::LuaRef;
use crate::variables::VariableWatch;
use std::cell::Cell;

/// The reply to a call of a function that no library has.
const NO_FUNCTION: CommandError = CommandError::new("ERR Function not found");

/// Chunk name of libraries in error messages.
const FUNCTION: &CStr = c"@user_function";
/// Maximum time in which a client's new library has to load.
pub const NEW_LIBRARY_TIMEOUT: Duration = Duration::from_millis(500);
/// The same for a library that a server has accepted before. A busy machine must not refuse it, but a forged file must not hang.
pub const KNOWN_LIBRARY_TIMEOUT: Duration = Duration::from_secs(30);

/// Memory in bytes from which the machine for reading libraries is not kept.
const MAX_READER_BYTES: usize = 512 << 10;

thread_local! {
    /// The machine on which this thread has last read a library. Creating one takes far longer than
    /// reading a usual library, which can reach nothing there that the next one would see.
    static READER: Cell<Option<Machine>> = const { Cell::new(None) };
}

/// The libraries that a machine has loaded.
#[derive(Default)]
pub(super) struct Loaded {
    /// The compiled code of libraries, by their names.
    libraries: HashMap<Vec<u8>, Rc<LoadedLibrary>>,
    /// Functions by their lower-case names.
    functions: HashMap<Vec<u8>, LoadedFunction, foldhash::fast::RandomState>,
    /// The library to which the last run belongs; None for a script.
    pub called: Option<Rc<LoadedLibrary>>,
    generation: u64,
}

pub(super) struct LoadedLibrary {
    library: Arc<Library>,
    code: LuaRef,
}

struct LoadedFunction {
    callback: LuaRef,
    library: Rc<LoadedLibrary>,
    /// The flags that FUNCTION LOAD has seen. None before the first call.
    flags: Option<ScriptFlags>,
}

impl Machine {
    fn on_call_stack<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<T, String> {
        // The stack of the current thread may be too small for the calls that Lua can nest.
        let mut stack = self
            .call_stack
            .take()
            .or_else(new_stack)
            .ok_or("not enough memory")?;
        let result = corosensei::on_stack(&mut stack, || work(self));
        self.call_stack = Some(stack);
        result
    }

    /// Compiles a library; the caller releases the reference. The error is Lua's message.
    fn compile_library(&mut self, code: &[u8]) -> Result<LuaRef, String> {
        let mut result = Err(String::from("not enough memory"));
        self.protected(&mut |stack| {
            result = match stack.load(code, FUNCTION) {
                true => Ok(LuaRef(stack.make_ref())),
                false => Err(format!("Error compiling function: {}", text_of(stack))),
            };
        });
        self.reset();
        result
    }

    /// Runs the code of a library and returns the functions it registered; the caller releases their references. The error is
    /// Lua's message.
    fn run_library(&mut self, code: LuaRef, timeout: Duration) -> Result<Vec<Registered>, String> {
        let mut context = self.context();
        context.registered = Some(Vec::new());
        context.ends = None;
        context.busy_threshold = Some(timeout);
        context.turn_began = (context.environment.now)();
        let mut fault = Some(String::from("not enough memory"));
        let (handler, begin) = (self.handler(), self.loading());
        self.protected(&mut |stack| {
            stack.push_ref(code.0);
            stack.push_ref(handler.0);
            stack.push_ref(begin.0);
            stack.push_boolean(true);
            stack.call(1, 0, 0);
            stack.push_copy(1);
            let fine = stack.call(0, 0, 2);
            fault = (!fine).then(|| format!("Error registering functions: {}", fault_of(stack)));
        });
        self.end_loading(begin);
        let mut context = self.context();
        let registered = context.registered.take().unwrap_or_default();
        match fault {
            None => Ok(registered),
            Some(fault) => {
                self.drop_refs(registered.iter().map(|registered| registered.callback));
                Err(fault)
            }
        }
    }

    fn end_loading(&mut self, begin: LuaRef) {
        // After a timeout the hook would end the next call, too.
        self.reset();
        self.protected(&mut |stack| {
            stack.push_ref(begin.0);
            stack.push_boolean(false);
            stack.call(1, 0, 0);
        });
        self.reset();
    }

    /// Loads a library only to learn which functions it registers.
    fn try_library(&mut self, code: &[u8], timeout: Duration) -> Result<Vec<Function>, String> {
        let code = self.compile_library(code)?;
        let registered = self.run_library(code, timeout);
        self.commit();
        self.drop_refs(std::iter::once(code));
        let registered = registered?;
        self.drop_refs(registered.iter().map(|registered| registered.callback));
        Ok(registered
            .into_iter()
            .map(|registered| registered.function)
            .collect())
    }

    /// Returns a function with its flags, and loads its library if needed. Only its first call after a change of `libraries` takes
    /// their lock, which all cores share.
    pub fn function(
        &mut self,
        libraries: &Libraries,
        name: &[u8],
    ) -> Result<(LuaRef, ScriptFlags), CommandError> {
        if self.follow_changes(libraries) && self.is_shared {
            self.collect_all();
        }
        let lower_case;
        let name = match name.iter().any(u8::is_ascii_uppercase) {
            true => {
                lower_case = name.to_ascii_lowercase();
                &lower_case
            }
            false => name,
        };
        let loaded = self.loaded.functions.get(name);
        if let Some(found) = loaded
            && let Some(flags) = found.flags
        {
            self.loaded.called = Some(found.library.clone());
            return Ok((found.callback, flags));
        }
        let (library, function) = libraries.find(name).ok_or(NO_FUNCTION)?;
        if loaded.is_none() {
            self.on_call_stack(|machine| machine.load_library(&library))
                .map_err(|why| CommandError::with(format!("ERR {why}")))?;
        }
        let found = self.loaded.functions.get_mut(name).ok_or(NO_FUNCTION)?;
        found.flags = Some(function.flags);
        self.loaded.called = Some(found.library.clone());
        Ok((found.callback, function.flags))
    }

    /// True if the machine has loaded a library.
    pub fn has_libraries(&self) -> bool {
        !self.loaded.libraries.is_empty()
    }

    /// Drops the libraries that were deleted or replaced. The others keep their variables. Returns true if it dropped any.
    pub fn follow_changes(&mut self, libraries: &Libraries) -> bool {
        let generation = libraries.generation();
        if std::mem::replace(&mut self.loaded.generation, generation) == generation {
            return false;
        }
        let changed = self
            .loaded
            .libraries
            .extract_if(|_, loaded| !libraries.has(&loaded.library));
        let codes: HashSet<_> = changed.map(|(_, loaded)| loaded.code.0).collect();
        let functions = self
            .loaded
            .functions
            .extract_if(|_, function| codes.contains(&function.library.code.0));
        let callbacks: Vec<_> = functions.map(|(_, function)| function.callback).collect();
        self.drop_refs(codes.iter().copied().map(LuaRef).chain(callbacks));
        self.loaded.called = None;
        !codes.is_empty()
    }

    fn load_library(&mut self, library: &Arc<Library>) -> Result<(), String> {
        let code = match self.loaded.libraries.get(&library.name) {
            Some(loaded) => loaded.code,
            None => self.compile_library(library.code())?,
        };
        let owner = Rc::new(LoadedLibrary {
            library: library.clone(),
            code,
        });
        self.loaded
            .libraries
            .insert(library.name.clone(), owner.clone());
        // FUNCTION LOAD has written the library's lines.
        self.context().log = HeldLog::muted();
        self.lua.heap().watch.is_marking = true;
        let registered = self.run_library(code, KNOWN_LIBRARY_TIMEOUT);
        self.lua.heap().watch = VariableWatch::default();
        self.context().log = HeldLog::default();
        for Registered { function, callback } in registered? {
            let name = function.name.to_ascii_lowercase();
            // Of the names that differ only in case, the first gets all calls.
            if self.loaded.functions.contains_key(&name) {
                self.drop_refs([callback].into_iter());
                continue;
            }
            let loaded = LoadedFunction {
                callback,
                library: owner.clone(),
                flags: None,
            };
            self.loaded.functions.insert(name, loaded);
        }
        Ok(())
    }

    /// True if the function that was found last belongs to a library whose variables have changed on any machine.
    pub fn is_call_stateful(&mut self) -> bool {
        self.loaded.called.as_ref().is_some_and(|called| {
            self.lua.heap().watch.has_changed || called.library.is_stateful.load(Ordering::Relaxed)
        })
    }

    /// Has to follow each run, while it has its locks. Only the shared machine keeps changes of variables.
    pub fn settle_variables(&mut self) {
        let is_stateful = self.is_call_stateful();
        self.lua.heap().watch.has_changed = false;
        let Some(called) = self.loaded.called.take().filter(|_| is_stateful) else {
            return;
        };
        if !called.library.is_stateful.swap(true, Ordering::Relaxed) {
            let name = String::from_utf8_lossy(&called.library.name);
            tracing::info!(
                "The library {name} changes its Lua variables, so its functions lock all keys from now on"
            );
        }
    }

    /// Runs a loaded function with the context's `words` as its arguments, and leaves its reply in the context.
    pub(super) fn run_function(&mut self, function: LuaRef, name: &[u8], keys: usize) {
        let (globals, handler, mut context) = (self.globals, self.handler(), self.context());
        let has_script_arguments = std::mem::take(&mut self.has_script_arguments);
        let fine = self.protected(&mut |stack| {
            if has_script_arguments {
                // They may be those of another user.
                stack.push_ref(globals.0);
                for name in [Name::Keys, Name::Argv] {
                    stack.push_name(name);
                    stack.push_nil();
                    stack.set_pair(1);
                }
                stack.truncate(0);
            }
            stack.push_ref(handler.0);
            stack.push_ref(function.0);
            let words = context.call.words.as_args();
            push_words(stack, words, 0, keys);
            push_words(stack, words, keys, words.len());
            finish(stack, &mut context, stack.call(2, 1, 1), name);
        });
        self.end_run(fine);
    }
}

impl Library {
    /// Frees the machine that [`Library::read`] has kept on this thread.
    pub fn release_reader() {
        READER.set(None);
    }

    /// Compiles `source` on a separate machine, so that its code can't change those that run scripts.
    ///
    /// # Errors
    /// The error reply of FUNCTION LOAD.
    pub fn read(
        source: &[u8],
        environment: Environment,
        timeout: Duration,
    ) -> Result<Arc<Library>, CommandError> {
        let named = Named::of(source)?;
        let mut machine = match READER.take() {
            Some(mut machine) => {
                machine.context().environment = environment;
                machine
            }
            None => {
                Machine::new(0, environment).ok_or(CommandError::new("ERR not enough memory"))?
            }
        };
        let functions =
            machine.on_call_stack(|machine| machine.try_library(named.code(source), timeout));
        let functions = functions.map_err(|why| CommandError::with(format!("ERR {why}")))?;
        READER.set(Some(machine).filter(|it| it.used_memory() < MAX_READER_BYTES));
        if functions.is_empty() {
            return Err(CommandError::new("ERR No functions registered"));
        }
        Ok(Library::new(&named, source, functions))
    }
}

/// Message of the error at the top.
fn fault_of(stack: &Stack) -> String {
    if stack.kind(-1) == Kind::Table {
        stack.push_field(-1, "err");
    }
    text_of(stack)
}
