//! The events of a run and the logs of its servers, as the text that is printed for a seed.

use std::cell::{Cell, RefCell};
use std::fmt;

use runtime::simulation::machine_time;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use super::history::Time;

/// Crates that log facts about the real machine, such as its limits. Events must not depend on their lines.
const MACHINE_REPORTERS: [&str; 2] = ["launch", "reports"];

/// Parts of the log lines with which the long steps of a server begin.
const STEP_BEGINNINGS: [&str; 9] = [
    "Loading RDB produced by",
    "Full resync requested",
    "Partial resynchronization not accepted",
    "Background saving started",
    "append only file rewriting started",
    " slots from ",
    "Requesting votes",
    "+selected-slave",
    "FAILOVER requested",
];

thread_local! {
    static STEPS: Cell<usize> = const { Cell::new(0) };
    static LINES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static LOG_LINES: Cell<usize> = const { Cell::new(0) };
    static LAST_IN_LOG: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Adds something that the test has done or seen.
pub(super) fn tell(time: Time, text: impl fmt::Display) {
    LINES.with_borrow_mut(|lines| lines.push(format!("{:8.3} ==> {text}", time.as_secs_f64())));
}

/// All lines so far.
pub(super) fn text() -> String {
    LINES.with_borrow(|lines| lines.join("\n"))
}

/// Number of lines that all nodes have logged.
pub(super) fn log_lines() -> usize {
    LOG_LINES.get()
}

/// Number of loads, full syncs, saves, rewrites, slot moves and promotions that all nodes have begun.
pub(super) fn steps() -> usize {
    STEPS.get()
}

/// The last line that a host has logged.
pub(super) fn last_line_of(host: &str) -> String {
    let mark = format!("     {host}: ");
    LINES
        .with_borrow(|lines| lines.iter().rfind(|line| line.contains(&mark)).cloned())
        .unwrap_or_default()
}

/// Name of the host that has logged last.
pub(super) fn last_in_log() -> String {
    LAST_IN_LOG.with_borrow(String::clone)
}

/// Adds the notices and warnings of all simulated processes from now on.
pub(super) fn collect_logs() {
    tracing::subscriber::set_global_default(Logs).expect("a process has only one run");
}

struct Logs;

impl Subscriber for Logs {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let is_about_machine = |name: &&str| metadata.target().starts_with(name);
        *metadata.level() <= Level::INFO && !MACHINE_REPORTERS.iter().any(is_about_machine)
    }

    fn event(&self, event: &Event<'_>) {
        let seconds = machine_time().unwrap_or_default().as_secs_f64();
        let host = runtime::host::name();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            if field.name() == "message" {
                let line = format!("{seconds:8.3}     {host}: {value:?}");
                if STEP_BEGINNINGS.iter().any(|words| line.contains(words)) {
                    STEPS.set(STEPS.get() + 1);
                }
                LINES.with_borrow_mut(|lines| lines.push(line));
            }
        });
        LOG_LINES.set(LOG_LINES.get() + 1);
        LAST_IN_LOG.set(host);
    }

    // The server has no spans.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
