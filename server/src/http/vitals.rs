//! Reads the states of the server's features that probes and warnings show.

use crate::core::hanging::SILENCE;
use crate::core::process::Process;
use crate::core::shutdown;
use crate::replication::refusals::{MASTERDOWN, is_stale, lacks_replicas};
use crate::scripting::busy::SlowScript;
use crate::snapshot::refusal::{CANNOT_SAVE, cannot_save};
use config::Settings;
use replication::lifecycle::Service;
use reports::http::{Turn, Vitals};

/// Runs on the HTTP thread, also while cores hang. So it must not wait for a core.
pub(super) fn vitals(process: &Process, settings: &Settings) -> Vitals {
    let (following, aof) = (&process.replication.following, &process.storage.append_only);
    let (core, at) = process.turns.oldest();
    let service = process.replication.life.service();
    let is_loading = process.replication.is_starting() || process.storage.loading.keeps_clients();
    let refusals = [
        cannot_save(process, settings).then_some(CANNOT_SAVE),
        aof.has_failed_write().then(|| aof.refusal()).flatten(),
        is_stale(process, settings).then_some(MASTERDOWN),
    ];
    let link = following.report();
    Vitals {
        oldest_turn: Turn { core, at },
        hanging_millis: SILENCE,
        is_shutting_down: process.shutdown.state() != shutdown::State::Running,
        is_loading,
        busy: process.scripting.busy.error(),
        slow_scripts: process
            .scripting
            .busy
            .slow_scripts()
            .iter()
            .map(SlowScript::remedy)
            .collect(),
        may_lack_writes: matches!(service, Service::Comparing | Service::Yielding),
        awaits_cluster: process
            .cluster
            .as_ref()
            .is_some_and(|bus| !bus.has_served()),
        refusal: refusals.into_iter().flatten().next(),
        lacks_replicas: lacks_replicas(process, settings),
        is_syncing: link.is_some_and(|link| !link.was_joined || link.awaits_listing),
    }
}
