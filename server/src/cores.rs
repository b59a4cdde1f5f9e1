//! Starts the cores and loads their data. Real and simulated servers both begin here.

use crate::core::ServerCore;
use crate::core::process::Process;
use crate::driver::{Driver, ServerPort};
use crate::http;
use crate::listeners::Listeners;
use crate::sentinel::core_state::begin_sentinel;
use config::Settings;
use config::topic::threads::IoBackend;
use engine::order::ShardId;
use launch::Ended;
use launch::listeners::sockets::Opened;
use parking_lot::Mutex;
use replication::id::GroupMark;
use runtime::event_loop::{Backend, CoreHandles, CoreSpec, run_cores};
use runtime::lending::Peers;
use runtime::mesh::{MonotonicClock, mesh};
use runtime::net::NetDriver;
use runtime::park::Waker;
use runtime::threads::WakeCore;
use std::sync::Arc;
use storage::replication::members::identity::{FormerMember, record_stop};
use storage::snapshot::recovery::Recovery;
use storage::tier::file::PartitionFile;

/// The parts of a server that its cores take over.
pub struct Parts {
    listeners: Vec<Opened>,
    tier: Vec<PartitionFile>,
    /// The Sentinel, in Sentinel mode.
    pub sentinel: Option<sentinel::Prepared>,
    /// Largest number of flushes in transit between two cores. The next flush waits for the receiver.
    pub mesh_capacity: usize,
}

impl Parts {
    /// Takes the listening sockets, and the place of each partition's cold values if there is a tier.
    pub fn new(listeners: Vec<Opened>, tier: Vec<PartitionFile>) -> Self {
        Parts {
            listeners,
            tier,
            sentinel: None,
            mesh_capacity: 64,
        }
    }
}

/// The threads of the cores.
pub struct RunningCores(CoreHandles<Driver>);

/// The data that a server has found at its start. Clients get LOADING until it is loaded.
pub struct StoredData {
    recovery: Recovery,
    member: Option<FormerMember>,
}

impl RunningCores {
    /// Starts the cores, and returns once all of them run.
    ///
    /// # Errors
    /// The system refuses something, or the files are broken. The text is the server's last log line.
    pub fn start(
        process: &Arc<Process>,
        settings: &Arc<Settings>,
        parts: Parts,
    ) -> Result<(Self, StoredData), Ended> {
        let spec = core_spec(process.threads.cores, settings)?;
        process.replication.following.set_starting(true);
        if process.cluster.is_some() {
            // The bus names the shard before this node accepts a write.
            process.replication.keep_version(GroupMark::of(b""));
        }
        process.balance.start(process, settings);
        process.threads.set_waker(leaked(&spec, Waker::notify));
        http::start(process, settings)?;
        let (recovery, member) = match parts.sentinel {
            Some(_) => (Recovery::Nothing, None),
            None => (
                Recovery::choose(&process.storage, settings)
                    .map_err(|why| Ended::bad_file(&settings.append_only.appenddirname, why))?,
                FormerMember::take(&process.storage, settings)?,
            ),
        };
        if recovery.has_data() {
            process.storage.loading.announce();
        }
        recovery.continue_history(&process.storage, settings);
        let wake = leaked(&spec, Waker::wake);
        let ports = mesh(
            process.threads.cores,
            parts.mesh_capacity,
            MonotonicClock,
            wake,
        );
        let listeners = Listeners::of_cores(parts.listeners);
        let by_core: Vec<Option<(ServerPort, Listeners)>> =
            ports.into_iter().zip(listeners).map(Some).collect();
        let by_core = Arc::new(Mutex::new(by_core));
        let sentinel = Arc::new(Mutex::new(parts.sentinel));
        let (process, settings, tier) = (process.clone(), settings.clone(), parts.tier);
        let handles = run_cores(spec, move |core| {
            let me = ShardId(core.0);
            let own = by_core.lock()[me.index()].take();
            let (port, opened) = own.expect("each core takes its listeners once");
            let mut server = ServerCore::new(me, process.clone(), settings.clone());
            // There is one core in Sentinel mode.
            if let Some(sentinel) = sentinel.lock().take() {
                begin_sentinel(&mut server, sentinel);
            }
            Driver::new(server, port, opened).with_tier(&tier)
        });
        let handles = handles.map_err(|error| error.to_string())?;
        Ok((RunningCores(handles), StoredData { recovery, member }))
    }

    /// The cores, which can be borrowed between their ticks.
    pub fn peers(&self) -> Arc<Peers<Driver>> {
        self.0.peers()
    }

    /// Waits for the shutdown, and completes the AOF.
    ///
    /// # Errors
    /// A core has failed, or the disk may lack a part of the AOF.
    pub fn join(self, process: &Process) -> Result<(), String> {
        let ended = self.0.join().map_err(|error| error.to_string());
        process.storage.append_only.finish();
        if process.storage.append_only.report().needs_base {
            // A member must not record a clean stop, which would let it vote as if it had all its writes.
            return Err(
                "An fsync of the AOF has failed, so the disk may lack acknowledged writes"
                    .to_owned(),
            );
        }
        record_stop(&process.storage);
        ended
    }
}

impl StoredData {
    /// Loads the data into the running cores.
    ///
    /// # Errors
    /// As [`Recovery::run`].
    pub fn load(self, process: &Arc<Process>, settings: &Settings) -> Result<(), Ended> {
        let loaded = self.recovery.run(&process.loader(settings), self.member);
        loaded.map_err(|why| match process.storage.loading.input().file {
            Some(file) => Ended::BadFile { file, why },
            // Only the append-only directory can fail before a file is read.
            None => Ended::bad_file(&settings.append_only.appenddirname, why),
        })?;
        process.replication.following.set_starting(false);
        process.threads.wake(ShardId(0));
        if let Some(bus) = &process.cluster {
            bus.check_loaded_keys(&process.threads);
        }
        Ok(())
    }
}

fn core_spec(cores: u16, settings: &Settings) -> Result<CoreSpec, String> {
    let mut spec =
        CoreSpec::new(cores).map_err(|error| format!("Can't prepare the cores: {error}"))?;
    spec.net.keepalive = settings.network.keepalive();
    spec.net.warn = |line| tracing::warn!("{line}");
    // A load or a shutdown would wait for that core. The journal has the acknowledged writes, as after a kill.
    spec.on_failure = |error| {
        tracing::warn!("The server can't go on, as {error}");
        runtime::host::exit(1);
    };
    spec.backend = match settings.threads.io_backend {
        IoBackend::Auto => Backend::Auto,
        IoBackend::IoUring => Backend::Only(NetDriver::IoUring),
        IoBackend::Epoll => Backend::Only(NetDriver::Epoll),
    };
    spec.processors = settings.threads.server_cpulist.processors().to_vec();
    Ok(spec)
}

/// Function that calls `wake` for a core's waker; lives as long as the process.
fn leaked(spec: &CoreSpec, wake: fn(&Waker)) -> WakeCore {
    let wakers = spec.wakers().to_vec();
    Box::leak(Box::new(move |core: ShardId| wake(&wakers[core.index()])))
}
