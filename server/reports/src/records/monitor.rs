//! The lines of MONITOR, and the clients that get them.

use super::monitor_filter::MonitorFilter;
use super::secrets::shown;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::listing::is_script;
use engine::command::table::{CommandId, table};
use engine::order::ShardId;
use engine::shard::DbIndex;
use parking_lot::Mutex;
use runtime::net::PeerAddr;
use std::collections::HashSet;
use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The monitoring clients of all cores.
#[derive(Debug)]
pub struct Monitors {
    /// Their number on each core.
    by_core: Box<[AtomicUsize]>,
    /// Their filters. A client that moves between cores is listed twice for a while.
    filters: Mutex<Vec<Arc<MonitorFilter>>>,
    /// Number of changes, which each tick reads.
    revision: AtomicUsize,
}

impl Monitors {
    /// Creates an empty list for this number of cores.
    pub fn new(cores: u16) -> Self {
        Monitors {
            by_core: (0..cores).map(|_| AtomicUsize::new(0)).collect(),
            filters: Mutex::default(),
            revision: AtomicUsize::new(0),
        }
    }

    /// Adds a monitoring client of `core`.
    pub fn add(&self, core: ShardId, filter: Arc<MonitorFilter>) {
        self.by_core[core.index()].fetch_add(1, Ordering::SeqCst);
        self.filters.lock().push(filter);
        self.revision.fetch_add(1, Ordering::SeqCst);
    }

    /// Removes the client that was added with `filter`.
    pub fn remove(&self, core: ShardId, filter: &Arc<MonitorFilter>) {
        let mut filters = self.filters.lock();
        let removed = filters
            .extract_if(.., |other| Arc::ptr_eq(other, filter))
            .next();
        debug_assert!(removed.is_some(), "each monitoring client is listed");
        self.revision.fetch_add(1, Ordering::SeqCst);
        self.by_core[core.index()].fetch_sub(1, Ordering::SeqCst);
    }

    /// A number that changes with [`Monitors::filters`].
    #[inline]
    pub fn revision(&self) -> usize {
        self.revision.load(Ordering::SeqCst)
    }

    /// The filter of each monitoring client, once.
    pub fn filters(&self) -> Vec<Arc<MonitorFilter>> {
        let mut distinct = self.filters.lock().clone();
        let mut seen = HashSet::new();
        distinct.retain(|filter| seen.insert(Arc::as_ptr(filter)));
        distinct
    }

    /// Cores other than `me` that have monitoring clients.
    pub fn elsewhere(&self, me: ShardId) -> Vec<ShardId> {
        let cores = (0..).map(ShardId).zip(self.by_core.iter());
        cores
            .filter(|(core, count)| *core != me && count.load(Ordering::SeqCst) > 0)
            .map(|(core, _)| core)
            .collect()
    }
}

/// False for the commands that no monitoring client gets, such as administrative ones.
#[inline]
pub fn is_shown(command: CommandId) -> bool {
    let hidden = Flags::ADMIN.union(Flags::SKIP_MONITOR);
    !table().row(command).flags.intersects(hidden) || is_script(command)
}

/// Formats a line like Redis: `+time [db from] "argument" ..`. `now` is the time since 1970.
pub fn line(now: Duration, DbIndex(db): DbIndex, from: &str, args: &Args<'_>) -> Vec<u8> {
    let mut line =
        String::with_capacity(64 + args.iter().map(|word| word.len() + 3).sum::<usize>());
    // Writing to a `String` can't fail.
    let _ = write!(
        line,
        "+{}.{:06} [{db} {from}]",
        now.as_secs(),
        now.subsec_micros(),
    );
    for word in shown(*args) {
        line.push(' ');
        engine::resp::words::push_quoted(&mut line, word);
    }
    line.push_str("\r\n");
    line.into_bytes()
}

/// The address of a client, as a line has it.
pub fn address(peer: &PeerAddr) -> String {
    match peer {
        PeerAddr::Unix(path) => format!("unix:{}", path.display()),
        peer => peer.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_moves_keeps_one_filter() {
        let monitors = Monitors::new(3);
        let filter = Arc::new(MonitorFilter::default());
        monitors.add(ShardId(2), filter.clone());
        monitors.add(ShardId(1), filter.clone());
        assert_eq!(monitors.filters().len(), 1);
        monitors.remove(ShardId(2), &filter);
        assert_eq!(monitors.filters().len(), 1);
        assert_eq!(monitors.elsewhere(ShardId(0)), [ShardId(1)]);
        assert!(monitors.elsewhere(ShardId(1)).is_empty());
    }
}
