//! A shard's part in a [selection](super::selection): it finds series by their labels, and hands out clones.

use std::sync::Arc;
use std::task::Poll;

use super::Store;
use super::read_view::{Original, ReadView};
use super::related::OnShard;
use engine::command::error::CommandResult;
use engine::command::task::{Budget, Occasion, Subtask};
use engine::key::partition::Partition;
use engine::key::placement::ShardId;
use engine::keyspace::key::Key;
use engine::series::index::Search;
use engine::series::options::Wanted;
use engine::series::settings::Settings;
use engine::series::{Name, Sample};
use engine::shard::Shard;
use engine::shard::context::ShardContext;
use engine::value::Type;
use engine::value::collection::Variant;
use engine::value::series::Series;

/// The share of a step that the index gets. Cloning and reading its matches takes the rest.
const INDEX_SHARE: usize = 2;

/// A partition whose index may have further matches.
#[derive(Debug)]
pub(super) struct Unsearched {
    pub partition: Partition,
    /// None before its first step.
    pub search: Option<Box<Search>>,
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
    pub(super) view: Arc<ReadView>,
    pub(super) unsearched: Vec<Unsearched>,
    pub(super) matches: Vec<Match>,
    pub(super) outcome: CommandResult,
    /// True if the original of a match is still being read.
    pub(super) waits_for_disk: bool,
}

impl Subtask for ShardSearch {
    fn shard(&self) -> ShardId {
        self.shard
    }

    fn keys(&self) -> Vec<&[u8]> {
        self.matches.iter().filter_map(Match::awaited).collect()
    }

    fn run(&mut self, context: &mut ShardContext<'_>, occasion: Occasion, budget: &mut Budget) {
        for found in std::mem::take(&mut self.matches) {
            if budget.is_spent() {
                self.matches.push(found);
                continue;
            }
            match self.read(context, found, budget) {
                Ok(next) => self.matches.extend(next),
                Err(error) => self.outcome = Err(error),
            }
        }
        let Some(is_first) = self
            .unsearched
            .first()
            .map(|unsearched| unsearched.search.is_none())
        else {
            return;
        };
        self.search(context, budget);
        let has_more = !self.unsearched.is_empty()
            || self.view.request.is_latest
            || self.matches.iter().any(|found| found.awaited().is_some());
        if is_first && has_more && occasion != Occasion::Locked {
            context
                .shard()
                .indexes
                .add_observer(Arc::<ReadView>::downgrade(&self.view));
        }
    }
}

impl ShardSearch {
    fn search(&mut self, context: &mut ShardContext<'_>, budget: &mut Budget) {
        let view = &*self.view;
        let mut work = budget.left() / INDEX_SHARE + 1;
        let mut found = Vec::new();
        let database = context.database();
        let filter = &view.request.filter;
        self.unsearched
            .retain_mut(|Unsearched { partition, search }| {
                let has_paused = search.is_some();
                if work == 0 && has_paused {
                    return true;
                }
                let mut rest = 0..0;
                if let Some(index) = database.series_index(*partition) {
                    if !has_paused {
                        *search = index.begin_search(filter);
                    }
                    if let Some(search) = search {
                        index.search(filter, search, &mut work, &mut found);
                        rest = search.ids.clone();
                    }
                }
                let has_rest = !rest.is_empty();
                if has_rest || has_paused {
                    view.state().unsearched.insert(*partition, rest);
                }
                has_rest
            });
        if !found.is_empty() {
            let state = view.state();
            found.retain(|settings| !state.examined.contains(&settings.key));
        }
        for settings in found {
            let found = examine(context.shard(), view, settings);
            match (&found, &view.request.wanted) {
                (Some(Match::Listed { settings, .. }), Wanted::Newest) => {
                    context.touch_quietly(&settings.key)
                }
                (Some(Match::Cloned(series)), _) => context.touch_quietly(&series.settings().key),
                (Some(Match::AwaitsSource { key, .. } | Match::AwaitsValue { key, .. }), _) => {
                    _ = view.state().unread.insert(key.clone())
                }
                _ => {}
            }
            self.matches.extend(found);
        }
        budget.spend(budget.left().saturating_sub(work * INDEX_SHARE));
    }

    /// The value of a key in the view, if the key has changed since.
    fn original(&self, key: &[u8]) -> Poll<CommandResult<Option<Series>>> {
        let state = &mut *self.view.state();
        let Some(original) = state.originals.get_mut(key) else {
            return Poll::Ready(Ok(None));
        };
        if let Original::Cold(fetch) = original
            && let Some(value) = fetch.take()
        {
            *original = Original::Hot(Series::of(value?.as_ref()).ok_or(super::MISSING)?.clone());
        }
        match original {
            Original::Hot(series) => Poll::Ready(Ok(Some(series.clone()))),
            Original::Cold(_) => Poll::Pending,
        }
    }

    /// Returns None if the series no longer matches.
    fn read(
        &mut self,
        context: &mut ShardContext<'_>,
        found: Match,
        budget: &mut Budget,
    ) -> CommandResult<Option<Match>> {
        let Some(key) = found.awaited() else {
            return Ok(Some(found));
        };
        // If the key has just expired, this gives the view its original.
        context.exists(key);
        let copy = match self.original(key)? {
            Poll::Pending => {
                self.waits_for_disk = true;
                return Ok(Some(found));
            }
            // Outside a transaction the task has waited for a cold value already.
            Poll::Ready(None) => copy_if_cold(context, key)?,
            Poll::Ready(original) => original,
        };
        Ok(match found {
            Match::Named(key) => {
                context.remember_read(&key);
                let series = match copy {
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
                let latest = copy
                    .as_ref()
                    .or_else(|| store.get(&source).unwrap_or_default())
                    .and_then(|source| source.latest_for(&key));
                Some(Match::AwaitsValue { key, latest })
            }
            Match::AwaitsValue { key, latest } => {
                self.view.state().unread.remove(&key);
                let mut store = OnShard::alone(context);
                let filter = &self.view.request.filter;
                let series = copy
                    .as_ref()
                    .or_else(|| store.read(&key).unwrap_or_default())
                    .filter(|series| {
                        let labels = &series.settings().labels;
                        budget.spend(filter.work(labels));
                        filter.admits(labels)
                    });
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
pub(super) fn examine(shard: &Shard, view: &ReadView, settings: Arc<Settings>) -> Option<Match> {
    let request = &view.request;
    let key = Key::new(&settings.key, shard.seed());
    let slots = shard.host.slots.as_ref();
    if slots.is_some_and(|slots| !slots.with_keys.contains(key.slot().index() as u32)) {
        return None;
    }
    let entry = shard.database(view.db).get(key)?;
    if entry.value_type() != Type::Series || entry.expiry().is_some_and(|at| at <= view.due_by) {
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
            (Wanted::Newest, _, Some(series)) => Match::Listed {
                settings,
                newest: series.newest(),
            },
            (_, _, Some(series)) if !series.may_have_pieces() => Match::Cloned(series.clone()),
            _ => Match::AwaitsValue {
                key: settings.key.clone(),
                latest: None,
            },
        },
    )
}
