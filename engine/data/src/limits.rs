//! Size limits of the compact encodings of values.

use crate::value::stream::producers::Retention;

/// Values of the parameters; see the Redis parameters of the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// `list-max-listpack-size`: maximum number of elements in a list node if positive, else its maximum size: -1 means
    /// 4 KiB, -5 means 64 KiB.
    pub list_max_listpack_size: i32,
    /// DEBUG QUICKLIST-PACKED-THRESHOLD: minimum size in bytes of a list element that gets a node of its own. 0 applies
    /// `list_max_listpack_size` instead. A configuration change keeps the value.
    pub list_packed_threshold: u32,
    /// `hash-max-listpack-entries`: maximum number of fields in a hash that is a listpack.
    pub hash_max_listpack_entries: u64,
    /// `hash-max-listpack-value`: maximum length in bytes of fields and values in such a hash.
    pub hash_max_listpack_value: u64,
    /// `set-max-intset-entries`: maximum number of members in a set that is an intset.
    pub set_max_intset_entries: u64,
    /// `set-max-listpack-entries`: maximum number of members in a set that is a listpack.
    pub set_max_listpack_entries: u64,
    /// `set-max-listpack-value`: maximum length in bytes of members in such a set.
    pub set_max_listpack_value: u64,
    /// `zset-max-listpack-entries`: maximum number of members in a sorted set that is a listpack.
    pub zset_max_listpack_entries: u64,
    /// `zset-max-listpack-value`: maximum length in bytes of members in such a sorted set.
    pub zset_max_listpack_value: u64,
    /// `hll-sparse-max-bytes`: maximum size in bytes of a HyperLogLog sketch in the sparse encoding.
    pub hll_sparse_max_bytes: u64,
    /// `stream-node-max-bytes`: maximum size in bytes of a node in a stream; 0 for no limit.
    pub stream_node_max_bytes: u64,
    /// `stream-node-max-entries`: maximum number of entries in a node of a stream; 0 for no limit.
    pub stream_node_max_entries: i64,
    /// `stream-idmp-duration` and `stream-idmp-maxsize`.
    pub stream_idmp: Retention,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            list_max_listpack_size: -2,
            list_packed_threshold: 0,
            hash_max_listpack_entries: 512,
            hash_max_listpack_value: 64,
            set_max_intset_entries: 512,
            set_max_listpack_entries: 128,
            set_max_listpack_value: 64,
            zset_max_listpack_entries: 128,
            zset_max_listpack_value: 64,
            hll_sparse_max_bytes: 3000,
            stream_node_max_bytes: 4096,
            stream_node_max_entries: 100,
            stream_idmp: Retention::default(),
        }
    }
}
