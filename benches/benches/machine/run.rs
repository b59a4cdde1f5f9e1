//! One server on a simulated machine, under load.

use std::rc::Rc;
use std::time::Duration;

use config::command_line::Sources;
use darter_benches::Failure;
use darter_benches::client::append_request;
use darter_benches::replies::Replies;
use darter_tests::simulated_server::{Setup, SimulatedServer};
use runtime::event_loop::CoreId;
use runtime::simulation::{ClientSocket, Conditions, Costs, Program, spend};

use crate::clients::{Clients, Control};
use crate::workload::{Extra, VALUE, Workload, key};

/// Most processors of a machine that has one socket by default.
const ONE_SOCKET: u16 = 32;

/// A machine, a server and its load.
#[derive(Clone)]
pub(crate) struct Case {
    pub costs: Costs,
    pub processors: u16,
    /// By default two on a machine beyond [`ONE_SOCKET`].
    pub sockets: Option<u16>,
    /// By default one for each processor.
    pub cores: Option<u16>,
    pub quota: Option<u32>,
    /// Number of threads of other programs that never sleep.
    pub neighbours: usize,
    /// Lines of the server's configuration.
    pub parameters: String,
    pub workload: Workload,
    /// Number of keys, of 16 bytes each.
    pub keys: u64,
    pub connections: usize,
    pub depth: usize,
    /// True if the clients need the server's processors, too.
    pub is_local: bool,
}

impl Case {
    pub(crate) fn sockets(&self) -> u16 {
        let usual = if self.processors > ONE_SOCKET { 2 } else { 1 };
        self.sockets.unwrap_or(usual).clamp(1, self.processors)
    }
}

/// The results of a period.
pub(crate) struct Figures {
    /// Commands a second.
    pub rate: f64,
    /// Of a pipeline, in microseconds.
    pub p99: f64,
    /// Server time for a command in microseconds, including polling.
    pub cpu: f64,
}

/// The text of INFO.
pub(crate) struct Info(String);

impl Info {
    pub(crate) fn number(&self, field: &str) -> f64 {
        let value = self
            .0
            .lines()
            .find_map(|line| line.strip_prefix(field)?.strip_prefix(':')?.parse().ok());
        value.expect("INFO has the field")
    }
}

/// A running case.
pub(crate) struct Run {
    server: SimulatedServer,
    operator: ClientSocket,
    control: Rc<Control>,
    depth: usize,
}

impl Run {
    /// Starts a server, fills it, and connects the clients. They begin to send when time passes.
    pub(crate) fn start(case: &Case) -> Result<Run, Failure> {
        let flags =
            format!("save \"\"\n{}{}", case.workload.parameters, case.parameters).into_bytes();
        let loaded = config::load::load(
            &Sources {
                flags,
                ..Sources::default()
            },
            &mut std::io::empty(),
        );
        let settings = loaded.map_err(|why| why.to_string())?.settings;
        let conditions = Conditions {
            further_processors: usize::from(case.processors) - 1,
            further_sockets: usize::from(case.sockets()) - 1,
            costs: Some(case.costs),
            quota: case.quota,
            time_flows: true,
            ..Conditions::default()
        };
        let server = SimulatedServer::start(Setup {
            is_fixed: false,
            conditions,
            ..Setup::new(case.cores.unwrap_or(case.processors), settings)
        });
        let run = Run {
            operator: server.connect(CoreId(0)),
            server,
            control: Rc::default(),
            depth: case.depth,
        };
        // A cluster node refuses commands until its cores have their view.
        run.pass(Duration::from_millis(100));
        if case.workload.extra == Some(Extra::Replica) {
            run.add_replica();
        }
        run.fill(case.keys);
        if case.workload.extra == Some(Extra::Subscriber) {
            run.add_subscriber();
        }
        let clients = Clients::new(case, || run.server.connect(CoreId(0)));
        let program = if case.is_local {
            Program::Neighbour
        } else {
            Program::Remote
        };
        let control = run.control.clone();
        run.server
            .machine
            .spawn_as(program, "clients", move || clients.run(&control));
        for _ in 0..case.neighbours {
            run.repeat(Program::Neighbour, || spend(100_000.0));
        }
        Ok(run)
    }

    /// Starts a thread that repeats `step` until the end of the run.
    fn repeat(&self, program: Program, mut step: impl FnMut() + 'static) {
        let control = self.control.clone();
        self.server.machine.spawn_as(program, "other", move || {
            while !control.is_over.get() {
                step();
            }
        });
    }

    /// Connects a replica that drops its stream, and so is never the limit.
    fn add_replica(&self) {
        let socket = self.server.connect(CoreId(0));
        socket.send(b"SYNC\r\n");
        self.repeat(Program::Remote, move || {
            socket.take_received();
            runtime::thread::sleep(Duration::from_millis(1));
        });
        self.pass(Duration::from_secs(2));
        assert!(
            self.info().0.contains("state=online"),
            "the replica is synchronized"
        );
    }

    /// Connects a subscriber and its publisher. Their traffic is small, so any loss of rate is the cost of ordering messages.
    fn add_subscriber(&self) {
        const PUBLISH: &[u8] = b"PUBLISH news text\r\n";
        let [subscriber, publisher] = [(); 2].map(|()| self.server.connect(CoreId(0)));
        subscriber.send(b"SUBSCRIBE news\r\n");
        self.server
            .run_until(|| subscriber.has_received().then_some(()));
        assert_eq!(self.ask(PUBLISH, 1), b":1\r\n", "the subscriber listens");
        self.repeat(Program::Remote, move || {
            subscriber.take_received();
            publisher.take_received();
            publisher.send(PUBLISH);
            runtime::thread::sleep(Duration::from_millis(1));
        });
    }

    /// Writes all keys, slowly enough for one core.
    fn fill(&self, keys: u64) {
        const AT_ONCE: u64 = 1000;
        for first in (0..keys).step_by(AT_ONCE as usize) {
            let mut bytes = Vec::new();
            (first..first + AT_ONCE)
                .for_each(|number| append_request(&mut bytes, &["SET", &key(number), VALUE]));
            self.ask(&bytes, AT_ONCE as usize);
            self.pass(Duration::from_millis(2));
        }
    }

    fn ask(&self, commands: &[u8], count: usize) -> Vec<u8> {
        let mut replies = Replies::default();
        let mut all = Vec::new();
        replies.expect(count);
        self.operator.send(commands);
        // A limit of steps would not do: on a large machine the other cores may take millions meanwhile.
        let deadline = self.server.machine.now() + Duration::from_secs(10);
        loop {
            while !self.operator.has_received() {
                let machine = &self.server.machine;
                assert!(
                    machine.step() && machine.now() < deadline,
                    "the server answers"
                );
            }
            let bytes = self.operator.take_received();
            all.extend_from_slice(&bytes);
            if replies.consume(&bytes).expect("each command succeeds") {
                return all;
            }
        }
    }

    pub(crate) fn info(&self) -> Info {
        Info(
            String::from_utf8_lossy(&self.ask(b"INFO server stats replication\r\n", 1))
                .into_owned(),
        )
    }

    /// Lets the clients send this many commands a second, however late the replies are.
    pub(crate) fn offer(&self, rate: f64) {
        self.control.offered.set(Some(rate / self.depth as f64));
    }

    /// Lets time pass, and returns the results of that period.
    pub(crate) fn pass(&self, length: Duration) -> Figures {
        let machine = &self.server.machine;
        let cpu_before = machine.time_of(Program::Server);
        self.control.latencies.borrow_mut().reset();
        machine.run_for(length);
        let latencies = self.control.latencies.borrow();
        let commands = latencies.len() as f64 * self.depth as f64;
        Figures {
            rate: commands / length.as_secs_f64(),
            p99: latencies.value_at_quantile(0.99) as f64,
            cpu: (machine.time_of(Program::Server) - cpu_before).as_secs_f64() * 1e6 / commands,
        }
    }

    /// Runs until the layout has stayed the same for `calm`, or for about `longest`.
    pub(crate) fn settle(&self, calm: Duration, longest: Duration) {
        let mut before = self.info().number("total_core_reassignments");
        for _ in 0..longest.div_duration_f64(calm).round() as u32 {
            self.pass(calm);
            let after = self.info().number("total_core_reassignments");
            if std::mem::replace(&mut before, after) == after {
                return;
            }
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.control.is_over.set(true);
    }
}
