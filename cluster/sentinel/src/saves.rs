//! Requests to save the state, and what waits for them.
//!
//! Votes, epochs and addresses must be on disk before another process sees them, otherwise a restart could contradict them.
//! [`Saves::need`] returns the number of the next save; its requester continues when [`Saves::outcome`] has changed.
//!
//! Invariants:
//! - One save is in progress at a time, so a slow disk never has a queue. The next one contains all changes since.
//! - A save is sent at the end of an event, so it contains everything that the event changed.

use data::resp::value::Value;
use data::time::SteadyMillis;

use super::event::{ClientId, SaveId};

/// Pause after a failed save, in milliseconds.
const RETRY: i64 = 1000;

/// Result of a save.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It has not ended.
    Pending,
    /// The state is on disk.
    Saved,
    /// The state could not be saved.
    Failed,
}

/// A reply that a client gets after a save.
#[derive(Debug)]
pub(super) struct HeldReply {
    save: SaveId,
    pub(super) client: ClientId,
}

/// Pending saves of the state.
#[derive(Debug, Default)]
pub(super) struct Saves {
    /// Number of the last save that was requested.
    last: u64,
    in_progress: Option<SaveId>,
    /// Time at which the next save is due.
    due: Option<SteadyMillis>,
    saved: u64,
    failed: u64,
    held: Vec<HeldReply>,
}

impl Saves {
    /// Requests a save at the end of this event, or after the one in progress.
    pub(super) fn need(&mut self) -> SaveId {
        self.due = Some(SteadyMillis(i64::MIN));
        SaveId(self.last + 1)
    }

    /// Requests a save, and a reply after it: OK or an error.
    pub(super) fn reply_when_saved(&mut self, client: ClientId) {
        let save = self.need();
        self.held.push(HeldReply { save, client });
    }

    /// Number of the save that must start now.
    pub(super) fn start(&mut self, now: SteadyMillis) -> Option<SaveId> {
        if self.in_progress.is_some() || self.due.is_none_or(|due| due > now) {
            return None;
        }
        self.due = None;
        self.last += 1;
        self.in_progress = Some(SaveId(self.last));
        self.in_progress
    }

    /// Records the end of a save. False if it is not the one in progress.
    pub(super) fn end(&mut self, save: SaveId, is_saved: bool, now: SteadyMillis) -> bool {
        if self.in_progress != Some(save) {
            return false;
        }
        self.in_progress = None;
        if is_saved {
            self.saved = save.0;
        } else {
            self.failed = save.0;
            // A change that waits for this save must not start the next one at once: the disk may be full.
            self.due = Some(SteadyMillis(now.0 + RETRY));
        }
        true
    }

    /// Result of a save.
    pub(super) fn outcome(&self, save: SaveId) -> Outcome {
        if self.saved >= save.0 {
            Outcome::Saved
        } else if self.failed >= save.0 {
            Outcome::Failed
        } else {
            Outcome::Pending
        }
    }

    /// True if the last save failed.
    pub(super) fn is_failing(&self) -> bool {
        self.failed > self.saved
    }

    /// Replies whose save has ended.
    pub(super) fn due_replies(&mut self) -> Vec<(ClientId, Value)> {
        let ended = |held: &mut HeldReply| held.save.0 <= self.saved.max(self.failed);
        let ended: Vec<HeldReply> = self.held.extract_if(.., ended).collect();
        let reply = |held: HeldReply| {
            let reply = match self.outcome(held.save) {
                Outcome::Saved => Value::status("OK"),
                _ => Value::error("ERR Failed to save config file. Check server logs."),
            };
            (held.client, reply)
        };
        ended.into_iter().map(reply).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: SteadyMillis = SteadyMillis(100_000);

    #[test]
    fn changes_during_a_save_share_the_next_one() {
        let mut saves = Saves::default();
        assert_eq!(saves.start(NOW), None);
        let first = saves.need();
        assert_eq!(saves.start(NOW), Some(first));
        let second = saves.need();
        assert_eq!(saves.need(), second);
        assert_eq!(saves.start(NOW), None);
        assert!(saves.end(first, true, NOW));
        assert_eq!(saves.outcome(first), Outcome::Saved);
        assert_eq!(saves.outcome(second), Outcome::Pending);
        assert_eq!(saves.start(NOW), Some(second));
    }

    #[test]
    fn a_failed_save_is_repeated_after_a_pause() {
        let mut saves = Saves::default();
        saves.reply_when_saved(ClientId(7));
        let first = saves.start(NOW).expect("a save is due");
        assert!(saves.due_replies().is_empty());
        assert!(saves.end(first, false, NOW));
        assert!(saves.is_failing());
        let replies = saves.due_replies();
        assert!(matches!(&replies[..], [(ClientId(7), Value::Error(_))]));
        assert_eq!(saves.start(NOW), None);
        let second = saves.start(SteadyMillis(NOW.0 + RETRY));
        assert_eq!(second, Some(SaveId(2)));
        assert!(saves.end(SaveId(2), true, NOW));
        assert!(!saves.is_failing());
        assert_eq!(saves.outcome(first), Outcome::Saved);
    }
}
