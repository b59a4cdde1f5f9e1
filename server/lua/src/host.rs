//! All that a Lua machine needs from the program around it.

use std::sync::Arc;
use std::time::Duration;

use engine::command::args::OwnedArgs;
use engine::command::table::CommandId;
use engine::effect::readers::Readers;
use engine::resp::reply::Protocol;

use crate::random::ScriptRandom;

/// Runs the commands of one script.
pub trait Host {
    /// Runs or refuses a command of `redis.call` or `redis.pcall`. `reply` is empty before.
    fn call(&mut self, call: &Call, reply: &mut Vec<u8>) -> Answer;

    /// True if the user may run a command (`redis.acl_check_cmd`). The error is the line to raise.
    fn may_run(&self, call: &Call) -> Result<bool, &'static str>;

    /// True if the clock is checked before each command. The count of instructions does not show how long commands take.
    fn has_time_limit(&self) -> bool {
        false
    }

    /// Notes that the script's own reply repeats the error of a call.
    fn end_with_last_error(&mut self);
}

/// A command that a script calls.
pub struct Call {
    /// Its arguments, including the name.
    pub words: OwnedArgs,
    /// RESP version of its reply (`redis.setresp`).
    pub protocol: Protocol,
    /// Readers of its writes (`redis.set_repl`).
    pub readers: Readers,
}

/// Result of [`Host::call`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The reply is written. It may be an error.
    Now,
    /// This command has to run elsewhere, so the script pauses until it gets the reply.
    Later(CommandId),
}

/// Facts and clocks for the whole life of a machine. A library that is loading has no [`Host`].
pub struct Environment {
    /// Value of `redis.REDIS_VERSION`: three numbers with dots between them.
    pub redis_version: &'static str,
    /// True if scripts get `getfenv`, `setfenv` and `newproxy`.
    pub has_deprecated_api: bool,
    /// Monotonic clock that ends time slices, and the loading of a library that takes too long.
    pub now: fn() -> Duration,
    /// Clock behind `os.clock`.
    pub cpu_time: fn() -> Duration,
    /// Generator behind `math.random`.
    pub random: Arc<ScriptRandom>,
}
