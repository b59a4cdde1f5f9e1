//! Finds the commands that a killed server has left in its journal, and that its AOF lacks.
//!
//! The lanes' entries between the checkpoint and the horizon are merged again, which gives the very bytes that the writer thread
//! was about to append. The file may have some of them already. If it continues in another way, another program has changed it
//! since, and the journal is not applied.
//!
//! Invariant: no complete command or transaction is ever removed from the file.

use std::collections::HashMap;
use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::path::PathBuf;

use engine::effect::stream::LogStream;
use engine::order::{LogPosition, ShardId, Stamp};

use super::comparison::{Comparison, compare};
use super::format::{
    Checkpoint, ENTRY, GAP_WITHOUT_TIME, Layout, MAGIC, RECORD_HEAD, SEGMENT, decode_entry,
    record_crc, segment_id, words,
};
use crate::aof::folder::Folder;
use crate::aof::manifest::Manifest;
use crate::aof::repair::Repair;
use crate::disk::Disk;
use crate::log::{Keeper, Shipment, encode_select};

/// Reason why a journal is not applied.
#[derive(Debug)]
pub enum JournalFault {
    /// A file can't be read or written.
    Disk(io::Error),
    /// A later release has written the journal.
    UnknownFormat,
    /// The journal is incomplete, as after a power cut, or in a copy of a running server's folder.
    Damaged,
    /// The listed files are not those that the journal continues. They may lack these commands.
    OtherFiles(Vec<u8>),
}

impl From<io::Error> for JournalFault {
    fn from(error: io::Error) -> Self {
        JournalFault::Disk(error)
    }
}

impl fmt::Display for JournalFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JournalFault::Disk(error) => error.fmt(f),
            JournalFault::UnknownFormat => f.write_str("its format is that of a later release"),
            JournalFault::Damaged => f.write_str(
                "it is incomplete, as after a power cut or in a copy of a running server's folder",
            ),
            JournalFault::OtherFiles(commands) => write!(
                f,
                "the append-only file was changed or cut since, and may lack its {} bytes of commands",
                commands.len()
            ),
        }
    }
}

/// The repair that appends the journal's writes which the listed files lack. None if they lack
/// nothing, or if there is no journal. Changes no file.
///
/// # Errors
/// The journal can't be applied.
pub fn needed_repair(
    disk: &dyn Disk,
    folder: &Folder,
    manifest: &Manifest,
) -> Result<Option<Repair>, JournalFault> {
    match Contents::read(disk, folder)? {
        Some(contents) => contents.repair(folder, manifest),
        None => Ok(None),
    }
}

/// A journal, of which only the needed segments are read. All of it could exceed the memory of a small container.
struct Contents<'a> {
    disk: &'a dyn Disk,
    path: PathBuf,
    /// None if the counts do not fit the size of the file.
    layout: Option<Layout>,
    /// The bytes before the first segment.
    head: Vec<u8>,
}

/// The part of an increment that follows the checkpoint.
struct Tail {
    path: PathBuf,
    start: u64,
    size: u64,
}

impl<'a> Contents<'a> {
    fn read(disk: &'a dyn Disk, folder: &Folder) -> io::Result<Option<Self>> {
        let (path, mut head) = (folder.journal_path(), Vec::new());
        let mut file = match disk.open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        file.by_ref()
            .take(Layout::FIXED as u64)
            .read_to_end(&mut head)?;
        let size = disk.size(&path)?;
        let layout = words(&head, Layout::COUNTS).and_then(Layout::from_words);
        let layout = layout.filter(|layout| layout.size() as u64 == size);
        let rest = layout.map_or(0, |layout| layout.segment(0) - Layout::FIXED);
        file.take(rest as u64).read_to_end(&mut head)?;
        Ok(Some(Contents {
            disk,
            path,
            layout,
            head,
        }))
    }

    fn word(&self, at: usize) -> u64 {
        words(&self.head, at).map_or(0, |[word]| word)
    }

    /// Returns None if the journal was never in use.
    fn header(&self) -> Result<Option<(Layout, Checkpoint)>, JournalFault> {
        match self.word(Layout::MAGIC) {
            0 => return Ok(None),
            MAGIC => {}
            other if other << 8 == MAGIC << 8 => return Err(JournalFault::UnknownFormat),
            _ => return Err(JournalFault::Damaged),
        }
        let checkpoint = match self.word(Layout::SELECTOR) {
            0 => return Ok(None),
            slot @ 1..=2 => words(&self.head, Layout::checkpoint(slot)),
            _ => None,
        };
        let header = self.layout.zip(checkpoint.and_then(Checkpoint::from_words));
        header.map(Some).ok_or(JournalFault::Damaged)
    }

    /// Returns None if the listed files lack nothing.
    fn repair(&self, folder: &Folder, manifest: &Manifest) -> Result<Option<Repair>, JournalFault> {
        let Some((layout, checkpoint)) = self.header()? else {
            return Ok(None);
        };
        let log = self.merge(layout, &checkpoint)?;
        if log.is_empty() {
            return Ok(None);
        }
        let tails = tails(self.disk, folder, manifest, &checkpoint)?;
        let Some((last, earlier)) = tails.split_last() else {
            let mut commands = Vec::new();
            encode_select(checkpoint.selected.unwrap_or_default(), &mut commands);
            commands.extend(log);
            return Err(JournalFault::OtherFiles(commands));
        };
        let mut tail: Box<dyn Read> = Box::new(io::empty());
        for part in &tails {
            tail = Box::new(tail.chain(self.disk.open_at(&part.path, part.start)?));
        }
        let mut gaps = (0..layout.lanes).map(|lane| self.word(Layout::gap(lane)));
        let is_open = |time| time == GAP_WITHOUT_TIME || time >= checkpoint.below.stamp().0.max(1);
        let before_last: u64 = earlier.iter().map(|it| it.size - it.start).sum();
        match compare(&log, tail, checkpoint.selected, gaps.any(is_open))? {
            Comparison::Complete => Ok(None),
            Comparison::Lacks { whole, missing } if whole >= before_last => {
                let kept = last.start + whole - before_last;
                Ok(Some(last.completion(self.disk, kept, missing)?))
            }
            Comparison::Lacks { missing, .. } | Comparison::Foreign(missing) => {
                Err(JournalFault::OtherFiles(missing))
            }
        }
    }

    /// The merged log from the checkpoint to the horizon.
    fn merge(&self, layout: Layout, checkpoint: &Checkpoint) -> Result<Vec<u8>, JournalFault> {
        let horizons = (0..layout.lanes).map(|lane| self.word(Layout::horizon(lane)));
        let below =
            LogPosition::after_all_local(Stamp(horizons.max().ok_or(JournalFault::Damaged)?));
        let labels = (0..layout.segments).map(|index| (self.word(layout.label(index)), index));
        let segments: HashMap<u64, u32> = labels.collect();
        let mut keeper = Keeper::continuing(layout.lanes, checkpoint.selected);
        for lane in 0..layout.lanes {
            let (offset, records) = self.records(layout, &segments, lane, checkpoint)?;
            keeper.put(Shipment {
                from: ShardId(lane),
                below,
                stream: decode(lane, offset, &records, checkpoint.below)
                    .ok_or(JournalFault::Damaged)?,
            });
        }
        Ok(keeper.take().for_files().bytes.to_vec())
    }

    /// The last records of a lane, which include all its entries from the checkpoint on, and the offset of the first one.
    fn records(
        &self,
        layout: Layout,
        segments: &HashMap<u64, u32>,
        lane: u16,
        checkpoint: &Checkpoint,
    ) -> Result<(u64, Vec<u8>), JournalFault> {
        let end = self.word(Layout::end(lane));
        let mut needed = Vec::new();
        let mut first = end;
        // A lane whose last segment is full may have none left.
        let is_aligned = end.is_multiple_of(SEGMENT as u64);
        for number in (0..end.div_ceil(SEGMENT as u64)).rev() {
            let segment = match segments.get(&segment_id(lane, number)) {
                None if is_aligned && needed.is_empty() => return Ok((end, Vec::new())),
                found => *found.ok_or(JournalFault::Damaged)?,
            };
            let [_, before, first_here] =
                words(&self.head, layout.label(segment)).ok_or(JournalFault::Damaged)?;
            needed.push((number, segment));
            first = first_here;
            if Stamp(before) < checkpoint.below.stamp() {
                break;
            }
        }
        let mut bytes = vec![0; needed.len() * SEGMENT];
        for ((_, segment), into) in needed.iter().rev().zip(bytes.chunks_mut(SEGMENT)) {
            self.disk
                .open_at(&self.path, layout.segment(*segment) as u64)?
                .read_exact(into)?;
        }
        let start = needed
            .last()
            .map_or(0, |(number, _)| number * SEGMENT as u64);
        let records = first
            .checked_sub(start)
            .and_then(|skipped| bytes.get(skipped as usize..(end - start) as usize));
        Ok((first, records.ok_or(JournalFault::Damaged)?.to_vec()))
    }
}

/// The entries at or above `from` in the records of a lane, which begin at `offset`. None if a record is damaged.
fn decode(lane: u16, mut offset: u64, mut records: &[u8], from: LogPosition) -> Option<LogStream> {
    let mut stream = LogStream::default();
    while !records.is_empty() {
        let [crc, entries, bytes] = words(records, 0)?;
        let head = (entries as usize).checked_mul(ENTRY)?;
        let (head, rest) = records.split_at_checked(head.checked_add(RECORD_HEAD)?)?;
        let (mut commands, rest) = rest.split_at_checked(bytes as usize)?;
        if crc != record_crc(lane, offset, [&head[8..], commands]) {
            return None;
        }
        for at in (RECORD_HEAD..head.len()).step_by(ENTRY) {
            let entry = decode_entry(words(head, at)?)?;
            let command = commands.split_off(..entry.len as usize)?;
            if entry.place >= from {
                stream.push_encoded(entry, command);
            }
        }
        offset += (records.len() - rest.len()) as u64;
        records = rest;
    }
    Some(stream)
}

/// The parts of the listed increments that follow the checkpoint. Empty if the checkpoint is not in any of them.
fn tails(
    disk: &dyn Disk,
    folder: &Folder,
    manifest: &Manifest,
    checkpoint: &Checkpoint,
) -> io::Result<Vec<Tail>> {
    let (mut tails, mut start) = (Vec::new(), checkpoint.size);
    let increments = manifest.increments.iter();
    for increment in increments.skip_while(|file| !checkpoint.is_in(&file.name)) {
        let path = folder.file(&increment.name);
        let size = disk.size(&path)?;
        if size < start {
            return Ok(Vec::new());
        }
        tails.push(Tail { path, start, size });
        start = 0;
    }
    Ok(tails)
}

impl Tail {
    /// The repair that puts `missing` after the first `whole` bytes of the file. A torn end stays if
    /// it is the beginning of `missing`.
    fn completion(&self, disk: &dyn Disk, whole: u64, mut missing: Vec<u8>) -> io::Result<Repair> {
        let (file, mut end) = (disk.open_at(&self.path, whole)?, Vec::new());
        file.take(missing.len() as u64 + 1).read_to_end(&mut end)?;
        let is_torn = !missing.starts_with(&end);
        let continued = if is_torn { 0 } else { end.len() };
        missing.drain(..continued);
        Ok(Repair {
            path: self.path.clone(),
            kept: whole + continued as u64,
            is_torn,
            is_continued: continued > 0,
            missing,
        })
    }
}
