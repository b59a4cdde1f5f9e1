//! nodes.conf: the state of the cluster that a node keeps across restarts, in Redis's format.
//!
//! ```text
//!   <id> <address>:<port>@<bus port>,<host name>,tls-port=<n>,nodename=<..>,shard-id=<id> <flags> <primary or -> .. <slots>
//!   ..
//!   vars currentEpoch <n> [darterStrays <ranges>] [darterMove <name>:<source>:<target>:<ranges>]
//!        [darterPredecessor <id>] [darterMembers <records>] lastVoteEpoch <n>
//! ```
//!
//! The caller reads and writes the files. It must never overwrite a damaged one.

mod generation;
mod text;

pub use generation::{Found, choose};
pub use text::{FileFault, NodesFile};

#[cfg(test)]
mod tests;
