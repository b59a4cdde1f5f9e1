//! The bus thread: feeds the state machine with time, sockets and the messages of the cores.

mod actions;
mod role;
mod send_queue;
mod sockets;

use crate::LocalServer;
use crate::exchange::{Asker, Exchange, ToBus, ToCore};
use crate::nodes_file::NodesFile;
use crate::settings::BusSettings;
pub(super) use actions::primary_at;
use cluster::bus::LinkId;
use cluster::commands::question::Description;
use cluster::machine::{Action, ClientId, Event, Facts, Machine, Now, Order, SlotChange, TICK};
use cluster::nodes::Address;
use cluster::slots::SlotSet;
use cluster::view::View;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use parking_lot::Mutex;
use role::Role;
use runtime::clock::{steady_now, unix_now};
use runtime::net::Stream;
use runtime::threads::Threads;
use sockets::{News, Sockets};
use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;
use tls::{Destination, SharedTls, begin_handshake};

/// Pause between two checks whether a silent bus may talk again.
const NAP: Duration = Duration::from_millis(2);
/// Least time in milliseconds without a turn of any core after which the node falls silent. Idle cores turn every 100 ms.
const LEAST_HANG: i64 = 500;
/// Time in milliseconds after CLUSTER FAILOVER in which the replication offset is checked every [`WATCH_PERIOD`] milliseconds:
/// the primary's clients wait until this replica notices that it has everything.
const WATCH_TIME: i64 = 1000;
const WATCH_PERIOD: i64 = 2;

/// Receiver of the state machine's reply to an order.
enum Orderer {
    Client(Asker),
    /// The main thread, which waits until the sender is dropped.
    Shutdown(Sender<()>),
    /// The bus thread itself.
    Bus,
}

/// The parts of a node that exist before the cores run.
pub(super) struct Parts {
    pub(super) exchange: Arc<Exchange>,
    pub(super) machine: Machine,
    /// First actions of the state machine.
    pub(super) actions: Vec<Action>,
    pub(super) settings: BusSettings,
    pub(super) listeners: Vec<OwnedFd>,
    pub(super) file: NodesFile,
}

/// State of the bus thread.
struct Bus {
    server: Arc<dyn LocalServer>,
    threads: Arc<Threads>,
    tls: Arc<SharedTls>,
    exchange: Arc<Exchange>,
    machine: Machine,
    settings: BusSettings,
    sockets: Sockets,
    file: Arc<Mutex<NodesFile>>,
    /// Path of the file for the log, which must not wait for the lock of a save.
    file_name: String,
    role: Role,
    /// The view that the cores have.
    view: Option<Arc<View>>,
    /// Messages for core 0 that this turn has produced.
    for_core: Vec<ToCore>,
    orderers: HashMap<u64, Orderer>,
    orders: u64,
    /// Links whose peer's name is being resolved.
    resolving: HashMap<LinkId, Address>,
    /// Links that could not be opened, which the state machine does not know yet.
    failed: Vec<LinkId>,
    /// Number of links that were closed because too much was unsent.
    overflows: u64,
    next_tick: SteadyMillis,
    watches_offset_until: SteadyMillis,
}

/// Runs the bus until the process ends. `started` gets an error if it can't, and is dropped otherwise.
pub(super) fn run(
    parts: Parts,
    server: Arc<dyn LocalServer>,
    threads: Arc<Threads>,
    tls: Arc<SharedTls>,
    started: Sender<io::Result<()>>,
) {
    let sockets = match Sockets::new(parts.listeners, parts.exchange.waker()) {
        Ok(sockets) => sockets,
        Err(error) => return drop(started.send(Err(error))),
    };
    drop(started);
    let mut bus = Bus {
        server,
        threads,
        tls,
        exchange: parts.exchange,
        machine: parts.machine,
        settings: parts.settings,
        sockets,
        file_name: parts.file.path.display().to_string(),
        file: Arc::new(Mutex::new(parts.file)),
        role: Role::default(),
        view: None,
        for_core: Vec::new(),
        orderers: HashMap::new(),
        orders: 0,
        resolving: HashMap::new(),
        failed: Vec::new(),
        overflows: 0,
        next_tick: steady_now(),
        watches_offset_until: SteadyMillis(0),
    };
    bus.carry_out(parts.actions);

    loop {
        bus.turn();
    }
}

/// Reads both clocks.
pub(super) fn now() -> Now {
    Now {
        steady: steady_now(),
        wall: unix_now(),
    }
}

impl Bus {
    fn turn(&mut self) {
        let before = steady_now();
        let mut timeout = self.next_tick.0 - before.0;
        if before < self.watches_offset_until || self.machine.awaits_offset() {
            timeout = timeout.min(WATCH_PERIOD);
        }
        let news = self.sockets.turn(timeout);
        while self.is_silent() {
            runtime::thread::sleep(NAP);
        }
        self.report_replication();
        // The tick comes first: after a freeze the node has to notice that its time is over before old messages renew it.
        if steady_now() >= self.next_tick {
            self.tick();
        }
        news.into_iter().for_each(|news| self.serve(news));
        let has_publications = self
            .for_core
            .iter()
            .any(|message| matches!(message, ToCore::Deliver(..)));
        self.serve_cores();
        // Further publications stay with their senders. The cores still get answers, as the transaction that holds the queue back
        // may be waiting for one.
        while has_publications && self.server.has_full_queue() {
            runtime::thread::sleep(NAP);
            self.report_replication();
            self.serve_cores();
        }
    }

    /// Takes the messages of the cores, and passes on all that is due.
    fn serve_cores(&mut self) {
        for message in self.exchange.take_for_bus() {
            self.take(message);
        }
        if self.exchange.take_held_publishers() {
            self.threads.wake_all();
        }
        self.flush();
    }

    /// True if the node has to look dead, because it can't serve clients either.
    fn is_silent(&self) -> bool {
        let limit = (self.settings.machine.node_timeout / 2).max(LEAST_HANG);
        let hangs = steady_now().0 - self.server.last_turn().0 > limit;
        let is_stuck = hangs || self.exchange.is_silenced() || self.exchange.is_core_behind();
        is_stuck && !self.threads.are_ending()
    }

    /// Passes an event to the state machine, and carries out its actions.
    fn on(&mut self, event: Event<'_>) {
        let mut actions = Vec::new();
        self.machine.on(event, now(), &mut actions);
        self.carry_out(actions);
    }

    fn report_replication(&mut self) {
        let member = self.server.member();
        if member.is_some() || self.machine.is_member() {
            self.on(Event::Member(member));
            self.server.advise(&self.machine);
        }
        self.on(Event::Replication(self.role.replication(&*self.server)));
        self.server.report_shard(&self.machine);
    }

    fn tick(&mut self) {
        self.server.exchange_fingerprints(&mut self.machine);
        self.next_tick = SteadyMillis(steady_now().0 + TICK);
        self.sockets.release_unused();
        self.close_lagging_links();
        self.on(Event::Tick);
        self.threads.allocations.note_thread();
    }

    fn close_lagging_links(&mut self) {
        let most = self.settings.most_unsent;
        let links = self.sockets.traffic();
        let lagging = links.filter(|(_, traffic)| most > 0 && traffic.used as u64 > most);
        for (link, traffic) in lagging.collect::<Vec<_>>() {
            let known = self.machine.overview(now()).links;
            let info = known.iter().find(|info| info.link == link);
            tracing::warn!(
                node = info.map(|info| info.node.to_string()),
                "A link of the cluster bus is closed: {} unsent bytes exceed cluster-link-sendbuf-limit",
                traffic.used
            );
            self.overflows += 1;
            self.close(link);
        }
    }

    fn serve(&mut self, news: News) {
        match news {
            News::Offered(socket) if self.settings.machine.uses_tls => {
                let exchange = self.exchange.clone();
                let deliver = Box::new(move |arrival| exchange.tell_bus(ToBus::Arrived(arrival)));
                begin_handshake(&self.tls, &self.threads, socket, Destination::Bus(deliver))
            }
            News::Offered(socket) => self.accept(socket.into(), Vec::new()),
            // The state machine has closed it in this turn.
            News::Connected(link, _) | News::Received(link, _) | News::Closed(link)
                if !self.sockets.has(link) => {}
            News::Connected(link, local) => self.on(Event::Connected { link, local }),
            News::Received(link, ref bytes) => self.on(Event::Received { link, bytes }),
            News::Closed(link) => self.close(link),
            News::TlsFailed(peer, why) => {
                self.tls
                    .failures
                    .report("on the cluster bus with", peer, &why)
            }
        }
    }

    /// `input` has arrived on the connection already.
    fn accept(&mut self, stream: Stream, input: Vec<u8>) {
        let Some((link, local, remote)) = self.sockets.accept(stream) else {
            return;
        };
        self.on(Event::Accepted {
            link,
            local,
            remote,
        });
        if !input.is_empty() {
            self.serve(News::Received(link, input));
        }
    }

    fn close(&mut self, link: LinkId) {
        self.sockets.close(link);
        self.on(Event::Closed { link });
    }

    fn configure(&mut self, settings: BusSettings) {
        let former = std::mem::replace(&mut self.settings, settings);
        self.on(Event::Configured(self.settings.machine.clone()));
        // No link may stay plain, and the order of the ports in messages has changed.
        if former.machine.uses_tls != self.settings.machine.uses_tls {
            let links: Vec<_> = self.sockets.traffic().map(|(link, _)| link).collect();
            links
                .into_iter()
                .for_each(|link| self.serve(News::Closed(link)));
        }
    }

    fn take(&mut self, message: ToBus) {
        match message {
            ToBus::Order(asker, order, facts) => self.order(Orderer::Client(asker), order, facts),
            ToBus::Question(asker, question) => {
                let mut description = Box::new(self.describe());
                if question.is_about_jobs() {
                    description.jobs = self.machine.job_reports();
                }
                self.for_core
                    .push(ToCore::Describe(asker, question, description));
            }
            ToBus::ConfirmOrders => self.for_core.push(ToCore::Obeyed),
            ToBus::Inspect(answer) => answer(self.describe().overview),
            ToBus::Publish(publication, is_sharded) => self.on(Event::Published {
                publication,
                is_sharded,
            }),
            ToBus::Configure(settings) if *settings == self.settings => {}
            ToBus::Configure(settings) => self.configure(*settings),
            ToBus::Arrived(arrival) if arrival.has_ended() || !self.settings.machine.uses_tls => {}
            ToBus::Arrived(arrival) => self.accept(arrival.stream, arrival.input),
            ToBus::Transfer(name, progress) => self.on(Event::Transfer(name, progress)),
            ToBus::Followed => self.role.end_change(),
            ToBus::Promoted { epoch } => {
                self.role.end_change();
                self.on(Event::Promoted { epoch });
            }
            ToBus::WritesPaused { offset } => {
                if self.role.complete_pause() {
                    self.on(Event::WritesPaused { offset });
                }
            }
            ToBus::Loaded(slots) => {
                self.account_for_keys(&slots);
                self.report_replication();
                self.on(Event::Loaded(&slots));
                self.server.report_shard(&self.machine);
            }
            ToBus::Definitions(summary) => self.on(Event::Definitions(summary)),
            ToBus::Reached(source) => self.on(Event::Reached(source)),
            ToBus::Saved(save, Ok(())) => self.on(Event::Saved(save)),
            ToBus::Saved(save, Err(error)) => self.on(Event::NotSaved(save, &error.to_string())),
            ToBus::Resolved(link, address) => {
                if let Some(name) = self.resolving.remove(&link) {
                    self.connect_to(link, &name, address);
                }
            }
            ToBus::Addresses(ref host, result) => {
                let result = result.as_deref().map_err(String::as_str);
                self.on(Event::Resolved { host, result });
            }
            ToBus::Stop(done) => {
                self.order(Orderer::Shutdown(done), Order::SaveConfig, Facts::default())
            }
        }
    }

    fn order(&mut self, orderer: Orderer, order: Order, facts: Facts) {
        if matches!(order, Order::Failover(_)) {
            self.watches_offset_until = SteadyMillis(steady_now().0 + WATCH_TIME);
        }
        self.orders += 1;
        self.orderers.insert(self.orders, orderer);
        let client = ClientId(self.orders);
        self.on(Event::Ordered {
            client,
            order,
            facts,
        });
    }

    fn describe(&mut self) -> Description {
        Description {
            overview: self.machine.overview(now()),
            traffic: self.sockets.traffic().collect(),
            overflows: self.overflows,
            jobs: Vec::new(),
        }
    }

    /// Handles loaded keys in slots that this primary does not own. It takes slots without an owner. Those of other nodes
    /// become open, so that `redis-cli --cluster fix` finds their keys.
    fn account_for_keys(&mut self, slots: &SlotSet) {
        let Some(view) = self.view.clone().filter(|view| view.replica_of.is_none()) else {
            return;
        };
        let mut unowned = Vec::new();
        for slot in slots
            .difference(&view.mine)
            .difference(&view.claiming)
            .difference(&view.hidden)
            .iter()
        {
            match view.owner(slot) {
                None => unowned.push(slot),
                Some(_) if view.importing.contains_key(&slot) => {}
                Some(owner) => {
                    let (number, id) = (slot.index(), owner.id);
                    tracing::warn!(node = %id,
                        "Slot {number} has keys here but belongs to {id}: it is marked as importing"
                    );
                    let order = Order::SetSlot(slot, SlotChange::Importing(id));
                    self.order(Orderer::Bus, order, Facts::default());
                }
            }
        }
        if !unowned.is_empty() {
            tracing::info!(
                "{} slots without an owner have keys here: this node takes them",
                unowned.len()
            );
            self.order(Orderer::Bus, Order::AddSlots(unowned), Facts::default());
        }
    }

    fn connect_to(&mut self, link: LinkId, name: &Address, address: Option<SocketAddr>) {
        let connect = |address| {
            let certificates = &self.tls.certificates;
            let session = certificates.session_if(self.settings.machine.uses_tls, name.as_str())?;
            self.sockets
                .connect(link, address, self.settings.source, session)
        };
        if !matches!(address.map(connect), Some(Ok(()))) {
            self.failed.push(link);
        }
    }

    /// Sends the output of this turn to core 0 and to the other nodes.
    fn flush(&mut self) {
        loop {
            if self.exchange.tell_core(std::mem::take(&mut self.for_core)) {
                self.threads.wake(ShardId(0));
            }
            let closed = std::mem::take(&mut self.failed);
            if closed.is_empty() {
                break;
            }
            closed
                .into_iter()
                .for_each(|link| self.on(Event::Closed { link }));
        }
        self.sockets.flush();
        let links = self.sockets.traffic();
        let (count, unsent) = (links.len(), links.map(|(_, it)| it.allocated).sum());
        self.exchange.set_figures(count, unsent);
    }
}
