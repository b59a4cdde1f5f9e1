//! Faults that can be injected around the state machine, to show that the checks detect them.

use std::sync::Arc;

use cluster::bus::{Body, Kind, Message};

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
    /// A primary takes a change of a search index whatever its version.
    VersionIgnored,
    /// A primary never catches up on search indexes.
    FetchSkipped,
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
    /// A replica copies whichever server has its primary's address.
    AddressTrusted,
    /// A restarted primary takes its data for complete, as Redis does. Its replicas make up for that.
    PrimaryUnaware,
    /// Replicas accept any data of their primary, as those of Redis do. The primary makes up for that.
    ReplicasUnaware,
    /// Neither a restarted primary nor its replicas compare their data.
    RestartTrusted,
    /// Nodes do not learn each other's open slots.
    MovesUnknown,
    /// Cores serve the slots that an atomic move has paused.
    PausedServed,
    /// A source sends no changes once the target has caught up.
    TailDropped,
    /// A target does not wait until its replicas have the copy.
    CopyUnreplicated,
    /// A restarted node does not know its atomic move.
    JobForgotten,
    /// It does not know either in which slots moves may have left keys.
    StraysForgotten,
    /// The state machine elects and moves as without `replicas-before-reply`.
    MembersUnknown,
    /// A primary with `replicas-before-reply` does not wait for its replicas.
    ReplyEarly,
    /// A primary goes on without absent members, and does not ask the cluster for a fence.
    FenceAssumed,
}

impl Fault {
    /// Faults that the checks must detect in random runs, each with the seed at which the search begins. A rare fault
    /// has shown up there before. The others have scripted scenarios.
    pub const NOTICEABLE: [(Fault, u64); 7] = [
        (Fault::ViewLate, 81),
        (Fault::OffsetEarly, 2179),
        (Fault::PauseIgnored, 0),
        (Fault::ViewKept, 0),
        (Fault::AddressTrusted, 0),
        (Fault::RestartTrusted, 0),
        (Fault::MovesUnknown, 0),
    ];

    /// The same for the runs around atomic moves.
    pub const OF_MOVES: [(Fault, u64); 6] = [
        (Fault::PausedServed, 0),
        (Fault::TailDropped, 0),
        (Fault::StraysForgotten, 0),
        (Fault::CopyUnreplicated, 60),
        (Fault::SavedEarly, 0),
        (Fault::JobForgotten, 410),
    ];

    /// True if replicas learn nothing about the data of their primary.
    pub(super) fn hides_content(self) -> bool {
        matches!(self, Fault::ReplicasUnaware | Fault::RestartTrusted)
    }

    /// True if a starting node takes its data for complete.
    pub(super) fn trusts_stored(self) -> bool {
        matches!(self, Fault::PrimaryUnaware | Fault::RestartTrusted)
    }

    /// The message, unless it is lost on its way.
    pub(super) fn pass(self, message: Arc<[u8]>) -> Option<Arc<[u8]>> {
        if self == Fault::MovesUnknown {
            let mut decoded = Message::decode(&message).ok()?;
            if let Body::Ping(beat) | Body::Pong(beat) | Body::Meet(beat) = &mut decoded.body {
                beat.extensions.moves = None;
            }
            return Some(decoded.encode().into());
        }
        let kind = Kind::of(u16::from_be_bytes([message[12], message[13]]));
        let is_lost = self == Fault::VotesLost && kind == Some(Kind::AuthAck);
        (!is_lost).then_some(message)
    }
}
