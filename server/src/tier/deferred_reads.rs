//! Back-pressure for reads of cold values. Only a value's shard knows its size, and only the client's
//! core knows the unread replies. So a busy shard defers a read, and that core resumes it.
//!
//! Invariant: the first unanswered command of a client waits only for the client to read. Later
//! replies, which can't be sent before it, never hold it up.

use crate::core::context::CoreContext;
use crate::sessions::Connection;
use crate::sessions::core_state::CoreSessions;
use engine::order::{DeferredRead, ShardId};
use engine::ordered::OrderedMap;
use engine::time::SteadyMillis;
use runtime::net::ConnId;
use std::collections::VecDeque;

/// The deferred reads of this core's clients, on any shard.
#[derive(Default)]
pub(super) struct DeferredReads(OrderedMap<ConnId, OfClient>);

#[derive(Default)]
struct OfClient {
    /// In the order of the pipeline.
    waiting: VecDeque<Read>,
    resumed: Vec<Read>,
}

#[derive(Clone, Copy)]
struct Read {
    shard: ShardId,
    id: u64,
    /// Place of its command in the pipeline.
    place: u32,
    bytes: usize,
    deferred_at: SteadyMillis,
}

/// Passes the reads that this shard has deferred to the cores of their clients.
pub(super) fn announce(context: &mut CoreContext) {
    let (mut reads, shard) = (context.engine.take_deferred_reads(), context.me());
    reads.sort_by_key(|read| read.from);
    for reads in reads.chunk_by(|a, b| a.from == b.from).map(<[_]>::to_vec) {
        context.tell_one(reads[0].from, move |core| {
            if let Some(tier) = &mut core.tier {
                tier.deferred.add(&core.context, shard, reads);
            }
        });
    }
}

impl DeferredReads {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The clients whose next read was deferred at this time or earlier.
    pub(super) fn waiting_since(&self, time: SteadyMillis) -> Vec<ConnId> {
        let late = self.0.iter().filter(|(_, reads)| {
            reads
                .waiting
                .front()
                .is_some_and(|read| read.deferred_at <= time)
        });
        late.map(|(conn, _)| *conn).collect()
    }

    fn add(&mut self, context: &CoreContext, shard: ShardId, reads: Vec<DeferredRead>) {
        for DeferredRead {
            id,
            reply_to,
            bytes,
            ..
        } in reads
        {
            // A command without a client is answered already.
            let Some(client) = context.engine.client_of(reply_to) else {
                continue;
            };
            let (conn, place) = (ConnId::from_bits(client.connection), client.place);
            let waiting = &mut self.0.entry(conn).or_default().waiting;
            let at = waiting.partition_point(|it| place.wrapping_sub(it.place).cast_signed() >= 0);
            waiting.insert(
                at,
                Read {
                    shard,
                    id,
                    place,
                    bytes,
                    deferred_at: context.steady,
                },
            );
        }
    }

    /// Resumes the reads for whose replies there is room.
    pub(super) fn resume(&mut self, context: &mut CoreContext, sessions: &mut CoreSessions) {
        let mut due = Vec::new();
        self.0.retain(|conn, reads| {
            let Some(mut client) = context.connections.take(*conn) else {
                due.extend(&reads.waiting);
                return false;
            };
            let room = client.room_for_replies(context);
            reads.choose(&mut client, room, &mut due);
            sessions.measure_memory(context, &mut client);
            context.connections.put(client);
            !reads.waiting.is_empty() || !reads.resumed.is_empty()
        });
        due.sort_by_key(|read| read.shard);
        for reads in due.chunk_by(|a, b| a.shard == b.shard).map(<[_]>::to_vec) {
            context.tell_one(reads[0].shard, move |core| {
                for read in reads {
                    core.context.engine.resume_read(read.id, core.context.now);
                }
            });
        }
    }
}

impl OfClient {
    /// Adds the reads to `due` that fit into `room` bytes, together with the client's replies.
    fn choose(&mut self, client: &mut Connection, room: usize, due: &mut Vec<Read>) {
        let (pipeline, owed) = (&client.pipeline, client.owed());
        let is_open = |read: &Read| pipeline.command(read.place).is_some();
        let first = pipeline.next_place().wrapping_sub(pipeline.depth() as u32);
        self.resumed.retain(is_open);
        let mut bytes: usize = self.resumed.iter().map(|read| read.bytes).sum();
        while let Some(&read) = self.waiting.front() {
            if is_open(&read) {
                let others = if read.place == first {
                    0
                } else {
                    pipeline.held() + bytes + read.bytes
                };
                if owed + others >= room {
                    break;
                }
                bytes += read.bytes;
                self.resumed.push(read);
            }
            due.extend(self.waiting.pop_front());
        }
        let expectation = &mut client.output.expectation;
        expectation.cold_bytes = bytes.try_into().unwrap_or(u32::MAX);
        expectation.has_deferred_reads = !self.waiting.is_empty();
    }
}
