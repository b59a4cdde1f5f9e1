//! The Lua machines of one core, and the start of scripts on them.
//!
//! The engine runs scripts whose keys are all on this shard through [`ScriptRunner`]. The core itself runs scripts that need other
//! shards, see `crate::scripting::cross_shard`. Both take machines from the same pool; a machine is missing there while a script runs or
//! is suspended on it.

use super::busy::Kill;
use super::cache::Retention;
use super::declared::{names_function, names_script};
use super::digests::Digests;
use super::host::{RunContext, environment, frozen_time, uptime};
use super::learned_keys::{KeyRecorder, LearnedKeys};
use super::permissions::Permissions;
use super::restrictions::{ExecRefusals, Restrictions, lack_of_memory};
use super::runaway::{Ending, ScriptWarning, TimeLimits};
use super::traces::Traces;
use crate::core::process::Process;
use crate::monitoring::monitor::Observers;
use crate::scripting::busy::Origin;
use acl::users::Users;
use cluster::routing::LocalView;
use cluster::script_slots::ScriptSlots;
use config::Settings;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::table::{CommandId, table};
use engine::effect::readers::Readers;
use engine::order::UndoBudget;
use engine::order::script::{Needs, ScriptResult, ScriptRunner, ScriptShard, Start};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::{DbIndex, Shard};
use lua::{
    Entry, Invocation, Library, LuaRef, Machine, Pause, Running, Script, ScriptFlags, Sha,
    SharedJsonSettings, Turn,
};
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Idle machines that are always kept.
const KEPT: usize = 4;
/// Machines that use more memory than this, in bytes, are discarded after their script.
const KEPT_BYTES: usize = 64 << 20;

/// Largest capacity of a reply's buffer that is used again.
const KEPT_REPLY_BYTES: usize = 64 << 10;

/// Time after which a script pauses if other cores wait for it.
const FIRST_SLICE: Duration = Duration::from_millis(1);

/// Error raised in a script that is rolled back, to run again under more locks.
const UNDONE: &str = "ERR this run is undone";

/// Lua machines of one core, with what scripts need from the server.
pub struct Pool {
    process: Arc<Process>,
    time_limits: TimeLimits,
    /// Each machine has an empty record, whose buffers its next run reuses.
    idle: Vec<(Box<Machine>, Traces)>,
    /// Minimum number of idle machines since the last call of `release_unused`.
    least_idle: usize,
    /// The script that the engine runs on this core's shard, while it is suspended.
    paused: Option<SuspendedScript>,
    /// Locks that scripts need beyond their declared keys, learned from earlier runs. Cleared when scripts or libraries change.
    learned: HashMap<Sha, LearnedKeys, foldhash::fast::RandomState>,
    pub(crate) serial_time: super::serial_time::SerialTime,
    digests: Digests,
    generation: u64,
    settings: Arc<Settings>,
    /// The buffer of the last reply, which the next script's machine gets in exchange for its own.
    spare_reply: Vec<u8>,
    /// Statistics, ACL denials and MONITOR lines that are not published yet.
    traces: Traces,
    /// Users with their ACL rules.
    users: Arc<Users>,
    observers: Option<Arc<Observers>>,
    /// This core's view of the cluster, on a node of one.
    view: Option<LocalView>,
}

/// The script or function that a command runs.
struct Wanted<'a> {
    /// The script's digest; for functions the digest of their name.
    sha: Sha,
    /// Name of the function; None for scripts.
    function: Option<&'a [u8]>,
    keys: usize,
    is_read_only: bool,
}

/// Result of starting or resuming a script.
pub enum Step {
    /// The script has ended with this reply.
    Ended(Vec<u8>),
    /// The script was ended with this error. The caller has to undo its writes.
    Aborted(Vec<u8>),
    /// The function belongs to a stateful library. The caller has to undo its writes, and to repeat it under all locks.
    NeedsAllLocks,
    /// The script is suspended: it waits for a command that runs elsewhere, or its time slice is over.
    Suspended(SuspendedScript),
}

/// A suspended script.
pub struct SuspendedScript {
    running: Running,
    context: Box<RunContext>,
    sha: Sha,
    /// Reason for which the script yielded.
    pub pause: Pause,
}

impl Pool {
    /// Creates the pool of this core.
    pub fn new(process: Arc<Process>, settings: Arc<Settings>, users: Arc<Users>) -> Pool {
        Pool {
            process,
            time_limits: TimeLimits::of(&settings.scripting),
            idle: Vec::new(),
            least_idle: 0,
            paused: None,
            view: None,
            learned: HashMap::default(),
            serial_time: Default::default(),
            digests: Digests::default(),
            generation: 0,
            settings,
            spare_reply: Vec::new(),
            traces: Traces::default(),
            users,
            observers: None,
        }
    }

    /// Replaces the settings.
    pub fn set_settings(&mut self, settings: Arc<Settings>) {
        if settings.scripting.deprecated_api != self.settings.scripting.deprecated_api {
            self.forget_machines();
        }
        self.time_limits = TimeLimits::of(&settings.scripting);
        self.settings = settings;
    }

    /// Sets the view of the cluster for scripts that begin from now on.
    pub(crate) fn set_view(&mut self, view: LocalView) {
        self.view = Some(view);
    }

    /// See [`ScriptSlots::note_lost_slots`].
    pub(super) fn note_lost_slots(&self, waits: &mut SuspendedScript) {
        if let (Some(slots), Some(view)) = (&mut waits.context.restrictions.slots, &self.view) {
            slots.note_lost_slots(view);
        }
    }

    /// Determines the restrictions of a script that begins now.
    fn restrictions(
        &self,
        start: Start<'_>,
        flags: ScriptFlags,
        exec: Option<&ExecRefusals>,
        shard: &Shard,
    ) -> Restrictions {
        let out_of_memory = exec.map_or_else(
            || lack_of_memory(&self.process, shard),
            |exec| exec.out_of_memory,
        );
        // Commands from the log or from the primary have already been accepted there, so they are never refused here.
        if start.caller.applies() {
            return Restrictions {
                out_of_memory,
                ..Restrictions::default()
            };
        }
        let is_free = flags.intersects(ScriptFlags::SILENT | ScriptFlags::ALLOW_CROSS_SLOT_KEYS);
        let slots = |view| {
            ScriptSlots::new(
                view,
                bus::settings::script_rules(&self.settings),
                start.caller,
                start.command,
                &start.args,
                is_free,
            )
        };
        let now = Restrictions::now(&self.process, &self.settings, start.caller);
        Restrictions {
            slots: self.view.clone().map(slots),
            out_of_memory,
            no_writes: exec.map_or(now.no_writes, |exec| exec.no_writes.clone()),
            ..now
        }
    }

    /// Drops all idle machines and the scripts they have compiled.
    pub fn forget_machines(&mut self) {
        self.idle.clear();
        self.least_idle = 0;
    }

    /// Drops the compiled scripts, and with them the idle machines that have loaded no library.
    pub fn forget_scripts(&mut self) {
        let shared = &self.process.scripting;
        let generation = shared.cache.generation();
        self.idle.retain_mut(|(machine, _)| {
            machine.follow_changes(&shared.libraries);
            machine.forget_scripts(generation);
            machine.has_libraries()
        });
        self.least_idle = 0;
    }

    /// Drops one machine if more than `KEPT` stayed idle since the last call; to be called a few times a second. Machines are
    /// not dropped faster, because creating one takes as long as running many scripts, and each script that waits for other
    /// shards needs its own.
    pub fn release_unused(&mut self) {
        Library::release_reader();
        let shared = &self.process.scripting;
        shared.machine.release_unused(&shared.libraries);
        if self.least_idle > KEPT {
            self.idle.remove(0);
        }
        self.least_idle = self.idle.len();
    }

    /// Bytes of the idle Lua machines that SCRIPT FLUSH would free.
    pub fn script_machine_bytes(&self) -> usize {
        self.idle_bytes(|machine| !machine.has_libraries())
    }

    /// Bytes of the idle Lua machines that have loaded a library. One core counts the shared machine.
    pub fn function_machine_bytes(&self, counts_shared: bool) -> usize {
        let own = self.idle_bytes(Machine::has_libraries);
        if counts_shared {
            own + self.process.scripting.machine.used_memory()
        } else {
            own
        }
    }

    fn idle_bytes(&self, counts: impl Fn(&Machine) -> bool) -> usize {
        self.idle
            .iter()
            .filter(|(machine, _)| counts(machine))
            .map(|(machine, _)| machine.used_memory())
            .sum()
    }

    /// Replaces the users whose ACL rules apply to scripts that start afterwards.
    pub fn set_users(&mut self, users: Arc<Users>) {
        self.users = users;
    }

    /// Sets the MONITOR filters and the audit setting for scripts that start afterwards. With None they record no commands.
    pub(crate) fn set_observers(&mut self, observers: Option<Arc<Observers>>) {
        self.observers = observers;
    }

    /// The statistics, ACL denials and MONITOR lines of finished scripts. The caller removes what it publishes.
    pub fn traces(&mut self) -> &mut Traces {
        &mut self.traces
    }

    /// Starts a script with access to this shard. It has a budget if it is recorded under all locks.
    pub fn begin(
        &mut self,
        start: Start<'_>,
        budget: Option<&Arc<UndoBudget>>,
        exec: Option<&ExecRefusals>,
        script_shard: &mut ScriptShard<'_>,
    ) -> Step {
        self.try_begin(start, budget, exec, script_shard)
            .unwrap_or_else(|error| Step::Ended(error_reply(&error)))
    }

    /// The script that is suspended on this core's shard alone.
    pub(super) fn paused(&self) -> Option<&SuspendedScript> {
        self.paused.as_ref()
    }

    /// See [`RunContext::claim_turn`].
    pub(super) fn claim_turn(&self, waits: &mut SuspendedScript) -> bool {
        waits
            .context
            .claim_turn(&self.time_limits, &self.process.scripting.busy)
    }

    /// Resumes a suspended script, with the reply of its command if it waited for one.
    pub fn go_on(
        &mut self,
        waits: SuspendedScript,
        reply: Option<&[u8]>,
        script_shard: &mut ScriptShard<'_>,
    ) -> Step {
        if let Some(ending) = waits
            .context
            .requested_ending(&self.process.scripting.busy, &mut self.traces)
        {
            return self.end_early(waits, ending);
        }
        let mut context = waits.context;
        let reply = reply.unwrap_or_default();
        if let Pause::Command(command) = waits.pause {
            context.traces.called(command, reply);
        }
        let turn = waits
            .running
            .go_on(reply, &mut context.host(Some(script_shard)));
        context.held_bytes = script_shard.held_bytes();
        match turn {
            Turn::Ended(machine) => self.conclude(machine, &mut context, waits.sha),
            Turn::Paused(running, pause) => self.suspend(SuspendedScript {
                running,
                context,
                sha: waits.sha,
                pause,
            }),
        }
    }

    /// Commits a run that has reached its end, or rolls it back if it has to be repeated under all locks.
    fn conclude(&mut self, mut machine: Box<Machine>, context: &mut RunContext, sha: Sha) -> Step {
        runtime::thread::count_script();
        self.forget_slow(context);
        let mut traces = std::mem::take(&mut context.traces);
        let is_stateful = machine.is_call_stateful();
        if is_stateful && !machine.is_shared {
            machine.roll_back();
            machine.take_reply(Vec::new());
            traces.clear();
            self.keep(machine, traces);
            return Step::NeedsAllLocks;
        }
        if let Some(mut seen) = context.key_recorder.take() {
            if is_stateful {
                seen.require_all_locks();
            }
            if seen.needs_all_locks() {
                self.serial_time
                    .add(context.sampled_runs, context.elapsed());
            }
            if context.learns {
                self.learned.entry(sha).or_default().learn(seen);
            }
        }
        self.end(machine, context.origin, traces)
    }

    /// Lets a script wait that has yielded, unless it has to end early.
    fn suspend(&mut self, mut waits: SuspendedScript) -> Step {
        let was_slow = waits.context.slow.is_some();
        let ending = waits.context.supervise(
            waits.sha,
            &self.time_limits,
            &self.process.scripting.busy,
            &mut self.traces,
        );
        if !was_slow && waits.context.slow.is_some() {
            // Any core may have commands that wait for the script.
            self.process.threads.wake_all();
        }
        match ending {
            Some(ending) => self.end_early(waits, ending),
            None => Step::Suspended(waits),
        }
    }

    /// Ends a script on request or at a limit.
    #[cold]
    fn end_early(&mut self, mut waits: SuspendedScript, ending: Ending) -> Step {
        let script = waits.context.describe(waits.sha);
        self.traces
            .warn(script.client, ScriptWarning::ended(script, ending));
        if ending == Ending::Killed(Kill::Plain) {
            return self.terminate(waits, ending.error());
        }
        // No second run will report its ACL denials.
        self.traces.denied.append(&mut waits.context.traces.denied);
        self.undo(waits);
        Step::Aborted(error_reply(&CommandError::new(ending.error())))
    }

    fn forget_slow(&self, context: &RunContext) {
        if let Some(id) = context.slow {
            self.process.scripting.busy.remove(id);
        }
        if context.has_precedence {
            self.process.scripting.busy.release_precedence();
        }
    }

    fn end(&mut self, mut machine: Box<Machine>, origin: Origin, mut traces: Traces) -> Step {
        machine.commit();
        if let Some(settings) = machine.changed_json_settings() {
            self.json_settings(origin).set(settings);
        }
        let reply = machine.take_reply(std::mem::take(&mut self.spare_reply));
        self.traces.append(&mut traces);
        self.keep(machine, traces);
        Step::Ended(reply)
    }

    fn json_settings(&self, origin: Origin) -> &SharedJsonSettings {
        match origin {
            Origin::Script => &self.process.scripting.cache.json,
            Origin::Function => &self.process.scripting.libraries.json,
        }
    }

    fn keep(&mut self, mut machine: Box<Machine>, traces: Traces) {
        machine.settle_variables();
        if machine.is_shared {
            return self.process.scripting.machine.put(machine);
        }
        let is_current = machine.generation() == self.process.scripting.cache.generation();
        let is_fit = (is_current || machine.has_libraries())
            && machine.has_deprecated_api() == self.settings.scripting.deprecated_api
            && machine.used_memory() <= KEPT_BYTES;
        if is_fit {
            self.idle.push((machine, traces));
        }
    }

    /// Terminates a script that has lost its access to the shard.
    pub fn abandon(&mut self, waits: SuspendedScript) -> Step {
        self.terminate(waits, UNDONE)
    }

    fn terminate(&mut self, waits: SuspendedScript, error: &'static str) -> Step {
        self.forget_slow(&waits.context);
        let mut context = waits.context;
        let machine = waits.running.end(error, &mut context.host(None));
        self.end(machine, context.origin, context.traces)
    }

    /// Stops a script whose writes the engine undoes.
    pub fn undo(&mut self, waits: SuspendedScript) {
        self.forget_slow(&waits.context);
        let mut context = waits.context;
        let machine = waits.running.undo(UNDONE, &mut context.host(None));
        context.traces.clear();
        self.keep(machine, context.traces);
    }

    fn try_begin(
        &mut self,
        start: Start<'_>,
        budget: Option<&Arc<UndoBudget>>,
        exec: Option<&ExecRefusals>,
        script_shard: &mut ScriptShard<'_>,
    ) -> Result<Step, CommandError> {
        let wanted = Wanted::of(start, &mut self.digests)?;
        let permissions = Permissions::of(start.caller.user, &self.users)?;
        let (mut machine, traces) = self.machine_for(&wanted, script_shard)?;
        let found = self.find(&mut machine, &wanted, start);
        let (kept, flags) = match found {
            Ok(found) => found,
            Err(error) => {
                self.keep(machine, traces);
                return Err(error);
            }
        };
        let restrictions = self.restrictions(start, flags, exec, script_shard.shard());
        if let Err(error) = restrictions.admit(flags, wanted.is_read_only) {
            self.keep(machine, traces);
            return Err(error);
        }
        if !machine.is_shared && machine.is_call_stateful() {
            self.keep(machine, traces);
            return Ok(Step::NeedsAllLocks);
        }
        let learns = script_shard.is_everything() && self.is_watched(wanted.sha);
        let words = start.args.skip(3);
        let began = uptime();
        let sampled_runs = self.serial_time.begin_run(began);
        let mut context = RunContext {
            db: start.db,
            caller: start.caller,
            permissions,
            flags,
            origin: wanted.origin(),
            command: None,
            calls_all: self.process.scripting.may_call_all.load(Ordering::Relaxed),
            is_read_only: wanted.is_read_only || flags.contains(ScriptFlags::NO_WRITES),
            restrictions,
            has_written: false,
            budget: budget.cloned(),
            has_time_limit: self.settings.scripting.time_limit > 0,
            held_bytes: 0,
            slow: None,
            has_precedence: false,
            time: exec.map(|_| frozen_time(script_shard.now())),
            key_recorder: (learns || sampled_runs > 0)
                .then(|| KeyRecorder::of(&OwnedArgs::copy(&words))),
            learns,
            sampled_runs,
            began,
            suspended: began,
            delay: Duration::ZERO,
            traces,
            observers: self.observers.clone(),
        };
        let invocation = Invocation {
            code: kept,
            json: self.json_settings(context.origin).get(),
            entry: wanted
                .function
                .map_or(Entry::Script(wanted.sha), Entry::Function),
            words,
            keys: wanted.keys,
            protocol: start.caller.protocol,
            now: context.began,
            time_slice: self.first_slice(script_shard),
        };
        let turn = Running::begin(machine, invocation, &mut context.host(Some(script_shard)));
        Ok(match turn {
            Turn::Ended(machine) => self.conclude(machine, &mut context, wanted.sha),
            Turn::Paused(running, pause) => {
                context.command = wanted.function.map(|_| OwnedArgs::copy(&start.args));
                self.suspend(SuspendedScript {
                    running,
                    context: Box::new(context),
                    sha: wanted.sha,
                    pause,
                })
            }
        })
    }

    fn first_slice(&self, script_shard: &ScriptShard<'_>) -> Option<Duration> {
        // The KILL of a slow script would wait for the long first slices of all scripts that were admitted with it.
        if !script_shard.delays_other_cores() && self.process.scripting.busy.origin().is_none() {
            self.time_limits.first
        } else {
            Some(FIRST_SLICE)
        }
    }

    /// A function under all locks may not be undoable, so it gets the shared machine even if its library has no state yet.
    fn machine_for(
        &mut self,
        wanted: &Wanted<'_>,
        script_shard: &ScriptShard<'_>,
    ) -> Result<(Box<Machine>, Traces), CommandError> {
        if wanted.function.is_none() || !script_shard.is_everything() {
            return self.machine();
        }
        let mut machine = match self.process.scripting.machine.take() {
            Some(machine)
                if machine.has_deprecated_api() == self.settings.scripting.deprecated_api =>
            {
                machine
            }
            _ => self.new_machine(0)?,
        };
        machine.is_shared = true;
        Ok((machine, Traces::default()))
    }

    fn machine(&mut self) -> Result<(Box<Machine>, Traces), CommandError> {
        let generation = self.process.scripting.cache.generation();
        if self
            .idle
            .last()
            .is_some_and(|(machine, _)| machine.generation() != generation)
        {
            self.forget_scripts();
        }
        let idle = self.idle.pop();
        self.least_idle = self.least_idle.min(self.idle.len());
        if let Some(idle) = idle {
            return Ok(idle);
        }
        Ok((self.new_machine(generation)?, Traces::default()))
    }

    fn new_machine(&self, generation: u64) -> Result<Box<Machine>, CommandError> {
        const NO_MEMORY: CommandError = CommandError::new("ERR not enough memory");
        let mut environment = environment(self.process.scripting.random.clone());
        environment.has_deprecated_api = self.settings.scripting.deprecated_api;
        let machine = Machine::new(generation, environment);
        machine.map(Box::new).ok_or(NO_MEMORY)
    }

    /// Returns the compiled function or script of a command, and its flags.
    fn find(
        &self,
        machine: &mut Machine,
        wanted: &Wanted<'_>,
        start: Start<'_>,
    ) -> Result<(LuaRef, ScriptFlags), CommandError> {
        if let Some(name) = wanted.function {
            return machine.function(&self.process.scripting.libraries, name);
        }
        // A primary or an AOF may name its script by the digest at any later time.
        let retention = match start.caller.applies() {
            true => Retention::Permanent,
            false => Retention::Evictable,
        };
        let compiled = machine.compiled(wanted.sha);
        if let (Some(compiled), Retention::Evictable) = (compiled, retention) {
            return Ok(compiled);
        }
        let cached = self.process.scripting.cache.get(wanted.sha);
        let script = match (cached, names_script(start.command)) {
            (Some(script), _) => script,
            (None, true) => {
                return Err(CommandError::new(
                    "NOSCRIPT No matching script. Please use EVAL.",
                ));
            }
            (None, false) => Script::new(start.args.at(1))?,
        };
        let kept = match compiled {
            Some((kept, _)) => kept,
            None => compile(machine, wanted.sha, &script)?,
        };
        self.process
            .scripting
            .cache
            .add(wanted.sha, script.clone(), retention);
        Ok((kept, script.flags))
    }

    /// Compiles a script and adds it to the cache.
    pub fn load(&mut self, text: &[u8], retention: Retention) -> Result<Sha, CommandError> {
        let sha = Sha::of(text);
        let script = Script::new(text)?;
        let (mut machine, traces) = self.machine()?;
        let compiled = match machine.compiled(sha) {
            Some(_) => Ok(()),
            None => compile(&mut machine, sha, &script).map(drop),
        };
        self.keep(machine, traces);
        compiled?;
        self.process.scripting.cache.add(sha, script, retention);
        Ok(sha)
    }

    /// Records that this command's script needs more than its declared keys. Its next run under all locks shows which keys
    /// these are.
    pub fn watch(&mut self, command: CommandId, args: &Args<'_>) {
        self.forget_outdated_keys();
        if let Some(sha) = name_of(command, args, &mut self.digests) {
            self.learned.entry(sha).or_default();
        }
    }

    /// True if the next run of this script should record its keys.
    fn is_watched(&self, sha: Sha) -> bool {
        self.learned.get(&sha).is_some_and(LearnedKeys::is_open)
    }

    fn forget_outdated_keys(&mut self) {
        let shared = &self.process.scripting;
        let generation = shared.cache.generation() + shared.libraries.generation();
        if self.generation != generation {
            self.generation = generation;
            self.learned.clear();
        }
    }

    fn needs_of(&mut self, sha: Sha) -> Needs {
        self.forget_outdated_keys();
        self.learned
            .get(&sha)
            .map_or(Needs::Declared, LearnedKeys::needs)
    }

    /// Lets all scripts try a single shard again.
    pub(super) fn forget_learned_keys(&mut self) {
        self.learned.clear();
    }
}

fn compile(machine: &mut Machine, sha: Sha, script: &Script) -> Result<LuaRef, CommandError> {
    machine.compile(sha, script).map_err(|why| {
        CommandError::with(format!("ERR Error compiling script (new function): {why}"))
    })
}

impl<'a> Wanted<'a> {
    fn origin(&self) -> Origin {
        match self.function {
            Some(_) => Origin::Function,
            None => Origin::Script,
        }
    }

    fn of(start: Start<'a>, digests: &mut Digests) -> Result<Self, CommandError> {
        let args = start.args;
        let function = names_function(start.command).then(|| args.at(1));
        let keys = number_of_keys(&args).map_err(|why| match (&function, why) {
            (Some(_), why) if why == CommandError::NOT_AN_INTEGER => {
                CommandError::new("ERR Bad number of keys provided")
            }
            (_, why) => why,
        })?;
        let sha = name_of(start.command, &args, digests).ok_or(CommandError::new(
            "NOSCRIPT No matching script. Please use EVAL.",
        ))?;
        Ok(Wanted {
            sha,
            function,
            keys,
            is_read_only: table().row(start.command).flags.contains(Flags::READONLY),
        })
    }
}

/// Digest that identifies a command's script; for functions the digest of their name. None if the argument of EVALSHA is no
/// digest.
fn name_of(command: CommandId, args: &Args<'_>, digests: &mut Digests) -> Option<Sha> {
    match names_script(command) {
        true => Sha::parse(args.at(1)),
        false => Some(digests.of(args.at(1))),
    }
}

/// Parses the number of keys and checks it against the number of arguments.
fn number_of_keys(args: &Args<'_>) -> Result<usize, CommandError> {
    let keys = engine::command::number::integer(args.at(2))?;
    let behind = args.len() - 3;
    match usize::try_from(keys) {
        Err(_) => Err(CommandError::new("ERR Number of keys can't be negative")),
        Ok(keys) if keys > behind => Err(CommandError::new(
            "ERR Number of keys can't be greater than number of args",
        )),
        Ok(keys) => Ok(keys),
    }
}

fn error_reply(error: &CommandError) -> Vec<u8> {
    let mut reply = Vec::new();
    ReplyWriter::new(&mut reply, Protocol::Resp2).error(error.line());
    reply
}

/// The pool as the engine uses it.
pub struct Shared(pub Rc<RefCell<Pool>>);

impl ScriptRunner for Shared {
    fn needs(&mut self, command: CommandId, args: &Args<'_>) -> Needs {
        let mut pool = self.0.borrow_mut();
        if pool.learned.is_empty() {
            return Needs::Declared;
        }
        name_of(command, args, &mut pool.digests).map_or(Needs::Declared, |sha| pool.needs_of(sha))
    }

    fn run(
        &mut self,
        start: Start<'_>,
        script_shard: &mut ScriptShard<'_>,
        out: &mut Vec<u8>,
    ) -> ScriptResult {
        let mut pool = self.0.borrow_mut();
        let step = pool.begin(start, None, None, script_shard);
        pool.settle(step, out)
    }

    fn go_on(&mut self, script_shard: &mut ScriptShard<'_>, out: &mut Vec<u8>) -> ScriptResult {
        let mut pool = self.0.borrow_mut();
        let Some(mut waits) = pool.paused.take() else {
            return ScriptResult::Ended;
        };
        if pool.process.scripting.busy.is_abandoned() {
            // The second run never begins: the end of the process has requested all locks before it.
            pool.undo(waits);
            return ScriptResult::NeedsAllLocks;
        }
        waits.end_wait(Duration::ZERO, 1);
        let step = pool.go_on(waits, None, script_shard);
        pool.settle(step, out)
    }

    fn cancel(&mut self) {
        let mut pool = self.0.borrow_mut();
        if let Some(waits) = pool.paused.take() {
            pool.undo(waits);
        }
    }
}

impl Pool {
    /// Converts the result of a script on this shard for the engine.
    fn settle(&mut self, step: Step, out: &mut Vec<u8>) -> ScriptResult {
        match step {
            Step::Ended(reply) => {
                out.extend_from_slice(&reply);
                if reply.capacity() <= KEPT_REPLY_BYTES {
                    self.spare_reply = reply;
                }
                ScriptResult::Ended
            }
            Step::Aborted(reply) => {
                out.extend_from_slice(&reply);
                ScriptResult::Aborted
            }
            Step::NeedsAllLocks => ScriptResult::NeedsAllLocks,
            Step::Suspended(waits) if waits.pause == Pause::Long => {
                debug_assert!(self.paused.is_none(), "a shard runs one script at a time");
                self.paused = Some(waits);
                ScriptResult::Pauses
            }
            Step::Suspended(waits) => {
                self.undo(waits);
                ScriptResult::NeedsAllLocks
            }
        }
    }
}

/// A command that a script calls and that runs elsewhere.
pub struct Called {
    /// The command.
    pub command: CommandId,
    /// Its arguments, including the name.
    pub args: OwnedArgs,
    /// Database in which it runs.
    pub db: DbIndex,
    /// RESP version of its reply.
    pub protocol: Protocol,
    /// Readers of its writes.
    pub readers: Readers,
}

impl SuspendedScript {
    /// The [`uptime`] at its start.
    pub(super) fn began(&self) -> Duration {
        self.context.began
    }

    /// Keeps the work of other clients out of the time of a script that lacks some locks. See [`RunContext::end_command`].
    pub(super) fn end_wait(&mut self, work: Duration, scripts: u32) {
        match self.pause {
            Pause::Command(_) => self.context.end_command(work, scripts),
            Pause::Long => self.context.end_pause(|_| Duration::ZERO),
        }
    }

    /// Approximate bytes of its Lua machine.
    pub(super) fn used_memory(&self) -> usize {
        self.running.used_memory()
    }

    /// Takes the command that the script waits for.
    pub fn call(&mut self, command: CommandId) -> Called {
        let call = self.running.take_call();
        Called {
            command,
            args: call.words,
            db: self.context.db,
            protocol: call.protocol,
            readers: call.readers,
        }
    }
}
