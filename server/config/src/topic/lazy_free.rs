//! Background deletion.

use crate::value::Kind;

topic! {
    /// Background deletion.
    pub struct LazyFree in lazy_free {
        /// Logs evicted keys as UNLINK instead of DEL.
        eviction: bool = false, "lazyfree-lazy-eviction", Kind::Switch;
        /// Logs expired keys as UNLINK instead of DEL.
        expire: bool = false, "lazyfree-lazy-expire", Kind::Switch;
        /// Logs keys that commands delete implicitly as UNLINK instead of DEL.
        server_del: bool = false, "lazyfree-lazy-server-del", Kind::Switch;
        /// Makes DEL free memory like UNLINK.
        user_del: bool = false, "lazyfree-lazy-user-del", Kind::Switch,
            ignored "memory is always freed in small steps between other work";
        /// Makes FLUSHALL, FLUSHDB and SCRIPT FLUSH free memory as with ASYNC.
        user_flush: bool = false, "lazyfree-lazy-user-flush", Kind::Switch;
        /// Frees the old data of a replica in the background before a full resync.
        replica_flush: bool = false, "replica-lazy-flush" / "slave-lazy-flush", Kind::Switch,
            ignored "memory is always freed in small steps between other work";
    }
}
