//! Output of clients that have written, held until enough replicas have their writes. Other connections are not delayed: among
//! them are the replicas and the Sentinels.
//!
//! Invariant: the output of a connection leaves in its order. So once some of it is held, all that follows is held, too.

mod on_core;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use engine::order::LogPosition;
use engine::time::SteadyMillis;
use runtime::net::ConnId;

use super::reign::{Fate, ReignNumber};
use crate::core::output::Output;

/// Held output of one core.
#[derive(Debug, Default)]
pub(in crate::replication) struct HeldReplies {
    queue: VecDeque<Held>,
    /// By connection: its number of entries in the queue, and the period of the last one.
    connections: BTreeMap<ConnId, (usize, ReignNumber)>,
}

/// An action on a socket, and the writes that it waits for.
#[derive(Debug)]
struct Held {
    conn: ConnId,
    output: Output,
    reign: ReignNumber,
    /// Highest log position of the writes that it may report.
    told: Option<LogPosition>,
    since: SteadyMillis,
}

impl HeldReplies {
    /// True if nothing is held.
    #[inline]
    pub(in crate::replication) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Period for which earlier output of `conn` waits, if there is any.
    fn reign_of(&self, conn: ConnId) -> Option<ReignNumber> {
        self.connections.get(&conn).map(|(_, reign)| *reign)
    }

    fn push(&mut self, held: Held) {
        let entry = self.connections.entry(held.conn).or_insert((0, held.reign));
        *entry = (entry.0 + 1, held.reign);
        self.queue.push_back(held);
    }

    /// Passes confirmed output to `act`. Returns the connections with a failed reply, whose other output is discarded.
    fn release(
        &mut self,
        fate: impl Fn(&Held) -> Fate,
        mut act: impl FnMut(Output),
    ) -> BTreeSet<ConnId> {
        let mut failed = BTreeSet::new();
        let decided = self.queue.iter().take_while(|it| fate(it) != Fate::Open);
        for held in self.queue.drain(..decided.count()) {
            if let Some((count, _)) = self.connections.get_mut(&held.conn) {
                *count -= 1;
                if *count == 0 {
                    self.connections.remove(&held.conn);
                }
            }
            match fate(&held) == Fate::Confirmed && !failed.contains(&held.conn) {
                true => act(held.output),
                false => drop(failed.insert(held.conn)),
            }
        }
        if !failed.is_empty() {
            self.queue.retain(|held| !failed.contains(&held.conn));
            self.connections.retain(|conn, _| !failed.contains(conn));
        }
        failed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Holds one output for each connection. Its index is its content and its time.
    fn holding(conns: &[u64]) -> HeldReplies {
        let mut held = HeldReplies::default();
        for (index, bits) in (0u8..).zip(conns) {
            let conn = ConnId::from_bits(*bits);
            held.push(Held {
                conn,
                output: Output::Send(conn, vec![index]),
                reign: ReignNumber::MIN,
                told: None,
                since: SteadyMillis(index.into()),
            });
        }
        held
    }

    #[test]
    fn no_reply_follows_a_failed_one() {
        use Fate::{Confirmed, Failed, Open};
        let mut held = holding(&[1, 1, 2, 1, 2, 1]);
        let fates = [Confirmed, Failed, Confirmed, Confirmed, Open, Open];
        let mut sent = Vec::new();
        let failed = held.release(|it| fates[it.since.0 as usize], |it| sent.push(it));
        let [one, two] = [1, 2].map(ConnId::from_bits);
        assert_eq!(
            sent,
            [Output::Send(one, vec![0]), Output::Send(two, vec![2])]
        );
        assert_eq!(failed, BTreeSet::from([one]));
        assert!(held.reign_of(one).is_none() && held.reign_of(two).is_some());
        assert!(held.release(|_| Confirmed, drop).is_empty());
        assert!(held.is_empty() && held.reign_of(two).is_none());
    }
}
