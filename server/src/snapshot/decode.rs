//! Decoding of loaded keys: each core decodes the batches of its own shard, in one slice per tick.

use super::core_state::CoreSnapshots;
use crate::core::context::CoreContext;
use engine::shard::Shard;
use engine::user_data::UserData;
use persistence::snapshot::batch::{Batch, Loaded};
use runtime::allocator::thread_allocated;
use runtime::clock::Instant;
use std::time::Duration;
use storage::snapshot::loading::Input;

/// Maximum duration of decoding in a tick. Clients may wait that long for a reply, but most of their commands are refused
/// during a load anyway.
const SLICE: Duration = Duration::from_millis(5);

/// Number of keys that are decoded between two readings of the clock.
const AT_ONCE: usize = 32;

/// Bytes of new values after which a slice ends on a server with a tier. The core then checks
/// whether memory is full.
const TIER_SLICE_BYTES: i64 = 256 << 10;

/// Maximum number of empty keys that the log names. The summary at the end of the load has their total.
const MOST_NAMED: u64 = 10;

/// A batch that a core is decoding, and the index of the next key.
pub struct Decoding {
    batch: Batch,
    next: usize,
}

impl CoreSnapshots {
    /// Decodes keys for one slice. Returns true if there may be more to do now.
    pub(super) fn decode_some(&mut self, context: &mut CoreContext) -> bool {
        if !context.process.storage.loading.is_under_way() {
            // A load may have failed within a value.
            if let Some(tier) = &mut context.engine.shard().tier {
                tier.drop_partial();
            }
            return false;
        }
        let end = Instant::now() + SLICE;
        let max_allocated = context
            .engine
            .shard_ref()
            .tier
            .as_ref()
            .map(|_| thread_allocated() + TIER_SLICE_BYTES);
        let is_full = || max_allocated.is_some_and(|most| thread_allocated() >= most);
        while Instant::now() < end {
            if crate::tier::holds_load(context) {
                return false;
            }
            let next = self.decoding.take().or_else(|| {
                let mut own = context
                    .engine
                    .placement()
                    .partitions_of(context.me())
                    .filter(|_| !context.process.balance.is_paused());
                let batch =
                    own.find_map(|partition| context.process.storage.loading.take(partition))?;
                Some(Decoding { batch, next: 0 })
            });
            let Some(decoding) = next else {
                return false;
            };
            self.decode(context, decoding, is_full);
            if crate::tier::has_jobs(context) || is_full() {
                break;
            }
        }
        true
    }

    fn decode(
        &mut self,
        context: &mut CoreContext,
        mut decoding: Decoding,
        is_full: impl Fn() -> bool,
    ) {
        let process = context.process.clone();
        let (now, due_by) = (context.now, process.storage.loading_time(context.now));
        let loading = &process.storage.loading;
        let duplicates = loading.duplicates();
        let last = decoding.batch.len().min(decoding.next + AT_ONCE);
        let mut decode = |shard: &mut Shard| {
            decoding.batch.load_indexes(shard)?;
            decoding.batch.prefetch(decoding.next..last, shard);
            for index in decoding.next..last {
                let batch = &mut decoding.batch;
                let loaded = batch.load(index, shard, now, due_by, duplicates);
                let loaded = loaded.inspect_err(|fault| {
                    let Input { file, peer } = loading.input();
                    tracing::warn!(
                        file,
                        peer,
                        "Key '{}' can't be loaded: {fault}",
                        UserData(batch.name(index))
                    );
                })?;
                if loaded == Loaded::Empty && loading.summary().empty < MOST_NAMED {
                    let Input { file, peer } = loading.input();
                    tracing::info!(
                        file,
                        peer,
                        "Rdb loading: skipping empty key: {}",
                        UserData(batch.name(index))
                    );
                }
                loading.count(loaded);
                decoding.next = index + 1;
                if is_full() {
                    break;
                }
            }
            Ok(())
        };
        let result = context.engine.load(|shard| match loading.is_staged() {
            true => shard.on_stage(decode),
            false => decode(shard),
        });
        if result.is_err() || decoding.next == decoding.batch.len() {
            loading.decoded(&decoding.batch, result);
        } else {
            self.decoding = Some(decoding);
        }
    }
}
