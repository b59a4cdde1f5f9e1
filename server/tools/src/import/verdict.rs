//! The result of an import or a comparison. Both sides are called equal only if nothing is lacking and nothing is unchecked.

use super::{DIFFERENT, LATE_WRITES};
use crate::live::definitions::Definitions;
use crate::live::losses;
use crate::live::side::Side;
use crate::say;
use data::ordered::OrderedSet;
use std::fmt::Display;
use std::process::ExitCode;

#[derive(Default)]
pub(super) struct Verdict {
    /// Number of the selected keys.
    pub(super) keys: u64,
    /// A line for each kind of data that the target lacks, or has in another state.
    pub(super) lacking: OrderedSet<String>,
    /// A line for each thing that could not be compared.
    pub(super) unchecked: OrderedSet<String>,
    /// The commands that wrote to the source during the last pass.
    pub(super) late_writes: Vec<String>,
    /// Number of keys that the source has evicted meanwhile. Neither side has them.
    pub(super) evicted_keys: u64,
}

fn listed(lines: &OrderedSet<String>) -> String {
    lines.iter().map(|line| format!("\n  {line}")).collect()
}

impl Verdict {
    /// Adds what a source with these definitions hides, or has more than once.
    pub(super) fn note_source(&mut self, source: &Side, definitions: &Definitions) {
        self.lacking.extend(definitions.unread.iter().cloned());
        self.unchecked.extend(definitions.unknown.iter().cloned());
        let duplicates = source.duplicates().filter(|keys| !keys.is_empty());
        let what =
            "the further values of keys that several sources have, of which the first counts";
        self.lacking
            .extend(duplicates.map(|keys| losses::line(what, keys)));
    }

    /// Notes a side whose statistics are hidden.
    pub(super) fn note_unknown_writes(&mut self, side: &str) {
        self.unchecked.insert(format!(
            "writes to the {side}, as it hides INFO commandstats: the sides are equal only if the writers were stopped"
        ));
    }

    fn is_equal(&self) -> bool {
        self.lacking.is_empty() && self.unchecked.is_empty() && self.late_writes.is_empty()
    }

    pub(super) fn tell_switch(&self, target: &impl Display) {
        let keys = self.keys;
        if self.evicted_keys > 0 {
            say(format_args!(
                "The source has evicted {} keys during the import",
                self.evicted_keys
            ));
        }
        if self.is_equal() {
            return say(format_args!(
                "Both sides are equal, with {keys} keys. Point the clients at {target}"
            ));
        }
        let mut text = format!("{target} is ready for clients, with {keys} keys.");
        if !self.lacking.is_empty() {
            text += &format!(" It lacks{}", listed(&self.lacking));
        }
        if !self.unchecked.is_empty() {
            text += &format!("\nNOT CHECKED:{}", listed(&self.unchecked));
        }
        if !self.late_writes.is_empty() {
            let commands = self.late_writes.join(", ").to_uppercase();
            text += &format!(
                "\nPERHAPS NOT COPIED: the source ran {commands} during each of the last passes, which found no difference"
            );
        }
        say(text);
    }

    pub(super) fn status(&self) -> ExitCode {
        if !self.late_writes.is_empty() {
            ExitCode::from(LATE_WRITES)
        } else if self.is_equal() {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(DIFFERENT)
        }
    }
}
