//! The log: a `tracing` subscriber that writes each event as one line, in one of the formats of `log_line.rs`.
//!
//! The levels are `trace!` for debug, `debug!` for verbose, `info!` for notice, `warn!` and `error!` for warning. An event about a
//! server, a cluster node, a client or a file names it in the field `peer`, `node`, `client` or `file`. The message must be complete
//! without them, as the default format has no fields. There are no spans, because each line must be complete by itself.

use crate::log_line::{Field, Line, Style, Value};
use crate::syslog;
use config::topic::general::{General, LogFormat, LogLevel, LogTimestampFormat};
use config::topic::security::{AUDIT_TARGET, Security};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::fmt;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{LazyLock, OnceLock};
use tracing::field::{self, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// Destination of log lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// Standard output.
    Stdout,
    /// A file, opened in append mode for every line, so that a new one is created after log rotation.
    File(PathBuf),
}

impl Target {
    /// Destination according to the configuration.
    pub fn of(general: &General) -> Self {
        if general.logfile.is_empty() {
            return Self::Stdout;
        }
        Self::File(general.dir.as_path().join(general.logfile.as_path()))
    }

    fn write(&self, line: &[u8]) -> io::Result<()> {
        match self {
            Self::Stdout => {
                let mut stdout = io::stdout().lock();
                stdout.write_all(line)?;
                stdout.flush()
            }
            Self::File(path) => OpenOptions::new()
                .append(true)
                .create(true)
                .open(path)?
                .write_all(line),
        }
    }
}

/// Role of the process, which each log line shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// A primary.
    Primary,
    /// A replica.
    Replica,
    /// A Sentinel.
    Sentinel,
    /// A process that has not started its cores yet.
    Starting,
}

// These hold the indexes of variants. A crash report reads them in a signal handler, so they have no lock.
static ROLE: AtomicU8 = AtomicU8::new(Role::Starting as u8);
static LEVEL: AtomicU8 = AtomicU8::new(LogLevel::Notice as u8);
static FORMAT: AtomicU8 = AtomicU8::new(LogFormat::Legacy as u8);
static TIMESTAMP: AtomicU8 = AtomicU8::new(LogTimestampFormat::Legacy as u8);

static TARGET: OnceLock<Target> = OnceLock::new();
/// Set with `audit-log-file`.
static AUDIT_FILE: OnceLock<Target> = OnceLock::new();
/// Time zone of the process, if it is known. It is read at the start, so that no core waits for its files.
static ZONE: LazyLock<Option<TimeZone>> = LazyLock::new(|| {
    let zone = TimeZone::try_system().ok();
    // Frees the names of all other zones.
    jiff::tz::db().reset();
    zone
});
/// True if lines are also sent to syslog.
static SYSLOG: AtomicBool = AtomicBool::new(false);

/// Filters in the order of [`LogLevel`]'s variants.
const FILTERS: [LevelFilter; 5] = [
    LevelFilter::TRACE,
    LevelFilter::DEBUG,
    LevelFilter::INFO,
    LevelFilter::WARN,
    LevelFilter::OFF,
];

/// Starts logging. To be called once: the destination can't change.
pub fn install(general: &General, target: Target) {
    LazyLock::force(&ZONE);
    configure(general);
    TARGET.get_or_init(|| target);
    if general.syslog_enabled {
        syslog::open(general);
        SYSLOG.store(true, Ordering::Relaxed);
    }
    // Fails only if a test has set its own subscriber, which then receives the events.
    let _ = tracing::subscriber::set_global_default(Lines);
    if let (None, Some(name)) = (&*ZONE, std::env::var_os("TZ")) {
        tracing::warn!("The time zone TZ={name:?} is unknown, so this log is in UTC");
    }
}

/// Sends the lines of the audit log to their own file, if they have one.
pub(crate) fn divert_audit(general: &General, security: &Security) {
    let name = &security.audit_log_file;
    if !name.is_empty() {
        AUDIT_FILE.get_or_init(|| Target::File(general.dir.as_path().join(name.as_path())));
    }
}

/// Applies the level and the formats of the log, for all threads.
pub fn configure(general: &General) {
    FORMAT.store(general.log_format as u8, Ordering::Relaxed);
    TIMESTAMP.store(general.log_timestamp_format as u8, Ordering::Relaxed);
    set_level(general.loglevel);
    engine::user_data::set_hidden(general.hide_user_data_from_log);
}

/// Changes the lowest level that is logged, for all threads.
pub fn set_level(level: LogLevel) {
    if LEVEL.swap(level as u8, Ordering::Relaxed) != level as u8 {
        tracing::callsite::rebuild_interest_cache();
    }
}

/// Changes the role shown in further lines.
pub fn set_role(role: Role) {
    ROLE.store(role as u8, Ordering::Relaxed);
}

/// Writes text without a line prefix, if notices are logged.
pub(crate) fn raw(text: &str) {
    if filter() >= LevelFilter::INFO {
        write(text.as_bytes());
    }
}

/// The variant whose index `current` holds.
fn variant<T: Copy, const N: usize>(current: &AtomicU8, variants: [T; N]) -> T {
    variants[usize::from(current.load(Ordering::Relaxed)).min(N - 1)]
}

fn filter() -> LevelFilter {
    variant(&LEVEL, FILTERS)
}

fn style() -> Style {
    use LogFormat as Format;
    use LogTimestampFormat as Time;
    Style {
        format: variant(&FORMAT, [Format::Legacy, Format::Logfmt, Format::Json]),
        timestamp: variant(
            &TIMESTAMP,
            [Time::Legacy, Time::Iso8601, Time::Milliseconds],
        ),
        zone: ZONE.clone().unwrap_or(TimeZone::UTC),
    }
}

/// True if the log has Redis's format, in which text without a line prefix does no harm.
pub fn is_legacy() -> bool {
    style().format == LogFormat::Legacy
}

/// Logs why the process fails, and writes it to standard error, too. A container collects both streams together, so with logfmt or
/// JSON standard error gets a line of that format, and only if standard output has not got it.
pub(crate) fn report_failure(why: &str, file: Option<&str>) {
    tracing::warn!(file, "{why}");
    let mut line = String::new();
    if is_legacy() {
        line = format!("{why}\n");
    } else if TARGET.get() != Some(&Target::Stdout) || filter() < LevelFilter::WARN {
        let field = file.map(|file| Field {
            name: "file",
            value: Value::Text(file.to_owned()),
        });
        // Writing to a String can't fail.
        let _ = line_of_now(Level::WARN, &why, field.as_slice()).write(&mut line, &style());
    }
    // If the terminal is gone, the text can't be shown anywhere.
    let _ = io::stderr().write_all(line.as_bytes());
}

/// Writes the line of a warning to `output`, without allocating memory.
pub(crate) fn write_warning(
    output: &mut dyn fmt::Write,
    message: fmt::Arguments<'_>,
) -> fmt::Result {
    line_of_now(Level::WARN, &message, &[]).write(output, &style())
}

fn line_of_now<'a>(level: Level, message: &'a dyn fmt::Display, fields: &'a [Field]) -> Line<'a> {
    let millis = runtime::clock::unix_now().0;
    Line {
        pid: runtime::host::process_id(),
        role: variant(
            &ROLE,
            [Role::Primary, Role::Replica, Role::Sentinel, Role::Starting],
        ),
        time: Timestamp::from_millisecond(millis).unwrap_or_default(),
        level,
        message,
        fields,
    }
}

/// Writes to the log. Errors are ignored, because a full disk or a closed terminal must not stop the server.
fn write(line: &[u8]) {
    let _ = TARGET.get_or_init(|| Target::Stdout).write(line);
}

/// Writes a line of the audit log. If its file refuses the line, the log gets it, whatever `loglevel` says.
fn write_audit(line: &[u8]) {
    match AUDIT_FILE.get().map(|file| file.write(line)) {
        Some(Ok(())) => {}
        Some(Err(error)) => {
            let mut warning = String::new();
            // Writing to a String can't fail.
            let _ = write_warning(
                &mut warning,
                format_args!("Can't write the next line to audit-log-file: {error}"),
            );
            write(&[warning.as_bytes(), line].concat());
        }
        None => write(line),
    }
}

struct Lines;

impl Subscriber for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && (*metadata.level() <= filter() || metadata.target() == AUDIT_TARGET)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        // The lines of the audit log are warnings.
        Some(filter().max(LevelFilter::WARN))
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = EventText::default();
        event.record(&mut text);
        let level = *event.metadata().level();
        let mut line = String::new();
        // Writing to a String can't fail.
        let _ = line_of_now(level, &text.message, &text.fields).write(&mut line, &style());
        if event.metadata().target() == AUDIT_TARGET {
            write_audit(line.as_bytes());
        } else {
            write(line.as_bytes());
        }
        if SYSLOG.load(Ordering::Relaxed) {
            syslog::send(level, &text.message);
        }
    }

    fn new_span(&self, _span: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _span: &Id, _values: &Record<'_>) {}

    fn record_follows_from(&self, _span: &Id, _follows: &Id) {}

    fn enter(&self, _span: &Id) {}

    fn exit(&self, _span: &Id) {}
}

/// Message and other fields of an event.
#[derive(Default)]
struct EventText {
    message: String,
    fields: Vec<Field>,
}

impl EventText {
    fn add(&mut self, field: &field::Field, value: Value) {
        let name = field.name();
        self.fields.push(Field { name, value });
    }
}

impl Visit for EventText {
    fn record_debug(&mut self, field: &field::Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }

    fn record_str(&mut self, field: &field::Field, value: &str) {
        match field.name() {
            "message" => self.message = value.to_owned(),
            _ => self.add(field, Value::Text(value.to_owned())),
        }
    }

    fn record_i64(&mut self, field: &field::Field, value: i64) {
        self.add(field, Value::Number(value.into()));
    }

    fn record_u64(&mut self, field: &field::Field, value: u64) {
        self.add(field, Value::Number(value.into()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_and_format_change_at_run_time() {
        let path = std::env::temp_dir().join(format!("darter-log-{}", std::process::id()));
        let mut general = General::default();
        install(&general, Target::File(path.clone()));
        set_role(Role::Primary);
        tracing::debug!("unseen");
        tracing::info!(port = 6379, "seen {}", 1);
        set_level(LogLevel::Debug);
        tracing::trace!("fine");
        set_level(LogLevel::Nothing);
        tracing::error!("silent");
        raw("silent too\n");
        set_level(LogLevel::Warning);
        tracing::info!("unseen");
        tracing::warn!("loud");
        raw("not a warning\n");
        general.log_format = LogFormat::Logfmt;
        configure(&general);
        tracing::info!(client = 7_u64, file = %"a b", peer = "host:1", "with fields");
        let log = std::fs::read_to_string(&path).expect("the log was written");
        std::fs::remove_file(&path).expect("the file exists");
        let lines: Vec<&str> = log.lines().collect();
        let ends = [
            " * seen 1",
            " . fine",
            " # loud",
            r#" level=notice message="with fields" client=7 file="a b" peer="host:1""#,
        ];
        assert_eq!(lines.len(), ends.len(), "{log}");
        for (line, end) in lines.iter().zip(ends) {
            assert!(line.ends_with(end), "{log}");
        }
        let prefix = format!("{}:M ", std::process::id());
        assert!(
            lines[..3].iter().all(|line| line.starts_with(&prefix)),
            "{log}"
        );
    }
}
