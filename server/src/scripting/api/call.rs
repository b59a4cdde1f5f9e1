//! `redis.call` and `redis.pcall`.
//!
//! Invariant: commands that scripts may not run are refused before they have any effect.

use std::ffi::c_int;

use engine::command::error::CommandError;
use engine::command::id::Known;
use engine::command::spec::Command;
use engine::command::table::{CommandId, table};
use engine::order::script::Called;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::DbIndex;
use engine::shard::context::Caller;

use crate::core::clock::since_epoch;
use crate::core::clock::write_time;
use crate::sessions::gates::pass_script_gates;

use super::super::call_context::{CallContext, Pause};
use super::super::context_ptr::ContextPtr;
use super::super::gates::ScriptCall;
use super::super::stack::{Kind, Raised, Stack};
use super::super::to_lua::{push_error, push_reply};

type Done = Result<c_int, Raised>;

const NO_WORDS: &str = "ERR Please specify at least one argument for this redis lib call";
const BAD_WORD: &str = "ERR Lua redis lib command arguments must be strings or integers";

/// `redis.call`: raises the command's errors.
pub(super) fn call(stack: &Stack, context: &mut ContextPtr) -> Done {
    match run(stack, context) {
        Ok(()) if context.reply.first() == Some(&b'-') => Err(Raised::Top),
        Ok(()) => Ok(1),
        Err(line) => Err(Raised::Reply(line)),
    }
}

/// `redis.pcall`: returns the command's errors as tables.
pub(super) fn pcall(stack: &Stack, context: &mut ContextPtr) -> Done {
    if let Err(line) = run(stack, context) {
        if let Some(why) = context.ends {
            return Err(Raised::Reply(why));
        }
        push_error(stack, line.as_bytes());
    }
    Ok(1)
}

/// `redis.acl_check_cmd`: returns whether the user may run a command.
pub(super) fn acl_check_cmd(stack: &Stack, context: &mut ContextPtr) -> Done {
    take_words(stack, context).map_err(Raised::Reply)?;
    let args = context.words.as_args();
    let Some(command) = table().find_command(&args) else {
        return Err(Raised::Reply(
            "ERR Invalid command passed to redis.acl_check_cmd()",
        ));
    };
    stack.push_boolean(context.permissions.may_run(context.db, command, &args));
    Ok(1)
}

/// Runs the command on the stack, leaves its reply in the context, and pushes it as a Lua value. Returns an error if no command
/// ran or the script has to terminate.
fn run(stack: &Stack, context: &mut ContextPtr) -> Result<(), &'static str> {
    if let Some(why) = context.ends {
        return Err(why);
    }
    if context.yielder.is_null() {
        return Err("ERR redis.call/pcall can only be called inside a script invocation");
    }
    take_words(stack, context)?;
    stack.truncate(0);
    let command = table().find_command(&context.words.as_args());
    match context.admit(command) {
        Ok(command) => run_admitted(context, command)?,
        Err(error) => {
            context.traces.rejected(command, &error);
            context.reply.clear();
            ReplyWriter::new(&mut context.reply, Protocol::Resp2).error(error.line());
        }
    }
    if push_reply(stack, &context.reply).is_none() {
        return Err("ERR reached lua stack limit");
    }
    Ok(())
}

/// Runs a permitted command. Returns an error if the script has to terminate.
fn run_admitted(context: &mut ContextPtr, command: CommandId) -> Result<(), &'static str> {
    context.reply.clear();
    if context.is_monitored {
        let CallContext {
            traces, words, db, ..
        } = &mut **context;
        traces.show(command, *db, &words.as_args());
    }
    if !answer_here(context, table().row(command)) {
        let CallContext {
            key_recorder,
            words,
            ..
        } = &mut **context;
        if let Some(key_recorder) = key_recorder {
            key_recorder.note(table().row(command), &words.as_args());
        }
        context.run_on_ground(command);
        if let Some(why) = context.ends {
            return Err(why);
        }
    }
    let CallContext { traces, reply, .. } = &mut **context;
    traces.called(command, reply);
    Ok(())
}

/// Copies the arguments of a command from the stack to the context.
fn take_words(stack: &Stack, context: &mut ContextPtr) -> Result<(), &'static str> {
    let count = stack.len();
    if count == 0 {
        return Err(NO_WORDS);
    }
    context.words.clear();
    let mut bytes = 0;
    for index in 1..=count {
        match stack.kind(index) {
            Kind::String => {
                let word = stack.bytes(index).unwrap_or_default();
                bytes += word.len();
                stack.check_size(bytes);
                context.words.push(word);
            }
            Kind::Number => push_number(context, stack.number(index)),
            _ => return Err(BAD_WORD),
        }
    }
    Ok(())
}

fn push_number(context: &mut ContextPtr, number: f64) {
    const EXACT: f64 = 1e17;
    if number.abs() < EXACT && number as i64 as f64 == number {
        let mut text = itoa::Buffer::new();
        context.words.push(text.format(number as i64).as_bytes());
    } else {
        let text = engine::resp::double::precise_text(number);
        context.words.push(text.as_bytes());
    }
}

impl CallContext {
    /// Checks whether the script may run the command in `words`. Records writes and ACL denials.
    fn admit(&mut self, command: Option<CommandId>) -> Result<CommandId, CommandError> {
        let command = command.ok_or(CommandError::new(
            "ERR Unknown Redis command called from script",
        ))?;
        let (row, args) = (table().row(command), self.words.as_args());
        if !row.arity.admits(args.len()) {
            return Err(CommandError::new(
                "ERR Wrong number of args calling Redis command from script",
            ));
        }
        let call = ScriptCall {
            context: self,
            command,
            row,
            args,
        };
        let (checked, writes) = (pass_script_gates(&call), call.writes());
        if let Err(refusal) = checked {
            if let Some(denied) = refusal.denied {
                self.traces.denied(self.caller.origin(), denied);
            }
            return Err(refusal.error);
        }
        self.has_written |= writes;
        Ok(command)
    }
}

impl ContextPtr {
    /// Runs the command in `words` on this shard if it can. Otherwise suspends the script until the core has run it elsewhere.
    /// In both cases its reply is in `reply` afterwards.
    fn run_on_ground(&mut self, command: CommandId) {
        let mut caller: Caller = self.caller.from_script(self.readers);
        caller.protocol = self.protocol;
        caller.bound = Default::default();
        let CallContext {
            script_shard,
            words,
            reply,
            db,
            ..
        } = &mut **self;
        // SAFETY: a script is running, so the pointer is null or that of its current time slice. The core lends the shard until
        // the script yields.
        let called = match unsafe { script_shard.as_mut() } {
            Some(script_shard) => script_shard.call(command, *db, caller, &words.as_args(), reply),
            None => Called::Elsewhere,
        };
        if called == Called::Elsewhere {
            CallContext::pause(self, Pause::Command(command));
        }
    }
}

/// Answers commands that concern only the script itself, such as SELECT and TIME. Returns false for all others.
fn answer_here(context: &mut ContextPtr, row: &Command) -> bool {
    let protocol = context.protocol;
    let CallContext {
        words,
        reply,
        db,
        script_shard,
        time,
        ..
    } = &mut **context;
    let args = words.as_args();
    let mut writer = ReplyWriter::new(reply, protocol);
    match row.known() {
        Some(Known::Select) => {
            // SAFETY: as in `run_on_ground`.
            let databases = unsafe { script_shard.as_ref() }
                .map_or(1, |script_shard| script_shard.shard().limits.databases);
            match crate::sessions::database_number::database_number(args.at(1), databases) {
                Ok(DbIndex(number)) => {
                    *db = DbIndex(number);
                    writer.ok();
                }
                Err(error) => writer.error(error.line()),
            }
        }
        Some(Known::Ping) => match args.get(1) {
            Some(word) => writer.bulk(word),
            None => writer.simple("PONG"),
        },
        Some(Known::Echo) => writer.bulk(args.at(1)),
        Some(Known::Time) => write_time(&mut writer, *time.get_or_insert_with(since_epoch)),
        _ => return false,
    }
    true
}
