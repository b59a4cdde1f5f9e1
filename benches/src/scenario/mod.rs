//! Scenarios of load tests. Each one starts its own servers, measures them, and returns a table.

mod applications;
mod beside;
mod cluster;
mod cores;
mod defaults;
mod defrag;
mod drivers;
mod durable;
mod elements;
mod eviction;
mod fill;
mod growth;
mod hits;
mod json;
mod members;
mod memcached;
mod memory;
mod moves;
mod mset;
mod plain;
mod pubsub;
mod rates;
mod release;
mod replication;
mod scripts;
mod shards;
mod snapshot;
mod stall;
mod throughput;
mod tiering;
mod types;

use std::str::FromStr;
use std::time::Duration;

pub use applications::check_row;

use crate::Failure;
use crate::contestant::Contestant;
use crate::processors::Processors;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::sample::Sample;
use crate::table::Table;

/// Parameters of a load test.
pub struct Plan {
    /// Servers to measure. The last one is the reference for ratios between servers.
    pub contestants: Vec<Contestant>,
    /// Duration of each measurement.
    pub length: Duration,
    /// Number of measurements, of which the median is used.
    pub rounds: usize,
    /// Number of keys that a server holds before it is measured.
    pub keys: u64,
    /// Number of keys to insert while a server grows.
    pub growth_keys: u64,
    /// Pipeline lengths to measure; None for those of the scenario.
    pub pipelines: Option<Vec<u32>>,
    /// Numbers of shards to compare with one shard. If empty, those of the scenario.
    pub shards: Vec<u16>,
    /// Names of rows with remote clients, of commands for `types` and the scenarios on many shards, of policies for `eviction` and `full`, and of traces for `hits`. If empty,
    /// all are measured.
    pub commands: Vec<String>,
    /// Number of connections of a synthetic remote load.
    pub connections: usize,
    /// Number of I/O threads with which peers are also measured; None for a number that suits the processors.
    pub io_threads: Option<usize>,
    /// Number of processors that are reserved for a server with remote clients; None if both share all processors.
    pub processors: Option<usize>,
    /// File into which the scenarios `rates`, `applications`, `light`, `latency` and `sizing` draw their results.
    pub chart: Option<std::path::PathBuf>,
}

/// Size of a value in bytes.
const VALUE: usize = 32;
/// Duration of a turn with permanent connections. Short turns find the moments in which other programs are idle.
const TURN: Duration = Duration::from_millis(100);
/// Number of client connections.
pub const CONNECTIONS: u32 = 50;

/// A scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    /// Processor time for the requests of applications, with remote clients.
    Applications,
    /// The same with an append-only file and a replica.
    Logged,
    /// Gain of more shards where the server is the limit, with remote clients.
    Scaling,
    /// Processor time of PUBLISH, alone and in a transaction, with remote clients.
    Messages,
    /// Latency of GET beside a saturated job queue, with remote clients.
    Neighbour,
    /// Processor time of a job while copies of a recorded job queue saturate the server.
    Saturated,
    /// Cost of TLS for requests, connections and other clients.
    Tls,
    /// Processor time for the requests of memtier_benchmark as a remote client.
    Memtier,
    /// Messages, wake-ups, instructions and shared cache lines per request on 1 to 64 shards, with remote clients.
    Counts,
    /// Cost of a light load on 1 to 64 shards.
    Light,
    /// The work for a write that only core 0 can do.
    Serial,
    /// Latency of GET beside a long command.
    Sort,
    /// Cost of GET and SET against a server that only replies.
    Limit,
    /// Latency against the rate of requests that arrive at random.
    Latency,
    /// One shard on processor 0, with the client on processor 1.
    Throughput,
    /// Highest rates of GET and SET on one processor, for any cache.
    Rates,
    /// One client and one server that share two processors.
    Beside,
    /// The same with all tests and default options of redis-benchmark.
    Defaults,
    /// Two shards compared with one.
    Shards,
    /// MSET of ten keys, on two shards compared with one.
    Mset,
    /// Memory per key, and an idle server.
    Memory,
    /// Latency while the keyspace grows.
    Growth,
    /// Cost of a command on each type of value.
    Types,
    /// Memory per element of a collection.
    Elements,
    /// Latency while a huge collection is deleted.
    Release,
    /// Latency and memory during a snapshot, and its duration.
    Snapshot,
    /// Cost of a message per subscriber.
    Pubsub,
    /// Cost of a script.
    Scripts,
    /// Memory while far more data is written than fits.
    Eviction,
    /// Misses of each policy at an equal number of keys.
    Hits,
    /// Misses against resident memory, beside memcached.
    Sizing,
    /// Cost of a SET into a full cache.
    Full,
    /// Processor time and memory of `memcached-port`, beside memcached.
    Memcached,
    /// Processor time of a command that `plain-port` forwards, beside twemproxy.
    Plain,
    /// Ten times `maxmemory` in a tier, beside fio, extstore of memcached, and Kvrocks.
    Tiering,
    /// Cost of a replica, and its speed.
    Replication,
    /// Cost of `replicas-before-reply`.
    Members,
    /// Latency and memory at half of the capacity during snapshots and rewrites.
    Stall,
    /// Writes that are durable when they are answered.
    Durable,
    /// Throughput and idle CPU time with io_uring and with epoll.
    Drivers,
    /// Processor time, sleeps and ticks per request on 1 to 32 shards.
    Cores,
    /// Cost of cluster mode.
    Cluster,
    /// Duration of a move of slots, and the latency during it.
    Moves,
    /// Memory and latency with `activedefrag`.
    Defrag,
    /// Cost, memory and growth of JSON documents.
    Json,
}

impl Scenario {
    /// All scenarios in the order in which they run.
    pub const ALL: [Scenario; 45] = [
        Scenario::Applications,
        Scenario::Logged,
        Scenario::Scaling,
        Scenario::Messages,
        Scenario::Neighbour,
        Scenario::Saturated,
        Scenario::Tls,
        Scenario::Memtier,
        Scenario::Counts,
        Scenario::Light,
        Scenario::Serial,
        Scenario::Sort,
        Scenario::Limit,
        Scenario::Latency,
        Scenario::Throughput,
        Scenario::Rates,
        Scenario::Beside,
        Scenario::Defaults,
        Scenario::Shards,
        Scenario::Mset,
        Scenario::Memory,
        Scenario::Growth,
        Scenario::Types,
        Scenario::Elements,
        Scenario::Release,
        Scenario::Snapshot,
        Scenario::Pubsub,
        Scenario::Scripts,
        Scenario::Eviction,
        Scenario::Hits,
        Scenario::Sizing,
        Scenario::Full,
        Scenario::Memcached,
        Scenario::Plain,
        Scenario::Tiering,
        Scenario::Replication,
        Scenario::Members,
        Scenario::Stall,
        Scenario::Durable,
        Scenario::Drivers,
        Scenario::Cores,
        Scenario::Cluster,
        Scenario::Moves,
        Scenario::Defrag,
        Scenario::Json,
    ];

    /// Name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Scenario::Applications => "applications",
            Scenario::Logged => "logged",
            Scenario::Scaling => "scaling",
            Scenario::Messages => "messages",
            Scenario::Neighbour => "neighbour",
            Scenario::Saturated => "saturated",
            Scenario::Tls => "tls",
            Scenario::Memtier => "memtier",
            Scenario::Counts => "counts",
            Scenario::Light => "light",
            Scenario::Serial => "serial",
            Scenario::Sort => "sort",
            Scenario::Limit => "limit",
            Scenario::Latency => "latency",
            Scenario::Throughput => "throughput",
            Scenario::Rates => "rates",
            Scenario::Beside => "beside",
            Scenario::Defaults => "defaults",
            Scenario::Shards => "shards",
            Scenario::Mset => "mset",
            Scenario::Memory => "memory",
            Scenario::Growth => "growth",
            Scenario::Types => "types",
            Scenario::Elements => "elements",
            Scenario::Release => "release",
            Scenario::Snapshot => "snapshot",
            Scenario::Pubsub => "pubsub",
            Scenario::Hits => "hits",
            Scenario::Sizing => "sizing",
            Scenario::Full => "full",
            Scenario::Memcached => "memcached",
            Scenario::Plain => "plain",
            Scenario::Tiering => "tiering",
            Scenario::Replication => "replication",
            Scenario::Members => "members",
            Scenario::Eviction => "eviction",
            Scenario::Scripts => "scripts",
            Scenario::Stall => "stall",
            Scenario::Durable => "durable",
            Scenario::Drivers => "drivers",
            Scenario::Cores => "cores",
            Scenario::Cluster => "cluster",
            Scenario::Moves => "moves",
            Scenario::Defrag => "defrag",
            Scenario::Json => "json",
        }
    }

    /// Runs the scenario.
    ///
    /// # Errors
    /// A server does not start, or fails under load. Slowness is no error.
    pub fn run(self, plan: &Plan) -> Result<Table, Failure> {
        match self {
            Scenario::Applications => applications::run(plan),
            Scenario::Logged => applications::run_logged(plan),
            Scenario::Scaling => applications::run_scaling(plan),
            Scenario::Messages => applications::run_messages(plan),
            Scenario::Neighbour => applications::run_neighbour(plan),
            Scenario::Saturated => applications::run_saturated(plan),
            Scenario::Tls => applications::run_tls(plan),
            Scenario::Memtier => applications::run_memtier(plan),
            Scenario::Counts => applications::run_counts(plan),
            Scenario::Light => applications::run_light(plan),
            Scenario::Serial => applications::run_serial(plan),
            Scenario::Sort => applications::run_sort(plan),
            Scenario::Limit => applications::run_limit(plan),
            Scenario::Latency => applications::run_latency(plan),
            Scenario::Throughput => throughput::run(plan),
            Scenario::Rates => rates::run(plan),
            Scenario::Beside => beside::run(plan),
            Scenario::Defaults => defaults::run(plan),
            Scenario::Shards => shards::run(plan),
            Scenario::Mset => mset::run(plan),
            Scenario::Memory => memory::run(plan),
            Scenario::Growth => growth::run(plan),
            Scenario::Types => types::run(plan),
            Scenario::Elements => elements::run(plan),
            Scenario::Release => release::run(plan),
            Scenario::Snapshot => snapshot::run(plan),
            Scenario::Pubsub => pubsub::run(plan),
            Scenario::Hits => hits::run(plan),
            Scenario::Sizing => hits::run_sizing(plan),
            Scenario::Full => eviction::run_full(plan),
            Scenario::Memcached => memcached::run(plan),
            Scenario::Plain => plain::run(plan),
            Scenario::Tiering => tiering::run(plan),
            Scenario::Replication => replication::run(plan),
            Scenario::Members => members::run(plan),
            Scenario::Eviction => eviction::run(plan),
            Scenario::Scripts => scripts::run(plan),
            Scenario::Stall => stall::run(plan),
            Scenario::Durable => durable::run(plan),
            Scenario::Drivers => drivers::run(plan),
            Scenario::Cores => cores::run(plan),
            Scenario::Cluster => cluster::run(plan),
            Scenario::Moves => moves::run(plan),
            Scenario::Defrag => defrag::run(plan),
            Scenario::Json => json::run(plan),
        }
    }
}

impl FromStr for Scenario {
    type Err = Failure;

    fn from_str(name: &str) -> Result<Self, Failure> {
        let known = Scenario::ALL
            .into_iter()
            .find(|scenario| scenario.name() == name);
        known.ok_or_else(|| format!("no scenario {name:?}").into())
    }
}

impl Plan {
    fn wants(&self, name: &str) -> bool {
        self.commands.is_empty() || self.commands.iter().any(|command| command == name)
    }

    fn load(&self, test: Test, pipeline: u32) -> Load {
        Load {
            test,
            pipeline,
            connections: CONNECTIONS,
            keys: self.keys,
            value: VALUE,
        }
    }

    fn pipelines(&self, usual: &[u32]) -> Vec<u32> {
        self.pipelines.clone().unwrap_or_else(|| usual.to_vec())
    }

    /// Numbers of shards in ascending order. The first is one, as the reference.
    fn shards(&self, usual: &[u16]) -> Vec<u16> {
        let mut shards = match self.shards.is_empty() {
            true => [&[1], usual].concat(),
            false => [&[1], &self.shards[..]].concat(),
        };
        shards.sort_unstable();
        shards.dedup();
        shards
    }

    /// Number of turns of [`TURN`] that last as long as all rounds.
    fn turns(&self) -> u128 {
        (self.length * self.rounds as u32).as_millis() / TURN.as_millis()
    }

    /// The first server, for scenarios that only apply to Darter.
    fn darter(&self) -> Result<&Contestant, Failure> {
        let first = self.contestants.first().filter(|it| it.has_shards());
        Ok(first.ok_or("the first server must be Darter")?)
    }

    /// Starts a server of `contestant` with all keys.
    fn loaded(
        &self,
        contestant: &Contestant,
        shards: u16,
        processors: &Processors,
    ) -> Result<Running, Failure> {
        let server = Running::start(contestant, shards, processors)?;
        server.connect()?.load(self.keys, &[b'x'; VALUE])?;
        Ok(server)
    }

    /// Medians of `servers` under `load`.
    fn measure(&self, servers: &[&Running], load: &Load) -> Result<Vec<Sample>, Failure> {
        let all = self.in_turns(servers, |server| Sample::take(server, load, self.length))?;
        Ok(all.iter().map(|rounds| Sample::median(rounds)).collect())
    }

    /// Results of all rounds for each of `servers`. They are measured in turns, so that a busy machine affects all of them.
    fn in_turns<S, T>(
        &self,
        servers: &[S],
        mut measure: impl FnMut(&S) -> Result<T, Failure>,
    ) -> Result<Vec<Vec<T>>, Failure> {
        let mut all: Vec<Vec<T>> = servers.iter().map(|_| Vec::new()).collect();
        for _ in 0..self.rounds.max(1) {
            for (server, rounds) in servers.iter().zip(&mut all) {
                rounds.push(measure(server)?);
            }
        }
        Ok(all)
    }
}
