//! Lists the selected keys of all databases, on all primaries at once.

use super::side::Side;
use super::{Key, Result, Trouble, census};
use crate::progress::ProgressLine;
use crate::reach::reply::{bytes, fixed, strings};

pub(crate) struct Scanner {
    db: u32,
    later_databases: std::vec::IntoIter<u32>,
    cursors: Vec<Cursor>,
    listed: u64,
    expected: u64,
    /// Number of keys that a node of a cluster has listed, although another one owns their slot. No client can reach them.
    pub(crate) strays: u64,
}

struct Cursor {
    node: usize,
    /// Some services send numbers beyond 64 bits.
    text: Vec<u8>,
}

impl Scanner {
    pub(crate) fn begin(side: &mut Side) -> Result<Scanner> {
        let sizes = census::databases(side)?;
        let mut databases = Vec::from_iter(sizes.keys().copied());
        // A service may count its keys late.
        databases.extend(side.selected_db(0).filter(|db| !sizes.contains_key(db)));
        Ok(Scanner {
            db: 0,
            later_databases: databases.into_iter(),
            cursors: Vec::new(),
            listed: 0,
            expected: census::total(&sizes),
            strays: 0,
        })
    }

    /// The next keys, all of one database. None at the end. A key may come more than once.
    pub(crate) fn next(&mut self, side: &mut Side) -> Result<Option<Vec<Key>>> {
        if self.cursors.is_empty() {
            let Some(db) = self.later_databases.next() else {
                return Ok(None);
            };
            self.db = db;
            for node in side.nodes() {
                if side.has_own_db(node, side.own_db(db))? {
                    self.cursors.push(Cursor {
                        node,
                        text: b"0".to_vec(),
                    });
                }
            }
        }
        side.look_at_memory()?;
        let count = side
            .throttle
            .batch_keys()
            .div_ceil(self.cursors.len().max(1));
        let count_text = count.to_string();
        let pattern = side.selection.only_pattern().map(<[u8]>::to_vec);
        for cursor in &self.cursors {
            let mut words: Vec<&[u8]> =
                vec![b"SCAN", &cursor.text, b"COUNT", count_text.as_bytes()];
            words.extend(pattern.iter().flat_map(|pattern| [b"MATCH", &pattern[..]]));
            side.send_to(cursor.node, self.db, &words);
        }
        let mut keys = Vec::new();
        for cursor in &mut self.cursors {
            let [next, names] = fixed(side.reply()?)?;
            cursor.text = bytes(next)?;
            let names = strings(names)?;
            side.throttle
                .note_names(names.len(), names.iter().map(Vec::len).sum());
            self.listed += if pattern.is_some() {
                count
            } else {
                names.len()
            } as u64;
            for key in names.into_iter().map(|name| Key { db: self.db, name }) {
                if side.is_cluster() && side.owner(&key) != cursor.node {
                    if side.hides_moves() {
                        return Err(Trouble::Unsettled(format!(
                            "{key} is on a node that does not own its slot, perhaps as that is moving"
                        )));
                    }
                    self.strays += 1;
                } else if side.selection.has(&key) {
                    keys.push(key);
                }
            }
        }
        if side.selection.filters_names() {
            // The server has also worked on the keys that will not be read.
            side.throttle
                .pay((count * self.cursors.len()).saturating_sub(keys.len()) as u64);
        }
        self.cursors.retain(|cursor| cursor.text != b"0");
        Ok(Some(keys))
    }

    pub(crate) fn show(&self, what: &str, progress: &mut ProgressLine) {
        progress.show(what, self.listed.min(self.expected), self.expected);
    }
}
