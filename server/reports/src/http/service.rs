//! The HTTP thread. A connection carries one request.
//!
//! ```text
//!   Reading ──> Waiting for a report ──> Sending ──> closed
//!      └──── probes, page, refusals ───────^
//! ```

use super::access::Access;
use super::analysis::Analysis;
use super::exchange::{Answer, Exchange, Figures};
use super::history::{self, History};
use super::incidents::Refusals;
use super::probes::{Probes, Vitals};
use super::request::Request;
use super::response::{Response, Status};
use super::routes::{Document, Facts, Route, route};
use crate::info::Report;
use crate::instance::Instance;
use acl::shared::SharedAcl;
use cluster::describe::Overview;
use config::Settings;
use config::topic::http::MOST_CONNECTIONS;
use engine::shard::eviction::Ledger;
use runtime::clock::{Instant, steady_now};
use runtime::net::{
    ConnId, HEARING_PERIOD, ListenerKind, Net, NetConfig, NetDriver, NetEvent, NetOps, PeerAddr,
    Stream, Wait,
};
use runtime::threads::Threads;
use runtime::tls::Session;
use std::collections::HashMap;
use std::collections::VecDeque;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use storage::Storage;
use tls::{SharedTls, explain};

/// Longest time of a connection in each stage. Prometheus gives up after 10 s, and should get the reason before.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Shortest time between two reports. It limits the work that requests without a login can cause on the cores.
const REPORT_PAUSE: Duration = Duration::from_millis(100);

enum Stage {
    Reading(Vec<u8>),
    /// Waits for the report with this number, which begins after the request. So a reader sees its own earlier commands.
    Waiting(Document, u64),
    /// Has no deadline, as the time grows with the number of keys.
    Analysing,
    Sending,
}

struct Connection {
    id: ConnId,
    peer: PeerAddr,
    is_head: bool,
    stage: Stage,
    deadline: Instant,
}

impl Connection {
    fn enter(&mut self, stage: Stage) {
        (self.stage, self.deadline) = (stage, Instant::now() + TIMEOUT);
    }

    fn respond(&mut self, ops: &mut NetOps, response: &Response) {
        ops.send(self.id, response.to_bytes(self.is_head));
        ops.close_after_send(self.id);
        self.enter(Stage::Sending);
    }
}

/// All that the thread uses without asking a core.
pub struct Sources {
    /// To wake cores, and to learn that they end.
    pub threads: Arc<Threads>,
    /// For the unit in which commands are timed.
    pub instance: Arc<Instance>,
    /// For logins.
    pub acl: Arc<SharedAcl>,
    /// For the amount of data that an analysis samples.
    pub ledger: Arc<Ledger>,
    /// Reads the states that decide the probes.
    pub vitals: Box<dyn Fn(&Settings) -> Vitals + Send>,
    /// For the warning about a missing replica.
    pub storage: Arc<Storage>,
    /// For `http-tls`, and the warnings about certificates.
    pub tls: Arc<SharedTls>,
}

struct Service {
    sources: Sources,
    exchange: Arc<Exchange>,
    answers: Receiver<Answer>,
    /// Oldest first.
    connections: VecDeque<Connection>,
    probes: Probes,
    history: History,
    /// Time of the next readings; None while they are being collected.
    next_readings: Option<Instant>,
    /// Earliest time of the next report; None while one is being collected.
    next_report: Option<Instant>,
    /// Number of the latest report that was requested.
    reports: u64,
    /// A report that waits for the state of the cluster.
    incomplete: Option<Box<Report>>,
    analysis: Option<Analysis>,
}

/// Starts the thread, which serves these listening sockets until the process ends.
///
/// # Errors
/// The system refuses the thread or a descriptor.
pub fn start(
    sources: Sources,
    settings: &Arc<Settings>,
    sockets: Vec<OwnedFd>,
) -> io::Result<Arc<Exchange>> {
    let (exchange, answers) = Exchange::new(settings.clone(), sources.threads.clone())?;
    let exchange = Arc::new(exchange);
    let service = Service {
        sources,
        exchange: exchange.clone(),
        answers,
        connections: VecDeque::new(),
        probes: Probes::default(),
        history: History::default(),
        next_readings: Some(Instant::now()),
        next_report: Some(Instant::now()),
        reports: 0,
        incomplete: None,
        analysis: None,
    };
    // A `Net` can't move between threads. The thread sends its failure to create one, or drops the sender.
    let (failure, started) = channel();
    runtime::thread::spawn("darter-http", move || match service.listen(sockets) {
        Ok(net) => {
            drop(failure);
            let error = service.run(net);
            tracing::warn!("http-port is closed until the next start: {error}");
        }
        Err(error) => drop(failure.send(error)),
    })?;
    runtime::thread::receive(&started).map_or(Ok(exchange), Err)
}

impl Service {
    fn listen(&self, sockets: Vec<OwnedFd>) -> io::Result<Net> {
        let mut net = Net::new(&NetConfig {
            driver: NetDriver::Epoll,
            buffer_bytes: 4 << 10,
            buffers_first: 4,
            buffers_most: MOST_CONNECTIONS as u16,
            warn: |line| tracing::warn!("http-port: {line}"),
            ..NetConfig::default()
        })?;
        net.ops().watch(self.exchange.answers.waker.clone());
        for socket in sockets {
            net.ops().listen(socket, ListenerKind::Offering);
        }
        Ok(net)
    }

    /// Serves until the sockets fail.
    fn run(mut self, mut net: Net) -> io::Error {
        loop {
            self.probes.advance(steady_now());
            while let Ok(answer) = self.answers.try_recv() {
                self.take_answer(net.ops(), answer);
            }
            let now = Instant::now();
            self.end_overdue(net.ops());
            self.request_figures(now);
            self.advance_analysis(net.ops());
            // This thread frees reports that the cores have allocated.
            self.sources.threads.allocations.note_thread();
            let wait = Wait::Until(Some(self.next_wake(now)));
            if let Err(error) = net.turn(wait, &mut |ops, event| self.take_event(ops, event)) {
                return error;
            }
        }
    }

    fn next_wake(&self, now: Instant) -> Instant {
        let next_check = (!self.connections.is_empty()).then_some(now + HEARING_PERIOD);
        let times = next_check.into_iter().chain(self.next_readings);
        times
            .chain(self.report_due())
            .chain(self.analysis.as_ref().and_then(Analysis::deadline))
            .fold(now + history::PERIOD, Instant::min)
    }

    /// Time at which to request a report, if a connection needs one.
    fn report_due(&self) -> Option<Instant> {
        let waits = |it: &Connection| matches!(it.stage, Stage::Waiting(..));
        self.next_report
            .filter(|_| self.connections.iter().any(waits))
    }

    fn request_figures(&mut self, now: Instant) {
        if self.next_readings.take_if(|due| *due <= now).is_some() {
            self.exchange.request(Figures::Readings);
        }
        if self.report_due().is_some_and(|due| due <= now) {
            self.next_report = None;
            self.reports += 1;
            self.exchange.request(Figures::Report);
        }
    }

    fn advance_analysis(&mut self, ops: &mut NetOps) {
        if let Some(analysis) = &mut self.analysis
            && let Some(response) = analysis.advance(&self.exchange)
        {
            let waiting = self
                .connections
                .iter_mut()
                .filter(|it| it.id == analysis.requester && matches!(it.stage, Stage::Analysing));
            waiting.for_each(|it| it.respond(ops, &response));
            self.analysis = None;
        }
    }

    fn end_overdue(&mut self, ops: &mut NetOps) {
        let heard_until = ops.heard_until();
        self.connections
            .retain_mut(|connection| match connection.stage {
                _ if heard_until < connection.deadline => true,
                Stage::Waiting(document, _) => {
                    connection.respond(ops, &document.without_report());
                    true
                }
                Stage::Analysing => {
                    connection.enter(Stage::Analysing);
                    true
                }
                Stage::Reading(_) | Stage::Sending => {
                    ops.close(connection.id);
                    false
                }
            });
    }

    fn take_event(&mut self, ops: &mut NetOps, event: NetEvent<'_>) {
        match event {
            NetEvent::Offered { socket } => {
                // Without an address the client has left already.
                if let Ok(peer) = PeerAddr::of_peer(&socket) {
                    match self.session() {
                        Ok(session) => self.admit(ops, Stream { socket, session }, peer),
                        Err(error) => self.report_tls_failure(&peer, &error.to_string()),
                    }
                }
            }
            NetEvent::Received { conn, bytes } => self.receive(ops, conn, bytes),
            NetEvent::Ended { conn } => {
                // A client may close its sending side after the request, and still read the response.
                let reads =
                    |it: &Connection| it.id == conn && matches!(it.stage, Stage::Reading(_));
                if self.connections.iter().any(reads) {
                    ops.close(conn);
                }
            }
            NetEvent::Closed { conn, .. } => {
                let index = self.connections.iter().position(|it| it.id == conn);
                if let Some(closed) = index.and_then(|index| self.connections.remove(index))
                    && let Some(error) = ops.tls_failure(conn)
                {
                    self.report_tls_failure(&closed.peer, &explain(error));
                }
            }
            _ => {}
        }
    }

    /// Begins the session of a new connection, with `http-tls`. Its handshake is a part of the stage `Reading`.
    fn session(&self) -> io::Result<Option<Box<Session>>> {
        let begin = || {
            let contexts = self.sources.tls.certificates.contexts()?;
            Session::server(contexts.for_http.clone()).map_err(io::Error::other)
        };
        self.exchange.settings().tls.http.then(begin).transpose()
    }

    fn report_tls_failure(&self, peer: &PeerAddr, why: &str) {
        // The port is left out, so that the log recognizes repetitions.
        if let Some(ip) = peer.ip() {
            let failures = &self.sources.tls.failures;
            failures.report("accepting a connection on http-port from", ip, why);
        }
    }

    fn admit(&mut self, ops: &mut NetOps, stream: Stream, peer: PeerAddr) {
        if self.connections.len() >= MOST_CONNECTIONS
            && let Some(oldest) = self.connections.pop_front()
        {
            tracing::debug!(peer = %oldest.peer, "http-port is full, closing {}", oldest.peer);
            ops.close(oldest.id);
        }
        self.connections.push_back(Connection {
            id: ops.adopt(stream),
            peer,
            is_head: false,
            stage: Stage::Reading(Vec::new()),
            deadline: Instant::now() + TIMEOUT,
        });
    }

    fn receive(&mut self, ops: &mut NetOps, id: ConnId, bytes: &[u8]) {
        let Some(connection) = self.connections.iter_mut().find(|it| it.id == id) else {
            return;
        };
        let Stage::Reading(input) = &mut connection.stage else {
            return ops.pause_receive(id);
        };
        input.extend_from_slice(bytes);
        let request = match Request::parse(input) {
            Ok(Some(request)) => request,
            Ok(None) => return,
            Err(refusal) => return connection.respond(ops, &refusal),
        };
        connection.is_head = request.is_head;
        let access = Access {
            acl: &self.sources.acl,
            exchange: &self.exchange,
            settings: &self.exchange.settings(),
            peer: &connection.peer,
            request: &request,
        };
        self.probes.advance(steady_now());
        match route(&access, &self.probes, &self.sources) {
            Ok(Route::Now(response)) | Err(response) => connection.respond(ops, &response),
            Ok(Route::AfterAnalysis(_)) if self.analysis.is_some() => connection.respond(
                ops,
                &Response::text(Status::Unavailable, "Another analysis is running"),
            ),
            Ok(Route::AfterAnalysis(viewer)) => {
                let bytes = self.sources.ledger.used();
                self.analysis = Some(Analysis::begin(id, viewer, bytes, &self.exchange));
                connection.enter(Stage::Analysing);
            }
            Ok(Route::AfterReport(document)) => {
                connection.enter(Stage::Waiting(document, self.reports + 1))
            }
        }
    }

    fn take_answer(&mut self, ops: &mut NetOps, answer: Answer) {
        match answer {
            Answer::Readings(readings) => {
                let now = Instant::now();
                self.history
                    .add(&self.exchange, &self.sources, now, readings);
                self.next_readings = Some(now + history::PERIOD);
            }
            Answer::Report(report) => match report.settings.cluster.answers_as_cluster() {
                true => self.incomplete = Some(report),
                false => self.send_documents(ops, &report, None),
            },
            Answer::Walk(walk) => self.analysis.iter_mut().for_each(|it| it.take_walk(&walk)),
            Answer::Traffic(cores) => {
                if let Some(analysis) = &mut self.analysis {
                    analysis.take_traffic(cores, &self.sources.instance)
                }
            }
            Answer::Cluster(overview) => {
                if let Some(report) = self.incomplete.take() {
                    self.send_documents(ops, &report, Some(&overview));
                }
            }
        }
    }

    fn send_documents(&mut self, ops: &mut NetOps, report: &Report, cluster: Option<&Overview>) {
        self.next_report = Some(Instant::now() + REPORT_PAUSE);
        self.history.incidents.note(
            &self.exchange,
            &report.storage.replication,
            Refusals::of(&report.sum.counts, &report.sum.errors),
            Instant::now(),
        );
        let vitals = &(self.sources.vitals)(&report.settings);
        let facts = Facts {
            report,
            sources: &self.sources,
            vitals,
            cluster,
            history: &self.history,
            readiness: self.probes.readiness(vitals),
        };
        let mut written = HashMap::new();
        for connection in &mut self.connections {
            if let Stage::Waiting(document, number) = connection.stage
                && number <= self.reports
            {
                let response = written.entry(document);
                connection.respond(ops, response.or_insert_with(|| document.write(&facts)));
            }
        }
    }
}
