//! Faults that can be injected into the ordering protocol, to show that the checks detect them.

/// Rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// None.
    None,
    /// A receiver does not wait for cores that are flushing.
    NoFlagWait,
    /// A flush reads the clock before it raises its flag.
    StampBeforeFlag,
    /// Messages run as soon as they are visible, whatever their stamps.
    StampsNotCompared,
    /// A command runs at once although an earlier one of its connection was sent to another core in the same tick.
    LocalJumpsAhead,
    /// Input that arrives while a tick takes its logical time is processed in that tick.
    ReapedLate,
    /// Commands on a single shard ignore locks.
    LocksIgnored,
    /// A transaction of several steps releases its locks before it applies its changes.
    UnlockBeforeApply,
    /// A transaction of several steps takes no locks.
    NoLocksKept,
    /// Shards are not notified when a blocked client stops waiting.
    LeavesUnheard,
    /// Cores are not notified that a blocked command needs a further key.
    LinksUnheard,
    /// A blocking command that finds no key is queued only after its locks are released.
    WaitBehindUnlock,
    /// A program that needs other shards is run again, but its first changes are not rolled back.
    NotUndone,
    /// As `NotUndone`, for programs with keys on several shards: these are not notified of the rollback.
    UndoUnheard,
    /// A locked key is evicted.
    LockedEvicted,
    /// Clients that wait until their writes are in the log are answered as soon as these are decided.
    AnsweredUntold,
    /// Requests are delivered to a borrowed shard before it has run its earlier messages.
    LenderBehind,
    /// A borrower serves clients at its new logical time while their earlier commands are not delivered yet.
    ServedBeforeDelivery,
    /// A command on a cold value is submitted again later, instead of keeping its position.
    ColdRetried,
    /// A client goes on while its program waits for a cold value outside the order.
    ScriptOvertaken,

    /// A buffer of the tier is dropped although the file lacks its bytes.
    BufferDroppedEarly,
    /// Operations under held locks run without a check for cold values.
    HeldUnchecked,
    /// The same for the commands of a transaction that needs one hop.
    GroupUnchecked,
    /// DBSIZE passes all commands that wait for the disk, also those that delete a key.
    ListingPassesAll,
    /// The log does not wait for a write to a cold value.
    LogPassesStall,
    /// A value that a blocked client needs leaves memory.
    BlockedOffloaded,
    /// Offloading counts as a write for WATCH.
    OffloadIsWrite,
    /// A fetched value returns to its key although that was written meanwhile.
    StaleValueReturns,
    /// A segment is reused as soon as no entry points to it, although a read is in flight.
    ReusedBeforeRead,
    /// The same although a snapshot has yet to scan it.
    ReusedBeforeScan,
    /// Replies are sent before the flush of their tick. This is harmless unless clients are blocked: everything a reply tells
    /// has been run, or its keys stay locked until the flush arrives. But a client must not learn that it stopped waiting
    /// before its shards do. Only one run in some thousands detects this, so not every search must.
    RepliesBeforeFlush,
}

impl Fault {
    /// Faults that the checks must detect.
    pub const NOTICEABLE: [Fault; 17] = [
        Fault::NoFlagWait,
        Fault::StampBeforeFlag,
        Fault::StampsNotCompared,
        Fault::LocalJumpsAhead,
        Fault::ReapedLate,
        Fault::LocksIgnored,
        Fault::UnlockBeforeApply,
        Fault::NoLocksKept,
        Fault::LeavesUnheard,
        Fault::LinksUnheard,
        Fault::WaitBehindUnlock,
        Fault::NotUndone,
        Fault::UndoUnheard,
        Fault::LockedEvicted,
        Fault::AnsweredUntold,
        Fault::LenderBehind,
        Fault::ServedBeforeDelivery,
    ];

    /// Faults of the tier, which they must detect, too.
    pub const OF_TIER: [Fault; 12] = [
        Fault::ColdRetried,
        Fault::ScriptOvertaken,
        Fault::BufferDroppedEarly,
        Fault::HeldUnchecked,
        Fault::GroupUnchecked,
        Fault::ListingPassesAll,
        Fault::LogPassesStall,
        Fault::BlockedOffloaded,
        Fault::OffloadIsWrite,
        Fault::StaleValueReturns,
        Fault::ReusedBeforeRead,
        Fault::ReusedBeforeScan,
    ];

    /// True if the shards of the run with this seed have a tier.
    pub(super) fn has_tier(self, seed: u64) -> bool {
        match self {
            Fault::None => seed % 2 == 1,
            _ => Fault::OF_TIER.contains(&self),
        }
    }

    /// True if cores may borrow each other in a run with this fault. Most faults are injected into messages.
    pub(super) fn allows_loans(self) -> bool {
        matches!(
            self,
            Fault::None | Fault::LenderBehind | Fault::ServedBeforeDelivery
        )
    }
}
