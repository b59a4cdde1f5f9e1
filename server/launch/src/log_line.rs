//! One line of the log, in the formats of `log-format`. Names and order of the first five fields are Valkey's.
//!
//! ```text
//! 7:M 21 Nov 2026 11:28:00.123 # Connection lost
//! pid=7 role=primary timestamp="21 Nov 2026 11:28:00.123" level=warning message="Connection lost" peer="10.0.0.2:6379"
//! {"pid":7,"role":"primary","timestamp":"21 Nov 2026 11:28:00.123","level":"warning","message":"Connection lost","peer":"10.0.0.2:6379"}
//! ```
//! Invariant: nothing here allocates memory, as crash reports use it.

use crate::logging::Role;
use config::topic::general::{LogFormat, LogTimestampFormat};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::fmt::{self, Display, Write};
use tracing::Level;

/// The settings that decide how a line looks.
pub(crate) struct Style {
    pub(crate) format: LogFormat,
    pub(crate) timestamp: LogTimestampFormat,
    pub(crate) zone: TimeZone,
}

/// A field of an event besides its message.
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) value: Value,
}

pub(crate) enum Value {
    Number(i128),
    Text(String),
}

/// An event with all that its line shows.
pub(crate) struct Line<'a> {
    pub(crate) pid: u32,
    pub(crate) role: Role,
    pub(crate) time: Timestamp,
    pub(crate) level: Level,
    pub(crate) message: &'a dyn Display,
    pub(crate) fields: &'a [Field],
}

impl Line<'_> {
    /// Writes the line, with its newline.
    pub(crate) fn write(&self, output: &mut dyn Write, style: &Style) -> fmt::Result {
        let (letter, role) = match self.role {
            Role::Primary => ('M', "primary"),
            Role::Replica => ('S', "replica"),
            Role::Sentinel => ('X', "sentinel"),
            // Valkey calls every server a primary until it follows another.
            Role::Starting => ('C', "primary"),
        };
        let (mark, level) = match self.level {
            Level::TRACE => ('.', "debug"),
            Level::DEBUG => ('-', "verbose"),
            Level::INFO => ('*', "notice"),
            Level::WARN | Level::ERROR => ('#', "warning"),
        };
        let pid = self.pid;
        let time = Time {
            time: self.time,
            style,
        };
        let message = Quoted(self.message);
        match style.format {
            LogFormat::Legacy => writeln!(output, "{pid}:{letter} {time} {mark} {}", self.message),
            LogFormat::Logfmt => {
                write!(
                    output,
                    r#"pid={pid} role={role} timestamp="{time}" level={level} message={message}"#
                )?;
                for Field { name, value } in self.fields {
                    write!(output, " {name}={value}")?;
                }
                writeln!(output)
            }
            LogFormat::Json => {
                write!(
                    output,
                    r#"{{"pid":{pid},"role":"{role}","timestamp":"{time}","level":"{level}","message":{message}"#
                )?;
                for Field { name, value } in self.fields {
                    write!(output, r#","{name}":{value}"#)?;
                }
                writeln!(output, "}}")
            }
        }
    }
}

impl Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Number(number) => number.fmt(f),
            Value::Text(text) => Quoted(text).fmt(f),
        }
    }
}

/// A time in the form of `log-timestamp-format`.
struct Time<'a> {
    time: Timestamp,
    style: &'a Style,
}

impl Display for Time<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let offset = self.style.zone.to_offset(self.time);
        let local = offset.to_datetime(self.time);
        match self.style.timestamp {
            LogTimestampFormat::Legacy => local.strftime("%d %b %Y %H:%M:%S%.3f").fmt(f),
            LogTimestampFormat::Iso8601 => {
                write!(f, "{:.3}", self.time.display_with_offset(offset))
            }
            LogTimestampFormat::Milliseconds => self.time.as_millisecond().fmt(f),
        }
    }
}

/// Text as a JSON string, which parsers of logfmt read, too. A client's text in it can neither end the string nor the line.
struct Quoted<'a>(&'a dyn Display);

impl Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        write!(Escaping(f), "{}", self.0)?;
        f.write_char('"')
    }
}

/// Passes text on with the escapes of JSON.
struct Escaping<'a>(&'a mut dyn Write);

impl Write for Escaping<'_> {
    fn write_str(&mut self, mut text: &str) -> fmt::Result {
        let needs_escape = |byte: u8| byte.is_ascii_control() || byte == b'"' || byte == b'\\';
        while let Some(at) = text.bytes().position(needs_escape) {
            self.0.write_str(&text[..at])?;
            match text.as_bytes()[at] {
                b'"' => self.0.write_str("\\\"")?,
                b'\\' => self.0.write_str("\\\\")?,
                b'\n' => self.0.write_str("\\n")?,
                control => write!(self.0, "\\u{control:04x}")?,
            }
            text = &text[at + 1..];
        }
        self.0.write_str(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::tz::offset;
    use proptest::prelude::*;

    fn written(
        format: LogFormat,
        timestamp: LogTimestampFormat,
        level: Level,
        text: &str,
    ) -> String {
        let fields = [
            Field {
                name: "peer",
                value: Value::Text(text.to_owned()),
            },
            Field {
                name: "client",
                value: Value::Number(12),
            },
        ];
        let line = Line {
            pid: 7,
            role: Role::Replica,
            time: Timestamp::from_millisecond(1_795_261_587_042).expect("the time is valid"),
            level,
            message: &text,
            fields: &fields,
        };
        let zone = TimeZone::fixed(offset(2));
        let mut output = String::new();
        line.write(
            &mut output,
            &Style {
                format,
                timestamp,
                zone,
            },
        )
        .expect("a String takes all");
        output
    }

    #[test]
    fn the_default_format_is_that_of_redis() {
        for (level, mark) in [
            (Level::TRACE, '.'),
            (Level::DEBUG, '-'),
            (Level::INFO, '*'),
            (Level::WARN, '#'),
            (Level::ERROR, '#'),
        ] {
            let line = written(
                LogFormat::Legacy,
                LogTimestampFormat::Legacy,
                level,
                "hello",
            );
            assert_eq!(line, format!("7:S 21 Nov 2026 13:46:27.042 {mark} hello\n"));
        }
    }

    #[test]
    fn the_other_formats_are_those_of_valkey() {
        assert_eq!(
            written(LogFormat::Logfmt, LogTimestampFormat::Iso8601, Level::DEBUG, "a \"b\"\n"),
            r#"pid=7 role=replica timestamp="2026-11-21T13:46:27.042+02:00" level=verbose message="a \"b\"\n" peer="a \"b\"\n" client=12"#.to_owned() + "\n"
        );
        assert_eq!(
            written(LogFormat::Json, LogTimestampFormat::Milliseconds, Level::WARN, "a"),
            r#"{"pid":7,"role":"replica","timestamp":"1795261587042","level":"warning","message":"a","peer":"a","client":12}"#.to_owned() + "\n"
        );
    }

    proptest! {
        #[test]
        fn any_text_stays_text_in_one_line(text in "(?s)(.|[\\x00-\\x1f\"\\\\]){0,40}") {
            let line = written(LogFormat::Json, LogTimestampFormat::Legacy, Level::INFO, &text);
            prop_assert_eq!(line.matches(['\n', '\r']).count(), 1);
            let parsed: serde_json::Value = serde_json::from_str(&line).expect("the line is JSON");
            prop_assert_eq!(&parsed["message"], &text);
            prop_assert_eq!(&parsed["peer"], &text);
        }
    }
}
