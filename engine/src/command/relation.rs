//! Commands that need keys which they don't name, as the rules of time series tie these to their own.
//! [`crate::order::widening`] adds such keys.

use super::args::Args;
use super::error::CommandError;
use crate::effect::event::Event;
use crate::resp::reply::ReplyWriter;
use crate::series::Name;
use crate::series::settings::Tuning;
use crate::value::series::Series;

/// `plain-port` and scripts allow keys of several slots on one node, but these may part at any time. The code is not CROSSSLOT, as no client
/// can mend this by sending the command in another way.
pub const RULE_ACROSS_SLOTS: CommandError =
    CommandError::new("ERR TSDB: the keys of a compaction rule must hash to the same slot");

/// The way in which a command concerns related keys.
#[derive(Clone, Copy)]
pub enum Relation {
    /// It runs this handler on its keys and their related ones.
    Uses(SeriesHandler),
    /// The same, but it needs related keys only with the option LATEST.
    UsesForLatest(SeriesHandler),
    /// The same as `Uses`, and it relates its first key to its second.
    Creates(SeriesHandler),
    /// Its second key takes over the relations of its first.
    Renames,
    /// It stores a value at its first key, whose related keys the function finds.
    Restores(fn(&Args<'_>) -> Vec<Name>),
}

/// Runs a command on time series, wherever they are.
pub type SeriesHandler =
    fn(&mut dyn Store, &Args<'_>, &mut ReplyWriter<'_>) -> Result<(), CommandError>;

/// The circumstances of such a command.
#[derive(Clone, Copy, Debug, Default)]
pub struct Circumstances {
    /// The timestamp for `*`.
    pub now: u64,
    /// The properties of a new series.
    pub defaults: Tuning,
    /// True if writes go to an AOF or to replicas.
    pub is_logged: bool,
    /// True in a cluster, unless the command is from a primary or an AOF.
    pub minds_slots: bool,
}

/// The series of a command: those of one shard, or copies from several.
pub trait Store {
    /// See [`Circumstances`].
    fn circumstances(&mut self) -> Circumstances;

    /// True if the command may use this related key. Otherwise its rule is newer than the command's plan, or MIGRATE
    /// may have left the key on another node.
    fn has_key(&mut self, key: &[u8]) -> bool;

    /// The series of a key. Errors: WRONGTYPE.
    fn get(&mut self, key: &[u8]) -> Result<Option<&Series>, CommandError>;

    /// As [`Store::get`], and counts as a use of the key.
    fn read(&mut self, key: &[u8]) -> Result<Option<&Series>, CommandError> {
        self.get(key)
    }

    /// Changes a series, or an empty one for a missing key. If `change` fails, it must have changed nothing.
    fn change(
        &mut self,
        key: &[u8],
        event: Event,
        change: &mut dyn FnMut(&mut Series) -> crate::series::Done,
    ) -> Result<(), CommandError>;

    /// Logs these words instead of the command. Further calls add further commands.
    fn log(&mut self, words: &[&[u8]]);
}
