//! Orders to the writer thread of the append-only file.

use super::load::LogEnd;
use crate::replication::members::notes::PendingNote;
use persistence::log::Batch;
use replication::excerpt::Excerpt;
use replication::version::label::Label;
use std::path::PathBuf;
use std::sync::mpsc::Sender;

/// Order to the writer thread.
#[derive(Debug)]
#[allow(
    clippy::large_enum_variant,
    reason = "nearly all orders are of the large variant"
)]
pub enum Order {
    /// Append commands. The excerpt names the parts of the replication stream that they are, if there is a stream.
    /// The note of a member and the label follow them in the same write.
    Append(Batch, Option<Excerpt>, Option<PendingNote>, Label),
    /// Append the note of a member.
    Note(PendingNote),
    /// Append a label.
    Label(Label),
    /// Open the last listed increment, or create and list a first one. If that fails, the process exits.
    Open {
        /// State in which the load has found that increment.
        end: Box<LogEnd>,
        /// Notified when the increment is open.
        done: Sender<()>,
    },
    /// Begin a new increment where the log has this mark.
    At {
        /// Number of the mark.
        mark: u64,
        /// Relation of the increment to the listed files.
        increment: Increment,
    },
    /// End a rewrite. As soon as its increment has begun, its base replaces all files before that increment.
    EndRewrite {
        /// Mark at which the increment begins, if there is one.
        mark: Option<u64>,
        /// Written base. None if the rewrite failed; then the increment stays listed after the earlier ones.
        base: Option<WholeBase>,
        /// Receives true if the base is listed, as soon as the increment is.
        done: Sender<bool>,
    },
    /// Replace the listed files of a closed folder by a snapshot and a new increment.
    Rebase {
        /// Temporary path of the snapshot in the folder.
        temp: PathBuf,
        /// Receives the result.
        done: Sender<std::io::Result<()>>,
    },
    /// Delete the increment that was to continue a first base, as that base was not completed.
    Abandon,
    /// Close the file and append no more.
    Close,
    /// Apply changed parameters.
    Adapt,
    /// Continue the numbering of files after those that are listed now.
    CountAnew,
    /// Check again which work is due: a core waits for writes that are not synced, or a sync on another thread has ended.
    Look,
    /// Write and sync the result of all earlier orders.
    Sync {
        /// Notified when everything is durable.
        done: Sender<()>,
    },
    /// Write and sync the result of all earlier orders, then end the thread.
    Finish {
        /// Notified when everything is durable.
        done: Sender<()>,
    },
}

/// Base that is completely written and synced.
#[derive(Debug)]
pub struct WholeBase {
    /// Temporary path until the base is listed.
    pub temp: PathBuf,
    /// True for a snapshot, false for a file of commands.
    pub is_snapshot: bool,
}

/// Relation of a new increment to the listed files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Increment {
    /// Listed at once, after the existing increments.
    Listed,
    /// Listed only when its base is complete.
    Apart,
}
