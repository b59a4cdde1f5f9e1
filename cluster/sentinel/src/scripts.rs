//! Scripts of operators: a queue, a limit of running ones, and repetition after failures.
//!
//! Invariants:
//! - At most 16 scripts run, and at most 256 are in the queue, running ones included.
//! - A script that exits with 1, or that a signal ends, is repeated up to 10 times in all. The pause doubles each time.

use std::collections::VecDeque;

use data::resp::value::Value;
use data::time::SteadyMillis;

use super::action::{Action, Level, LogSubject};
use super::context::Context;
use super::event::{ScriptEnd, ScriptId};
use super::notice;

/// Most scripts that run at the same time.
const MOST_RUNNING: usize = 16;
/// Longest queue.
const MOST_QUEUED: usize = 256;
/// Number of attempts.
const ATTEMPTS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Waits until this time.
    Waiting(SteadyMillis),
    Running {
        id: ScriptId,
        since: SteadyMillis,
        pid: u32,
        is_killed: bool,
    },
}

#[derive(Clone, Debug)]
struct Job {
    path: String,
    arguments: Vec<String>,
    attempts: u32,
    state: State,
}

impl Job {
    fn is_running(&self) -> bool {
        matches!(self.state, State::Running { .. })
    }

    fn is(&self, script: ScriptId) -> bool {
        matches!(self.state, State::Running { id, .. } if id == script)
    }
}

/// Queued and running scripts of operators.
#[derive(Debug, Default)]
pub(super) struct Scripts {
    jobs: VecDeque<Job>,
    last: u64,
}

impl Scripts {
    /// Adds a script. The oldest waiting one is dropped if the queue is full.
    pub(super) fn add(&mut self, path: &str, arguments: Vec<String>) {
        if self.jobs.len() >= MOST_QUEUED {
            let oldest = self.jobs.iter().position(|job| !job.is_running());
            oldest.map(|at| self.jobs.remove(at));
        }
        self.jobs.push_back(Job {
            path: path.to_owned(),
            arguments,
            attempts: 0,
            state: State::Waiting(SteadyMillis(i64::MIN)),
        });
        debug_assert!(self.jobs.len() <= MOST_QUEUED);
    }

    /// Number of running scripts.
    pub(super) fn running(&self) -> usize {
        self.jobs.iter().filter(|job| job.is_running()).count()
    }

    /// Number of scripts in the queue, running ones included.
    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    /// Records the process of a script.
    pub(super) fn started(&mut self, script: ScriptId, process: u32) {
        let job = self.jobs.iter_mut().find(|job| job.is(script));
        if let Some(State::Running { pid, .. }) = job.map(|job| &mut job.state) {
            *pid = process;
        }
    }

    /// Reply to `SENTINEL PENDING-SCRIPTS`.
    pub(super) fn report(&self, now: SteadyMillis) -> Value {
        Value::Array(self.jobs.iter().map(|job| job.report(now)).collect())
    }
}

impl Job {
    fn report(&self, now: SteadyMillis) -> Value {
        let words = [&self.path].into_iter().chain(&self.arguments);
        let (flags, pid, time, millis) = match self.state {
            State::Running { since, pid, .. } => ("running", pid, "run-time", now.0 - since.0),
            State::Waiting(until) => {
                let delay = until.0.saturating_sub(now.0).max(0);
                ("scheduled", 0, "run-delay", delay)
            }
        };
        let fields = [
            ("argv", Value::Array(words.map(Value::bulk).collect())),
            ("flags", Value::bulk(flags)),
            ("pid", Value::bulk(pid.to_string())),
            (time, Value::bulk(millis.to_string())),
            ("retry-num", Value::bulk(self.attempts.to_string())),
        ];
        let fields = fields.into_iter();
        Value::Map(
            fields
                .map(|(name, value)| (Value::bulk(name), value))
                .collect(),
        )
    }
}

impl Context {
    /// Starts scripts that are due, and kills those that run for too long.
    pub(super) fn run_scripts(&mut self) {
        let mut free = MOST_RUNNING.saturating_sub(self.scripts.running());
        let mut late = Vec::new();
        for job in &mut self.scripts.jobs {
            match &mut job.state {
                State::Waiting(until) if *until <= self.now && free > 0 => {
                    free -= 1;
                    self.scripts.last += 1;
                    let script = ScriptId(self.scripts.last);
                    job.attempts += 1;
                    job.state = State::Running {
                        id: script,
                        since: self.now,
                        pid: 0,
                        is_killed: false,
                    };
                    let (path, arguments) = (job.path.clone(), job.arguments.clone());
                    self.out.push(Action::RunScript {
                        script,
                        path,
                        arguments,
                    });
                }
                State::Running {
                    id,
                    since,
                    pid,
                    is_killed,
                } if !*is_killed && self.now.0 - since.0 > self.periods.script_run => {
                    *is_killed = true;
                    late.push((*id, job.path.clone(), *pid));
                }
                _ => {}
            }
        }
        for (script, path, pid) in late {
            let message = format!("{path} {pid}");
            let subject = Some(LogSubject::Script(path));
            self.notify(notice::SCRIPT_TIMEOUT, None, subject, message);
            self.out.push(Action::KillScript { script });
        }
    }

    /// Handles the end of a script.
    pub(super) fn script_ended(&mut self, script: ScriptId, end: ScriptEnd) {
        let Some(at) = self.scripts.jobs.iter().position(|job| job.is(script)) else {
            return;
        };
        let (signal, code, why) = match end {
            // As Redis reports a file that can't be executed.
            ScriptEnd::NotStarted { why } => (0, 2, why),
            ScriptEnd::Exited { code, last_line } => (0, code, last_line),
            ScriptEnd::Killed { signal, last_line } => (signal, 0, last_line),
        };
        let job = &mut self.scripts.jobs[at];
        let subject = Some(LogSubject::Script(job.path.clone()));
        if (signal != 0 || code == 1) && job.attempts < ATTEMPTS {
            let delay = self.periods.script_retry;
            let delay = delay.saturating_mul(1 << (job.attempts - 1).min(ATTEMPTS));
            job.state = State::Waiting(SteadyMillis(self.now.0.saturating_add(delay)));
            let line = format!("Script {} failed and is repeated: {why}", job.path);
            return self.log_with(subject, Level::Notice, line);
        }
        let path = self.scripts.jobs.remove(at).map(|job| job.path);
        if signal == 0 && code == 0 {
            return;
        }
        let path = path.unwrap_or_default();
        if !why.is_empty() {
            self.log_with(
                subject.clone(),
                Level::Warning,
                format!("Script {path} failed: {why}"),
            );
        }
        self.notify(
            notice::SCRIPT_ERROR,
            None,
            subject,
            format!("{path} {signal} {code}"),
        );
    }
}
