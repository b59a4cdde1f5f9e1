//! Allocation sizes of tables. A size follows from the contents alone, so layouts need not store it.
//!
//! The classes are those of jemalloc with a quantum of 8 bytes: multiples of 8 up to 64, then four for each doubling.
//! Rounding up to them wastes no memory in small blocks, and contents that grow within a class stay in place.

/// Bytes of jemalloc's pages, as in `.cargo/config.toml`. With larger pages, large blocks count a little too low, and cost some time.
pub const PAGE: usize = if cfg!(target_arch = "aarch64") {
    16 << 10
} else {
    4 << 10
};

/// Returns the size to allocate for `bytes` bytes of content.
#[inline]
pub const fn size_class(bytes: usize) -> usize {
    if bytes <= 64 {
        return (bytes + 7) & !7;
    }
    let spacing = 1 << ((bytes - 1).ilog2() - 2);
    let class = (bytes + spacing - 1) & !(spacing - 1);
    debug_assert!(class >= bytes);
    class
}

/// Bytes that the allocator gives for a request of `bytes`. It rounds a large block up to whole pages, and not to its class.
#[inline]
pub const fn block_bytes(bytes: usize) -> usize {
    match bytes <= 4 * PAGE {
        true => size_class(bytes),
        false => bytes.next_multiple_of(PAGE),
    }
}

/// Bytes that the allocator has given to the buffer of a vector.
#[inline]
pub const fn buffer_bytes<T>(vec: &Vec<T>) -> usize {
    block_bytes(vec.capacity() * size_of::<T>())
}

/// Approximate bytes of a `BTreeMap` or `BTreeSet` with `len` entries of the type `T`. Even one entry takes a whole node.
#[inline]
pub const fn tree_bytes<T>(len: usize) -> usize {
    const NODE_ENTRIES: usize = 11;
    const NODE_HEADER_BYTES: usize = 12;
    /// For entries that come in order, which fill nodes least.
    const MEAN_ENTRIES: usize = 6;
    let node = size_class(NODE_HEADER_BYTES + NODE_ENTRIES * size_of::<T>());
    match len {
        0 => 0,
        1..=NODE_ENTRIES => node,
        _ => node * (1 + len.div_ceil(MEAN_ENTRIES)),
    }
}

#[cfg(test)]
mod tests {
    use super::size_class;

    #[test]
    fn classes_match_jemalloc() {
        let mut classes: Vec<usize> = (1..=1024).map(size_class).collect();
        classes.dedup();
        let expected = [
            8, 16, 24, 32, 40, 48, 56, 64, 80, 96, 112, 128, 160, 192, 224, 256, 320, 384, 448,
            512, 640, 768, 896, 1024,
        ];
        assert_eq!(classes, expected);
    }
}
