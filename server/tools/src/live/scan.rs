//! Lists the keys of all databases, on all primaries at once.

use super::reply::{bytes, fixed, strings};
use super::side::Side;
use super::{Key, Result};
use crate::progress::ProgressLine;

pub(crate) struct Scanner {
    db: u32,
    later_databases: std::vec::IntoIter<u32>,
    cursors: Vec<Cursor>,
    listed: u64,
    expected: u64,
}

struct Cursor {
    node: usize,
    /// Some services send numbers beyond 64 bits.
    text: Vec<u8>,
}

impl Scanner {
    pub(crate) fn begin(side: &mut Side) -> Result<Scanner> {
        let sizes = side.databases()?;
        Ok(Scanner {
            db: 0,
            later_databases: Vec::from_iter(sizes.keys().copied()).into_iter(),
            cursors: Vec::new(),
            listed: 0,
            expected: sizes.values().copied().fold(0, u64::saturating_add),
        })
    }

    /// The next keys. None at the end. A key may come more than once.
    pub(crate) fn next(&mut self, side: &mut Side) -> Result<Option<Vec<Key>>> {
        if self.cursors.is_empty() {
            let Some(db) = self.later_databases.next() else {
                return Ok(None);
            };
            self.db = db;
            self.cursors = side
                .nodes()
                .map(|node| Cursor {
                    node,
                    text: b"0".to_vec(),
                })
                .collect();
        }
        let count = side.batch_keys().div_ceil(self.cursors.len()).to_string();
        for cursor in &self.cursors {
            side.send_to(
                cursor.node,
                self.db,
                &[b"SCAN", &cursor.text, b"COUNT", count.as_bytes()],
            );
        }
        let mut keys = Vec::new();
        for cursor in &mut self.cursors {
            let [next, names] = fixed(side.reply()?)?;
            cursor.text = bytes(next)?;
            keys.extend(
                strings(names)?
                    .into_iter()
                    .map(|name| Key { db: self.db, name }),
            );
        }
        self.cursors.retain(|cursor| cursor.text != b"0");
        self.listed += keys.len() as u64;
        Ok(Some(keys))
    }

    pub(crate) fn show(&self, what: &str, progress: &mut ProgressLine) {
        progress.show(what, self.listed.min(self.expected), self.expected);
    }
}
