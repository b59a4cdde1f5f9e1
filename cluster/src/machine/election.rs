//! Election of a replica that replaces its primary.
//!
//! ```text
//!   primary FAIL, or CLUSTER FAILOVER
//!     Idle ──wait──> Preparing ──epoch saved──> Asking ──majority──> Promoting ──role changed──> Claiming ──saved──> Idle
//!      ^                                          │                                                           PONG to all
//!      └───────────── no majority in time ────────┘
//! ```
//!
//! The wait lets replicas with more data go first. It is zero for one that knows that no other has more.
//!
//! A primary has one vote for each epoch, and none for an old one. So candidates of different groups can spoil each other's
//! elections. Such a candidate repeats its attempt after a short random time, which doubles with each collision.

use engine::ordered::OrderedSet;
use engine::time::SteadyMillis;
use replication::version::Comparison;

use super::probation::needs_probation;
use super::save::Commitment;
use super::{Action, Level, Machine};
use crate::bus::{Body, Header, Message, MessageFlags};
use crate::nodes::{Fitness, Health, NodeKey, Role};
use crate::slots::SlotSet;

/// Wait for the version of a replica that has not sent it since the primary has failed, in milliseconds.
const FOR_OFFSET: i64 = 500;
/// Wait for each replica with newer data.
const FOR_BETTER: i64 = 1000;
/// Wait for each replica with the same data and a smaller id.
const FOR_EQUAL: i64 = 250;
/// Wait for each group that has failed, too, and has a smaller id: a primary has one vote for each epoch.
const FOR_GROUP: i64 = 250;
/// Least time for collecting votes; otherwise two node timeouts.
const LEAST_TIME: i64 = 2000;
/// Largest random addition to the pause after an attempt without a majority.
const JITTER: u64 = 500;
/// Least time that votes get before the first repetition of an attempt that has collided with another group's.
const FOR_VOTES: i64 = 100;

/// Reason for an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The primary has failed.
    Failure,
    /// An operator has sent CLUSTER FAILOVER. The primary may resume its writes after this time.
    Operator { until: SteadyMillis },
    /// An operator has sent CLUSTER FAILOVER TAKEOVER. There are no votes.
    TakeOver,
    /// This node was a primary, and had lost the file that says so. There are no votes.
    Reminder,
}

/// State of the election.
#[derive(Clone, Debug)]
pub(super) enum Election {
    /// None. The next one because of a failure may begin at this time.
    Idle { not_before: SteadyMillis },
    /// The new epoch is being saved.
    Preparing { epoch: u64, cause: Cause },
    /// Votes are requested.
    Asking {
        epoch: u64,
        cause: Cause,
        votes: OrderedSet<NodeKey>,
        /// Time from which on the attempt is repeated if it has collided.
        repeat: SteadyMillis,
        until: SteadyMillis,
    },
    /// Elected: the server becomes a primary.
    Promoting {
        epoch: u64,
        cause: Cause,
        slots: SlotSet,
    },
    /// The server is a primary, and the claim to the slots of its former primary is being saved.
    Claiming { from: NodeKey, cause: Cause },
}

impl Default for Election {
    fn default() -> Self {
        Election::Idle {
            not_before: SteadyMillis(i64::MIN),
        }
    }
}

impl Machine {
    /// Begins an election if its time has come, and ends one that has no majority in time.
    pub(super) fn step_election(&mut self) {
        let now = self.now.steady;
        match self.election {
            // The delay that lets replicas with more data go first starts only when the voters are reachable. Otherwise whichever
            // replica asks first after their return would win.
            Election::Idle { not_before }
                if self
                    .failed_primary()
                    .is_some_and(|(primary, _)| !self.reaches_voters(primary)) =>
            {
                self.election = Election::Idle {
                    not_before: not_before.max(now),
                };
            }
            Election::Idle { not_before } => {
                if let Some(due) = self.election_due(not_before)
                    && now >= due
                {
                    self.stand(Cause::Failure);
                }
            }
            Election::Asking {
                epoch,
                cause,
                repeat,
                until,
                ..
            } => {
                let is_needless = cause == Cause::Failure && self.failed_primary().is_none();
                if now > until || is_needless {
                    self.log(
                        Level::Notice,
                        "The election has no majority in time".to_owned(),
                    );
                    self.pause_elections(now);
                } else if now >= repeat && self.has_collided(epoch) {
                    let line =
                        format!("The election in epoch {epoch} has collided with another one");
                    self.log(Level::Notice, line);
                    self.collisions += 1;
                    match cause {
                        Cause::Failure => self.election = Election::default(),
                        _ => self.stand(cause),
                    }
                }
            }
            _ => {}
        }
    }

    /// True if a request for votes against `primary` would reach enough primaries. A lost election is repeated only after four node
    /// timeouts. The vote of `primary` itself is the last resort, so it does not count while the search may find another voter.
    fn reaches_voters(&self, primary: NodeKey) -> bool {
        let (mut voters, mut expects_more) = (0, false);
        for (key, _) in self.owners.iter().filter(|(key, _)| *key != primary) {
            let node = &self.table[key];
            if self.may_have_moved(node) {
                expects_more |= node.is_reachable();
            } else if self.link_to(key).is_some() {
                voters += 1;
            }
        }
        let primary_votes =
            !expects_more && self.owners.has_slots(primary) && self.link_to(primary).is_some();
        voters + usize::from(primary_votes) >= self.majority()
    }

    /// True if a node of another group has used this epoch or a greater one. Against a replica of the same primary a new epoch
    /// does not help, because the voters stay with their choice.
    fn has_collided(&self, epoch: u64) -> bool {
        let rivals = self
            .table
            .others()
            .filter(|(_, node)| node.candidacy >= epoch);
        let (siblings, others): (Vec<_>, Vec<_>) =
            rivals.partition(|(_, node)| node.primary() == self.me().primary());
        siblings.is_empty() && (self.epochs.current > epoch || !others.is_empty())
    }

    /// This replica's primary and the time of its failure, if it has failed and owns or imports slots.
    pub(super) fn failed_primary(&self) -> Option<(NodeKey, SteadyMillis)> {
        let primary = self.me().primary()?;
        match self.table.get(primary)?.health {
            Health::Failed { since } if self.holds_data(primary) => Some((primary, since)),
            _ => None,
        }
    }

    /// Time at which this replica may begin an election because of a failure. None if there is no reason, or its data is too old.
    fn election_due(&self, not_before: SteadyMillis) -> Option<SteadyMillis> {
        let (primary, failed) = self.failed_primary()?;
        let grace = match self.is_choice_of_members(primary, failed) {
            Some(is_choice) => is_choice.then_some(0),
            None => self.grace_for(primary, failed),
        }?;
        let is_allowed = !self.settings.replica_no_failover
            && self.now.steady >= self.service.abstains_until
            && !self.doubts_slots_of_primary();
        let earliest = SteadyMillis(failed.0.saturating_add(grace)).max(not_before);
        is_allowed.then(|| {
            SteadyMillis(
                earliest
                    .0
                    .saturating_add(self.wait_for_others(primary, failed)),
            )
        })
    }

    /// Time in milliseconds that other candidates get.
    fn wait_for_others(&self, primary: NodeKey, failed: SteadyMillis) -> i64 {
        let (mut wait, mut for_news) = (0, 0);
        for (key, node) in self.table.replicas_of(primary) {
            let sent = node.offset.1;
            // A replica that has returned sends messages before it has replied to the PING that ends its own failure.
            let is_gone = matches!(node.health, Health::Failed { since } if sent <= since);
            if key == NodeKey::ME || is_gone || node.is_passive {
                continue;
            }
            if node.contact.data.map_or(sent, |(_, reported)| reported) < failed {
                for_news = FOR_OFFSET;
            }
            wait += match self.rank_against(node) {
                Comparison::Older => FOR_BETTER,
                Comparison::Same if node.id < self.id() => FOR_EQUAL,
                Comparison::Same | Comparison::Newer | Comparison::Unrelated => 0,
            };
        }
        let own = &self.table[primary].id;
        let groups = self.owners.iter().filter(|(key, _)| {
            let node = &self.table[*key];
            let has_candidate = || self.table.replicas_of(*key).any(|(_, it)| !it.is_failed());
            node.is_failed() && node.id < *own && has_candidate()
        });
        wait + FOR_GROUP * groups.count() as i64 + for_news
    }

    /// Requests the offsets of the other replicas after the failure of the primary, and sends them this one.
    pub(super) fn exchange_offsets(&mut self, primary: NodeKey) {
        let siblings = self.table.replicas_of(primary).map(|(key, _)| key);
        let siblings: Vec<NodeKey> = siblings.filter(|key| *key != NodeKey::ME).collect();
        siblings.into_iter().for_each(|key| self.ping(key));
    }

    /// Takes a new epoch for an election. Votes are requested once it is durable. An epoch is skipped for each primary: those
    /// that are cut off may have taken them without a vote, and the winner's must be greater.
    pub(super) fn stand(&mut self, cause: Cause) {
        let step = 1 + self.owners.len() as u64;
        self.epochs.current = self.epochs.current.saturating_add(step);
        let epoch = self.epochs.current;
        self.election = Election::Preparing { epoch, cause };
        self.saves
            .then(Commitment::Candidacy { epoch }, self.now.steady);
    }

    /// Requests votes. The voters must know of the failure, so it is sent first on the same links.
    pub(super) fn ask_for_votes(&mut self, saved: u64) {
        let Election::Preparing { epoch, cause } = self.election else {
            return;
        };
        if epoch != saved {
            return;
        }
        // Another candidate has used the epoch meanwhile.
        if self.epochs.current > epoch || self.has_collided(epoch) {
            return self.stand(cause);
        }
        let now = self.now.steady;
        let time = (2 * self.settings.node_timeout).max(LEAST_TIME);
        let end = SteadyMillis(now.0 + time);
        let (until, flags) = match cause {
            Cause::Operator { until } => (until.min(end), MessageFlags::FORCED),
            // The primary is alive, and its own vote may be needed.
            Cause::Failure if self.fitness() == Fitness::Ahead => (end, MessageFlags::FORCED),
            Cause::Failure | Cause::TakeOver | Cause::Reminder => (end, MessageFlags::empty()),
        };
        self.log(Level::Notice, format!("Requesting votes for epoch {epoch}"));
        // Replicas that repeated the FAIL of a primary that has returned would keep each other's elections going for ever.
        if let Some((primary, _)) = self.failed_primary()
            && self.table[primary].silence(now) > self.settings.node_timeout / 2
        {
            self.send_fail(primary);
        }
        // Voters compare the list in a member's report with the fence of its group.
        if self.is_member() {
            self.announce_change();
        }
        let mut header = self.header();
        header.message_flags |= flags;
        let body = Body::AuthRequest;
        self.broadcast(Message { header, body }, |_, _| true);
        let least = FOR_VOTES << self.collisions.min(10);
        let repeat = SteadyMillis(now.0 + least + self.random.below(least as u64) as i64);
        self.election = Election::Asking {
            epoch,
            cause,
            votes: OrderedSet::new(),
            repeat,
            until,
        };
    }

    /// Ends the preparation of an election whose epoch could not be saved.
    pub(super) fn withdraw(&mut self, saved: u64) {
        if matches!(self.election, Election::Preparing { epoch, .. } if epoch == saved) {
            self.pause_elections(self.now.steady);
        }
    }

    /// Ends an election. The next one because of a failure begins later, and not at the same time as those of others.
    fn pause_elections(&mut self, now: SteadyMillis) {
        let time = (2 * self.settings.node_timeout).max(LEAST_TIME);
        self.collisions = 0;
        let jitter = self.random.below(JITTER) as i64;
        self.election = Election::Idle {
            not_before: SteadyMillis(now.0 + time + jitter),
        };
    }

    /// Counts a vote. Its header contains the epoch of the vote.
    pub(super) fn take_vote(&mut self, voter: NodeKey, header: &Header) {
        let (majority, is_voter) = (self.majority(), self.owners.has_slots(voter));
        let Election::Asking {
            epoch,
            cause,
            votes,
            ..
        } = &mut self.election
        else {
            return;
        };
        if header.current_epoch != *epoch || !is_voter {
            return;
        }
        votes.insert(voter);
        if votes.len() >= majority {
            let (epoch, cause) = (*epoch, *cause);
            self.log(Level::Notice, format!("Elected for epoch {epoch}"));
            self.replace_primary(epoch, cause);
        }
    }

    /// Replaces the primary of this replica.
    pub(super) fn replace_primary(&mut self, epoch: u64, cause: Cause) {
        if let Some(primary) = self.me().primary() {
            // Slots that the primary has given away stay with their new owner, also if its claim has not arrived yet.
            let slots = match self.owners.claimed_by(primary) {
                claimed if claimed.is_empty() => self.owners.slots_of(primary).clone(),
                claimed => claimed,
            };
            self.promote(epoch, cause, slots);
        }
    }

    /// Requests the server to become a primary that claims these slots.
    pub(super) fn promote(&mut self, epoch: u64, cause: Cause, slots: SlotSet) {
        self.reset_failover();
        self.election = Election::Promoting {
            epoch,
            cause,
            slots,
        };
        self.out.push(Action::Promote { epoch });
    }

    /// The server is a primary: claims the slots. Others learn it once it is durable.
    pub(super) fn promoted(&mut self, done: u64) {
        let from = self.me().primary();
        let (Some(from), Election::Promoting { epoch, .. }) = (from, &self.election) else {
            return;
        };
        if *epoch != done {
            return;
        }
        let Election::Promoting {
            epoch,
            cause,
            slots,
        } = std::mem::take(&mut self.election)
        else {
            return;
        };
        let is_late = matches!(cause, Cause::Operator { until } if self.now.steady > until);
        let only_imports = slots.is_empty() && self.holds_data(from);
        if is_late || !(self.assign_older(epoch, &slots) || only_imports) {
            let line = "The slots can't be claimed any more: this node stays a replica";
            self.log_about(from, Level::Warning, line.to_owned());
            return self.follow(from);
        }
        self.table.set_role(NodeKey::ME, Role::Primary);
        self.table.me_mut().config_epoch = epoch;
        self.note_first_slots(NodeKey::ME);
        self.inherit_moves(from);
        self.request_sweep();
        (self.data.is_ahead, self.data.seems_foreign) = (false, false);
        self.election = Election::Claiming { from, cause };
    }

    /// Ends the election once the slots are durable, because the cores serve them from then on. A later epoch need not be.
    pub(super) fn finish_claiming(&mut self) {
        let Election::Claiming { from, cause } = self.election else {
            return;
        };
        let slots = self.owners.slots_of(NodeKey::ME);
        if !slots.is_subset(&self.durable.slots) {
            return;
        }
        self.election = Election::default();
        if needs_probation(cause) {
            self.begin_probation(from);
        }
    }

    /// True if this node has been elected to replace `primary`, which does not know it yet.
    pub(super) fn is_taking_over(&self, primary: NodeKey) -> bool {
        match self.election {
            Election::Promoting { .. } => self.me().primary() == Some(primary),
            Election::Claiming { from, .. } => from == primary,
            _ => false,
        }
    }
}
