//! Active defragmentation.

use crate::value::Kind;

topic! {
    /// Active defragmentation.
    pub struct Defrag in defrag {
        /// Moves keys and values out of sparsely used pages, so that resident memory follows the data.
        compaction: bool = true, "memory-compaction", Kind::Switch, [DARTER];
        /// Does the same whenever the thresholds below are reached, as in Redis.
        activedefrag: bool = false, "activedefrag", Kind::Switch;
        /// Smallest share of each core's time for defragmentation, in percent.
        cycle_min: u8 = 1, "active-defrag-cycle-min", Kind::Integer(1, 99);
        /// Largest share of each core's time for defragmentation, in percent.
        cycle_max: u8 = 25, "active-defrag-cycle-max", Kind::Integer(1, 99);
        /// Fragmentation in percent from which the smallest share of time is used.
        threshold_lower: u16 = 10, "active-defrag-threshold-lower", Kind::Integer(0, 1000);
        /// Fragmentation in percent from which the largest share of time is used.
        threshold_upper: u16 = 100, "active-defrag-threshold-upper", Kind::Integer(0, 1000);
        /// Wasted bytes from which defragmentation starts.
        ignore_bytes: u64 = 100 << 20, "active-defrag-ignore-bytes", Kind::Memory(1, i64::MAX as i128);
        /// Largest number of fields of a value that are moved in one step.
        max_scan_fields: u64 = 1000, "active-defrag-max-scan-fields", Kind::Integer(1, i64::MAX as i128);
    }
}
