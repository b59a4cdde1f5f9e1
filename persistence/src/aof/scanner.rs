//! Reads a file of commands from start to end, and tracks up to which position it consists of complete units.
//!
//! Invariant: the buffer contains at most one command and one chunk.

use std::io::{self, Read};

use engine::command::args::Args;
use engine::resp::request::Span;
use engine::shard::DbIndex;

use super::units::{Damage, Item, Kind, Role, UnitReader};

/// Number of bytes to read at once.
const CHUNK: usize = 256 << 10;

/// An item of the file.
pub enum Unit<'a> {
    /// A command, and its meaning within its unit.
    Command(Role, Args<'a>),
    /// An annotation line with its line end.
    Annotation(&'a [u8]),
    /// The file ends after a complete unit.
    End,
}

/// Reason why reading cannot continue.
#[derive(Debug)]
pub enum LogFault {
    /// The file cannot be read.
    Disk(io::Error),
    /// The item at [`LogScanner::offset`] is damaged.
    Damaged(Damage),
    /// The file ends within a command, or between MULTI and EXEC.
    CutShort,
}

/// Reader of a file of commands.
pub struct LogScanner<R> {
    source: R,
    reader: UnitReader,
    spans: Vec<Span>,
    buffer: Vec<u8>,
    /// Start of the next item in the buffer.
    at: usize,
    /// Start and end of the last item in the file.
    unit: (u64, u64),
    /// End of the last complete unit in the file.
    whole: u64,
}

impl<R: Read> LogScanner<R> {
    /// Reads commands from `source`, which is positioned at byte `offset` of its file.
    pub fn new(source: R, offset: u64) -> Self {
        LogScanner {
            source,
            reader: UnitReader::default(),
            spans: Vec::new(),
            buffer: Vec::new(),
            at: 0,
            unit: (offset, offset),
            whole: offset,
        }
    }

    /// Position of the last item in the file. After a [`LogFault`]: the position of the error.
    pub fn offset(&self) -> u64 {
        self.unit.0
    }

    /// End of the last item in the file.
    pub fn end(&self) -> u64 {
        self.unit.1
    }

    /// Position up to which the file consists of complete commands and transactions.
    pub fn whole(&self) -> u64 {
        self.whole
    }

    /// True between MULTI and EXEC.
    pub fn is_in_transaction(&self) -> bool {
        self.reader.is_in_transaction()
    }

    /// Database that is selected after the last complete unit.
    pub fn db(&self) -> DbIndex {
        self.reader.db()
    }

    /// Returns the next item.
    pub fn next_unit(&mut self) -> Result<Unit<'_>, LogFault> {
        self.unit.0 = self.unit.1;
        loop {
            let read = self.reader.read(&self.buffer[self.at..], &mut self.spans);
            let Some(Item { kind, len }) = read.map_err(LogFault::Damaged)? else {
                if self.read_more().map_err(LogFault::Disk)? {
                    continue;
                }
                let is_whole = self.buffer.is_empty() && !self.is_in_transaction();
                return is_whole.then_some(Unit::End).ok_or(LogFault::CutShort);
            };
            return match kind {
                Kind::Command(role) => {
                    let bytes = self.pass(len);
                    let args = Args::new(&self.buffer[bytes], &self.spans);
                    Ok(Unit::Command(role, args))
                }
                Kind::Annotation => {
                    let bytes = self.pass(len);
                    Ok(Unit::Annotation(&self.buffer[bytes]))
                }
                // Redis refuses a file with an empty line, too.
                Kind::EmptyLine => Err(LogFault::Damaged(Damage::NoCommand)),
            };
        }
    }

    fn pass(&mut self, consumed: usize) -> std::ops::Range<usize> {
        let start = self.at;
        self.at += consumed;
        self.unit.1 += consumed as u64;
        if !self.is_in_transaction() {
            self.whole = self.unit.1;
        }
        start..self.at
    }

    /// Reads another chunk. Returns false at the end of the file.
    fn read_more(&mut self) -> io::Result<bool> {
        self.buffer.drain(..self.at);
        self.at = 0;
        let most = CHUNK.max(self.buffer.len()) as u64;
        let mut source = (&mut self.source).take(most);
        Ok(source.read_to_end(&mut self.buffer)? > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Formats the items of a file, and returns the way it ends.
    fn scan(bytes: &[u8]) -> (Vec<String>, Result<u64, (LogFault, u64)>) {
        let (mut scanner, mut found) = (LogScanner::new(bytes, 0), Vec::new());
        loop {
            match scanner.next_unit() {
                Ok(Unit::Command(_, args)) => {
                    found.push(String::from_utf8_lossy(args.at(0)).into_owned())
                }
                Ok(Unit::Annotation(line)) => {
                    found.push(String::from_utf8_lossy(line.trim_ascii_end()).into_owned())
                }
                Ok(Unit::End) => return (found, Ok(scanner.end())),
                Err(fault) => return (found, Err((fault, scanner.whole()))),
            }
        }
    }

    const PING: &str = "*1\r\n$4\r\nPING\r\n";
    const MULTI: &str = "*1\r\n$5\r\nMULTI\r\n";

    #[test]
    fn all_items_are_returned_in_order() {
        let text = format!("#TS:1\r\n{PING}{MULTI}{PING}*1\r\n$4\r\nEXEC\r\n");
        let (found, end) = scan(text.as_bytes());
        assert_eq!(found, ["#TS:1", "PING", "MULTI", "PING", "EXEC"]);
        assert!(matches!(end, Ok(end) if end == text.len() as u64));
    }

    #[test]
    fn complete_units_end_before_truncated_ones() {
        for (text, whole) in [
            (format!("{PING}*1\r\n$4\r\nPI"), PING.len()),
            (format!("{PING}{MULTI}{PING}"), PING.len()),
            (format!("{PING}{MULTI}{PING}*1\r\n$4"), PING.len()),
        ] {
            let (_, end) = scan(text.as_bytes());
            assert!(
                matches!(end, Err((LogFault::CutShort, at)) if at == whole as u64),
                "{text}"
            );
        }
        let (found, end) = scan(format!("{PING}?").as_bytes());
        assert_eq!(found.len(), 1);
        assert!(matches!(
            end,
            Err((LogFault::Damaged(Damage::NoCommand), 14))
        ));
    }

    #[test]
    fn a_command_can_be_longer_than_a_chunk() {
        let size = 3 * CHUNK;
        let text = format!(
            "*2\r\n$3\r\nGET\r\n${size}\r\n{}\r\n{PING}",
            "x".repeat(size)
        );
        let (found, end) = scan(text.as_bytes());
        assert_eq!(found, ["GET", "PING"]);
        assert!(matches!(end, Ok(end) if end == text.len() as u64));
    }
}
