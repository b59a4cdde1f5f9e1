//! Commands that need keys which they don't name, as the [`Directory`] relates these to their own. Such a call is replaced by a
//! **wide command**, which names all keys; see [`crate::order::widening`]. Its words are:
//!
//! ```text
//! number of the client's command | number of keys | all keys, in ascending order | the words of the client's command
//! ```

use std::sync::Arc;

use super::args::{Args, OwnedArgs};
use super::error::CommandError;
use super::id::CommandId;
use super::spec::Command;
pub use crate::series::directory::{Directory, Registration};
use crate::shard::{DbIndex, Shard};
use crate::time::UnixMillis;

/// `plain-port` and scripts allow keys of several slots on one node, but these may part at any time. The code is not CROSSSLOT, as no client
/// can mend this by sending the command in another way.
pub const RULE_ACROSS_SLOTS: CommandError =
    CommandError::new("ERR TSDB: the keys of a compaction rule must hash to the same slot");

/// The hooks of a row for related keys.
pub struct Relation {
    /// Enters the pairs of keys that a call may relate.
    pub creates: fn(&Arc<Directory>, &Args<'_>) -> Vec<Registration>,
    /// The calls that the wide command replaces.
    pub widens: Widens,
    /// The row of the wide command. None if the command only creates relations.
    pub wide: Option<&'static Command>,
    /// True if the value of the first key shows that a call which runs now needs no other key.
    pub spares_related: Option<SparesRelated>,
}

type SparesRelated = fn(&Args<'_>, &Shard, DbIndex, UnixMillis) -> bool;

/// See [`Relation::widens`].
#[derive(Clone, Copy)]
pub enum Widens {
    /// All calls.
    Always,
    /// The calls whose keys have related ones, and for which the function returns true.
    IfRelated(fn(&Args<'_>) -> bool),
    /// The calls that create relations.
    IfCreating,
}

/// The parts of a wide command.
pub struct WideCall<'a> {
    /// The client's command.
    pub command: CommandId,
    /// The named and the related keys.
    pub keys: Args<'a>,
    /// The words of the client's command.
    pub args: Args<'a>,
}

impl<'a> WideCall<'a> {
    pub(crate) fn words(command: CommandId, mut keys: Vec<&[u8]>, args: &Args<'_>) -> OwnedArgs {
        keys.sort_unstable();
        keys.dedup();
        let number = (command.index() as u16).to_le_bytes();
        let count = keys.len().to_string();
        let all = || {
            [&number[..], count.as_bytes()]
                .into_iter()
                .chain(keys.iter().copied())
                .chain(args.iter())
        };
        let mut words = OwnedArgs::with_capacity(all().count(), all().map(<[u8]>::len).sum());
        all().for_each(|word| words.push(word));
        words
    }

    /// Invariant: these are the words of a wide command.
    pub fn of(wide: &Args<'a>) -> WideCall<'a> {
        let number = wide.at(0).try_into().expect("it begins with a command");
        let count =
            crate::command::number::integer(wide.at(1)).expect("it counts its keys") as usize;
        WideCall {
            command: CommandId::from_index(u16::from_le_bytes(number)),
            keys: wide.few(2, count),
            args: wide.skip(2 + count),
        }
    }
}
