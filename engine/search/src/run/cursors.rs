//! Cursors: queries that wait for FT.CURSOR READ. A server has one table of them, as a pool of
//! connections may continue a cursor on any of its connections.

use data::ordered::OrderedMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use data::random::Random;
use data::resp::reply::Protocol;

use super::Query;
use super::reply::Reply;
use crate::error::{Result, error};
use crate::schema::{Catalog, Index, Serial};
use crate::settings::MAX_QUERY_BYTES;

pub(super) const MAX_OF_INDEX: usize = 128;

/// Each query with the time at which it is dropped.
type Table = OrderedMap<u64, (Box<Query>, Duration)>;

/// The idle cursors of a server.
#[derive(Debug, Default)]
pub struct Cursors(Mutex<Table>);

impl Cursors {
    /// Most memory of all cursors in bytes, with this `maxmemory`.
    pub fn budget(maxmemory: u64) -> usize {
        match maxmemory {
            0 => 2 * MAX_QUERY_BYTES,
            _ => (maxmemory as usize / 8).clamp(32 << 20, 2 * MAX_QUERY_BYTES),
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Number of the cursors of one index, or of all.
    pub fn count(&self, index: Option<Serial>) -> usize {
        self.table()
            .values()
            .filter(|it| index.is_none_or(|index| it.0.plan.index.serial == index))
            .count()
    }

    /// Memory of their rows in bytes.
    pub fn bytes(&self) -> usize {
        self.table().values().map(|it| it.0.bytes()).sum()
    }

    pub(super) fn park(&self, mut query: Box<Query>, until: Duration) -> Result<u64> {
        if query.cursor.is_none() && self.count(Some(query.plan.index.serial)) >= MAX_OF_INDEX {
            return Err(error!(
                "INDEX_CURSOR_LIMIT of {MAX_OF_INDEX} has been reached for an index"
            ));
        }
        if query.cursor.is_none() && self.bytes() + query.bytes() > query.plan.settings.cursor_bytes
        {
            return Err(error!(
                "ERR All cursors together may hold {} MiB",
                query.plan.settings.cursor_bytes >> 20
            ));
        }
        let (mut table, mut random) = (self.table(), Random::new(until.as_nanos() as u64));
        loop {
            // An id has to survive a double, and Lua's `tostring`.
            match query.cursor {
                Some(id) if !table.contains_key(&id) => {
                    table.insert(id, (query, until));
                    return Ok(id);
                }
                _ => query.cursor = Some(1 + random.below(1 << 40)),
            }
        }
    }

    /// Takes a cursor of this index for its next `count` rows, or for as many as the last time.
    pub fn take(
        &self,
        index: &Index,
        id: u64,
        count: Option<usize>,
        protocol: Protocol,
        now: Duration,
    ) -> Option<Box<Query>> {
        let mut table = self.table();
        table
            .get(&id)
            .filter(|it| index.continues(&it.0.plan.index) && it.1 >= now)?;
        let mut query = table.remove(&id)?.0;
        query.reply = Reply::new(protocol, count.unwrap_or(query.reply.room), now);
        Some(query)
    }

    /// Drops the cursors that have been idle for too long, or whose index is gone.
    pub fn drop_unused(&self, now: Duration, catalog: &Catalog) {
        let is_unused = |_: &u64, it: &mut (Box<Query>, Duration)| {
            it.1 < now || catalog.get(it.0.plan.index.serial).is_none()
        };
        // They are freed after the lock is released.
        let _unused = Vec::from_iter(self.table().extract_if(is_unused));
    }
}
