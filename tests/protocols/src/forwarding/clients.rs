//! Clients with pipelines, and the gate that passes their commands to the forwarder.

use std::collections::VecDeque;
use std::sync::Arc;

use cluster::forwarding::owner::Role;
use cluster::forwarding::wire::{write_args, write_control};
use cluster::forwarding::{
    ClientId, Command, Decision, Event, Goal, Identity, JobKind, Load, LocalRead, Sender, Split,
    WatchRoute, Writes,
};
use engine::command::args::OwnedArgs;
use engine::command::route::Merge;
use engine::order::UnblockReason;
use engine::resp::command::write_words;
use engine::time::SteadyMillis;

use super::changes::{KEYS, name_of, slot_of};
use super::ledger::Kind;
use super::owner::{Call, Progress};
use super::world::World;
use super::{Fault, Figure, Violation};
use cluster::forwarding::{Division, Reach};

/// A connection to `plain-port`. The number of a command is also the place of its reply.
#[derive(Default)]
pub(super) struct Client {
    pub(super) server: usize,
    pub(super) is_open: bool,
    pub(super) is_held: bool,
    identity: Arc<Identity>,
    /// True if it writes seldom, so that a replica can serve it.
    is_reader: bool,
    /// The commands whose replies it has not read.
    pipeline: VecDeque<usize>,
    /// Those that have not passed the gate.
    input: VecDeque<usize>,
    blocked: Option<Blocked>,
}

enum Blocked {
    Here(Call),
    /// The command is a job, with its deadline unless that has passed.
    Forwarded(Option<SteadyMillis>),
}

impl Client {
    pub(super) fn first_unanswered(&self) -> Option<usize> {
        self.pipeline.front().copied().filter(|_| self.is_open)
    }
}

fn id(client: usize) -> ClientId {
    ClientId(client as u64)
}

fn args_of(call: &Call) -> OwnedArgs {
    let mut words = vec![call.command.to_string().into_bytes()];
    words.extend(call.keys.iter().map(|key| name_of(*key).to_vec()));
    words.iter().map(Vec::as_slice).collect()
}

impl World {
    pub(super) fn open_clients(&self) -> Vec<usize> {
        let all = 0..self.clients.len();
        all.filter(|it| self.clients[*it].is_open).collect()
    }

    pub(super) fn load(&self, client: usize) -> Load {
        let server = &self.servers[self.clients[client].server];
        server.forwarder.load(id(client))
    }

    pub(super) fn key_awaited_for_ever(&self, command: usize) -> Option<usize> {
        let entry = &self.ledger.commands[command];
        (entry.kind == Kind::Pop(None)).then(|| entry.keys[0])
    }

    pub(super) fn connect_client(&mut self) {
        // Many use one server, so that they share links.
        let server = self
            .below(2 * self.servers.len())
            .min(self.servers.len() - 1);
        if !self.is_running(server) {
            return;
        }
        let client = Client {
            server,
            is_open: true,
            identity: Arc::new(Identity {
                no_touch: self.one_in(5),
                ..Identity::default()
            }),
            is_reader: self.one_in(3),
            ..Client::default()
        };
        let id = id(self.clients.len());
        self.clients.push(client);
        self.handle(server, Event::Joined(id, Writes::new(self.now)));
    }

    pub(super) fn close_client(&mut self, client: usize) {
        self.trace(format_args!("client {client} closes"));
        self.clients[client].is_open = false;
        if self.fault != Fault::ClientKept {
            self.handle(self.clients[client].server, Event::Left(id(client)));
        }
    }

    /// Lets a client send a pipeline, close, or be unblocked, now and then.
    pub(super) fn act_as_client(&mut self, client: usize) {
        let (choice, state) = (self.below(500), &self.clients[client]);
        match choice {
            _ if !self.is_running(state.server) => {}
            0 => self.close_client(client),
            1..10 if matches!(state.blocked, Some(Blocked::Forwarded(_))) => {
                let event = Event::Cancelled(id(client), UnblockReason::Unblocked);
                self.handle(state.server, event);
            }
            10..80 if state.pipeline.len() < 8 => {
                // Commands on one key stay together on a link.
                let favourite = self.below(KEYS);
                (0..=self.below(6)).for_each(|_| self.send_command(client, favourite));
            }
            _ => {}
        }
    }

    fn send_command(&mut self, client: usize, favourite: usize) {
        let key = [favourite, favourite, self.below(KEYS)][self.below(3)];
        let several = Vec::from_iter((0..3).map(|at| (key + at * 5 / 2) % KEYS));
        let watched = Kind::Transaction { is_watched: true };
        let (kinds, keys) = match self.below(50) {
            _ if self.clients[client].is_reader && !self.one_in(8) => (vec![Kind::Read], vec![key]),
            0 => (vec![Kind::Pop(None)], vec![key]),
            1..3 => (vec![Kind::Pop(Some(self.below(400) as i64))], vec![key]),
            3 => (vec![Kind::Watch, Kind::Read, watched], vec![key]),
            4 => (vec![Kind::Watch, Kind::Watch, Kind::Unwatch], vec![key]),
            5 => (vec![Kind::Everywhere], Vec::new()),
            6 => (vec![Kind::Wait; 1 + self.below(2)], Vec::new()),
            7..9 => (vec![Kind::Read], several),
            9..12 => (vec![Kind::Write], several),
            12..15 => (vec![Kind::Script], vec![key]),
            15..18 => (vec![Kind::Transaction { is_watched: false }], vec![key]),
            18..28 => (vec![Kind::Read], vec![key]),
            _ => (vec![Kind::Write], vec![key]),
        };
        for kind in kinds {
            // The other key of the slot may move before the one that is written.
            let keys = if kind == Kind::Watch {
                vec![(key + KEYS / 2) % KEYS]
            } else {
                keys.clone()
            };
            let command = self.ledger.add(client, kind, keys.clone());
            let server = self.clients[client].server;
            self.trace(format_args!(
                "client {client} at {server}: command {command}, {kind:?} {keys:?}"
            ));
            self.clients[client].pipeline.push_back(command);
            self.clients[client].input.push_back(command);
        }
    }

    pub(super) fn answer(&mut self, client: usize, command: usize, reply: &[u8]) {
        let text = reply.escape_ascii();
        self.trace(format_args!("command {command} gets {text}"));
        if self.ledger.commands[command].client != client {
            self.ledger.blame(Violation::WrongReply, command);
        }
        self.ledger.answer(command, reply);
        let (client, ledger) = (&mut self.clients[client], &mut self.ledger);
        client.blocked = None;
        while let Some(first) = client.first_unanswered()
            && ledger.commands[first].reply.is_some()
        {
            client.pipeline.pop_front();
            ledger.check_order(first);
        }
    }

    /// Passes the commands of a client through the gate, until one is held or blocks.
    pub(super) fn serve_client(&mut self, client: usize) {
        let (server, identity) = (
            self.clients[client].server,
            &self.clients[client].identity.clone(),
        );
        if !self.is_running(server) {
            return;
        }
        let sender = Sender {
            client: id(client),
            identity,
        };
        match self.clients[client].blocked.take() {
            Some(Blocked::Here(call)) => {
                if let Some(job) = self.run_here(client, call) {
                    self.figures.count(Figure::Displaced);
                    self.handle(server, Event::Displaced(sender, job));
                }
            }
            Some(Blocked::Forwarded(Some(deadline))) if deadline <= self.now => {
                self.clients[client].blocked = Some(Blocked::Forwarded(None));
                self.handle(server, Event::TimedOut(sender.client));
            }
            blocked => self.clients[client].blocked = blocked,
        }
        while let state = &self.clients[client]
            && !state.is_held
            && state.blocked.is_none()
            && let Some(command) = state.input.front().copied()
        {
            let call = Call {
                command,
                keys: self.ledger.commands[command].keys.clone(),
                since: self.now,
                is_asking: false,
            };
            match self.pass_gate(sender, call) {
                true => _ = self.clients[client].input.pop_front(),
                false => self.clients[client].is_held = true,
            }
        }
    }

    /// Returns false if the command is held.
    fn pass_gate(&mut self, sender: Sender<'_>, call: Call) -> bool {
        let (client, goal) = (sender.client.0 as usize, self.goal_of(&call));
        let (server, kind) = (
            self.clients[client].server,
            self.ledger.commands[call.command].kind,
        );
        let place_of_watch = self.servers[server].forwarder.route_watched(sender, &goal);
        let event = match kind {
            Kind::Read | Kind::Write | Kind::Script | Kind::Transaction { is_watched: false } => {
                return self.route(sender, call, &goal);
            }
            _ if self.load(client).has_jobs() => return false,
            Kind::Pop(_) => return self.route(sender, call, &goal),
            Kind::Everywhere => {
                Event::Everywhere(sender, self.make_job(&call), Merge::Sum, Reach::Keys)
            }
            Kind::Wait => Event::Wait(sender, self.make_job(&call), vec![1]),
            Kind::Watch => {
                self.handle(server, Event::Watch(sender.client, goal));
                Event::Forward(sender, self.make_job(&call))
            }
            Kind::Transaction { .. } if place_of_watch == Ok(WatchRoute::Leased) => {
                Event::Forward(sender, self.make_job(&call))
            }
            Kind::Transaction { .. } => {
                self.answer(client, call.command, b"*-1\r\n");
                Event::Unwatch(sender.client)
            }
            Kind::Unwatch => {
                self.answer(client, call.command, b"+OK\r\n");
                Event::Unwatch(sender.client)
            }
        };
        self.handle(server, event);
        true
    }

    fn route(&mut self, sender: Sender<'_>, call: Call, goal: &Goal) -> bool {
        let client = sender.client.0 as usize;
        let server = self.clients[client].server;
        let writes = self.ledger.commands[call.command].kind.writes();
        let reads_here = !writes && self.may_read_here(server, sender, goal);
        let forwarder = &self.servers[server].forwarder;
        match forwarder.route(sender.client, goal, writes, reads_here) {
            Decision::Hold => return false,
            Decision::Here if reads_here => {
                self.figures.count(Figure::LocalRead);
                for key in call.keys.iter().copied() {
                    let offset = self.servers[server].replica.keys[key];
                    self.ledger.check_copy(call.command, key, offset);
                }
                let reply = self.record(&call);
                self.answer(client, call.command, &reply);
            }
            Decision::Here => match self.run_here(client, call) {
                Some(job) => self.handle(server, Event::Forward(sender, job)),
                None if writes => self.handle(server, Event::WroteHere(sender.client)),
                None => {}
            },
            Decision::Forward => {
                let job = self.make_job(&call);
                self.handle(server, Event::Forward(sender, job));
            }
            Decision::SeveralNodes => {
                self.figures.count(Figure::Split);
                let args = args_of(&call);
                let split = Split {
                    place: call.command as u32,
                    commands: &[(args.as_args(), Division::ByKey(1, Merge::ByKey))],
                    is_transaction: false,
                    writes,
                    preface: &[],
                };
                self.handle(server, Event::Split(sender, split));
            }
        }
        true
    }

    fn may_read_here(&mut self, server: usize, sender: Sender<'_>, goal: &Goal) -> bool {
        let state = &self.servers[server];
        if !self.reads_locally || state.as_owner().role == Role::Primary {
            return false;
        }
        match state.forwarder.local_read(sender.client, goal) {
            LocalRead::Allowed => true,
            LocalRead::Denied => false,
            LocalRead::TooEarly => {
                let facts = state.replica;
                self.handle(server, Event::ReadTooEarly(sender, &facts));
                self.fault == Fault::EarlyLocalReads
            }
        }
    }

    /// Runs a command on the client's own server. Returns its job if that server refuses it.
    fn run_here(&mut self, client: usize, call: Call) -> Option<Command> {
        match self.run_call(self.clients[client].server, &call) {
            Progress::Done(reply) => self.answer(client, call.command, &reply),
            Progress::Blocked => self.clients[client].blocked = Some(Blocked::Here(call)),
            Progress::Refused(_) => return Some(self.make_job(&call)),
        }
        None
    }

    fn goal_of(&self, call: &Call) -> Goal {
        let mut goal = Goal::Primary;
        if self.layout.is_cluster() {
            call.keys.iter().for_each(|key| goal.add(slot_of(*key)));
        }
        goal
    }

    /// Encodes a command, and blocks or holds its client as the server does.
    fn make_job(&mut self, call: &Call) -> Command {
        let (entry, mut request) = (&self.ledger.commands[call.command], Vec::new());
        let client = &mut self.clients[entry.client];
        let kind = match entry.kind {
            Kind::Transaction { is_watched } => {
                write_control(&mut request, "MULTI");
                JobKind::Exec {
                    queued: 1,
                    is_watched,
                }
            }
            Kind::Pop(timeout) => {
                let deadline = timeout.map(|millis| SteadyMillis(call.since.0 + millis));
                client.blocked = Some(Blocked::Forwarded(deadline));
                JobKind::Blocking
            }
            Kind::Watch => JobKind::Watch,
            Kind::Wait => JobKind::Wait(b":0\r\n"),
            _ => JobKind::Ordinary,
        };
        client.is_held |= kind.needs_watch();
        write_args(&mut request, &args_of(call).as_args());
        if matches!(kind, JobKind::Exec { .. }) {
            write_words(&mut request, &[b"EXEC"]);
        }
        Command {
            place: call.command as u32,
            request,
            goal: self.goal_of(call),
            kind,
            writes: entry.kind.writes() && self.fault != Fault::WritesAsReads,
        }
    }
}
