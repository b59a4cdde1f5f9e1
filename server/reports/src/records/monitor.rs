//! The lines of MONITOR, and the number of clients that get them.

use super::secrets::shown;
use engine::command::args::Args;
use engine::order::ShardId;
use engine::shard::DbIndex;
use runtime::clock::since_epoch;
use runtime::net::PeerAddr;
use std::fmt::{self, Write};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Number of monitoring clients on each core.
#[derive(Debug)]
pub struct Monitors {
    by_core: Box<[AtomicUsize]>,
    /// Their sum, which each tick reads.
    all: AtomicUsize,
}

impl Monitors {
    /// Creates counts of 0 for this number of cores.
    pub fn new(cores: u16) -> Self {
        Monitors {
            by_core: (0..cores).map(|_| AtomicUsize::new(0)).collect(),
            all: AtomicUsize::new(0),
        }
    }

    /// Counts a new monitoring client of `core`.
    pub fn add(&self, core: ShardId) {
        self.by_core[core.index()].fetch_add(1, Ordering::SeqCst);
        self.all.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns the former count of `core`.
    pub fn remove(&self, core: ShardId) -> usize {
        self.all.fetch_sub(1, Ordering::SeqCst);
        self.by_core[core.index()].fetch_sub(1, Ordering::SeqCst)
    }

    /// True if any core has a monitoring client.
    #[inline]
    pub fn any(&self) -> bool {
        self.all.load(Ordering::SeqCst) > 0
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

/// Formats the line for a command that a script calls.
pub fn line_of_script(db: DbIndex, args: &Args<'_>) -> Vec<u8> {
    line_of(db, format_args!("lua"), args)
}

/// Formats a line like Redis: `+time [db address] "argument" ..`.
fn line_of(DbIndex(db): DbIndex, from: fmt::Arguments<'_>, args: &Args<'_>) -> Vec<u8> {
    let now = since_epoch();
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

/// Formats the line for a command of the client at `peer`.
pub fn line_of_client(db: DbIndex, peer: &PeerAddr, args: &Args<'_>) -> Vec<u8> {
    match peer {
        PeerAddr::Unix(path) => line_of(db, format_args!("unix:{}", path.display()), args),
        peer => line_of(db, format_args!("{peer}"), args),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_counted_by_core() {
        let monitors = Monitors::new(3);
        assert!(!monitors.any());
        monitors.add(ShardId(1));
        assert!(monitors.any());
        assert_eq!(monitors.elsewhere(ShardId(0)), [ShardId(1)]);
        assert!(monitors.elsewhere(ShardId(1)).is_empty());
    }
}
