//! Blocking pops that run late, behind a slow command or unread replies, when their client has already hung up.
//!
//! Redis would have run such a pop on arrival. If its queue had an element then, the pop has taken it. Otherwise it has blocked, and
//! has ended with its connection, as have the commands behind it. Simply running it now would take a job that was added after the
//! worker left. So the shards are asked which case it is. If they can't tell, the pop ends as by a timeout, and the commands behind
//! it run: then neither a job nor a write is lost.

use super::gates::Stop;
use super::{Connection, Hold};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::command::args::Args;
use engine::command::blocking_kind::BlockingKind;
use engine::command::execute::key_positions;
use engine::command::flags::Flags;
use engine::command::spec::Command;
use engine::command::timeout::Timeout;
use engine::command::waits::Waits;
use engine::resp::reply::Protocol;
use engine::shard::refills::{LatePop, Past};
use engine::time::UnixMillis;
use runtime::clock::steady_now;
use runtime::net::socket::has_hung_up;
use std::sync::Arc;
use std::time::Duration;

/// Delay from which a pop counts as late. Below it, the close of its client can't be much older than the pop itself.
const LATE_AFTER: Duration = Duration::from_millis(10);

/// Allowance in milliseconds for the age and the rounding of the clock readings that are compared.
const CLOCK_ERROR: i64 = 2;

/// False if the command is answered whatever its keys hold: it has no valid timeout, or reads the history of a consumer.
pub(super) fn may_block(row: &Command, waits: &Waits, args: &Args<'_>) -> bool {
    let reads_history = || {
        let streams = key_positions(row.keys, args).len();
        args.iter().skip(args.len() - streams).any(|id| id != b">")
    };
    (waits.timeout)(args).is_ok_and(|timeout| timeout != Timeout::None)
        && !(waits.kind == BlockingKind::GroupRead && reads_history())
}

/// Stops a blocking command that may run only if it would have found an element on arrival.
pub(super) fn check(
    context: &mut CoreContext,
    connection: &mut Connection,
    row: &Command,
    waits: &Waits,
    args: &Args<'_>,
) -> Option<Stop> {
    if let Some(past) = connection.input.checked_pop.take() {
        return (past == Past::Unknown).then_some(Stop::Answered(match connection.protocol {
            Protocol::Resp2 => b"*-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        }));
    }
    let delay = steady_now().since(connection.input.received_at);
    let may_run = delay < LATE_AFTER
        || !row.flags.contains(Flags::WRITE)
        || !may_block(row, waits, args)
        || !(connection.input.has_ended || has_hung_up(connection.socket.descriptor));
    if may_run {
        return None;
    }
    // Its own pushes count.
    if connection.pipeline.awaits_shards() {
        return Some(Stop::Hold(Hold::Earlier));
    }
    let mut sources = key_positions(row.keys, args);
    if waits.kind == BlockingKind::Move {
        sources.pop();
    }
    let sources: Vec<Box<[u8]>> = sources.iter().map(|at| args.at(*at).into()).collect();
    let now = context.engine.shard().read_time(context.now);
    let arrival = UnixMillis(now.0 - delay.as_millis() as i64 + CLOCK_ERROR);
    let conn = connection.conn;
    let group = args
        .iter()
        .skip_while(|word| !word.eq_ignore_ascii_case(b"group"))
        .nth(1);
    let pop = LatePop {
        db: connection.db,
        client: connection.origin(),
        group: group
            .filter(|_| waits.kind == BlockingKind::GroupRead)
            .map(Box::from),
        arrival,
        now,
    };
    let pop = Arc::new(pop);
    let had_element = move |core: &mut ServerCore| {
        let shard = core.context.engine.shard_ref();
        let own = sources.iter().filter(|key| shard.owned_slots().holds(key));
        own.map(|key| shard.past_of_queue(key, &pop)).max()
    };
    context.ask_each(had_element, move |core, answers| {
        let context = &mut core.context;
        let past = answers.into_iter().flatten().max();
        match context.connections.get_mut(conn) {
            Some(connection) if past > Some(Past::Blocked) => {
                connection.input.checked_pop = past;
                context.release(conn, Hold::LatePop);
            }
            _ => context.close_after_reply(conn),
        }
    });
    Some(Stop::Hold(Hold::LatePop))
}
