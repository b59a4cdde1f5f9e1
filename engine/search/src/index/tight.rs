//! Changes of short vectors that leave them little more room than the allocator gives anyway.

use data::table::size_class::size_class;

pub(super) fn insert<T>(block: &mut Vec<T>, at: usize, item: T) {
    if block.len() == block.capacity() {
        let room = size_class((block.len() + 2) * size_of::<T>()) / size_of::<T>();
        block.reserve_exact(room - block.len());
    }
    block.insert(at, item);
}

pub(super) fn remove<T>(block: &mut Vec<T>, at: usize) {
    block.remove(at);
    if block.len() * 3 + 6 < block.capacity() * 2 {
        block.shrink_to(block.len() + 2);
    }
}
