//! The schedule of further attempts.

use engine::ordered::{OrderedMap, OrderedSet};
use engine::time::SteadyMillis;

use super::ClientId;

/// The times of the next attempts of clients with waiting jobs.
#[derive(Default)]
pub(super) struct Agenda {
    by_time: OrderedSet<(SteadyMillis, ClientId)>,
    by_client: OrderedMap<ClientId, SteadyMillis>,
}

impl Agenda {
    /// Schedules a client for `time`, unless it is due earlier.
    pub(super) fn add(&mut self, client: ClientId, time: SteadyMillis) {
        let due = self.by_client.entry(client).or_insert(time);
        self.by_time.remove(&(*due, client));
        *due = time.min(*due);
        self.by_time.insert((*due, client));
    }

    /// Schedules another attempt of a client that has waited `since` then. The end of a slot move takes milliseconds and a failover
    /// seconds, so the pauses grow.
    pub(super) fn add_retry(&mut self, client: ClientId, since: SteadyMillis, now: SteadyMillis) {
        let pause = ((now.0 - since.0) / 4).clamp(1, 100);
        self.add(client, SteadyMillis(now.0 + pause));
    }

    pub(super) fn has(&self, client: ClientId) -> bool {
        self.by_client.contains_key(&client)
    }

    pub(super) fn first(&self) -> Option<SteadyMillis> {
        self.by_time.first().map(|(time, _)| *time)
    }

    pub(super) fn take_due(&mut self, now: SteadyMillis) -> Option<ClientId> {
        self.first().filter(|time| *time <= now)?;
        let (_, client) = self.by_time.pop_first()?;
        self.by_client.remove(&client);
        Some(client)
    }
}
