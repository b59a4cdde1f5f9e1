//! `client-stats`: the load of each user, client name and host.
//!
//! Commands never touch these tables. A core adds what a client has done since the last time: when the client leaves, falls idle or
//! changes its identity, and before a report.
//!
//! Invariant: each table has the same sum, and at most [`MAX_ROWS`] rows besides that of [`OTHERS`].

use super::identity::ClientIdentity;
use engine::ordered::{ColdSort, OrderedMap};
use std::cmp::Reverse;

/// Number of names in a table. Each makes five series in Prometheus.
pub const MAX_ROWS: usize = 256;

/// Name of the row for all names that have lost their own. No user, client or host has a name with a space.
pub const OTHERS: &[u8] = b"(all others)";

engine::counters! {
    /// The work that one client or several have caused.
    pub struct ClientLoad {
        /// Requests, also refused ones. A script is one.
        commands,
        /// Time in which they ran, in the meter's unit.
        time,
        /// Bytes from the clients.
        received,
        /// Bytes to the clients.
        sent,
        /// Connections that have ended. Only then is it certain which name a connection has.
        disconnections,
    }
}

impl ClientLoad {
    /// The work since an `earlier` reading.
    pub fn since(self, earlier: ClientLoad) -> ClientLoad {
        self.each(earlier, u64::saturating_sub)
    }

    /// A rough cost for the server, in processor cycles.
    fn weight(self) -> u64 {
        self.time.saturating_add(
            self.received + self.sent + 1000 * self.commands + 30_000 * self.disconnections,
        )
    }
}

/// The property of clients by which a table adds up their loads.
#[derive(Clone, Copy, Debug)]
pub enum GroupedBy {
    /// The ACL user.
    User,
    /// The name of CLIENT SETNAME.
    Name,
    /// The address without its port.
    Host,
}

impl GroupedBy {
    /// All tables.
    pub const ALL: [GroupedBy; 3] = [GroupedBy::User, GroupedBy::Name, GroupedBy::Host];

    /// The word in INFO and in labels.
    pub fn word(self) -> &'static str {
        match self {
            GroupedBy::User => "user",
            GroupedBy::Name => "name",
            GroupedBy::Host => "host",
        }
    }
}

/// Loads by some key, in bounded memory. Names often contain that of a pod or process, so new ones never stop coming. A full table
/// gives up the half of its rows that has caused the least work lately, or a new culprit would stay hidden among the others.
#[derive(Clone, Debug, Default)]
pub struct LoadTable<K> {
    rows: OrderedMap<K, Row>,
    others: ClientLoad,
}

#[derive(Clone, Copy, Debug, Default)]
struct Row {
    load: ClientLoad,
    /// The weight of the load, halved whenever the table was full.
    recent: u64,
}

impl<K: Ord + Clone> LoadTable<K> {
    /// Adds to the row of `key`.
    pub fn add(&mut self, key: K, load: ClientLoad) {
        if self.rows.len() == MAX_ROWS && !self.rows.contains_key(&key) {
            self.drop_lighter_half();
        }
        let row = self.rows.entry(key).or_default();
        row.load.add(load);
        row.recent = row.recent.saturating_add(load.weight());
    }

    fn drop_lighter_half(&mut self) {
        let mut weights = Vec::from_iter(self.rows.values().map(|row| row.recent));
        let (_, &mut median, _) = weights.select_nth_unstable(MAX_ROWS / 2);
        self.rows.retain(|_, row| {
            let stays = row.recent > median;
            row.recent /= 2;
            if !stays {
                self.others.add(row.load);
            }
            stays
        });
    }

    /// The keys that have rows, with their loads.
    pub fn rows(&self) -> impl Iterator<Item = (&K, ClientLoad)> {
        self.rows.iter().map(|(key, row)| (key, row.load))
    }

    /// The sum of the rows that were given up, if there were any.
    pub fn others(&self) -> Option<ClientLoad> {
        Some(self.others).filter(|load| *load != ClientLoad::default())
    }
}

/// The loads of all clients since `client-stats` was turned on, or since CONFIG RESETSTAT.
#[derive(Clone, Debug, Default)]
pub struct ClientStats {
    tables: [LoadTable<Box<[u8]>>; 3],
}

impl ClientStats {
    /// Adds work of a client.
    pub fn add(&mut self, client: ClientIdentity, load: ClientLoad) {
        self.tables[GroupedBy::Host as usize].add(client.host().as_bytes().into(), load);
        self.tables[GroupedBy::User as usize].add(client.user, load);
        self.tables[GroupedBy::Name as usize].add(client.name, load);
    }

    /// The names of a table with their loads, the longest time first.
    pub fn ranked(&self, by: GroupedBy) -> Vec<(&[u8], ClientLoad)> {
        let table = &self.tables[by as usize];
        let mut rows = Vec::from_iter(table.rows().map(|(name, load)| (&**name, load)));
        rows.extend(table.others().map(|load| (OTHERS, load)));
        rows.cold_sort_by_key(|(_, load)| Reverse(load.time));
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_culprit_gets_a_row_among_endless_names_and_nothing_is_lost() {
        let mut table = LoadTable::default();
        let of = |commands| ClientLoad {
            commands,
            ..ClientLoad::default()
        };
        for name in 1..=10_000 {
            table.add(name, of(50));
            if name > 5000 {
                table.add(0, of(10));
            }
            assert!(table.rows().count() <= MAX_ROWS);
        }
        let (name, load) = table.rows().next().unwrap();
        assert!(*name == 0 && load.commands > 49_000, "{load:?}");
        let loads = table.rows().map(|(_, load)| load).chain(table.others());
        assert_eq!(loads.map(|load| load.commands).sum::<u64>(), 550_000);
    }
}
