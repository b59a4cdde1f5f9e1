//! Log lines in Redis's format, written by a `tracing` subscriber.
//!
//! ```text
//! 4711:M 21 Nov 2026 11:28:00.123 * Ready to accept connections tcp
//! pid  role, local time           level: . debug  - verbose  * notice  # warning
//! ```
//! The levels are `trace!` for debug, `debug!` for verbose, `info!` for notice, `warn!` and `error!` for warning. Fields other
//! than the message are appended as ` name=value`. There are no spans, because each line must be complete by itself.

use super::syslog;
use config::topic::general::{General, LogLevel};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::fmt::{self, Write as _};
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{LazyLock, OnceLock};
use std::time::SystemTime;
use tracing::field::{Field, Visit};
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

/// Role of the process, as a letter in its log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Role {
    /// A primary.
    Primary = b'M',
    /// A replica.
    Replica = b'S',
    /// A Sentinel.
    Sentinel = b'X',
    /// A process that has not started its cores yet, or a helper process.
    Child = b'C',
}

static ROLE: AtomicU8 = AtomicU8::new(Role::Child as u8);
/// Index of the current level in [`FILTERS`].
static LEVEL: AtomicU8 = AtomicU8::new(LogLevel::Notice as u8);
static TARGET: OnceLock<Target> = OnceLock::new();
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

/// Starts logging. Later calls only change the level; the destination can't change.
pub fn install(level: LogLevel, target: Target) {
    LazyLock::force(&ZONE);
    if TARGET.set(target).is_ok() {
        // Fails only if a test has set its own subscriber, which then receives the events.
        let _ = tracing::subscriber::set_global_default(RedisLines);
        if let (None, Some(name)) = (&*ZONE, std::env::var_os("TZ")) {
            tracing::warn!("The time zone TZ={name:?} is unknown, so this log is in UTC");
        }
    }
    set_level(level);
}

/// Also sends log lines to syslog if `syslog-enabled` is set. To be called once.
pub fn copy_to_syslog(general: &General) {
    if general.syslog_enabled {
        syslog::open(general);
        SYSLOG.store(true, Ordering::Relaxed);
    }
}

/// Changes the lowest level that is logged, for all threads.
pub fn set_level(level: LogLevel) {
    LEVEL.store(level as u8, Ordering::Relaxed);
    tracing::callsite::rebuild_interest_cache();
}

/// Changes the role shown in further lines.
pub fn set_role(role: Role) {
    ROLE.store(role as u8, Ordering::Relaxed);
}

/// Writes text without a line prefix, if notices are logged.
pub fn raw(text: &str) {
    if filter() >= LevelFilter::INFO {
        write(text.as_bytes());
    }
}

fn filter() -> LevelFilter {
    FILTERS[usize::from(LEVEL.load(Ordering::Relaxed)).min(FILTERS.len() - 1)]
}

/// Writes to the log. Errors are ignored, because a full disk or a closed terminal must not stop the server.
fn write(line: &[u8]) {
    let _ = TARGET.get_or_init(|| Target::Stdout).write(line);
}

struct RedisLines;

impl Subscriber for RedisLines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= filter()
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(filter())
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = EventText::default();
        event.record(&mut text);
        let role = char::from(ROLE.load(Ordering::Relaxed));
        let line = line(
            std::process::id(),
            role,
            SystemTime::UNIX_EPOCH + runtime::clock::since_epoch(),
            *event.metadata().level(),
            &text,
        );
        write(line.as_bytes());
        if SYSLOG.load(Ordering::Relaxed) {
            syslog::send(*event.metadata().level(), &text.to_string());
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
    fields: String,
}

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a String can't fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

impl fmt::Display for EventText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.message, self.fields)
    }
}

fn line(pid: u32, role: char, now: SystemTime, level: Level, text: &EventText) -> String {
    let mark = match level {
        Level::TRACE => '.',
        Level::DEBUG => '-',
        Level::INFO => '*',
        Level::WARN | Level::ERROR => '#',
    };
    format!("{pid}:{role} {} {mark} {text}\n", local_time(now))
}

/// Formats the time as `21 Nov 2026 11:28:00.123` in the time zone of the process.
fn local_time(now: SystemTime) -> impl fmt::Display {
    let now = Timestamp::try_from(now).unwrap_or_default();
    let zone = ZONE.clone().unwrap_or(TimeZone::UTC);
    zone.to_datetime(now).strftime("%d %b %Y %H:%M:%S%.3f")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, UNIX_EPOCH};

    fn text(message: &str) -> EventText {
        EventText {
            message: message.to_owned(),
            fields: String::new(),
        }
    }

    #[test]
    fn a_line_has_redis_form() {
        let moment = UNIX_EPOCH + Duration::from_millis(1_795_261_587_042);
        for (level, mark) in [
            (Level::TRACE, '.'),
            (Level::DEBUG, '-'),
            (Level::INFO, '*'),
            (Level::WARN, '#'),
            (Level::ERROR, '#'),
        ] {
            let line = line(4711, 'M', moment, level, &text("hello"));
            assert!(line.starts_with("4711:M "), "{line}");
            assert!(line.ends_with(&format!(".042 {mark} hello\n")), "{line}");
            assert!(line.contains(" Nov 2026 "), "{line}");
        }
    }

    #[test]
    fn levels_filter_lines_and_change_at_run_time() {
        let path = std::env::temp_dir().join(format!("darter-log-{}", std::process::id()));
        install(LogLevel::Notice, Target::File(path.clone()));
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
        let log = std::fs::read_to_string(&path).expect("the log was written");
        std::fs::remove_file(&path).expect("the file exists");
        let shown: Vec<&str> = log
            .lines()
            .map(|line| &line[line.rfind(':').map_or(0, |colon| colon + 8)..])
            .collect();
        assert_eq!(shown, ["* seen 1 port=6379", ". fine", "# loud"], "{log}");
        assert!(
            log.lines()
                .all(|line| line.starts_with(&format!("{}:M ", std::process::id()))),
            "{log}"
        );
    }
}
