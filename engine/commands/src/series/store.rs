//! The access of a command to its time series, which may be on several shards.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::series::settings::Tuning;
use engine::value::series::Series;

/// Runs a command on time series, wherever they are.
pub(super) type SeriesHandler =
    fn(&mut dyn Store, &Args<'_>, &mut ReplyWriter<'_>) -> Result<(), CommandError>;

/// The circumstances of such a command.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Circumstances {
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
pub(super) trait Store {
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
        change: &mut dyn FnMut(&mut Series) -> engine::series::Done,
    ) -> Result<(), CommandError>;

    /// Logs these words instead of the command. Further calls add further commands.
    fn log(&mut self, words: &[&[u8]]);
}
