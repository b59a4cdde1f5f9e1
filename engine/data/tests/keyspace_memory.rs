//! Memory per key, for keys of 16 bytes with values of 32 bytes. Allocations are counted in jemalloc's size classes
//! with a quantum of 8 bytes.

use data::keyspace::{Database, HashSeed, Key};
use data::time::UnixMillis;
use data::value::NewValue;
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    /// Bytes allocated by this thread. The test harness also allocates, but on other threads.
    static USED: Cell<usize> = const { Cell::new(0) };
}

struct Counting;

/// Size class of an allocation: multiples of 8 up to 64, then four classes for each doubling.
fn rounded(layout: Layout) -> usize {
    let size = layout.size().next_multiple_of(layout.align()).max(8);
    let spacing = if size <= 64 {
        8
    } else {
        1 << ((size - 1).ilog2() - 2)
    };
    size.next_multiple_of(spacing)
}

// SAFETY: all calls are forwarded to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        USED.set(USED.get().wrapping_add(rounded(layout)));
        // SAFETY: the caller guarantees what `System` requires.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        USED.set(USED.get().wrapping_sub(rounded(layout)));
        // SAFETY: the caller guarantees what `System` requires.
        unsafe { System.dealloc(memory, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const SEED: HashSeed = HashSeed(42);
const VALUE: [u8; 32] = [b'v'; 32];

fn name(number: usize) -> String {
    format!("key:{number:012}")
}

fn fill(db: &mut Database, from: usize, to: usize, expiry: Option<UnixMillis>) {
    for number in from..to {
        let name = name(number);
        db.put(
            Key::new(name.as_bytes(), SEED),
            NewValue::from_bytes(&VALUE),
            expiry,
            0,
        );
    }
}

#[test]
fn a_key_takes_at_most_70_bytes() {
    let mut costs = Vec::with_capacity(16);
    let before = USED.get();
    let used = || USED.get().wrapping_sub(before);
    let mut db = Database::new(SEED);
    assert_eq!(used(), 0, "an empty database allocates nothing");

    let mut filled = 0;
    for keys in [
        50_000, 100_000, 140_000, 200_000, 250_000, 300_000, 400_000, 500_000, 600_000, 700_000,
        850_000, 1_000_000,
    ] {
        fill(&mut db, filled, keys, None);
        filled = keys;
        costs.push((keys, used() as f64 / keys as f64));
    }
    assert!(costs.iter().all(|&(_, cost)| cost <= 70.0), "{costs:?}");

    // An expiry takes 5 bytes in the entry and 8 in the wheel, plus at most the step to the next size class.
    let plain = used();
    for number in 0..100_000 {
        db.set_expiry(
            Key::new(name(number).as_bytes(), SEED),
            Some(UnixMillis(1_700_000_000_000)),
        );
    }
    let expiry_cost = (used() - plain) as f64 / 100_000.0;
    assert!(expiry_cost <= 15.0, "{expiry_cost}");

    // A shrinking database frees memory. What remains are keys with an expiry, whose entries are in the next size
    // class, and as many stale positions in the wheel.
    for number in 50_000..filled {
        assert!(db.delete(Key::new(name(number).as_bytes(), SEED)));
    }
    let shrunk = used() as f64 / 50_000.0;
    assert!(shrunk <= 100.0, "{shrunk}");
    for number in 0..50_000 {
        assert!(db.delete(Key::new(name(number).as_bytes(), SEED)));
    }
    drop(db.take_all());
    assert_eq!(used(), 0, "everything is freed: {costs:?}");
}
