//! Payloads that a hop of a transaction moves between shards. Values are moved, not copied: the allocation changes its
//! owner.

use std::sync::Arc;

use super::args::OwnedArgs;
use super::error::CommandError;
use super::look::Found;
use crate::hyperloglog::Registers;
use crate::order::{Registration, ShardTurn};
use crate::shard::context::Ttl;
use crate::shard::parcel::{Loan, Parcel};
use crate::shard::shard_task::ShardTask;
use crate::time::UnixMillis;
use crate::value::set::PackedMembers;
#[cfg(doc)]
use crate::value::set::Set;
use crate::value::sorted_set::Draft;
use crate::value::stream::delivery::Delivery;
use crate::value::stream::id::StreamId;
use crate::value::string::shared::SharedBytes;

/// The payload of an operation: the result of reading a key, or a decision about the key.
#[derive(Debug, Default)]
pub enum Payload {
    /// Read: the key does not exist. Decision: leave the key alone.
    #[default]
    Nothing,
    /// Read: the key exists, and its value is not needed. Decision: delete the key.
    Present,
    /// A copy of a string's bytes.
    Bytes(Vec<u8>),
    /// The bytes of a large string, without a copy. A write to the key copies them while this exists.
    Shared(SharedBytes),
    /// A copy of a string's bytes, with the memory limit for the command that reads it.
    Measured {
        /// The bytes.
        bytes: Vec<u8>,
        /// `proto-max-bulk-len`.
        most: u64,
    },
    /// Read: the value, moved out or copied. Decision: store this value.
    Value(Parcel),
    /// Decision: put back the value that was moved out; the key counts as unchanged.
    Return(Parcel),
    /// Read: a value for reading only. Decision: return it to its key.
    Lent(Loan),
    /// A count, of whatever the command counts.
    Count(u64),
    /// Read: the key may be set. Decision: set it, with this expiry.
    Expiry(Ttl),
    /// Words: the elements of a collection, or the elements of a list to create.
    Words(OwnedArgs),
    /// Results of lookups, see [`Following`].
    ///
    /// [`Following`]: crate::command::spec::Following
    Found(Found),
    /// Read: the registers of a HyperLogLog. Decision: merge them into the key.
    Registers {
        /// The registers.
        registers: Registers,
        /// True if one of the sources used the dense form; the result then uses it, too.
        is_dense: bool,
    },
    /// Members of a set to store, and whether they come from intsets; see [`Set::of_result`].
    Members(PackedMembers, bool),
    /// Members with scores. Decision: store them as a sorted set, or remove them from the key.
    Scored(Draft),
    /// Read: the stream has no entry after this id.
    After(StreamId),
    /// Read: entries of a stream for a member of a consumer group. Decision: record them as delivered.
    Delivery(Box<Delivery>),
    /// A shard has granted the locks of a transaction.
    Grant {
        /// The shard's time.
        now: UnixMillis,
        /// True if clients cache keys of the shard.
        is_tracked: bool,
    },
    /// For a part of a split command: the rank of each of its keys among all keys, by which keyspace notifications are ordered.
    Ranks(Vec<u32>),
    /// A query that has just been parsed.
    Query(Box<search::Query>),
    /// A task of a query, before or after one of its steps.
    Task(Box<search::Task>),
    /// Read: a copy of a time series, if the key has one. Decision: store it.
    Series(Box<crate::commands::series::related::Copied>),
    /// A query over time series that has just been parsed.
    Selection(Box<crate::commands::series::selection::Selection>),
    /// A task of such a query, before or after it has run.
    SeriesTask(Box<crate::commands::series::task::Task>),
    /// A read between two steps.
    Pausing(Box<crate::command::pausing::Pausing>),
    /// A task of the server, see [`crate::order::block::OpKind::ShardTask`].
    ShardTask(ShardTask),
    /// The link of a blocked command, see [`crate::order::block::OpKind::Unlink`].
    Link(Arc<Registration>),
    /// A shard's turn to serve blocked clients, before or after it is taken.
    Turn(Box<ShardTurn>),
    /// The key's value is cold, and stays so. No step of a command sees this.
    Unavailable(crate::shard::tiering::Unavailable),
    /// The key holds a type that the command can't use.
    WrongType,
    /// The command fails with this error, which only the shard could detect.
    Refused(CommandError),
}

impl Payload {
    /// The bytes of a string that was read.
    pub fn bytes(&self) -> Option<&[u8]> {
        match self {
            Payload::Bytes(bytes) => Some(bytes),
            Payload::Shared(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// Takes the payload and leaves [`Payload::Nothing`].
    pub fn take(&mut self) -> Payload {
        std::mem::take(self)
    }
}
