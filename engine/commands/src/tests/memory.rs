//! The spare room of values that grow.

use crate::driver::{run, shard};

#[test]
fn one_more_byte_does_not_double_a_long_string() {
    for write in [
        "APPEND k x",
        "SETRANGE k 4000000 x",
        "SETBIT k 32000000 1",
        "BITFIELD k SET u8 32000000 1",
    ] {
        let mut shard = shard();
        run(&mut shard, "SETRANGE k 3999999 x");
        run(&mut shard, write);
        assert!(shard.data_bytes() < 5_500_000, "{write}");
    }
}
