//! The paths, and the documents that are made of a report of all cores.

use super::access::Access;
use super::analysis::Viewer;
use super::history::History;
use super::probes::{Probes, Vitals};
use super::response::{Response, Status};
use super::service::Sources;
use super::warnings::{Severity, UNANSWERED, WARNINGS};
use super::{page, status};
use crate::info::Report;
use crate::info::audience::Audience;
use crate::info::families::{Families, Family, counter, gauge};
use crate::info::other_sources::UP;
use cluster::describe::Overview;
use config::Settings;
use engine::shard::DbIndex;
use std::fmt::Display;
use std::path::Path;

const READY: Family = gauge("darter_ready", "1 if /readyz succeeds.");
const WARNING: Family = gauge(
    "darter_warning",
    "1 while the status page shows this warning.",
);
const PROBLEM: Family = gauge(
    "darter_problem",
    "1 while the status page shows this warning or notice.",
);
const WAIT: Family = counter(
    "darter_core_wait_seconds_total",
    "Time in which the core waited for a processor.",
);
const DIFFERENCE: Family = gauge(
    "darter_setting_differs",
    "1 while another server differs from this one in a setting that must agree.",
);
const BACKUP_AGE: Family = gauge(
    "darter_last_backup_age_seconds",
    "Time since darter backup has completed and verified a backup of this server.",
);
const BACKUP_TIME: Family = gauge(
    "darter_last_backup_timestamp_seconds",
    "Unix time of that backup.",
);
const DISK_FREE: Family = gauge(
    "darter_disk_free_bytes",
    "Space that the server can still use on the file system of a directory.",
);
const DISK_SIZE: Family = gauge("darter_disk_size_bytes", "Size of that file system.");

/// A document that needs a report.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Document {
    Metrics(Audience),
    Status(Audience),
}

/// The way in which a request is answered.
pub(super) enum Route {
    Now(Response),
    AfterReport(Document),
    AfterAnalysis(Viewer),
}

/// All that the documents show.
pub(super) struct Facts<'a> {
    pub(super) report: &'a Report,
    pub(super) sources: &'a Sources,
    pub(super) vitals: &'a Vitals,
    pub(super) cluster: Option<&'a Overview>,
    pub(super) history: &'a History,
    pub(super) readiness: Result<(), String>,
}

/// Checks a request, and decides on its answer.
///
/// # Errors
/// The response that refuses the request.
pub(super) fn route(
    access: &Access<'_>,
    probes: &Probes,
    sources: &Sources,
) -> Result<Route, Response> {
    let vitals = || (sources.vitals)(access.settings);
    let probe = |result: Result<(), String>| match result {
        Ok(()) => Ok(Route::Now(Response::text(Status::Ok, "ok"))),
        Err(why) => Err(Response::text(Status::Unavailable, &why)),
    };
    match access.request.path {
        "/healthz" => probe(probes.health(&sources.threads, &vitals())),
        "/readyz" => probe(probes.readiness(&vitals())),
        "/metrics" => Ok(Route::AfterReport(Document::Metrics(
            access.check_metrics()?,
        ))),
        "/" => access.check_page().map(|_| Route::Now(page::response())),
        "/analysis.json" => Ok(Route::AfterAnalysis(Viewer(access.check_page()?))),
        "/status.json" => {
            let audience = Audience::of(&*access.check_page()?, DbIndex(0));
            Ok(Route::AfterReport(Document::Status(audience)))
        }
        _ => Err(Response::text(
            Status::NotFound,
            "The paths are /, /metrics, /healthz and /readyz",
        )),
    }
}

const METRICS_TYPE: &str = "text/plain; version=0.0.4";

impl Document {
    /// The response if the cores give no report. Prometheus drops the body of an error, so the metrics succeed, and tell the problem.
    pub(super) fn without_report(self) -> Response {
        if matches!(self, Document::Status(_)) {
            return Response::text(
                Status::Unavailable,
                "A core does not answer. It runs a slow command, or hangs",
            );
        }
        let mut families = Families::default();
        families.add(UP, &[], 0);
        families.add(READY, &[], 0);
        families.add(WARNING, &[("name", &UNANSWERED)], 1);
        families.add(
            PROBLEM,
            &[
                ("name", &UNANSWERED),
                ("severity", &Severity::Critical.name()),
            ],
            1,
        );
        Response::document(METRICS_TYPE, families.into_text())
    }

    pub(super) fn write(self, facts: &Facts<'_>) -> Response {
        match self {
            Document::Metrics(audience) => {
                Response::document(METRICS_TYPE, metrics(facts, audience))
            }
            Document::Status(audience) => {
                Response::document("application/json", status::write(facts, audience))
            }
        }
    }
}

fn metrics(facts: &Facts<'_>, audience: Audience) -> String {
    let mut families = facts.report.families(facts.cluster, audience);
    families.add(READY, &[], u8::from(facts.readiness.is_ok()));
    for warning in WARNINGS {
        let applies = u8::from((warning.applies)(facts));
        if warning.severity != Severity::Notice {
            families.add(WARNING, &[("name", &warning.name)], applies);
        }
        families.add(
            PROBLEM,
            &[
                ("name", &warning.name),
                ("severity", &warning.severity.name()),
            ],
            applies,
        );
    }
    for (core, reading) in facts.history.totals.iter().enumerate() {
        if let Some(waiting) = reading.times.waiting {
            families.add(WAIT, &[("core", &core)], waiting.as_secs_f64());
        }
    }
    let records = &facts.report.records;
    for difference in records.differences.lock().lasting() {
        let (server, setting) = (&difference.server, &difference.setting);
        families.add(DIFFERENCE, &[("server", server), ("setting", setting)], 1);
    }
    if let Some(time) = *records.last_backup.lock() {
        families.add(BACKUP_AGE, &[], facts.report.now.seconds() - time.seconds());
        families.add(BACKUP_TIME, &[], time.seconds());
    }
    add_disks(&mut families, &facts.report.settings);
    families.into_text()
}

/// A directory that can't be read gets no sample, which an alert notices as an absence.
fn add_disks(families: &mut Families, settings: &Settings) {
    // The working directory is `dir`.
    let tier = settings
        .tier
        .dir
        .as_ref()
        .map(|dir| ("tier-dir", dir.as_path()));
    for (parameter, path) in [("dir", Path::new("."))].into_iter().chain(tier) {
        if let Ok(disk) = rustix::fs::statvfs(path) {
            let labels: &[(&str, &dyn Display)] = &[("parameter", &parameter)];
            families.add(
                DISK_FREE,
                labels,
                disk.f_bavail.saturating_mul(disk.f_frsize),
            );
            families.add(
                DISK_SIZE,
                labels,
                disk.f_blocks.saturating_mul(disk.f_frsize),
            );
        }
    }
}
