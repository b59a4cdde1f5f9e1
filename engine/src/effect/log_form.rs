//! The form in which a write command is logged: unchanged, rewritten, or as several commands.
//!
//! The log contains effects, not requests. If the result of a command depends on the clock, on random numbers or on the
//! order of a table, its handler logs a command with a fixed result instead. Nothing is copied while the log has no
//! reader.

use super::message::MessagePosition;
use super::readers::{Reader, Readers};
use super::stream::{LogStream, Part};
use crate::command::args::{Args, OwnedArgs};
use crate::effect::log_position::LogPosition;
use crate::keyspace::DbIndex;

/// Command that is logged for a deletion by expiry, by eviction, or as a side effect of another command.
pub fn deletion(is_lazy: bool) -> &'static [u8] {
    if is_lazy { b"UNLINK" } else { b"DEL" }
}

/// The log entries of the running command.
#[derive(Clone, Debug, Default)]
pub enum LogForm {
    /// The command itself, if it changed anything.
    #[default]
    Verbatim,
    /// These commands instead.
    Instead(Vec<OwnedArgs>),
}

/// The log position of the running command.
#[derive(Clone, Copy, Debug, Default)]
pub enum EntryPosition {
    /// Command number `u32` of the unit at this position.
    Unit(LogPosition, u32),
    /// In the unit at this position, after its command number `u32`. Entries there keep the order in which they were
    /// recorded.
    Within(LogPosition, u32),
    /// A unit of its own, after the unit at this position. The number orders the clients that different shards serve there.
    Behind(LogPosition, u32),
    /// Not set yet.
    #[default]
    Unknown,
}

/// A shard's side of the log.
#[derive(Debug, Default)]
pub struct ShardLog {
    /// True if the log has a reader.
    pub is_read: bool,
    /// True if the server has subscribers, who get messages in the order of the log, or search indexes, which get their updates so.
    pub has_subscribers: bool,
    /// True if clients wait until their writes are durable. Then a reply may leave only after all shards have recorded
    /// the command's writes.
    pub is_awaited: bool,
    /// Set when a reply may leave although other shards have yet to record the command's writes. The server clears it.
    pub has_writes_under_way: bool,
    /// Number of messages that commands have published, with or without recipients.
    pub(crate) published_messages: u64,
    readers: Readers,
    /// True if the server reads the merged log itself.
    is_tapped: bool,
    /// The log position of the running command.
    pub(crate) position: EntryPosition,
    form: LogForm,
    /// True if the running command has ended with an error.
    has_failed: bool,
    /// Readers that do not get the entries of the running command.
    kept_from: Readers,
    /// Deletions of expired keys that the command found. They are logged before the command.
    expired: Vec<(DbIndex, OwnedArgs)>,
    stream: LogStream,
    /// Number of units so far that were logged on their own, see [`Part::Alone`].
    alone: u64,
}

impl ShardLog {
    /// Adds or removes a reader.
    pub fn set_reader(&mut self, reader: Reader, reads: bool) {
        self.readers.set(reader, reads);
        self.resume();
    }

    /// Begins or ends recording for the server itself, whatever readers there are.
    pub fn set_tapped(&mut self, is_tapped: bool) {
        self.is_tapped = is_tapped;
        self.resume();
    }

    /// Records for the same readers as `other` from now on.
    pub(crate) fn copy_readers(&mut self, other: &ShardLog) {
        (self.is_read, self.readers, self.is_tapped) =
            (other.is_read, other.readers, other.is_tapped);
    }

    /// True if commands have to set their positions.
    #[inline]
    pub(crate) fn needs_positions(&self) -> bool {
        self.is_read | self.has_subscribers
    }

    /// The readers of the log.
    #[inline]
    pub fn readers(&self) -> Readers {
        self.readers
    }

    /// Stops recording until [`ShardLog::resume`]. Used while the log itself is replayed.
    pub fn suspend(&mut self) {
        self.is_read = false;
    }

    /// Resumes recording, if there is a reader.
    pub fn resume(&mut self) {
        self.is_read = self.readers.any() || self.is_tapped;
    }

    /// Logs `words` instead of the running command. Further calls add further commands.
    pub fn instead(&mut self, words: &[&[u8]]) {
        if !self.is_read {
            return;
        }
        debug_assert!(!words.is_empty(), "a command has a name");
        self.instead_owned(words.iter().copied().collect());
    }

    /// As [`ShardLog::instead`], without a copy. Invariant: the log is read.
    #[inline]
    pub fn instead_owned(&mut self, entry: OwnedArgs) {
        debug_assert!(self.is_read, "entries are made only while the log is read");
        match &mut self.form {
            LogForm::Verbatim => self.form = LogForm::Instead(vec![entry]),
            LogForm::Instead(entries) => entries.push(entry),
        }
    }

    /// Does not log the running command itself. Commands passed to [`ShardLog::instead`] are still logged.
    #[inline]
    pub fn nothing(&mut self) {
        if self.is_read && matches!(self.form, LogForm::Verbatim) {
            self.form = LogForm::Instead(Vec::new());
        }
    }

    /// Notes that the running command has ended with an error. Unless it has changed something before, nothing is logged for it.
    pub(crate) fn note_failure(&mut self) {
        self.has_failed = self.is_read;
    }

    /// Limits the log entries of the command that has just run to these readers. Deletions of expired keys go to all.
    pub(crate) fn keep_own_for(&mut self, readers: Readers) {
        self.kept_from = Readers::ALL.without(readers);
        if !(self.readers.among(readers).any() || self.is_tapped && readers.any()) {
            self.form = LogForm::Instead(Vec::new());
        }
    }

    /// Logs the deletion of an expired key.
    pub fn expired(&mut self, db: DbIndex, key: &[u8], is_lazy: bool) {
        if self.is_read {
            let words = [deletion(is_lazy), key].into_iter().collect();
            self.expired.push((db, words));
        }
    }

    pub(crate) fn expired_fields(&mut self, db: DbIndex, key: &[u8], fields: &[Vec<u8>]) {
        if self.is_read {
            let words = [b"HDEL".as_slice(), key].into_iter();
            let fields = fields.iter().map(Vec::as_slice);
            self.expired.push((db, words.chain(fields).collect()));
        }
    }

    /// Takes the log entries of the last command: deletions of expired keys, and its own form. Resets both for the next
    /// command.
    pub fn take(&mut self) -> (Vec<(DbIndex, OwnedArgs)>, LogForm) {
        self.has_failed = false;
        (
            std::mem::take(&mut self.expired),
            std::mem::take(&mut self.form),
        )
    }

    /// Moves the log entries of a command into the stream. `changes` is the number of changes that it made.
    #[inline(always)]
    pub(crate) fn record(&mut self, changes: u64, db: DbIndex, words: &Args<'_>) {
        debug_assert!(
            self.is_read,
            "commands are recorded only while the log is read"
        );
        let is_usual = self.expired.is_empty()
            && matches!(self.form, LogForm::Verbatim)
            && self.kept_from == Readers::default();
        let (true, EntryPosition::Unit(place, command)) = (is_usual, self.position) else {
            return self.record_any(changes, db, words);
        };
        self.has_failed = false;
        if changes > 0 {
            let part = Part::Unit {
                command,
                is_own: true,
                readers: Readers::ALL,
            };
            self.stream.push(place, part, db, words);
        }
    }

    #[inline(never)]
    fn record_any(&mut self, changes: u64, db: DbIndex, words: &Args<'_>) {
        let has_failed = self.has_failed;
        let (expired, form) = self.take();
        // Each deletion of an expired key counted as a change.
        let has_changed = changes > expired.len() as u64;
        let (place, deletion, mut own) = self.parts();
        let kept_from = std::mem::take(&mut self.kept_from);
        if let Part::Unit { readers, .. } = &mut own {
            *readers = readers.without(kept_from);
        }
        for (db, words) in &expired {
            self.stream.push(place, deletion, *db, &words.as_args());
        }
        match form {
            LogForm::Verbatim if has_changed => self.stream.push(place, own, db, words),
            LogForm::Verbatim => {}
            // A replica would refuse these commands, too, and a start would end at them.
            LogForm::Instead(_) if has_failed && !has_changed => {}
            LogForm::Instead(commands) => {
                for words in &commands {
                    self.stream.push(place, own, db, &words.as_args());
                }
            }
        }
    }

    /// Moves deletions that no command requested into the stream, each as a unit of its own after `place`.
    pub(crate) fn record_deletions(&mut self, place: LogPosition) {
        for (db, words) in std::mem::take(&mut self.expired) {
            self.alone += 1;
            let part = Part::Alone(self.alone);
            self.stream.push(place, part, db, &words.as_args());
        }
    }

    /// The position of the running command, and the parts for its deletions and for its own words.
    fn parts(&mut self) -> (LogPosition, Part, Part) {
        let part = |command, is_own| Part::Unit {
            command,
            is_own,
            readers: Readers::ALL,
        };
        match self.position {
            EntryPosition::Unit(place, command) => {
                (place, part(command, false), part(command, true))
            }
            EntryPosition::Within(place, command) => {
                (place, part(command, true), part(command, true))
            }
            EntryPosition::Behind(place, _) => {
                self.alone += 1;
                let alone = Part::Alone(self.alone);
                (place, alone, alone)
            }
            EntryPosition::Unknown => {
                debug_assert!(false, "the log position is set before an entry is recorded");
                (LogPosition::default(), part(0, false), part(0, true))
            }
        }
    }

    /// Logs the running PUBLISH for replicas, if there are any.
    pub(crate) fn message(&mut self, db: DbIndex, words: &Args<'_>) {
        if self.is_read && self.readers.has(Reader::Replicas) {
            let position = MessagePosition::from(self.position);
            self.stream
                .push(position.unit, Part::message(position.command), db, words);
        }
    }

    /// Marks the position of the running command, see [`LogStream::mark`].
    pub fn mark(&mut self, number: u64) {
        let (place, ..) = self.parts();
        self.stream.mark(place, number);
    }

    /// Starts the next command of the same unit.
    pub(crate) fn begin_next_command(&mut self) {
        if let EntryPosition::Unit(_, command) = &mut self.position {
            *command += 1;
        }
    }

    /// Takes the entries that are not shipped yet, and replaces them by `stream`.
    pub(crate) fn exchange_stream(&mut self, stream: LogStream) -> LogStream {
        std::mem::replace(&mut self.stream, stream)
    }

    /// Appends the entries of `stream`.
    pub(crate) fn append(&mut self, stream: LogStream) {
        self.stream.append(stream);
    }

    /// True if there are entries to ship.
    pub fn has_entries(&self) -> bool {
        !self.stream.is_empty()
    }

    /// Number of bytes to ship.
    pub fn waiting_bytes(&self) -> usize {
        self.stream.len()
    }

    /// The entries to ship.
    pub fn stream(&self) -> &LogStream {
        &self.stream
    }

    /// Takes the entries to ship.
    pub fn take_stream(&mut self) -> LogStream {
        self.stream.take()
    }
}
