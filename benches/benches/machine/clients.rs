//! A simulated program with many connections, each of which sends a pipeline and waits for its replies.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::Duration;

use darter_benches::replies::Replies;
use darter_benches::zipf::random;
use hdrhistogram::Histogram;
use runtime::simulation::{Arrivals, ClientSocket, Costs, spend, wait_for};

use crate::run::Case;
use crate::workload::{Extra, Requests, on_queue};

/// Time from a send of the server until the next request of a remote client arrives.
const ROUND_TRIP: Duration = Duration::from_micros(100);

/// The state that the program shares with the benchmark.
pub(crate) struct Control {
    /// Pipelines a second that are due, at random times. With None each connection sends again at once.
    pub offered: Cell<Option<f64>>,
    /// Microseconds from the time at which each pipeline was due until its last reply.
    pub latencies: RefCell<Histogram<u64>>,
    pub is_over: Cell<bool>,
}

impl Default for Control {
    fn default() -> Self {
        Control {
            offered: Cell::default(),
            latencies: RefCell::new(Histogram::new(2).expect("the precision is valid")),
            is_over: Cell::default(),
        }
    }
}

struct Connection {
    socket: ClientSocket,
    replies: Replies,
    /// The pipeline that it always sends, instead of a random one.
    fixed: Option<Vec<u8>>,
}

/// The pipelines that a client has under way: its own, and that of its worker.
#[derive(Clone, Default)]
struct Round {
    due: Duration,
    unanswered: usize,
}

/// The connections, and the requests that they send.
pub(crate) struct Clients {
    /// One for each client, and then one for the worker of each, if they have workers.
    connections: Vec<Connection>,
    /// By client.
    rounds: Vec<Round>,
    reconnects: bool,
    /// The clients without a request under way.
    free: VecDeque<usize>,
    arrivals: Arrivals,
    requests: Requests,
    /// For a program on the server's machine, which pays for its sockets and has no round trip.
    local_costs: Option<Costs>,
    next_due: Duration,
    dice: u64,
}

impl Clients {
    pub(crate) fn new(case: &Case, connect: impl Fn() -> ClientSocket) -> Self {
        let (clients, workload) = (case.connections, case.workload);
        let has_workers = workload.extra == Some(Extra::Workers);
        let arrivals = Arrivals::default();
        let open = |number: usize| {
            let socket = connect();
            socket.report_to(&arrivals, number);
            let fixed = match number.checked_sub(clients) {
                None => has_workers.then(|| on_queue(workload.command, number, case.depth)),
                Some(client) => {
                    // A worker is one pipeline ahead, so that it waits when its jobs arrive.
                    let pops = on_queue("BLPOP queue 0", client, case.depth);
                    socket.send(&pops);
                    Some(pops)
                }
            };
            Connection {
                socket,
                replies: Replies::default(),
                fixed,
            }
        };
        let workers = if has_workers { clients } else { 0 };
        Clients {
            connections: (0..clients + workers).map(open).collect(),
            rounds: vec![Round::default(); clients],
            reconnects: workload.extra == Some(Extra::Reconnects),
            free: (0..clients).collect(),
            arrivals,
            requests: Requests::new(workload, case.depth, case.keys),
            local_costs: case.is_local.then_some(case.costs),
            next_due: Duration::ZERO,
            dice: 1,
        }
    }

    /// Runs on a simulated thread until the benchmark is over.
    pub(crate) fn run(mut self, control: &Control) {
        let round_trip = if self.local_costs.is_some() {
            Duration::ZERO
        } else {
            ROUND_TRIP
        };
        self.next_due = now();
        while !control.is_over.get() {
            self.send_due(control.offered.get());
            let arrival = self
                .arrivals
                .borrow()
                .front()
                .map(|arrival| arrival.time + round_trip);
            if arrival.is_some_and(|time| time <= now() || round_trip.is_zero()) {
                self.receive(control);
            } else if round_trip.is_zero() && self.free.is_empty() {
                wait_for(|| (!self.arrivals.borrow().is_empty()).then_some(()));
            } else {
                let mut wake = arrival.unwrap_or(now() + ROUND_TRIP);
                if !self.free.is_empty() {
                    wake = wake.min(self.next_due);
                }
                runtime::thread::sleep(wake.saturating_sub(now()));
            }
        }
    }

    fn send_due(&mut self, offered: Option<f64>) {
        if offered.is_none() {
            self.next_due = now();
        }
        while self.next_due <= now()
            && let Some(client) = self.free.pop_front()
        {
            self.rounds[client].due = self.next_due;
            for number in (client..self.connections.len()).step_by(self.rounds.len()) {
                self.rounds[client].unanswered += 1;
                self.send(number);
            }
            if let Some(rate) = offered {
                let chance = (random(&mut self.dice) | 1) as f64 / u64::MAX as f64;
                self.next_due += Duration::from_secs_f64(chance.ln().abs() / rate);
            }
        }
    }

    fn send(&mut self, number: usize) {
        let connection = &mut self.connections[number];
        connection.replies.expect(self.requests.depth());
        let any = self.requests.pipeline(random(&mut self.dice));
        let bytes = connection.fixed.as_deref().unwrap_or(any);
        if let Some(costs) = &self.local_costs {
            spend(costs.send_of(bytes.len()) + f64::from(self.reconnects) * costs.connection);
        }
        if self.reconnects {
            connection.socket.reconnect();
        }
        connection.socket.send(bytes);
    }

    fn receive(&mut self, control: &Control) {
        let arrival = self
            .arrivals
            .borrow_mut()
            .pop_front()
            .expect("something has arrived");
        let connection = &mut self.connections[arrival.connection];
        let bytes = connection.socket.take_received();
        if let Some(costs) = &self.local_costs {
            spend(costs.receive_of(bytes.len()));
        }
        if !bytes.is_empty()
            && connection
                .replies
                .consume(&bytes)
                .expect("each command succeeds")
        {
            let client = arrival.connection % self.rounds.len();
            let round = &mut self.rounds[client];
            round.unanswered -= 1;
            if round.unanswered == 0 {
                *control.latencies.borrow_mut() +=
                    now().saturating_sub(round.due).as_micros() as u64;
                self.free.push_back(client);
            }
        }
    }
}

fn now() -> Duration {
    runtime::clock::uptime()
}
