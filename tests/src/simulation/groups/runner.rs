//! Runs each seed in a real process of its own, as the simulated processes that were killed keep their memory.
//!
//! That process prints its verdict, its figures and its story, one after the other.

use std::io::Write;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

use super::plan::Plan;
use super::violation::{Rule, Violation};
use super::{story, world};
use crate::seeds;

/// The argument with which the program runs one seed itself. The seed and the events that are left out follow.
pub const RUN_HERE: &str = "--here";
/// Time between two looks of the watchdog.
const WATCHDOG_PERIOD: Duration = Duration::from_secs(20);
/// Processor time after which a run counts as an endless loop.
const MAX_PROCESSOR_TIME: Duration = Duration::from_secs(300);

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The first rule that was found broken.
    pub violation: Option<Violation>,
    /// A line with counts, and a hash of all bytes on the network.
    pub figures: String,
    /// The plan, the events and the servers' logs.
    pub story: String,
}

/// Runs a seed in this process, prints its report, and exits.
pub fn run_here(seed: u64, left_out: &[usize]) -> ! {
    let plan = Plan::draw(seed);
    let heading = plan.to_string();
    let finish = move |verdict: String, figures: String| -> ! {
        let report = format!("{verdict}\n{figures}\n{heading}\n{}\n", story::text());
        // The write fails only if the parent process has ended, and then the report has no reader.
        let _ = std::io::stdout().write_all(report.as_bytes());
        std::process::exit(0)
    };
    let (finish_early, usual_hook) = (finish.clone(), std::panic::take_hook());
    std::panic::set_hook(Box::new(move |panic| {
        usual_hook(panic);
        let evidence = format!("{} has {panic}", runtime::host::name()).replace('\n', " ");
        finish_early(Rule::NoCrash.broken(evidence).to_string(), String::new());
    }));
    std::thread::spawn(watch);
    // Each simulated socket has real descriptors, and killed processes keep theirs.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    )
    .expect("the hard limit is allowed");
    let ending = world::run(plan, left_out);
    let figures = format!(
        "{:.1?} simulated, digest {:016x}",
        ending.time, ending.digest
    );
    match ending.verdict {
        Ok(counts) => {
            let (writes, losses) = (counts.acknowledged, counts.excused_losses);
            finish(
                "ok".to_owned(),
                format!("{writes} writes, {losses} excused losses, {figures}"),
            )
        }
        Err(violation) => finish(violation.to_string(), figures),
    }
}

/// Aborts a run that loops, or that stands still because a simulated thread waits in the real system. It goes by processor time and
/// by the state of the main thread, so that a busy machine fails no run.
fn watch() {
    let mut before = Duration::ZERO;
    loop {
        std::thread::sleep(WATCHDOG_PERIOD);
        let used =
            Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).expect("it is not negative");
        let status = std::fs::read_to_string("/proc/self/status").expect("Linux has this file");
        let stands_still = used - before < Duration::from_millis(1) && status.contains("State:\tS");
        if stands_still || used > MAX_PROCESSOR_TIME {
            std::process::abort();
        }
        before = used;
    }
}

/// Runs a seed without the events whose indexes are `left_out`. `program` calls [`run_here`] for the argument [`RUN_HERE`].
///
/// # Panics
/// If the program can't be started.
pub fn run(program: &Path, seed: u64, left_out: &[usize]) -> Report {
    let mut command = Command::new(program);
    command
        .arg(RUN_HERE)
        .arg(seed.to_string())
        .args(left_out.iter().map(usize::to_string));
    // The servers read some variables.
    command.env_clear().envs(
        std::env::vars_os()
            .filter(|(name, _)| name == "LLVM_PROFILE_FILE" || name == "RUST_BACKTRACE"),
    );
    let output = command
        .stdin(Stdio::null())
        .output()
        .expect("the program exists");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    let mut parts = text.splitn(3, '\n');
    let mut next_part = || parts.next().unwrap_or_default();
    let violation = match next_part() {
        "ok" => None,
        line => Violation::parse(line).or_else(|| {
            Some(Rule::NoCrash.broken(format!("the run has ended with {}: {line}", output.status)))
        }),
    };
    Report {
        violation,
        figures: next_part().to_owned(),
        story: next_part().to_owned(),
    }
}

/// Runs seeds on all processors, and returns their reports in the order of the seeds, without their stories.
pub fn run_all(program: &Path, seeds: Range<u64>) -> Vec<(u64, Report)> {
    let run_one = |seed| {
        let report = Report {
            story: String::new(),
            ..run(program, seed, &[])
        };
        Ok::<_, ()>(vec![(seed, report)])
    };
    let (_, mut reports) = seeds::search(seeds, run_one, |all, one| all.extend(one));
    reports.sort_by_key(|(seed, _)| *seed);
    reports
}

/// The report of a seed. If it breaks a rule, each event is left out without which it still breaks that rule.
pub fn reduce(program: &Path, seed: u64) -> Report {
    reduce_by(program, seed, |report| {
        report.violation.as_ref().map(|violation| violation.rule)
    })
}

/// The report of a seed. If it has a `symptom`, each event is left out without which it still has the same one.
pub fn reduce_by<T: PartialEq>(
    program: &Path,
    seed: u64,
    symptom: impl Fn(&Report) -> Option<T>,
) -> Report {
    let mut shortest = run(program, seed, &[]);
    let Some(first) = symptom(&shortest) else {
        return shortest;
    };
    let mut left_out = Vec::new();
    for event in (0..Plan::draw(seed).events.len()).rev() {
        left_out.push(event);
        let report = run(program, seed, &left_out);
        if symptom(&report).as_ref() == Some(&first) {
            shortest = report;
        } else {
            left_out.pop();
        }
    }
    shortest
}
