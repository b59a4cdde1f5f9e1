//! The labels by which an AOF records the version of its data. Labels are annotations, which other servers skip:
//!
//! ```text
//!   #DATA:has_data=1,group=..   the counter at this point of the file, in the text of `text.rs`
//!   #DATA:+12,4711              as the label before, with this number of writes and this offset; the counter runs
//!   #DATA:=12,4711              the same, but the counter stands still
//!   #DATA:-                     nothing is known
//! ```
//!
//! The last label counts, together with the writes that follow it: after a kill, the journal appends writes without a label.
//! The [`adapter`] reads the labels of earlier builds.

use super::{Counter, adapter};
use crate::ReplicationOffset;

const PREFIX: &str = "#DATA:";

/// The statement of an AOF about its data so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Label(pub Option<Counter>);

impl Label {
    /// The line that gives this label to a file whose last label is `former`. Empty if both are equal.
    pub fn line_after(self, former: Label) -> String {
        let Some(counter) = self.0.filter(|_| self != former) else {
            let text = if self == former { "" } else { "#DATA:-\r\n" };
            return text.to_owned();
        };
        let sign = if counter.is_running { '+' } else { '=' };
        let writes = counter.version.last_write.map_or(0, |last| last.number);
        let offset = counter.version.estimate.offset.unwrap_or_default();
        if former.changed(counter.is_running, writes, offset) == self {
            format!("{PREFIX}{sign}{writes},{offset}\r\n")
        } else {
            format!("{PREFIX}{counter}\r\n")
        }
    }

    /// This label with the values of a short one.
    fn changed(self, is_running: bool, writes: u64, offset: ReplicationOffset) -> Label {
        Label(self.0.map(|Counter { mut version, .. }| {
            if let Some(last) = &mut version.last_write {
                last.number = writes;
            }
            version.estimate.offset = Some(offset);
            Counter {
                version,
                is_running,
            }
        }))
    }

    /// Counts a command or a transaction of the file.
    #[inline]
    pub fn pass_write(&mut self) {
        if let Some(counter) = &mut self.0 {
            counter.count(1);
        }
    }

    /// Reads an annotation. Annotations of other kinds have no effect, and after a damaged label nothing is known.
    pub fn read(&mut self, line: &[u8]) {
        let Some(text) = line.strip_prefix(PREFIX.as_bytes()) else {
            return;
        };
        let text = std::str::from_utf8(text).unwrap_or_default().trim_end();
        let short = || {
            let (writes, offset) = text.strip_prefix(['+', '='])?.split_once(',')?;
            let offset = ReplicationOffset(offset.parse().ok()?);
            self.changed(text.starts_with('+'), writes.parse().ok()?, offset)
                .0
        };
        let of_earlier_build = || {
            let former = self.0.map(|counter| counter.version);
            Some(Counter {
                version: adapter::of_former_label(text, former)?,
                is_running: false,
            })
        };
        *self = Label(
            short()
                .or_else(|| Counter::parse(text))
                .or_else(of_earlier_build),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ReplicationId;
    use crate::version::tests::{any_counter, counted};
    use proptest::prelude::*;

    fn read(lines: &[&str]) -> Label {
        let mut label = Label::default();
        lines.iter().for_each(|line| label.read(line.as_bytes()));
        label
    }

    #[test]
    fn writes_after_the_last_label_count_only_within_a_term() {
        for (is_running, writes) in [(true, 6), (false, 5)] {
            let version = counted(1, 5);
            let mut label = Label(Some(Counter {
                version,
                is_running,
            }));
            label.pass_write();
            assert_eq!(label.0.map(|label| label.version), Some(counted(1, writes)));
        }
    }

    #[test]
    fn labels_of_749feea9_give_an_estimate() {
        let history = ReplicationId::from_random([1; 20]);
        for kind in ["", "primary:", "snapshot:"] {
            let label = read(&[&format!("#DATA:{kind}5@{history}\r\n"), "#DATA:9\r\n"]);
            let estimate = label.0.expect("it has a position").version.estimate;
            assert_eq!(estimate.history, Some(history));
            assert_eq!(estimate.offset, Some(ReplicationOffset(9)));
        }
        assert!(
            read(&["#DATA:primary\r\n"])
                .0
                .is_some_and(|label| !label.version.is_blank())
        );
    }

    #[test]
    fn a_short_label_after_a_damaged_one_says_nothing() {
        for short in ["#DATA:9\r\n", "#DATA:+1,9\r\n"] {
            let lines = ["#DATA:has_data=1\r\n", "#DATA:7@short\r\n", short];
            assert_eq!(read(&lines), Label(None));
        }
    }

    proptest! {
        #[test]
        fn each_label_is_read_back_after_each_other(
            former in prop::option::of(any_counter()),
            counter in prop::option::of(any_counter()),
        ) {
            let mut found = Label(former);
            found.read(Label(counter).line_after(Label(former)).as_bytes());
            found.read(b"#TS:7\r\n");
            prop_assert_eq!(found, Label(counter));
        }

        #[test]
        fn any_annotation_can_be_read(former in any_counter(), text in "[+=]?[0-9a-z:@,=]{0,50}") {
            Label(Some(former)).read(format!("{PREFIX}{text}").as_bytes());
        }
    }
}
