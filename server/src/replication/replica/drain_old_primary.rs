//! Forced failover: applies the old primary's remaining stream before this replica takes over.
//!
//! With FORCE, the old primary does not wait until this replica has acknowledged everything, so its last writes may still be in
//! transit. It accepts no more writes and sends its final offset with PSYNC FAILOVER. This replica waits until the stream
//! reaches that offset, or until no more data arrives, and then until the received writes have run. Until then the old
//! primary can still abort the failover.

use super::link::Followed;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::replication::core_state::CoreReplication;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use replication::ReplicationOffset;
use replication::replica::LinkState;

/// Milliseconds without new data after which the missing bytes count as lost.
const TIMEOUT: i64 = 1000;

/// A takeover that waits for the rest of the old primary's stream.
pub(crate) struct PendingTakeover {
    up_to: ReplicationOffset,
    asked: SteadyMillis,
    /// True once the stream has reached `up_to` or has fallen silent. It is stored because the link then stops reading, which
    /// restarts the time of silence.
    has_arrived: bool,
    then: Box<dyn FnOnce(&mut ServerCore)>,
}

impl CoreReplication {
    fn has_arrived(&self, context: &CoreContext, takeover: &PendingTakeover) -> bool {
        let followed = self.followed.as_ref();
        let Some(followed) = followed.filter(|it| it.link.state() == LinkState::Connected) else {
            return true;
        };
        let applying = &followed.applying;
        let come = applying.sent_bytes() + applying.waiting_bytes();
        let silent_since = followed.link.received_at().max(takeover.asked);
        let silent = context.clock.heard_until.0 - silent_since.0;
        context.process.replication.history().offset() + come >= takeover.up_to || silent >= TIMEOUT
    }
}

/// Runs `then` on this core as soon as the stream of the current primary has run up to the offset `up_to`, or to its end.
pub(crate) fn await_stream_end(
    context: &mut CoreContext,
    up_to: ReplicationOffset,
    then: impl Fn(&mut ServerCore) + Clone + Send + 'static,
) {
    let here = context.me();
    let listen = move |core: &mut ServerCore| {
        let tell = move |core: &mut ServerCore| core.context.tell_one(here, then);
        core.replication.draining.push(PendingTakeover {
            up_to,
            asked: core.context.steady,
            has_arrived: false,
            then: Box::new(tell),
        });
    };
    context.tell_one(ShardId(0), listen);
}

/// Runs the takeovers that need not wait any longer. Called at the end of each tick.
pub(crate) fn finish_takeovers(core: &mut ServerCore) {
    if core.replication.draining.is_empty() {
        return;
    }
    for mut takeover in std::mem::take(&mut core.replication.draining) {
        takeover.has_arrived |= core.replication.has_arrived(&core.context, &takeover);
        let followed = core.replication.followed.as_deref_mut();
        match takeover.has_arrived && followed.is_none_or(Followed::finish_stream) {
            true => (takeover.then)(core),
            false => core.replication.draining.push(takeover),
        }
    }
}
