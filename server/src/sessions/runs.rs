//! The [runs](engine::order::runs) in a batch. Their commands change neither the client nor the core, so all that
//! [dispatch](super::dispatch) asks about these two is decided once for a run.
//!
//! Invariant: a run has the effect of dispatching its requests one by one. It ends before the first request that needs more,
//! and after the first one that may hold its client.

use super::Connection;
use super::batch::{self, Batch, BatchedRequest};
use super::dispatch::{count_reply, next_request};
use super::gate_set::GateSet;
use super::gates::flags::WRITES;
use crate::core::ServerCore;
use crate::tracking::invalidation::notify_readers;
use engine::command::args::Args;
use engine::order::core::Request;
use engine::order::prepared::Prepared;
use engine::order::runs::OpenRun;
use engine::resp::outgoing::LARGE;

const _: () = assert!(batch::MOST <= OpenRun::MAX_COMMANDS);

/// The requests of a batch from the start of a run on, and the decisions for that run.
struct Run<'a> {
    batch: &'a Batch,
    requests: &'a [BatchedRequest],
    input: &'a [u8],
    gates: GateSet,
    client: Request,
}

impl ServerCore {
    /// Runs or sends the run that begins with the request `first`, if there is one. Returns the number of its requests.
    #[inline(always)]
    pub(super) fn take_run(
        &mut self,
        connection: &mut Connection,
        batch: &Batch,
        first: usize,
        input: &[u8],
    ) -> Option<usize> {
        let requests = &batch.requests()[first..];
        let keyed = requests[0]
            .prepared?
            .as_keyed(&batch.args(&requests[0], input))?;
        if connection.transaction.is_open()
            || !connection.options.gets_replies()
            || self.monitoring.is_active
            || connection
                .tracked
                .as_ref()
                .is_some_and(|tracked| tracked.is_after_caching())
        {
            return None;
        }
        let gates = Some(self.active_gates(connection)).filter(|gates| gates.are_usual())?;
        let caller = connection.caller(&self.context.settings.memory.client_output_buffer_limit);
        let client = next_request(&self.context, connection, caller);
        let mut run = Run {
            batch,
            requests,
            input,
            gates,
            client,
        };
        let taken = if client.must_travel || !self.context.engine.holds(keyed) {
            self.send_run(connection, &run, batch.bytes_of(first))
        } else if connection.pipeline.is_idle() {
            self.run_at_once(connection, &mut run)
        } else {
            0
        };
        (taken > 0).then_some(taken)
    }

    /// Counts a command as called, unless it needs a closer look.
    #[inline(always)]
    fn admit(
        &mut self,
        gates: GateSet,
        connection: &mut Connection,
        prepared: &Prepared,
        args: &Args<'_>,
    ) -> bool {
        let command = prepared.command;
        if self.context.engine.is_linked(command.row, args)
            || !self.passes_plainly(gates, connection, prepared, args)
        {
            return false;
        }
        if command.row.flags.intersects(WRITES) {
            connection.replication.note_write();
        }
        connection.last_command = Some(command.id);
        self.context.statistics.called(command.id);
        true
    }

    /// Sends a run, which begins at the byte `start` of the input, to the holders of its keys.
    #[inline(never)]
    fn send_run(&mut self, connection: &mut Connection, run: &Run<'_>, mut start: usize) -> usize {
        let (depth, expectation) = (connection.pipeline.depth(), connection.output.expectation);
        let mut room = run.requests.len();
        while room > 1 && expectation.is_full(depth + room - 1) {
            room /= 2;
        }
        let open = self.context.engine.begin_run(run.client);
        for request in &run.requests[..room] {
            let Some(prepared) = &request.prepared else {
                break;
            };
            let (id, args) = (prepared.command.id, run.batch.args(request, run.input));
            let Some(keyed) = prepared.as_keyed(&args) else {
                break;
            };
            if !self.admit(run.gates, connection, prepared, &args) {
                break;
            }
            self.log.journaling.note_command(&connection.pipeline);
            self.context.engine.add_to_run(&open, keyed, &args);
            connection
                .pipeline
                .travel(self.context.clock.logical, id, false);
            let len = request.end - std::mem::replace(&mut start, request.end);
            connection.input.request_len = len as u32;
            if !expectation.covers(id.index(), len) {
                break;
            }
        }
        connection.pipeline.depth() - depth
    }

    /// Runs the first commands of a run, as long as this core holds their keys. Their replies go straight to the output.
    #[inline(never)]
    fn run_at_once(&mut self, connection: &mut Connection, run: &mut Run<'_>) -> usize {
        // With this much output the client may have to read first, or its last buffer has to be sealed.
        let room = (connection.output.expectation.room as usize).saturating_sub(connection.owed());
        let full_at =
            connection.out.len() + room.min(LARGE.saturating_sub(connection.out.tail.len()));
        let engine = &self.context.engine;
        let takes_all = engine.placement().shards() == 1 && engine.is_unobstructed();
        for (ran, request) in run.requests.iter().enumerate() {
            let Some(prepared) = &request.prepared else {
                return ran;
            };
            let (engine, args) = (&self.context.engine, run.batch.args(request, run.input));
            let Some(keyed) = prepared.as_keyed(&args) else {
                return ran;
            };
            let is_ready = takes_all
                || engine.holds(keyed)
                    && (engine.is_unobstructed() || engine.is_ready_for(&run.client, keyed, &args));
            if !is_ready || !self.admit(run.gates, connection, prepared, &args) {
                return ran;
            }
            let (context, out) = (&mut self.context, &mut connection.out.tail);
            let start = out.len();
            context.engine.run_keyed(&run.client, keyed, &args, out);
            count_reply(context, connection, prepared.command.id, &args, start);
            let shard = context.engine.shard_ref();
            if shard.tracking.has_invalid()
                || shard.has_done_heavy_step()
                || connection.out.len() >= full_at
            {
                notify_readers(context, Some(connection));
                return ran + 1;
            }
            if shard.is_time_outdated() {
                context.update_time();
                run.client.now = context.now;
            }
        }
        run.requests.len()
    }
}
