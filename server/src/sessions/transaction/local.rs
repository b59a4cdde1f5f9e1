//! EXEC that runs at once, because the connection's core holds all keys.

use super::assembly::{Assembly, Locks};
use super::exec::is_answered_here;
use super::queue::QueuedCommand;
use crate::commands::call::Answered;
use crate::core::context::CoreContext;
use crate::monitoring::note_time;
use crate::sessions::Connection;
use engine::command::args::OwnedArgs;
use engine::command::id::Known;
use engine::order::core::Request;
use engine::order::local_exec::LocalExec;
use engine::resp::reply::ReplyWriter;

/// None if the transaction has to take its turn as a request to shards.
pub(super) fn begin(
    context: &mut CoreContext,
    request: Request,
    commands: &[QueuedCommand],
) -> Option<LocalExec> {
    if commands
        .iter()
        .any(|queued| queued.command.is(Known::Select))
    {
        return None;
    }
    let for_shard = commands.iter().filter(|it| !is_answered_here(it));
    LocalExec::begin(
        &mut context.engine,
        request,
        for_shard.map(|it| (it.command, it.args.as_args())),
    )
}

/// Runs the commands of the shard. If there are others, the connection gets an [`Assembly`] for them.
pub(super) fn run(
    context: &mut CoreContext,
    connection: &mut Connection,
    mut exec: LocalExec,
    queue: Vec<QueuedCommand>,
    reply: &mut ReplyWriter<'_>,
) -> Answered {
    let mut run_one = |QueuedCommand { command, args, .. }: &QueuedCommand, out: &mut Vec<u8>| {
        let (start, args) = (out.len(), args.as_args());
        let took = exec.run(&mut context.engine, *command, &args, out);
        context.statistics.check_reply(*command, &out[start..]);
        note_time(
            context,
            connection,
            *command,
            took,
            out.len() - start,
            &args,
        );
    };
    if !queue.iter().any(is_answered_here) {
        reply.buffer().reserve(8 * (queue.len() + 1));
        reply.array(queue.len());
        queue.iter().for_each(|it| run_one(it, reply.buffer()));
        exec.end(&mut context.engine);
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
