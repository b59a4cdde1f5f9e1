//! Starts the cores of a launched process, and cleans up after they have ended.

use crate::start::Configured;
use acl::start;
use acl::users::Users;
use bus::Node;
use bus::exchange::Exchange;
use config::Settings;
use config::load::Deferred;
use config::resources::automatic_cores;
use config::topic::threads::{Threads, background_processors};
use engine::id::Id;
use engine::keyspace::key::HashSeed;
use launch::listeners::{LISTENERS, sockets};
use launch::logging::{self, Role};
use launch::shutdown_signals::Signal;
use launch::{Ended, Prepared, banner, listeners, open_files};
use peers::named_primary;
use runtime::event_loop::available_cores;
use runtime::random::random_bytes;
use runtime::{allocator, code, processors};
use sentinel::ChildSentinel;
use server::core::process::Process;
use server::cores::{Parts, RunningCores};
use std::ffi::CString;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::snapshot::job::unfinished_name;
use tls::{Certificates, SharedTls};

/// The server's interface to its process manager: the PID file, shutdown signals, and notices of readiness.
pub trait Supervision {
    /// Called once the listeners are open.
    fn listening(&mut self);

    /// Passes each signal that asks for a shutdown to `receive`. If a second signal ends the process at once, it deletes the file
    /// `half_written`.
    ///
    /// # Errors
    /// The system can't create another thread.
    fn forward_signals(
        &self,
        half_written: Option<CString>,
        receive: Box<dyn Fn(Signal) + Send>,
    ) -> Result<(), String>;

    /// Called once the data is loaded.
    fn ready(&self);

    /// Called before an exit without a failure.
    fn stopping(&self);
}

impl Supervision for Prepared {
    fn listening(&mut self) {
        self.write_pidfile();
    }

    fn forward_signals(
        &self,
        half_written: Option<CString>,
        receive: Box<dyn Fn(Signal) + Send>,
    ) -> Result<(), String> {
        if let Some(file) = half_written {
            self.signals.remove_at_once(file);
        }
        self.signals.forward(receive)
    }

    fn ready(&self) {
        self.supervisor.ready(false);
    }

    fn stopping(&self) {
        self.supervisor.stopping();
    }
}

/// Runs the server until shutdown.
///
/// # Errors
/// The reason why it could not start, or has failed.
pub fn serve(mut configured: Configured, supervision: &mut dyn Supervision) -> Result<(), Ended> {
    processor_lists(&configured.loaded.settings.threads).install();
    run(&mut configured, supervision)?;
    supervision.stopping();
    tracing::warn!("Darter is now ready to exit, bye bye...");
    Ok(())
}

fn run(configured: &mut Configured, supervision: &mut dyn Supervision) -> Result<(), Ended> {
    let sentinel = configured.sentinel.take();
    let is_sentinel = sentinel.is_some();
    let mut settings = match is_sentinel {
        true => sentinel::core_settings(&configured.loaded.settings),
        false => configured.loaded.settings.clone(),
    };
    let users = first_users(&settings, &configured.loaded.deferred)?;
    let cores = match settings.threads.cores {
        0 => automatic_cores(available_cores()),
        cores => cores,
    };
    reports::info::budgets::warn_of_low_limit(&settings, cores);
    let certificates = Certificates::load(&settings)?;
    open_files::prepare(&mut settings, cores)?;
    let tier_files =
        storage::tier::file::create_all(&settings, if is_sentinel { 0 } else { cores })?;
    let listening = listeners::open(&settings).map_err(|why| why.0)?;
    supervision.listening();
    sentinel::reap_orphans()?;
    let child = configured.child.take();
    let known = child.map_or(Ok(None), ChildSentinel::start)?;
    let inquiry = match is_sentinel {
        true => None,
        false => named_primary::choose_role(&mut settings, known, &certificates),
    };
    let (node, exchange) = Node::prepare(&mut settings, random_u64()?)?.unzip();
    let settings = Arc::new(settings);
    banner::show_logo(&settings, cores as usize, is_sentinel);
    banner::server_initialized();
    let process = new_process(cores, exchange, certificates, configured)?;
    process.acl.begin_with(users);
    if let Some(inquiry) = inquiry {
        process.replication.join_group(inquiry);
    }
    let mut parts = Parts::new(listening, tier_files);
    parts.sentinel = sentinel;
    // Once the cores run, a client can change the role.
    logging::set_role(match settings.replication.replicaof {
        _ if is_sentinel => Role::Sentinel,
        Some(_) => Role::Replica,
        None => Role::Primary,
    });
    let (running, stored) = RunningCores::start(&process, &settings, parts)?;
    banner::cores_running(cores, process.instance.on_epoll.load(Ordering::Relaxed));
    process.threads.allocations.note_thread();
    process.records.memory.thread_started();
    let half_written = CString::new(unfinished_name())
        .ok()
        .filter(|_| !is_sentinel);
    let signalled = process.clone();
    let receive = move |signal: Signal| {
        let is_loading = signalled.storage.loading.is_under_way();
        tracing::warn!("{}", signal.message(is_loading));
        signalled.receive_signal(signal);
    };
    supervision.forward_signals(half_written, Box::new(receive))?;
    if let Some(node) = node {
        node.start(
            process.clone(),
            process.threads.clone(),
            process.tls.clone(),
        )?;
    }
    stored.load(&process, &settings)?;
    if !process.threads.are_ending() {
        announce(&configured.loaded.settings);
        supervision.ready();
    }
    // This thread only waits from now on. It has freed the buffers of the load since it last published its memory use.
    process.threads.allocations.note_thread();
    allocator::flush_cache();
    code::release();
    let ended = running.join(&process);
    if let Some(bus) = &process.cluster {
        bus.stop();
    }
    config::replace::end_replacements();
    sockets::close_unix(&settings);
    if !is_sentinel {
        remove_unfinished(&process, &settings);
    }
    Ok(ended?)
}

fn processor_lists(threads: &Threads) -> processors::Lists {
    let lists = processors::Lists {
        cores: threads.server_cpulist.processors().to_vec(),
        background: background_processors("bio_cpulist", threads.bio_cpulist.as_ref()),
        snapshot: background_processors("bgsave_cpulist", threads.bgsave_cpulist.as_ref()),
        rewrite: background_processors("aof_rewrite_cpulist", threads.aof_rewrite_cpulist.as_ref()),
    };
    for (name, list) in [
        ("server", &lists.cores),
        ("bio", &lists.background),
        ("bgsave", &lists.snapshot),
        ("aof_rewrite", &lists.rewrite),
    ] {
        let missing = processors::unavailable_among(list);
        if !missing.is_empty() {
            tracing::warn!("{name}_cpulist names processors that are not available: {missing:?}");
        }
    }
    lists
}

fn users_failed(settings: &Settings, why: String) -> Ended {
    match settings.security.aclfile.is_empty() {
        true => Ended::Failed(why),
        false => Ended::bad_file(&settings.security.aclfile, why),
    }
}

fn first_users(settings: &Settings, deferred: &Deferred) -> Result<Users, Ended> {
    let mut users =
        start::users(settings, &deferred.users).map_err(|why| users_failed(settings, why))?;
    let setting = std::env::var(start::PASSWORD_REQUIRED_BY).unwrap_or_default();
    if !setting.is_empty() {
        start::require_password(&mut users, settings, &deferred.passwords, &setting)?;
    }
    Ok(users)
}

fn new_process(
    cores: u16,
    exchange: Option<Arc<Exchange>>,
    certificates: Certificates,
    configured: &Configured,
) -> Result<Arc<Process>, String> {
    let source = configured.loaded.source.clone();
    let run_id = Id::from_bits(random_bytes()?).as_str().to_owned();
    let mut process = Process::new(cores, HashSeed(random_u64()?), run_id, source);
    process.cluster = exchange;
    process.tls = Arc::new(SharedTls::new(cores, certificates));
    Ok(Arc::new(process))
}

/// Removes the files of snapshots and base files that were still being written at the end of the process.
fn remove_unfinished(process: &Process, settings: &Settings) {
    let files = [
        unfinished_name().into(),
        storage::aof::start::target(settings).temp,
    ];
    for file in files {
        // Usually there are none.
        let _ = process.storage.disk.remove(&file);
    }
}

fn announce(settings: &Settings) {
    let listeners = LISTENERS.iter();
    let active = listeners.filter(|listener| (listener.address)(settings).is_some());
    active.for_each(|listener| banner::ready(listener.name));
}

fn random_u64() -> Result<u64, String> {
    random_bytes().map(u64::from_ne_bytes)
}
