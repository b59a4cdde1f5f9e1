//! The process: working directory, logging and supervision.

use super::{NATURAL, POSITIVE};
use crate::value::{Kind, Reason, Text, Value, ValueLine, choice, not_a_choice, single};
use data::resp::words::quote;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

choice! {
    /// Lowest priority of messages that are logged.
    pub enum LogLevel {
        /// Everything.
        Debug = "debug",
        /// All except messages for developers.
        Verbose = "verbose",
        /// Messages for operators.
        Notice = "notice",
        /// Warnings.
        Warning = "warning",
        /// No messages.
        Nothing = "nothing",
    }
}

choice! {
    /// Form of a line in the log.
    pub enum LogFormat {
        /// Redis's lines, which have no fields.
        Legacy = "legacy",
        /// Pairs of name and value.
        Logfmt = "logfmt",
        /// A JSON object.
        Json = "json",
    }
}

choice! {
    /// Form of the time in a line of the log.
    pub enum LogTimestampFormat {
        /// Local time, as in `21 Nov 2026 11:28:00.123`.
        Legacy = "legacy",
        /// Local time with its offset, as in `2026-11-21T11:28:00.123+01:00`.
        Iso8601 = "iso8601",
        /// Milliseconds since 1970.
        Milliseconds = "milliseconds",
    }
}

choice! {
    /// Version of Redis that the server reports.
    pub enum RedisVersion {
        /// The newest whose commands on data all exist here.
        V8_8 = "8.8.0",
        /// For programs that would use what the modules of Redis 8.8 have added.
        V8_6 = "8.6.0",
        /// For programs that fail with a later one.
        V7 = "7.2.4",
    }
}

choice! {
    /// Supervisor of the process.
    pub enum Supervised {
        /// Upstart: the process stops itself when it is ready.
        Upstart = "upstart",
        /// systemd: the process reports its state through the notification socket.
        Systemd = "systemd",
        /// The one that the environment indicates.
        Auto = "auto",
        /// None.
        No = "no",
    }
}

choice! {
    /// Facility of syslog messages.
    pub enum SyslogFacility {
        /// `LOG_USER`.
        User = "user",
        /// `LOG_LOCAL0`.
        Local0 = "local0",
        /// `LOG_LOCAL1`.
        Local1 = "local1",
        /// `LOG_LOCAL2`.
        Local2 = "local2",
        /// `LOG_LOCAL3`.
        Local3 = "local3",
        /// `LOG_LOCAL4`.
        Local4 = "local4",
        /// `LOG_LOCAL5`.
        Local5 = "local5",
        /// `LOG_LOCAL6`.
        Local6 = "local6",
        /// `LOG_LOCAL7`.
        Local7 = "local7",
    }
}

topic! {
    /// The process: working directory, logging and supervision.
    pub struct General in general {
        /// Number of databases.
        databases: u32 = 16, "databases", POSITIVE, [IMMUTABLE | SAME_EVERYWHERE];
        /// Working directory, which contains snapshots and append-only files.
        dir: Directory = Directory::default(), "dir", Kind::Special("directory"), [PROTECTED | NOT_LOADING | LOCAL];
        /// Runs the server in the background, detached from the terminal.
        daemonize: bool = false, "daemonize", Kind::Switch, [IMMUTABLE | LOCAL];
        /// Supervisor that is notified when the server is ready.
        supervised: Supervised = Supervised::No, "supervised", Kind::Choice(Supervised::WORDS), [IMMUTABLE | LOCAL];
        /// File that contains the process ID while the server runs.
        pidfile: Option<Text> = None, "pidfile", Kind::Text, [IMMUTABLE | LOCAL];
        /// Lowest priority of messages that are logged.
        loglevel: LogLevel = LogLevel::Notice, "loglevel", Kind::Choice(LogLevel::WORDS);
        /// Form of the lines in the log. With logfmt and json, events name their peer, node, client or file in a field.
        log_format: LogFormat = LogFormat::Legacy, "log-format", Kind::Choice(LogFormat::WORDS), [OWN];
        /// Form of the time in the lines of the log.
        log_timestamp_format: LogTimestampFormat = LogTimestampFormat::Legacy, "log-timestamp-format",
            Kind::Choice(LogTimestampFormat::WORDS), [OWN];
        /// Keeps keys, arguments, and the names of clients and their users out of the log.
        hide_user_data_from_log: bool = false, "hide-user-data-from-log", Kind::Switch, [OWN];
        /// File to which log messages are appended; empty for standard output.
        logfile: Text = Text::default(), "logfile", Kind::Text, [IMMUTABLE | LOCAL];
        /// Also sends log messages to syslog.
        syslog_enabled: bool = false, "syslog-enabled", Kind::Switch, [IMMUTABLE];
        /// Program name in syslog messages.
        syslog_ident: Text = "redis".into(), "syslog-ident", Kind::Text, [IMMUTABLE];
        /// Facility of syslog messages.
        syslog_facility: SyslogFacility = SyslogFacility::Local0, "syslog-facility",
            Kind::Choice(SyslogFacility::WORDS), [IMMUTABLE];
        /// Logs a report if the process crashes.
        crash_log_enabled: bool = true, "crash-log-enabled", Kind::Switch;
        /// Tests the memory after a crash.
        crash_memcheck_enabled: bool = true, "crash-memcheck-enabled", Kind::Switch, ignored "there is no memory test";
        /// Shows the logo even if the log is no terminal.
        always_show_logo: bool = false, "always-show-logo", Kind::Switch, [IMMUTABLE];
        /// Sets the process title.
        set_proc_title: bool = true, "set-proc-title", Kind::Switch, [IMMUTABLE];
        /// Template of the process title.
        proc_title_template: Text = "{title} {listen-addr} {server-mode}".into(), "proc-title-template",
            Kind::Checked(title_template);
        /// Warnings that must not prevent the start.
        ignore_warnings: Text = Text::default(), "ignore-warnings", Kind::Text, ignored "no warning prevents the start";
        /// Keeps the kernel from choosing huge pages for this process by itself. See also `huge-pages`.
        disable_thp: bool = true, "disable-thp", Kind::Switch, [IMMUTABLE];
        /// Asks for huge pages for memory that is in full use, from 32 MiB of data on.
        huge_pages: bool = true, "huge-pages", Kind::Switch, [DARTER];
        /// Actions on SIGINT: save or nosave, now, force, failover.
        shutdown_on_sigint: SignalShutdown = SignalShutdown::default(), "shutdown-on-sigint",
            Kind::Choice(SignalShutdown::WORDS), [MULTI];
        /// Actions on SIGTERM: save or nosave, now, force, failover.
        shutdown_on_sigterm: SignalShutdown = SignalShutdown::default(), "shutdown-on-sigterm",
            Kind::Choice(SignalShutdown::WORDS), [MULTI];
        /// Time in seconds that a shutdown waits for a failover and for replicas.
        shutdown_timeout: u32 = 10, "shutdown-timeout", NATURAL;
        /// Version of Redis that HELLO, INFO and scripts report. All commands exist with each.
        redis_version: RedisVersion = RedisVersion::V8_8, "redis-version", Kind::Choice(RedisVersion::WORDS), [IMMUTABLE | DARTER];
        /// Zone that INFO and HELLO report, so that clients can prefer a replica near them.
        availability_zone: Option<Text> = None, "availability-zone", Kind::Checked(one_line), [OWN | LOCAL];
        /// Locale for comparing text in SORT ALPHA and in scripts; empty for that of the environment.
        locale_collate: Text = Text::default(), "locale-collate", Kind::Text;
    }
}

/// Working directory as an absolute path without symbolic links.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directory(PathBuf);

impl Directory {
    /// Path of the directory.
    pub fn as_path(&self) -> &Path {
        &self.0
    }

    /// Makes it the working directory of the process.
    ///
    /// # Errors
    /// The message for the operator.
    pub fn enter(&self) -> Result<(), String> {
        std::env::set_current_dir(&self.0).map_err(|error| format!("Can't chdir: {error}"))
    }
}

/// Directory in which the process was started.
impl Default for Directory {
    fn default() -> Self {
        Self(std::env::current_dir().unwrap_or_default())
    }
}

impl Value for Directory {
    /// Resolves the path relative to the current value, as `cd` does.
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let wanted = self.0.join(std::ffi::OsStr::from_bytes(single(words)?));
        let found = wanted.canonicalize().map_err(|error| os_text(&error))?;
        if !found.is_dir() {
            return Err("Not a directory".into());
        }
        self.0 = found;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.0.clone().into_os_string().into_vec()
    }

    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        vec![ValueLine::needed(quote(&self.show()))]
    }
}

/// Text of an operating system error without the number that Rust adds.
pub fn os_text(error: &std::io::Error) -> String {
    let text = error.to_string();
    match text.find(" (os error") {
        Some(end) => text[..end].to_owned(),
        None => text,
    }
}

/// Snapshot at shutdown.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SaveOnSignal {
    /// If save points are set.
    #[default]
    Default,
    /// Always.
    Save,
    /// Never.
    Nosave,
}

/// Options of a shutdown by a signal; the words of SHUTDOWN, and `failover`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SignalShutdown {
    /// Condition for a snapshot.
    pub save: SaveOnSignal,
    /// True to skip waiting for replicas.
    pub now: bool,
    /// True to exit even if the snapshot fails.
    pub force: bool,
    /// True if a primary first lets a replica take over.
    pub failover: bool,
}

impl SignalShutdown {
    /// Accepted words.
    pub const WORDS: &'static [&'static str] =
        &["default", "save", "nosave", "now", "force", "failover"];
}

impl Value for SignalShutdown {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let lower: Vec<_> = words.iter().map(|word| word.to_ascii_lowercase()).collect();
        let known = |word: &Vec<u8>| Self::WORDS.iter().any(|name| name.as_bytes() == word);
        if lower.is_empty() || !lower.iter().all(known) {
            // The reply is that of Redis, which lacks the last word.
            return Err(not_a_choice(&Self::WORDS[..Self::WORDS.len() - 1]));
        }
        let asked = |name: &[u8]| lower.iter().any(|word| word == name);
        let save = match (asked(b"save"), asked(b"nosave")) {
            (true, true) => {
                return Err("shutdown options SAVE and NOSAVE can't be used simultaneously".into());
            }
            (true, false) => SaveOnSignal::Save,
            (false, true) => SaveOnSignal::Nosave,
            (false, false) => SaveOnSignal::Default,
        };
        *self = Self {
            save,
            now: asked(b"now"),
            force: asked(b"force"),
            failover: asked(b"failover"),
        };
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        let save = match self.save {
            SaveOnSignal::Default => None,
            SaveOnSignal::Save => Some("save"),
            SaveOnSignal::Nosave => Some("nosave"),
        };
        let words: Vec<&str> = save
            .into_iter()
            .chain(self.now.then_some("now"))
            .chain(self.force.then_some("force"))
            .chain(self.failover.then_some("failover"))
            .collect();
        if words.is_empty() {
            b"default".to_vec()
        } else {
            words.join(" ").into_bytes()
        }
    }
}

/// Variables allowed in `proc-title-template`.
const TITLE_VARIABLES: [&str; 7] = [
    "title",
    "listen-addr",
    "server-mode",
    "port",
    "tls-port",
    "unixsocket",
    "config-file",
];

/// Checks a title template. As in Redis, something must remain if `{title}` is empty.
fn title_template(template: &[u8]) -> Result<(), Reason> {
    let refused = || Reason::from("template format is invalid or contains unknown variables");
    let mut rest = String::from_utf8_lossy(template).into_owned();
    let mut plain = String::new();
    while let Some(open) = rest.find('{') {
        plain.push_str(&rest[..open]);
        let close = rest[open..].find('}').ok_or_else(refused)? + open;
        let name = &rest[open + 1..close];
        if !TITLE_VARIABLES.contains(&name) {
            return Err(refused());
        }
        plain.push_str(if name == "title" { "" } else { name });
        rest = rest[close + 1..].to_owned();
    }
    plain.push_str(&rest);
    if plain.trim().is_empty() {
        Err(refused())
    } else {
        Ok(())
    }
}

fn one_line(text: &[u8]) -> Result<(), Reason> {
    match text.iter().any(u8::is_ascii_control) {
        true => Err("argument must not contain control characters".into()),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_name_known_variables_only() {
        for good in ["{title} {port}", "plain", "--my--title--template"] {
            assert!(title_template(good.as_bytes()).is_ok(), "{good}");
        }
        for bad in ["", "  ", "{title}", "{invalid-var}", "{title"] {
            assert!(title_template(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_directory_is_resolved_and_must_exist() {
        let mut dir = Directory::default();
        dir.assign(&[b"/usr"], &Kind::Text)
            .expect("the directory exists");
        dir.assign(&[b"bin/../lib"], &Kind::Text)
            .expect("the directory exists");
        assert_eq!(
            dir.show(),
            Path::new("/usr/lib")
                .canonicalize()
                .expect("the directory exists")
                .as_os_str()
                .as_bytes()
        );
        assert_eq!(
            dir.assign(&[b"/no/such"], &Kind::Text),
            Err("No such file or directory".into())
        );
        assert_eq!(
            dir.assign(&[b"/etc/passwd"], &Kind::Text),
            Err("Not a directory".into())
        );
    }

    #[test]
    fn shutdown_options_are_normalized_and_checked() {
        let mut on_signal = SignalShutdown::default();
        assert_eq!(on_signal.show(), b"default");
        on_signal
            .assign(&[b"FORCE", b"nosave", b"now"], &Kind::Text)
            .expect("the options are valid");
        assert_eq!(on_signal.show(), b"nosave now force");
        assert!(
            on_signal
                .assign(&[], &Kind::Text)
                .expect_err("an option is required")
                .contains("must be one of the following")
        );
        assert!(
            on_signal
                .assign(&[b"save", b"nosave"], &Kind::Text)
                .expect_err("the options contradict each other")
                .contains("simultaneously")
        );
    }
}
