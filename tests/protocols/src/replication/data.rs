//! Data of a simulated server: a few numbers in a few databases, with their changes, their form in the replication stream, and
//! snapshots.
//!
//! Changes depend on the previous value and on the database, so the data differs if a part of the stream is applied twice, not
//! at all, or in another database.

use engine::command::args::Args;
use engine::random::Random;
use engine::shard::DbIndex;

use super::around::Around;
use super::failure::Failure;
use super::fault::Fault;

const DBS: usize = 2;
const KEYS: usize = 3;

/// New value of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Set(u32),
    Delete,
    /// Combines the old value with this one.
    Fold(u32),
}

/// Change of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Write {
    pub(super) db: u32,
    key: usize,
    change: Change,
}

impl Write {
    pub(super) fn draw(dice: &mut Random) -> Write {
        let number = 1 + dice.below(1000) as u32;
        Write {
            db: dice.below(DBS as u64) as u32,
            key: dice.below(KEYS as u64) as usize,
            change: match dice.below(4) {
                0 => Change::Set(number),
                1 => Change::Delete,
                _ => Change::Fold(number),
            },
        }
    }

    /// The change as a command of the stream.
    pub(super) fn bytes(&self) -> Vec<u8> {
        let key = self.key.to_string();
        match self.change {
            Change::Set(number) => command(&["SET", &key, &number.to_string()]),
            Change::Delete => command(&["DEL", &key]),
            Change::Fold(number) => command(&["FOLD", &key, &number.to_string()]),
        }
    }

    /// Parses a command of the stream for database `db`.
    pub(super) fn parse(db: u32, words: &Args<'_>) -> Result<Write, Failure> {
        let word = |index| words.get(index).and_then(|word| str::from_utf8(word).ok());
        let number = |index| word(index).and_then(|word| word.parse::<u32>().ok());
        let change = match (word(0), number(2)) {
            (Some("SET"), Some(number)) => Some(Change::Set(number)),
            (Some("DEL"), None) => Some(Change::Delete),
            (Some("FOLD"), Some(number)) => Some(Change::Fold(number)),
            _ => None,
        };
        let key = number(1).map(|key| key as usize).filter(|key| *key < KEYS);
        match (key, change) {
            (Some(key), Some(change)) if (db as usize) < DBS => Ok(Write { db, key, change }),
            _ => {
                let words: Vec<_> = words.iter().map(String::from_utf8_lossy).collect();
                Err(Failure::BadStream(format!("no change: {words:?}")))
            }
        }
    }
}

/// A command as encoded in the stream.
pub(super) fn command(words: &[&str]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len());
    for word in words {
        bytes += &format!("${}\r\n{word}\r\n", word.len());
    }
    bytes.into_bytes()
}

/// Numbers by database and key; 0 means that the key does not exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Data([[u32; KEYS]; DBS]);

impl Data {
    pub(super) fn apply(&mut self, write: &Write) {
        let number = &mut self.0[write.db as usize][write.key];
        *number = match write.change {
            Change::Set(to) => to,
            Change::Delete => 0,
            Change::Fold(by) => number.wrapping_mul(31).wrapping_add(by),
        };
    }
}

/// Contents of a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Image {
    pub(super) data: Data,
    /// Database that is selected in the stream after the snapshot.
    pub(super) db: u32,
}

impl Image {
    /// Database that a replica assumes to be selected after loading.
    pub(super) fn selected(&self, around: &Around) -> DbIndex {
        match around.is_broken(Fault::DatabaseForgotten) {
            true => DbIndex(0),
            false => DbIndex(self.db),
        }
    }

    /// Encodes the snapshot, with `padding` additional bytes.
    pub(super) fn bytes(&self, padding: usize) -> Vec<u8> {
        let numbers = self.data.0.iter().flatten().map(u32::to_string);
        let numbers: Vec<String> = numbers.collect();
        let padding = "-".repeat(padding);
        format!("{} {} {padding}.", self.db, numbers.join(" ")).into_bytes()
    }

    pub(super) fn parse(bytes: &[u8]) -> Option<Image> {
        let text = str::from_utf8(bytes).ok()?.strip_suffix('.')?;
        let mut words = text.split(' ');
        let db = words.next()?.parse().ok()?;
        let mut data = Data::default();
        for number in data.0.iter_mut().flatten() {
            *number = words.next()?.parse().ok()?;
        }
        Some(Image { data, db })
    }
}
