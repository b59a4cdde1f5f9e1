//! Faults that can be injected into the replication logic, to show that the checks detect them.

/// Rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// None.
    None,
    /// A primary gives replicas of its former history a partial resync at any offset.
    EndOfFormerIgnored,
    /// A replica acknowledges data that it has received but not applied.
    AcknowledgedUnapplied,
    /// A promoted replica keeps the replication ID of its primary.
    NameKept,
    /// A server that starts as a primary keeps the replication ID from its snapshot file.
    NameOfFileKept,
    /// A primary without a backlog, whose offset does not advance, keeps its replication ID.
    NameKeptUncounted,
    /// A replica requests the stream from one byte too late.
    ByteSkipped,
    /// After a lost connection a replica keeps the incomplete unit, before the bytes that it is sent again.
    RestKept,
    /// After a lost connection a replica counts the incomplete unit as received.
    RestCounted,
    /// A replica forgets which database is selected after a snapshot.
    DatabaseForgotten,
    /// A new primary does not select the database it writes to.
    SelectOmitted,
    /// A server that gets new data keeps its backlog and its replicas.
    ReplicasKept,
    /// Replicas are not informed about a new replication ID.
    NewIdUnannounced,
    /// A snapshot is taken when its offset is determined, not before.
    CutLate,
    /// Heartbeats may occur within transactions.
    HeartbeatInTransaction,
    /// A replica does not report its replication ID and offset.
    PositionUnreported,
    /// A primary always sends a snapshot.
    AlwaysFull,
    /// A primary ignores the output buffer limit of replicas.
    LimitIgnored,
    /// Dismissed replicas receive the stream until their connections are closed.
    DismissedLate,
    /// A replica that joins a snapshot late gets the stream from the time at which it joined.
    JoinedLate,
    /// A promoted replica frees its backlog at once, as if it had long been a primary without replicas.
    StreamForgotten,
    /// A replica reconnects while it loads a snapshot, and continues from its old data.
    AsksWhileLoading,
    /// A failover compares offsets before all writes are in the stream.
    HandedOverEarly,
    /// Clients can write during a failover.
    WrittenMeanwhile,
    /// A replica that has taken over confirms it only once, though the answer may be lost.
    AnswerGivenOnce,
    /// Parts of the stream that are in no file are omitted when files are sent.
    SilenceLeftOut,
}

impl Fault {
    /// Faults that the checks must detect.
    pub const NOTICEABLE: [Fault; 25] = [
        Fault::EndOfFormerIgnored,
        Fault::AcknowledgedUnapplied,
        Fault::NameKept,
        Fault::NameOfFileKept,
        Fault::NameKeptUncounted,
        Fault::ByteSkipped,
        Fault::RestKept,
        Fault::RestCounted,
        Fault::DatabaseForgotten,
        Fault::SelectOmitted,
        Fault::ReplicasKept,
        Fault::NewIdUnannounced,
        Fault::CutLate,
        Fault::HeartbeatInTransaction,
        Fault::PositionUnreported,
        Fault::AlwaysFull,
        Fault::LimitIgnored,
        Fault::DismissedLate,
        Fault::JoinedLate,
        Fault::StreamForgotten,
        Fault::AsksWhileLoading,
        Fault::HandedOverEarly,
        Fault::WrittenMeanwhile,
        Fault::AnswerGivenOnce,
        Fault::SilenceLeftOut,
    ];
}
