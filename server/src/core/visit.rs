//! A visit: a short tick of a sleeping core, which the sender of its messages runs on its own thread (see
//! [`runtime::lending`]).
//!
//! It is the beginning of the tick that the core would run if it were woken: the same logical time is taken, and the same
//! messages run in the same order. It ends with those steps of a tick that have to precede the answers.
//! Clients, sockets, scripts and periodic work are left to the core's own thread.

use super::ServerCore;
use super::context::CoreContext;
use super::mail::Request;
use crate::scripting::trace_report::publish_script_traces;
use crate::tracking::invalidation::notify_readers;
use engine::order::Tag;
use engine::order::borrowing::MOST_WORDS;
use engine::time::SteadyMillis;

impl ServerCore {
    /// Runs a request that a visitor or borrower may run. Answers for the core's own clients stay in its mail.
    pub(crate) fn take_brief(&mut self, tag: Tag, request: Request) {
        match request {
            Request::Block(block) => self.run_block(tag, block),
            Request::TellLog => self.log.request_shipment(),
            _ => unreachable!("other requests need the core's own thread"),
        }
        notify_readers(&mut self.context, None);
    }

    /// Ends a visit.
    pub(crate) fn end_visit(&mut self) {
        self.make_room_in_visit();
        publish_script_traces(self, None);
        self.publish_effects();
        self.record_effects();
        self.context.statistics.counts.core_visits += 1;
        self.context.count_tick();
    }

    /// True if a visit has left work that can't wait until `planned`, when the core wakes up by itself.
    pub(crate) fn needs_owner_before(&self, planned: SteadyMillis) -> bool {
        let has_output =
            !self.context.outgoing.dirty.is_empty() || !self.context.outgoing.output.is_empty();
        has_output
            || self.has_work()
            || self.pubsub.batching.next().is_some()
            || self.context.engine.has_snapshot_reservations()
            || self.context.engine.shard_ref().retired() > 0
            || self.next_wake() < planned
    }
}

/// True if a visitor may run `request`. `words` counts the words of all requests of the visit.
pub(crate) fn is_brief(context: &CoreContext, request: &Request, words: &mut usize) -> bool {
    let Request::Block(block) = request else {
        return matches!(request, Request::TellLog) && !context.process.is_shutting_down();
    };
    *words += block.words();
    *words <= MOST_WORDS && context.engine.is_brief(block) && !context.process.is_shutting_down()
}
