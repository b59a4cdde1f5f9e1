//! Keys in a report: their number, and the first few as examples.

use std::fmt;

const EXAMPLES: usize = 5;
/// Number of bytes that are shown of a name.
const LONGEST: usize = 100;

/// Is displayed as the end of a line: `: 2 keys, "a", "b" in database 3`, or nothing without keys.
#[derive(Debug, Default)]
pub(super) struct KeyList {
    count: usize,
    examples: String,
}

impl KeyList {
    pub(super) fn add(&mut self, key: &[u8], db: u32) {
        self.count += 1;
        if self.count <= EXAMPLES {
            self.examples += &format!(", \"{}\"", key[..key.len().min(LONGEST)].escape_ascii());
            if db != 0 {
                self.examples += &format!(" in database {db}");
            }
        }
    }
}

impl fmt::Display for KeyList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let KeyList { count, examples } = self;
        match count {
            0 => Ok(()),
            1 => write!(f, ": 1 key{examples}"),
            2..=EXAMPLES => write!(f, ": {count} keys{examples}"),
            _ => write!(f, ": {count} keys{examples} and others"),
        }
    }
}
