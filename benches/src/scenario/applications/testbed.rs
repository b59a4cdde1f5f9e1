//! The servers that are compared, on one host, and their clients on another one.

use std::time::{Duration, Instant};

use super::rows::Work;
use crate::Failure;
use crate::contestant::Contestant;
use crate::job_queue::JobQueue;
use crate::machine;
use crate::memtier::Memtier;
use crate::network::Network;
use crate::pipelines::Pipelines;
use crate::processors::{Processors, joined};
use crate::running::Running;
use crate::scenario::Plan;
use crate::scenario::replication::{AT_ONCE, catch_up, follow, wait};
use crate::tls::TlsPort;

/// Options of a primary with an append-only file and a replica. Rewrites and repeated full copies would fall into the turns of
/// some servers only, and the time of Redis's child processes would not count.
const LOGGED: [&str; 6] = [
    "--appendonly",
    "yes",
    "--auto-aof-rewrite-percentage",
    "0",
    "--client-output-buffer-limit",
    "replica 0 0 0",
];

/// Size above which an append-only file is rewritten between two turns. Large values would otherwise fill a disk.
const LARGEST_FILE: u64 = 512 << 20;

/// What servers do with writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Writes {
    InMemory,
    /// They are appended to a file and sent to a replica.
    Logged,
}

/// A server with its settings, which is a column of a table.
pub(super) struct Column {
    pub(super) contestant: Contestant,
    pub(super) shards: u16,
}

/// Hosts and processors.
pub(super) struct Testbed<'a> {
    pub(super) plan: &'a Plan,
    pub(super) network: &'a Network,
    pub(super) server_processors: Processors,
    client_processors: Processors,
}

/// A measured server and its replica.
pub(super) struct Group {
    pub(super) primary: Running,
    pub(super) replica: Option<Running>,
}

/// The clients of one server.
pub(super) enum Clients<'a> {
    /// One for each thread.
    Commands(Vec<Pipelines<'a>>),
    Jobs(JobQueue),
    Memtier(Memtier<'a>),
}

/// What clients have completed in a run.
pub(super) struct Completed {
    pub(super) requests: f64,
    /// Requests per second.
    rate: f64,
}

/// Measurement of one turn.
pub(super) struct Turn {
    /// Processor time of the server per request, in microseconds.
    pub(super) cpu: f64,
    /// Requests per second.
    pub(super) rate: f64,
    /// Processor time of this program per request, in microseconds.
    pub(super) own_cpu: f64,
}

impl<'a> Testbed<'a> {
    /// Runs `work` on the host and the processors of the clients.
    pub(super) fn run<T: Send>(
        plan: &'a Plan,
        network: &'a Network,
        work: impl FnOnce(&Self) -> Result<T, Failure> + Send,
    ) -> Result<T, Failure> {
        let all = Processors::allowed()?;
        let (server_processors, client_processors) = match plan.processors {
            Some(count) => all
                .split(count)
                .ok_or("--processors leaves none to the clients")?,
            None => (all.clone(), all),
        };
        let testbed = Testbed {
            plan,
            network,
            server_processors,
            client_processors,
        };
        network.clients.run(|| {
            testbed.client_processors.stay()?;
            work(&testbed)
        })
    }

    /// The peers, without and with I/O threads, and then each Darter with each number of shards.
    pub(super) fn columns(&self, shards: &[u16]) -> Vec<Column> {
        let suitable = self.server_processors.count().clamp(2, 8);
        let threads = self.plan.io_threads.unwrap_or(suitable);
        let mut columns = Vec::new();
        let mut add = |contestant: &Contestant, suffix: &str, shards| {
            let mut contestant = contestant.clone();
            contestant.name += suffix;
            columns.push(Column { contestant, shards });
        };
        let all = self.plan.contestants.iter();
        for peer in all.clone().filter(|it| !it.has_shards()) {
            add(peer, "", 1);
            if threads > 1 {
                let threaded = peer.with(&["--io-threads", &threads.to_string()]);
                add(&threaded, &format!(", {threads} threads"), 1);
            }
        }
        for darter in all.filter(|it| it.has_shards()) {
            for &count in shards {
                let plural = if count == 1 { "" } else { "s" };
                add(darter, &format!(", {count} shard{plural}"), count);
            }
        }
        columns
    }

    /// Starts empty servers for each column.
    pub(super) fn start(&self, columns: &[Column], writes: Writes) -> Result<Vec<Group>, Failure> {
        // Most of a start is waiting, above all for replicas.
        in_parallel(columns, |column| self.start_group(column, writes))
    }

    fn start_group(&self, column: &Column, writes: Writes) -> Result<Group, Failure> {
        let Column { contestant, shards } = column;
        let start = |it: &Contestant| {
            self.network
                .servers
                .start(it, *shards, &self.server_processors)
        };
        if writes == Writes::InMemory {
            return Ok(Group {
                primary: start(contestant)?,
                replica: None,
            });
        }
        let primary = start(&contestant.with(&LOGGED).with(&AT_ONCE))?;
        let replica = self
            .network
            .clients
            .start(contestant, *shards, &self.client_processors)?;
        follow(&replica, &primary)?;
        Ok(Group {
            primary,
            replica: Some(replica),
        })
    }

    /// Prepares `server` for `work` on at most `keys` keys, and connects its clients.
    pub(super) fn clients<'s>(
        &self,
        work: &Work,
        server: &'s Running,
        keys: u64,
    ) -> Result<Clients<'s>, Failure> {
        self.clients_by(None, work, server, keys)
    }

    /// As [`Testbed::clients`]. The client of this crate uses the TLS port if there is one.
    pub(super) fn clients_by<'s>(
        &self,
        tls: Option<&TlsPort>,
        work: &Work,
        server: &'s Running,
        keys: u64,
    ) -> Result<Clients<'s>, Failure> {
        let connections = self.plan.connections;
        let threads = match self.plan.processors {
            Some(_) => self.client_processors.count().min(connections),
            None => 1,
        };
        match work {
            Work::Commands(commands) => {
                let template = commands.prepare(server, keys)?;
                let each = (0..threads).map(|thread| {
                    let share = (connections + thread) / threads;
                    Pipelines::by(tls, template.for_client(thread), share, server)
                });
                Ok(Clients::Commands(each.collect::<Result<_, _>>()?))
            }
            Work::Jobs(program) => Ok(Clients::Jobs(JobQueue::start(program, server)?)),
            &Work::Memtier(pipeline) => {
                let memtier = Memtier {
                    server,
                    pipeline,
                    threads,
                    connections,
                    keys,
                };
                memtier.fill()?;
                Ok(Clients::Memtier(memtier))
            }
        }
    }

    /// Warms all servers up with `work`, and lets them take turns. Returns the turns of each.
    pub(super) fn compare(&self, work: &Work, groups: &[Group]) -> Result<Vec<Vec<Turn>>, Failure> {
        let clients = groups
            .iter()
            .map(|group| self.clients(work, &group.primary, self.plan.keys));
        let mut clients = clients.collect::<Result<Vec<_>, _>>()?;
        // Job queues start in the background. An empty run waits for that.
        in_parallel(&mut clients, |clients| clients.run(Duration::ZERO))?;
        let mut all: Vec<Vec<Turn>> = groups.iter().map(|_| Vec::new()).collect();
        for round in 0..=self.plan.rounds {
            for ((group, clients), turns) in groups.iter().zip(&mut clients).zip(&mut all) {
                let turn = group.measure(clients, self.plan.length);
                let turn = turn.map_err(|why| format!("{}: {why}", group.primary.name))?;
                turns.extend((round > 0).then_some(turn));
            }
        }
        Ok(all)
    }
}

impl Group {
    pub(super) fn measure(
        &self,
        clients: &mut Clients<'_>,
        length: Duration,
    ) -> Result<Turn, Failure> {
        let (server, own) = (self.primary.pid(), std::process::id());
        self.shrink_file()?;
        self.await_replica()?;
        let (server_before, own_before) =
            (machine::process_time(server)?, machine::process_time(own)?);
        let Completed { requests, rate } = clients.run(length)?;
        let each = |time: Duration| time.as_secs_f64() * 1e6 / requests;
        let own_cpu = each(machine::process_time(own)? - own_before);
        // What the primary still has to send belongs to these requests.
        self.await_replica()?;
        let cpu = each(machine::process_time(server)? - server_before);
        Ok(Turn { cpu, rate, own_cpu })
    }

    fn shrink_file(&self) -> Result<(), Failure> {
        let mut client = self.primary.connect()?;
        if client.info("persistence", "aof_current_size") > Some(LARGEST_FILE) {
            client.ask(&[b"BGREWRITEAOF"])?;
            let fields = ["aof_rewrite_scheduled", "aof_rewrite_in_progress"];
            wait(&self.primary, Instant::now(), || {
                Ok(fields
                    .iter()
                    .all(|field| client.info("persistence", field) == Some(0)))
            })?;
        }
        Ok(())
    }

    pub(super) fn await_replica(&self) -> Result<(), Failure> {
        if let Some(replica) = &self.replica {
            catch_up(replica, &self.primary)?;
        }
        Ok(())
    }
}

impl Clients<'_> {
    /// Sends requests for `length`, and waits for the last ones.
    pub(super) fn run(&mut self, length: Duration) -> Result<Completed, Failure> {
        let begun = Instant::now();
        let requests = match self {
            Clients::Commands(threads) => {
                let counts = in_parallel(threads, |pipelines| {
                    pipelines.exchange(length)?;
                    Ok(pipelines.requests())
                })?;
                counts.iter().sum()
            }
            Clients::Jobs(queue) => {
                queue.begin(length)?;
                queue.finish()?
            }
            Clients::Memtier(memtier) => {
                let (requests, rate) = memtier.run(length)?;
                return Ok(Completed { requests, rate });
            }
        };
        let rate = requests / begun.elapsed().as_secs_f64();
        Ok(Completed { requests, rate })
    }
}

/// Runs `work` for each item on a thread of its own.
fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<T, Failure> + Sync,
) -> Result<Vec<T>, Failure> {
    std::thread::scope(|scope| {
        let spawn = |item| scope.spawn(|| work(item));
        let threads: Vec<_> = items.into_iter().map(spawn).collect();
        threads.into_iter().map(joined).collect()
    })
}
