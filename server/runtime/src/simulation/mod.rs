//! A simulated machine for tests: threads, clocks and sockets that follow from a seed.
//!
//! The code above it is what users run: the event loop, sleep and wake-ups, loans, the mesh, and
//! the threads that write files. Each thread is a coroutine on the test's own thread. It runs until
//! it waits, or is interrupted at a [`Point`]; then the seed chooses the next one.
//!
//! The threads may belong to the processes of several [`Host`]s, each with its address, disk and wall clock: see `network.rs`.
//!
//! With [`Conditions::costs`] the machine measures time instead, for benchmarks: see `timed.rs`.
//!
//! Only the feature `simulation` compiles this module and the places that call it.
//!
//! Invariants:
//! - One thread runs at a time, so this finds wrong orders of steps, but no data races.
//! - Time passes only when a thread reads the clock, or when the test lets it pass.

pub(crate) mod atomics;
mod costs;
mod host;
mod lines;
mod machine;
mod network;
mod signal;
mod socket;
mod timed;

use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

pub use costs::Costs;
pub use host::{Host, Process, ProcessState};
pub(crate) use lines::Access;
pub(crate) use machine::{Machine, current, current_process};
pub use network::Route;
pub(crate) use signal::{Signal, Waiters};
pub use socket::{Arrival, Arrivals, ClientSocket};
pub(crate) use socket::{Backlog, Dialled, Wire, dial};
pub use timed::Program;

use crate::event_loop::CoreId;
pub use crate::thread::Point;

/// The ways in which a machine is irregular. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Conditions {
    /// Number of processors beyond the first.
    pub further_processors: usize,
    /// Number of processor sockets beyond the first, on a machine with costs.
    pub further_sockets: usize,
    /// With these, threads run side by side on the processors, and their code takes its real time. Nothing follows from the
    /// seed then, and no core stalls.
    pub costs: Option<Costs>,
    /// Number of processors whose time the server gets at most, on a machine with costs.
    pub quota: Option<u32>,
    /// True if timeouts and the wall clock advance by themselves. Otherwise only
    /// [`Simulation::jump`] moves them, so that a test knows each TTL. Time slices end either way.
    pub time_flows: bool,
    /// A reading of the clock takes up to this long, and may equal the one before. With `None` each
    /// takes a microsecond.
    pub max_reading: Option<Duration>,
    /// Chance in percent that a core stalls at a [`Point`].
    pub stall_percent: u64,
    /// Length of the longest stall.
    pub max_stall: Duration,
    /// Time that each script takes at its end, in which other threads go on.
    pub script_time: Duration,
    /// By core, the chance in percent that a borrower finds it busy with other work.
    pub busy_percent: Vec<u64>,
    /// True if input arrives in pieces of any size.
    pub cuts_input: bool,
    /// True if any listening core may accept a connection, and not only the one that the test has named.
    pub shares_backlog: bool,
    /// A promise that the machine breaks, to show that a test notices it.
    pub defect: Option<Defect>,
}

/// A broken promise of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    /// The clocks of the cores differ.
    SkewedClocks,
    /// Some wake-ups do not end a core's sleep.
    LostWakeUps,
}

/// A simulated machine, as its test controls it.
pub struct Simulation(Rc<Machine>);

impl Simulation {
    /// A machine without threads, whose wall clock shows this time since 1970.
    pub fn new(seed: u64, conditions: Conditions, since_epoch: Duration) -> Self {
        Simulation(Rc::new(Machine::new(seed, conditions, since_epoch)))
    }

    /// Adds a thread. Threads that it starts through [`crate::thread`] are simulated, too.
    pub fn spawn(&self, name: &str, work: impl FnOnce() + 'static) {
        self.spawn_as(Program::Server, name, work);
    }

    /// Adds a thread of any program.
    pub fn spawn_as(&self, program: Program, name: &str, work: impl FnOnce() + 'static) {
        self.0.spawn_as(program, None, name, work);
    }

    /// Lets `span` pass on a machine with costs.
    pub fn run_for(&self, span: Duration) {
        let has_passed = Signal::default();
        let alarm = has_passed.clone();
        self.spawn_as(Program::Remote, "alarm", move || {
            crate::thread::sleep(span);
            alarm.raise();
        });
        while !has_passed.is_raised() && self.step() {}
    }

    /// Time since the start of the machine.
    pub fn now(&self) -> Duration {
        self.0.now()
    }

    /// The processor time of all threads of a program.
    pub fn time_of(&self, program: Program) -> Duration {
        self.0.time_of(program)
    }

    /// Runs one of the threads that can go on. Returns false if all wait.
    ///
    /// # Panics
    /// If that thread does.
    pub fn step(&self) -> bool {
        self.0.step()
    }

    /// Advances the time to the next end of a sleep, or of a wait for at most `max_wait`. Returns
    /// false if there is none: only input or periodic work would make a thread go on.
    pub fn skip_wait(&self, max_wait: Duration) -> bool {
        let next = self.0.next_wake(max_wait);
        next.inspect(|time| self.0.advance_to(*time)).is_some()
    }

    /// Advances all clocks at once, as after a pause of the machine.
    pub fn jump(&self, span: Duration) {
        self.0.jump(span);
    }

    /// Changes only the wall clock.
    pub fn set_wall_clock(&self, change_millis: i64) {
        self.0.set_wall_clock(change_millis);
    }

    /// Stops a core when it next reaches `point`. With `None` it goes on.
    pub fn hold(&self, core: CoreId, point: Option<Point>) {
        self.0.thread_of(core).held_at.set(point);
    }

    /// Number of steps that all threads have run.
    pub fn steps(&self) -> u64 {
        self.0.steps()
    }

    /// Number of steps that the thread of a core has run.
    pub fn steps_of(&self, core: CoreId) -> u64 {
        self.0.thread_of(core).steps.get()
    }

    /// Lets the test answer the connections that the server opens to `address`. The function returns the next one, if there is one.
    pub fn listen(&self, address: SocketAddr) -> impl Fn() -> Option<ClientSocket> + use<> {
        let connections = Rc::<Dialled>::default();
        self.0
            .scripted
            .borrow_mut()
            .insert(address, connections.clone());
        move || connections.borrow_mut().pop_front()
    }

    /// Connects a client to the first listener of a core.
    pub fn connect(&self, core: CoreId, from: SocketAddr, to: SocketAddr) -> ClientSocket {
        ClientSocket::connect(&self.0, core, from, to)
    }
}

/// Hosts and their network. These need [`Conditions::time_flows`].
impl Simulation {
    /// Gives a host power.
    ///
    /// # Panics
    /// If another host has its address.
    pub fn add_host(&self, host: &Rc<Host>) {
        let hosts = &mut self.0.network.borrow_mut().hosts;
        let former = hosts.insert(host.address, host.clone());
        assert!(former.is_none(), "two hosts have one address");
    }

    /// Ends a host with all its processes. Its connections fall silent. The test decides what remains on its disk.
    pub fn cut_power(&self, host: &Rc<Host>) {
        for process in self.0.processes_of(host) {
            self.kill(&process);
        }
        self.0.sockets().unplug(host);
    }

    /// Starts a process. It ends when `main` returns its exit status.
    pub fn start(&self, host: &Rc<Host>, main: impl FnOnce() -> i32 + 'static) -> Rc<Process> {
        self.0.start_process(host, main)
    }

    /// As SIGKILL.
    pub fn kill(&self, process: &Rc<Process>) {
        self.0.end_process(process, ProcessState::Killed);
    }

    /// Lets a host name resolve to `address` from now on.
    pub fn set_name(&self, name: &str, address: IpAddr) {
        let names = &mut self.0.network.borrow_mut().names;
        names.insert(name.to_owned(), address);
    }

    /// Changes one direction between two addresses.
    pub fn set_route(&self, from: IpAddr, to: IpAddr, route: Route) {
        self.0.network.borrow_mut().routes.insert((from, to), route);
    }

    /// Shows `watcher` the sender, the receiver and the bytes of everything that the network delivers.
    pub fn watch_traffic(&self, watcher: impl FnMut(SocketAddr, SocketAddr, &[u8]) + 'static) {
        self.0.network.borrow_mut().watcher = Some(Box::new(watcher));
    }

    /// Runs one thread, or else advances the time to the next event, but not beyond `limit`.
    pub fn step_until(&self, limit: Duration) {
        if !self.step() {
            let next = self.0.next_wake(Duration::MAX);
            self.0
                .advance_to(next.map_or(limit, |next| next.min(limit)));
        }
    }
}

impl Drop for Simulation {
    fn drop(&mut self) {
        self.0.end_threads();
    }
}

fn own_machine() -> Rc<Machine> {
    current().expect("the caller is a simulated thread")
}

/// Lets the calling thread wait until `poll` returns something.
///
/// # Panics
/// If the thread is not simulated.
pub fn wait_for<T>(poll: impl FnMut() -> Option<T>) -> T {
    let result = own_machine().wait_for(None, poll);
    result.expect("a wait without a timeout has a result")
}

/// Lets the calling thread work for this many nanoseconds, on a machine with costs.
///
/// # Panics
/// If the thread is not simulated.
pub fn spend(nanos: f64) {
    let machine = own_machine();
    machine.charge(|_| nanos);
    machine.catch_up();
}

/// Number of steps that all threads of the caller's machine have run.
///
/// # Panics
/// If the thread is not simulated.
pub fn steps() -> u64 {
    own_machine().steps()
}

/// Time since the start of the caller's machine, if the caller is simulated. Unlike a reading of its clocks, this takes no time.
pub fn machine_time() -> Option<Duration> {
    Some(current()?.now())
}

/// Name of the calling thread, if it is simulated.
pub fn thread_name() -> Option<String> {
    Some(current()?.running().name.clone())
}
