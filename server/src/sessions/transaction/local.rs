//! EXEC that runs at once, because the connection's core holds its keys.

use super::assembly::{Assembly, Locks};
use super::exec::is_answered_here;
use super::queue::QueuedCommand;
use crate::commands::call::Answered;
use crate::core::ServerCore;
use crate::monitoring::note_time;
use crate::sessions::Connection;
use engine::command::args::OwnedArgs;
use engine::order::single_exec::LocalExec;
use engine::resp::reply::ReplyWriter;

/// Runs the commands of the shard. If there are others, the connection gets an [`Assembly`] for them.
pub(super) fn run(
    core: &mut ServerCore,
    connection: &mut Connection,
    mut exec: LocalExec,
    queue: Vec<QueuedCommand>,
    reply: &mut ReplyWriter<'_>,
) -> Answered {
    let context = &mut core.context;
    let mut run_one = |queued: &QueuedCommand, out: &mut Vec<u8>| {
        let (command, start, args) = (queued.command, out.len(), queued.args.as_args());
        let took = exec.run(&mut context.engine, &queued.prepared, &args, out);
        context.statistics.check_reply(command, &out[start..]);
        note_time(context, connection, command, took, out.len() - start, &args);
    };
    if !queue.iter().any(is_answered_here) {
        reply.buffer().reserve(8 * (queue.len() + 1));
        reply.array(queue.len());
        queue.iter().for_each(|it| run_one(it, reply.buffer()));
        exec.end(&mut context.engine);
        core.sessions.queue_spares.keep(queue);
        return Answered::Now;
    }
    let mut pieces = vec![None; queue.len()];
    for (queued, piece) in queue
        .iter()
        .zip(&mut pieces)
        .filter(|it| !is_answered_here(it.0))
    {
        run_one(queued, piece.insert(Vec::new()));
    }
    exec.end(&mut context.engine);
    connection.transaction.state().assembly = Some(Assembly {
        place: connection.pipeline.next_place(),
        pieces,
        locks: Locks::Unneeded,
        queue,
        shown: 0,
        is_muted: connection.is_muted(),
        has_run_locally: true,
        exec: OwnedArgs::from_iter([&b"EXEC"[..]]),
    });
    Answered::Later
}
