//! A whole server without sockets or clocks. Its cores run in turns, and messages are delivered by the test. Only files are
//! written by threads, for which [`HandDriven::settle`] waits.
//!
//! Invariants:
//! - Time is a counter that increases with every turn, so each flush is complete before the next core takes its logical time.
//! - Replies of a core leave after its flush, as in the real driver.
//! - The sender of brief requests visits their receiver, as in the real driver: always if that sleeps, otherwise at times.
//! - While messages run, the core's time is only known to be later than its last tick, as in the real driver.

use std::collections::VecDeque;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use engine::keyspace::key::HashSeed;
use engine::order::{ShardId, Stamp, Tag};
use engine::shard::tiering::{Offloading, TierFigures};
use engine::tier::Job;
use engine::time::{SteadyMillis, UnixMillis};
use persistence::disk::MemoryDisk;
use runtime::net::{ConnId, Detachment, PeerAddr};
use server::commands;
use server::config::load::Source;
use server::config::settings::Settings;
use server::core::mail::{Answer, Mail, Request};
use server::core::process::Process;
use server::core::visit::is_brief;
use server::core::{Output, ServerCore};

use crate::memory_tier::{Health, MemoryTier};

/// Wall-clock time at the start of a server, in November 2023.
pub const START: UnixMillis = UnixMillis(1_700_000_000_000);
/// Number of rounds after which a server counts as stuck.
const MOST_ROUNDS: usize = 100_000;

/// Pause between rounds while a thread writes a file.
const A_MOMENT: Duration = Duration::from_micros(50);

/// Messages on their way to a core.
#[derive(Default)]
struct Inbox {
    requests: VecDeque<(Tag, Request)>,
    answers: VecDeque<Answer>,
    /// True if a visit has left work for the core's next tick.
    is_notified: bool,
}

impl Inbox {
    fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.answers.is_empty() && !self.is_notified
    }
}

/// A client of a [`HandDriven`] server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientId(usize);

struct Client {
    core: usize,
    conn: ConnId,
    /// Bytes sent by the client that its core has not received yet.
    sent: Vec<u8>,
    received: Vec<u8>,
    is_open: bool,
    /// Descriptor that represents its socket while it is on the way to another core.
    detached: Option<RawFd>,
}

/// A whole server that the test drives step by step.
pub struct HandDriven {
    cores: Vec<ServerCore>,
    inboxes: Vec<Inbox>,
    clients: Vec<Client>,
    time: u64,
    /// Time of each core's last tick.
    ticks: Vec<u64>,
    /// A core that does not run, if any.
    hanging: Option<usize>,
    /// A core that does not run until it is needed, if any.
    sleeping: Option<usize>,
    now: UnixMillis,
    steady: SteadyMillis,
    /// With `tier-dir`: the file of each core, and its jobs that have not run.
    tiers: Vec<(Arc<MemoryTier>, Vec<Job>)>,
    holds_reads: bool,
    /// True while each turn walks through all keys to offload them, which no real server does.
    pub offloads: bool,
}

impl HandDriven {
    /// Creates a server with `shards` cores.
    pub fn new(shards: u16, settings: Settings) -> Self {
        commands::register();
        let settings = Arc::new(settings);
        let id = "0".repeat(40);
        let mut process = Process::new(shards, HashSeed(17), id, Source::Nowhere);
        process.disk = Arc::new(MemoryDisk::default());
        let process = Arc::new(process);
        let core = |shard| ServerCore::new(shard, process.clone(), settings.clone());
        let mut cores: Vec<ServerCore> = ShardId::first(shards).map(core).collect();
        let open_tier = |core| {
            let file = Arc::new(MemoryTier::default());
            server::tier::open(core, file.clone());
            (file, Vec::new())
        };
        HandDriven {
            tiers: cores
                .iter_mut()
                .filter(|_| settings.tier.dir.is_some())
                .map(open_tier)
                .collect(),
            holds_reads: false,
            offloads: true,
            cores,
            inboxes: ShardId::first(shards).map(|_| Inbox::default()).collect(),
            clients: Vec::new(),
            time: 1,
            ticks: vec![0; usize::from(shards)],
            hanging: None,
            sleeping: None,
            now: START,
            steady: SteadyMillis(0),
        }
    }

    /// Connects a client to the next core, where it stays.
    pub fn connect(&mut self) -> ClientId {
        self.accept(None)
    }

    /// Connects a client to the next core, from where it may be handed over to others.
    pub fn connect_movable(&mut self) -> ClientId {
        self.accept(Some(self.clients.len() as RawFd))
    }

    /// The core that serves a client, or that it has last left.
    pub fn core_of(&self, client: ClientId) -> usize {
        self.clients[client.0].core
    }

    fn accept(&mut self, descriptor: Option<RawFd>) -> ClientId {
        let number = self.clients.len();
        let core = number % self.cores.len();
        let conn = ConnId::from_bits(number as u64);
        let local = PeerAddr::Inet(SocketAddr::from((Ipv4Addr::LOCALHOST, 6379)));
        let peer = PeerAddr::Inet(SocketAddr::from((
            Ipv4Addr::LOCALHOST,
            40_000 + number as u16,
        )));
        self.cores[core].begin_tick(Stamp(self.time), self.now, self.steady);
        self.cores[core].accept(conn, peer, local, descriptor);
        self.clients.push(Client {
            core,
            conn,
            sent: Vec::new(),
            received: Vec::new(),
            is_open: true,
            detached: None,
        });
        ClientId(number)
    }

    /// Sends `bytes` from a client. They are processed in the next [`HandDriven::settle`].
    pub fn send(&mut self, client: ClientId, bytes: &[u8]) {
        self.clients[client.0].sent.extend_from_slice(bytes);
    }

    /// Closes a client's connection.
    pub fn leave(&mut self, client: ClientId) {
        let client = &mut self.clients[client.0];
        client.is_open = false;
        self.cores[client.core].broke(client.conn);
    }

    /// Closes a client's sending side, which is also how a server sees an orderly close.
    pub fn end_input(&mut self, client: ClientId) {
        let client = &self.clients[client.0];
        self.cores[client.core].ended(client.conn);
    }

    /// True if the server has finished its shutdown.
    pub fn has_ended(&self) -> bool {
        self.cores[0].context.process.is_shutting_down()
    }

    /// True if the server has not closed the connection.
    pub fn is_open(&self, client: ClientId) -> bool {
        self.clients[client.0].is_open
    }

    /// Returns the bytes that a client has received since the last call.
    pub fn take_received(&mut self, client: ClientId) -> Vec<u8> {
        std::mem::take(&mut self.clients[client.0].received)
    }

    /// As [`HandDriven::take_received`], as text.
    ///
    /// # Panics
    /// If the bytes are not UTF-8.
    pub fn take_text(&mut self, client: ClientId) -> String {
        String::from_utf8(self.take_received(client)).expect("the replies are text")
    }

    /// Sends an inline command, settles, and returns the text that the client has received.
    ///
    /// # Panics
    /// As [`HandDriven::settle`] and [`HandDriven::take_text`].
    pub fn ask(&mut self, client: ClientId, line: &str) -> String {
        self.send(client, format!("{line}\r\n").as_bytes());
        self.settle();
        self.take_text(client)
    }

    /// Advances the wall clock, and lets the server do the work that is due.
    ///
    /// # Panics
    /// As [`HandDriven::settle`].
    pub fn pass(&mut self, millis: i64) {
        self.now.0 += millis;
        self.steady.0 += millis;
        self.settle();
    }

    /// Lets reads of the tier wait, or run again.
    pub fn hold_reads(&mut self, holds: bool) {
        self.holds_reads = holds;
        self.settle();
    }

    /// Sets the behaviour of the tier's disk.
    pub fn set_health(&mut self, health: Health) {
        self.tiers
            .iter()
            .for_each(|(file, _)| file.set_health(health));
    }

    /// The figures of all tiers.
    pub fn tier_figures(&self) -> TierFigures {
        let mut sum = TierFigures::default();
        self.cores
            .iter()
            .for_each(|core| sum.add(core.context.engine.shard_ref().tier_figures()));
        sum
    }

    /// Runs the jobs of a core's tier, the last one first.
    fn run_jobs(&mut self, index: usize) {
        let Some((file, jobs)) = self.tiers.get_mut(index) else {
            return;
        };
        let engine = &mut self.cores[index].context.engine;
        // A time slice ends by the real clock, on which no test may depend.
        while self.offloads && matches!(engine.offload_some(self.now), Offloading::Moved(_)) {}
        jobs.extend(std::iter::from_fn(|| {
            engine.shard().tier.as_mut()?.next_job()
        }));
        let due: Vec<Job> = jobs
            .extract_if(.., |job| {
                !(self.holds_reads && matches!(job, Job::Read(_) | Job::ReadPiece(..)))
            })
            .collect();
        for job in due.into_iter().rev() {
            engine.shard().finish_job(job.run(&**file));
            self.inboxes[index].is_notified = true;
        }
    }

    /// Makes a core hang, or lets all run again.
    pub fn hang(&mut self, core: Option<usize>) {
        self.hanging = core;
    }

    /// Lets a core sleep until a message or a visit needs its own thread. Its clients must be silent.
    pub fn let_sleep(&mut self, core: usize) {
        self.sleeping = Some(core);
    }

    /// True if the core of [`HandDriven::let_sleep`] was not woken.
    pub fn sleeps(&self) -> bool {
        self.sleeping.is_some()
    }

    /// Time at which a core wakes up by itself.
    pub fn next_wake(&self, core: usize) -> SteadyMillis {
        self.cores[core].next_wake()
    }

    /// Changes the wall clock by `millis`, which may be negative.
    pub fn set_clock(&mut self, millis: i64) {
        self.now.0 += millis;
    }

    /// Runs the cores in turns until nothing is left to do.
    ///
    /// # Panics
    /// If that takes too many rounds.
    pub fn settle(&mut self) {
        for _ in 0..MOST_ROUNDS {
            // A thread may finish at any moment. Only a round that begins after that is sure to see its result.
            let awaited_files = self.awaits_files();
            (0..self.cores.len()).for_each(|core| self.turn(core));
            let awaits_files = self.awaits_files();
            if !self.is_quiet() {
                continue;
            }
            if awaits_files {
                std::thread::sleep(A_MOMENT);
            } else if !awaited_files {
                return;
            }
        }
        panic!("the server still has work after the last round");
    }

    fn awaits_files(&self) -> bool {
        self.cores.iter().any(ServerCore::awaits_files)
    }

    fn is_quiet(&self) -> bool {
        self.cores.iter().all(|core| {
            !core.context.has_mail_to_send() && !core.has_work() && !core.has_output_to_release()
        }) && (self.inboxes.iter().enumerate())
            .all(|(core, inbox)| inbox.is_empty() || self.hanging == Some(core))
            && self.clients.iter().all(|client| client.sent.is_empty())
    }

    /// Runs a tick of a core, unless it hangs.
    fn turn(&mut self, index: usize) {
        if self.hanging == Some(index) || self.sleeping == Some(index) {
            return;
        }
        self.run_until_flush(index);
        self.finish_turn(index);
    }

    /// Runs a tick of the core `inner` in the middle of one of `outer`: after that has served its clients, and before its flush.
    pub fn overlap(&mut self, outer: usize, inner: usize) {
        self.run_until_flush(outer);
        let hanging = self.hanging.replace(outer);
        self.turn(inner);
        self.hanging = hanging;
        self.time += 1;
        self.finish_turn(outer);
    }

    fn run_until_flush(&mut self, index: usize) {
        self.begin(index);
        let (core, inbox) = (&mut self.cores[index], &mut self.inboxes[index]);
        let clients = &mut self.clients;
        inbox.is_notified = false;
        inbox
            .answers
            .drain(..)
            .for_each(|answer| core.take_answer(answer));
        // Messages arrive turn by turn, so they are already ordered by their stamps.
        for (tag, request) in inbox.requests.drain(..) {
            core.take_request(tag, request, &mut |stream| {
                adopt(clients, &stream.socket, index)
            });
        }
        core.continue_tick(Stamp(self.time), true);
        let is_here = |client: &&mut Client| client.core == index && client.detached.is_none();
        for client in clients.iter_mut().filter(is_here) {
            let bytes = std::mem::take(&mut client.sent);
            if client.is_open && !bytes.is_empty() {
                core.receive(client.conn, &bytes);
            }
        }
        core.end_tick();
        core.send_off_clients(|conn| detach(&mut clients[conn.bits() as usize]));
    }

    fn finish_turn(&mut self, index: usize) {
        self.run_jobs(index);
        self.flush(index);
        self.hand_out(index);
        for other in (0..self.cores.len()).filter(|other| *other != index) {
            let is_lent = self.sleeping == Some(other) || self.time.count_ones().is_multiple_of(2);
            if is_lent && self.hanging != Some(other) && self.is_brief(other) {
                self.visit(other);
            }
        }
        self.sleeping
            .take_if(|core| !self.inboxes[*core].is_empty());
    }

    fn begin(&mut self, index: usize) {
        self.time += 1;
        let last = std::mem::replace(&mut self.ticks[index], self.time);
        self.cores[index].begin_tick(Stamp(last).next(), self.now, self.steady);
    }

    /// True if a core has requests, and nothing else, that a visitor may run.
    fn is_brief(&self, index: usize) -> bool {
        let (core, inbox, mut words) = (&self.cores[index], &self.inboxes[index], 0);
        let mut requests = inbox.requests.iter();
        let is_parked =
            !core.has_work() && !core.context.has_mail_to_send() && inbox.answers.is_empty();
        is_parked
            && !inbox.requests.is_empty()
            && requests.all(|(_, it)| is_brief(&core.context, it, &mut words))
    }

    fn visit(&mut self, index: usize) {
        let planned = self.cores[index].next_wake();
        self.begin(index);
        let core = &mut self.cores[index];
        for (tag, request) in self.inboxes[index].requests.drain(..) {
            core.take_brief(tag, request);
        }
        core.continue_tick(Stamp(self.time), true);
        core.end_visit();
        self.flush(index);
        // Values that the visit has written become cold in the core's next turn.
        let offloads = !self.tiers.is_empty() && self.sleeping != Some(index);
        if self.cores[index].needs_owner_before(planned) || offloads {
            self.sleeping.take_if(|core| *core == index);
            self.inboxes[index].is_notified = true;
        }
    }

    fn flush(&mut self, index: usize) {
        let tag = Tag {
            stamp: Stamp(self.time),
            sender: ShardId(index as u16),
            place: 0,
        };
        let inboxes = &mut self.inboxes;
        self.cores[index].take_mail(|to, mail| match mail {
            Mail::Request(request) => inboxes[to.index()].requests.push_back((tag, request)),
            Mail::Answer(answer) => inboxes[to.index()].answers.push_back(answer),
        });
        self.cores[index].context.engine.flushed();
    }

    fn hand_out(&mut self, index: usize) {
        let (mut sent, mut closed) = (Vec::new(), Vec::new());
        let clients = &mut self.clients;
        self.cores[index].take_output(|output| match output {
            Output::Send(conn, bytes) => {
                clients[conn.bits() as usize]
                    .received
                    .extend_from_slice(&bytes);
                sent.push(conn);
            }
            Output::SendSpliced(conn, replies) => {
                let client = &mut clients[conn.bits() as usize];
                client.received.extend(replies.to_vec());
                sent.push(conn);
            }
            Output::CloseAfterSend(conn) | Output::Close(conn) => closed.push(conn),
            // Pausing is ignored, because clients send no more than their transcript.
            Output::PauseReceive(_) | Output::ResumeReceive(_) => {}
        });
        for conn in sent {
            self.cores[index].set_unsent(conn, 0);
        }
        for conn in closed {
            self.clients[conn.bits() as usize].is_open = false;
            self.cores[index].closed(conn);
        }
    }
}

fn detach(client: &mut Client) -> Detachment {
    let socket = File::open("/dev/null").expect("a descriptor is left");
    client.detached = Some(socket.as_raw_fd());
    Detachment::Done(OwnedFd::from(socket).into())
}

fn adopt(clients: &mut [Client], socket: &OwnedFd, core: usize) -> ConnId {
    let is_its = |client: &&mut Client| client.detached == Some(socket.as_raw_fd());
    let client = clients.iter_mut().find(is_its);
    let client = client.expect("the socket was detached");
    (client.core, client.detached) = (core, None);
    client.conn
}

/// The same settings with a tier to which all values move.
pub fn with_cold_values(mut settings: Settings) -> Settings {
    (settings.tier.dir, settings.tier.always) = (Some(".".into()), true);
    settings
}
