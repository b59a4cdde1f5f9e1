//! Faults that can be injected around the state machine, to show that the checks detect them.

use std::sync::Arc;

use cluster::bus::Kind;

/// Rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// None.
    None,
    /// The server reports files as durable before they are.
    SavedEarly,
    /// A restarted node does not know its last vote.
    VoteForgotten,
    /// Cores serve their slots for longer than they may.
    LeaseIgnored,
    /// Cores get a new view of the cluster late.
    ViewLate,
    /// A primary reports the end of its stream before all writes are in it.
    OffsetEarly,
    /// A primary does not pause its writes for a manual failover.
    PauseIgnored,
    /// A replica takes the data of its former group for that of the new one.
    DataMixedUp,
    /// Primaries lose all votes of others.
    VotesLost,
    /// A node that lost its slots keeps serving them.
    ViewKept,
}

impl Fault {
    /// Faults that the checks must detect in random runs. The others have scripted scenarios.
    pub const NOTICEABLE: [Fault; 6] = [
        Fault::SavedEarly,
        Fault::ViewLate,
        Fault::OffsetEarly,
        Fault::PauseIgnored,
        Fault::DataMixedUp,
        Fault::ViewKept,
    ];

    /// The message, unless it is lost on its way.
    pub(super) fn pass(self, message: Arc<[u8]>) -> Option<Arc<[u8]>> {
        let kind = Kind::of(u16::from_be_bytes([message[12], message[13]]));
        let is_lost = self == Fault::VotesLost && kind == Some(Kind::AuthAck);
        (!is_lost).then_some(message)
    }
}
