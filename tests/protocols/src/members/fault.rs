//! Faults that can be injected, to show that each rule is necessary.

/// Rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// None.
    None,
    /// A restarted server is still the same member (rule 1).
    SameAfterRestart,
    /// A server that loses its data to a full copy is still the same member (rule 1).
    SameAfterCopy,
    /// Copies of all replicas count, also of those that are not in the list (rule 2).
    UnlistedCounted,
    /// A list is replaced as soon as it was sent (rule 3).
    ListsNotAwaited,
    /// Replicas promise nothing (rule 4).
    NoPromises,
    /// A new primary needs no votes (rule 5).
    NoVotes,
    /// A new primary is elected with one vote too few (rule 5).
    VoteMissing,
    /// Members with newer data vote (rule 5).
    NewerVoters,
    /// Replicas accept any full copy (rule 6).
    AnyCopy,
    /// Files store no origin (rule 7).
    OriginForgotten,
    /// A server is still the same member after a power cut (rule 7).
    SameAfterPowerCut,
    /// A primary replies before its files have the write (rule 7).
    ReplyBeforeFile,
}

impl Fault {
    /// Faults that the checks must detect.
    pub const NOTICEABLE: [Fault; 12] = [
        Fault::SameAfterRestart,
        Fault::SameAfterCopy,
        Fault::UnlistedCounted,
        Fault::ListsNotAwaited,
        Fault::NoPromises,
        Fault::NoVotes,
        Fault::VoteMissing,
        Fault::NewerVoters,
        Fault::AnyCopy,
        Fault::OriginForgotten,
        Fault::SameAfterPowerCut,
        Fault::ReplyBeforeFile,
    ];
}
