//! Reply coalescing: replies are delayed while other cores still run commands of the same pipeline, so that all replies are
//! sent at once. A send costs as much as running many commands.
//!
//! Invariant: a connection with delayed replies is in the list, with the start of the delay, until the replies are sent or the
//! delay has lasted [`LONGEST`]. So replies are sent in time even if another core is slow to answer.

use crate::sessions::registry::Registry;
use crate::sessions::{Connection, Hold};
use engine::time::SteadyMillis;
use runtime::net::ConnId;
use std::collections::VecDeque;

/// Maximum delay in milliseconds. Other cores usually answer much sooner. A server with a single core does not reply earlier,
/// either, as it first runs all commands that it has read.
const LONGEST: i64 = 10;

/// Replies of at least this many bytes are not delayed.
const ENOUGH_BYTES: usize = 16 << 10;

/// Connections of a core with delayed replies, in the order in which the delays began. A connection may still be in the list
/// after its replies were sent.
#[derive(Default)]
pub(crate) struct DelayedReplies(VecDeque<(SteadyMillis, ConnId)>);

impl DelayedReplies {
    /// Returns true if the replies of this connection are delayed for now.
    #[inline]
    pub(crate) fn holds(&mut self, connection: &mut Connection, now: SteadyMillis) -> bool {
        let holds =
            awaits_more_replies(connection) && !is_over(connection.output.delayed_since(), now);
        if !holds {
            connection.output.end_delay();
        } else if connection.output.delayed_since().is_none() {
            connection.output.begin_delay(now);
            self.0.push_back((now, connection.conn));
        }
        holds
    }

    /// Removes the first connection from the list if its maximum delay is over, and returns it with the start of the delay. The
    /// replies are sent already unless the delay of the connection began at this time.
    pub(crate) fn next_overdue(&mut self, now: SteadyMillis) -> Option<(SteadyMillis, ConnId)> {
        let (since, _) = self.0.front()?;
        is_over(Some(*since), now).then(|| self.0.pop_front())?
    }

    /// Removes connections from the front of the list whose replies are sent. Their deadlines would follow each other closely,
    /// and a near deadline makes each sleep program a timer, which on a virtual machine costs as much as a request.
    #[inline]
    pub(crate) fn forget_sent(&mut self, connections: &Registry) {
        while let Some((since, conn)) = self.0.front()
            && !connections
                .get(*conn)
                .is_some_and(|it| it.output.is_delayed_since(*since))
        {
            self.0.pop_front();
        }
    }

    /// Time at which the first connection reaches the maximum delay.
    pub(crate) fn first_overdue(&self) -> Option<SteadyMillis> {
        self.0
            .front()
            .map(|(since, _)| SteadyMillis(since.0 + LONGEST))
    }
}

/// True if the connection has little output, and more replies will follow soon without any action of the client.
fn awaits_more_replies(connection: &Connection) -> bool {
    let is_soon = match connection.hold {
        Hold::None
        | Hold::UnderWay
        | Hold::Earlier
        | Hold::Restartable
        | Hold::Handover
        | Hold::Forwarding => true,
        // Such a command may take long. A delay pays only if each reply of a pipeline would otherwise need a send.
        Hold::Answer => !connection.input.is_empty(),
        _ => false,
    };
    let goes_on = connection.input.goes_on_soon();
    is_soon && (goes_on || !connection.pipeline.is_idle()) && connection.out.len() < ENOUGH_BYTES
}

fn is_over(since: Option<SteadyMillis>, now: SteadyMillis) -> bool {
    since.is_some_and(|since| now.0 - since.0 >= LONGEST)
}
