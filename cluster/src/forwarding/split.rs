//! `plain-split`: a command or a transaction runs in one part for each slot, so that no move can
//! divide a part.

use engine::command::args::{Args, OwnedArgs};
use engine::command::route::Merge;
use engine::command::spec::{Join, Run};
use engine::command::table::{CommandId, table};
use engine::ordered::OrderedMap;
use engine::resp::command::write_words;
use engine::resp::elements::{array_elements, bulk, element_len, elements};

use super::jobs::Job;
use super::parts::{Scope, array_of, failure_of, merged};
use super::wire::write_control;
use super::{Command, Facts, Forwarder, Goal, JobKind, Sender};
use crate::routing::Spread;
use crate::slots::Slot;

/// A command or a transaction whose keys have several owners.
#[derive(Clone, Copy)]
pub struct Split<'a> {
    /// Place of its reply in the client's pipeline.
    pub place: u32,
    /// The commands; exactly one outside of a transaction.
    pub commands: &'a [(Args<'a>, Division)],
    /// True if each part is a transaction.
    pub is_transaction: bool,
    /// True if it must not run twice.
    pub writes: bool,
    /// Requests without a reply that precede each part.
    pub preface: &'a [u8],
}

/// The way to divide a command.
#[derive(Clone, Copy, Debug)]
pub enum Division {
    /// It runs in the part of this slot.
    Whole(Slot),
    /// It treats each key alone, and has this number of arguments for each, with the key.
    ByKey(usize, Merge),
}

impl Division {
    /// The way to run a command in parts, if there is one. One without keys runs on any node.
    pub fn of(command: CommandId, args: &Args<'_>) -> Option<Division> {
        if let Run::PerKey {
            validate,
            width,
            join,
            ..
        } = table().row(command).run
        {
            match join {
                // The owner of all its keys reports the error.
                _ if validate(args).is_err() => {}
                Join::Sum => return Some(Division::ByKey(width, Merge::Sum)),
                Join::First => return Some(Division::ByKey(width, Merge::First)),
                Join::ByKey => return Some(Division::ByKey(width, Merge::ByKey)),
                Join::Concat | Join::With(_) => {}
            }
        }
        let spread = Spread::of(command, args);
        (!spread.is_mixed).then_some(Division::Whole(spread.first.unwrap_or(Slot::of(b""))))
    }
}

/// The way to put the replies of the parts together.
#[derive(Debug)]
pub(super) struct Assembly {
    commands: Vec<Divided>,
    is_transaction: bool,
}

/// A command that was divided into pieces.
#[derive(Debug)]
struct Divided {
    merge: Merge,
    /// For each piece, the index of its part.
    parts: Vec<usize>,
    /// For each key, the index of its piece.
    pieces: Vec<usize>,
}

/// Values by slot, numbered in the order of their first use.
#[derive(Default)]
struct BySlot<T> {
    indexes: OrderedMap<Slot, usize>,
    values: Vec<(Slot, T)>,
}

impl<T: Default> BySlot<T> {
    fn entry(&mut self, slot: Slot) -> (usize, &mut T) {
        let index = *self.indexes.entry(slot).or_insert(self.values.len());
        if index == self.values.len() {
            self.values.push((slot, T::default()));
        }
        (index, &mut self.values[index].1)
    }
}

/// The encoded commands of one part, and their number.
type Part = (Vec<u8>, usize);

/// Appends the pieces of a command to their parts.
fn divide(args: &Args<'_>, division: Division, all: &mut BySlot<Part>) -> Divided {
    let (mut words, mut pieces) = (BySlot::<Vec<&[u8]>>::default(), Vec::new());
    let merge = match division {
        Division::Whole(slot) => {
            words.entry(slot).1.extend(args.iter().skip(1));
            Merge::First
        }
        Division::ByKey(width, merge) => {
            for at in (1..args.len()).step_by(width) {
                let (piece, words) = words.entry(Slot::of(args.at(at)));
                words.extend(args.skip(at).iter().take(width));
                pieces.push(piece);
            }
            merge
        }
    };
    let parts = words.values.into_iter().map(|(slot, mut words)| {
        let (part, (requests, count)) = all.entry(slot);
        words.insert(0, args.at(0));
        write_words(requests, &words);
        *count += 1;
        part
    });
    Divided {
        merge,
        parts: parts.collect(),
        pieces,
    }
}

impl Forwarder {
    pub(super) fn split(&mut self, sender: Sender<'_>, split: &Split<'_>) {
        let (parts, assembly) = split.divide();
        self.begin_parts(sender, parts, Scope::Split(assembly));
    }
}

/// The parts of a job whose keys had one owner when it was made, if it may run in parts.
pub(super) fn divide_job(job: &Job, facts: &dyn Facts) -> Option<(Vec<Command>, Assembly)> {
    let mut rest = &job.request[..];
    let requests = Vec::from_iter(std::iter::from_fn(|| rest.split_off(..element_len(rest)?)));
    let (preface, commands) = match job.kind {
        JobKind::Ordinary => requests.split_at(requests.len().checked_sub(1)?),
        JobKind::Exec {
            queued,
            is_watched: false,
        } => {
            let (preface, from_multi) = requests.split_at(requests.len().checked_sub(queued + 2)?);
            (preface, &from_multi[1..=queued])
        }
        _ => return None,
    };
    let words = |request| elements(request).filter_map(bulk).collect();
    let commands: Vec<OwnedArgs> = commands.iter().copied().map(words).collect();
    let commands = commands
        .iter()
        .map(OwnedArgs::as_args)
        .map(|args| Some((args, facts.division(&args)?)));
    let split = Split {
        place: job.place,
        commands: &Option::<Vec<_>>::from_iter(commands)?,
        is_transaction: job.kind != JobKind::Ordinary,
        writes: job.writes,
        preface: &preface.concat(),
    };
    Some(split.divide())
}

impl Split<'_> {
    fn divide(&self) -> (Vec<Command>, Assembly) {
        let Split {
            place,
            is_transaction,
            writes,
            ..
        } = *self;
        let (mut parts, mut head, mut tail) =
            (BySlot::default(), self.preface.to_vec(), Vec::new());
        let commands = self
            .commands
            .iter()
            .map(|(args, how)| divide(args, *how, &mut parts))
            .collect();
        if is_transaction {
            write_control(&mut head, "MULTI");
            write_words(&mut tail, &[b"EXEC"]);
        }
        let parts = parts
            .values
            .into_iter()
            .map(|(slot, (requests, queued))| Command {
                place,
                request: [&head[..], &requests, &tail].concat(),
                goal: Goal::Slot(slot),
                kind: match is_transaction {
                    true => JobKind::Exec {
                        queued,
                        is_watched: false,
                    },
                    false => JobKind::Ordinary,
                },
                writes,
            });
        let assembly = Assembly {
            commands,
            is_transaction,
        };
        (parts.collect(), assembly)
    }
}

impl Assembly {
    /// The client's reply, from those of all parts.
    pub(super) fn reply(&self, replies: &[&[u8]], writes: bool) -> Vec<u8> {
        if !self.is_transaction {
            return self.commands[0].reply(replies, writes);
        }
        failure_of(replies, writes).unwrap_or_else(|| {
            let mut parts: Vec<_> = replies
                .iter()
                .map(|it| array_elements(it).into_iter())
                .collect();
            array_of(self.commands.iter().map(|command| {
                let pieces = command.parts.iter().filter_map(|part| parts[*part].next());
                command.reply(&Vec::from_iter(pieces), writes)
            }))
        })
    }
}

impl Divided {
    fn reply(&self, replies: &[&[u8]], writes: bool) -> Vec<u8> {
        if self.merge != Merge::ByKey {
            return merged(self.merge, replies, writes);
        }
        failure_of(replies, writes).unwrap_or_else(|| {
            let mut pieces: Vec<_> = replies
                .iter()
                .map(|it| array_elements(it).into_iter())
                .collect();
            array_of(
                self.pieces
                    .iter()
                    .filter_map(|piece| pieces.get_mut(*piece)?.next()),
            )
        })
    }
}
