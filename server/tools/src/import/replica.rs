//! The replication stream as a source of changes. Unlike the other ways it names each database, and shows flushes and swaps.
//!
//! This link asks for a snapshot without keys. If it took them at the pace of the target, the source's writes would pile up
//! behind them, until the source drops the link.

use super::changes::{ANY_DB, Changes};
use super::counters::changes_any_key;
use super::feed::{BEAT, Listener, unless_silent};
use crate::client::{Client, lost};
use crate::live::Result;
use crate::live::side::Side;
use crate::source::stream::{Request, full_sync, receive_into};
use engine::command::args::Args;
use engine::command::key_arguments::keys_of;
use engine::command::table::table;
use parking_lot::Mutex;
use persistence::aof::units::{Item, Kind, Role, UnitReader};
use std::io::{self, BufRead, ErrorKind};

struct Replica {
    link: Client,
    /// Asks for the end of the stream, which is the mark.
    observer: Client,
    mark: u64,
    reader: UnitReader,
    spans: Vec<engine::resp::request::Span>,
    /// The bytes that are not parsed yet, and their offset in the stream.
    input: Vec<u8>,
    offset: u64,
}

/// None if a primary refuses. All are asked at once, as each may wait some seconds for further replicas.
pub(super) fn open_all(source: &Side) -> Result<Option<Vec<Box<dyn Listener>>>> {
    let mut threads = Vec::new();
    for node in source.nodes() {
        let (link, observer) = (source.open(node)?, source.open(node)?);
        threads.push(std::thread::spawn(move || open(link, observer)));
    }
    Ok(threads
        .into_iter()
        .map(|thread| thread.join().ok()?.ok())
        .collect())
}

pub(super) fn end_of_stream(observer: &mut Client) -> Result<u64, String> {
    let offset = observer
        .info("replication", "master_repl_offset")?
        .and_then(|text| text.parse().ok());
    offset.ok_or_else(|| "INFO has no master_repl_offset".to_owned())
}

fn open(mut link: Client, mut observer: Client) -> Result<Box<dyn Listener>, String> {
    let mark = end_of_stream(&mut observer)?;
    // Redis before 7.0 refuses this, and sends its keys.
    link.ask(&["REPLCONF", "rdb-filter-only", ""])?;
    let (_, offset) = full_sync(&mut link, Request::SnapshotAndStream)?;
    receive_into(&mut link, &mut io::sink(), &mut |_, _| ())?;
    link.set_timeout(BEAT).map_err(lost)?;
    Ok(Box::new(Replica {
        link,
        observer,
        mark,
        reader: UnitReader::default(),
        spans: Vec::new(),
        input: Vec::new(),
        offset,
    }))
}

impl Listener for Replica {
    fn set_mark(&mut self) -> Result<(), String> {
        self.mark = end_of_stream(&mut self.observer)?;
        self.acknowledge()
    }

    fn listen(&mut self, changes: &Mutex<Changes>) -> Result<bool, String> {
        match unless_silent(self.link.stream().fill_buf())? {
            // The stream begins only after an acknowledgement that arrives once the source has ended its snapshot.
            None => self.acknowledge()?,
            Some([]) => return Err(lost(ErrorKind::UnexpectedEof.into())),
            Some(bytes) => {
                let count = bytes.len();
                self.input.extend_from_slice(bytes);
                self.link.stream().consume(count);
                self.parse(&mut changes.lock())?;
            }
        }
        Ok(self.offset >= self.mark)
    }
}

impl Replica {
    /// Keeps the link alive. WAIT must not count the tool as a copy, so it confirms nothing.
    fn acknowledge(&mut self) -> Result<(), String> {
        self.link.send(&["REPLCONF", "ACK", "0"])
    }

    fn parse(&mut self, changes: &mut Changes) -> Result<(), String> {
        let mut at = 0;
        while let Some(Item { kind, len }) = self
            .reader
            .read(&self.input[at..], &mut self.spans)
            .map_err(|damage| damage.to_string())?
        {
            if let Kind::Command(Role::Alone(db) | Role::Queued(db)) = kind {
                note(
                    db.0,
                    &Args::new(&self.input[at..at + len], &self.spans),
                    changes,
                );
            }
            at += len;
        }
        self.input.drain(..at);
        self.offset += at as u64;
        Ok(())
    }
}

fn note(db: u32, args: &Args<'_>, changes: &mut Changes) {
    let name = String::from_utf8_lossy(args.at(0)).to_lowercase();
    // Redis before 5.0 sends scripts instead of their writes.
    changes.needs_pass |= changes_any_key(&name) || name.starts_with("eval");
    let db = if name == "move" || name == "copy" {
        ANY_DB
    } else {
        db
    };
    match keys_of(args) {
        Ok(keys) => keys
            .iter()
            .for_each(|(at, _)| changes.add(db, args.at(*at))),
        Err(_)
            if table()
                .find_command(args)
                .is_some_and(|id| table().row(id).keys.is_empty()) => {}
        // Any word of an unknown command may be a key.
        Err(_) => args
            .iter()
            .skip(1)
            .for_each(|word| changes.add(ANY_DB, word)),
    }
}
