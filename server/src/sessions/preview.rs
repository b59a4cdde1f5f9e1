//! Prefetches for the single requests of all clients of a tick. A client without a pipeline has no batch of its own in which
//! cache misses could overlap.
//!
//! Invariant: a preview changes nothing. So it may guess: the input may also be the rest of an earlier request.

use super::batch::find_command;
use crate::core::ServerCore;
use data::table::cell::prefetch;
use engine::command::args::Args;
use engine::order::prepared::Prepared;
use engine::resp::request::{RequestLimits, RequestParser};
use runtime::net::ConnId;

/// Bytes of data from which lookups miss the processor's own caches.
const UNCACHED_FROM: u64 = 1 << 20;
/// Most clients of one tick. The entries of further ones would leave the cache again before their turn.
const MOST_CLIENTS: usize = 256;

impl ServerCore {
    /// Prefetches the keys of the requests in `inputs`, which will be received next.
    #[inline(never)]
    pub(crate) fn prefetch_for<'a>(
        &mut self,
        inputs: impl Iterator<Item = (ConnId, &'a [u8])> + Clone,
    ) {
        let context = &self.context;
        let shard = context.engine.shard_ref();
        if shard.data_bytes() < UNCACHED_FROM {
            return;
        }
        let inputs = inputs.take(MOST_CLIENTS);
        for (conn, bytes) in inputs.clone() {
            prefetch(bytes.as_ptr());
            context.connections.prefetch(conn);
        }
        let spans = &mut self.sessions.batch.parsing;
        let keys = inputs.filter_map(|(conn, bytes)| {
            spans.clear();
            let len = RequestParser::default()
                .whole_requests(bytes, &RequestLimits::default())?
                .parse_at(0, spans)?;
            // A pipeline prefetches for itself.
            let db = context
                .connections
                .get(conn)
                .filter(|_| len == bytes.len())?
                .db;
            let args = Args::new(bytes, spans);
            let key = Prepared::new(find_command(args)?, &args, shard.seed()).key?;
            (context.engine.placement().of_slot(key.slot) == context.me()).then_some((db, key))
        });
        shard.prefetch(keys);
    }
}
