//! Clients that have left while their commands still ran. A slow command often outlasts its client's timeout, and has to name it.

use engine::ordered::OrderedMap;
use reports::records::identity::ClientIdentity;
use std::collections::VecDeque;

/// Number of such clients that a core remembers.
const MAX_DEPARTED: usize = 256;

/// Rounds of periodic work after which a client is forgotten: a minute. Rounds during a slow script or a hang don't count.
const KEPT_ROUNDS: u32 = 600;

/// The departed clients of one core, by the numbers of their connections.
#[derive(Default)]
pub(crate) struct Departed {
    clients: OrderedMap<u64, ClientIdentity>,
    /// Oldest first.
    order: VecDeque<Departure>,
    round: u32,
}

struct Departure {
    connection: u64,
    round: u32,
}

impl Departed {
    pub(super) fn add(&mut self, connection: u64, client: ClientIdentity) {
        // The client that gave up first has most likely caused the others to, so the oldest ones stay.
        if self.order.len() == MAX_DEPARTED
            && let Some(middle) = self.order.remove(MAX_DEPARTED / 2)
        {
            self.clients.remove(&middle.connection);
        }
        self.clients.insert(connection, client);
        self.order.push_back(Departure {
            connection,
            round: self.round,
        });
    }

    pub(super) fn get(&self, connection: u64) -> Option<&ClientIdentity> {
        self.clients.get(&connection)
    }

    /// Counts a round of periodic work in which commands could end.
    pub(super) fn age(&mut self) {
        self.round = self.round.wrapping_add(1);
        while let Some(oldest) = self.order.front()
            && self.round.wrapping_sub(oldest.round) > KEPT_ROUNDS
        {
            self.clients.remove(&oldest.connection);
            self.order.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_and_the_last_of_many_clients_stay_for_a_while() {
        let mut departed = Departed::default();
        (0..10_000).for_each(|connection| departed.add(connection, ClientIdentity::default()));
        assert_eq!(departed.clients.len(), MAX_DEPARTED);
        assert!(departed.get(0).is_some() && departed.get(9999).is_some());
        (0..=KEPT_ROUNDS).for_each(|_| departed.age());
        assert!(departed.clients.is_empty());
    }
}
