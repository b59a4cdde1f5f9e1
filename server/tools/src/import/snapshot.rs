//! Fills an empty target from the snapshot of a full sync. That is faster than SCAN and DUMP, and costs the source's clients less.
//!
//! Invariant: the snapshot is younger than the feed, and no announced key is copied meanwhile, as the snapshot could overwrite it.

use super::claim::check_database;
use super::copier::Copier;
use super::replica::end_of_stream;
use crate::live::{Key, Result};
use crate::progress::ProgressLine;
use crate::source::stream::{Request, full_sync, receive_into};
use persistence::rdb::payload::adopt;
use persistence::snapshot::LoadFault;
use persistence::snapshot::reader::{Record, SnapshotReader};
use std::cell::Cell;
use std::io::{self, PipeReader, Read};

/// Number of keys of a primary from which a snapshot repays the seconds that the source waits before it.
pub(super) const MIN_KEYS: u64 = 100_000;
/// A snapshot gives only whole values, so it is given up at a larger one.
const MAX_VALUE_BYTES: usize = 24 << 20;
/// Number of keys that are sent before their replies are read.
const BATCH_KEYS: u64 = 20_000;

/// The snapshot's bytes, of which only `room` more may be read.
struct Bounded<'b> {
    pipe: PipeReader,
    room: &'b Cell<usize>,
}

impl Read for Bounded<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.pipe.read(buffer)?;
        let room = self.room.get().checked_sub(count);
        self.room.set(
            room.ok_or_else(|| io::Error::other("it has a value that must be read in pieces"))?,
        );
        Ok(count)
    }
}

/// Copies the keys of all primaries. Returns false if a pass has to bring the rest.
pub(super) fn copy_all(copier: &mut Copier<'_>, progress: &mut ProgressLine) -> Result<bool> {
    let (all, mut done) = (copier.source.count_keys()?, 0);
    for node in copier.source.nodes() {
        let mut count_key = |copier: &mut Copier<'_>| {
            done += 1;
            progress.show("copying", done.min(all), all);
            if done % BATCH_KEYS == 0 {
                copier.target.settle()?;
            }
            Ok(())
        };
        if let Some(fault) = copy_node(copier, node, &mut count_key)? {
            progress.say(format_args!(
                "Going on with SCAN and DUMP, as the snapshot of {} fails: {fault}",
                copier.source.address(node)
            ));
            return Ok(false);
        }
    }
    Ok(true)
}

/// Requests a snapshot. A thread passes it on, and ends when the pipe is closed.
fn request(mut link: crate::client::Client) -> Result<PipeReader, String> {
    let now = end_of_stream(&mut link)?;
    let (_, offset) = full_sync(&mut link, Request::SnapshotOnly)?;
    if offset < now {
        return Err("it was begun earlier, for another replica".to_owned());
    }
    let (reader, mut writer) = io::pipe().map_err(|error| error.to_string())?;
    // After a cut the reader finds the snapshot too short.
    std::thread::spawn(move || receive_into(&mut link, &mut writer, &mut |_, _| ()));
    Ok(reader)
}

/// Returns the fault of the snapshot, if it has one.
fn copy_node(
    copier: &mut Copier<'_>,
    node: usize,
    count_key: &mut dyn FnMut(&mut Copier<'_>) -> Result<()>,
) -> Result<Option<LoadFault>> {
    let room = &Cell::new(MAX_VALUE_BYTES);
    let pipe =
        request(copier.source.open(node)?).map_err(|why| LoadFault::Disk(io::Error::other(why)));
    let mut reader = match pipe
        .and_then(|pipe| SnapshotReader::new(Bounded { pipe, room }, u64::MAX, u32::MAX, true))
    {
        Ok(reader) => reader,
        Err(fault) => return Ok(Some(fault)),
    };
    reader.drop_missing_types();
    let (version, mut db) = (reader.version(), 0);
    loop {
        room.set(MAX_VALUE_BYTES);
        let (key, value) = match reader.next_record() {
            Ok(Record::Key(raw)) => (
                Key {
                    db: raw.db,
                    name: raw.key.to_vec(),
                },
                adopt(raw.payload(version)).ok().zip(Some(raw.expiry)),
            ),
            Ok(Record::Dropped(_, Some((name, db)))) => (Key { db, name }, None),
            Ok(Record::End) => return Ok(None),
            Ok(Record::Dictionaries(all)) => {
                for (name, _) in all.iter() {
                    let what = format!("the dictionary {}", name.escape_ascii());
                    copier.losses.add(what, None);
                }
                continue;
            }
            // Functions and indexes are read by commands.
            Ok(_) => continue,
            Err(fault) => return Ok(Some(fault)),
        };
        if std::mem::replace(&mut db, key.db) != key.db {
            check_database(&mut copier.target, db)?;
        }
        match value.filter(|_| copier.source.owner(&key.name) == node) {
            Some((payload, expiry)) => copier.restore(&key, &payload, expiry)?,
            None => copier.copy(vec![key])?,
        }
        count_key(copier)?;
    }
}
