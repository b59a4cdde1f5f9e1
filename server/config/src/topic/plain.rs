//! The port for clients that know neither clusters nor Sentinels.

use super::{PORT, POSITIVE};
use crate::value::Kind;

topic! {
    /// The port for clients that know neither clusters nor Sentinels.
    pub struct Plain in plain {
        /// TCP port on which a replica or a node of a cluster looks like a single server, and forwards commands; 0 disables it.
        port: u16 = 0, "plain-port", PORT, [DARTER | LOCAL];
        /// Time in milliseconds for which a forwarded command waits for a server that runs it.
        timeout: u32 = 60_000, "plain-timeout", POSITIVE, [DARTER];
        /// Lets a replica serve the reads of plain-port once it has the client's own writes.
        local_reads: bool = false, "plain-local-reads", Kind::Switch, [DARTER];
        /// Runs MGET, MSET, DEL, FLUSHALL and their like in parts, not atomically, if they need several nodes.
        split: bool = false, "plain-split", Kind::Switch, [DARTER];
        /// Keeps the order of a pipeline's writes over all nodes, not only on each node.
        ordered: bool = true, "plain-ordered", Kind::Switch, [DARTER];
        /// Closes the connection instead of replying UNCERTAIN if the reply to a forwarded write is lost.
        disconnect_uncertain: bool = false, "plain-disconnect-uncertain", Kind::Switch, [DARTER];
    }
}
