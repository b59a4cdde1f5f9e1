//! The traffic of a cluster node with the other nodes, and its file nodes.conf.
//!
//! ```text
//!   other nodes <──> bus thread <──> Exchange <──> cores
//!                        └──> workers: nodes.conf, host names
//!   other nodes <─── workers of core 0: the data of a move, search indexes and libraries
//! ```
//!
//! [`Node`] starts the bus thread, which runs the state machine of the crate `cluster`. It talks to the cores by the queues of
//! [`exchange`], and reads the state of the replication from a [`LocalServer`]. [`transfer`] and [`definitions`] use the client
//! ports of other nodes. This crate knows no cores, clients or shards.

#![forbid(unsafe_code)]

pub mod definitions;
pub mod emulated;
pub mod exchange;
mod nodes_file;
mod peer;
pub mod settings;
mod source;
mod start;
mod thread;
pub mod transfer;

use cluster::machine::{self, Machine, Member};
use engine::time::SteadyMillis;
pub use source::read_source;
pub use start::Node;

/// The state that the bus thread reads in each turn. It is no message, as elections need current values even while core 0 is busy.
pub trait LocalServer: Send + Sync {
    /// Time of the last turn of any core.
    fn last_turn(&self) -> SteadyMillis;
    /// True if a slow command holds back so many messages for subscribers that no more should arrive.
    fn has_full_queue(&self) -> bool;
    /// The replication offset.
    fn offset(&self) -> u64;
    /// The version of the data.
    fn version(&self) -> replication::DataVersion;
    /// The server's state of service: serving, loading, comparing or yielding.
    fn service(&self) -> replication::lifecycle::Service;
    /// State of the data, if the server is a replica.
    fn sync(&self) -> machine::Sync;
    /// The server's state as a member. None without `replicas-before-reply`.
    fn member(&self) -> Option<Member>;
    /// Tells the server the name of its shard, and the number of its replicas.
    fn report_shard(&self, machine: &Machine);
    /// Gives the machine the fingerprints of the server's settings, and the server those of the other nodes.
    fn exchange_fingerprints(&self, machine: &mut Machine);
    /// Tells a member what the cluster knows about its group.
    fn advise(&self, machine: &Machine);
}
