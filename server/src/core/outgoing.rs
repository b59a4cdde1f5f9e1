//! Output collected during a tick: messages to other cores, and bytes for sockets.

use super::mail::Mail;
use super::reply_buffers::ReplyBuffers;
use crate::core::output::Output;
use crate::sessions::Hold;
use crate::sessions::reply_coalescing::DelayedReplies;
use engine::order::ShardId;
use runtime::net::ConnId;
use std::collections::VecDeque;

/// Pending output of a core.
#[derive(Default)]
pub(crate) struct Outgoing {
    pub(super) mail: VecDeque<(ShardId, Mail)>,
    /// Connections with bytes in `out`, or that are to be closed.
    pub(crate) dirty: Vec<ConnId>,
    pub(super) output: Vec<Output>,
    /// Connections that delay replies, to send them together with others of the same pipeline.
    pub(crate) coalescing: DelayedReplies,
    /// Connections that may continue, collected while a block of answers is handled.
    pub(super) resumable: Vec<(ConnId, Hold)>,
    /// Connections that were held and may continue.
    pub(super) ready: VecDeque<ConnId>,
    pub(crate) buffers: ReplyBuffers,
    /// True while messages wait for room in the mesh. No client is served meanwhile.
    pub(crate) is_flush_blocked: bool,
    /// True while this core starts no commands, so that it comes to rest for a reassignment.
    pub(crate) is_paused: bool,
}
