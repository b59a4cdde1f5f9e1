//! Changes of short vectors that leave them little more room than the allocator gives anyway. Each
//! function keeps `bytes`, a sum that includes the memory of the vectors, up to date.

use data::table::size_class::{buffer_bytes, size_class};

#[inline]
pub(super) fn insert<T>(block: &mut Vec<T>, at: usize, item: T, bytes: &mut usize) {
    if block.len() == block.capacity() {
        let room = size_class((block.len() + 2) * size_of::<T>()) / size_of::<T>();
        *bytes -= buffer_bytes(block);
        block.reserve_exact(room - block.len());
        *bytes += buffer_bytes(block);
    }
    block.insert(at, item);
}

pub(super) fn remove<T>(block: &mut Vec<T>, at: usize, bytes: &mut usize) {
    block.remove(at);
    if block.is_empty() || block.len() * 3 + 3 < block.capacity() * 2 {
        shrink(block, bytes);
    }
}

pub(super) fn split_off<T>(block: &mut Vec<T>, at: usize, bytes: &mut usize) -> Vec<T> {
    let upper = block.split_off(at);
    *bytes += buffer_bytes(&upper);
    shrink(block, bytes);
    upper
}

pub(super) fn append<T>(block: &mut Vec<T>, upper: Vec<T>, bytes: &mut usize) {
    *bytes -= buffer_bytes(block) + buffer_bytes(&upper);
    block.reserve_exact(upper.len());
    block.extend(upper);
    *bytes += buffer_bytes(block);
}

fn shrink<T>(block: &mut Vec<T>, bytes: &mut usize) {
    *bytes -= buffer_bytes(block);
    block.shrink_to_fit();
    *bytes += buffer_bytes(block);
}
