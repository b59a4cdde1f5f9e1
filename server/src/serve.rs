//! Starts the cores of a launched process, and cleans up after they have ended.

use crate::acl::start;
use crate::aof;
use crate::cluster::exchange::Exchange;
use crate::cluster::start as node;
use crate::cluster::start::Node;
use crate::config::Settings;
use crate::config::topic::threads::IoBackend;
use crate::core::ServerCore;
use crate::core::process::{Process, WakeCore};
use crate::core::random::random_bytes;
use crate::driver::{Driver, ServerPort};
use crate::http;
use crate::launch::logging::{self, Role};
use crate::launch::shutdown_signals::ShutdownSignals;
use crate::launch::{Ended, Launched, banner, open_files, shard_count};
use crate::listeners::sockets::{self, Opened};
use crate::listeners::{self, LISTENERS};
use crate::replication::members::identity::{FormerMember, record_stop};
use crate::replication::named_primary;
use crate::sentinel::core_state::begin_sentinel;
use crate::sentinel::{self, ChildSentinel};
use crate::snapshot::job::unfinished_name;
use crate::snapshot::recovery::Recovery;
use crate::tls::Certificates;
use engine::id::Id;
use engine::keyspace::key::HashSeed;
use engine::order::ShardId;
use parking_lot::Mutex;
use runtime::event_loop::{Backend, CoreSpec, run_cores};
use runtime::mesh::{MonotonicClock, mesh};
use runtime::net::NetDriver;
use runtime::park::Waker;
use runtime::{allocator, code};
use std::ffi::CString;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// Largest number of flushes in transit between two cores. The next flush waits for the receiver.
const MESH_CAPACITY: usize = 64;

/// Runs the server until shutdown. Returns the exit status.
pub fn serve(mut launched: Launched) -> ExitCode {
    match run(&mut launched) {
        Ok(()) => {
            launched.supervisor.stopping();
            tracing::warn!("Darter is now ready to exit, bye bye...");
            ExitCode::SUCCESS
        }
        Err(why) => {
            tracing::warn!("{why}");
            Ended::Failed(why).report()
        }
    }
}

fn run(launched: &mut Launched) -> Result<(), String> {
    let sentinel = launched.sentinel.take();
    let is_sentinel = sentinel.is_some();
    let mut settings = match is_sentinel {
        true => sentinel::core_settings(&launched.loaded.settings),
        false => launched.loaded.settings.clone(),
    };
    let users = start::users(&settings, &launched.loaded.deferred.users)?;
    let cores = match settings.threads.shards {
        0 => shard_count::automatic(),
        shards => shards,
    };
    crate::info::budgets::warn_of_low_limit(&settings, cores);
    let certificates = Certificates::load(&settings.tls)?;
    open_files::prepare(&mut settings, cores)?;
    let tier_files = crate::tier::file::create_all(&settings, if is_sentinel { 0 } else { cores })?;
    let lists = listeners::open(&settings, cores).map_err(|why| why.0)?;
    sentinel::reap_orphans()?;
    let child = launched.child.take();
    let known = child.map_or(Ok(None), ChildSentinel::start)?;
    let inquiry = match is_sentinel {
        true => None,
        false => named_primary::choose_role(&mut settings, known, &certificates),
    };
    let (node, exchange) = Node::prepare(&mut settings, random_u64()?)?.unzip();
    let settings = Arc::new(settings);
    banner::show_logo(&settings, cores as usize, is_sentinel);
    banner::server_initialized();
    let spec = core_spec(cores, &settings)?;
    let process = new_process(cores, exchange, certificates, launched)?;
    process.begin_with(users);
    if let Some(inquiry) = inquiry {
        process.replication.join_group(inquiry);
    }
    process.replication.following.set_starting(true);
    let notify = leaked(&spec, Waker::notify);
    process.set_waker(notify);
    http::start(&process, &settings)?;
    let (recovery, member) = match is_sentinel {
        true => (Recovery::Nothing, None),
        false => (
            Recovery::choose(&process, &settings)?,
            FormerMember::take(&process, &settings)?,
        ),
    };
    if recovery.has_data() {
        process.loading.announce();
    }
    recovery.continue_history(&process, &settings);
    let wake = leaked(&spec, Waker::wake);
    let ports = mesh(cores, MESH_CAPACITY, MonotonicClock, wake);
    let parts: Vec<Option<(ServerPort, Vec<Opened>)>> =
        ports.into_iter().zip(lists).map(Some).collect();
    let parts = Arc::new(Mutex::new(parts));
    let sentinel = Arc::new(Mutex::new(sentinel));
    let (for_cores, for_core_settings) = (process.clone(), settings.clone());
    let handles = run_cores(spec, move |core| {
        let part = parts.lock()[usize::from(core.0)].take();
        let (port, opened) = part.expect("each core takes its listeners once");
        let mut server = ServerCore::new(
            ShardId(core.0),
            for_cores.clone(),
            for_core_settings.clone(),
        );
        // There is one core in Sentinel mode.
        if let Some(sentinel) = sentinel.lock().take() {
            begin_sentinel(&mut server, sentinel);
        }
        Driver::new(server, port, opened).with_tier(tier_files.get(usize::from(core.0)).cloned())
    })
    .map_err(|error| error.to_string())?;
    logging::set_role(match settings.replication.replicaof {
        _ if is_sentinel => Role::Sentinel,
        Some(_) => Role::Replica,
        None => Role::Primary,
    });
    process.allocations.note_thread();
    process.memory.thread_started();
    if let Ok(file) = CString::new(unfinished_name())
        && !is_sentinel
    {
        launched.signals.remove_at_once(file);
    }
    obey_signals(launched.signals, process.clone(), notify)?;
    node.map_or(Ok(()), |node| node.start(&process))?;
    let is_from_log = matches!(recovery, Recovery::Log(_));
    recovery.run(&process, &settings, member)?;
    process.replication.following.set_starting(false);
    node::check_loaded_keys(&process, is_from_log);
    if !process.is_shutting_down() {
        announce(launched);
    }
    // This thread only waits from now on. It has freed the buffers of the load since it last published its memory use.
    process.allocations.note_thread();
    allocator::flush_cache();
    code::release();
    let ended = handles.join().map_err(|error| error.to_string());
    process.append_only.finish();
    record_stop(&process);
    node::stop(&process);
    crate::config::rewrite::end_replacements();
    sockets::close_unix(&settings);
    if !is_sentinel {
        remove_unfinished(&process, &settings);
    }
    ended
}

fn new_process(
    cores: u16,
    exchange: Option<Exchange>,
    certificates: Certificates,
    launched: &Launched,
) -> Result<Arc<Process>, String> {
    let source = launched.loaded.source.clone();
    let run_id = Id::from_bits(random_bytes()?).as_str().to_owned();
    let mut process = Process::new(cores, HashSeed(random_u64()?), run_id, source);
    process.cluster = exchange;
    process.tls.certificates = certificates;
    Ok(Arc::new(process))
}

/// Removes the files of snapshots and base files that were still being written at the end of the process.
fn remove_unfinished(process: &Process, settings: &Settings) {
    let files = [unfinished_name().into(), aof::start::target(settings).temp];
    for file in files {
        // Usually there are none.
        let _ = process.disk.remove(&file);
    }
}

fn core_spec(cores: u16, settings: &Settings) -> Result<CoreSpec, String> {
    let mut spec =
        CoreSpec::new(cores).map_err(|error| format!("Can't prepare the cores: {error}"))?;
    let seconds = u64::from(settings.network.tcp_keepalive);
    spec.net.keepalive = (seconds > 0).then(|| Duration::from_secs(seconds));
    spec.net.warn = |line| tracing::warn!("{line}");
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

fn announce(launched: &Launched) {
    let settings = &launched.loaded.settings;
    let listeners = LISTENERS.iter();
    let active = listeners.filter(|listener| (listener.address)(settings).is_some());
    active.for_each(|listener| banner::ready(listener.name));
    launched.supervisor.ready(false);
}

/// Starts a thread that waits for SIGTERM and SIGINT and requests the shutdown from core 0.
fn obey_signals(
    signals: ShutdownSignals,
    process: Arc<Process>,
    wake: WakeCore,
) -> Result<(), String> {
    let wait = move || {
        loop {
            if let Some(signal) = signals.wait() {
                let is_loading = process.loading.is_under_way();
                tracing::warn!("{}", signal.message(is_loading));
                process.request_end();
                wake(ShardId(0));
            }
        }
    };
    let thread = std::thread::Builder::new()
        .name("darter-signals".into())
        .spawn(wait);
    thread
        .map(drop)
        .map_err(|error| format!("Can't start a thread: {error}"))
}

fn random_u64() -> Result<u64, String> {
    random_bytes().map(u64::from_ne_bytes)
}
