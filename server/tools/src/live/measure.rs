//! Measures a reply on the source before it is asked for. Only a script can tell the size of an element.

use super::side::Side;
use super::{Key, Result};
use crate::reach::reply::{fixed, integer};
use data::resp::value::Value;
use std::time::Duration;

const MEASURE_SCRIPT: &[u8] = include_bytes!("measure.lua");
/// A step of Lua's collector, over about 1 MiB. Returns 1 at the end of a cycle.
const COLLECT_SCRIPT: &[u8] = b"return collectgarbage('step', 512) and 1 or 0";
/// Other clients' scripts can end the cycles, so that no step of the tool ever does.
const MAX_COLLECTION_STEPS: usize = 1000;
/// Time in which a source that is not paused answers an empty script.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The command for scripts that the servers have not refused so far.
#[derive(Clone, Copy, Default)]
pub(super) enum Scripts {
    #[default]
    EvalRo,
    /// For Redis 6. It is the second choice, as it waits during a pause of writes.
    Eval,
    Refused,
}

/// The bytes of the strings in a reply.
pub(super) struct ReplySize {
    pub total: u64,
    pub longest: u64,
}

/// Measures the reply to a command. A server evicts only between commands, and by then the script has freed its copy. None if that
/// fails.
pub(super) fn measure(side: &mut Side, key: &Key, request: &[&[u8]]) -> Result<Option<ReplySize>> {
    let room = side.max_reply_bytes(key).to_string();
    let arguments = [&[room.as_bytes()], request].concat();
    let Some(Ok(
        [
            Value::Integer(total),
            Value::Integer(longest),
            Value::Integer(garbage),
        ],
    )) = run(side, key, MEASURE_SCRIPT, &arguments)?.map(fixed)
    else {
        return Ok(None);
    };
    collect_garbage(side, key, garbage.unsigned_abs())?;
    Ok(Some(ReplySize {
        total: total.unsigned_abs(),
        longest: longest.unsigned_abs(),
    }))
}

/// True if a value could not be measured as the servers run no scripts, and one of its elements may exceed their room.
pub(super) fn is_too_risky(side: &mut Side, key: &Key, estimated_bytes: u64) -> Result<bool> {
    if !matches!(side.features.scripts, Scripts::Refused) || side.throttle.risks_evictions {
        return Ok(false);
    }
    // No element is larger than its whole value, but the estimate may come from a sample that has missed it.
    let weight = side.ask(key, &[b"MEMORY", b"USAGE", &key.name, b"SAMPLES", b"0"])?;
    let bytes = integer(weight).map_or(estimated_bytes, i64::unsigned_abs);
    Ok(bytes > side.max_reply_bytes(key))
}

/// Counts the `bytes` that a measurement has left in Lua on the key's server, and frees all of them in short steps once they matter.
fn collect_garbage(side: &mut Side, key: &Key, bytes: u64) -> Result<()> {
    let limit = side.throttle.large_bytes() / 4;
    let garbage = side.lua_garbage(key);
    *garbage += bytes;
    if *garbage > limit {
        *garbage = 0;
        for _ in 0..MAX_COLLECTION_STEPS {
            if run(side, key, COLLECT_SCRIPT, &[])? != Some(Value::Integer(0)) {
                break;
            }
        }
    }
    Ok(())
}

/// Runs a script on a key. None if the servers run no scripts for this user.
fn run(side: &mut Side, key: &Key, script: &[u8], arguments: &[&[u8]]) -> Result<Option<Value>> {
    loop {
        let command: &[u8] = match side.features.scripts {
            Scripts::EvalRo => b"EVAL_RO",
            Scripts::Eval => b"EVAL",
            Scripts::Refused => return Ok(None),
        };
        let words = [&[command, script, b"1", &key.name], arguments].concat();
        match side.ask(key, &words)? {
            Value::Error(why) if is_refusal(&why) => side.features.scripts = next_choice(side, key),
            reply => return Ok(Some(reply)),
        }
    }
}

/// The way to run scripts that is tried after the current one was refused. Says if there is none.
fn next_choice(side: &Side, key: &Key) -> Scripts {
    if matches!(side.features.scripts, Scripts::EvalRo) && answers_eval(side, key) {
        return Scripts::Eval;
    }
    if !side.throttle.risks_evictions {
        crate::complain(
            "the source runs no scripts for this tool, so a value that exceeds its room is left out: one large element could make it \
             evict keys. Allow +eval_ro, or on Redis 6 +eval, or add --risk-evictions",
        );
    }
    Scripts::Refused
}

/// Asks on a connection of its own, which a pause of writes may block.
fn answers_eval(side: &Side, key: &Key) -> bool {
    side.client_of(key).another().is_ok_and(|mut client| {
        client.set_timeout(PROBE_TIMEOUT).is_ok()
            && client.ask(&["EVAL", "return 1", "0"]) == Ok(Value::Integer(1))
    })
}

/// True if an error is about the command for scripts itself, and not about the key.
fn is_refusal(error: &[u8]) -> bool {
    error.starts_with(b"NOPERM") || error.starts_with(b"ERR unknown command")
}
