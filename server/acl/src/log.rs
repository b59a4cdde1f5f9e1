//! Denied commands and logins for ACL LOG: newest first, repetitions counted in one entry.

use std::collections::VecDeque;

use engine::time::UnixMillis;

/// Missing permission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Login: wrong password.
    Auth,
    /// Running the command.
    Command,
    /// Accessing a key.
    Key,
    /// Accessing a channel.
    Channel,
    /// A database that is not allowed.
    Database,
    /// Login: a certificate names no enabled user.
    Certificate,
}

impl Reason {
    /// Name in ACL LOG.
    pub fn name(self) -> &'static str {
        match self {
            Reason::Auth => "auth",
            Reason::Certificate => "tls-cert",
            Reason::Command => "command",
            Reason::Key => "key",
            Reason::Database => "database",
            Reason::Channel => "channel",
        }
    }
}

/// Source of the denied command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Context {
    /// A client.
    TopLevel,
    /// A client's transaction.
    Multi,
    /// A script.
    Script,
}

impl Context {
    /// Name in ACL LOG.
    pub fn name(self) -> &'static str {
        match self {
            Context::TopLevel => "toplevel",
            Context::Multi => "multi",
            Context::Script => "lua",
        }
    }
}

/// A denied command or login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denied {
    /// Missing permission.
    pub reason: Reason,
    /// Source of the command.
    pub context: Context,
    /// Name of the command, key or channel.
    pub object: Vec<u8>,
    /// Name of the user, or that of a failed login.
    pub user: Vec<u8>,
}

/// Entry of ACL LOG, for one or several equal denials.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Number of the entry since the start of the server, from 0.
    pub id: u64,
    /// Denied command.
    pub what: Denied,
    /// Number of repetitions, including the first one.
    pub count: u64,
    /// The latest client, as CLIENT LIST describes it.
    pub client: Vec<u8>,
    /// Time of the first denial.
    pub created: UnixMillis,
    /// Time of the latest denial.
    pub updated: UnixMillis,
}

/// Number of recent entries that are searched for an equal denial.
const LOOKED_AT: usize = 10;
/// Time in milliseconds after which an equal denial starts a new entry.
const TOGETHER: i64 = 60_000;

/// Entries of ACL LOG, newest first.
#[derive(Debug, Default)]
pub struct AclLog {
    entries: VecDeque<Entry>,
    next: u64,
}

impl AclLog {
    /// Records a denial that happened `times` times, and keeps at most `most` entries.
    pub fn note(&mut self, what: Denied, times: u64, client: Vec<u8>, now: UnixMillis, most: u64) {
        let is_same =
            |entry: &Entry| entry.what == what && (now.0 - entry.updated.0).abs() <= TOGETHER;
        let same = self.entries.iter().take(LOOKED_AT).position(is_same);
        if let Some(mut entry) = same.and_then(|at| self.entries.remove(at)) {
            entry.count += times;
            entry.client = client;
            entry.updated = now;
            return self.entries.push_front(entry);
        }
        self.entries.push_front(Entry {
            id: self.next,
            what,
            count: times,
            client,
            created: now,
            updated: now,
        });
        self.next += 1;
        let most = usize::try_from(most).unwrap_or(usize::MAX);
        self.entries.truncate(most);
    }

    /// Entries, newest first.
    pub fn newest(&self) -> impl ExactSizeIterator<Item = &Entry> {
        self.entries.iter()
    }

    /// Deletes all entries. Numbering continues.
    pub fn reset(&mut self) {
        self.entries = VecDeque::new();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn denied(object: &str) -> Denied {
        Denied {
            reason: Reason::Key,
            context: Context::TopLevel,
            object: object.into(),
            user: b"u".to_vec(),
        }
    }

    #[test]
    fn equal_denials_share_an_entry_for_a_while() {
        let mut log = AclLog::default();
        for (now, object) in [(0, "a"), (10, "b"), (60_000, "a"), (120_001, "a")] {
            let client = now.to_string().into_bytes();
            log.note(denied(object), 1, client, UnixMillis(now), 128);
        }
        let shown: Vec<_> = log
            .newest()
            .map(|entry| (entry.id, entry.count, entry.created.0, entry.updated.0))
            .collect();
        assert_eq!(
            shown,
            [(2, 1, 120_001, 120_001), (0, 2, 0, 60_000), (1, 1, 10, 10)]
        );
        assert_eq!(
            log.newest().nth(1).map(|entry| entry.client.clone()),
            Some(b"60000".to_vec())
        );
    }

    #[test]
    fn the_oldest_entries_are_dropped_and_numbers_continue() {
        let mut log = AclLog::default();
        for object in 0..20 {
            log.note(
                denied(&object.to_string()),
                1,
                Vec::new(),
                UnixMillis(0),
                12,
            );
        }
        assert_eq!(
            (log.newest().len(), log.newest().next().map(|e| e.id)),
            (12, Some(19))
        );
        // The equal entry is too old to be searched.
        log.note(denied("8"), 1, Vec::new(), UnixMillis(0), 12);
        assert_eq!(log.newest().next().map(|entry| entry.id), Some(20));
        log.reset();
        assert_eq!(log.newest().len(), 0);
        log.note(denied("x"), 1, Vec::new(), UnixMillis(0), 12);
        assert_eq!(log.newest().next().map(|entry| entry.id), Some(21));
        log.note(denied("y"), 1, Vec::new(), UnixMillis(0), 0);
        assert_eq!(log.newest().len(), 0);
    }
}
