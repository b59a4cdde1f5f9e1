//! The steps of a command on several keys.

use super::args::Args;
use super::error::CommandError;
use super::payload::Payload;
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;

/// Steps of a command that reads all its keys before it writes any. It locks the keys, gathers their values on their shards,
/// decides on one core, and applies the result under the same locks. If all keys are on one shard, the steps run in a row.
pub struct Steps {
    /// Called on the shard of each key, in the order of the keys. Returns the data that the decision needs. It may take the
    /// value out of the keyspace, which the lock hides from others; the decision must then return or move it.
    /// Long work on the first key can return a [`Payload::Task`], which the decision gets when the task is done.
    pub gather: fn(&mut ShardContext<'_>, &Args<'_>, key: usize) -> Payload,
    /// Called once with the gathered data of all keys. Writes the reply, and replaces each payload by the change for its key
    /// ([`Payload::Nothing`] for none), even if it returns an error.
    pub decide:
        fn(&Args<'_>, payloads: &mut [Payload], &mut ReplyWriter<'_>) -> Result<(), CommandError>,
    /// Called on the shard of each key to make the change that was decided.
    pub apply: fn(&mut ShardContext<'_>, &Args<'_>, key: usize, Payload),
}
