//! The text of a version, which INFO, REPLCONF, the stream, the bus and the files share:
//!
//! ```text
//!   has_data=1,group=e40c292c,term=1799161551000,writes=4711,history=<replication ID>,offset=90210,counting=1
//! ```
//!
//! Imported data adds `origin`. Only `has_data` is always there. A reader skips fields that it does not know, so a carrier can add its own.

use std::fmt;

use super::adapter::Estimate;
use super::{Counter, DataVersion, LastWrite};
use crate::id::GroupMark;
use crate::{ReplicationId, ReplicationOffset};

fn field<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    let mut fields = text.split(',').filter_map(|field| field.split_once('='));
    fields.find_map(|(found, value)| (found == name).then_some(value))
}

impl DataVersion {
    /// Reads a version. None if the text is no version; a damaged field counts as missing.
    pub fn parse(text: &str) -> Option<DataVersion> {
        let number = |name| field(text, name)?.parse().ok();
        let last_write = || {
            Some(LastWrite {
                group: GroupMark::parse(field(text, "group")?)?,
                term: number("term")?,
                number: number("writes")?,
                origin: field(text, "origin").and_then(GroupMark::parse),
            })
        };
        let history = field(text, "history").and_then(|id| ReplicationId::parse(id.as_bytes()));
        Some(DataVersion {
            last_write: last_write(),
            estimate: Estimate {
                has_data: number("has_data")? != 0,
                history,
                offset: number("offset").map(ReplicationOffset),
            },
        })
    }
}

impl fmt::Display for DataVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "has_data={}", u8::from(self.estimate.has_data))?;
        if let Some(last) = self.last_write {
            let (group, term, writes) = (last.group, last.term, last.number);
            write!(formatter, ",group={group},term={term},writes={writes}")?;
            if let Some(origin) = last.origin {
                write!(formatter, ",origin={origin}")?;
            }
        }
        if let Some(history) = self.estimate.history {
            write!(formatter, ",history={history}")?;
        }
        if let Some(offset) = self.estimate.offset {
            write!(formatter, ",offset={offset}")?;
        }
        Ok(())
    }
}

impl Counter {
    /// Reads a counter. None if the text is no version.
    pub fn parse(text: &str) -> Option<Counter> {
        Some(Counter {
            version: DataVersion::parse(text)?,
            is_running: field(text, "counting") == Some("1"),
        })
    }
}

impl fmt::Display for Counter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_running = u8::from(self.is_running);
        write!(formatter, "{},counting={is_running}", self.version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::tests::{any_counter, counted};
    use proptest::prelude::*;

    #[test]
    fn the_stored_form_stays_readable() {
        let text = "has_data=1,group=5f2e1b4c,term=7,writes=12,counting=1,later=x";
        let text = text.replace("5f2e1b4c", &GroupMark::of(b"group").to_string());
        let counter = Counter::parse(&text).unwrap();
        assert_eq!(
            (counter.version, counter.is_running),
            (counted(7, 12), true)
        );
    }

    proptest! {
        #[test]
        fn a_counter_is_read_back(counter in any_counter()) {
            prop_assert_eq!(Counter::parse(&counter.to_string()), Some(counter));
        }

        #[test]
        fn any_text_can_be_parsed(text in "((has_data|group|term|writes|history|offset)=\\PC{0,9},?){0,7}") {
            Counter::parse(&text);
        }
    }
}
