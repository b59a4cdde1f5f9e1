//! Runs the state machine, and carries out the actions that need no core: saves, scripts, host names and the log.
//!
//! Invariant: one save runs at a time. Of those requested meanwhile only the last follows, as it contains the others.

use crate::scripts::{self, Running};
use crate::start::Prepared;
use crate::state_file::StateFile;
use config::Settings;
use config::change::{self, Access};
use engine::order::ShardId;
use engine::time::SteadyMillis;
use parking_lot::Mutex;
use peers::resolve::resolve;
use runtime::threads::Threads;
use sentinel_protocol::{
    Action, Event, Level, LogSubject, SaveId, ScriptEnd, ScriptId, Sentinel, SentinelInfo,
};
use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

/// The state machine of a Sentinel, with its scripts and file.
pub struct Runner {
    machine: Sentinel,
    /// Events that the state machine has not received yet.
    events: VecDeque<Event>,
    threads: Arc<Threads>,
    /// Events of finished work, in the order in which the workers have reported them.
    mailbox: Arc<Mutex<Vec<Event>>>,
    scripts: HashMap<ScriptId, Running>,
    file: Arc<StateFile>,
    /// Parameters as the configuration file has them.
    written: Settings,
    is_saving: bool,
    /// True from SENTINEL FLUSHCONFIG until its save begins.
    is_flush_requested: bool,
    next_save: Option<(SaveId, Vec<String>)>,
}

impl Runner {
    /// Takes over a Sentinel on core 0, which its workers wake. `users` are the declarations of its users.
    pub fn new(prepared: Prepared, threads: Arc<Threads>, users: Vec<Vec<u8>>) -> Runner {
        prepared.file.note_start(users, &prepared.machine.lines());
        Runner {
            machine: prepared.machine,
            events: VecDeque::new(),
            threads,
            mailbox: Arc::default(),
            scripts: HashMap::new(),
            file: Arc::new(prepared.file),
            written: prepared.written,
            is_saving: false,
            is_flush_requested: false,
            next_save: None,
        }
    }

    /// True if the state machine has something to do at once.
    pub fn has_work(&self) -> bool {
        !self.events.is_empty()
    }

    /// Time at which the state machine has to run at the latest.
    pub fn next_wake(&self) -> SteadyMillis {
        self.machine.next_wake()
    }

    /// Lines of INFO.
    pub fn info(&self) -> SentinelInfo {
        SentinelInfo {
            section: self.machine.info(),
            is_save_failing: self.machine.is_save_failing(),
            groups: self.machine.summaries(),
        }
    }

    /// Names of the monitored groups.
    pub fn groups(&self) -> Vec<String> {
        self.machine.groups()
    }

    /// Adds an event of a client or a link.
    pub fn put(&mut self, event: Event) {
        self.events.push_back(event);
    }

    /// Adds the events of finished work, and a tick if it is due.
    pub fn collect_events(&mut self, now: SteadyMillis) {
        self.events.extend(self.mailbox.lock().drain(..));
        if now >= self.machine.next_wake() {
            self.events.push_back(Event::Tick);
        }
    }

    /// Sets the last milliseconds that don't count as silence of a link, as their input may still be unread.
    pub fn set_input_lag(&mut self, millis: i64) {
        self.machine.set_input_lag(millis);
    }

    /// Passes the next event to the state machine, and returns its actions. None if there is no event.
    pub fn step(&mut self, now: SteadyMillis) -> Option<Vec<Action>> {
        let event = self.events.pop_front()?;
        match &event {
            Event::Saved { .. } | Event::NotSaved { .. } => self.is_saving = false,
            Event::ScriptEnded { script, .. } => drop(self.scripts.remove(script)),
            Event::Asked { words, .. } => {
                self.is_flush_requested |=
                    matches!(&words[..], [_, word] if word.eq_ignore_ascii_case(b"flushconfig"));
            }
            _ => {}
        }
        let mut actions = Vec::new();
        self.machine.on(event, now, &mut actions);
        Some(actions)
    }

    /// Carries out an action.
    ///
    /// # Panics
    /// The action is about a link, a channel or a client, which only the core has.
    pub fn carry_out(&mut self, action: Action) {
        match action {
            Action::Resolve { name } => {
                let failed = name.clone();
                let failed = |why| Event::Resolved {
                    name: failed,
                    result: Err(why),
                };
                self.on_worker(failed, move |report| {
                    let result = resolve(&name, 0).map_err(|error| error.to_string());
                    let ips = |found: Vec<SocketAddr>| found.iter().map(SocketAddr::ip).collect();
                    let result = result.map(ips);
                    report(Event::Resolved { name, result });
                });
            }
            Action::Save { save, lines } => self.next_save = Some((save, lines)),
            Action::RunScript {
                script,
                path,
                arguments,
            } => {
                let running = Running::default();
                self.scripts.insert(script, running.clone());
                let failed = |why| Event::ScriptEnded {
                    script,
                    end: ScriptEnd::NotStarted { why },
                };
                self.on_worker(failed, move |report| {
                    let started = |pid| report(Event::ScriptStarted { script, pid });
                    let end = scripts::run(&path, &arguments, &running, started);
                    report(Event::ScriptEnded { script, end });
                });
            }
            Action::KillScript { script } => {
                if let Some(running) = self.scripts.get(&script) {
                    running.kill();
                }
            }
            Action::Log {
                level,
                line,
                subject,
            } => self.log(level, &line, subject),
            Action::SetLogLevel(level) => self.set_log_level(&level),
            Action::End { status } => runtime::host::exit(status),
            Action::Connect { .. }
            | Action::Send { .. }
            | Action::Close { .. }
            | Action::Publish { .. }
            | Action::Reply { .. } => unreachable!("the core carries out this action"),
        }
    }

    /// Starts the requested save, unless one is running. `users` returns the declarations of the users.
    pub fn save(&mut self, users: impl FnOnce() -> Vec<Vec<u8>>) {
        if self.is_saving {
            return;
        }
        let Some((save, lines)) = self.next_save.take() else {
            return;
        };
        self.is_saving = true;
        let (file, settings) = (self.file.clone(), self.written.clone());
        let users = users();
        let is_flush = std::mem::take(&mut self.is_flush_requested);
        let failed = |why| Event::NotSaved { save, why };
        self.on_worker(failed, move |report| {
            if is_flush {
                file.discard_edits();
            }
            report(match file.save(&settings, users, &lines) {
                Ok(()) => Event::Saved { save },
                Err(error) => Event::NotSaved {
                    save,
                    why: error.to_string(),
                },
            });
        });
    }

    /// Runs `work` on another thread. If there is none, the state machine receives the event `failed`.
    fn on_worker(
        &mut self,
        failed: impl FnOnce(String) -> Event,
        work: impl FnOnce(&dyn Fn(Event)) + Send + 'static,
    ) {
        let (threads, mailbox) = (self.threads.clone(), self.mailbox.clone());
        let job = move || {
            work(&|event| mailbox.lock().push(event));
            threads.wake(ShardId(0));
        };
        if let Err(error) = self.threads.workers.run(job) {
            self.events.push_back(failed(error.to_string()));
        }
    }

    fn set_log_level(&mut self, level: &str) {
        let access = Access {
            protected: false,
            loading: false,
        };
        let words = [&b"loglevel"[..], level.as_bytes()];
        if let Ok(changed) = change::set(&self.written, &words, access) {
            launch::logging::set_level(changed.settings.general.loglevel);
            self.written = changed.settings;
        }
    }

    fn log(&self, level: Level, line: &str, subject: Option<LogSubject>) {
        let (peer, file) = match subject {
            Some(LogSubject::Peer(peer)) => (Some(peer), None),
            Some(LogSubject::Script(path)) => (None, Some(path)),
            Some(LogSubject::Configuration) => (None, Some(self.file.path().display().to_string())),
            None => (None, None),
        };
        match level {
            Level::Debug => tracing::trace!(peer, file, "{line}"),
            Level::Verbose => tracing::debug!(peer, file, "{line}"),
            Level::Notice => tracing::info!(peer, file, "{line}"),
            Level::Warning => tracing::warn!(peer, file, "{line}"),
        }
    }
}
