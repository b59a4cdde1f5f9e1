//! Counters of a shard. The server adds up those of all shards for INFO.

crate::counters! {
    /// Counters since start or CONFIG RESETSTAT.
    pub struct ShardStats {
        /// Reads that found their key.
        hits,
        /// Reads of missing keys.
        misses,
        /// Expired keys.
        expired,
        /// Evicted keys.
        evicted,
        /// Expired fields of hashes.
        expired_fields,
        /// Number of times that active expiry stopped because its budget was used up.
        expire_budget_reached,
        /// Values that were freed after the command that deleted them.
        lazy_freed,
        /// Memory of values before they were compressed, in bytes.
        compression_input,
        /// Their memory afterwards.
        compression_output,
        /// Reads that had to expand their value.
        compressed_reads,
        /// memcached: deletions that found their item.
        delete_hits,
        /// memcached: deletions of missing items.
        delete_misses,
        /// memcached: increments that found their item.
        incr_hits,
        /// memcached: increments of missing items.
        incr_misses,
        /// memcached: decrements that found their item.
        decr_hits,
        /// memcached: decrements of missing items.
        decr_misses,
        /// memcached: changes of a lifetime that found their item.
        touch_hits,
        /// memcached: changes of a lifetime of missing items.
        touch_misses,
        /// memcached: writes with a token that found their item.
        cas_hits,
        /// memcached: writes with a token of missing items.
        cas_misses,
        /// memcached: writes with an outdated token.
        cas_badval,
        /// memcached: storage commands.
        cmd_set,
        /// memcached: stored items.
        total_items,
    }
}

impl ShardStats {
    /// The reverse of [`ShardStats::add`].
    #[inline]
    pub(crate) fn subtract(&mut self, other: &ShardStats) {
        *self = self.each(*other, u64::wrapping_sub);
    }

    /// Subtracts what was counted for commands that were undone.
    pub(crate) fn take_back(&mut self, other: ShardStats) {
        // CONFIG RESETSTAT may have come in between.
        *self = self.each(other, u64::saturating_sub);
    }
}
