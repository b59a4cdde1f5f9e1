//! A core's part of a search for hot keys.

use super::set_slow_threshold;
use crate::core::context::CoreContext;
use engine::profile::HotKeys;
use engine::random::Random;
use reports::records::hot_keys::{Clocks, Search};

/// A core's part of the last search. While that runs, its counts are in the engine's profile.
#[derive(Default)]
pub(crate) struct CoreSearch {
    revision: u64,
    stopped: Option<Box<HotKeys>>,
}

impl CoreSearch {
    /// Starts, stops or deletes the counts as the process's search demands, and adjusts the meter.
    pub(crate) fn follow(&mut self, context: &mut CoreContext) {
        let mut searches = context.process.records.hot_keys.lock();
        if let Some(search) = searches.running()
            && let Some(seconds) = search.options.seconds
            && context.steady.since(search.began.steady).as_secs() >= seconds
        {
            search.stopped = Some(clocks(context));
        }
        if self.revision != searches.revision() {
            (self.revision, self.stopped) = (searches.revision(), None);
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

/// Reads the clocks that a search records.
pub(crate) fn clocks(context: &CoreContext) -> Clocks {
    Clocks::at(context.now, context.steady)
}
