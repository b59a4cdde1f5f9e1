//! Recorded commands that travel to their shards unparsed, many in one operation.
//!
//! A replication stream or an AOF has one reader, which limits the rate of all shards together. For
//! most commands it therefore only appends their bytes to the block of their shard:
//!
//! ```text
//!   word of the operation   header │ *3 SET a 1 │ header │ *2 INCR b │ ..
//!   header                  command (16 bits), slot (16), submissions since the first (32)
//! ```
//!
//! The shard unpacks them into ordinary operations, which keep their positions in the order. It
//! answers with the number of those that have succeeded at once. Each of the others gets an answer
//! of its own, whose place in the pipeline is the index of its command.

use super::block::{Answer, Block, Client, OpKind, ReplyTo};
use super::core::{Core, Request, Submitted};
use super::lookahead::Lookahead;
use super::participant::{OpContext, Participant};
use super::plan::only_key;
use crate::command::args::{Args, Span};
use crate::command::spec::Run;
use crate::command::table::{CommandId, table};
use crate::key::slot::Slot;
use crate::resp::elements::{integer, is_error};
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::resp::request::{Parsed, RequestLimits, RequestParser};

/// Place in the pipeline of an answer that counts several commands.
pub const PACKED: u32 = u32::MAX;

/// Bytes from which a command travels alone. Copying it costs more than parsing it.
const LONG: usize = 1 << 10;

/// Number of recorded commands that have ended with the `reply` at `place`.
pub fn commands_answered(place: u32, reply: &[u8]) -> u64 {
    match place {
        PACKED => integer(reply).unwrap_or_default() as u64,
        _ => 1,
    }
}

/// A short command with one key.
#[derive(Clone, Copy, Debug)]
pub struct Packable {
    command: CommandId,
    slot: Slot,
}

impl Packable {
    /// None if a command of `len` bytes can't be packed.
    #[inline(always)]
    pub fn of(command: CommandId, args: &Args<'_>, len: usize) -> Option<Packable> {
        let row = table().row(command);
        if len >= LONG || !matches!(row.run, Run::OneShard(_)) || row.relation().is_some() {
            return None;
        }
        Some(Packable {
            command,
            slot: Slot::of(only_key(row, args)?),
        })
    }

    /// The command.
    pub fn command(self) -> CommandId {
        self.command
    }

    #[inline]
    pub(super) fn header(self, submission: u32) -> [u8; 8] {
        (self.command.index() as u64
            | (self.slot.index() as u64) << 16
            | u64::from(submission) << 32)
            .to_le_bytes()
    }

    fn of_header(header: [u8; 8]) -> (Packable, u32) {
        let bits = u64::from_le_bytes(header);
        let slot = Slot::new((bits >> 16) as u16).expect("a header has a slot");
        (
            Packable {
                command: CommandId::from_index(bits as u16),
                slot,
            },
            (bits >> 32) as u32,
        )
    }

    fn client(self, connection: u64) -> Client {
        Client {
            connection,
            place: self.command.index() as u32,
        }
    }
}

impl Core {
    /// Sends a recorded command to its shard. `encoded` is its request. See [`commands_answered`] for the answers.
    #[inline(always)]
    pub fn submit_packed(&mut self, request: Request, packable: Packable, encoded: &[u8]) {
        if !self.participant.links.is_empty() {
            return self.submit_unpacked(request, packable, encoded);
        }
        let client = Client {
            place: PACKED,
            ..request.client
        };
        self.requests.begin();
        let block = &mut self.requests[self.placement.of_slot(packable.slot)];
        block.push_packed(
            request.db,
            request.caller,
            ReplyTo::Client(client),
            packable,
            encoded,
        );
    }

    /// A command that may serve a blocked client on two shards needs locks.
    #[cold]
    fn submit_unpacked(&mut self, request: Request, packable: Packable, encoded: &[u8]) {
        let (client, mut spans) = (packable.client(request.client.connection), Vec::new());
        let request = Request {
            client,
            must_travel: true,
            ..request
        };
        let submitted = self.submit(
            request,
            packable.command,
            &parse(encoded, &mut spans).0,
            &mut Vec::new(),
        );
        debug_assert_eq!(submitted, Submitted::Pending);
    }
}

/// Memory for unpacking, which is kept from one operation to the next.
#[derive(Default)]
pub(super) struct Unpacking {
    block: Block,
    spans: Vec<Span>,
    lookahead: Option<Box<Lookahead>>,
}

impl Participant {
    /// Runs the commands of the operation `index`.
    pub(super) fn run_packed(&mut self, block: &mut Block, index: usize, turn: OpContext) {
        let mut unpacking = self.unpacking.take().unwrap_or_default();
        let Unpacking {
            block: commands,
            spans,
            lookahead,
        } = &mut *unpacking;
        unpack(block, index, spans, commands);
        std::mem::swap(lookahead, &mut self.lookahead);
        self.run(turn.from, self.message_position(), commands, turn.now);
        std::mem::swap(lookahead, &mut self.lookahead);
        let mut succeeded = 0;
        for at in 0..commands.ops.len() {
            let done = commands.done(at);
            if is_error(commands.reply(at))
                || self
                    .shard
                    .meter
                    .is_reported(done.took, commands.reply_len(done.answer))
            {
                self.late.extend(
                    commands
                        .split_answered(at, 1)
                        .map(|answer| (turn.from, answer)),
                );
            } else if done.answer != Answer::Deferred {
                succeeded += 1;
            }
        }
        commands.clear();
        self.unpacking = Some(unpacking);
        let start = block.replies.len();
        ReplyWriter::new(&mut block.replies, Protocol::Resp2).integer(succeeded);
        block.set_answer(index, start);
    }
}

fn unpack(block: &Block, index: usize, spans: &mut Vec<Span>, commands: &mut Block) {
    let op = &block.ops[index];
    let ReplyTo::Client(Client { connection, .. }) = op.reply_to else {
        unreachable!("packed commands have a client");
    };
    let mut rest = block.args(op).at(0);
    while let Some((header, encoded)) = rest.split_first_chunk() {
        let (packable, submission) = Packable::of_header(*header);
        let (args, len) = parse(encoded, spans);
        commands.submission = submission;
        commands.push_args(
            OpKind::Run(packable.command),
            op.db,
            op.caller,
            ReplyTo::Client(packable.client(connection)),
            &args,
        );
        commands.set_slot(Some(packable.slot));
        rest = &encoded[len..];
    }
}

/// The words and the length of the first request in `encoded`.
#[inline]
fn parse<'a>(encoded: &'a [u8], spans: &'a mut Vec<Span>) -> (Args<'a>, usize) {
    match RequestParser::default().parse(encoded, &RequestLimits::default(), spans) {
        Ok(Parsed::Complete { consumed }) => (Args::new(encoded, spans), consumed),
        _ => unreachable!("the reader has parsed these bytes"),
    }
}
