//! Arguments and cursors of CLUSTERSCAN.
//!
//! A cursor is `process-{tag}-position`. It is routed like a key, so its tag leads to the owner of the slot. A position has a meaning
//! only in the process that returned it. Any other begins the slot again.
//!
//! FORWARD SCAN works in the same way. Its cursor is a number: 16 bits of slot, 32 of position, 16 of process. The client of
//! `plain-port` gets only the upper half of that position, so a call ends where the lower half is 0.

use std::sync::LazyLock;

use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::scan_options::{ScanOptions, cursor};
use engine::shard::DbIndex;

use super::read_slot;
use crate::slots::Slot;

/// A position has its slot above this number of bits.
pub const WITHIN_SLOT: u32 = 48;

/// The bits of a numeric cursor that name the process.
const PROCESS_BITS: u64 = 0xffff;

/// FORWARD SCAN ends at multiples of this position.
const NUMERIC_STEP: u64 = 1 << 32;

/// For each slot, a number that belongs to it as a hash tag.
static TAGS: LazyLock<Vec<u32>> = LazyLock::new(|| {
    let (mut tags, mut missing) = (vec![0; Slot::COUNT.into()], Slot::COUNT);
    let mut number = 0_u32;
    while missing > 0 {
        number += 1;
        let tag = &mut tags[Slot::of(number.to_string().as_bytes()).index()];
        if *tag == 0 {
            (*tag, missing) = (number, missing - 1);
        }
    }
    tags
});

/// The constant part of a call.
pub struct Request {
    /// The options of SCAN.
    pub options: OwnedArgs,
    /// The option SLOT.
    pub only: Option<Slot>,
    /// The database.
    pub db: DbIndex,
    /// True for FORWARD SCAN.
    pub is_numeric: bool,
    /// The progress at the start of the call.
    pub start: Progress,
}

/// The progress of a call.
#[derive(Clone, Copy)]
pub struct Progress {
    /// The slot, and the position within it.
    pub position: u64,
    /// Number of keys that it may still visit; 0 if it is over.
    pub left: u64,
}

impl Progress {
    /// The slot of the position; None after the last one.
    #[inline]
    pub fn slot(self) -> Option<Slot> {
        Slot::new((self.position >> WITHIN_SLOT) as u16)
    }
}

/// The first position of a slot.
#[inline]
pub fn start_of(slot: usize) -> u64 {
    (slot as u64) << WITHIN_SLOT
}

fn process_name(run_id: &str) -> &str {
    &run_id[..8]
}

impl Request {
    /// Parses CLUSTERSCAN for the process with `run_id`.
    pub fn parse(args: &Args<'_>, db: DbIndex, run_id: &str) -> Result<Request, CommandError> {
        let (mut options, mut only) = (OwnedArgs::new(), None);
        for at in (2..args.len()).step_by(2) {
            let value = args.get(at + 1).ok_or(CommandError::SYNTAX)?;
            match args.is(at, "slot") {
                true => only = Some(read_slot(value)?),
                false => [args.at(at), value]
                    .into_iter()
                    .for_each(|word| options.push(word)),
            }
        }
        let left = ScanOptions::parse(&options.as_args(), 0, true)?.count;
        let position = match args.at(1) {
            b"0" => start_of(only.map_or(0, Slot::index)),
            cursor => read_cursor(run_id, cursor).ok_or(CommandError::new("ERR Invalid cursor"))?,
        };
        let progress = Progress { position, left };
        if only.is_some() && only != progress.slot() {
            return Err(CommandError::new(
                "ERR Cursor slot mismatch with SLOT argument",
            ));
        }
        Ok(Request {
            options,
            only,
            db,
            is_numeric: false,
            start: progress,
        })
    }

    /// Parses the arguments of SCAN in FORWARD SCAN.
    pub fn parse_numeric(
        args: &Args<'_>,
        db: DbIndex,
        run_id: &str,
    ) -> Result<Request, CommandError> {
        let (number, slot) = (cursor(args.at(1))?, slot_of_cursor(args.at(1))?);
        let position = match number & PROCESS_BITS == process_bits(run_id) {
            true => number & !PROCESS_BITS,
            false => start_of(slot.index()),
        };
        let left = ScanOptions::parse(args, 2, true)?.count;
        Ok(Request {
            options: OwnedArgs::copy(&args.skip(2)),
            only: None,
            db,
            is_numeric: true,
            start: Progress { position, left },
        })
    }

    /// The cursor for the reply to a call that has ended with `progress`.
    pub fn cursor(&self, progress: Progress, run_id: &str) -> String {
        let next = progress
            .slot()
            .filter(|slot| self.only.is_none_or(|only| only == *slot));
        let (process, within) = (process_name(run_id), progress.position % start_of(1));
        next.map_or("0".to_owned(), |slot| match self.is_numeric {
            true => (progress.position & !PROCESS_BITS | process_bits(run_id)).to_string(),
            false => format!("{process}-{{{}}}-{within}", TAGS[slot.index()]),
        })
    }

    /// The first position from `position` on that a cursor can name.
    pub fn round_up(&self, position: u64) -> u64 {
        position.next_multiple_of(if self.is_numeric { NUMERIC_STEP } else { 1 })
    }
}

/// The slot in which FORWARD SCAN continues.
pub fn slot_of_cursor(word: &[u8]) -> Result<Slot, CommandError> {
    Slot::new((cursor(word)? >> WITHIN_SLOT) as u16).ok_or(CommandError::new("ERR invalid cursor"))
}

/// Never 0, as the cursor 0 ends a scan.
fn process_bits(run_id: &str) -> u64 {
    u64::from_str_radix(process_name(run_id), 16).unwrap_or(0) % PROCESS_BITS + 1
}

fn read_cursor(run_id: &str, cursor: &[u8]) -> Option<u64> {
    let (process, rest) = str::from_utf8(cursor).ok()?.split_once("-{")?;
    let within: u64 = rest.split_once("}-")?.1.parse().ok()?;
    let is_own = process == process_name(run_id) && within < start_of(1);
    Some(start_of(Slot::of(cursor).index()) + if is_own { within } else { 0 })
}
