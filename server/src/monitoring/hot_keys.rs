//! The state of HOTKEYS. The process has the options and times of a search, and each core follows it with counts of its own.

use engine::key::slot::Slot;
use engine::profile::HotKeys;
use engine::random::Random;
use engine::time::{SteadyMillis, UnixMillis};

use super::set_slow_threshold;
use crate::core::context::CoreContext;
use crate::info::cpu::CpuTime;

/// Options of HOTKEYS START.
#[derive(Clone, Debug, Default)]
pub(crate) struct SearchOptions {
    pub(crate) cpu: bool,
    pub(crate) net: bool,
    /// Number of keys to report.
    pub(crate) count: usize,
    /// Time after which the search stops.
    pub(crate) seconds: Option<u64>,
    /// One of this many commands is sampled.
    pub(crate) ratio: u64,
    /// The selected slots in ascending order; empty for all.
    pub(crate) slots: Vec<Slot>,
}

/// Readings of the clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clocks {
    pub(crate) unix: UnixMillis,
    pub(crate) steady: SteadyMillis,
    pub(crate) cpu: CpuTime,
}

impl Clocks {
    pub(crate) fn now(context: &CoreContext) -> Self {
        Clocks {
            unix: context.now,
            steady: context.steady,
            cpu: CpuTime::of_process(),
        }
    }
}

/// A running or stopped search.
#[derive(Clone, Debug)]
pub(crate) struct Search {
    pub(crate) options: SearchOptions,
    pub(crate) began: Clocks,
    pub(crate) stopped: Option<Clocks>,
}

/// The last search of the process.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    /// Number of times that `last` was replaced.
    revision: u64,
    last: Option<Search>,
}

impl Searches {
    pub(crate) fn last(&self) -> Option<&Search> {
        self.last.as_ref()
    }

    pub(crate) fn running(&mut self) -> Option<&mut Search> {
        self.last.as_mut().filter(|search| search.stopped.is_none())
    }

    /// Replaces the last search. Returns false, without a change, if that is still running.
    pub(crate) fn replace(&mut self, search: Option<Search>) -> bool {
        let is_free = self.running().is_none();
        if is_free {
            (self.revision, self.last) = (self.revision + 1, search);
        }
        is_free
    }
}

/// A core's part of the last search. While that runs, its counts are in the engine's profile.
#[derive(Default)]
pub(crate) struct CoreSearch {
    revision: u64,
    stopped: Option<Box<HotKeys>>,
}

impl CoreSearch {
    /// Starts, stops or deletes the counts as the process's search demands, and adjusts the meter.
    pub(crate) fn follow(&mut self, context: &mut CoreContext) {
        let mut searches = context.process.hot_keys.lock();
        if let Some(search) = searches.running()
            && let Some(seconds) = search.options.seconds
            && context.steady.since(search.began.steady).as_secs() >= seconds
        {
            search.stopped = Some(Clocks::now(context));
        }
        if self.revision != searches.revision {
            (self.revision, self.stopped) = (searches.revision, None);
            let random = Random::new(context.engine.shard().random().next_u64());
            let begin = |Search { options, .. }: &Search| {
                HotKeys::new(options.ratio, options.slots.clone(), random)
            };
            context.engine.profile.hot_keys = searches.last().map(begin).map(Box::new);
        }
        if let Some(counts) = context
            .engine
            .profile
            .hot_keys
            .take_if(|_| searches.running().is_none())
        {
            self.stopped = Some(counts);
        }
        drop(searches);
        set_slow_threshold(context);
    }

    /// This core's counts.
    pub(crate) fn counts<'a>(
        &'a mut self,
        context: &'a mut CoreContext,
    ) -> Option<&'a mut Box<HotKeys>> {
        self.follow(context);
        context
            .engine
            .profile
            .hot_keys
            .as_mut()
            .or(self.stopped.as_mut())
    }

    /// Takes this core's counts. It begins anew when it next follows the search.
    pub(super) fn take_counts(&mut self, context: &mut CoreContext) -> Option<Box<HotKeys>> {
        self.follow(context);
        context
            .engine
            .profile
            .hot_keys
            .take()
            .or(std::mem::take(self).stopped)
    }
}
