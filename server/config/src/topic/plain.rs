//! The port for clients that know neither clusters nor Sentinels.

use super::{PORT, POSITIVE};
use crate::value::Kind;

topic! {
    /// The port for clients that know neither clusters nor Sentinels.
    pub struct Plain in plain {
        /// TCP port on which a replica or a node of a cluster looks like a single server, and forwards commands; 0 disables it.
        /// Specific to Darter.
        port: u16 = 0, "plain-port", PORT, [OWN];
        /// Time in milliseconds for which a forwarded command waits for a server that runs it. Specific to Darter.
        timeout: u32 = 60_000, "plain-timeout", POSITIVE, [OWN];
        /// Lets a replica serve the reads of plain-port once it has the client's own writes. Specific to Darter.
        local_reads: bool = false, "plain-local-reads", Kind::Switch, [OWN];
        /// Runs MGET, MSET, DEL, FLUSHALL and their like in parts, not atomically, if they need several nodes. Specific to Darter.
        split: bool = false, "plain-split", Kind::Switch, [OWN];
        /// Keeps the order of a pipeline's writes over all nodes, not only on each node. Specific to Darter.
        ordered: bool = true, "plain-ordered", Kind::Switch, [OWN];
        /// Closes the connection instead of replying UNCERTAIN if the reply to a forwarded write is lost. Specific to Darter.
        disconnect_uncertain: bool = false, "plain-disconnect-uncertain", Kind::Switch, [OWN];
    }
}
