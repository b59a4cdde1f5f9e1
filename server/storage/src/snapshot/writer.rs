//! Writer thread of a snapshot. It writes to the disk or to replicas, so that no core has to wait for them.

use crate::Storage;
use crate::replication::primary::pipe::PipeWriter;
use crate::snapshot::job::{Destination, Job, Outcome, Purpose};
use crate::snapshot::transfer::Transfer;
use engine::order::ShardId;
use persistence::disk::Disk;
use persistence::snapshot::chunk::Chunk;
use persistence::snapshot::file::{SnapshotFile, Target};
use persistence::snapshot::header::Header;
use persistence::snapshot::sequence::Sequence;
use persistence::snapshot::stream::SnapshotStream;
use runtime::processors::{Work, place_thread};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Receiver;

/// What follows the header.
struct Body<'b> {
    /// The keys of all shards. They end when all walks have.
    chunks: &'b mut dyn Iterator<Item = Chunk>,
    /// Records after the last key.
    trailer: &'b mut dyn Iterator<Item = Vec<u8>>,
}

/// Starts the thread. It wakes the core `initiator` when `transfer` has its outcome.
pub fn start(
    storage: &Arc<Storage>,
    job: Job,
    header: Header,
    chunks: Receiver<Chunk>,
    transfer: &Arc<Transfer>,
    initiator: ShardId,
) {
    let (shared, for_thread) = (storage.clone(), transfer.clone());
    let Job {
        purpose,
        destination,
        ..
    } = job;
    let work = move || {
        place_thread(match purpose {
            Purpose::Rewrite => Work::Rewrite,
            _ => Work::Snapshot,
        });
        // The thread frees buffers that cores have allocated, so it reports its memory use after each chunk.
        let chunks = std::iter::from_fn(|| runtime::thread::receive(&chunks).ok());
        let mut chunks = chunks.inspect(|_| shared.threads.allocations.note_thread());
        let dump = match &destination {
            Destination::File(target) if purpose.is_dump() => Some(target.path.clone()),
            _ => None,
        };
        let has_graphs = purpose == Purpose::Replicas && !header.indexes.is_empty();
        let graphs = has_graphs
            .then(|| shared.graphs.export())
            .into_iter()
            .flatten();
        let mut trailer = graphs.map(|chunk| header.aux_record(super::graphs::AUX_FIELD, &chunk));
        let outcome = write(
            &*shared.disk,
            destination,
            &header,
            &mut Body {
                chunks: &mut chunks,
                trailer: &mut trailer,
            },
            &for_thread,
        );
        if let (Some(path), Outcome::Saved) = (dump, outcome) {
            shared.graphs.save_beside(&*shared.disk, &path);
            let changes = for_thread.cut().changes;
            crate::aof::succession::note_snapshot(&shared, &path, changes);
        }
        for_thread.end(outcome);
        shared.threads.wake(initiator);
    };
    if let Err(error) = storage.threads.writers.run(work) {
        tracing::warn!("Can't save in background: {error}");
        transfer.give_up();
        transfer.end(Outcome::Failed);
    }
}

/// Writes the snapshot until it is complete or cancelled. Errors are logged.
fn write(
    disk: &dyn Disk,
    destination: Destination,
    header: &Header,
    body: &mut Body<'_>,
    transfer: &Transfer,
) -> Outcome {
    let result = match destination {
        Destination::File(target) => to_file(disk, target, header, body, transfer),
        Destination::Slots(_, send) => to_function(send, body, transfer),
        Destination::Replicas { pipe, has_checksum } => {
            let stream = SnapshotStream::begin(pipe, header, has_checksum);
            let sent = stream.and_then(|stream| send(stream, body, transfer));
            sent.map_err(|error| tracing::warn!("Diskless rdb transfer ended early: {error}"))
        }
    };
    result.unwrap_or_else(|()| {
        transfer.give_up();
        // Discards the remaining chunks, to release their memory.
        body.chunks.for_each(|chunk| transfer.written(chunk));
        Outcome::Failed
    })
}

fn to_file(
    disk: &dyn Disk,
    target: Target,
    header: &Header,
    body: &mut Body<'_>,
    transfer: &Transfer,
) -> Result<Outcome, ()> {
    let (name, path) = (target.temp.display().to_string(), target.path.clone());
    match SnapshotFile::create(disk, target, header) {
        Ok(file) => fill(file, &path, body, transfer).map_err(|error| {
            tracing::warn!(file = %name, "Write error saving DB on disk: {error}");
        }),
        Err(error) => {
            let folder = std::env::current_dir().unwrap_or_default();
            tracing::warn!(
                file = %name, "Failed opening the temp RDB file {name} (in server root dir {}) for saving: {error}",
                folder.display()
            );
            Err(())
        }
    }
}

fn to_function(
    mut send: impl FnMut(&Chunk) -> bool,
    body: &mut Body<'_>,
    transfer: &Transfer,
) -> Result<Outcome, ()> {
    for chunk in &mut *body.chunks {
        let has_failed = !transfer.is_given_up() && !send(&chunk);
        transfer.written(chunk);
        if has_failed {
            return Err(());
        }
    }
    Ok(if transfer.is_given_up() {
        transfer.given_up()
    } else {
        Outcome::Saved
    })
}

fn fill(
    mut file: SnapshotFile<'_>,
    path: &Path,
    body: &mut Body<'_>,
    transfer: &Transfer,
) -> io::Result<Outcome> {
    if !pass_on(body, transfer, |bytes| file.append(bytes))? {
        return Ok(transfer.given_up());
    }
    file.complete()?;
    if !transfer.commit() {
        return Ok(transfer.given_up());
    }
    file.publish()?;
    tracing::info!(file = %path.display(), "DB saved on disk");
    Ok(Outcome::Saved)
}

fn send(
    mut stream: SnapshotStream<PipeWriter>,
    body: &mut Body<'_>,
    transfer: &Transfer,
) -> io::Result<Outcome> {
    if !pass_on(body, transfer, |bytes| stream.append(bytes))? {
        return Ok(transfer.given_up());
    }
    stream.finish()?.finish()?;
    Ok(Outcome::Saved)
}

/// Appends the chunks in the order of the file. Returns false if the snapshot was cancelled.
fn pass_on(
    body: &mut Body<'_>,
    transfer: &Transfer,
    mut append: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<bool> {
    let mut sequence = Sequence::default();
    for chunk in &mut *body.chunks {
        sequence.take(chunk, |chunk| {
            let result = chunk.postponed.compress(&chunk.bytes, &mut append);
            transfer.written(chunk);
            result
        })?;
        if transfer.is_given_up() {
            break;
        }
    }
    while !transfer.is_given_up()
        && let Some(record) = body.trailer.next()
    {
        append(&record)?;
    }
    Ok(!transfer.is_given_up())
}
