//! Clients that use WAIT in a simulated run, and the guarantees they get.
//!
//! A replica that was counted has the writes in memory, until it crashes or gets other data by a full resync. Of the replicas
//! of a primary, the most advanced one has all confirmed writes.

use engine::time::SteadyMillis;
use replication::primary::ReplicaId;

use super::around::Around;
use super::chronicle::StreamPosition;
use super::failure::Failure;
use super::server::Server;
use crate::network::ConnId;

/// A waiting client.
#[derive(Debug)]
struct Wait {
    server: usize,
    position: StreamPosition,
    needed: usize,
    until: SteadyMillis,
}

/// A confirmed WAIT.
#[derive(Debug)]
struct Confirmed {
    position: StreamPosition,
    /// Replicas that were counted, with the generation of their data.
    by: Vec<(usize, u32)>,
}

/// Clients that wait in WAIT, and the writes it has confirmed.
#[derive(Debug, Default)]
pub(super) struct Waits {
    waiting: Vec<Wait>,
    confirmed: Vec<Confirmed>,
}

impl Waits {
    /// Starts a WAIT for the latest write of a primary, until `needed` replicas have it or `timeout` milliseconds have passed.
    pub(super) fn begin(
        &mut self,
        server: &mut Server,
        needed: usize,
        timeout: i64,
        around: &mut Around,
    ) {
        server.keep(usize::MAX, around);
        let Some(position) = server.position().filter(|_| server.following.is_none()) else {
            return;
        };
        server.put_silence(&["REPLCONF", "GETACK", "*"], around);
        self.waiting.push(Wait {
            server: server.number,
            position,
            needed,
            until: SteadyMillis(around.now.0 + timeout),
        });
    }

    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Answers the clients that need not wait any longer.
    pub(super) fn look(&mut self, servers: &[Server], around: &mut Around) {
        let mut index = 0;
        while index < self.waiting.len() {
            let wait = &self.waiting[index];
            let server = &servers[wait.server];
            let is_here = server.is_up
                && server.following.is_none()
                && server.history.id() == wait.position.id;
            let count = server.primary.count_acknowledged(wait.position.offset);
            if is_here && count >= wait.needed {
                let position = wait.position;
                self.confirm(position, server, servers, around);
            } else if is_here && around.now < wait.until {
                index += 1;
                continue;
            }
            self.waiting.swap_remove(index);
        }
    }

    fn confirm(
        &mut self,
        position: StreamPosition,
        primary: &Server,
        servers: &[Server],
        around: &mut Around,
    ) {
        let counted = primary.primary.replicas().iter();
        let counted =
            counted.filter(|it| it.is_online() && it.acknowledged >= Some(position.offset));
        let named = |ReplicaId(id): ReplicaId| {
            let conn = ConnId(id);
            let network = &around.network;
            let server = network
                .contains(conn)
                .then(|| network[conn.opener()].host)?;
            Some((server, *around.lives.get(&conn)?))
        };
        let by: Vec<(usize, u32)> = counted.filter_map(|it| named(it.id)).collect();
        around.figures.waits += 1;
        self.confirmed.push(Confirmed { position, by });
        self.check(servers, around);
    }

    /// Checks that all counted replicas still have the confirmed writes.
    pub(super) fn check(&self, servers: &[Server], around: &mut Around) {
        for confirmed in &self.confirmed {
            for (number, life) in &confirmed.by {
                let server = &servers[*number];
                let is_bound = server.is_up && !server.is_loading() && server.life == *life;
                let has = |at| around.chronicle.has(at, confirmed.position);
                if is_bound && !server.position().is_some_and(has) {
                    let position = confirmed.position;
                    let what = format!("{number} was counted for {position}");
                    around.fail(Failure::LostWait(what));
                }
            }
        }
    }

    /// Checks that `chosen`, which is about to replace the primary of `candidates`, has all writes that any of them confirmed.
    pub(super) fn check_choice(
        &self,
        chosen: &Server,
        candidates: &[usize],
        servers: &[Server],
        around: &mut Around,
    ) {
        let is_bound = |(number, life): &(usize, u32)| {
            candidates.contains(number) && servers[*number].life == *life
        };
        for confirmed in &self.confirmed {
            let has = |at| around.chronicle.has(at, confirmed.position);
            let is_of_this = confirmed.position.id == chosen.history.id();
            if is_of_this
                && confirmed.by.iter().any(is_bound)
                && !chosen.position().is_some_and(has)
            {
                let what = format!("{} has not {}", chosen.number, confirmed.position);
                around.fail(Failure::LostWait(what));
            }
        }
    }
}
