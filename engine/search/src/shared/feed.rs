//! The side of the indexes that each partition has: it turns changes of keys into updates.
//!
//! Invariant: if the caller reports each change of a key, and has finished the [scans](Feed::scans),
//! an index gets exactly the keys that its definition covers, as they are now.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use data::key::partition::Partition;
use data::ordered::OrderedMap;
use data::table::hash::{HashSeed, hash};
use data::time::UnixMillis;
use data::value::ValueRef;

use super::inbox::Pending;
use super::read_view::{Keepers, KeyVersion};
use super::registry::{Edition, Entry, Registry};
use super::totals::Garbage;
use crate::document::Document;
use crate::index::{Extract, KeyState, Sorted, Update};
use crate::schema::Serial;
use crate::{Budget, Error};

/// The work of an update besides its values.
const UPDATE_WORK: usize = 1000;
/// The work of removing a document, for each byte that it has in the index, until the index has removed one.
const REMOVAL_WORK: usize = 15;

/// The new state of a key.
#[derive(Clone, Copy)]
pub struct Write<'a> {
    /// Its name.
    pub key: &'a [u8],
    /// A hash of the name with a secret seed.
    pub key_hash: u64,
    /// None if the key does not exist.
    pub value: Option<ValueRef<'a>>,
    /// Queries skip the key from this time on.
    pub expiry: Option<UnixMillis>,
    /// Grows from write to write, and orders documents with equal ranks. 0 if the key has not changed.
    pub stamp: u64,
    /// Queries see the write once this position is settled. With 0 they see it together with the key's last write.
    pub position: u64,
    /// Fields that have expired at this time are left out.
    pub now: UnixMillis,
}

/// A key of which an index has heard, by 96 bits of hashes. Other keys, such as strings with the same prefix,
/// then cost no access to shared memory.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    serial: u32,
    first_hash: u32,
    second_hash: u64,
    /// The [version](Update::version) of its value. It comes last, as it must not change the order.
    version: u64,
}

impl Member {
    /// The place of a key among the members.
    fn new(serial: Serial, key: &[u8], key_hash: u64) -> Member {
        Member {
            serial: serial.0 as u32,
            first_hash: key_hash as u32,
            second_hash: hash(key, HashSeed(key_hash)),
            version: 0,
        }
    }

    fn is_at(self, place: Member) -> bool {
        Member { version: 0, ..self } == place
    }
}

/// The indexes as one partition sees them.
#[derive(Default)]
pub struct Feed {
    edition: Arc<Edition>,
    scans: OrderedMap<Serial, u64>,
    members: Sorted<Member>,
    /// Dropped indexes that may still have members.
    dropped: Vec<Serial>,
}

struct Sent {
    /// The work that the update will take.
    work: usize,
    version: u64,
}

/// With the `version` 0 the update gets a new one.
fn send(
    entry: &Entry,
    write: &Write<'_>,
    state: KeyState,
    next_change: Option<UnixMillis>,
    version: u64,
) -> Sent {
    let shared = &entry.lease.shared;
    let mut work = UPDATE_WORK;
    let mut bytes = 0;
    match &state {
        KeyState::Present(extract) => {
            shared.note_use(0, write.stamp);
            work += extract.work;
            bytes += (size_of::<Pending>() + extract.allocated()) as i64;
        }
        KeyState::Absent => {
            let freed = shared.document_bytes.load(Relaxed);
            work += match shared.removal_work.load(Relaxed) {
                0 => REMOVAL_WORK * freed,
                mean => mean,
            };
            bytes -= freed as i64;
        }
        KeyState::Refused(_) | KeyState::SameValue => {}
    }
    let update = Update {
        key: write.key.into(),
        stamp: write.stamp,
        version,
        expiry: write.expiry,
        next_change,
        state,
    };
    let version = shared.push(
        write.position,
        Box::new(Pending {
            update,
            key_hash: write.key_hash,
            work,
            bytes,
        }),
    );
    Sent { work, version }
}

impl Feed {
    /// The definitions and contents.
    pub fn edition(&self) -> &Arc<Edition> {
        &self.edition
    }

    /// The indexes that have yet to read existing keys, each with a cursor of the caller that begins at 0.
    pub fn scans(&self) -> &OrderedMap<Serial, u64> {
        &self.scans
    }

    /// Its own memory in bytes.
    pub fn bytes(&self) -> usize {
        self.members.bytes()
    }

    /// The feed that FLUSHALL leaves of this one.
    #[must_use]
    pub fn flushed(&self) -> Feed {
        Feed {
            edition: self.edition.flushed().into(),
            ..Feed::default()
        }
    }

    /// Drops it in slices.
    pub fn discard(self, registry: &Registry) {
        if self.members.len() > 0 {
            registry.totals.garbage.push(Garbage::Members(self.members));
        }
    }

    /// Puts its [next edition](Registry::next_edition) into force. If there are keys, new indexes and fields begin their scans.
    pub fn adopt(&mut self, partition: Partition, edition: Arc<Edition>, has_keys: bool) {
        let old = std::mem::replace(&mut self.edition, edition.clone());
        // Both lists are sorted, and new indexes come last.
        let mut new = edition.entries.iter().peekable();
        let mut to_scan = Vec::new();
        for former in &old.entries {
            match new.next_if(|entry| Arc::ptr_eq(&entry.lease, &former.lease)) {
                Some(entry) if entry.index.scans > former.index.scans => to_scan.push(entry),
                Some(_) => {}
                None => {
                    self.scans.remove(&former.index.serial);
                    self.dropped.push(former.index.serial);
                }
            }
        }
        // A snapshot numbers its indexes anew, and old members are harmless.
        self.dropped
            .retain(|serial| edition.entry(*serial).is_none());
        for entry in to_scan
            .into_iter()
            .chain(new.filter(|entry| entry.index.scans > 0))
        {
            self.note_scan(partition, entry.index.serial, has_keys.then_some(0));
        }
    }

    /// Notes the next cursor of a scan, or with None its end.
    pub fn note_scan(&mut self, partition: Partition, serial: Serial, cursor: Option<u64>) {
        if let Some(cursor) = cursor {
            self.scans.insert(serial, cursor);
        } else if let Some(Entry { index, lease }) = self.edition.entry(serial) {
            self.scans.remove(&serial);
            lease
                .shared
                .change_scans(|scans| scans.note_end(partition, index.scans));
        }
    }

    /// Tells FT.INFO which share of the partition a scan has read.
    pub fn note_share(&self, partition: Partition, serial: Serial, share: f32) {
        if let Some(shared) = self.edition.shared(serial) {
            shared.change_scans(|scans| scans.note_share(partition, share));
        }
    }

    /// Reports the state of a key to all indexes with a prefix of it, or to `only` one of them. Returns
    /// the work for a [`Budget`].
    pub fn set(&mut self, write: &Write<'_>, only: Option<Serial>) -> usize {
        let mut work = 0;
        let indexes = self.edition.catalog().of_key(write.key);
        for index in indexes.filter(|index| only.is_none_or(|only| only == index.serial)) {
            let entry = self
                .edition
                .entry(index.serial)
                .expect("each index has contents");
            // A write after the end of a temporary index saves its key from the deletion.
            let value = write.value.filter(|_| index.ended_at.is_none());
            let document =
                value.and_then(|value| Document::for_index(&index.definition, value, write.now));
            let state = match document
                .map(|document| Extract::of(index, write.key, document, &entry.lease.shared.hasher))
            {
                None | Some(Ok(None)) => KeyState::Absent,
                Some(Ok(Some(extract))) => KeyState::Present(extract),
                Some(Err(error)) => KeyState::Refused(error),
            };
            let next_change = document.and_then(Document::next_change);
            let place = Member::new(index.serial, write.key, write.key_hash);
            let is_before = |member: &Member| *member < place;
            let is_same = |member: &Member| member.is_at(place);
            if !matches!(state, KeyState::Absent) || next_change.is_some() {
                // Only a key whose value has not changed is reported to a single index.
                let version = only.map_or(0, |_| self.version_at(place));
                let sent = send(entry, write, state, next_change, version);
                self.members.put_by(
                    Member {
                        version: sent.version,
                        ..place
                    },
                    is_before,
                    is_same,
                );
                work += sent.work;
            } else if self.members.remove_by(is_before, is_same) {
                work += send(entry, write, state, None, 0).work;
            }
        }
        work
    }

    /// Reports that nothing but the expiry of a key has changed. Returns the work.
    pub fn set_expiry(&self, write: &Write<'_>) -> usize {
        let mut work = 0;
        for index in self.edition.catalog().of_key(write.key) {
            if self.version_at(Member::new(index.serial, write.key, write.key_hash)) > 0
                && let Some(entry) = self.edition.entry(index.serial)
            {
                work += send(entry, write, KeyState::SameValue, None, 0).work;
            }
        }
        work
    }

    /// Counts a key whose value could not be read among the failures of an index.
    pub fn note_failure(&self, serial: Serial, write: &Write<'_>, error: Error) {
        if let Some(entry) = self.edition.entry(serial) {
            send(entry, write, KeyState::Refused(error), None, 0);
        }
    }

    /// 0 if there is no such member.
    fn version_at(&self, place: Member) -> u64 {
        let next = self.members.from(place).next();
        next.filter(|member| member.is_at(place))
            .map_or(0, |member| member.version)
    }

    /// The present version of a key in an index.
    pub fn version(&self, serial: Serial, key: &[u8], key_hash: u64) -> KeyVersion {
        KeyVersion {
            version: self.version_at(Member::new(serial, key, key_hash)),
            key_hash,
        }
    }

    /// The queries that need a copy of a key's value before it changes, for each index.
    pub fn keepers<'a>(&self, key: &'a [u8], key_hash: u64) -> Vec<Keepers<'a>> {
        let of_index = |serial| {
            let shared = self
                .edition
                .shared(serial)
                .filter(|shared| shared.views.keep_originals())?;
            let version =
                Some(self.version(serial, key, key_hash)).filter(|present| present.version > 0)?;
            Keepers::of(shared, key, version)
        };
        self.edition
            .catalog()
            .of_key(key)
            .filter_map(|index| of_index(index.serial))
            .collect()
    }

    fn first_member(&self, serial: Serial) -> Option<Member> {
        let lowest = Member {
            serial: serial.0 as u32,
            ..Member::default()
        };
        self.members
            .from(lowest)
            .next()
            .filter(|member| member.serial == lowest.serial)
    }

    /// False if an index has no document in this partition.
    pub fn may_have_documents(&self, serial: Serial) -> bool {
        self.first_member(serial).is_some()
    }

    /// True if a scan is unfinished, or [`Feed::forget_dropped`] has work.
    pub fn has_work(&self) -> bool {
        !self.scans.is_empty() || !self.dropped.is_empty()
    }

    /// Frees what it has kept for dropped indexes, until the budget is spent.
    pub fn forget_dropped(&mut self, budget: &mut Budget) {
        while !budget.is_spent()
            && let Some(serial) = self.dropped.last()
        {
            match self.first_member(*serial) {
                Some(member) => _ = self.members.remove(member),
                None => _ = self.dropped.pop(),
            }
            budget.spend(200);
        }
    }
}
