//! Backup source: the replication stream, with a snapshot and the commands after it.
//!
//! ```text
//!   > REPLCONF capa eof capa psync2            < +OK
//!   > REPLCONF rdb-only 1, without --for       < +OK
//!   > PSYNC ? -1                               < +FULLRESYNC id offset, then "$length" or "$EOF:mark", and the snapshot
//!   > REPLCONF ACK offset, once a second       < commands
//! ```

use super::recorder::Recorder;
use super::{Brought, Source, origin};
use crate::client::{Address, Client, Credentials, lost};
use crate::identity::{Identity, Role};
use crate::progress::ProgressLine;
use crate::{UNKNOWN_COMMAND, now};
use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;
use persistence::aof::folder::Folder;
use persistence::aof::manifest::Manifest;
use persistence::backup::draft::Draft;
use persistence::disk::Disk;
use persistence::snapshot::reader::{Record, SnapshotReader};
use std::io::{self, BufRead, ErrorKind};
use std::path::Path;
use std::time::Duration;
use storage::log::json_source::{ANNOTATION, Author};

/// Length of the mark that ends a snapshot of unknown size.
const MARK: usize = 40;

/// Backup source that copies a snapshot, and may record the replication stream after it.
pub(super) struct Stream<'a> {
    pub(super) address: &'a Address,
    pub(super) credentials: &'a Credentials,
    /// Time for which it records.
    pub(super) follow: Duration,
}

/// The kind of full sync that a tool requests: with or without the replication stream after the snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Request {
    /// The server then keeps no writes for the tool, so that its output limit for replicas does not apply.
    SnapshotOnly,
    SnapshotAndStream,
}

/// Names of the files on the server.
struct Names {
    snapshot: String,
    log: Folder,
}

impl Stream<'_> {
    /// The present end of the server's stream. None if the server can't be asked, or has lost its own primary.
    fn offset_of(&self, server: &Identity) -> Option<u64> {
        let mut client = server.reconnect(self.address, self.credentials).ok()?;
        let now = Identity::of(&mut client).ok()??;
        now.offset.filter(|_| now.role != Role::DetachedReplica)
    }
}

impl Source for Stream<'_> {
    fn pour(
        &mut self,
        client: &mut Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, String> {
        // A user for replication may be allowed no other command.
        let mut origin = origin(client).unwrap_or_default();
        let names = names(client);
        let server = Identity::of(client)?;
        let request = match self.follow.is_zero() {
            true => Request::SnapshotOnly,
            false => Request::SnapshotAndStream,
        };
        let (id, offset) = full_sync(client, request)?;
        let made = now();
        (origin.replication_id, origin.replication_offset) = (Some(id), Some(offset));
        if request == Request::SnapshotOnly {
            receive(client, draft, &names.snapshot, progress)?;
            return Ok(Brought {
                origin,
                made,
                fault: None,
            });
        }
        let (base, increment) = (names.log.base_name(1, true), names.log.increment_name(1));
        let inside = |name: &str| names.log.file(name).display().to_string();
        receive(client, draft, &inside(&base), progress).map_err(|why| {
            format!("{why}. With --for, the writes during the copy must fit the server's client-output-buffer-limit for replicas")
        })?;
        origin.recorded_from = Some(now().to_string());
        let mut file = draft.create(&inside(&increment)).map_err(unwritten)?;
        let preface = preface(draft.disk(), &draft.folder().join(inside(&base)));
        file.write(&preface.unwrap_or_default())
            .map_err(unwritten)?;
        draft.reserve().map_err(unwritten)?;
        let server_offset = || self.offset_of(&server?);
        let recording = Recorder::new(file, offset, made).follow(
            client,
            self.follow,
            server_offset,
            progress,
        )?;
        draft.release_reserve().map_err(unwritten)?;
        draft.keep_whole_writes(recording.file).map_err(unwritten)?;
        let mut manifest = Manifest::default();
        manifest.replace_base(base, 1, 0);
        manifest.push_increment(increment, 1);
        let path = names.log.manifest_path().display().to_string();
        draft
            .write(&path, manifest.text().as_bytes())
            .map_err(unwritten)?;
        origin.replication_offset = Some(recording.offset);
        // The data can only be restored for a server that reads logs.
        origin.appendonly = true;
        Ok(Brought {
            origin,
            made: recording.until,
            fault: recording.fault,
        })
    }
}

/// The start of the AOF that follows a snapshot: the database in which the stream continues, and
/// the source of its JSON writes. A replica passes on the stream of its primary, which does not
/// select the database again. None if the snapshot is unreadable, which its check then reports.
fn preface(disk: &dyn Disk, snapshot: &Path) -> Option<Vec<u8>> {
    let (source, size) = (disk.open(snapshot).ok()?, disk.size(snapshot).ok()?);
    let mut reader = SnapshotReader::new(source, size, u32::MAX, false).ok()?;
    let (mut bytes, mut author) = (Vec::new(), Author::default());
    while let Ok(Record::Aux(name, text)) = reader.next_record() {
        author.take(&name, &String::from_utf8_lossy(&text), reader.version());
        if name == b"repl-stream-db" && text != b"0" && !text.starts_with(b"-") {
            let words: OwnedArgs = [&b"SELECT"[..], &text].into_iter().collect();
            encode(&words.as_args(), &mut bytes);
        }
    }
    if author.of_stream() != author.of_aof() {
        bytes.extend(format!("{ANNOTATION}{}\r\n", author.of_stream().name()).as_bytes());
    }
    Some(bytes)
}

pub(super) fn unwritten(error: io::Error) -> String {
    format!("can't write: {error}")
}

fn names(client: &mut Client) -> Names {
    let mut name =
        |parameter, default: &str| client.parameter(parameter).unwrap_or(default.to_owned());
    let snapshot = name("dbfilename", "dump.rdb");
    let folder = name("appenddirname", "appendonlydir");
    let log = Folder::new(folder, &name("appendfilename", "appendonly.aof"));
    Names { snapshot, log }
}

/// Requests a full resync. Returns the replication ID, and the offset of the snapshot.
pub(crate) fn full_sync(client: &mut Client, request: Request) -> Result<(String, u64), String> {
    client.ask(&[
        "REPLCONF", "capa", "eof", "capa", "psync2", "capa", "darter",
    ])?;
    // Valkey sends hashes with expiring fields only to a version that reads them. Redis refuses the option.
    client.ask(&[
        b"REPLCONF",
        &b"version"[..],
        replication::replica::VALKEY_VERSION,
    ])?;
    if request == Request::SnapshotOnly {
        // Redis before 6.2 refuses the option, and sends the snapshot all the same.
        client.ask(&["REPLCONF", "rdb-only", "1"])?;
    }
    client.send(&["PSYNC", "?", "-1"])?;
    let line = next_nonempty_line(client)?;
    if let Some(why) = line.strip_prefix('-') {
        let is_unknown = why.starts_with("ERR unknown command");
        return Err(if is_unknown { UNKNOWN_COMMAND } else { why }.to_owned());
    }
    let mut words = line.split(' ');
    match (words.next(), words.next(), words.next().map(str::parse)) {
        (Some("+FULLRESYNC"), Some(id), Some(Ok(offset))) => Ok((id.to_owned(), offset)),
        _ => Err(format!("the server does not begin to replicate: {line}")),
    }
}

/// Next line that is not empty. Empty ones are heartbeats.
fn next_nonempty_line(client: &mut Client) -> Result<String, String> {
    loop {
        let line = client.line().map_err(lost)?;
        if !line.is_empty() {
            return Ok(line);
        }
    }
}

/// Receives the snapshot.
fn receive(
    client: &mut Client,
    draft: &mut Draft<'_>,
    name: &str,
    progress: &mut ProgressLine,
) -> Result<(), String> {
    let mut file = draft.create(name).map_err(unwritten)?;
    receive_into(client, &mut file, &mut |done, length| match length {
        Some(length) => progress.show("snapshot", done, length),
        None => progress.show_server("snapshot"),
    })?;
    draft.keep(file).map_err(unwritten)
}

/// Gets the bytes received so far, and all bytes if they are known.
type Progress<'a> = &'a mut dyn FnMut(u64, Option<u64>);

/// Receives the snapshot that follows [`full_sync`].
pub(crate) fn receive_into(
    client: &mut Client,
    file: &mut dyn io::Write,
    progress: Progress<'_>,
) -> Result<(), String> {
    let line = next_nonempty_line(client)?;
    let strange = || format!("the server sends no snapshot: {line}");
    let form = line.strip_prefix('$').ok_or_else(strange)?;
    match form.strip_prefix("EOF:") {
        Some(mark) if mark.len() == MARK => {
            receive_to_mark(client, file, mark.as_bytes(), progress)
        }
        _ => receive_bytes(client, file, form.parse().map_err(|_| strange())?, progress),
    }
}

fn receive_bytes(
    client: &mut Client,
    file: &mut dyn io::Write,
    length: u64,
    progress: Progress<'_>,
) -> Result<(), String> {
    let mut done = 0;
    while done < length {
        let read = next_bytes(client)?;
        let count = read.len().min((length - done) as usize);
        file.write_all(&read[..count]).map_err(unwritten)?;
        client.stream().consume(count);
        done += count as u64;
        progress(done, Some(length));
    }
    Ok(())
}

/// Receives a snapshot of unknown size, which is generated while it is sent and ends with `mark`.
fn receive_to_mark(
    client: &mut Client,
    file: &mut dyn io::Write,
    mark: &[u8],
    progress: Progress<'_>,
) -> Result<(), String> {
    let (mut held, mut done) = (Vec::new(), 0);
    while !held.ends_with(mark) {
        let read = next_bytes(client)?;
        let count = read.len();
        held.extend_from_slice(read);
        client.stream().consume(count);
        let sure = held.len().saturating_sub(MARK);
        file.write_all(held.drain(..sure).as_slice())
            .map_err(unwritten)?;
        done += sure as u64;
        progress(done, None);
    }
    Ok(())
}

/// Received data, at least one byte.
fn next_bytes(client: &mut Client) -> Result<&[u8], String> {
    match client.stream().fill_buf() {
        Ok([]) => Err(lost(ErrorKind::UnexpectedEof.into())),
        Ok(bytes) => Ok(bytes),
        Err(error) => Err(lost(error)),
    }
}
