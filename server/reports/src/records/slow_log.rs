//! The slow log (SLOWLOG): the latest commands of all cores that took at least `slowlog-log-slower-than` microseconds. COMMANDLOG adds
//! two logs of the same form for large requests and replies.
//!
//! The process has each log behind a mutex, taken only for slow commands and by SLOWLOG. The core of the client logs a command
//! before it sends the reply, so a client that has its reply finds the entry. Entries are sorted by the end of their commands,
//! even if cores log them in another order.

use super::identity::ClientIdentity;
use super::secrets::{REDACTED, shown};
use config::Settings;
use engine::command::args::Args;
use std::cell::Cell;
use std::collections::VecDeque;

/// Arguments of a command, and those that are already truncated to the limit: index and number of missing bytes.
pub type Words<'a, 'b> = (&'b Args<'a>, &'b [(usize, usize)]);

/// The logs, by the reason for an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogKind {
    /// The duration of the command.
    Slow,
    /// The size of its request.
    LargeRequest,
    /// The size of its reply.
    LargeReply,
}

impl LogKind {
    /// The amount from which a command is logged. -1, for never, becomes the largest number.
    #[inline]
    pub fn threshold(self, settings: &Settings) -> u64 {
        let settings = &settings.slow_log;
        match self {
            LogKind::Slow => settings.log_slower_than,
            LogKind::LargeRequest => settings.request_larger_than,
            LogKind::LargeReply => settings.reply_larger_than,
        }
        .cast_unsigned()
    }

    /// Largest number of entries in the log.
    pub fn most_entries(self, settings: &Settings) -> u64 {
        let settings = &settings.slow_log;
        match self {
            LogKind::Slow => settings.max_len,
            LogKind::LargeRequest => settings.large_request_max_len,
            LogKind::LargeReply => settings.large_reply_max_len,
        }
    }
}

/// The amounts of all entries since the start or CONFIG RESETSTAT, also of those that the log has dropped.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// Number of entries.
    pub count: u64,
    /// Sum of their amounts.
    pub sum: u64,
    /// The largest amount.
    pub max: u64,
}

/// One slow command.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Number of the entry, counted from 0 at the start of the server.
    pub id: u64,
    /// Unix time at the end of the command, in seconds.
    pub time: i64,
    /// Duration in microseconds, or size in bytes.
    pub amount: u64,
    /// Time at the end of the command, in units of the meter's clock.
    pub ended: u64,
    /// Arguments, truncated to the limits of `slowlog-entry-max-*`.
    pub words: Vec<Vec<u8>>,
    /// The client that sent the command.
    pub who: ClientIdentity,
}

/// All entries, oldest first.
#[derive(Debug, Default)]
pub struct SlowLog {
    entries: VecDeque<Entry>,
    next: u64,
    /// Entries with lower numbers may have been read. A collector goes on from the last number that it saw, so they keep theirs.
    first_unread: Cell<u64>,
    /// For INFO.
    pub totals: Totals,
}

impl SlowLog {
    /// Adds an entry, sets its number, and drops the oldest entries beyond `most`.
    pub fn push(&mut self, mut entry: Entry, most: u64) {
        let at = self.entries.partition_point(|earlier| {
            earlier.id < self.first_unread.get() || earlier.ended <= entry.ended
        });
        entry.id = self.next - (self.entries.len() - at) as u64;
        for later in self.entries.range_mut(at..) {
            later.id += 1;
        }
        self.next += 1;
        self.totals.count += 1;
        self.totals.sum = self.totals.sum.saturating_add(entry.amount);
        self.totals.max = self.totals.max.max(entry.amount);
        self.entries.insert(at, entry);
        let most = usize::try_from(most).unwrap_or(usize::MAX);
        while self.entries.len() > most {
            self.entries.pop_front();
        }
    }

    /// Number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// True if there are no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// All entries, newest first.
    pub fn newest(&self) -> impl Iterator<Item = &Entry> {
        self.first_unread.set(self.next);
        self.entries.iter().rev()
    }

    /// Removes all entries. Numbering continues.
    pub fn reset(&mut self) {
        self.entries = VecDeque::new();
    }
}

/// The arguments as an entry has them: truncated, and without secrets.
pub fn kept((args, cut_before): Words<'_, '_>, settings: &Settings) -> Vec<Vec<u8>> {
    let most_words = settings.slow_log.entry_max_argc as usize;
    let most_bytes = settings.slow_log.entry_max_string_len as usize;
    let words = args.len();
    let cut = if words > most_words {
        most_words - 1
    } else {
        words
    };
    let beyond = |index| {
        let cut = cut_before.iter().find(|(word, _)| *word == index);
        cut.map_or(0, |(_, beyond)| *beyond)
    };
    let shown = shown(*args).take(cut).enumerate();
    let mut kept: Vec<Vec<u8>> = shown
        .map(|(index, word)| kept_of_word(word, beyond(index), most_bytes))
        .collect();
    if cut < words {
        kept.push(format!("... ({} more arguments)", words - cut).into_bytes());
    }
    kept
}

/// Truncates an argument, unless it is redacted. `beyond` is the number of bytes that were removed earlier.
fn kept_of_word(word: &[u8], beyond: usize, most: usize) -> Vec<u8> {
    let kept = &word[..word.len().min(most)];
    let missing = word.len() - kept.len() + beyond;
    if missing == 0 || word == REDACTED {
        return word.to_vec();
    }
    [kept, format!("... ({missing} more bytes)").as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    /// Arguments of commands that ran on other cores are already truncated there.
    #[test]
    fn arguments_truncated_earlier_look_the_same() {
        engine::command::table::install(&data_commands::rows());
        let whole: OwnedArgs = [&[b'x'; 4][..], &[b'x'; 128], &[b'x'; 1000]]
            .into_iter()
            .collect();
        let cut: OwnedArgs = [&[b'x'; 4][..], &[b'x'; 128], &[b'x'; 128]]
            .into_iter()
            .collect();
        assert_eq!(
            kept((&cut.as_args(), &[(2, 872)]), &Settings::default()),
            kept((&whole.as_args(), &[]), &Settings::default())
        );
    }

    fn words(count: usize, len: usize) -> Vec<String> {
        engine::command::table::install(&data_commands::rows());
        let word = "x".repeat(len);
        let args: OwnedArgs = (0..count).map(|_| word.as_bytes()).collect();
        let kept = kept((&args.as_args(), &[]), &Settings::default());
        kept.into_iter()
            .map(|word| String::from_utf8(word).expect("text"))
            .collect()
    }

    #[test]
    fn long_commands_are_cut() {
        assert_eq!(words(32, 1), vec!["x"; 32]);
        let cut = words(33, 1);
        assert_eq!(
            (cut.len(), cut[31].as_str()),
            (32, "... (2 more arguments)")
        );
        assert_eq!(words(1, 128), ["x".repeat(128)]);
        assert_eq!(
            words(1, 130),
            [format!("{}... (2 more bytes)", "x".repeat(128))]
        );
    }

    #[test]
    fn numbering_continues_and_old_entries_are_dropped() {
        let mut log = SlowLog::default();
        let entry = || at(1);
        fn at(ended: u64) -> Entry {
            Entry {
                id: 9,
                time: 0,
                amount: 1,
                ended,
                words: Vec::new(),
                who: ClientIdentity::default(),
            }
        }
        (0..3).for_each(|_| log.push(entry(), 2));
        assert_eq!(
            log.newest().map(|entry| entry.id).collect::<Vec<_>>(),
            [2, 1]
        );
        log.reset();
        assert!(log.is_empty());
        log.push(entry(), 5);
        assert_eq!(log.newest().map(|entry| entry.id).collect::<Vec<_>>(), [3]);
        log.push(at(7), 5);
        log.push(at(5), 5);
        let order: Vec<_> = log.newest().map(|entry| (entry.id, entry.ended)).collect();
        assert_eq!(order, [(5, 7), (4, 5), (3, 1)]);
        log.push(at(6), 5);
        let order: Vec<_> = log.newest().map(|entry| (entry.id, entry.ended)).collect();
        assert_eq!(order, [(6, 6), (5, 7), (4, 5), (3, 1)]);
        log.push(entry(), 0);
        assert_eq!(log.len(), 0);
    }
}
