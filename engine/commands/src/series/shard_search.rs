//! A shard's part in a [selection](super::selection): it finds series by their labels, and hands out clones.

use std::sync::Arc;

use super::Store;
use super::related::OnShard;
use engine::command::error::CommandResult;
use engine::command::task::{Budget, Occasion, Subtask};
use engine::key::partition::Partition;
use engine::key::placement::ShardId;
use engine::keyspace::key::Key;
use engine::series::options::{Request, Wanted};
use engine::series::settings::Settings;
use engine::series::{Name, Sample};
use engine::shard::context::ShardContext;
use engine::value::Type;
use engine::value::collection::Variant;
use engine::value::series::Series;

/// The share of a step that the index gets. Cloning and reading its matches takes the rest.
const INDEX_SHARE: usize = 2;

/// The place from which a partition's index has not been searched.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unsearched {
    pub partition: Partition,
    pub from: u64,
}

/// A series that a query has found.
#[derive(Debug)]
pub(super) enum Match {
    /// The query needs no more than its key and labels, and perhaps its newest sample.
    Listed {
        settings: Arc<Settings>,
        newest: Option<Sample>,
    },
    /// LATEST needs the open bucket of its source. That is read first: if it closes meanwhile, the series itself has it.
    AwaitsSource {
        key: Name,
        source: Name,
    },
    /// Its value may be on a disk, or on another shard than its source.
    AwaitsValue {
        key: Name,
        latest: Option<Sample>,
    },
    /// The command names this key.
    Named(Name),
    Cloned(Series),
}

impl Match {
    /// The key that has to be read next.
    pub(super) fn awaited(&self) -> Option<&[u8]> {
        match self {
            Match::AwaitsSource { source: key, .. }
            | Match::AwaitsValue { key, .. }
            | Match::Named(key) => Some(key),
            Match::Listed { .. } | Match::Cloned(_) => None,
        }
    }
}

/// Either partitions to search, or matches to read.
#[derive(Debug)]
pub(super) struct ShardSearch {
    pub(super) shard: ShardId,
    pub(super) request: Arc<Request>,
    pub(super) unsearched: Vec<Unsearched>,
    pub(super) matches: Vec<Match>,
    pub(super) outcome: CommandResult,
}

impl Subtask for ShardSearch {
    fn shard(&self) -> ShardId {
        self.shard
    }

    fn keys(&self) -> Vec<&[u8]> {
        self.matches.iter().filter_map(Match::awaited).collect()
    }

    fn run(&mut self, context: &mut ShardContext<'_>, _: Occasion, budget: &mut Budget) {
        for found in std::mem::take(&mut self.matches) {
            match self.read(context, found) {
                Ok(next) => self.matches.extend(next),
                Err(error) => self.outcome = Err(error),
            }
        }
        let mut work = budget.left() / INDEX_SHARE + 1;
        let mut found = Vec::new();
        while work > 0
            && let Some(Unsearched { partition, from }) = self.unsearched.pop()
        {
            if let Some(index) = context.database().series_index(partition)
                && let Some(from) = index.search(&self.request.filter, from, &mut work, &mut found)
            {
                self.unsearched.push(Unsearched { partition, from });
            }
        }
        self.matches.extend(
            found
                .into_iter()
                .filter_map(|settings| examine(context, &self.request, settings)),
        );
        budget.spend(budget.left().saturating_sub(work * INDEX_SHARE));
    }
}

impl ShardSearch {
    /// Returns None if the series no longer matches.
    fn read(&self, context: &mut ShardContext<'_>, found: Match) -> CommandResult<Option<Match>> {
        // Outside a transaction the task has waited for the value already.
        let cold = match found.awaited() {
            Some(key) => copy_if_cold(context, key)?,
            None => None,
        };
        Ok(match found {
            Match::Named(key) => {
                context.remember_read(&key);
                let series = match cold {
                    Some(series) => series,
                    None => OnShard::alone(context)
                        .read(&key)?
                        .ok_or(super::MISSING)?
                        .clone(),
                };
                Some(Match::Cloned(series))
            }
            Match::AwaitsSource { key, source } => {
                let mut store = OnShard::alone(context);
                let latest = cold
                    .as_ref()
                    .or_else(|| store.get(&source).unwrap_or_default())
                    .and_then(|source| source.latest_for(&key));
                Some(Match::AwaitsValue { key, latest })
            }
            Match::AwaitsValue { key, latest } => {
                let mut store = OnShard::alone(context);
                let series = cold
                    .as_ref()
                    .or_else(|| store.read(&key).unwrap_or_default())
                    .filter(|series| self.request.filter.admits(&series.settings().labels));
                series.map(|series| Match::Cloned(series.with_latest(latest)))
            }
            Match::Listed { .. } | Match::Cloned(_) => Some(found),
        })
    }
}

/// Reads a copy of a series whose whole value is cold, while the shard waits. The key stays cold, or one query would fill memory.
/// After None, the key can be read as usual.
fn copy_if_cold(context: &mut ShardContext<'_>, key: &[u8]) -> CommandResult<Option<Series>> {
    if context.database().cold_len() == 0 {
        return Ok(None);
    }
    let db = context.db();
    let entry = context.database().get(Key::new(key, context.seed()));
    let is_cold_series = entry.is_some_and(|entry| {
        entry.is_cold()
            && entry.value_type() == Type::Series
            && entry.expiry().is_none_or(|at| at > context.due_by())
    });
    if !is_cold_series {
        let now = context.now();
        return context.shard().fetch_blocking(db, key, now).map(|()| None);
    }
    context.touch_quietly(key);
    let copy = context
        .shard()
        .inspect(db, key, |_, value| Series::of(value).cloned())?;
    Ok(copy.flatten())
}

/// Takes what is at hand of a series from the index. None if its key has expired, or belongs to another node.
fn examine(
    context: &mut ShardContext<'_>,
    request: &Request,
    settings: Arc<Settings>,
) -> Option<Match> {
    let key = Key::new(&settings.key, context.seed());
    let slots = context.shard().host.slots.as_ref();
    if slots.is_some_and(|slots| !slots.with_keys.contains(key.slot().index() as u32)) {
        return None;
    }
    let entry = context.database().get(key)?;
    if entry.value_type() != Type::Series || entry.expiry().is_some_and(|at| at <= context.due_by())
    {
        return None;
    }
    Some(
        match (
            &request.wanted,
            settings.source(),
            entry.hot_value().and_then(Series::of),
        ) {
            (Wanted::Key, ..) => Match::Listed {
                settings,
                newest: None,
            },
            (_, Some(source), _) if request.is_latest => Match::AwaitsSource {
                key: settings.key.clone(),
                source: source.into(),
            },
            (Wanted::Newest, _, Some(series)) => {
                let newest = series.newest();
                context.touch_quietly(&settings.key);
                Match::Listed { settings, newest }
            }
            (_, _, Some(series)) if !series.may_have_pieces() => {
                let clone = series.clone();
                context.touch_quietly(&settings.key);
                Match::Cloned(clone)
            }
            _ => Match::AwaitsValue {
                key: settings.key.clone(),
                latest: None,
            },
        },
    )
}
