//! `darter backup --for`: writes the replication stream to a log file. Adds timestamps, and omits commands that only concern replicas.
//!
//! Invariant: the file and the recorded offset end with a complete unit.

use super::link::{Link, unwritten};
use crate::progress::ProgressLine;
use crate::{complain, now};
use engine::command::args::Args;
use engine::resp::request::Span;
use launch::shutdown_signals::{self, ShutdownSignals};
use persistence::aof::units::{Item, Kind, Role, UnitReader};
use persistence::backup::draft::DraftFile;
use persistence::moment::Moment;
use runtime::clock::Instant;
use std::time::Duration;
use storage::log::recorded::admit_anywhere;

/// Interval of the syncs of the file.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// Longest wait for data, after which the time limit is checked.
const LOOK_UP: Duration = Duration::from_millis(100);
/// Longest wait at the end for the writes that the server has made until then.
const CATCH_UP: Duration = Duration::from_secs(10);
/// Largest size of a command in the stream, in bytes.
const MAX_COMMAND_BYTES: usize = 1 << 30;

/// A finished recording.
pub(super) struct Recording {
    pub(super) file: DraftFile,
    /// Offset of its end in the stream.
    pub(super) offset: u64,
    /// Time up to which it has the server's writes.
    pub(super) until: Moment,
    /// The command or damage before which it ends, as no server could restore that.
    pub(super) fault: Option<String>,
}

/// A recording under way.
pub(super) struct Recorder {
    recording: Recording,
    reader: UnitReader,
    spans: Vec<Span>,
    /// Received bytes that are not parsed yet.
    input: Vec<u8>,
    /// Offset of `input` in the stream.
    parsed: u64,
    /// Bytes for the file. They may end with an incomplete transaction.
    output: Vec<u8>,
    /// The last timestamp in the file.
    stamped: Option<Moment>,
    synced: Instant,
}

/// The end of the last complete unit.
struct UnitEnd {
    in_output: usize,
    in_stream: u64,
}

impl Recorder {
    /// Continues a snapshot of the time `made`, which has the stream up to `offset`.
    pub(super) fn new(file: DraftFile, offset: u64, made: Moment) -> Self {
        Recorder {
            recording: Recording {
                file,
                offset,
                until: made,
                fault: None,
            },
            reader: UnitReader::default(),
            spans: Vec::new(),
            input: Vec::new(),
            parsed: offset,
            output: Vec::new(),
            stamped: None,
            synced: Instant::now(),
        }
    }

    /// Records for this time, or until the server, the disk or the user ends it. The commands recorded until then are kept.
    /// `server_offset` asks the server for the end of its stream.
    pub(super) fn follow(
        mut self,
        link: &mut Link,
        time: Duration,
        server_offset: impl FnOnce() -> Option<u64>,
        progress: &mut ProgressLine,
    ) -> Result<Recording, String> {
        ShutdownSignals::install().map_err(|error| format!("can't handle signals: {error}"))?;
        link.set_timeout(LOOK_UP)?;
        let began = Instant::now();
        let mut result = self.stamp(now());
        while result.is_ok() && began.elapsed() < time && shutdown_signals::pending().is_none() {
            result = self.record_some(link, None);
            progress.show(
                "log",
                began.elapsed().as_millis() as u64,
                time.as_millis() as u64,
            );
        }
        if let Err(why) = result.and_then(|()| self.catch_up(link, server_offset)) {
            progress.clear();
            complain(format_args!(
                "{why}; the backup ends here, at {}",
                self.recording.until
            ));
        }
        Ok(self.recording)
    }

    /// Records the writes that the server has made until now. Silence alone does not show that there are none: the server or the
    /// network may have failed. Without an answer, the recording counts as ended when its last data arrived.
    fn catch_up(
        &mut self,
        link: &mut Link,
        server_offset: impl FnOnce() -> Option<u64>,
    ) -> Result<(), String> {
        let end = now();
        let Some(offset) = server_offset() else {
            return Ok(());
        };
        let began = Instant::now();
        while self.recording.offset < offset {
            if began.elapsed() > CATCH_UP {
                return Err("the last writes of the server don't arrive".to_owned());
            }
            self.record_some(link, Some(end))?;
        }
        self.recording.until = end;
        Ok(())
    }

    /// Records the received data as writes of the time `written`, by default of now.
    fn record_some(&mut self, link: &mut Link, written: Option<Moment>) -> Result<(), String> {
        if self.synced.elapsed() >= SYNC_INTERVAL {
            self.recording.file.sync().map_err(unwritten)?;
            self.synced = Instant::now();
        }
        if !link.receive_stream(&mut self.input, self.recording.offset)? {
            return Ok(());
        }
        if self.input.len() > MAX_COMMAND_BYTES {
            return Err("a command of the stream is too long".to_owned());
        }
        let time = written.unwrap_or_else(now);
        let end = self.parse();
        if end.in_output > 0 {
            self.stamp(time)?;
            let units = self.output.drain(..end.in_output);
            self.recording
                .file
                .write(units.as_slice())
                .map_err(unwritten)?;
        }
        self.recording.offset = end.in_stream;
        self.recording.until = time;
        self.recording.fault.clone().map_or(Ok(()), Err)
    }

    /// Moves the complete commands from the input to the output, up to the first fault.
    fn parse(&mut self) -> UnitEnd {
        let mut end = UnitEnd {
            in_output: 0,
            in_stream: self.recording.offset,
        };
        let mut at = 0;
        self.recording.fault = loop {
            let Item { kind, len } = match self.reader.read(&self.input[at..], &mut self.spans) {
                Ok(Some(item)) => item,
                Ok(None) => break None,
                Err(damage) => break Some(format!("Protocol error from the server: {damage}")),
            };
            let bytes = &self.input[at..at + len];
            match is_recorded(kind, bytes, &self.spans) {
                Ok(true) => self.output.extend_from_slice(bytes),
                Ok(false) => {}
                Err(refusal) => break Some(refusal),
            }
            at += len;
            if !self.reader.is_in_transaction() {
                end = UnitEnd {
                    in_output: self.output.len(),
                    in_stream: self.parsed + at as u64,
                };
            }
        };
        self.input.drain(..at);
        self.parsed += at as u64;
        end
    }

    /// Writes a timestamp if a new second has begun.
    fn stamp(&mut self, time: Moment) -> Result<(), String> {
        if self.stamped.replace(time) == Some(time) {
            return Ok(());
        }
        let line = format!("#TS:{}\r\n", time.0);
        self.recording
            .file
            .write(line.as_bytes())
            .map_err(unwritten)
    }
}

/// True if an item of the stream belongs in the file. Errors: no server could run it.
fn is_recorded(kind: Kind, bytes: &[u8], spans: &[Span]) -> Result<bool, String> {
    match kind {
        Kind::Annotation | Kind::EmptyLine => Ok(false),
        Kind::Command(Role::Select | Role::Multi | Role::Exec) => Ok(true),
        Kind::Command(Role::Alone(_) | Role::Queued(_)) => {
            let args = Args::new(bytes, spans);
            // The argument of a PING may record the version of the search indexes.
            if args.is(0, "PING") && args.len() == 1 || args.is(0, "REPLCONF") {
                return Ok(false);
            }
            admit_anywhere(&args).map_err(|refusal| refusal.to_string())?;
            Ok(true)
        }
    }
}
