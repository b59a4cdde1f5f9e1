//! Output collected during a tick: messages to other cores, and bytes for sockets. Also the connections that this core opens.

use std::collections::VecDeque;

use engine::order::ShardId;
use engine::spares::Spares;
use engine::time::SteadyMillis;

use super::mail::Mail;
use crate::core::output::Output;
use crate::peers::links::Links;
use crate::sessions::Hold;
use crate::sessions::reply_coalescing::DelayedReplies;
use runtime::net::ConnId;

/// Maximum size of the sent buffers kept for reuse, in bytes.
const SPARE_BUFFERS: usize = 1 << 20;

/// Pending output of a core.
pub(crate) struct Outgoing {
    pub(super) mail: VecDeque<(ShardId, Mail)>,
    /// Connections with bytes in `out`, or that are to be closed.
    pub(crate) dirty: Vec<ConnId>,
    pub(super) output: Vec<Output>,
    /// Connections that delay replies, to send them together with others of the same pipeline.
    pub(super) coalescing: DelayedReplies,
    /// Connections that may continue, collected while a block of answers is handled.
    pub(super) resumable: Vec<(ConnId, Hold)>,
    /// Connections that were held and may continue.
    pub(super) ready: Vec<ConnId>,
    pub(super) spare_buffers: Spares<Vec<u8>>,
    /// Time at which a large buffer was last sent.
    pub(super) last_large: SteadyMillis,
    /// Connections to other servers.
    pub(crate) peers: Links,
    /// True while messages wait for room in the mesh. No client is served meanwhile.
    pub(crate) is_flush_blocked: bool,
}

impl Default for Outgoing {
    fn default() -> Self {
        Outgoing {
            mail: VecDeque::new(),
            dirty: Vec::new(),
            output: Vec::new(),
            coalescing: DelayedReplies::default(),
            resumable: Vec::new(),
            ready: Vec::new(),
            spare_buffers: Spares::new(SPARE_BUFFERS),
            last_large: SteadyMillis(0),
            peers: Links::default(),
            is_flush_blocked: false,
        }
    }
}
