//! State that a Lua machine shares with its native functions while a script runs: the current command, its reply, and the
//! script's permissions.

use super::busy::Origin;
use super::libraries::json_settings::Settings;
use std::sync::Arc;
use std::time::{Duration, Instant};

use corosensei::Yielder;
use engine::command::args::OwnedArgs;
use engine::command::table::CommandId;
use engine::effect::readers::Readers;
use engine::order::script::ScriptShard;
use engine::resp::reply::Protocol;
use engine::shard::DbIndex;
use engine::shard::context::Caller;

use super::busy::RunningFunction;
use super::learned_keys::KeyRecorder;
use super::library::Function;
use super::permissions::Permissions;
use super::random::ScriptRandom;
use super::restrictions::Restrictions;
use super::script::ScriptFlags;
use super::traces::Traces;
use crate::scripting::lua_ref::LuaRef;

/// Reason for which a script yields its core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The command in `CallContext::words` has to run elsewhere; its reply is returned in `CallContext::reply`.
    Command(CommandId),
    /// The script has used up its time slice.
    Long,
}

/// Value with which a suspended script is resumed.
#[derive(Clone, Copy)]
pub enum Resume {
    /// Continue with this access to the shard.
    With(*mut ScriptShard<'static>),
    /// Terminate, because the script is rolled back or killed: every further instruction raises this error.
    End(&'static str),
}

/// A function registered by a library, with its reference in the Lua machine.
pub struct Registered {
    /// Name, description and flags.
    pub function: Function,
    pub(super) callback: LuaRef,
}

/// State of one Lua machine, reused for each script that it runs.
pub struct CallContext {
    /// The script's access to its shard; null while no script runs.
    pub script_shard: *mut ScriptShard<'static>,
    /// Suspends the script and returns to the core; null while no script runs.
    pub yielder: *const Yielder<Resume, Pause>,
    /// Arguments of the current command.
    pub words: OwnedArgs,
    /// Reply of the current command; after the script has ended, the script's own reply.
    pub reply: Vec<u8>,
    /// Buffer for text that is handed to Lua.
    pub text: Vec<u8>,
    /// Selected database.
    pub db: DbIndex,
    /// RESP version in which the script receives replies (`redis.setresp`).
    pub protocol: Protocol,
    /// RESP version of the client.
    pub client_protocol: Protocol,
    /// The client as shards identify it.
    pub caller: Caller,
    /// User whose ACL rules apply to the commands of the script.
    pub permissions: Permissions,
    /// Flags that the script declares in its `#!lua` line.
    pub flags: ScriptFlags,
    /// Limits and options of `cjson`.
    pub json: Settings,
    /// Script or function.
    pub origin: Origin,
    /// The running function, as FUNCTION STATS reports it.
    pub command: Option<RunningFunction>,
    /// True if the script may also call commands marked `noscript`.
    pub calls_all: bool,
    /// True if the script may only call commands that read.
    pub is_read_only: bool,
    /// Commands that the state of the server does not allow.
    pub restrictions: Restrictions,
    /// True once the script has called a command that writes.
    pub has_written: bool,
    /// Readers of the script's writes (`redis.set_repl`).
    pub readers: Readers,
    /// Time since 1970 that the script read first. TIME returns the same value until the script ends or is slow.
    pub time: Option<Duration>,
    /// Generator behind `math.random`.
    pub random: Arc<ScriptRandom>,
    /// State of the generator when the script began, restored if the run is rolled back.
    pub random_before: u64,
    /// Functions registered so far by the library that is being loaded; None while none is.
    pub registered: Option<Vec<Registered>>,
    /// Error with which the script has to terminate.
    pub ends: Option<&'static str>,
    /// Records which arguments the script uses as keys; None if that is not needed.
    pub key_recorder: Option<KeyRecorder>,
    /// Start of the function.
    pub began: Instant,
    /// Time for which the script may run before it yields its core; None means no limit.
    pub busy_threshold: Option<Duration>,
    /// Start of the current time slice.
    pub turn_began: Instant,
    /// Work of native functions since the last check of the clock.
    pub(super) steps: usize,
    /// Statistics, ACL denials and MONITOR lines of the script, published when it has ended.
    pub traces: Traces,
    /// True if at least one client runs MONITOR.
    pub is_monitored: bool,
}
