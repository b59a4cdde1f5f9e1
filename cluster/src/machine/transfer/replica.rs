//! The part of replicas in an atomic move. Those of the target confirm that they have the copy. Those of the source confirm that
//! they will ask what has become of the slots before they claim them in an election.

use super::doubt::Doubt;
use super::doubt::FROM_TARGET;
use super::import::Import;
use super::{Machine, Side};
use crate::bus::{Note, Step};
use crate::machine::election::Election;
use crate::nodes::{Node, NodeId, NodeKey};
use crate::slots::Job;

/// A replica's knowledge of its primary's move.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) job: Job,
    primary: NodeKey,
    /// The number that the primary has requested, and the last one that was confirmed.
    requested: u64,
    confirmed: Option<u64>,
    doubt: Doubt,
    /// True if nodes.conf has the job. A member may be elected right after its restart.
    is_durable: bool,
}

impl Record {
    pub(super) fn new(job: Job, primary: NodeKey, requested: u64, is_durable: bool) -> Self {
        Record {
            job,
            primary,
            requested,
            confirmed: None,
            doubt: Doubt::Open,
            is_durable,
        }
    }
}

impl Machine {
    /// The number that this primary's replicas have to confirm now.
    fn requested_number(&self) -> u64 {
        match self.side() {
            Some(Side::Source(export)) => export.is_paused().into(),
            Some(Side::Target(Import::Replicating { offset, .. })) => *offset,
            _ => 0,
        }
    }

    /// The note in each heartbeat to `to`. So a new replica has it before it can be elected.
    pub(in crate::machine) fn standing_note(&self, to: NodeKey) -> Option<Box<Note>> {
        let is_replica = self.table[to].primary() == Some(NodeKey::ME);
        let job = self.running_job().filter(|_| is_replica)?.clone();
        let step = Step::Record(self.requested_number());
        Some(Box::new(Note { job, step }))
    }

    /// The replicas that the running move needs. A failed one of the target could return and be elected without the copy.
    fn needed_replicas(&self) -> impl Iterator<Item = (NodeKey, &Node)> {
        let is_target = matches!(self.side(), Some(Side::Target(_)));
        let replicas = self.table.replicas_of(NodeKey::ME);
        replicas.filter(move |(_, node)| is_target || self.is_member() || !node.is_failed())
    }

    pub(super) fn unconfirmed_replicas(&self) -> impl Iterator<Item = NodeId> {
        let confirmed = |key| {
            self.transfers
                .running
                .as_ref()?
                .confirmed
                .get(&key)
                .copied()
        };
        self.needed_replicas()
            .filter(move |(key, _)| confirmed(*key) < Some(self.requested_number()))
            .map(|(_, node)| node.id)
    }

    /// The reason for a failure if a needed replica is down.
    pub(super) fn missing_replica(&self) -> Option<String> {
        let mut replicas = self.needed_replicas().map(|(_, node)| node);
        let node = replicas.find(|node| !node.is_reachable() || node.contact.is_refusing)?;
        Some(format!(
            "The replica {} is down at {}:{}. Start it, or remove it with CLUSTER FORGET",
            node.id,
            node.endpoint.address_text(),
            node.endpoint.port
        ))
    }

    pub(super) fn take_note_as_replica(&mut self, sender: NodeKey, job: Job, step: Step) {
        let is_primary = self.me().primary() == Some(sender);
        match (&mut self.transfers.record, step) {
            (None, Step::Record(requested)) if is_primary => {
                self.add_strays(&job.slots);
                self.transfers.record = Some(Record::new(job, sender, requested, self.is_member()));
            }
            // Notes can overtake each other, so only the end of a job makes room for the next.
            (Some(record), _) if record.job != job => {}
            (Some(record), Step::Record(number)) if is_primary => {
                record.requested = record.requested.max(number)
            }
            (Some(_), Step::Ended) if is_primary => {
                self.transfers.record = None;
                self.touch();
            }
            (Some(record), step) => {
                let is_other_end =
                    !is_primary && [job.source, job.target].contains(&self.table[sender].id);
                record.doubt.take(sender, is_other_end, step)
            }
            (None, _) => {}
        }
    }

    /// Confirms what the primary has requested, or asks for the outcome if it has failed.
    pub(super) fn step_record(&mut self, is_tick: bool) {
        let record = self.transfers.record.take();
        let Some(mut record) = record.filter(|it| self.me().primary() == Some(it.primary)) else {
            return;
        };
        let primary = &self.table[record.primary];
        let (id, is_export) = (primary.id, primary.id == record.job.source);
        if is_export && primary.is_failed() {
            if is_tick && self.is_owned_by(&id, &record.job) {
                self.inquire(&record.job);
            }
        } else if primary.is_failed() && self.is_member() {
            if is_tick && self.is_owned_by(&record.job.source, &record.job) {
                self.send_note(&record.job.source, &record.job, Step::Inquire(FROM_TARGET));
            }
        } else if matches!(self.election, Election::Idle { .. })
            && (!record.is_durable || self.are_transfers_saved())
        {
            record.doubt = Doubt::Open;
            let is_reached = is_export || self.has_stream_up_to(record.requested);
            let number = if is_reached { record.requested } else { 0 };
            if record.confirmed.replace(number) != Some(number) || is_tick {
                self.send_note(&id, &record.job, Step::Recorded(number));
            }
        }
        self.transfers.record = Some(record);
    }

    /// The move in which this replica's primary takes part.
    pub(in crate::machine) fn job_of_primary(&self) -> Option<&Job> {
        self.transfers.record.as_ref().map(|record| &record.job)
    }

    /// The same, if nodes.conf has to keep it.
    pub(in crate::machine) fn durable_record(&self) -> Option<&Job> {
        Some(
            &self
                .transfers
                .record
                .as_ref()
                .filter(|it| it.is_durable)?
                .job,
        )
    }

    /// True if this replica's primary may have given slots away of which no claim is known here, or
    /// as a member may have taken some.
    pub(in crate::machine) fn doubts_slots_of_primary(&self) -> bool {
        let Some(Record {
            job,
            primary,
            doubt,
            ..
        }) = &self.transfers.record
        else {
            return false;
        };
        let is_open = match self.table.find(&job.source) == Some(*primary) {
            true => self.verdict(job, doubt).is_none(),
            false => self.is_member() && !matches!(doubt, Doubt::Refused(_)),
        };
        is_open && self.is_owned_by(&job.source, job)
    }

    /// True if a move waits for this replica's offset, so that [`crate::machine::Event::Replication`] should come often.
    pub fn awaits_offset(&self) -> bool {
        let record = self.transfers.record.as_ref();
        record.is_some_and(|it| it.confirmed != Some(it.requested))
    }
}
