//! State shared by all cores: constants of the process, shared counters, and the shared state of the server's features.

use parking_lot::{Mutex, MutexGuard};
use runtime::clock::Instant;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use acl::start::password;
use engine::key::partition::Partitioning;
use engine::keyspace::key::HashSeed;
use engine::order::ShardId;
use engine::time::UnixMillis;
use persistence::disk::{Disk, RealDisk};

use super::defrag::Rounds;
use crate::aof::state::AppendOnlyState;
use crate::core::hanging::Turns;
use crate::core::shutdown::{self, Shutdown};
use acl::log::AclLog;
use acl::published::Published;
use acl::users::Users;
use bus::exchange::Exchange;
use config::Settings;
use config::load::Source;
use engine::shard::eviction::Ledger;
use launch::shutdown_signals::Signal;
use runtime::stopwatch::Rate;
use runtime::threads::Threads;
use tls::{Certificates, SharedTls};

use crate::balance::Balance;
use crate::info::usage::LastSample;
use crate::monitoring::hot_keys::Searches;
use crate::monitoring::monitor::Monitors;
use crate::monitoring::slow_log::{LogKind, SlowLog};
use crate::peers::SharedLinks;
use crate::pubsub::directory::Directory;
use crate::replication::state::ReplicationState;
use crate::scripting::busy::Busy;
use crate::scripting::cache::ScriptCache;
use crate::sessions::client_memory::SharedClientSizes;
use crate::snapshot::loading::Loading;
use crate::snapshot::saves::Saves;
use crate::tracking::shared::SharedTracking;
use lua::Libraries;
use lua::ScriptRandom;

/// State shared by all cores.
pub struct Process {
    /// The cores and the threads beside them.
    pub threads: Arc<Threads>,
    /// Number of cores that serve their sockets with epoll.
    pub on_epoll: AtomicUsize,
    pub(crate) memory_sample: LastSample,
    /// Start time of the process.
    pub started: Instant,
    /// 40 random hexadecimal digits, new at every start.
    pub run_id: String,
    /// Seed of the key hashes of all shards.
    pub seed: HashSeed,
    /// Configuration file that CONFIG REWRITE writes to.
    pub source: Source,
    /// The absolute path of the running program.
    pub executable: String,
    /// Time of each core's last turn.
    pub turns: Turns,
    /// Length of a clock unit in which commands are timed.
    pub rate: Rate,
    /// Memory use after the start, and its peak.
    pub memory: MemoryMarks,
    /// State of replication.
    pub replication: ReplicationState,
    /// Connection between the cores and the bus thread, on a node of a cluster.
    pub(crate) cluster: Option<Arc<Exchange>>,
    /// Connection between core 0 and the HTTP thread, if `http-port` is set.
    pub(crate) http: OnceLock<Arc<crate::http::Exchange>>,
    /// Number of subscribers of each channel and pattern, by core.
    pub directory: Directory,
    /// Shared state of client tracking (CLIENT TRACKING).
    pub tracking: SharedTracking,
    /// The memory that counts towards `maxmemory`.
    pub ledger: Arc<Ledger>,
    /// State of the values on a disk.
    pub(crate) tier: crate::tier::shared::SharedTier,
    /// Rounds of active defragmentation.
    pub defrag: Rounds,
    /// Links of MIGRATE and `plain-port`.
    pub(crate) links: SharedLinks,
    /// Certificates and handshakes.
    pub(crate) tls: Arc<SharedTls>,
    /// Memory held by clients, for `maxmemory-clients`.
    pub client_sizes: SharedClientSizes,
    /// The cores that the load needs.
    pub balance: Balance,
    /// Number of monitoring clients (MONITOR) on each core.
    pub monitors: Monitors,
    users: OnceLock<Published>,
    acl_log: Mutex<AclLog>,
    /// Access to files.
    pub disk: Arc<dyn Disk>,
    /// State of snapshots.
    pub saves: Saves,
    /// State of the append-only file.
    pub append_only: AppendOnlyState,
    /// State of loading data from files.
    pub loading: Loading,
    /// Cache of the scripts that clients have loaded or run.
    pub scripts: ScriptCache,
    /// Random number generator of scripts.
    pub script_random: Arc<ScriptRandom>,
    /// True if scripts may call commands that are denied to scripts (DEBUG SET-DISABLE-DENY-SCRIPTS).
    pub scripts_call_all: AtomicBool,
    /// What the shards share for search.
    pub(crate) search: crate::search::Shared,
    /// Function libraries.
    pub libraries: Libraries,
    /// Slow scripts. While one runs, other clients get BUSY errors.
    pub busy: Busy,
    command_logs: [Mutex<SlowLog>; 3],
    pub(crate) hot_keys: Mutex<Searches>,
    next_client: AtomicU64,
    clients: AtomicUsize,
    /// The state of the shutdown.
    pub shutdown: Shutdown,
}

impl Process {
    /// Creates the state, before any core runs.
    pub fn new(cores: u16, seed: HashSeed, run_id: String, source: Source) -> Self {
        let executable = std::env::current_exe()
            .map(|path| path.display().to_string())
            .unwrap_or_default();
        Process {
            on_epoll: AtomicUsize::new(0),
            memory_sample: LastSample::default(),
            threads: Arc::new(Threads::new(cores)),
            started: Instant::now(),
            turns: Turns::new(cores),
            rate: Rate::begin(),
            memory: MemoryMarks::default(),
            replication: ReplicationState::new(&run_id, cores),
            run_id,
            seed,
            source,
            executable,
            cluster: None,
            http: OnceLock::new(),
            directory: Directory::default(),
            tracking: SharedTracking::new(cores),
            ledger: Arc::new(Ledger::new(cores, super::eviction::reserve(cores))),
            tier: Default::default(),
            defrag: Rounds::default(),
            links: SharedLinks::default(),
            tls: Arc::new(SharedTls::new(cores, Certificates::default())),
            client_sizes: SharedClientSizes::new(cores),
            balance: Balance::new(cores),
            monitors: Monitors::new(cores),
            users: OnceLock::new(),
            acl_log: Mutex::default(),
            disk: Arc::new(RealDisk),
            saves: Saves::new(cores),
            append_only: AppendOnlyState::new(cores),
            loading: Loading::new(cores),
            scripts: ScriptCache::default(),
            script_random: Arc::default(),
            scripts_call_all: AtomicBool::new(false),
            search: Default::default(),
            libraries: Libraries::default(),
            busy: Busy::new(cores),
            command_logs: Default::default(),
            hot_keys: Mutex::default(),
            next_client: AtomicU64::new(1),
            clients: AtomicUsize::new(0),
            shutdown: Shutdown::default(),
        }
    }

    /// Time that decides which keys of a loaded file have expired. It is 0 on a replica and while a log is replayed: later commands
    /// may need these keys, and their deletions follow.
    pub(crate) fn loading_time(&self, now: UnixMillis) -> UnixMillis {
        match self.replication.following.is_replica() || self.append_only.replay.is_under_way() {
            true => UnixMillis(0),
            false => now,
        }
    }

    /// Returns the ID of a new client. IDs count from 1, in the order in which clients connect to any core.
    pub fn next_client_id(&self) -> u64 {
        self.next_client.fetch_add(1, Ordering::Relaxed)
    }

    /// Sets the ACL users before any core runs. Without this call, the only user is the default user with `requirepass`.
    pub fn begin_with(&self, users: Users) {
        // Users that are already in use are deliberately kept.
        let _ = self.users.set(Published::new(users));
    }

    /// The published ACL users, through which they are changed.
    pub fn users(&self, settings: &Settings) -> &Published {
        let first = || Published::new(Users::new(password(settings)));
        self.users.get_or_init(first)
    }

    /// Locks the entries of SLOWLOG. Callers keep the lock only briefly.
    pub fn slow_log(&self) -> MutexGuard<'_, SlowLog> {
        self.command_log(LogKind::Slow)
    }

    /// Locks one of the logs of COMMANDLOG.
    pub fn command_log(&self, kind: LogKind) -> MutexGuard<'_, SlowLog> {
        self.command_logs[kind as usize].lock()
    }

    /// Locks the entries of ACL LOG. Callers keep the lock only briefly.
    pub fn acl_log(&self) -> MutexGuard<'_, AclLog> {
        self.acl_log.lock()
    }

    /// Number of clients connected to all cores.
    pub fn clients(&self) -> usize {
        self.clients.load(Ordering::Relaxed)
    }

    /// Counts a new client, unless `most` clients are connected already. Returns true if it was counted.
    pub fn admit_client(&self, most: usize) -> bool {
        let step = |count: usize| (count < most).then_some(count + 1);
        self.clients
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, step)
            .is_ok()
    }

    /// Removes a disconnected client from the count.
    pub fn client_gone(&self) {
        self.clients.fetch_sub(1, Ordering::Relaxed);
    }

    /// Passes a signal to core 0, which begins or continues the shutdown.
    pub fn receive_signal(&self, signal: Signal) {
        self.shutdown.post_signal(signal);
        self.threads.wake(ShardId(0));
    }

    /// Tells every core to stop at its next tick.
    pub fn shut_down(&self) {
        self.threads.end();
        self.shutdown.enter(shutdown::State::Ended);
        self.loading.stop();
        self.append_only.replay.give_up();
        self.append_only.note_started();
        self.threads.wake_parked();
    }

    /// Time of the last successful snapshot, in seconds since 1970. As in Redis, the start of the server counts as one.
    pub fn last_save(&self, now: UnixMillis) -> i64 {
        match self.saves.last().saved {
            Some(at) => at.seconds(),
            None => now.seconds() - self.started.elapsed().as_secs() as i64,
        }
    }

    /// `used_memory`: all allocated bytes, but at least those that count towards `maxmemory`, whose reserve may be partly unused.
    pub fn used_memory(&self) -> u64 {
        self.threads.allocations.total().max(self.ledger.used())
    }

    /// Bytes in use that don't count towards `maxmemory`.
    pub fn not_counted_for_eviction(&self) -> u64 {
        self.threads
            .allocations
            .total()
            .saturating_sub(self.ledger.used())
    }

    /// The partitions, one for each core. A node of a cluster serves only some ranges of slots, which must not end up on few cores.
    pub(crate) fn partitioning(&self) -> Partitioning {
        match self.cluster {
            Some(_) => Partitioning::striped(self.threads.cores),
            None => Partitioning::even(self.threads.cores),
        }
    }
}

/// Memory use after the start, and its peak, in bytes.
#[derive(Debug, Default)]
pub struct MemoryMarks {
    start: AtomicUsize,
    peak: AtomicUsize,
}

impl MemoryMarks {
    /// Adds the memory that the calling thread has taken for the start. Each thread reports its own before it serves clients, whose
    /// data would otherwise count as a fixed cost.
    pub fn thread_started(&self) {
        let used = runtime::allocator::thread_allocated().max(0) as usize;
        self.saw(self.start.fetch_add(used, Ordering::Relaxed) + used);
    }

    /// Raises the peak to the current memory use, if that is higher.
    pub fn saw(&self, used: usize) {
        self.peak.fetch_max(used, Ordering::Relaxed);
    }

    /// Memory use after the start, and its peak.
    pub fn start_and_peak(&self) -> (usize, usize) {
        (
            self.start.load(Ordering::Relaxed),
            self.peak.load(Ordering::Relaxed),
        )
    }
}
