//! Blocking pops that run late, behind a slow command or unread replies, when their client has already hung up.
//!
//! Redis would have run such a pop on arrival. If its queue had an element then, the pop has taken it. Otherwise it has blocked, and
//! has ended with its connection, as have the commands behind it. Simply running it now would take a job that was added after the
//! worker left. So the shards are asked which case it is.

use super::turns::runs_on_shards;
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
use engine::time::UnixMillis;
use runtime::clock::steady_now;
use runtime::net::socket::has_hung_up;
use std::time::Duration;

/// Delay from which a pop counts as late. Below it, the close of its client can't be much older than the pop itself.
const LATE_AFTER: Duration = Duration::from_millis(10);

/// Allowance in milliseconds for the age and the rounding of the clock readings that are compared.
const CLOCK_ERROR: i64 = 2;

/// Returns the hold for a blocking command that may run only if it would have found an element on arrival.
pub(super) fn check(
    context: &mut CoreContext,
    connection: &mut Connection,
    row: &Command,
    waits: &Waits,
    args: &Args<'_>,
) -> Option<Hold> {
    let delay = steady_now().since(connection.input.received_at);
    let may_run = std::mem::take(&mut connection.input.has_checked_pop)
        || delay < LATE_AFTER
        || !row.flags.contains(Flags::WRITE)
        || !(waits.timeout)(args).is_ok_and(|timeout| timeout != Timeout::None)
        || !(connection.input.has_ended || has_hung_up(connection.socket.descriptor));
    if may_run {
        return None;
    }
    // Its own pushes count.
    if connection.pipeline.unanswered().any(runs_on_shards) {
        return Some(Hold::Earlier);
    }
    let mut sources = key_positions(row.keys, args);
    if waits.kind == BlockingKind::Move {
        sources.pop();
    }
    let sources: Vec<Box<[u8]>> = sources.iter().map(|at| args.at(*at).into()).collect();
    let now = context.engine.shard().read_time(context.now);
    let arrival = UnixMillis(now.0 - delay.as_millis() as i64 + CLOCK_ERROR);
    let (conn, db, client) = (connection.conn, connection.db, connection.origin());
    let had_element = move |core: &mut ServerCore| {
        let shard = core.context.engine.shard_ref();
        let mut own = sources.iter().filter(|key| shard.owned_slots().holds(key));
        own.any(|key| shard.has_held_since(db, key, client, arrival, now))
    };
    context.ask_each(had_element, move |core, answers| {
        let context = &mut core.context;
        match context.connections.get_mut(conn) {
            Some(connection) if answers.contains(&true) => {
                connection.input.has_checked_pop = true;
                context.release(conn, Hold::LatePop);
            }
            _ => context.close_after_reply(conn),
        }
    });
    Some(Hold::LatePop)
}
