//! State shared by all simulated servers: clock, random numbers, network, written data, and settings of the run.

use std::collections::HashMap;

use engine::random::Random;
use engine::time::SteadyMillis;
use replication::ReplicationId;
use replication::primary::Limit;

use super::chronicle::{Chronicle, StreamPosition};
use super::data::Data;
use super::failure::Failure;
use super::fault::Fault;
use super::handing_over::Promise;
use super::{Figures, Trace};
use crate::network::{ConnId, Network};

/// Settings of the servers in a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    /// Size of the replication backlog in bytes.
    pub(super) backlog: u64,
    /// Time in milliseconds after which a primary without replicas frees the backlog.
    pub(super) backlog_ttl: i64,
    pub(super) limit: Limit,
    /// Time in milliseconds without data after which a peer counts as lost.
    pub(super) timeout: i64,
    /// Interval of the primary's heartbeats in milliseconds.
    pub(super) ping_period: i64,
    /// Percentage of snapshots that are sent without a file.
    pub(super) diskless: u64,
    /// Largest number of padding bytes in snapshots.
    pub(super) padding: u64,
    /// Longest time for loading or storing a snapshot, in milliseconds.
    pub(super) effort: u64,
}

/// State shared by all simulated servers.
#[derive(Debug)]
pub(super) struct Around {
    pub(super) now: SteadyMillis,
    pub(super) dice: Random,
    pub(super) fault: Fault,
    pub(super) network: Network<u8>,
    /// Largest number of bytes in transit to a replica, without replies.
    pub(super) window: usize,
    pub(super) chronicle: Chronicle,
    pub(super) settings: Settings,
    pub(super) figures: Figures,
    pub(super) trace: Trace,
    /// For each connection, the life of the replica's data to which its acknowledgements refer.
    pub(super) lives: HashMap<ConnId, u32>,
    /// Servers that had all data when they were chosen to take over a history.
    pub(super) promises: HashMap<ReplicationId, Promise>,
    failure: Option<Failure>,
}

impl Around {
    pub(super) fn new(dice: Random, fault: Fault, settings: Settings, trace: Trace) -> Self {
        Around {
            now: SteadyMillis(1_000_000),
            dice,
            fault,
            network: Network::new(),
            window: 0,
            chronicle: Chronicle::default(),
            settings,
            figures: Figures::default(),
            trace,
            lives: HashMap::new(),
            promises: HashMap::new(),
            failure: None,
        }
    }

    /// A new replication ID.
    pub(super) fn new_id(&mut self) -> ReplicationId {
        let mut bits = [0; 20];
        for part in bits.chunks_mut(8) {
            part.copy_from_slice(&self.dice.next_u64().to_le_bytes()[..part.len()]);
        }
        ReplicationId::from_random(bits)
    }

    pub(super) fn is_broken(&self, fault: Fault) -> bool {
        self.fault == fault
    }

    /// True with this probability in percent.
    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.dice.below(100) < percent
    }

    /// A random time within the next `effort` milliseconds.
    pub(super) fn some_time_on(&mut self) -> SteadyMillis {
        let millis = self.dice.below(self.settings.effort + 1);
        SteadyMillis(self.now.0 + millis as i64)
    }

    /// Records a failure. Only the first one is kept.
    pub(super) fn note<T>(&mut self, result: Result<T, Failure>) -> Option<T> {
        result
            .map_err(|failure| self.failure.get_or_insert(failure))
            .ok()
    }

    pub(super) fn fail(&mut self, failure: Failure) {
        self.failure.get_or_insert(failure);
    }

    pub(super) fn take_failure(&mut self) -> Option<Failure> {
        self.failure.take()
    }

    /// Checks the claim of a server that its data is that of `position`.
    pub(super) fn claim(&mut self, server: usize, position: StreamPosition, data: &Data) {
        let checked = self.chronicle.check(position, data);
        if let Err(Failure::Diverged(what)) = checked {
            self.fail(Failure::Diverged(format!("server {server}: {what}")));
        }
    }
}
