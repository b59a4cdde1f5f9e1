//! The tail of a move: the writes to its slots after the snapshot's cut, taken from the merged log.
//!
//! With `cluster-cross-slot`, a command may need a key that the target lacks. The moving keys that it changes are then stale there.
//! They count as keys that stay, and are copied again at the end.

use cluster::slots::{Slot, SlotSet};
use engine::command::args::Args;
use engine::command::flags::{Acl, Flags};
use engine::command::key_arguments::found_at_all;
use engine::command::keys::KeyFlags;
use engine::command::spec::{Command, Reach, Run};
use engine::command::table::table;
use engine::command::traits::Traits;
use engine::resp::command::write_words;
use engine::resp::elements::{bulk, integer};
use persistence::aof::commands::{CommandReader, Next};
use std::collections::HashSet;

/// Approximate memory for a stale key besides its name, in bytes.
const STALE_KEY: usize = 48;

/// The writes to the moving slots that the target still lacks.
#[derive(Default)]
pub struct Tail {
    slots: SlotSet,
    /// Commands that are not sent yet.
    pub commands: Vec<u8>,
    stale: HashSet<Box<[u8]>>,
    stale_bytes: usize,
    /// True once only expiry and eviction can change the slots.
    is_closed: bool,
}

impl Tail {
    /// Creates an empty tail.
    pub fn new(slots: SlotSet) -> Self {
        Tail {
            slots,
            ..Tail::default()
        }
    }

    /// Memory in bytes.
    pub fn size(&self) -> usize {
        self.commands.len() + self.stale_bytes
    }

    /// Ends the tail. Returns the stale keys.
    pub fn close(&mut self) -> Vec<Box<[u8]>> {
        self.is_closed = true;
        self.stale.drain().collect()
    }

    /// Adds a new copy of a stale key, from the replies of DUMP and PEXPIRETIME.
    ///
    /// # Errors
    /// The replies are errors.
    pub fn add_copy(&mut self, key: &[u8], dump: &[u8], expiry: &[u8]) -> Result<(), String> {
        match (bulk(dump), integer(expiry)) {
            (_, Some(-2)) => write_words(&mut self.commands, &[b"UNLINK", key]),
            (Some(payload), Some(at)) => {
                let at = at.max(0).to_string();
                let words = [
                    b"RESTORE",
                    key,
                    at.as_bytes(),
                    payload,
                    b"ABSTTL",
                    b"REPLACE",
                ];
                write_words(&mut self.commands, &words);
            }
            _ => return Err(format!("The key {} can't be read", key.escape_ascii())),
        }
        Ok(())
    }

    /// Adds whole commands of the log.
    ///
    /// # Errors
    /// The reason why the copy can't follow.
    #[inline]
    pub fn add(&mut self, mut log: &[u8]) -> Result<(), String> {
        let (mut reader, mut spans) = (CommandReader::default(), Vec::new());
        while !log.is_empty() {
            let Ok(Next::Command { consumed }) = reader.next(log, &mut spans) else {
                return Err("The log is malformed".to_owned());
            };
            self.add_command(&Args::new(log, &spans), &log[..consumed])?;
            log = &log[consumed..];
        }
        Ok(())
    }

    /// Keeps a time series with rules from becoming stale. The target would skip its writes, which
    /// also change keys that they don't name.
    fn keep_rules_whole(&mut self, row: &Command, args: &Args<'_>) -> Result<(), String> {
        if self.stale.is_empty() || row.relation().is_none() || row.keys.len() != 2 {
            return Ok(());
        }
        let [from, to] = [args.at(1), args.at(2)];
        if self.stale.contains(from) == self.stale.contains(to) || Slot::of(from) != Slot::of(to) {
            return Ok(());
        }
        if row.flags.contains(Flags::RELATES_KEYS) && row.acl.contains(Acl::TIMESERIES) {
            return Err(
                "A series that a command across slots has changed has got a rule. Try again"
                    .to_owned(),
            );
        }
        // RENAME replaces the whole value, so the target can follow.
        if row.acl.contains(Acl::KEYSPACE) && self.stale.remove(to) {
            self.stale_bytes -= to.len() + STALE_KEY;
            write_words(&mut self.commands, &[b"UNLINK", to]);
        }
        Ok(())
    }

    #[inline]
    fn add_command(&mut self, args: &Args<'_>, encoded: &[u8]) -> Result<(), String> {
        let id = table()
            .resolve(args)
            .ok()
            .or_else(|| table().find_original(args));
        let row = table().row(id.ok_or("The log has an unknown command")?);
        let mut keys = match row.run {
            Run::Session(_) | Run::Publish(_) => return Ok(()),
            // All primaries get such a change anyway.
            _ if row.flags.contains(Flags::DEFINES_INDEX) => {
                return Ok(());
            }
            Run::EveryShard { .. } => {
                return Err(format!(
                    "{} has run on the source",
                    row.name().to_string().to_uppercase()
                ));
            }
            _ => found_at_all(row, args),
        };
        self.keep_rules_whole(row, args)?;
        let named = keys.len();
        keys.retain(|(at, _)| {
            self.slots.contains(Slot::of(args.at(*at))) && !self.stale.contains(args.at(*at))
        });
        // The patterns of SORT may name any key of the slot.
        let may_read_stale = !self.stale.is_empty() && row.run.reach(args) != Reach::Nowhere;
        match row.run {
            _ if keys.is_empty() => {}
            _ if self.is_closed && row.has(Traits::LOGS_EXPIRY) => {}
            _ if self.is_closed => {
                return Err(format!(
                    "{} has changed a paused slot",
                    row.name().to_string().to_uppercase()
                ));
            }
            _ if keys.len() == named && !may_read_stale => self.commands.extend_from_slice(encoded),
            Run::PerKey { width, .. } if args.len() == 1 + named * width => {
                let places =
                    std::iter::once(0).chain(keys.iter().flat_map(|(at, _)| *at..at + width));
                write_words(
                    &mut self.commands,
                    &places.map(|at| args.at(at)).collect::<Vec<_>>(),
                );
            }
            _ => {
                for (at, _) in keys
                    .into_iter()
                    .filter(|(_, flags)| !flags.contains(KeyFlags::RO))
                {
                    self.stale_bytes += args.at(at).len() + STALE_KEY;
                    self.stale.insert(args.at(at).into());
                }
            }
        }
        Ok(())
    }
}
