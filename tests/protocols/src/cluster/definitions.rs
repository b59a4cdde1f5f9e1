//! Clients that create and drop search indexes, with the real [`Change`], and primaries that catch up.
//!
//! A server handles the requests for it in its tick, so a change takes most of a second, and meets many troubles.
//! Checks: a version has one content; no acknowledged change is undone; no documents are deleted for an index whose
//! drop was acknowledged before; and all primaries end with the same indexes.

use std::collections::{BTreeMap, BTreeSet};

use cluster::definitions::{Answer, Change, Extent, Fetch, Progress, Request, Summary, Version};
use cluster::machine::Event;
use cluster::nodes::NodeId;
use cluster::slots::{Slot, SlotSet};
use engine::random::Random;
use engine::time::SteadyMillis;

use super::failure::Failure;
use super::fault::Fault;
use super::server::Role;
use super::world::World;

/// Few names make concurrent changes meet.
const NAMES: u64 = 3;
/// `plain-timeout`, in milliseconds.
const PATIENCE: i64 = 4000;
/// Milliseconds within which the primaries of a healthy cluster must agree. A flushed node waits for 5 s.
const CATCHING_UP: i64 = 15_000;

/// The search indexes of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Indexes {
    version: Version,
    /// The schema of each name. Each FT.CREATE has a schema of its own, which is also its scope.
    schemas: BTreeMap<u64, u64>,
}

#[derive(Clone, Copy, Debug)]
enum Command {
    Create { name: u64, schema: u64 },
    DropWithDocuments { name: u64 },
}

impl Command {
    /// The indexes after it, or its error.
    fn apply(self, old: &Indexes) -> Result<Indexes, &'static str> {
        let mut new = old.clone();
        let digest = match self {
            Command::Create { name, schema } if new.schemas.insert(name, schema).is_none() => {
                NAMES + schema
            }
            Command::Create { .. } => return Err("Index already exists"),
            Command::DropWithDocuments { name } if new.schemas.remove(&name).is_some() => name,
            Command::DropWithDocuments { .. } => return Err("Unknown Index name"),
        };
        new.version = old.version.next(digest);
        Ok(new)
    }

    /// The schema whose documents it deletes.
    fn scope(self, indexes: &Indexes) -> Option<u64> {
        match self {
            Command::Create { .. } => None,
            Command::DropWithDocuments { name } => indexes.schemas.get(&name).copied(),
        }
    }
}

/// The receiver of a request, as in `plain-port`.
#[derive(Clone, Copy, Debug)]
enum Goal {
    Owner(Slot),
    EmptyPrimary(NodeId),
}

/// A request for one primary.
#[derive(Clone, Debug)]
enum Part {
    Open(Goal),
    /// It has run. A member's reply waits until a replica has the log up to `offset`.
    Held {
        goal: Goal,
        server: usize,
        life: u32,
        offset: u64,
        answer: Answer,
    },
    Answered(Answer),
    LeftOut,
}

#[derive(Clone, Debug)]
struct Running {
    server: usize,
    life: u32,
    command: Command,
    change: Change,
    /// The schemas whose drop was acknowledged before the client sent this command.
    gone_before: BTreeSet<u64>,
    /// The schema that its first check has found.
    meant: Option<u64>,
    /// The time at which the request was sent, or is to be sent if there are no parts.
    since: i64,
    parts: Vec<Part>,
}

/// State of these clients.
#[derive(Clone, Debug, Default)]
pub(super) struct Definers {
    /// None while no new changes begin.
    dice: Option<Random>,
    running: Vec<Running>,
    fetches: BTreeMap<usize, Fetch>,
    contents: BTreeMap<Version, BTreeMap<u64, u64>>,
    schemas: u64,
    has_flushed: bool,
    created: BTreeSet<u64>,
    /// The schemas that a client has begun to drop, and those whose drop was acknowledged.
    doomed: BTreeSet<u64>,
    dropped: BTreeSet<u64>,
}

impl World {
    /// Lets clients change definitions from now on.
    pub(super) fn begin_definitions(&mut self) {
        self.definers.dice = Some(Random::new(self.dice.next_u64()));
    }

    /// Waits until all primaries have the same definitions, and checks them. Returns the number of acknowledged changes.
    pub(super) fn end_definitions(&mut self) -> Result<usize, Failure> {
        self.definers.dice = None;
        let agree =
            |world: &mut World| world.definers.running.is_empty() && world.all_indexes().len() == 1;
        if !agree(self) && self.wait_until("definitions", CATCHING_UP, agree).is_err() {
            let what = format!("{:?} with {:?}", self.all_indexes(), self.definers.running);
            return Err(Failure::Definitions(format!(
                "the primaries differ: {what}"
            )));
        }
        let kept = BTreeSet::from_iter(self.all_indexes()[0].schemas.values().copied());
        let state = &self.definers;
        let mut lost = state
            .created
            .iter()
            .filter(|schema| !kept.contains(schema) && !state.doomed.contains(schema));
        let undone = lost.next().or(kept.intersection(&state.dropped).next());
        match undone.filter(|_| self.keeps_changes()) {
            Some(schema) => Err(Failure::Definitions(format!(
                "a change of schema {schema} was undone"
            ))),
            None => Ok(state.created.len() + state.dropped.len()),
        }
    }

    /// Without `replicas-before-reply`, failovers of all primaries may lose a change, like any write.
    fn keeps_changes(&self) -> bool {
        self.mix.is_calm || self.servers.iter().all(|server| server.member.is_some())
    }

    /// The different definitions of the running primaries.
    fn all_indexes(&self) -> Vec<Indexes> {
        let is_primary = |server: &usize| {
            let it = &self.servers[*server];
            self.is_up(*server) && it.role == Role::Primary && it.view.owned() > 0
        };
        let primaries = (0..self.servers.len()).filter(is_primary);
        let mut all = Vec::from_iter(primaries.map(|server| self.servers[server].data.indexes()));
        all.sort_by_key(|indexes| indexes.version);
        all.dedup();
        all
    }

    pub(super) fn begin_fetch(&mut self, server: usize, fetch: Fetch) {
        if self.fault != Fault::FetchSkipped {
            self.definers.fetches.insert(server, fetch);
        }
    }

    /// The work of a server's tick.
    pub(super) fn tend_definitions(&mut self, server: usize) {
        if !self.servers[server].is_loaded
            || self.definers.dice.is_none() && self.definers.schemas == 0
        {
            return;
        }
        self.complete_fetch(server);
        self.begin_change(server);
        for mut running in std::mem::take(&mut self.definers.running) {
            if running.life != self.servers[running.server].life {
                continue;
            }
            if self.is_awake(running.server) && self.network.is_whole(server, running.server) {
                self.run_parts(server, &mut running);
            }
            if running.server != server || self.advance(&mut running) {
                self.definers.running.push(running);
            }
        }
        let summary = Summary {
            version: self.servers[server].data.indexes().version,
            has_libraries: false,
        };
        self.feed(server, Event::Definitions(summary));
    }

    fn may_write(&self, server: usize) -> bool {
        let it = &self.servers[server];
        it.role == Role::Primary && !it.is_paused
    }

    fn complete_fetch(&mut self, server: usize) {
        let Some(fetch) = self.definers.fetches.remove(&server) else {
            return;
        };
        let is_there = |source: &usize| {
            self.is_awake(*source)
                && self.servers[*source].is_loaded
                && self.network.is_whole(server, *source)
        };
        if let Some(source) = self.find(&fetch.from.id).filter(is_there) {
            let found = self.servers[source].data.indexes();
            if self.may_write(server)
                && fetch.replaces(self.servers[server].data.indexes().version, found.version)
            {
                self.define(server, found);
            }
        }
    }

    fn define(&mut self, server: usize, indexes: Indexes) {
        self.say(|_| format!("{server} has {indexes:?}"));
        let known = self
            .definers
            .contents
            .entry(indexes.version)
            .or_insert_with(|| indexes.schemas.clone());
        if *known != indexes.schemas {
            let what = format!("{indexes:?} has the version of {known:?}");
            self.checks.fail(Failure::Definitions(what));
        }
        self.servers[server].data.define(indexes);
    }

    fn begin_change(&mut self, server: usize) {
        let view = &self.servers[server].view;
        let accepts = self.may_write(server) && view.is_ok && !view.has_failed_owner();
        let state = &mut self.definers;
        let Some(dice) = state
            .dice
            .as_mut()
            .filter(|_| accepts && state.running.len() < 3)
        else {
            return;
        };
        let name = dice.below(NAMES);
        let command = match dice.below(200) {
            0..12 => Command::Create {
                name,
                schema: state.schemas,
            },
            12..20 => Command::DropWithDocuments { name },
            // The simulation's keys stay, so that the check of writes applies.
            20 if !std::mem::replace(&mut state.has_flushed, true) => {
                let version = self.servers[server].data.indexes().version.flushed();
                return self.define(
                    server,
                    Indexes {
                        version,
                        ..Indexes::default()
                    },
                );
            }
            _ => return,
        };
        state.schemas += 1;
        state.running.push(Running {
            server,
            life: self.servers[server].life,
            command,
            change: Change::new(Extent::Cluster, PATIENCE, SteadyMillis(self.now)),
            gone_before: state.dropped.clone(),
            meant: None,
            since: self.now,
            parts: Vec::new(),
        });
        self.say(|_| format!("{server} gets {command:?}"));
    }

    /// Takes the answers of a change on its own server, and sends its next request. Returns false after its end.
    fn advance(&mut self, running: &mut Running) -> bool {
        while self.now >= running.since {
            let answer = match running.change.request() {
                Request::Check { expected } => self.check(running, expected),
                request if running.parts.is_empty() => {
                    (running.parts, running.since) =
                        (self.parts_of(running.server, request), self.now);
                    return true;
                }
                _ => match self.merged_answer(running) {
                    Some(answer) => answer,
                    None => return true,
                },
            };
            running.parts.clear();
            match running.change.take(answer, SteadyMillis(self.now)) {
                Progress::ContinueAt(time) => running.since = time.0,
                Progress::End(result) => {
                    self.say(|_| {
                        format!(
                            "{}: {:?} ends with {result:?}",
                            running.server, running.command
                        )
                    });
                    match (result, running.command) {
                        (Err(_), _) => {}
                        (Ok(()), Command::Create { schema, .. }) => {
                            _ = self.definers.created.insert(schema)
                        }
                        (Ok(()), Command::DropWithDocuments { .. }) => {
                            self.definers.dropped.extend(running.meant)
                        }
                    }
                    return false;
                }
            }
        }
        true
    }

    fn check(&mut self, running: &mut Running, expected: Option<Version>) -> Answer {
        let own = self.servers[running.server].data.indexes();
        if expected.is_some_and(|version| version != own.version) {
            return Answer::Versions(vec![own.version]);
        }
        let scope = running.command.scope(&own);
        running.meant = running.meant.or(scope);
        self.definers.doomed.extend(running.meant);
        match running.command.apply(&own) {
            Ok(new) => Answer::Checked {
                base: own.version,
                next: new.version,
                scope,
            },
            Err(why) => Answer::Error(why.to_owned()),
        }
    }

    fn parts_of(&self, server: usize, request: Request) -> Vec<Part> {
        let view = &self.servers[server].view;
        let (mut owners, mut goals) = (Vec::new(), Vec::new());
        for slot in SlotSet::all().iter() {
            if let Some(owner) = view.owner(slot).filter(|owner| !owners.contains(&owner.id)) {
                owners.push(owner.id);
                goals.push(Goal::Owner(slot));
            }
        }
        let empty = view
            .members
            .iter()
            .filter(|(node, is_primary)| *is_primary && !owners.contains(&node.id));
        goals.extend(empty.map(|(node, _)| Goal::EmptyPrimary(node.id)));
        if matches!(request, Request::Decide { .. }) {
            goals.truncate(1);
        }
        goals.into_iter().map(Part::Open).collect()
    }

    /// Runs the parts of a change that are for this server.
    fn run_parts(&mut self, server: usize, running: &mut Running) {
        for at in 0..running.parts.len() {
            let Part::Open(goal) = running.parts[at] else {
                continue;
            };
            let receiver = match goal {
                Goal::Owner(slot) => self.servers[running.server]
                    .view
                    .owner(slot)
                    .map(|owner| owner.id),
                Goal::EmptyPrimary(id) => Some(id),
            };
            if receiver == self.servers[server].id()
                && self.may_write(server)
                && self.servers[server].view.is_ok
            {
                let before = self.servers[server].data.offset();
                let answer = self.run_request(server, running);
                let it = &self.servers[server];
                let offset = it.data.offset();
                let is_read = running.change.request() == Request::Survey;
                running.parts[at] = match it.member.is_some() && (!is_read || offset != before) {
                    true => Part::Held {
                        goal,
                        server,
                        life: it.life,
                        offset,
                        answer,
                    },
                    false => Part::Answered(answer),
                };
            }
        }
    }

    fn run_request(&mut self, server: usize, running: &Running) -> Answer {
        let own = self.servers[server].data.indexes();
        let scope = running.command.scope(&own);
        let owners = |server: usize| self.servers[server].view.digest_of_owners();
        match running.change.request() {
            Request::Survey if owners(server) != owners(running.server) => {
                return Answer::OtherOwners;
            }
            Request::Purge { scope: meant, .. } if scope != Some(meant) => {
                return Answer::Error("Unknown Index name".to_owned());
            }
            Request::Purge { .. } => {
                self.delete_documents(running, scope);
                return Answer::Purged { has_more: false };
            }
            Request::Decide { base } | Request::Spread { base }
                if own.version == base || self.fault == Fault::VersionIgnored =>
            {
                self.delete_documents(running, scope);
                if let Ok(new) = running.command.apply(&own) {
                    self.define(server, new);
                }
                return Answer::Versions(vec![base]);
            }
            _ => {}
        }
        Answer::Versions(vec![own.version])
    }

    fn delete_documents(&mut self, running: &Running, scope: Option<u64>) {
        let is_stale = |schema: u64| self.keeps_changes() && running.gone_before.contains(&schema);
        if scope.is_some_and(|schema| scope != running.meant || is_stale(schema)) {
            let what = format!("{running:?} deletes the documents of schema {scope:?}");
            self.checks.fail(Failure::Definitions(what));
        }
    }

    /// The answer of all parts, once they have one.
    fn merged_answer(&self, running: &mut Running) -> Option<Answer> {
        let is_decision = matches!(running.change.request(), Request::Decide { .. });
        let is_late = self.now - running.since > PATIENCE;
        for part in &mut running.parts {
            *part = self.reviewed(part.clone(), running.server, is_decision, is_late);
        }
        let mut versions = Vec::new();
        let mut other = None;
        for part in &running.parts {
            match part {
                Part::Open(_) | Part::Held { .. } => return None,
                Part::Answered(Answer::Versions(found)) => versions.extend(found),
                Part::Answered(answer) if !matches!(other, Some(Answer::Error(_))) => {
                    other = Some(answer.clone())
                }
                Part::Answered(_) | Part::LeftOut => {}
            }
        }
        other.or(Some(Answer::Versions(versions)))
    }

    /// A part after what has happened since the last tick of its sender.
    fn reviewed(&self, part: Part, sender: usize, is_decision: bool, is_late: bool) -> Part {
        let error = |why: &str| Part::Answered(Answer::Error(why.to_owned()));
        let members = &self.servers[sender].view.members;
        match part {
            Part::Open(Goal::EmptyPrimary(id))
                if !members
                    .iter()
                    .any(|(node, is_primary)| node.id == id && *is_primary) =>
            {
                Part::LeftOut
            }
            Part::Open(_) if is_late => error("UNAVAILABLE"),
            Part::Held {
                goal,
                server,
                life,
                offset,
                ref answer,
            } => {
                let it = &self.servers[server];
                let has_it = |other: &super::server::Server| {
                    matches!(other.role, Role::Replica { of, .. } if Some(of) == it.id())
                        && other.data.continues_in(&it.data)
                        && other.data.offset() >= offset
                };
                if it.life != life || it.role != Role::Primary || is_late {
                    if is_decision || is_late {
                        error("UNCERTAIN")
                    } else {
                        Part::Open(goal)
                    }
                } else if self.servers.iter().any(has_it) {
                    Part::Answered(answer.clone())
                } else {
                    part
                }
            }
            _ => part,
        }
    }
}
