//! Faults that can be injected, to show that each check works.

use super::Violation;

/// Rule that is broken. The numbers are those of the invariants in [`cluster::forwarding`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// None.
    None,
    /// The writes of a broken link are sent again, as reads are (1).
    WritesAsReads,
    /// An owner refuses a write that has run, as if a script's error were a refusal (1).
    RefusalAfterWrite,
    /// An owner runs the commands behind a refused one (2).
    NoFence,
    /// An owner goes on with a link that its sender has abandoned (2).
    AbandonedLinkKept,
    /// Writes go to several servers at once, in spite of `plain-ordered` (2).
    NoOrder,
    /// A reply of the machine does not reach its client (3).
    ReplyDropped,
    /// A reply of the machine reaches its client twice (3).
    ReplyRepeated,
    /// An owner omits a reply, so that the next one takes its place (3).
    ReplyOmitted,
    /// The machine does not learn that a client has closed (5).
    ClientKept,
    /// A replica serves reads before it has the client's writes.
    EarlyLocalReads,
    /// A replica serves reads of a slot whose keys are leaving its primary.
    LeavingSlotsRead,
    /// A watch stays valid when its slot begins to move.
    WatchKept,
}

impl Fault {
    /// Faults that the checks must detect, each with its consequence.
    pub const NOTICEABLE: [(Fault, Violation); 12] = [
        (Fault::WritesAsReads, Violation::RepeatedWrite),
        (Fault::RefusalAfterWrite, Violation::RepeatedWrite),
        (Fault::NoFence, Violation::Overtaking),
        (Fault::AbandonedLinkKept, Violation::LateWrite),
        (Fault::NoOrder, Violation::Overtaking),
        (Fault::ReplyDropped, Violation::LostReply),
        (Fault::ReplyRepeated, Violation::SecondReply),
        (Fault::ReplyOmitted, Violation::WrongReply),
        (Fault::ClientKept, Violation::Leak),
        (Fault::EarlyLocalReads, Violation::StaleRead),
        (Fault::LeavingSlotsRead, Violation::StaleRead),
        (Fault::WatchKept, Violation::WrongWatch),
    ];
}
