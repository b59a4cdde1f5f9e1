//! Broken snapshots, payloads of RESTORE, append-only files and manifests: every reader returns a value or an error, without
//! panics and without memory that the bytes do not account for.
//!
//! `FUZZ_ITERATIONS` is how many are tried of each, `FUZZ_SEED` the first seed; every example has a seed of its own, and a
//! failure names it: `FUZZ_SEED=that FUZZ_ITERATIONS=1` repeats it.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

mod breaking;
mod target;

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use engine::random::Random;

use target::{Execution, Target};

/// Executions of each target when nobody asks for more.
const ITERATIONS: u64 = 20_000;
/// Bytes of memory that a reader may take whatever it is given: its buffer.
const BUFFER: usize = 4 << 20;
/// Bytes of memory for each byte that is read: what is compressed may grow by 130, and a packed element by 30.
const FACTOR: usize = 300;

thread_local! {
    static USED: Cell<isize> = const { Cell::new(0) };
    static MOST: Cell<isize> = const { Cell::new(0) };
}

struct Counting;

fn count(bytes: isize) {
    // Threads that end free memory when the cells are gone.
    let _ = USED.try_with(|used| {
        used.set(used.get() + bytes);
        let _ = MOST.try_with(|most| most.set(most.get().max(used.get())));
    });
}

// SAFETY: everything is passed on to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: the caller's promise.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: the caller's promise.
        unsafe { System.dealloc(memory, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn number(name: &str, otherwise: u64) -> u64 {
    let value = std::env::var(name).ok();
    value.map_or(otherwise, |value| {
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} is a number"))
    })
}

/// Says which example it was, should it panic.
struct Named(Target, u64);

impl Drop for Named {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{:?}: FUZZ_SEED={}", self.0, self.1);
        }
    }
}

/// Reads the example of `seed`. Returns the memory it took at most.
fn execute(target: Target, seed: u64, bytes: &mut Vec<u8>) -> (Execution, usize) {
    let named = Named(target, seed);
    let mut random = Random::new(seed);
    target.example(&mut random, bytes);
    let result = read(target, bytes);
    std::mem::forget(named);
    result
}

/// Reads `bytes`. Returns the memory it took at most, which is bounded.
fn read(target: Target, bytes: &[u8]) -> (Execution, usize) {
    let before = USED.get();
    MOST.set(before);
    let execution = target.read(bytes);
    let most = (MOST.get() - before) as usize;
    assert!(
        most <= BUFFER + FACTOR * bytes.len(),
        "{most} bytes of memory for {} bytes: \"{}\"",
        bytes.len(),
        bytes.escape_ascii()
    );
    (execution, most)
}

fn fuzz(target: Target) {
    let (first, wanted) = (
        number("FUZZ_SEED", 1),
        number("FUZZ_ITERATIONS", ITERATIONS),
    );
    let (mut bytes, mut taken, mut most) = (Vec::new(), 0_u64, 0);
    for seed in first..first + wanted {
        let (execution, memory) = execute(target, seed, &mut bytes);
        taken += u64::from(execution.is_taken);
        most = most.max(memory);
    }
    println!("{target:?}: {wanted} executions, {taken} taken, at most {most} bytes of memory");
    assert!(
        wanted < 1000 || taken > 0 && taken < wanted,
        "{taken} of {wanted} taken"
    );
}

#[test]
fn broken_snapshots_are_read_or_refused() {
    fuzz(Target::Snapshot);
}

#[test]
fn broken_cold_values_are_read_or_refused() {
    fuzz(Target::Cold);
}

#[test]
fn broken_payloads_are_restored_or_refused() {
    fuzz(Target::Payload);
}

#[test]
fn broken_append_only_files_are_read_or_refused() {
    fuzz(Target::Commands);
}

#[test]
fn broken_manifests_are_read_or_refused() {
    fuzz(Target::Manifest);
}

/// Not by chance: each byte of each example with each of its bits changed, and as the least and the greatest byte.
#[test]
fn any_changed_byte_gives_a_value_or_an_error() {
    for target in Target::ALL {
        let (mut taken, mut refused) = (0_u64, 0_u64);
        for mut bytes in target.valid() {
            for at in 0..bytes.len() {
                let byte = bytes[at];
                let flipped = (0..8).map(|bit| byte ^ 1 << bit);
                for other in flipped.chain([0, 0xff]) {
                    bytes[at] = other;
                    let (execution, _) = read(target, &bytes);
                    taken += u64::from(execution.is_taken);
                    refused += u64::from(!execution.is_taken);
                }
                bytes[at] = byte;
            }
        }
        println!("{target:?}: {taken} taken, {refused} refused");
        assert!(taken > 0 && refused > 0, "{target:?}: {taken}, {refused}");
    }
}
