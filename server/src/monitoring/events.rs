//! Latency events of threads beside the cores.

use std::time::Duration;

use super::latency::{Sample, is_long};
use crate::core::clock::unix_now;
use crate::core::process::Process;
use config::Settings;

/// Records an event from a thread that is not a core, if it reached `latency-monitor-threshold`.
pub(crate) fn note_event(
    process: &Process,
    settings: &Settings,
    event: &'static str,
    took: Duration,
) {
    if is_long(settings, took) {
        let (time, millis) = (unix_now().0 / 1000, took.as_millis() as u64);
        process.latency().add(event, Sample { time, millis });
    }
}
