//! Gives [compression](engine::shard::compression) its time in a tick, and a thread for the training of dictionaries.

use crate::core::ServerCore;
use crate::core::background::thread_result;
use crate::core::modules::Module;
use compression::ShardCompressor;
use engine::time::SteadyMillis;
use runtime::clock::Instant;
use std::time::Duration;

/// Time after which a tick begins no further step.
const SLICE: Duration = Duration::from_micros(250);
/// The same for a tick that has to make up for its writes.
const LONGEST_SLICE: Duration = Duration::from_millis(50);
/// Longest pause of a shard whose values may have changed, in milliseconds.
const REVIEW_MILLIS: i64 = 1000;

/// Compresses values after the commands of a tick, and before eviction.
pub(crate) const MODULE: Module = Module {
    start: |core| {
        let compressor = ShardCompressor::new(core.context.process.dictionaries.clone());
        core.context
            .engine
            .shard()
            .set_compressor(Box::new(compressor));
    },
    after_clients: |core| {
        if core
            .context
            .engine
            .shard_ref()
            .compression_threshold()
            .is_some()
        {
            run_slice(core);
        }
    },
    has_work: |core| core.context.engine.shard_ref().is_compression_due(),
    reassigned: |core| {
        core.compression.data_bytes = None;
        // Writers must not wait for a shard that has given its keys away.
        core.context.engine.shard_ref().publish_backlog();
    },
    ..Module::IDLE
};

/// Figures of the shard after the last slice.
#[derive(Default)]
pub(crate) struct CoreCompression {
    data_bytes: Option<u64>,
    /// Bytes that it had compressed.
    input_bytes: u64,
    next_review: Option<SteadyMillis>,
}

#[inline(never)]
fn run_slice(core: &mut ServerCore) {
    let context = &mut core.context;
    let shard = context.engine.shard();
    if core.compression.next_review <= Some(context.steady) {
        core.compression.next_review = Some(SteadyMillis(context.steady.0 + REVIEW_MILLIS));
        shard.review_compression();
    }
    shard.follow_data_size();
    for other in shard.shards_behind_with_compression() {
        context.process.threads.wake(other);
    }
    if shard.is_compression_due() {
        // In a cache, writers that outrun compression wait for eviction. Nothing else would hold back a primary's stream or a load.
        let writers_wait =
            shard.has_evictable_keys() && !context.process.storage.loading.is_under_way();
        let goal = core
            .compression
            .data_bytes
            .filter(|_| !writers_wait)
            .unwrap_or(u64::MAX);
        let began = Instant::now();
        loop {
            shard.compress_some(context.now);
            let slice = if shard.data_bytes() > goal {
                LONGEST_SLICE
            } else {
                SLICE
            };
            if !shard.is_compression_due() || began.elapsed() >= slice {
                break;
            }
        }
    }
    core.compression.data_bytes = Some(shard.data_bytes());
    let input_bytes = shard.stats.compression_input;
    if std::mem::replace(&mut core.compression.input_bytes, input_bytes) != input_bytes
        && !context.is_parked()
        && let Some(training) = context.process.dictionaries.take_training()
    {
        context.on_thread(|_| training.run(), |_, result| _ = thread_result(result));
    }
}
