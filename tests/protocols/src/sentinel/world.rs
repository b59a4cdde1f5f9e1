//! A simulated run: first the disturbances of its plan, then a time without any, in which all processes must agree.

use data::random::Random;

use super::Figures;
use super::around::Around;
use super::client::Client;
use super::event::Event;
use super::failure::{Failure, Rule};
use super::fault::Fault;
use super::ids::Id;
use super::message::Message;
use super::ours::Ours;
use super::plan::Disturbance;
use super::redis::Redis;
use super::server::{Data, Role, Server};
use super::settings::{Kind, Settings};
use super::trace::Trace;

/// Time after the last disturbance within which all must agree, in milliseconds.
const MOST_REST: i64 = 60_000;
/// Additional time if Redis's Sentinels take part: they try again after two failover timeouts, and their tilt ends late.
const REDIS_REST: i64 = 60_000;
/// Period of the checks after the last disturbance.
const EXAMINE_PERIOD: i64 = 500;
/// Number of events that no run needs.
const MOST_EVENTS: usize = 1_000_000;
/// Number of checks in a row that all agree.
const ENOUGH: usize = 3;

/// A Sentinel.
#[derive(Debug)]
pub(super) enum Sentinel {
    Ours(Box<Ours>),
    Redis(Box<Redis>),
}

/// State of a simulated run.
#[derive(Debug)]
pub(super) struct World {
    pub(super) around: Around,
    pub(super) servers: Vec<Server>,
    pub(super) sentinels: Vec<Sentinel>,
    clients: Vec<Client>,
    pub(super) plan: Vec<Disturbance>,
    /// For each disturbance that is in progress, the process that it affects.
    pub(super) active: Vec<Option<usize>>,
    /// Servers that have moved, which Sentinels know only if the primary lists them.
    pub(super) hidden: Vec<bool>,
    rests_at: i64,
    agreed: usize,
}

impl World {
    pub(super) fn new(
        dice: Random,
        settings: Settings,
        plan: Vec<Disturbance>,
        fault: Fault,
        trace: Trace,
    ) -> Self {
        let mut around = Around::new(dice, settings, fault, trace);
        let settings = around.settings.clone();
        let mut servers = Vec::new();
        for node in 0..settings.first_sentinel() {
            let group = node / settings.servers;
            let first = settings.server(group, 0);
            let primary = (node != first).then(|| around.address(first));
            servers.push(Server::new(node, group, primary, &mut around));
        }
        let ids = settings.sentinels.iter();
        let ids: Vec<Id> = ids.map(|_| around.ids.draw(&mut around.dice)).collect();
        let known_ids = settings.knows_all.then_some(&ids[..]);
        let sentinels = settings.sentinels.iter().zip(&ids).enumerate();
        let sentinels = sentinels.map(|(number, (kind, id))| {
            let node = settings.first_sentinel() + number;
            match kind {
                Kind::Ours => Sentinel::Ours(Box::new(Ours::new(node, known_ids, &around))),
                Kind::Redis => Sentinel::Redis(Box::new(Redis::new(node, *id, &around))),
            }
        });
        let sentinels = sentinels.collect();
        let clients = (0..settings.groups).map(|group| {
            let node = settings.first_client() + group;
            Client::new(node, group)
        });
        let ends = plan.iter().map(|disturbance| disturbance.ends);
        World {
            rests_at: ends.max().unwrap_or(0) + 1,
            active: vec![None; plan.len()],
            plan,
            hidden: vec![false; servers.len()],
            servers,
            sentinels,
            clients: clients.collect(),
            around,
            agreed: 0,
        }
    }

    pub(super) fn into_trace(self) -> Trace {
        self.around.trace
    }

    fn begin(&mut self) {
        for server in &mut self.servers {
            server.start(Data::Same, &mut self.around);
        }
        for node in self.around.settings.first_sentinel()..self.around.settings.first_client() {
            self.start_sentinel(node);
        }
        for client in &self.clients {
            self.around.processes[client.node].is_up = true;
            self.around.wake(client.node, 1000);
        }
        for (number, disturbance) in self.plan.iter().enumerate() {
            let queue = &mut self.around.queue;
            queue.push(disturbance.begins, Event::Begin(number as u16));
            queue.push(disturbance.ends, Event::Cease(number as u16));
        }
        self.around.queue.push(self.rests_at, Event::Examine);
    }

    pub(super) fn start_sentinel(&mut self, node: usize) {
        let process = &mut self.around.processes[node];
        (process.is_up, process.is_host_up) = (true, true);
        self.around.release();
        self.around.sentinel_started(node);
        let index = node - self.around.settings.first_sentinel();
        match &mut self.sentinels[index] {
            Sentinel::Ours(ours) => ours.start(&mut self.around),
            Sentinel::Redis(redis) => redis.start(&mut self.around),
        }
    }

    pub(super) fn crash_sentinel(&mut self, node: usize) {
        self.around.say(|| format!("sentinel {node} ends"));
        self.around.figures.crashes += 1;
        self.around.close_all(node, false);
        let process = &mut self.around.processes[node];
        process.is_up = false;
        process.life += 1;
        let index = node - self.around.settings.first_sentinel();
        if let Sentinel::Ours(ours) = &mut self.sentinels[index] {
            ours.crash(&mut self.around);
        }
    }

    /// Runs until all agree, or a rule is violated.
    pub(super) fn run(&mut self) -> Result<Figures, Failure> {
        self.begin();
        loop {
            let Some((time, event)) = self.around.queue.pop_until(i64::MAX) else {
                return Ok(self.around.figures);
            };
            self.around.now = time;
            let is_over = self.handle(event);
            if self.around.figures.events > MOST_EVENTS {
                self.around
                    .fail(Rule::Protocol, format_args!("too many messages or timers"));
            }
            if let Some(failure) = self.around.take_failure() {
                return Err(failure);
            }
            if is_over {
                self.around.figures.seconds += time as usize / 1000;
                return Ok(self.around.figures);
            }
        }
    }

    /// Handles an event. Returns true at the end of the run.
    fn handle(&mut self, event: Event) -> bool {
        self.around.figures.events += 1;
        match event {
            Event::Arrive(socket) => {
                while let Some((node, message)) = self.around.take(socket) {
                    self.deliver(node, socket, message);
                }
            }
            Event::Wake(node) => self.wake(usize::from(node)),
            Event::Disk { node, life } => {
                if let Some((ours, around)) = self.ours(node, life) {
                    ours.disk_done(around);
                }
            }
            Event::Resolve { node, life, name } => {
                if let Some((ours, around)) = self.ours(node, life) {
                    ours.resolved(name, around);
                }
            }
            Event::Crash { node, life } => {
                let node = usize::from(node);
                // Its disturbance starts it again, unless that is over.
                if self.ours(node as u8, life).is_some() && self.is_crash_active(node) {
                    self.crash_sentinel(node);
                }
            }
            Event::Begin(number) => self.begin_trouble(usize::from(number)),
            Event::Cease(number) => self.end_trouble(usize::from(number)),
            Event::Examine => return self.examine(),
        }
        false
    }

    /// Our Sentinel at a process, if the process still is in this run.
    fn ours(&mut self, node: u8, life: u32) -> Option<(&mut Ours, &mut Around)> {
        let process = &self.around.processes[usize::from(node)];
        let index = usize::from(node) - self.around.settings.first_sentinel();
        match &mut self.sentinels[index] {
            Sentinel::Ours(ours) if process.life == life && process.is_up => {
                Some((ours, &mut self.around))
            }
            _ => None,
        }
    }

    fn deliver(&mut self, node: usize, socket: crate::network::SocketId, message: Message) {
        let around = &mut self.around;
        let first = around.settings.first_sentinel();
        if node < first {
            self.servers[node].receive(socket, message, around);
        } else if let Some(sentinel) = self.sentinels.get_mut(node - first) {
            match sentinel {
                Sentinel::Ours(ours) => ours.receive(socket, message, around),
                Sentinel::Redis(redis) => redis.receive(socket, message, around),
            }
        } else {
            let client = node - around.settings.first_client();
            self.clients[client].receive(socket, message, around);
        }
    }

    /// Runs the timer of a process, unless the event is outdated.
    fn wake(&mut self, node: usize) {
        let around = &mut self.around;
        let process = &mut around.processes[node];
        if process.wake != around.now {
            return;
        }
        process.wake = i64::MAX;
        if !process.is_up {
            return;
        }
        let paused_until = process.paused_until;
        if around.now < paused_until {
            around.wake(node, paused_until);
            return;
        }
        let first = around.settings.first_sentinel();
        if node < first {
            self.servers[node].on_timer(around);
        } else if let Some(sentinel) = self.sentinels.get_mut(node - first) {
            match sentinel {
                Sentinel::Ours(ours) => ours.on_timer(around),
                Sentinel::Redis(redis) => redis.on_timer(around),
            }
        } else {
            let client = node - around.settings.first_client();
            self.clients[client].on_timer(around);
        }
    }

    /// Checks whether all processes agree. Returns true at the end of the run.
    fn examine(&mut self) -> bool {
        let now = self.around.now;
        let groups = self.around.settings.groups;
        let disagreement = (0..groups).find_map(|group| self.disagreement(group));
        let Some(what) = disagreement else {
            self.agreed += 1;
            if self.agreed >= ENOUGH {
                let rest = now - self.rests_at - (ENOUGH as i64 - 1) * EXAMINE_PERIOD;
                self.around.figures.rest = rest as usize;
                self.around.figures.longest_rest = rest as usize;
                self.check_writes();
                return true;
            }
            self.around.queue.push(now + EXAMINE_PERIOD, Event::Examine);
            return false;
        };
        self.agreed = 0;
        let timeout = match self.around.settings.is_ours_only() {
            true => MOST_REST,
            false => MOST_REST + REDIS_REST,
        };
        if now - self.rests_at > timeout {
            if self.needs_operator() {
                self.around.figures.disputes += 1;
            } else {
                self.around.fail(Rule::Rest, format_args!("{what}"));
            }
            return true;
        }
        self.around.queue.push(now + EXAMINE_PERIOD, Event::Examine);
        false
    }

    /// True if the Sentinels may disagree for ever: two have led in one epoch, SENTINEL RESET has removed a server that no primary
    /// lists, or the clock of a Sentinel of Redis was set back, which stops its timers.
    fn needs_operator(&self) -> bool {
        let (rules, settings) = (&self.around.rules, &self.around.settings);
        rules.has_disputes()
            || self.sentinels.iter().any(|sentinel| match sentinel {
                Sentinel::Ours(ours) => rules.has_forgotten && ours.lacks_servers(settings),
                Sentinel::Redis(redis) => redis.skew < -MOST_REST,
            })
    }

    /// First deviation from the desired state of a group: one primary, which all servers follow and all Sentinels name.
    fn disagreement(&mut self, group: usize) -> Option<String> {
        let named = match &mut self.sentinels[0] {
            Sentinel::Ours(ours) => ours.primary(group, &mut self.around),
            Sentinel::Redis(redis) => redis.primary(group),
        };
        let named = named.and_then(|address| self.around.owner(address));
        let visible = |server: &&Server| {
            server.group == group && (!self.hidden[server.node] || named == Some(server.node))
        };
        let is_primary = |server: &&Server| matches!(server.role, Role::Primary(_));
        let primaries = self.servers.iter().filter(visible).filter(is_primary);
        let primaries: Vec<usize> = primaries.map(|server| server.node).collect();
        let [primary] = primaries[..] else {
            return Some(format!("the primaries of g{group} are {primaries:?}"));
        };
        let address = self.around.address(primary);
        for server in self.servers.iter().filter(visible) {
            if server.node != primary && server.followed() != Some((address, true)) {
                let (node, followed) = (server.node, server.followed());
                return Some(format!(
                    "server {node} follows {followed:?} instead of {address}"
                ));
            }
        }
        let first = self.around.settings.first_sentinel();
        for (number, sentinel) in self.sentinels.iter_mut().enumerate() {
            let named = match sentinel {
                Sentinel::Ours(ours) => ours.primary(group, &mut self.around),
                Sentinel::Redis(redis) => redis.primary(group),
            };
            if named != Some(address) {
                let node = first + number;
                return Some(format!(
                    "Sentinel {node} names {named:?} instead of {address}"
                ));
            }
        }
        None
    }

    /// Checks at the end of a run that no write was lost that must not be lost.
    fn check_writes(&mut self) {
        let settings = &self.around.settings;
        let is_switched_only = settings.is_peaceful && settings.is_ours_only();
        let is_on_all = settings.awaited_replicas + 1 == settings.servers;
        for group in 0..settings.groups {
            let mut servers = self.servers.iter();
            let is_primary =
                |server: &&Server| server.group == group && matches!(server.role, Role::Primary(_));
            let Some(position) = servers.find(is_primary).map(|server| server.position) else {
                continue;
            };
            let Some(lost) = self.around.lost_write(group, position) else {
                continue;
            };
            let what =
                format_args!("the primary has {position:?}, but a client got a reply for {lost:?}");
            if is_switched_only {
                self.around.fail(Rule::PlannedSwitch, what);
            } else if is_on_all && !self.around.rules.is_data_lost {
                self.around.fail(Rule::Acknowledged, what);
            }
        }
    }
}
