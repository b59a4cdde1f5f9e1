//! The writer of a section's rows. A row is a line of INFO, and may name a metric with the same value:
//!
//! ```text
//! text.line("hz", hz);                                          INFO only
//! text.line("maxclients", most).gauge("redis_max_clients");     both
//! text.sample(KEYS, &[("db", &name)], keys);                    a metric with labels, beside its line with several values
//! ```
//! Names that begin with `redis_` have the type and the labels that redis_exporter gives them.

use super::audience::Audience;
use super::families::{Families, Family, Kind, Labels};
use super::ratio;
use engine::appender::push_field;
use engine::resp::fixed_point::FixedPoint;
use replication::{ReplicationId, ReplicationOffset, members};
use std::borrow::Cow;
use std::fmt::{Display, Write as _};
use std::ops::Range;

/// Collects the lines of INFO, and the metrics if they are requested.
pub(crate) struct Text {
    pub(super) audience: Audience,
    lines: String,
    families: Option<Families>,
}

/// The line that was written last.
pub(super) struct Row<'a> {
    name: &'a str,
    /// Its value within the text's lines.
    value: Range<usize>,
    labels: Labels<'a>,
    text: &'a mut Text,
}

/// The value of a line. Most are integers, for which `Display` takes several times as long.
pub(super) trait FieldValue {
    /// Appends `name:value` to `lines`, and returns the range of the value.
    fn write_line(&self, name: &str, lines: &mut String) -> Range<usize>;
}

impl FieldValue for str {
    fn write_line(&self, name: &str, lines: &mut String) -> Range<usize> {
        let start = lines.len() + name.len() + 1;
        push_field(lines, name, self);
        start..start + self.len()
    }
}

impl FieldValue for std::fmt::Arguments<'_> {
    fn write_line(&self, name: &str, lines: &mut String) -> Range<usize> {
        lines.push_str(name);
        lines.push(':');
        let start = lines.len();
        let _ = lines.write_fmt(*self);
        let value = start..lines.len();
        lines.push_str("\r\n");
        value
    }
}

impl<T: FieldValue + ?Sized> FieldValue for &T {
    fn write_line(&self, name: &str, lines: &mut String) -> Range<usize> {
        T::write_line(self, name, lines)
    }
}

macro_rules! field_values {
    ($($type:ty),* => |$value:ident| $text:expr) => {$(
        impl FieldValue for $type {
            fn write_line(&self, name: &str, lines: &mut String) -> Range<usize> {
                let $value = self;
                $text.write_line(name, lines)
            }
        }
    )*};
}

field_values!(u8, u16, u32, u64, u128, usize, i32, i64 => |number| itoa::Buffer::new().format(*number));
field_values!(String, Cow<'_, str> => |text| text[..]);
field_values!(FixedPoint, config::value::Text, std::slice::EscapeAscii<'_> => |value| format_args!("{value}"));
field_values!(ReplicationId, ReplicationOffset, members::Report => |value| format_args!("{value}"));

impl Text {
    pub(super) fn for_info(audience: Audience) -> Self {
        Text {
            audience,
            lines: String::with_capacity(12 << 10),
            families: None,
        }
    }

    pub(super) fn for_metrics(audience: Audience) -> Self {
        Text {
            families: Some(Families::default()),
            ..Text::for_info(audience)
        }
    }

    pub(super) fn into_lines(self) -> String {
        self.lines
    }

    pub(super) fn into_families(self) -> Families {
        self.families.unwrap_or_default()
    }

    pub(super) fn has_metrics(&self) -> bool {
        self.families.is_some()
    }

    /// Begins a section.
    pub(super) fn heading(&mut self, title: &str) {
        if !self.lines.is_empty() {
            self.lines.push_str("\r\n");
        }
        let _ = write!(self.lines, "# {title}\r\n");
    }

    /// Adds `name:value`.
    pub(super) fn line<'a>(&'a mut self, name: &'a str, value: impl FieldValue) -> Row<'a> {
        let value = value.write_line(name, &mut self.lines);
        self.row(name, value)
    }

    /// Adds a line that has no metric.
    pub(super) fn plain_line(&mut self, name: impl Display, value: impl Display) {
        let _ = write!(self.lines, "{name}:{value}\r\n");
    }

    fn row<'a>(&'a mut self, name: &'a str, value: Range<usize>) -> Row<'a> {
        Row {
            name,
            value,
            labels: &[],
            text: self,
        }
    }

    /// Adds a number of bytes, and a second line with it in readable form.
    pub(super) fn bytes<'a>(&'a mut self, name: &'a str, bytes: usize) -> Row<'a> {
        let value = bytes.write_line(name, &mut self.lines);
        self.lines.push_str(name);
        push_field(&mut self.lines, "_human", &ratio::human(bytes as u64));
        self.row(name, value)
    }

    /// Adds a boolean as 1 or 0.
    pub(super) fn switch<'a>(&'a mut self, name: &'a str, is_on: bool) -> Row<'a> {
        self.line(name, u8::from(is_on))
    }

    /// Adds each name with the value 0, for features that the server does not have.
    pub(super) fn zeros(&mut self, names: &[&str]) {
        for name in names {
            push_field(&mut self.lines, name, "0");
        }
    }

    /// Adds a sample that has no line of its own.
    pub(super) fn sample(&mut self, family: Family<'_>, labels: Labels<'_>, value: impl Display) {
        if let Some(families) = &mut self.families {
            families.add(family, labels, value);
        }
    }

    /// The value of an earlier line; empty if there is none.
    pub(super) fn value_of(&self, name: &str) -> &str {
        engine::resp::info::field(&self.lines, name).unwrap_or_default()
    }
}

impl<'a> Row<'a> {
    /// Sets the labels of the metric.
    #[must_use]
    pub(super) fn with(self, labels: Labels<'a>) -> Self {
        Row { labels, ..self }
    }

    /// Exports the value as a gauge.
    pub(super) fn gauge(self, name: impl Display) {
        self.export(Kind::Gauge, &name);
    }

    /// Exports the value as a counter.
    pub(super) fn counter(self, name: impl Display) {
        self.export(Kind::Counter, &name);
    }

    fn export(self, kind: Kind, name: &dyn Display) {
        let Some(families) = &mut self.text.families else {
            return;
        };
        let value = match &self.text.lines[self.value] {
            "ok" | "up" => "1",
            "err" | "down" | "fail" => "0",
            number => number,
        };
        let (name, help) = (name.to_string(), format!("The field {}.", self.name));
        families.add(Family::new(kind, &name, &help), self.labels, value);
    }
}
