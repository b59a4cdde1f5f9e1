//! A simulated run: first random events, then a phase without disturbances in which the servers must reach equal data.

use engine::random::Random;
use engine::time::SteadyMillis;
use replication::primary::Limit;

use super::Figures;
use super::around::{Around, Settings};
use super::data::Write;
use super::failure::Failure;
use super::fault::Fault;
use super::feeding::Session;
use super::server::Server;
use super::trace::Trace;
use super::troubles::Mix;
use super::waits::Waits;
use crate::network::SocketId;

/// Number of servers.
pub(super) const SERVERS: usize = 4;
/// Interval of periodic tasks in milliseconds.
const CRON: i64 = 100;
/// Number of intervals within which all servers must have equal data.
const MOST_ROUNDS: usize = 1500;
/// Largest number of full resyncs that a server may need in the final phase: its own, and those caused by its primaries.
const MOST_FULLS: usize = 3;

/// State of a simulated run.
pub(super) struct World {
    pub(super) servers: Vec<Server>,
    pub(super) around: Around,
    pub(super) waits: Waits,
    pub(super) mix: Mix,
    /// Times until which the servers are frozen.
    pub(super) frozen_until: [SteadyMillis; SERVERS],
    next_cron: i64,
}

fn draw_settings(dice: &mut Random) -> Settings {
    let mut one_of = |choices: &[u64]| choices[dice.below(choices.len() as u64) as usize];
    let hard = one_of(&[0, 300, 2000]);
    Settings {
        backlog: one_of(&[100, 400, 2000]),
        backlog_ttl: one_of(&[1000, 20_000]) as i64,
        limit: Limit {
            hard,
            soft: hard / 2,
            soft_time: 2000,
        },
        timeout: 5000,
        ping_period: 1000,
        diskless: one_of(&[0, 50, 100]),
        padding: one_of(&[0, 300]),
        effort: one_of(&[0, 300, 3000]),
    }
}

impl World {
    pub(super) fn new(seed: u64, fault: Fault, trace: Trace) -> Self {
        let mut dice = Random::new(seed ^ 0x5eed_2222_0000);
        let settings = draw_settings(&mut dice);
        let mix = Mix::draw(&mut dice);
        let mut around = Around::new(dice, fault, settings, trace);
        around.window = [100, 1000][around.dice.below(2) as usize];
        let mut servers: Vec<Server> = Vec::new();
        for number in 0..SERVERS {
            let server = Server::new(number, &mut around);
            servers.push(server);
        }
        let mut world = World {
            servers,
            around,
            waits: Waits::default(),
            mix,
            frozen_until: [SteadyMillis(0); SERVERS],
            next_cron: 0,
        };
        for server in &mut world.servers {
            server.record_beginning(None, server.data, &mut world.around);
        }
        world.arrange(0);
        world
    }

    pub(super) fn into_trace(self) -> Trace {
        self.around.trace
    }

    /// Makes two servers replicas of `leader`, and the last one a replica of one of these.
    fn arrange(&mut self, leader: usize) {
        let others: Vec<usize> = (0..SERVERS).filter(|number| *number != leader).collect();
        self.servers[leader].promote(&mut self.around);
        for (index, number) in others.iter().enumerate() {
            let target = if index == 2 { others[0] } else { leader };
            self.servers[*number].follow(target, &mut self.around);
        }
    }

    pub(super) fn is_awake(&self, number: usize) -> bool {
        self.servers[number].is_up && self.around.now >= self.frozen_until[number]
    }

    /// Runs `steps` random events.
    pub(super) fn be_troubled(&mut self, steps: usize) -> Result<(), Failure> {
        if self.around.chance(80) {
            self.flow_until("all have the same", |world| world.is_equal(0))?;
            // Later few replicas have all data at the time of a handover.
            if self.around.chance(50) {
                self.servers[0].begin_failover(None, &mut self.around);
            }
        }
        for _ in 0..steps {
            let millis = self.around.dice.below(self.mix.pace);
            self.pass(millis as i64);
            self.step();
            self.check()?;
        }
        Ok(())
    }

    fn pass(&mut self, millis: i64) {
        self.around.now.0 += millis;
        if self.around.now.0 < self.next_cron {
            return;
        }
        self.next_cron = self.around.now.0 + CRON;
        for number in 0..SERVERS {
            if self.is_awake(number) {
                self.servers[number].cron(&mut self.around);
            }
        }
    }

    fn check(&mut self) -> Result<(), Failure> {
        for server in &self.servers {
            server.check(&mut self.around);
        }
        self.waits.look(&self.servers, &mut self.around);
        self.waits.check(&self.servers, &mut self.around);
        match self.around.take_failure() {
            Some(failure) => Err(failure),
            None => Ok(()),
        }
    }

    /// Connects a replica to its primary, if that is running.
    pub(super) fn dial(&mut self, number: usize) {
        let following = self.servers[number].following.as_ref();
        let Some(following) = following.filter(|following| following.is_dialing) else {
            return;
        };
        let target = following.target;
        let conn = self.servers[target].is_up.then(|| {
            let conn = self.around.network.connect(number, target);
            self.servers[target].sessions.insert(conn, Session::new());
            conn
        });
        self.servers[number].dialed(conn, &mut self.around);
    }

    /// Delivers at most `most` bytes to a socket, or the end of its connection. Returns true if something was delivered.
    pub(super) fn deliver(&mut self, socket: SocketId, most: usize) -> bool {
        let (network, conn) = (&self.around.network, socket.conn());
        let (number, is_hung_up) = (network[socket].host, network.is_hung_up(socket));
        if !self.is_awake(number) || !(network.is_readable(socket) || is_hung_up) {
            return false;
        }
        let server = &mut self.servers[number];
        if socket == conn.opener() {
            // While a server loads a snapshot it does not read, but it notices the end of the connection.
            if server.is_loading() && !is_hung_up {
                return false;
            }
            if !server.following.as_ref().is_some_and(|it| it.has(conn)) {
                return false;
            }
            if is_hung_up {
                server.link_closed(&mut self.around);
            } else {
                let bytes = self.around.network.receive(socket, most);
                server.link_receives(&bytes, &mut self.around);
            }
        } else if is_hung_up {
            server.drop_session(conn, &mut self.around);
        } else {
            let bytes = self.around.network.receive(socket, most);
            server.session_receives(conn, &bytes, &mut self.around);
        }
        true
    }

    /// Makes random writes of a client, all at once.
    pub(super) fn write(&mut self, number: usize) {
        let dice = &mut self.around.dice;
        let count = if dice.below(3) == 0 {
            2 + dice.below(3)
        } else {
            1
        };
        let writes = (0..count).map(|_| Write::draw(dice)).collect();
        self.servers[number].write(writes, &mut self.around);
    }

    /// Ends all disturbances, and checks that all servers reach the same data and position within a limited time.
    pub(super) fn come_to_rest(&mut self) -> Result<Figures, Failure> {
        self.around.trace.say(|| "all is quiet from here".into());
        self.frozen_until = [SteadyMillis(0); SERVERS];
        for server in &mut self.servers {
            if !server.is_up {
                server.start(&mut self.around);
            }
        }
        self.flow_until("nobody loads", |world| {
            !world.servers.iter().any(Server::is_loading)
        })?;
        for server in &mut self.servers {
            server.abort_failover(&mut self.around);
        }
        let leader = self.around.dice.below(SERVERS as u64) as usize;
        self.arrange(leader);
        let before: Vec<usize> = self.servers.iter().map(|server| server.fulls).collect();
        self.flow_until("all have the same", |world| world.is_equal(leader))?;
        for (server, before) in self.servers.iter().zip(before) {
            let fulls = server.fulls - before;
            if fulls > MOST_FULLS {
                let what = format!("{} was synchronized {fulls} times", server.number);
                return Err(Failure::NeedlessResync(what));
            }
        }
        self.write(leader);
        let waits = self.around.figures.waits;
        // Lost connections are noticed within this time.
        let timeout = 5 * self.around.settings.timeout;
        self.waits
            .begin(&mut self.servers[leader], 2, timeout, &mut self.around);
        self.flow_until("the last WAIT ends", |world| world.waits.is_idle())?;
        if self.around.figures.waits == waits {
            return Err(Failure::Restless("the last WAIT is not confirmed".into()));
        }
        self.flow_until("all have the rest", |world| world.is_equal(leader))?;
        Ok(self.around.figures)
    }

    fn flow_until(&mut self, what: &str, is_so: impl Fn(&World) -> bool) -> Result<(), Failure> {
        for _ in 0..MOST_ROUNDS {
            self.flow();
            self.check()?;
            if is_so(self) {
                return Ok(());
            }
            self.pass(CRON);
        }
        let states = self.servers.iter().map(|server| {
            let position = server.position().map(|position| position.to_string());
            let state = server.following.as_ref().map(|it| it.link.state());
            format!("{} at {position:?} {state:?}", server.number)
        });
        let states: Vec<String> = states.collect();
        Err(Failure::Restless(format!("{what}: {}", states.join(", "))))
    }

    /// Processes all pending data.
    fn flow(&mut self) {
        for number in 0..SERVERS {
            self.dial(number);
            let server = &mut self.servers[number];
            server.keep(usize::MAX, &mut self.around);
            server.settle(&mut self.around);
        }
        let mut goes_on = true;
        while goes_on {
            goes_on = false;
            for id in self.around.network.conns() {
                let primary = self.around.network[id.acceptor()].host;
                self.servers[primary].pump(id, &mut self.around);
                goes_on |= self.deliver(id.opener(), usize::MAX);
                goes_on |= self.deliver(id.acceptor(), usize::MAX);
            }
            for server in &mut self.servers {
                server.settle(&mut self.around);
            }
        }
    }

    fn is_equal(&self, leader: usize) -> bool {
        let first = &self.servers[leader];
        self.servers.iter().all(|server| {
            let is_connected = server
                .following
                .as_ref()
                .is_none_or(|it| it.is_connected() && it.is_settled());
            let is_done = server.keeper.is_done() || server.following.is_some();
            is_connected
                && is_done
                && server.position() == first.position()
                && server.data == first.data
        }) && first.position().is_some()
    }
}
