//! Metrics in Prometheus's text format 0.0.4.

use engine::ordered::OrderedMap;
use std::collections::HashSet;
use std::fmt::{self, Display, Write as _};

/// Names and values of a sample's labels. The values may contain any text.
pub(crate) type Labels<'a> = &'a [(&'a str, &'a dyn Display)];

/// Type of a family.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Counter,
    Gauge,
    Summary,
}

/// A metric, whose samples differ in their labels.
#[derive(Clone, Copy)]
pub(crate) struct Family<'a> {
    kind: Kind,
    name: &'a str,
    help: &'a str,
    /// End of the sample's name, for the parts of a summary.
    suffix: &'a str,
}

impl<'a> Family<'a> {
    pub(super) const fn new(kind: Kind, name: &'a str, help: &'a str) -> Self {
        Family {
            kind,
            name,
            help,
            suffix: "",
        }
    }

    /// The part `_sum` or `_count` of a summary.
    pub(super) const fn part(self, suffix: &'a str) -> Self {
        Family { suffix, ..self }
    }
}

/// A family whose values rise and fall.
pub(crate) const fn gauge<'a>(name: &'a str, help: &'a str) -> Family<'a> {
    Family::new(Kind::Gauge, name, help)
}

/// A family whose values rise until they are reset.
pub(crate) const fn counter<'a>(name: &'a str, help: &'a str) -> Family<'a> {
    Family::new(Kind::Counter, name, help)
}

/// Samples, grouped by their families as the format requires.
#[derive(Default)]
pub(crate) struct Families {
    lines: OrderedMap<String, String>,
    series: HashSet<String>,
}

impl Families {
    /// Adds a sample. Of several with the same labels only the first counts, as the format forbids the others. Two replicas
    /// can announce the same address, for example.
    pub(crate) fn add(&mut self, family: Family<'_>, labels: Labels<'_>, value: impl Display) {
        let Family {
            kind,
            name,
            help,
            suffix,
        } = family;
        let mut series = [name, suffix].concat();
        for (index, (label, value)) in labels.iter().enumerate() {
            series.extend([if index == 0 { "{" } else { "," }, label, "=\""]);
            let _ = write!(Escaped(&mut series), "{value}");
            series.push_str(if index + 1 == labels.len() {
                "\"}"
            } else {
                "\""
            });
        }
        if !labels.is_empty() && !self.series.insert(series.clone()) {
            return;
        }
        let kind = match kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Summary => "summary",
        };
        let head = || format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
        let lines = self.lines.entry(name.to_owned()).or_insert_with(head);
        let _ = writeln!(lines, "{series} {value}");
    }

    /// All families, in the order of their names.
    pub(crate) fn into_text(self) -> String {
        self.lines.into_values().collect()
    }
}

/// Writes the value of a label.
struct Escaped<'a>(&'a mut String);

impl fmt::Write for Escaped<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for letter in text.chars() {
            match letter {
                '\\' | '"' => self.0.extend(['\\', letter]),
                '\n' => self.0.push_str("\\n"),
                // The format has no escape for these, and a terminal would obey them.
                _ if letter.is_control() => self.0.push(char::REPLACEMENT_CHARACTER),
                _ => self.0.push(letter),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_grouped_escaped_and_unique() {
        let (mut families, keys) = (Families::default(), gauge("keys", "Keys."));
        families.add(keys, &[("a", &"\"} 1\n\\\0"), ("b", &7)], 1);
        families.add(counter("calls_total", "Calls."), &[], 0.5);
        families.add(keys, &[("a", &"x")], 2);
        families.add(keys, &[("a", &"x")], 3);
        let expected = r#"# HELP calls_total Calls.
# TYPE calls_total counter
calls_total 0.5
# HELP keys Keys.
# TYPE keys gauge
keys{a="\"} 1\n\\?",b="7"} 1
keys{a="x"} 2
"#;
        assert_eq!(families.into_text(), expected.replace('?', "\u{fffd}"));
    }
}
