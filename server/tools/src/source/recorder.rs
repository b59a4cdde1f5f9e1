//! `darter backup --for`: writes the replication stream to a log file. Adds timestamps, and omits commands that only concern replicas.
//!
//! Invariant: the file and the acknowledged offset end with a complete unit.

use super::stream::unwritten;
use crate::client::{Client, lost};
use crate::progress::ProgressLine;
use crate::{complain, now};
use engine::command::args::Args;
use engine::resp::request::Span;
use launch::shutdown_signals::{self, ShutdownSignals};
use persistence::aof::units::{Item, Kind, Role, UnitReader};
use persistence::backup::draft::DraftFile;
use persistence::moment::Moment;
use runtime::clock::Instant;
use std::io::{BufRead, ErrorKind};
use std::time::Duration;
use storage::log::recorded::admit_anywhere;

/// Interval of the acknowledgements.
const ACKNOWLEDGE: Duration = Duration::from_secs(1);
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
    acknowledged: Option<Instant>,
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
            acknowledged: None,
        }
    }

    /// Records for this time, or until the server, the disk or the user ends it. The commands recorded until then are kept.
    /// `server_offset` asks the server for the end of its stream.
    pub(super) fn follow(
        mut self,
        client: &mut Client,
        time: Duration,
        server_offset: impl FnOnce() -> Option<u64>,
        progress: &mut ProgressLine,
    ) -> Result<Recording, String> {
        ShutdownSignals::install().map_err(|error| format!("can't handle signals: {error}"))?;
        client.set_timeout(LOOK_UP).map_err(lost)?;
        let began = Instant::now();
        let mut result = self.stamp(now());
        while result.is_ok() && began.elapsed() < time && shutdown_signals::pending().is_none() {
            result = self.record_some(client, None);
            progress.show(
                "log",
                began.elapsed().as_millis() as u64,
                time.as_millis() as u64,
            );
        }
        if let Err(why) = result.and_then(|()| self.catch_up(client, server_offset)) {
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
        client: &mut Client,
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
            self.record_some(client, Some(end))?;
        }
        self.recording.until = end;
        Ok(())
    }

    /// Records the received data as writes of the time `written`, by default of now. Acknowledges it once a second.
    fn record_some(&mut self, client: &mut Client, written: Option<Moment>) -> Result<(), String> {
        if self
            .acknowledged
            .is_none_or(|last| last.elapsed() >= ACKNOWLEDGE)
        {
            self.recording.file.sync().map_err(unwritten)?;
            client.send(&["REPLCONF", "ACK", &self.recording.offset.to_string()])?;
            self.acknowledged = Some(Instant::now());
        }
        if !self.receive(client)? {
            return Ok(());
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

    /// Appends received data to the input. Returns false if there was none.
    fn receive(&mut self, client: &mut Client) -> Result<bool, String> {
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
        self.input.extend_from_slice(read);
        client.stream().consume(count);
        match self.input.len() > MAX_COMMAND_BYTES {
            true => Err("a command of the stream is too long".to_owned()),
            false => Ok(true),
        }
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
