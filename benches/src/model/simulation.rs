//! The event loop of the model: threads that run, sleep and wake each other, and connections that each keep one pipeline in
//! progress. Times are in microseconds.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::mem::{replace, take};

use super::core::Core;
use super::cost::{ByCost, Cost, refills_per_sleep};
use super::scheduler::Scheduler;
use crate::zipf::random;

/// Number of pipelines of each connection that are measured. A quarter as many precede them as a warm-up.
const LAPS: usize = 60;
/// Least number of measured pipelines, so that the 99th percentile rests on 200 of them.
const LEAST_PIPELINES: usize = 20_000;
/// Largest deviation of a network delay from its mean, as a share. Without any, clients would stay in lockstep.
const JITTER: f64 = 0.2;

/// Location of the clients.
#[derive(Clone, Copy, Debug)]
pub enum Clients {
    /// Other machines that answer at once, with this mean delay in each direction. Each core has a processor.
    Remote(f64),
    /// One thread that shares this number of processors with the cores.
    Local(usize),
}

/// A machine and its load. No number may be zero.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// Number of cores.
    pub cores: usize,
    /// Number of connections, distributed evenly over the cores.
    pub connections: usize,
    /// Number of commands in a pipeline.
    pub pipeline: u32,
    /// Location of the clients.
    pub clients: Clients,
}

/// Result of a simulation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Prediction {
    /// Requests per second.
    pub rate: f64,
    /// 99th percentile of the latency of a pipeline, in milliseconds.
    pub p99: f64,
    /// Steps of all cores per request.
    pub steps: ByCost,
}

/// Simulates `setup` with these `prices`.
pub fn predict(setup: Setup, prices: &ByCost, seed: u64) -> Prediction {
    let mut simulation = Simulation::new(setup, *prices, seed);
    (0..setup.connections).for_each(|conn| simulation.send(conn));
    let pipelines = LEAST_PIPELINES.max(LAPS * setup.connections);
    simulation.run(pipelines / 4);
    let begun = simulation.now;
    simulation.run(pipelines);
    let requests = pipelines as f64 * f64::from(setup.pipeline);
    simulation.latencies.sort_by(f64::total_cmp);
    Prediction {
        rate: requests / (simulation.now - begun) * 1e6,
        p99: simulation.latencies[pipelines * 99 / 100] / 1e3,
        steps: simulation.steps.times(1.0 / requests),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// The pipeline of a connection reaches its core.
    Request(usize),
    /// The replies of a connection reach its remote client.
    Reply(usize),
    /// A thread that was woken can run.
    Runnable(usize),
    /// A thread has finished its action.
    Done(usize),
    /// The window of a core's sleep with this number is over.
    Deadline(usize, u64),
}

/// Action of a thread. It takes effect at its end.
#[derive(Clone, Copy, Default)]
enum Action {
    #[default]
    None,
    Tick,
    /// A core sends the replies of a connection.
    Reply(usize),
    /// The local client sends the pipeline of a connection.
    Request(usize),
}

/// A core, or the local client, whose number follows those of the cores.
#[derive(Default)]
struct Thread {
    is_awake: bool,
    /// Number of events that end the current sleep.
    least: usize,
    /// True if another core has woken this one in the current sleep. All cores together count as one event.
    is_signalled: bool,
    /// Number of the current sleep.
    sleep: u64,
    /// True if the core has had a tick since its last sleep.
    has_ticked: bool,
    action: Action,
    /// Steps for which no time has passed yet.
    owed: ByCost,
    last_tick: f64,
    last_flush: f64,
}

struct Simulation {
    setup: Setup,
    prices: ByCost,
    seed: u64,
    now: f64,
    /// Events by time and then by order of creation. The bits of floats that are not negative sort as their values do.
    events: BinaryHeap<Reverse<(u64, u64, Event)>>,
    created: u64,
    scheduler: Scheduler,
    threads: Vec<Thread>,
    cores: Vec<Core>,
    /// Connections whose replies wait for the local client.
    answered: VecDeque<usize>,
    sent_at: Vec<f64>,
    latencies: Vec<f64>,
    steps: ByCost,
}

impl Simulation {
    fn new(setup: Setup, prices: ByCost, seed: u64) -> Self {
        let threads = setup.cores + 1;
        let processors = match setup.clients {
            Clients::Remote(_) => setup.cores,
            Clients::Local(processors) => processors,
        };
        let core = |id| Core::new(id, setup.cores, setup.connections, processors);
        Simulation {
            setup,
            prices,
            seed,
            now: 0.0,
            events: BinaryHeap::new(),
            created: 0,
            scheduler: Scheduler::new(processors, threads),
            threads: (0..threads).map(|_| Thread::default()).collect(),
            cores: (0..setup.cores).map(core).collect(),
            answered: VecDeque::new(),
            sent_at: vec![0.0; setup.connections],
            latencies: Vec::new(),
            steps: ByCost::default(),
        }
    }

    /// Runs until this number of further pipelines is answered. Latencies and steps start anew.
    fn run(&mut self, pipelines: usize) {
        self.latencies.clear();
        self.steps = ByCost::default();
        while self.latencies.len() < pipelines {
            let next = self.events.pop();
            let Reverse((time, _, event)) = next.expect("no wake-up is lost");
            self.now = f64::from_bits(time);
            match event {
                // The interrupt that wakes the core runs on the core's own processor.
                Event::Request(conn) => self.arrive(conn, conn % self.setup.cores),
                Event::Reply(conn) => {
                    self.note_latency(conn);
                    self.send(conn);
                }
                Event::Runnable(thread) if self.scheduler.request(thread, self.now) => {
                    self.proceed(thread);
                }
                Event::Done(thread) => {
                    self.finish(thread);
                    self.proceed(thread);
                }
                Event::Deadline(core, sleep) if self.threads[core].sleep == sleep => {
                    self.wake(core);
                }
                Event::Runnable(_) | Event::Deadline(..) => {}
            }
        }
    }

    fn schedule(&mut self, delay: f64, event: Event) {
        self.created += 1;
        let time = (self.now + delay).to_bits();
        self.events.push(Reverse((time, self.created, event)));
    }

    fn over_network(&mut self, delay: f64, event: Event) {
        let share = random(&mut self.seed) as f64 / u64::MAX as f64;
        self.schedule(delay * (1.0 + JITTER * (2.0 * share - 1.0)), event);
    }

    fn note_latency(&mut self, conn: usize) {
        self.latencies.push(self.now - self.sent_at[conn]);
    }

    fn send(&mut self, conn: usize) {
        self.sent_at[conn] = self.now;
        match self.setup.clients {
            Clients::Remote(delay) => self.over_network(delay, Event::Request(conn)),
            Clients::Local(_) => self.arrive(conn, self.setup.cores),
        }
    }

    /// Delivers a pipeline. If it wakes the core, `payer` does the work.
    fn arrive(&mut self, conn: usize, payer: usize) {
        let core = conn % self.setup.cores;
        self.cores[core].arrived.push(conn);
        if self.has_enough_events(core) && self.wake(core) {
            self.threads[payer].owed[Cost::Wake] += 1.0;
        }
    }

    fn has_enough_events(&self, core: usize) -> bool {
        let thread = &self.threads[core];
        self.cores[core].arrived.len() + usize::from(thread.is_signalled) >= thread.least
    }

    /// Ends the sleep of `thread`. Returns false if it was awake.
    fn wake(&mut self, thread: usize) -> bool {
        if replace(&mut self.threads[thread].is_awake, true) {
            return false;
        }
        self.threads[thread].owed[Cost::Sleep] += 1.0;
        if matches!(self.setup.clients, Clients::Local(_)) && thread < self.setup.cores {
            self.threads[thread].owed[Cost::Refill] += refills_per_sleep(self.setup.cores);
        }
        self.schedule(self.prices[Cost::WakeDelay], Event::Runnable(thread));
        true
    }

    /// Starts the next action of `thread`, which has a processor. If it yields or sleeps, the next thread continues.
    fn proceed(&mut self, thread: usize) {
        let mut running = Some(thread);
        while let Some(thread) = running {
            if self.scheduler.must_yield(thread, self.now) {
                self.schedule(0.0, Event::Runnable(thread));
            } else if self.begin(thread) {
                return;
            } else {
                self.sleep(thread);
            }
            running = self.scheduler.release(self.now);
        }
    }

    /// Starts an action. Returns false if there is nothing to do.
    fn begin(&mut self, thread: usize) -> bool {
        let mut steps = take(&mut self.threads[thread].owed);
        // Owed steps come first, so that work that arrives meanwhile joins the next tick.
        if steps == ByCost::default() {
            let action = match thread < self.setup.cores {
                true => self.action_of_core(thread, &mut steps),
                false => self.action_of_client(&mut steps),
            };
            let Some(action) = action else { return false };
            self.threads[thread].action = action;
        }
        if thread < self.setup.cores {
            self.steps.add(&steps);
        }
        self.schedule(steps.time(&self.prices), Event::Done(thread));
        true
    }

    fn action_of_core(&mut self, id: usize, steps: &mut ByCost) -> Option<Action> {
        let core = &mut self.cores[id];
        if let Some(conn) = core.replies.pop_front() {
            // The price covers the reception, too, but sending is the larger part.
            steps[Cost::Pipeline] += 1.0;
            return Some(Action::Reply(conn));
        }
        if !core.has_work() {
            return None;
        }
        core.tick(self.now, self.setup.pipeline, &mut self.seed, steps);
        self.threads[id].has_ticked = true;
        // A tick reads the flags of all other cores. Those of cores that have flushed since are not in its cache.
        let since = replace(&mut self.threads[id].last_tick, self.now);
        let others = self.threads.iter().enumerate();
        let changed = others.filter(|(other, it)| *other != id && it.last_flush > since);
        steps[Cost::Transfer] += changed.count() as f64;
        Some(Action::Tick)
    }

    fn action_of_client(&mut self, steps: &mut ByCost) -> Option<Action> {
        let conn = self.answered.pop_front()?;
        self.note_latency(conn);
        steps[Cost::ClientPipeline] += 1.0;
        steps[Cost::ClientCommand] += f64::from(self.setup.pipeline);
        Some(Action::Request(conn))
    }

    fn finish(&mut self, thread: usize) {
        match (take(&mut self.threads[thread].action), self.setup.clients) {
            (Action::None, _) => {}
            (Action::Tick, _) => self.flush(thread),
            (Action::Request(conn), _) => self.send(conn),
            (Action::Reply(conn), Clients::Remote(delay)) => {
                self.over_network(delay, Event::Reply(conn));
            }
            (Action::Reply(conn), Clients::Local(_)) => {
                self.answered.push_back(conn);
                if self.wake(self.setup.cores) {
                    self.threads[thread].owed[Cost::Wake] += 1.0;
                }
            }
        }
    }

    /// Publishes the messages of a tick, visits their receivers if possible, and wakes the others if that is due.
    fn flush(&mut self, core: usize) {
        for (to, message) in take(&mut self.cores[core].outgoing) {
            self.cores[to].mail.push(message);
            self.threads[core].last_flush = self.now;
        }
        let asked = take(&mut self.cores[core].asked);
        for &to in &asked {
            let receiver = &self.threads[to];
            let only_sends = asked.len() == 1 && matches!(receiver.action, Action::Reply(_));
            match (!receiver.is_awake || only_sends) && self.visit(core, to) {
                true => self.cores[core].spare_wake(to),
                false => self.cores[core].awaits_answer = true,
            }
        }
        for to in self.cores[core].take_due_wakes() {
            self.signal(core, to);
        }
    }

    /// Lets `visitor` run the requests for `host`. Their time passes before the visitor's next action; the host is not held up.
    fn visit(&mut self, visitor: usize, host: usize) -> bool {
        let Some(answers) = self.cores[host].visit(&mut self.threads[visitor].owed) else {
            return false;
        };
        for (to, answer) in answers {
            self.cores[to].mail.push(answer);
            self.signal(visitor, to);
        }
        true
    }

    /// Tells core `to` about its messages, at the cost of `from`.
    fn signal(&mut self, from: usize, to: usize) {
        let receiver = &mut self.threads[to];
        if !receiver.is_awake && !replace(&mut receiver.is_signalled, true) {
            self.threads[from].owed[Cost::Wake] += 1.0;
            if self.has_enough_events(to) {
                self.wake(to);
            }
        }
    }

    fn sleep(&mut self, id: usize) {
        let thread = &mut self.threads[id];
        (thread.is_awake, thread.is_signalled) = (false, false);
        thread.sleep += 1;
        // After a sleep that brought no work, the first event ends the next one.
        // The local client is a thread without a core.
        let core = self.cores.get(id);
        let may_gather = core.is_some_and(|it| !it.awaits_answer || it.gathering.is_shared());
        thread.least = match take(&mut thread.has_ticked) && may_gather {
            true => self.cores[id].gathering.least(),
            false => 1,
        };
        if thread.least > 1 {
            let deadline = Event::Deadline(id, thread.sleep);
            self.schedule(self.cores[id].gathering.window(), deadline);
        }
    }
}

#[cfg(test)]
mod tests;
