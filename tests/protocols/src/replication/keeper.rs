//! Log of a simulated primary: writes of clients reach the replication stream with a delay.
//!
//! Invariant: a mark shows where a snapshot was taken. The first write after it selects its database again.

use std::collections::VecDeque;

use replication::primary::LogStatus;

use super::around::Around;
use super::chronicle::StreamPosition;
use super::data::{Data, Write, command};
use super::fault::Fault;
use super::server::Server;

#[derive(Debug)]
enum Entry {
    /// Writes that a client made at once, and the resulting data.
    Unit { writes: Vec<Write>, after: Data },
    /// A snapshot was taken here.
    Mark,
}

/// Log of a simulated primary, which delays the replication stream.
#[derive(Debug, Default)]
pub(super) struct Keeper {
    log: VecDeque<Entry>,
    /// Database selected last in the stream.
    pub(super) selected: Option<u32>,
    /// Data at the end of the stream.
    pub(super) logged: Data,
}

impl Keeper {
    /// A log for a server with this data.
    pub(super) fn new(data: Data) -> Self {
        Keeper {
            log: VecDeque::new(),
            selected: None,
            logged: data,
        }
    }

    pub(super) fn mark(&mut self) {
        self.log.push_back(Entry::Mark);
    }

    pub(super) fn is_done(&self) -> bool {
        self.log.is_empty()
    }

    /// Commands for writes that were made at once.
    fn render(&mut self, writes: &[Write]) -> Vec<Vec<u8>> {
        let mut commands = Vec::new();
        for write in writes {
            if self.selected != Some(write.db) {
                self.selected = Some(write.db);
                commands.push(command(&["SELECT", &write.db.to_string()]));
            }
            commands.push(write.bytes());
        }
        commands
    }
}

impl Server {
    /// Makes writes of a client, all at once.
    pub(super) fn write(&mut self, writes: Vec<Write>, around: &mut Around) {
        if self.following.is_some() || !self.is_up || self.is_resting(around) {
            return;
        }
        writes.iter().for_each(|write| self.data.apply(write));
        around.figures.writes += 1;
        if self.primary.backlog().is_some() || self.sync.is_some() {
            let after = self.data;
            self.keeper.log.push_back(Entry::Unit { writes, after });
        } else {
            self.keeper.logged = self.data;
        }
    }

    /// Moves up to `most` entries of the log into the stream.
    pub(super) fn keep(&mut self, most: usize, around: &mut Around) {
        for _ in 0..most.min(self.keeper.log.len()) {
            match self.keeper.log.pop_front() {
                Some(Entry::Unit { writes, after }) if self.primary.backlog().is_some() => {
                    self.keep_unit(&writes, after, around);
                }
                Some(Entry::Unit { after, .. }) => self.keeper.logged = after,
                Some(Entry::Mark) => {
                    self.keeper.selected = None;
                    self.reach_mark(around);
                }
                None => return,
            }
        }
    }

    fn keep_unit(&mut self, writes: &[Write], after: Data, around: &mut Around) {
        let before = self.keeper.logged;
        let mut commands = self.keeper.render(writes);
        let [one] = writes else {
            commands.insert(0, command(&["MULTI"]));
            if around.is_broken(Fault::HeartbeatInTransaction) && around.chance(5) {
                commands.push(command(&["PING"]));
            }
            commands.push(command(&["EXEC"]));
            return self.put(&commands.concat(), after, around);
        };
        // A SELECT before a single command is a separate unit.
        if let [select, _] = &commands[..] {
            self.put(select, before, around);
        }
        self.put(&one.bytes(), after, around);
    }

    /// Appends bytes to the stream that result in the data `after`.
    fn put(&mut self, bytes: &[u8], after: Data, around: &mut Around) {
        self.keeper.logged = after;
        let status = match self.files.is_open() {
            true => LogStatus::Logged,
            false => LogStatus::Unlogged,
        };
        self.record_and_feed(bytes, status, around);
    }

    /// Appends a command that changes no data to the stream.
    pub(super) fn put_silence(&mut self, words: &[&str], around: &mut Around) {
        self.record_and_feed(&command(words), LogStatus::NoData, around);
    }

    fn record_and_feed(&mut self, bytes: &[u8], status: LogStatus, around: &mut Around) {
        let (id, offset) = (self.history.id(), self.history.offset());
        let position = StreamPosition { id, offset };
        let result = around
            .chronicle
            .write(position, bytes, Some(self.keeper.logged));
        around.note(result);
        self.feed(bytes, status);
    }

    /// Appends bytes to the history and to the backlog.
    pub(super) fn feed(&mut self, bytes: &[u8], status: LogStatus) {
        let start = self.history.offset();
        self.history.advance(bytes.len());
        if let Some(trail) = self.primary.push(bytes, status) {
            self.files.expect(trail, start, bytes);
        }
    }
}
