//! Everything from the command line until the cores start. The crate `launch` has the single steps.
//!
//! ```text
//! arguments -> configuration -> working directory -> background -> log -> signals -> pid file -> logo -> cores
//! ```
//! Invariant: all code here runs while the process has a single thread. The fork into the background requires that, and
//! io_uring instances created before it would stay with the parent.

use acl::start;
use config::command_line::{self, Request};
use config::directive::Fatal;
use config::load::{self, Loaded};
use config::{Settings, help};
use engine::command::table::Mode;
use launch::{Ended, Prepared, banner, logging, oom_score, title, version_line};
use persistence::disk::Mapping;
use server::commands;
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::Path;

/// A process that is ready to start its cores.
#[derive(Debug)]
pub(crate) struct Launched {
    /// Configuration.
    pub(crate) loaded: Loaded,
    /// The Sentinel, in Sentinel mode.
    pub(crate) sentinel: Option<sentinel::Prepared>,
    /// The Sentinel that the server runs beside itself.
    pub(crate) child: Option<sentinel::ChildSentinel>,
    /// Supervisor, signals and PID file. It comes last, as the PID file must be removed last.
    pub(crate) prepared: Prepared,
}

/// Prepares the process according to its arguments. `program` is the name by which it was started.
///
/// # Errors
/// [`Ended`], also for `--version` and `--help`.
pub(crate) fn launch(
    program: &OsStr,
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<Launched, Ended> {
    let mut sources = match command_line::parse(arguments) {
        Request::Version => return Err(Ended::Answered(version_line())),
        Request::Help => return Err(Ended::Answered(help::help())),
        Request::Run(sources) => sources,
    };
    sources.is_sentinel |= is_sentinel(program);
    let is_configured = sources != command_line::Sources::default();
    sources.defaults = load::defaults_file();
    let mode = match sources.is_sentinel {
        true => Mode::Sentinel,
        false => Mode::Server,
    };
    // Loading creates the log file.
    launch::file_modes::make_private();
    let mut loaded = load::load(&sources, &mut io::stdin().lock())
        .map_err(|fault| Ended::Failed(fault.to_string()))?;
    // Failures have the format of the log from here on, although the log begins later.
    logging::configure(&loaded.settings.general);
    runtime::address_space::economize();
    let failed = |fault: Fatal| Ended::Failed(fault.to_string());
    config::identity::report_version(loaded.settings.general.redis_version);
    commands::register_renamed(
        &data_commands::rows(),
        &loaded.deferred.renamed_commands,
        mode,
    )
    .map_err(failed)?;
    start::check(&loaded.deferred.users).map_err(failed)?;
    if loaded.settings.general.set_proc_title {
        // SAFETY: there is one thread, as the module requires, and it only has copies of the arguments and variables.
        unsafe { title::prepare(&program.to_string_lossy(), sources.is_sentinel) };
    }
    resolve_sentinel_file(&mut loaded.settings);
    // A Sentinel's scripts may have paths relative to this directory.
    loaded.settings.general.dir.enter()?;
    let sentinel = match sources.is_sentinel {
        true => {
            // SAFETY: there is one thread, as the module requires.
            unsafe { sentinel::end_with_parent() }?;
            logging::set_role(logging::Role::Sentinel);
            Some(sentinel::prepare(&loaded)?)
        }
        false => None,
    };
    let child = loaded.settings.replication.with_sentinel.as_ref();
    let child = child.map(|file| {
        sentinel::ChildSentinel::check(file.as_path(), &loaded.settings, server::http::check_child)
    });
    let child = child.transpose()?;
    // SAFETY: there is one thread, as the module requires.
    let prepared = unsafe { launch::prepare(&loaded.settings, Mapping::survive_fault) }?;
    title::show(&loaded.settings, loaded.source.title());
    if let Err(error) = oom_score::apply(&loaded.settings) {
        tracing::warn!("Unable to write oom_score_adj: {error}");
    }
    banner::announce(&loaded, is_configured);
    Ok(Launched {
        loaded,
        sentinel,
        child,
        prepared,
    })
}

/// Makes the path of `with-sentinel` absolute. Like that of the configuration file, it refers to the directory of the start.
fn resolve_sentinel_file(settings: &mut Settings) {
    if let Some(file) = &mut settings.replication.with_sentinel
        && let Ok(path) = std::path::absolute(file.as_path())
    {
        *file = path.as_os_str().as_encoded_bytes().into();
    }
}

/// True if the name by which the program was started selects Sentinel mode.
fn is_sentinel(program: &OsStr) -> bool {
    let name = Path::new(program).file_name().unwrap_or_default();
    let name = name.to_string_lossy();
    name.contains("redis-sentinel") || name.contains("darter-sentinel")
}
