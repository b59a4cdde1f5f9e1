//! Progress on the terminal: a bar with the remaining time. Shows nothing if standard error is no terminal.

use super::reach::client::{Client, text_of};
use crate::reach::reply::figure;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use runtime::clock::Instant;
use std::fmt;
use std::io::{self, IsTerminal};
use std::time::Duration;

/// Interval between two updates. Work that takes less shows nothing.
const OFTEN: Duration = Duration::from_millis(200);
/// Longest wait for a server's progress. The work itself waits meanwhile.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The progress line. It is cleared when dropped.
pub(super) struct ProgressLine {
    is_seen: bool,
    bar: Option<ProgressBar>,
    last: Instant,
    /// A connection to the server that does some of the work.
    server: Option<Client>,
}

impl ProgressLine {
    /// A line that shows nothing yet.
    pub(super) fn new() -> Self {
        ProgressLine {
            is_seen: io::stderr().is_terminal(),
            bar: None,
            last: Instant::now(),
            server: None,
        }
    }

    /// Shows that `done` of `all` parts of the action `what` are done.
    pub(super) fn show(&mut self, what: impl fmt::Display, done: u64, all: u64) {
        if self.is_due() {
            self.draw(what.to_string(), Some((done, all)));
        }
    }

    /// Connects for [`ProgressLine::show_server`], if there is a terminal. Without a connection that shows only the elapsed time.
    pub(super) fn observe(&mut self, connect: impl FnOnce() -> Result<Client, String>) {
        if self.is_seen && self.server.is_none() {
            self.server = connect()
                .ok()
                .and_then(|mut client| client.set_timeout(TIMEOUT).ok().map(|()| client));
        }
    }

    /// Shows how far the server is with its load or snapshot.
    pub(super) fn show_server(&mut self, what: &str) {
        if !self.is_due() {
            return;
        }
        let reply = self
            .server
            .as_mut()
            .map(|it| it.ask(&["INFO", "persistence"]).and_then(text_of));
        let info = reply.and_then(Result::ok);
        self.server.take_if(|_| info.is_none());
        self.draw(what.to_owned(), info.as_deref().and_then(parts_of));
    }

    /// Shows a text behind the bar.
    pub(super) fn annotate(&self, text: impl fmt::Display) {
        if let Some(bar) = &self.bar {
            bar.set_prefix(format!(", {text}"));
        }
    }

    /// Clears the line, so that other text can be printed.
    pub(super) fn clear(&mut self) {
        self.bar.take().inspect(|bar| bar.finish_and_clear());
    }

    /// Prints a line above the bar.
    pub(super) fn say(&self, line: impl fmt::Display) {
        match &self.bar {
            Some(bar) => bar.suspend(|| super::say(line)),
            None => super::say(line),
        }
    }

    /// True if the next update would be shown.
    pub(super) fn is_due(&self) -> bool {
        self.is_seen && self.last.elapsed() >= OFTEN
    }

    fn draw(&mut self, what: String, parts: Option<(u64, u64)>) {
        // Names of files come from servers and backups.
        let what = what.replace(char::is_control, "?");
        let (done, all) = parts.unzip();
        if self
            .bar
            .as_ref()
            .is_some_and(|bar| bar.message() != what || bar.length() != all)
        {
            self.clear();
        }
        let done = done.unwrap_or(0);
        self.bar
            .get_or_insert_with(|| new_bar(what, done, all))
            .set_position(done);
        self.last = Instant::now();
    }
}

fn new_bar(what: String, done: u64, all: Option<u64>) -> ProgressBar {
    let (bar, template) = match all {
        Some(all) => (
            ProgressBar::new(all),
            "{msg} [{wide_bar}] {percent}%, {eta} left{prefix}",
        ),
        None => (ProgressBar::no_length(), "{msg}, for {elapsed}{prefix}"),
    };
    let style = ProgressStyle::with_template(template).expect("the templates are valid");
    let bar = bar
        .with_style(style.progress_chars("=> "))
        .with_message(what)
        .with_finish(ProgressFinish::AndClear);
    // The parts before the bar appears say nothing about the speed.
    bar.set_position(done);
    bar.reset_eta();
    bar
}

/// The finished parts and all parts of the work that INFO reports.
pub(super) fn parts_of(info: &str) -> Option<(u64, u64)> {
    let number = |name| figure(info, name);
    let load = number("loading_loaded_bytes").zip(number("loading_total_bytes"));
    let snapshot = number("current_save_keys_processed").zip(number("current_save_keys_total"));
    load.or(snapshot).filter(|(_, all)| *all > 0)
}
