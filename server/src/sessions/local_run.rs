//! A **local run** is a sequence of consecutive requests, each a command with one key of this shard. Such a command changes neither its
//! client nor the core. So all that [dispatch](super::dispatch) asks about these two is decided once for the local run.
//!
//! Invariant: a local run has the effect of dispatching its requests one by one. It ends before the first request that needs more,
//! and after the first one that may hold its client.

use super::Connection;
use super::batch::{Batch, BatchedRequest};
use super::dispatch::{count_reply, next_request};
use super::gates::flags::WRITES;
use crate::core::ServerCore;
use crate::tracking::invalidation::notify_readers;
use engine::resp::outgoing::LARGE;

impl ServerCore {
    /// Runs the local run that begins with the request `first`, if there is one. Returns the number of its requests.
    #[inline(always)]
    pub(super) fn run_locally(
        &mut self,
        connection: &mut Connection,
        batch: &Batch,
        first: usize,
        input: &[u8],
    ) -> Option<usize> {
        let requests = &batch.requests()[first..];
        requests[0].prepared.as_ref()?.as_keyed()?;
        let may_begin = connection.pipeline.is_idle()
            && !connection.pipeline.travels(self.context.clock.logical)
            && !connection.transaction.is_open()
            && connection.options.gets_replies()
            && connection.tracked.is_none()
            && !self.monitoring.is_active
            && self.context.engine.is_unobstructed();
        may_begin
            .then(|| self.run_keyed_requests(connection, batch, requests, input))
            .filter(|ran| *ran > 0)
    }

    #[inline(never)]
    fn run_keyed_requests(
        &mut self,
        connection: &mut Connection,
        batch: &Batch,
        requests: &[BatchedRequest],
        input: &[u8],
    ) -> usize {
        let gates = self.active_gates(connection);
        if !gates.are_usual() {
            return 0;
        }
        let caller = connection.caller(&self.context.settings.memory.client_output_buffer_limit);
        let mut client = next_request(&self.context, connection, caller);
        // With this much output the client may have to read first, or its last buffer has to be sealed.
        let room = (connection.output.expectation.room as usize)
            .saturating_sub(connection.owed() + connection.pipeline.held());
        let full_at =
            connection.out.len() + room.min(LARGE.saturating_sub(connection.out.tail.len()));
        for (ran, request) in requests.iter().enumerate() {
            let Some(prepared) = &request.prepared else {
                return ran;
            };
            let Some(keyed) = prepared.as_keyed() else {
                return ran;
            };
            let command = prepared.command;
            let args = batch.args(request, input);
            if self.context.engine.is_linked(command.row, &args)
                || !self.passes_plainly(gates, connection, prepared, &args)
            {
                return ran;
            }
            if command.row.flags.intersects(WRITES) {
                connection.replication.note_write();
            }
            connection.last_command = Some(command.id);
            let context = &mut self.context;
            context.statistics.called(command.id);
            let start = connection.out.tail.len();
            context
                .engine
                .run_keyed(client, keyed, &args, &mut connection.out.tail);
            count_reply(context, connection, command.id, &args, start);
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
                client.now = context.now;
            }
        }
        requests.len()
    }
}
