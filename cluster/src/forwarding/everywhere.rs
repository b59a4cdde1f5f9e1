//! Commands for all primaries, such as DBSIZE, FLUSHALL and FUNCTION LOAD.
//!
//! The nodes don't run them at one instant, so a slot that moves meanwhile may be missed, or be
//! counted twice. After a command about all keys the nodes are therefore asked whether their slots
//! have changed. If so, the command runs again.

use engine::command::route::Merge;
use engine::ordered::OrderedSet;
use engine::resp::elements::{array_elements, is_error};
use engine::time::SteadyMillis;
use std::collections::BTreeSet;

use super::parts::{Next, Scope, array_of, copies, counts, merged};
use super::topology::Topology;
use super::wire::{error_reply, write_control};
use super::{Command, Forwarder, Goal, Node, Sender};

const NODE_MISSED: &str = "UNCERTAIN Slots have moved, and the command has not reached all nodes";

/// Largest number of rounds while slots move atomically.
const MAX_ROUNDS: u32 = 16;

/// Number of rounds while MIGRATE moves keys, which may go on for hours. A key that has slipped
/// through the first round is on its new node in the later ones.
const ROUNDS_WITH_OPEN_SLOTS: u32 = 3;

/// The servers that get a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The owner of the first slot that has one.
    FirstOwner,
    /// The primaries with slots.
    Owners,
    /// All that have keys, even while these move. The command may run several times.
    Keys,
    /// All primaries, as those without slots may get some.
    Primaries,
    /// All known servers.
    Servers,
}

/// A command for several servers.
#[derive(Debug)]
pub(super) struct Everywhere {
    command: Command,
    merge: Merge,
    reach: Reach,
    round: u32,
    /// Start of this round.
    pub(super) since: SteadyMillis,
    goals: Vec<Goal>,
    /// The servers that have answered the present requests.
    pub(super) nodes: OrderedSet<Node>,
    /// The reply of this round and its servers, while these are asked about their slots.
    unchecked: Option<(Vec<u8>, OrderedSet<Node>)>,
    /// The encoded keys that disturbed rounds have listed.
    listed: BTreeSet<Vec<u8>>,
}

impl Forwarder {
    /// Number of primaries with data.
    pub fn primaries(&self) -> usize {
        self.topology.all_primaries().len()
    }

    pub(super) fn everywhere(
        &mut self,
        sender: Sender<'_>,
        command: Command,
        merge: Merge,
        reach: Reach,
    ) {
        let mut all = Box::new(Everywhere {
            command,
            merge,
            reach,
            round: 0,
            since: self.now,
            goals: Vec::new(),
            nodes: OrderedSet::new(),
            unchecked: None,
            listed: BTreeSet::new(),
        });
        let parts = all.begin_round(&self.topology, self.now);
        self.begin_parts(sender, parts, Scope::Everywhere(all));
    }
}

impl Everywhere {
    fn begin_round(&mut self, topology: &Topology, now: SteadyMillis) -> Vec<Command> {
        // A pause lets a move end.
        let pause = i64::from(self.round).pow(2);
        self.round += 1;
        (self.since, self.goals) = (SteadyMillis(now.0 + pause), topology.all_primaries());
        if self.reach == Reach::FirstOwner {
            self.goals.truncate(1);
        }
        if self.round > 1 || matches!(self.reach, Reach::Primaries | Reach::Servers) {
            self.goals
                .extend(topology.besides_owners(self.reach != Reach::Servers));
        }
        copies(&self.command, &self.goals)
    }

    /// Handles the replies of all servers.
    pub(super) fn take(
        &mut self,
        replies: &[&[u8]],
        topology: &Topology,
        now: SteadyMillis,
    ) -> Next {
        let nodes = std::mem::take(&mut self.nodes);
        if let Some((reply, asked)) = self.unchecked.take() {
            return self.check(reply, replies, nodes == asked, topology, now);
        }
        let reply = merged(self.merge, replies, self.command.writes);
        match (self.reach, nodes.len() < replies.len()) {
            _ if is_error(&reply) || self.merge == Merge::Success => Next::Reply(reply),
            (Reach::Keys, true) if self.round < MAX_ROUNDS => {
                Next::Parts(self.begin_round(topology, now))
            }
            (_, true) => Next::Reply(error_reply(NODE_MISSED)),
            (Reach::Keys, false) => {
                let mut question = Command {
                    request: Vec::new(),
                    writes: false,
                    ..self.command.clone()
                };
                write_control(&mut question.request, "SLOTS");
                self.unchecked = Some((reply, nodes));
                Next::Parts(copies(&question, &self.goals))
            }
            (_, false) => Next::Reply(reply),
        }
    }

    /// Decides about a round by the `reports` of FORWARD SLOTS.
    fn check(
        &mut self,
        reply: Vec<u8>,
        reports: &[&[u8]],
        has_same_nodes: bool,
        topology: &Topology,
        now: SteadyMillis,
    ) -> Next {
        let (mut covered, mut has_open_slots) = (0_i64, false);
        let mut is_undisturbed = has_same_nodes;
        for report in reports {
            let [slots, age, open] = counts(report)[..] else {
                is_undisturbed = false;
                continue;
            };
            covered = covered.saturating_add(slots);
            has_open_slots |= open > 0;
            is_undisturbed &= open == 0 && age > now.0 - self.since.0 + 1;
        }
        if is_undisturbed && covered >= topology.owned_slots as i64 {
            return Next::Reply(reply);
        }
        self.listed
            .extend(array_elements(&reply).into_iter().map(Vec::from));
        let rounds = if has_open_slots {
            ROUNDS_WITH_OPEN_SLOTS
        } else {
            MAX_ROUNDS
        };
        match self.merge {
            _ if self.round < rounds => Next::Parts(self.begin_round(topology, now)),
            Merge::Concat => Next::Reply(array_of(&self.listed)),
            _ => Next::Reply(reply),
        }
    }
}
