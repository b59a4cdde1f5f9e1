//! Decides whether a suspended script is slow or has to end, and tells the operator.

use super::busy::{Busy, Kill, RunningFunction, SlowScript};
use super::host::{RunContext, uptime};
use super::traces::Traces;
use config::topic::scripting::Scripting;
use engine::command::table::table;
use engine::order::Irreversible;
use lua::Sha;
use reports::records::identity::ClientIdentity;
use runtime::clock::Instant;
use std::time::Duration;

/// Longest time for the way of a command to its shards and back. Beyond it they are busy with other clients.
const MAX_HOP: Duration = Duration::from_millis(1);

/// Reason why a script is ended before its time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Killed(Kill),
    TimeLimit,
    MemoryLimit,
}

impl Ending {
    /// The error that the script's client gets.
    pub(super) fn error(self) -> &'static str {
        match self {
            Ending::Killed(Kill::Plain) => "ERR Script killed by user with SCRIPT KILL...",
            Ending::Killed(Kill::Undo) => {
                "ERR Script killed by user with UNDO. Its writes are undone."
            }
            Ending::TimeLimit => {
                "ERR Script killed as it exceeded script-time-limit. Its writes are undone."
            }
            Ending::MemoryLimit => {
                "ERR Script killed as it exceeded script-undo-memory-limit. Its writes are undone."
            }
        }
    }
}

/// The times after which a script needs attention. None means never.
#[derive(Clone, Copy)]
pub(super) struct TimeLimits {
    /// `busy-reply-threshold`.
    busy: Option<Duration>,
    /// `script-time-limit`.
    end: Option<Duration>,
    /// The earlier of the two.
    pub(super) first: Option<Duration>,
    /// `script-undo-memory-limit`, which ends a slow script that holds back more bytes.
    max_held_bytes: usize,
}

impl TimeLimits {
    pub(super) fn of(settings: &Scripting) -> Self {
        let time = |millis: i64| (millis > 0).then(|| Duration::from_millis(millis.unsigned_abs()));
        let busy = time(settings.busy_reply_threshold);
        let end = time(settings.time_limit.into());
        TimeLimits {
            busy,
            end,
            first: busy.into_iter().chain(end).min(),
            max_held_bytes: settings.undo_memory_limit,
        }
    }
}

impl RunContext {
    /// Ends a suspension, of which only `own` counts towards the time limits.
    pub(super) fn end_pause(&mut self, own: impl FnOnce(Duration) -> Duration) {
        let pause = uptime().saturating_sub(self.suspended);
        self.delay += pause.saturating_sub(own(pause));
    }

    /// Ends the wait for a command that took `work` on its shards. The hop counts too, as a runaway may consist of little else.
    /// But the `scripts` of a core share their hops.
    pub(super) fn end_command(&mut self, work: Duration, scripts: u32) {
        self.end_pause(|pause| work.max((pause / scripts).min(MAX_HOP)));
    }

    /// True if it had begun longer ago than `busy-reply-threshold` when it was last suspended.
    fn is_overdue(&self, limits: &TimeLimits) -> bool {
        limits
            .busy
            .is_some_and(|limit| self.suspended.saturating_sub(self.began) >= limit)
    }

    /// Returns false if it has to wait for another [overdue script](super::busy).
    pub(super) fn claim_turn(&mut self, limits: &TimeLimits, busy: &Busy) -> bool {
        if !self.is_overdue(limits) || self.has_precedence || busy.origin().is_some() {
            return true;
        }
        self.has_precedence = busy.take_precedence();
        self.has_precedence
    }

    /// Publishes a script that has just been suspended, if it is slow. Returns the reason to end it now.
    pub(super) fn supervise(
        &mut self,
        sha: Sha,
        limits: &TimeLimits,
        busy: &Busy,
        traces: &mut Traces,
    ) -> Option<Ending> {
        if self
            .budget
            .as_ref()
            .is_some_and(|budget| budget.is_exhausted())
        {
            return Some(Ending::MemoryLimit);
        }
        self.suspended = uptime();
        let elapsed = self.suspended.saturating_sub(self.began + self.delay);
        let is_past = |limit: Option<Duration>| limit.is_some_and(|limit| elapsed >= limit);
        let is_slow = is_past(limits.busy) || self.is_overdue(limits) && busy.origin().is_some();
        if !is_slow && !is_past(limits.first) {
            return None;
        }
        if is_past(limits.end) && !self.caller.applies() && self.irreversible().is_none() {
            return Some(Ending::TimeLimit);
        }
        if self.held_bytes > limits.max_held_bytes
            && !self.caller.applies()
            && self.irreversible().is_none()
        {
            return Some(Ending::MemoryLimit);
        }
        if self.slow.is_none() && is_slow {
            let script = self.describe(sha);
            let began = script.began;
            let function = self
                .command
                .clone()
                .map(|words| RunningFunction { words, began });
            self.slow = Some(busy.add(script.clone(), function));
            // Only now does the advice work.
            traces.warn(script.client, ScriptWarning::slow(&script));
        }
        if self.slow.is_some() {
            self.time = None;
        }
        self.requested_ending(busy, traces)
    }

    /// Updates the entry of a slow script. Returns a client's request to end it, if the script still allows that.
    pub(super) fn requested_ending(&self, busy: &Busy, traces: &mut Traces) -> Option<Ending> {
        let id = self.slow?;
        let irreversible = self.irreversible();
        let mut changed = None;
        let kill = busy.update(id, |script| {
            if script.has_written != self.has_written || script.irreversible != irreversible {
                script.has_written = self.has_written;
                script.irreversible = irreversible;
                changed = Some(script.clone());
            }
        });
        // The advice of the earlier line no longer works.
        if let Some(script) = changed {
            traces.warn(script.client, ScriptWarning::slow(&script));
        }
        let is_allowed = match kill? {
            Kill::Plain => !self.has_written,
            Kill::Undo => irreversible.is_none(),
        };
        kill.filter(|_| is_allowed).map(Ending::Killed)
    }

    fn irreversible(&self) -> Option<Irreversible> {
        if !self.has_written {
            None
        } else if self.caller.applies() {
            Some(Irreversible::Replayed)
        } else {
            self.budget.as_ref()?.irreversible()
        }
    }

    pub(super) fn describe(&self, sha: Sha) -> SlowScript {
        let name = match &self.command {
            Some(words) => String::from_utf8_lossy(words.as_args().at(1)),
            None => String::from_utf8_lossy(sha.as_bytes()),
        };
        SlowScript {
            origin: self.origin,
            name: name.into_owned(),
            began: Instant::now() - self.elapsed(),
            has_written: self.has_written,
            irreversible: self.irreversible(),
            client: self.caller.origin(),
            identity: None,
            user: self.permissions.user_name().map(Box::from),
        }
    }
}

/// Tells an operator why a script can't be undone, and what is left to do.
pub(crate) fn explain(reason: Irreversible) -> String {
    let reason = match reason {
        Irreversible::Replayed => "it comes from the primary or the AOF".into(),
        Irreversible::Command(command) => format!(
            "it has called {}",
            table().full_name(command).to_string().to_uppercase()
        ),
        Irreversible::LargeValue => {
            "that needs a copy of a large value, and script-undo-always is off".into()
        }
        Irreversible::Memory(limit) => {
            format!("that needs more than script-undo-memory-limit ({limit} bytes)")
        }
    };
    format!("The script can't be undone: {reason}. Wait for its end, or use SHUTDOWN NOSAVE.")
}

impl SlowScript {
    /// The way to end it.
    fn advice(&self) -> String {
        let command = self.origin.command();
        match self.irreversible {
            Some(reason) => explain(reason),
            None if self.has_written => format!("{command} UNDO ends it and undoes its writes."),
            None => format!("{command} KILL ends it."),
        }
    }

    /// Its text on the status page.
    pub(crate) fn remedy(&self) -> String {
        let client = self
            .identity
            .as_ref()
            .map(|client| format!(" It came from {client}"));
        let seconds = self.began.elapsed().as_secs();
        format!(
            "The script {} has run for {seconds} s. {}{}",
            self.name,
            self.advice(),
            client.unwrap_or_default()
        )
    }
}

/// A line for the log. It travels to the core of the script's client, as only that core can name the client.
pub(super) struct ScriptWarning {
    script: String,
    text: String,
}

impl ScriptWarning {
    fn slow(script: &SlowScript) -> Self {
        let millis = script.began.elapsed().as_millis();
        ScriptWarning {
            text: format!(
                "Slow script detected: {} runs for {millis} milliseconds. {}",
                script.name,
                script.advice()
            ),
            script: script.name.clone(),
        }
    }

    /// For a script that was ended before its time.
    pub(super) fn ended(script: SlowScript, ending: Ending) -> Self {
        let millis = script.began.elapsed().as_millis();
        let reason = ending.error().trim_start_matches("ERR ");
        ScriptWarning {
            text: format!(
                "Runaway script ended: {} ran for {millis} milliseconds. {reason}",
                script.name
            ),
            script: script.name,
        }
    }

    pub(super) fn log(self, client: Option<&ClientIdentity>) {
        let ScriptWarning { script, text } = self;
        match client {
            Some(client) => tracing::warn!(
                script,
                client = client.id,
                peer = client.peer,
                "{text} It came from {}",
                client.logged()
            ),
            None => tracing::warn!(script, "{text}"),
        }
    }
}
