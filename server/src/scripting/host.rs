//! The server as a script's host: checks, runs and records the commands that the script calls.
//!
//! Invariant: commands that scripts may not run are refused before they have any effect.

use super::busy::{Origin, SlowId};
use super::gates::ScriptCall;
use super::learned_keys::KeyRecorder;
use super::permissions::Permissions;
use super::restrictions::Restrictions;
use super::traces::Traces;
use crate::commands::about::time::write_time;
use crate::monitoring::monitor::Observers;
use crate::sessions::database_number::database_number;
use crate::sessions::gates::pass_script_gates;
use config::identity::redis_version;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::head::Undo;
use engine::command::id::Known;
use engine::command::table::{CommandId, table};
use engine::order::script::{Called, ScriptShard};
use engine::order::{Irreversible, UndoBudget};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use engine::time::UnixMillis;
use lua::{Answer, Call, Environment, Host, ScriptFlags, ScriptRandom};
use reports::info::cpu::CpuTime;
use reports::records::audit::{self, AuditedCall, Within};
use runtime::clock::since_epoch;
use std::sync::Arc;
use std::time::Duration;

/// The time that a simulated machine counts for a script's instructions between two readings of the clock.
const WORK_BETWEEN_READINGS: Duration = Duration::from_micros(50);

/// The clock of time slices.
pub(super) fn uptime() -> Duration {
    Duration::from_nanos(runtime::clock::nanos())
}

/// The answer of TIME in a transaction whose lifetimes count from `now`. It stops at the end of that millisecond.
pub(super) fn frozen_time(now: UnixMillis) -> Duration {
    since_epoch().min(Duration::from_millis(now.0.max(0) as u64) + Duration::from_micros(999))
}

/// The environment of the server's Lua machines.
pub(super) fn environment(random: Arc<ScriptRandom>) -> Environment {
    Environment {
        redis_version: redis_version(),
        has_deprecated_api: false,
        now: || {
            runtime::clock::count_work(WORK_BETWEEN_READINGS);
            uptime()
        },
        cpu_time: || CpuTime::of_thread().total(),
        random,
    }
}

/// The server's state of one run of a script.
pub(super) struct RunContext {
    /// Selected database.
    pub db: DbIndex,
    /// The client as shards identify it.
    pub caller: Caller,
    /// User whose ACL rules apply to the commands of the script.
    pub permissions: Permissions,
    /// Flags that the script declares in its `#!lua` line.
    pub flags: ScriptFlags,
    /// Script or function.
    pub origin: Origin,
    /// The words of FCALL, for FUNCTION STATS. None for a script, and until the first suspension.
    pub command: Option<OwnedArgs>,
    /// True if the script may also call commands marked `noscript`.
    pub calls_all: bool,
    /// True if the script may only call commands that read.
    pub is_read_only: bool,
    /// Commands that the state of the server does not allow.
    pub restrictions: Restrictions,
    /// True once the script has called a command that writes.
    pub has_written: bool,
    /// The budget of these records, if the script holds all locks.
    pub budget: Option<Arc<UndoBudget>>,
    /// True if `script-time-limit` is set.
    pub has_time_limit: bool,
    /// Bytes of its writes and messages that waited for its end when it was last suspended.
    pub held_bytes: usize,
    /// Its entry among the slow scripts.
    pub slow: Option<SlowId>,
    /// True if other [overdue scripts](super::busy) wait for it.
    pub has_precedence: bool,
    /// Time since 1970 that TIME has returned. It stays the same until the script ends or is slow.
    pub time: Option<Duration>,
    /// Records which arguments the script uses as keys; None if that is not needed.
    pub key_recorder: Option<KeyRecorder>,
    /// True if later runs lock the recorded keys.
    pub learns: bool,
    /// Number of runs that this one stands for in the [estimate of serial time](super::serial_time).
    pub sampled_runs: u32,
    /// Start of the run, by [`uptime`].
    pub began: Duration,
    /// The time of its last suspension, by [`uptime`].
    pub suspended: Duration,
    /// Time in which it has waited for the work of other clients.
    pub delay: Duration,
    /// Statistics, ACL denials and MONITOR lines of the script, published when it has ended.
    pub traces: Traces,
    /// Set if a client runs MONITOR, or with `audit-log`.
    pub observers: Option<Arc<Observers>>,
}

impl RunContext {
    /// Time since the start of the run.
    pub(super) fn elapsed(&self) -> Duration {
        uptime().saturating_sub(self.began)
    }

    /// The answer of TIME: the start of the script, from which its lifetimes count, too. For a slow script the time goes on.
    fn read_time(&mut self) -> Duration {
        let age = if self.slow.is_some() {
            Duration::ZERO
        } else {
            self.elapsed()
        };
        *self
            .time
            .get_or_insert_with(|| since_epoch().saturating_sub(age))
    }

    /// The host for one turn. A script that is being terminated has no shard.
    pub(super) fn host<'a, 's>(
        &'a mut self,
        shard: Option<&'a mut ScriptShard<'s>>,
    ) -> ScriptHost<'a, 's> {
        ScriptHost {
            context: self,
            shard,
        }
    }
}

/// A run with its access to a shard, for one turn.
pub(super) struct ScriptHost<'a, 's> {
    context: &'a mut RunContext,
    shard: Option<&'a mut ScriptShard<'s>>,
}

impl Host for ScriptHost<'_, '_> {
    fn call(&mut self, call: &Call, reply: &mut Vec<u8>) -> Answer {
        let args = call.words.as_args();
        let command = table().find_command(&args);
        match self.admit(command, args) {
            Ok(command) => self.run(command, call, reply),
            Err(error) => {
                self.context.traces.rejected(command, &error);
                ReplyWriter::new(reply, Protocol::Resp2).error(error.line());
                Answer::Now
            }
        }
    }

    fn may_run(&self, call: &Call) -> Result<bool, &'static str> {
        let (context, args) = (&self.context, call.words.as_args());
        let command = table()
            .find_command(&args)
            .ok_or("ERR Invalid command passed to redis.acl_check_cmd()")?;
        Ok(context.permissions.may_run(context.db, command, &args))
    }

    fn has_time_limit(&self) -> bool {
        self.context.has_time_limit
    }

    fn end_with_last_error(&mut self) {
        self.context.traces.end_with_last_error();
    }
}

impl ScriptHost<'_, '_> {
    /// Checks whether the script may run a command. Records writes and ACL denials.
    fn admit(
        &mut self,
        command: Option<CommandId>,
        args: Args<'_>,
    ) -> Result<CommandId, CommandError> {
        let command = command.ok_or(CommandError::new(
            "ERR Unknown Redis command called from script",
        ))?;
        let (context, row) = (&mut *self.context, table().row(command));
        if !row.arity.admits(args.len()) {
            return Err(CommandError::new(
                "ERR Wrong number of args calling Redis command from script",
            ));
        }
        let call = ScriptCall {
            context,
            shard: self.shard.as_deref(),
            command,
            row,
            args,
        };
        let (checked, writes) = (pass_script_gates(&call), call.writes());
        if let Err(refusal) = checked {
            if let Some(denied) = refusal.denied {
                context.traces.denied(context.caller.origin(), denied);
            }
            if context
                .observers
                .as_ref()
                .is_some_and(|observers| observers.audits)
                && audit::is_audited(command)
            {
                let call = AuditedCall::new(command, context.db, &args, Within::Script);
                let outcome = audit::Outcome::refused(&refusal.error);
                context.traces.audit(context.caller.origin(), call, outcome);
            }
            return Err(refusal.error);
        }
        context.has_written |= writes;
        if let Some(budget) = &context.budget
            && row
                .effect()
                .is_some_and(|effect| effect.undo == Undo::Impossible)
        {
            budget.give_up(Irreversible::Command(command));
        }
        Ok(command)
    }

    /// Runs a permitted command on this shard, if it can run here.
    fn run(&mut self, command: CommandId, call: &Call, reply: &mut Vec<u8>) -> Answer {
        let (db, args) = (self.context.db, call.words.as_args());
        if let Some(observers) = &self.context.observers {
            let client = self.context.caller.origin();
            self.context
                .traces
                .show(observers, client, command, db, &args);
        }
        if !self.answer_here(command, &args, &mut ReplyWriter::new(reply, call.protocol)) {
            if let Some(key_recorder) = &mut self.context.key_recorder {
                key_recorder.note(table().row(command), &args);
            }
            let mut caller = self.context.caller.from_script(call.readers);
            caller.protocol = call.protocol;
            caller.bound = Default::default();
            let called = match &mut self.shard {
                Some(shard) => shard.call(command, db, caller, &args, reply),
                None => Called::Elsewhere,
            };
            if called == Called::Elsewhere {
                return Answer::Later(command);
            }
        }
        self.context.traces.called(command, reply);
        Answer::Now
    }

    /// Answers commands that concern only the script itself, such as SELECT and TIME. Returns false
    /// for all others.
    fn answer_here(
        &mut self,
        command: CommandId,
        args: &Args<'_>,
        writer: &mut ReplyWriter<'_>,
    ) -> bool {
        match table().row(command).known() {
            Some(Known::Select) => {
                let shard = self.shard.as_ref();
                let databases = shard.map_or(1, |it| it.shard().limits.databases);
                match database_number(args.at(1), databases) {
                    Ok(db) => {
                        self.context.db = db;
                        writer.ok();
                    }
                    Err(error) => writer.error(error.line()),
                }
            }
            Some(Known::Ping) if args.len() > 2 => writer.error(CommandError::arity("ping").line()),
            Some(Known::Ping) => match args.get(1) {
                Some(word) => writer.bulk(word),
                None => writer.simple("PONG"),
            },
            Some(Known::Echo) => writer.bulk(args.at(1)),
            Some(Known::Time) => write_time(writer, self.context.read_time()),
            _ => return false,
        }
        true
    }
}
