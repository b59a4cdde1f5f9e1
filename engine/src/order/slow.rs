//! Times of commands that ran on shards, for the slow log of the core that owns the client.
//!
//! A command that runs at once is timed by its caller. For commands that run on other shards, the duration comes with
//! the answer. The duration of a command with several parts is the sum of its parts, plus the time its own core spends
//! between them. Work after the reply (the applies of a command with several hops) does not count, nor does waiting.
//!
//! The words of a command are copied only if it was notable ([`crate::shard::meter::Meter::is_logged`]).

use super::block::{Block, Client, OpKind};
use super::core::Core;
use super::transaction::Transaction;
use crate::command::args::{Args, OwnedArgs};
use crate::command::table::CommandId;

/// Measurements of a command.
#[derive(Clone, Copy, Debug)]
pub struct Measured {
    /// Duration, in the meter's unit.
    pub took: u64,
    /// Time of its end, on the meter's clock.
    pub ended: u64,
    /// Bytes of its reply.
    pub replied: usize,
}

/// A command that was slow, or had a large reply.
#[derive(Debug)]
pub struct Slow {
    /// The client.
    pub client: Client,
    /// The command.
    pub command: CommandId,
    /// Its duration and size.
    pub measured: Measured,
    /// Its words, cut to `slowlog-entry-max-string-len`. Slow commands often have large words.
    pub args: OwnedArgs,
    /// Index and number of missing bytes of each word that was cut.
    pub cut: Vec<(usize, usize)>,
}

/// Time in which shards have run commands of one client.
#[derive(Clone, Copy, Debug)]
pub struct ClientTime {
    /// The connection's number on this core.
    pub connection: u64,
    /// Duration, in the meter's unit.
    pub took: u64,
}

impl Core {
    /// Takes a time that the caller has yet to add to its client.
    #[inline]
    pub fn next_client_time(&mut self) -> Option<ClientTime> {
        self.client_times.pop()
    }

    /// True if a shard has reported a time that is not yet added to its client.
    #[inline]
    pub fn has_client_times(&self) -> bool {
        !self.client_times.is_empty()
    }

    /// Adds to the time of a client, if the meter asks for that.
    #[inline(always)]
    pub(super) fn charge(&mut self, client: Client, took: impl FnOnce() -> u64) {
        if self.shard_ref().meter.times_clients {
            self.add_client_time(client.connection, took());
        }
    }

    #[inline(never)]
    fn add_client_time(&mut self, connection: u64, took: u64) {
        match self.client_times.last_mut() {
            Some(last) if last.connection == connection => last.took = last.took.wrapping_add(took),
            _ => self.client_times.push(ClientTime { connection, took }),
        }
    }

    /// Returns the slow commands since the last call, in the order of their replies.
    pub fn take_slow(&mut self) -> Vec<Slow> {
        std::mem::take(&mut self.slow)
    }

    /// True if a command was slow since the last [`Core::take_slow`].
    #[inline]
    pub fn has_slow(&self) -> bool {
        !self.slow.is_empty()
    }

    /// Adds a command to the time of its client, and records it if a log or a profile needs it.
    #[inline]
    pub(super) fn note_time(
        &mut self,
        client: Client,
        command: CommandId,
        measured: Measured,
        args: &Args<'_>,
    ) {
        self.charge(client, || measured.took);
        self.report_if_needed(client, command, measured, args);
    }

    #[inline]
    fn report_if_needed(
        &mut self,
        client: Client,
        command: CommandId,
        measured: Measured,
        args: &Args<'_>,
    ) {
        if self
            .shard_ref()
            .meter
            .is_reported(measured.took, measured.replied)
        {
            self.report(client, command, measured, args);
        }
    }

    #[cold]
    fn report(&mut self, client: Client, command: CommandId, measured: Measured, args: &Args<'_>) {
        let Measured { took, replied, .. } = measured;
        self.profile.record(command, args, took, replied);
        if self.shard_ref().meter.is_logged(took, replied) {
            let most = self.shard_ref().limits.slow_word_bytes;
            let beyond = |word: &[u8]| word.len().saturating_sub(most);
            let cut = args.iter().map(beyond).enumerate();
            let cut = cut.filter(|(_, beyond)| *beyond > 0).collect();
            let words = args.iter();
            let args = words.map(|word| &word[..word.len().min(most)]);
            let args = args.collect();
            self.slow.push(Slow {
                client,
                command,
                measured,
                args,
                cut,
            });
        }
    }

    /// Records a script that the caller has run under locks from `began` on, on the meter's clock.
    pub fn note_script(
        &mut self,
        client: Client,
        command: CommandId,
        began: u64,
        replied: usize,
        args: &Args<'_>,
    ) {
        let took = self.shard().meter.record_since(command, began);
        let ended = self.shard_ref().meter.ended();
        self.note_time(
            client,
            command,
            Measured {
                took,
                ended,
                replied,
            },
            args,
        );
    }

    /// Records an answered operation of `block` that is a whole command of `client`.
    #[inline(always)]
    pub(super) fn note_op(&mut self, client: Client, block: &Block, index: usize) {
        let op = &block.ops[index];
        let done = block.done(index);
        let (took, ended, replied) = (done.took, block.ended, block.reply_len(done.answer));
        self.charge(client, || took);
        if self.shard_ref().meter.is_reported(took, replied)
            && let OpKind::Run(command) | OpKind::Script(command) = op.kind
        {
            self.report(
                client,
                command,
                Measured {
                    took,
                    ended,
                    replied,
                },
                &block.args(op),
            );
        }
    }

    /// Records the commands of a transaction. Blocked commands are skipped here, as their words may have changed.
    pub(super) fn note_units(&mut self, transaction: &Transaction) {
        // The commands of a script that may be undone count only for the script, or they could appear twice.
        if !transaction.clean || transaction.waiter.is_some() || transaction.is_undoable {
            return;
        }
        // Units on several shards may end in any order, but the client sees them one after the other.
        let mut ended = 0;
        for unit in &transaction.units {
            ended = unit.ended.max(ended);
            if let Some(command) = unit.command {
                let replied = match unit.reply.len() {
                    // The parts are not joined yet.
                    0 => unit.parts.iter().map(Vec::len).sum(),
                    joined => joined,
                };
                // The time of a script includes that of its commands.
                if !transaction.caller.is_script() {
                    self.charge(transaction.client, || unit.took);
                }
                self.report_if_needed(
                    transaction.client,
                    command,
                    Measured {
                        took: unit.took,
                        ended,
                        replied,
                    },
                    &unit.args.as_args(),
                );
            }
        }
    }
}
