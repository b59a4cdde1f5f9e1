//! Faults that can be injected around the state machines, to show that the checks detect them.

use super::failure::Rule;
use super::settings::Settings;

/// Rule that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// None.
    None,
    /// The disk reports a file as saved before it is written.
    SavedEarly,
    /// A Sentinel starts from the first file that it wrote.
    OldFile,
    /// Every request for a vote gets one, also in an epoch in which another candidate has it.
    VotedTwice,
    /// Every answer of another Sentinel contains a vote for the receiver.
    VotesInvented,
    /// Hellos contain the previous config epoch.
    EpochKept,
    /// Every answer of another Sentinel says that the primary is down.
    DownInvented,
    /// Servers report a normal priority instead of 0.
    PriorityMisreported,
    /// Servers report random offsets.
    OffsetMisreported,
    /// Replies to PING are lost.
    RepliesLost,
    /// A server hands over before the replica has all writes.
    SwitchedEarly,
    /// Sentinels don't receive hellos.
    HellosLost,
    /// Servers don't receive SLAVEOF, except NO ONE.
    RepairLost,
    /// Subscribers receive changes of the primary twice.
    PublishedTwice,
    /// A crash while a file is written leaves a part of it.
    FileCut,
    /// Servers reply to WAIT before enough replicas have the write.
    AcknowledgedEarly,
}

impl Fault {
    /// Faults that the checks must detect.
    pub const NOTICEABLE: [Fault; 15] = [
        Fault::SavedEarly,
        Fault::OldFile,
        Fault::VotedTwice,
        Fault::VotesInvented,
        Fault::EpochKept,
        Fault::DownInvented,
        Fault::PriorityMisreported,
        Fault::OffsetMisreported,
        Fault::RepliesLost,
        Fault::SwitchedEarly,
        Fault::HellosLost,
        Fault::RepairLost,
        Fault::PublishedTwice,
        Fault::FileCut,
        Fault::AcknowledgedEarly,
    ];

    /// False if runs with these settings don't check the rule of this fault, so that a search can skip them.
    pub(super) fn can_show(self, settings: &Settings) -> bool {
        match self.rule() {
            Some(Rule::PlannedSwitch) => settings.is_peaceful && settings.is_ours_only(),
            _ => true,
        }
    }

    /// The rule that the fault violates. Violations of other rules don't count.
    pub fn rule(self) -> Option<Rule> {
        match self {
            Fault::None => None,
            Fault::SavedEarly | Fault::OldFile | Fault::VotedTwice => Some(Rule::Votes),
            Fault::VotesInvented | Fault::EpochKept => Some(Rule::Leaders),
            Fault::DownInvented | Fault::PriorityMisreported | Fault::OffsetMisreported => {
                Some(Rule::Promotion)
            }
            Fault::RepliesLost => Some(Rule::Needless),
            Fault::SwitchedEarly => Some(Rule::PlannedSwitch),
            Fault::HellosLost | Fault::RepairLost | Fault::PublishedTwice => Some(Rule::Rest),
            Fault::FileCut => Some(Rule::File),
            Fault::AcknowledgedEarly => Some(Rule::Acknowledged),
        }
    }
}
