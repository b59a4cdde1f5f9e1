//! Backup source: the replication stream, with a snapshot and the commands after it.
//!
//! ```text
//!   > REPLCONF capa eof capa psync2            < +OK
//!   > PSYNC ? -1                               < +FULLRESYNC id offset, then "$length" or "$EOF:mark", and the snapshot
//!   > REPLCONF ACK offset, once a second       < commands
//! ```

use std::io::{self, BufRead, ErrorKind};
use std::path::Path;
use std::time::Duration;

use engine::command::args::{Args, OwnedArgs};
use engine::effect::stream::encode;
use engine::resp::request::Span;
use persistence::aof::commands::{CommandReader, Malformed, Next};
use persistence::aof::folder::Folder;
use persistence::aof::manifest::Manifest;
use persistence::backup::draft::{Draft, DraftFile};
use persistence::disk::{Disk, RealDisk};
use persistence::moment::Moment;
use persistence::snapshot::reader::{Record, SnapshotReader};
use runtime::clock::Instant;

use super::super::client::{Client, lost};
use super::super::progress::ProgressLine;
use super::super::{UNKNOWN_COMMAND, now};
use super::{Brought, Source, origin};
use crate::launch::shutdown_signals::{self, ShutdownSignals};
use crate::log::json_source::{ANNOTATION, Author};
use crate::log::recorded::{Refusal, admit_anywhere};

/// Interval of the acknowledgements.
const ACKNOWLEDGE: Duration = Duration::from_secs(1);
/// Longest wait for data, after which the time limit is checked.
const LOOK_UP: Duration = Duration::from_millis(100);
/// Length of the mark that ends a snapshot of unknown size.
const MARK: usize = 40;
/// Largest size of a command in the stream, in bytes.
const LONGEST: usize = 1 << 30;

/// Backup source that records the replication stream.
pub(super) struct Stream {
    follow: Duration,
}

/// Names of the files on the server.
struct Names {
    snapshot: String,
    log: Folder,
}

impl Stream {
    /// Copies the snapshot, and the commands of this time.
    pub(super) fn following(follow: Duration) -> Self {
        Stream { follow }
    }
}

impl Source for Stream {
    fn pour(
        &mut self,
        client: &mut Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, String> {
        // A user for replication may be allowed no other command.
        let mut origin = origin(client).unwrap_or_default();
        let names = names(client);
        let (id, offset) = full_sync(client)?;
        let made = now();
        (origin.replication_id, origin.replication_offset) = (Some(id), Some(offset));
        if self.follow.is_zero() {
            receive(client, draft, &names.snapshot, progress)?;
            return Ok(Brought {
                origin,
                made,
                refusal: None,
            });
        }
        let (base, increment) = (names.log.base_name(1, true), names.log.increment_name(1));
        let inside = |name: &str| names.log.file(name).display().to_string();
        receive(client, draft, &inside(&base), progress)?;
        let mut file = draft.create(&inside(&increment)).map_err(unwritten)?;
        let preface = preface(&draft.folder().join(inside(&base)));
        file.write(&preface.unwrap_or_default())
            .map_err(unwritten)?;
        draft.reserve().map_err(unwritten)?;
        let mut recorder = Recorder::new(file, offset);
        recorder.follow(client, self.follow, progress)?;
        let Recorder {
            file,
            offset: end,
            refusal,
            ..
        } = recorder;
        draft.release_reserve().map_err(unwritten)?;
        draft.keep_whole_writes(file).map_err(unwritten)?;
        let mut manifest = Manifest::default();
        manifest.replace_base(base, 1, 0);
        manifest.push_increment(increment, 1);
        let path = names.log.manifest_path().display().to_string();
        draft
            .write(&path, manifest.text().as_bytes())
            .map_err(unwritten)?;
        origin.replication_offset = Some(end);
        // The data can only be restored for a server that reads logs.
        origin.appendonly = true;
        Ok(Brought {
            origin,
            made: now(),
            refusal,
        })
    }
}

/// The start of the AOF that follows a snapshot: the database in which the stream continues, and
/// the source of its JSON writes. A replica passes on the stream of its primary, which does not
/// select the database again. None if the snapshot is unreadable, which its check then reports.
fn preface(snapshot: &Path) -> Option<Vec<u8>> {
    let (source, size) = (RealDisk.open(snapshot).ok()?, RealDisk.size(snapshot).ok()?);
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
pub(super) fn full_sync(client: &mut Client) -> Result<(String, u64), String> {
    client.ask(&[
        "REPLCONF", "capa", "eof", "capa", "psync2", "capa", "darter",
    ])?;
    // Valkey sends hashes with expiring fields only to a version that reads them. Redis refuses the option.
    client.ask(&[
        b"REPLCONF",
        &b"version"[..],
        replication::replica::VALKEY_VERSION,
    ])?;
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
pub(super) fn receive_into(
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

/// Writes the stream to a log file: adds timestamps, and omits commands that only concern replicas.
struct Recorder {
    file: DraftFile,
    reader: CommandReader,
    spans: Vec<Span>,
    buffer: Vec<u8>,
    /// Offset of the recorded part of the stream.
    offset: u64,
    /// Commands since MULTI.
    transaction: Option<Vec<u8>>,
    second: Moment,
    /// The command before which the recording has ended, as no server could restore it.
    refusal: Option<Refusal>,
}

impl Recorder {
    fn new(file: DraftFile, offset: u64) -> Self {
        Recorder {
            file,
            reader: CommandReader::default(),
            spans: Vec::new(),
            buffer: Vec::new(),
            offset,
            transaction: None,
            second: Moment(0),
            refusal: None,
        }
    }

    /// Records for this time, or until the server, the disk or the user ends it. The commands recorded until then are kept.
    fn follow(
        &mut self,
        client: &mut Client,
        time: Duration,
        progress: &mut ProgressLine,
    ) -> Result<(), String> {
        crate::commands::register();
        ShutdownSignals::install().map_err(|error| format!("can't handle signals: {error}"))?;
        client.set_timeout(LOOK_UP).map_err(lost)?;
        let began = Instant::now();
        let mut acknowledged: Option<Instant> = None;
        while began.elapsed() < time && shutdown_signals::pending().is_none() {
            if let Err(why) = self.record_some(client, &mut acknowledged) {
                super::super::complain(format_args!("{why}; the backup ends here"));
                break;
            }
            progress.show(
                "log",
                began.elapsed().as_millis() as u64,
                time.as_millis() as u64,
            );
        }
        Ok(())
    }

    /// Records the received data, and acknowledges it once a second.
    fn record_some(
        &mut self,
        client: &mut Client,
        acknowledged: &mut Option<Instant>,
    ) -> Result<(), String> {
        if acknowledged.is_none_or(|last| last.elapsed() >= ACKNOWLEDGE) {
            self.file.sync().map_err(unwritten)?;
            client.send(&["REPLCONF", "ACK", &self.offset.to_string()])?;
            *acknowledged = Some(Instant::now());
        }
        match self.read(client)? {
            true => self.record(),
            false => Ok(()),
        }
    }

    /// Appends received data to the buffer. Returns false if there was none.
    fn read(&mut self, client: &mut Client) -> Result<bool, String> {
        let read = match client.stream().fill_buf() {
            Ok([]) => return Err(lost(ErrorKind::UnexpectedEof.into())),
            Ok(bytes) => bytes,
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
                ) =>
            {
                return Ok(false);
            }
            Err(error) => return Err(lost(error)),
        };
        let count = read.len();
        self.buffer.extend_from_slice(read);
        client.stream().consume(count);
        match self.buffer.len() > LONGEST {
            true => Err("a command of the stream is too long".to_owned()),
            false => Ok(true),
        }
    }

    /// Writes all complete commands of the buffer.
    fn record(&mut self) -> Result<(), String> {
        let mut at = 0;
        loop {
            match self.reader.next(&self.buffer[at..], &mut self.spans) {
                Ok(Next::Command { consumed }) => {
                    let bytes = at..at + consumed;
                    self.command(bytes)?;
                    at += consumed;
                    self.offset += consumed as u64;
                }
                Ok(Next::Annotation { consumed }) => {
                    at += consumed;
                    self.offset += consumed as u64;
                }
                Ok(Next::Incomplete) => break,
                Err(Malformed) => {
                    return Err("the server sends a stream that can't be read".to_owned());
                }
            }
        }
        self.buffer.drain(..at);
        Ok(())
    }

    fn command(&mut self, at: std::ops::Range<usize>) -> Result<(), String> {
        let bytes = &self.buffer[at];
        let args = Args::new(bytes, &self.spans);
        if args.is(0, "PING") || args.is(0, "REPLCONF") {
            return Ok(());
        }
        if let Err(refusal) = admit_anywhere(&args) {
            return Err(self.refusal.insert(refusal).to_string());
        }
        let (begins, ends) = (args.is(0, "MULTI"), args.is(0, "EXEC"));
        if begins {
            self.transaction = Some(Vec::new());
        }
        if let Some(held) = &mut self.transaction {
            held.extend_from_slice(bytes);
            return match ends {
                true => self.end_transaction(),
                false => Ok(()),
            };
        }
        note_time(&mut self.file, &mut self.second)?;
        self.file.write(bytes).map_err(unwritten)
    }

    fn end_transaction(&mut self) -> Result<(), String> {
        note_time(&mut self.file, &mut self.second)?;
        let held = self.transaction.take().unwrap_or_default();
        self.file.write(&held).map_err(unwritten)
    }
}

/// Writes a timestamp if a new second has begun.
fn note_time(file: &mut DraftFile, second: &mut Moment) -> Result<(), String> {
    let moment = now();
    if moment == *second {
        return Ok(());
    }
    *second = moment;
    let line = format!("#TS:{}\r\n", moment.0);
    file.write(line.as_bytes()).map_err(unwritten)
}
