//! Fills an empty target from the snapshot of a full sync. That is faster than SCAN and DUMP, and costs the source's clients less.
//!
//! Invariant: the snapshot is younger than the feed, and no announced key is copied meanwhile, as the snapshot could overwrite it.

use super::copier::Copier;
use crate::live::{Key, Result};
use crate::progress::ProgressLine;
use crate::reach::client::Client;
use crate::source::Failure;
use crate::source::link::{Link, Request};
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

/// Requests a snapshot. A thread passes it on, and ends when the pipe is closed.
pub(super) fn request(mut client: Client) -> Result<PipeReader, Failure> {
    let end_of_stream = client.identify()?.and_then(|server| server.offset);
    let end_of_stream = end_of_stream
        .ok_or_else(|| Failure::NoSnapshot("INFO has no master_repl_offset".to_owned()))?;
    let mut link = Link::open(client, Request::SnapshotOnly)?;
    if link
        .start
        .as_ref()
        .is_none_or(|start| start.offset < end_of_stream)
    {
        return Err(Failure::Other(
            "it was begun earlier, for another replica".to_owned(),
        ));
    }
    let (reader, mut writer) = io::pipe().map_err(|error| error.to_string())?;
    // After a cut the reader finds the snapshot too short.
    std::thread::spawn(move || link.receive_snapshot(&mut writer, &mut |_, _| ()));
    Ok(reader)
}

/// Copies the `all` keys of all primaries, beginning with the snapshot of the `first`. Returns false if a pass has to bring the rest.
pub(super) fn copy_all(
    copier: &mut Copier,
    first: PipeReader,
    all: u64,
    progress: &mut ProgressLine,
) -> Result<bool> {
    let mut done = 0;
    let mut first = Some(first);
    for node in copier.source.nodes() {
        let mut count_key = |copier: &mut Copier| {
            done += 1;
            progress.show("copying", done.min(all), all);
            if done % BATCH_KEYS == 0 {
                copier.target.settle()?;
            }
            Ok(())
        };
        // The target may be idle for long before the next snapshot begins.
        copier.target.settle()?;
        let pipe = match first.take() {
            Some(pipe) => Ok(pipe),
            None => request(copier.source.open(node)?),
        };
        let fault = match pipe {
            Ok(pipe) => {
                copy_node(copier, node, pipe, &mut count_key)?.map(|fault| fault.to_string())
            }
            Err(failure) => Some(failure.into()),
        };
        if let Some(fault) = fault {
            let address = copier.source.address(node);
            progress.say(format_args!(
                "Going on with SCAN and DUMP, as the snapshot of {address} fails: {fault}"
            ));
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the fault of the snapshot, if it has one.
fn copy_node(
    copier: &mut Copier,
    node: usize,
    pipe: PipeReader,
    count_key: &mut dyn FnMut(&mut Copier) -> Result<()>,
) -> Result<Option<LoadFault>> {
    let room = &Cell::new(MAX_VALUE_BYTES);
    let mut reader = match SnapshotReader::new(Bounded { pipe, room }, u64::MAX, u32::MAX, true) {
        Ok(reader) => reader,
        Err(fault) => return Ok(Some(fault)),
    };
    reader.drop_missing_types();
    let version = reader.version();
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
            // Functions, indexes and dictionaries are read by commands.
            Ok(_) => continue,
            Err(fault) => return Ok(Some(fault)),
        };
        copier.admit_database(key.db)?;
        match value.filter(|_| copier.source.owner(&key) == node) {
            Some((payload, expiry)) => {
                copier.notes.streams.note_payload(&key, &payload);
                copier.restore(&key, &payload, expiry)?;
            }
            None => copier.copy(vec![key])?,
        }
        count_key(copier)?;
    }
}
