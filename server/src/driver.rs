//! Connects a [`ServerCore`] to the runtime's sockets and mesh, and defines the steps of a tick.
//!
//! ```text
//!   turn of the sockets:      submit operations of the last tick, reap completions
//!   before the first event:   take a logical time, run requests of other cores in order        (`begin`)
//!   events:                   parse and run clients' commands
//!   tick:                     background work, clients that can continue, flush, replies to the sockets
//! ```
//!
//! Invariants:
//! - Logical time is taken after completions were reaped and before any input of clients is processed.
//! - Replies are held back while a flush waits for room in the mesh.

mod bursts;

use crate::core::clock::{steady_now, unix_now};
use crate::core::process::WakeCore;
use std::os::fd::AsRawFd;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use engine::time::SteadyMillis;

use crate::core::ServerCore;
use crate::core::mail::{Answer, Mail, Request};
use crate::core::output::Output;
use crate::listeners::sockets::Opened;
use crate::listeners::{Accept, LISTENERS};
use bursts::Bursts;
use runtime::event_loop::{CoreTask, Next};
use runtime::mesh::{Mail as MeshMail, MonotonicClock, Port};
use runtime::net::{ConnId, ListenerId, NetEvent, NetOps};

/// A core's port to the mesh.
pub type ServerPort = Port<Request, Answer, MonotonicClock, WakeCore>;

/// Number of receptions (from clients or cores) after which a busy core wakes the cores it has sent messages to. Waking a
/// sleeping core costs both sides more than many commands do, so messages are batched. A core without other work wakes the
/// receivers at once.
const GATHERED_PER_WAKE: u32 = 8;

/// Longest time a core ignores its sockets while its clients wait for the disk. Most disks finish earlier.
const DISK_PATIENCE: Duration = Duration::from_millis(1);

/// Time after which the monotonic time is read again, in units of the core's meter: at most 0.25 ms, as a unit is at most a
/// nanosecond.
const FRESH: u64 = 250_000;

/// Period in which the port frees unused memory, in milliseconds.
const RELEASE_PERIOD: i64 = 100;

/// A core with its sockets, its mesh port and its listeners.
pub struct Driver {
    core: ServerCore,
    port: ServerPort,
    /// Sockets to listen on at the start.
    opened: Vec<Opened>,
    /// Current listening sockets, each with the index of its listener in [`LISTENERS`].
    listening: Vec<(ListenerId, usize)>,
    begun: bool,
    /// True if clients or other cores have sent something in this tick.
    busy: bool,
    /// Number of receptions since the receivers of this core's messages were woken.
    since_wake: u32,
    /// Time at which [`ServerCore::steady`] was read, on the core's meter.
    times_read: u64,
    /// Time at which the port next frees unused memory.
    next_release: SteadyMillis,
    bursts: Bursts,
}

impl Driver {
    /// A driver for `core`, which will listen on the sockets `opened`.
    pub fn new(core: ServerCore, port: ServerPort, opened: Vec<Opened>) -> Self {
        Driver {
            core,
            port,
            opened,
            listening: Vec::new(),
            begun: false,
            busy: false,
            since_wake: 0,
            times_read: 0u64.wrapping_sub(FRESH),
            next_release: SteadyMillis(0),
            bursts: Bursts::default(),
        }
    }

    /// Takes the logical time and runs the messages that precede it. Has an effect once a tick.
    #[inline]
    fn begin(&mut self) {
        if self.begun {
            return;
        }
        self.begun = true;
        let Driver {
            core,
            port,
            busy,
            since_wake,
            times_read,
            ..
        } = self;
        // The core needs the time before the first message runs. These messages all have earlier stamps.
        let logical = port.logical_time().next();
        let counter = core.engine.shard_ref().meter.now();
        let steady = match counter.wrapping_sub(*times_read) < FRESH {
            true => core.steady,
            false => {
                *times_read = counter;
                steady_now()
            }
        };
        core.begin_tick(logical, unix_now(), steady);
        let before = *since_wake;
        let logical = port.receive(&mut |_, mail| {
            *busy = true;
            *since_wake += 1;
            match mail {
                MeshMail::Message(tag, request) => core.take_request(tag, request),
                MeshMail::Reply(_, answer) => core.take_answer(answer),
            }
        });
        core.continue_tick(logical, *since_wake != before);
        if core.steady >= self.next_release {
            self.next_release = SteadyMillis(core.steady.0 + RELEASE_PERIOD);
            port.release_unused();
        }
    }

    /// Sends the messages that the tick collected. Returns true if replies to clients may be sent.
    fn flush(&mut self) -> bool {
        let Driver { core, port, .. } = self;
        core.take_mail(|to, mail| match mail {
            Mail::Request(request) => port.send(to, request),
            Mail::Answer(answer) => port.reply(to, answer),
        });
        if port.has_unsent() && port.publish().is_some() {
            core.engine.flushed();
        }
        let blocked = port.has_unsent();
        core.set_flush_blocked(blocked);
        !blocked
    }

    /// Wakes the receivers of this core's messages, unless more messages for them are likely to follow soon.
    ///
    /// Invariant: a core wakes all receivers before it sleeps.
    fn wake(&mut self) {
        let is_last = self.core.process.is_shutting_down();
        if !self.busy || self.since_wake >= GATHERED_PER_WAKE || is_last {
            self.port.wake_receivers();
            self.since_wake = 0;
        }
    }

    fn hand_out(&mut self, ops: &mut NetOps) {
        self.core.take_output(|output| match output {
            Output::Send(conn, bytes) => ops.send(conn, bytes),
            Output::CloseAfterSend(conn) => ops.close_after_send(conn),
            Output::Close(conn) => ops.close(conn),
            Output::PauseReceive(conn) => ops.pause_receive(conn),
            Output::ResumeReceive(conn) => ops.resume_receive(conn),
        });
    }

    /// Listens on new sockets, and then closes the former ones of the same listeners.
    fn listen(&mut self, ops: &mut NetOps, opened: Vec<Opened>) {
        for Opened { listener, sockets } in opened {
            let is_former = |(_, of): &mut (ListenerId, usize)| *of == listener;
            let former: Vec<_> = self.listening.extract_if(.., is_former).collect();
            for (socket, kind) in sockets {
                self.listening.push((ops.listen(socket, kind), listener));
            }
            former.into_iter().for_each(|(id, _)| ops.unlisten(id));
        }
    }

    /// The function that takes over the connections of a listening socket. Sockets that are not listened on any more cause no
    /// events, so there always is one.
    fn accept_of(&self, socket: ListenerId) -> Accept {
        let mut listening = self.listening.iter();
        let (_, listener) = listening
            .find(|(id, _)| *id == socket)
            .expect("connections come from current listeners");
        LISTENERS[*listener].accept
    }

    /// Applies changed settings to the sockets. This precedes the flush, because a client that sees the new port in force must
    /// not reach the old one.
    fn reconfigure(&mut self, ops: &mut NetOps) {
        if let Some(keepalive) = self.core.take_keepalive() {
            ops.set_keepalive(keepalive);
        }
        if let Some(listeners) = self.core.take_listeners() {
            self.listen(ops, listeners);
        }
        self.core.open_links(|socket| ops.adopt_connecting(socket));
    }

    /// Handles a sent buffer. Usually nothing waits for it, so no tick is needed.
    fn sent(&mut self, ops: &NetOps, conn: ConnId, buffer: Vec<u8>) {
        let unsent = ops.unsent(conn);
        if unsent > 0 || !self.times_are_fresh() || self.core.waits_for_output(conn) {
            self.begin();
        }
        self.core.reuse(buffer);
        self.core.set_unsent(conn, unsent);
    }

    /// True if the times of the last tick are still precise enough.
    fn times_are_fresh(&self) -> bool {
        let now = self.core.engine.shard_ref().meter.now();
        now.wrapping_sub(self.times_read) < FRESH
    }

    fn next(&mut self, now: Instant) -> Next {
        if self.core.process.is_shutting_down() {
            return Next::Stop;
        }
        let unsent = self.port.has_unsent() || self.port.has_unwoken();
        if self.core.has_work() || self.core.has_links_to_open() || unsent || self.has_mail() {
            return Next::Again;
        }
        let wait = (self.core.next_wake().0 - self.core.steady.0).clamp(1, 1000);
        let wake = now + Duration::from_millis(wait as u64);
        let sooner = [
            self.core.next_round(),
            self.core.walk_rests_until(),
            self.core.next_defrag(),
        ];
        let until = sooner.into_iter().flatten().fold(wake, Instant::min);
        // Other clients' commands keep the core busy while the disk writes.
        if self.core.waits_for_disk() && self.bursts.are_usual(&self.core.statistics.counts) {
            return Next::Listen(until);
        }
        // Clients that wait for the same sync return together, so their next commands can share a tick.
        if let Some((clients, back)) = self.core.awaited_clients(now) {
            return Next::Gather(clients, until.min(back));
        }
        match self.core.awaits_disk() {
            // New commands would not be answered before those that already wait.
            true => Next::Doze(until.min(now + DISK_PATIENCE)),
            false => Next::Park(Some(until)),
        }
    }
}

impl CoreTask for Driver {
    fn on_start(&mut self, ops: &mut NetOps) {
        let opened = std::mem::take(&mut self.opened);
        self.listen(ops, opened);
        self.core.process.budget.note(self.core.me());
        self.core.process.memory.thread_started();
        // Counted here, because INFO may be answered before the main thread knows that all cores run.
        let on_epoll = &self.core.process.on_epoll;
        on_epoll.fetch_add(ops.is_on_epoll().into(), Ordering::Relaxed);
    }

    fn on_event(&mut self, ops: &mut NetOps, event: NetEvent<'_>) {
        if !matches!(event, NetEvent::Sent { .. }) {
            self.begin();
        }
        match event {
            NetEvent::Accepted {
                listener,
                conn,
                peer,
                local,
            } => {
                let descriptor = ops.fd(conn).map(|fd| fd.as_raw_fd());
                let accept = self.accept_of(listener);
                accept(&mut self.core, conn, peer, local, descriptor);
            }
            NetEvent::Connected { conn } => self.core.link_connected(conn),
            NetEvent::Received { conn, bytes } => {
                self.busy = true;
                self.since_wake += 1;
                self.core.note_heard();
                self.core.receive(conn, bytes);
            }
            NetEvent::Ended { conn } => self.core.ended(conn),
            NetEvent::Progressed { conn } => self.core.progressed(conn),
            NetEvent::Sent { conn, buf, .. } => self.sent(ops, conn, buf),
            NetEvent::Closed { conn, reason } => {
                if !self.core.link_closed(conn, reason) {
                    self.core.closed(conn);
                }
            }
        }
    }

    fn tick(&mut self, ops: &mut NetOps, now: Instant) -> Next {
        self.begin();
        self.core.end_tick();
        self.reconfigure(ops);
        if self.flush() {
            self.core.clock.moment = now;
            self.hand_out(ops);
        }
        self.wake();
        self.begun = false;
        self.busy = false;
        self.next(now)
    }

    fn is_settled(&self) -> bool {
        !self.begun
    }

    fn has_mail(&self) -> bool {
        self.port.has_mail() || self.core.has_news_of_replicas() || self.core.has_news_of_disk()
    }
}
