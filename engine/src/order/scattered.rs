//! Commands with independent parts that run on several shards in one hop. The answers are collected, and
//! the last one completes the reply.
//!
//! Most commands on several shards are of this kind (MGET, MSET, DEL of several keys). So they are no transactions:
//! they need no locks, no stages and no second hop, and they reuse the memory of earlier commands.

use std::borrow::Cow;

use super::block::{Block, Client, OpKind, ReplyTo, ScatteredId};
use super::core::{Core, Replies, Request, Submitted};
use super::hops::Parts;
use super::plan::Plan;
use super::slow::Measured;
use super::transaction::{Outcome, join_parts};
use crate::command::args::{Args, OwnedArgs};
use crate::command::table::{CommandId, table};
use crate::ordered::OrderedMap;
use crate::resp::elements::{elements, is_error};
use crate::resp::outgoing::LARGE;
use crate::resp::reply::ReplyWriter;
use crate::resp::spliced::Spliced;
use crate::shard::context::Caller;
use crate::spares::{Reusable, Spares};
use crate::value::string::shared::SharedBytes;

/// Bytes of memory kept for reuse: enough for some hundred clients that use pipelining.
const SPARE: usize = 2 << 20;

/// A command that waits for answers.
struct Scattered {
    client: Client,
    caller: Caller,
    command: CommandId,
    plan: Plan,
    memory: Memory,
    /// The large strings that the answers lack, by their shards and their indices there.
    left_out: OrderedMap<(u32, usize), SharedBytes>,
    /// Number of missing answers.
    missing: usize,
    /// Duration of all parts together, in the meter's unit.
    took: u64,
    /// End of the last part, on the meter's clock.
    ended: u64,
}

impl Scattered {
    /// Joins the answers in the order of the keys, if they lack large strings and none is an error.
    #[inline]
    fn splice(&self) -> Option<Spliced> {
        let (Plan::Split(owners), parts) = (&self.plan, &self.memory.replies) else {
            return None;
        };
        if self.left_out.is_empty() || parts.iter().any(|part| is_error(part)) {
            return None;
        }
        let mut reply = Spliced::default();
        ReplyWriter::new(reply.buffer_mut(), self.caller.protocol).array(owners.iter().len());
        let mut answers = Vec::from_iter(parts.iter().map(|part| elements(part).enumerate()));
        for owner in owners.iter() {
            // An answer is incomplete only for a client that is closed for its output.
            let Some((index, element)) = answers[owner.index()].next() else {
                continue;
            };
            match self.left_out.get(&(owner.0.into(), index)) {
                Some(string) => reply.push_bulk(string.clone()),
                None => reply.extend_from_slice(element),
            }
        }
        Some(reply)
    }
}

/// The allocations of a command.
#[derive(Default)]
struct Memory {
    /// The words of the command, for the slow log.
    args: OwnedArgs,
    /// The answers, indexed by shard.
    replies: Vec<Vec<u8>>,
}

impl Reusable for Memory {
    fn held(&self) -> usize {
        let replies = self.replies.iter().map(Vec::capacity);
        self.args.allocated() + replies.sum::<usize>() + self.replies.held()
    }
}

/// The unfinished commands of one core.
pub(super) struct ScatteredTable {
    places: Vec<Option<Scattered>>,
    free: Vec<ScatteredId>,
    spare: Spares<Memory>,
    /// The reply that is being joined.
    pub(super) reply: Vec<u8>,
}

impl Default for ScatteredTable {
    fn default() -> Self {
        ScatteredTable {
            places: Vec::new(),
            free: Vec::new(),
            spare: Spares::new(SPARE),
            reply: Vec::new(),
        }
    }
}

impl ScatteredTable {
    /// Number of unfinished commands.
    pub(super) fn len(&self) -> usize {
        self.places.len() - self.free.len()
    }

    fn place(&mut self) -> ScatteredId {
        self.free.pop().unwrap_or_else(|| {
            self.places.push(None);
            ScatteredId(self.places.len() as u32 - 1)
        })
    }

    /// Takes memory for `args` and for the answers of `shards` shards.
    fn memory(&mut self, args: &Args<'_>, shards: usize) -> Memory {
        let mut memory = self.spare.take();
        memory.args.assign(args);
        memory.replies.resize_with(shards, Vec::new);
        memory
    }

    /// Passes the joined reply on.
    pub(super) fn pass_reply(&mut self, client: Client, take: &mut dyn FnMut(Replies<'_>)) {
        let reply = match self.reply.capacity() < LARGE {
            true => Cow::Borrowed(&self.reply[..]),
            false => Cow::Owned(std::mem::take(&mut self.reply)),
        };
        take(Replies::One(client, reply));
        self.reply.clear();
    }

    /// Takes the buffer [`ScatteredTable::reply`] back, unless it is large.
    pub(super) fn keep_reply(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() < LARGE {
            buffer.clear();
            self.reply = buffer;
        }
    }

    fn recycle(&mut self, mut memory: Memory) {
        memory.replies.iter_mut().for_each(Vec::clear);
        self.spare.keep(memory);
    }

    pub(super) fn spare_bytes(&self) -> usize {
        self.spare.bytes()
    }

    pub(super) fn release_unused(&mut self) {
        self.spare.release_unused();
        self.reply = Vec::new();
    }
}

impl Core {
    /// The client of this core that waits for a command with one hop.
    pub fn client_of(&self, reply_to: ReplyTo) -> Option<Client> {
        match reply_to {
            ReplyTo::Client(client) => Some(client),
            ReplyTo::Part { of, .. } => {
                Some(self.scattered.places.get(of.index())?.as_ref()?.client)
            }
            _ => None,
        }
    }

    /// Sends each shard its part of a command.
    pub(super) fn scatter(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        plan: Plan,
    ) -> Submitted {
        self.requests.begin();
        let of = self.scattered.place();
        let parts = Parts {
            kind: OpKind::Run(command),
            command,
            db: request.db,
            caller: request.caller,
            plan: &plan,
            args: *args,
        };
        let missing = self.send_shares(parts, None, |part| ReplyTo::Part { of, part });
        debug_assert!(missing > 0, "a command on several shards has parts");
        debug_assert!(
            self.scattered.places[of.index()].is_none(),
            "a free place is empty"
        );
        let shards = usize::from(self.placement.shards());
        self.scattered.places[of.index()] = Some(Scattered {
            client: request.client,
            caller: request.caller,
            command,
            plan,
            memory: self.scattered.memory(args, shards),
            left_out: OrderedMap::new(),
            missing,
            took: 0,
            ended: 0,
        });
        Submitted::Pending
    }

    /// Takes a shard's answer for its part, the operation `index` of `block`. Calls `take` if it was the last one.
    pub(super) fn gather(
        &mut self,
        of: ScatteredId,
        part: u32,
        block: &mut Block,
        index: usize,
        take: &mut dyn FnMut(Replies<'_>),
    ) {
        let place = &mut self.scattered.places[of.index()];
        let Some(scattered) = place else {
            debug_assert!(false, "an answer for a command that has ended");
            return;
        };
        let here = &mut scattered.memory.replies[part as usize];
        match block.take_reply(index) {
            Cow::Owned(own) if here.is_empty() => *here = own,
            more => here.extend_from_slice(&more),
        }
        while let Some((_, (element, string))) = block.left_out.pop_front_if(|(op, _)| *op == index)
        {
            scattered.left_out.insert((part, element), string);
        }
        scattered.took += block.done(index).took;
        scattered.ended = scattered.ended.max(block.ended);
        debug_assert!(scattered.missing > 0, "a shard answers once");
        scattered.missing -= 1;
        if scattered.missing == 0
            && let Some(whole) = place.take()
        {
            self.scattered.free.push(of);
            self.join_scattered(whole, take);
        }
    }

    fn join_scattered(&mut self, whole: Scattered, take: &mut dyn FnMut(Replies<'_>)) {
        let Scattered {
            command,
            took,
            ended,
            ..
        } = whole;
        let (row, out) = (table().row(command), &mut self.scattered.reply);
        let spliced = whole.splice();
        if spliced.is_none() {
            join_parts(row, &whole.plan, &whole.memory.replies, whole.caller, out);
        }
        let measured = Measured {
            took,
            ended,
            replied: spliced.as_ref().map_or(out.len(), Spliced::len),
        };
        self.note_time(
            whole.client,
            command,
            measured,
            &whole.memory.args.as_args(),
        );
        match spliced {
            Some(reply) => self.finished.push((whole.client, Outcome::Spliced(reply))),
            None => self.scattered.pass_reply(whole.client, take),
        }
        self.scattered.recycle(whole.memory);
    }
}
