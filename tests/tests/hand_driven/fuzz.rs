//! Fuzzing with random commands and damaged requests, on servers without sockets.
//!
//! `FUZZ_ITERATIONS` sets the number of commands; a tenth as many damaged requests are tried. `FUZZ_SEED` sets the first seed.
//! The tests print statistics. A failure names its seed, which `FUZZ_SEED=that FUZZ_ITERATIONS=1` repeats.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use darter_tests::fuzz::{
    Figures, Lines, cold_values_agree, digests_agree, same_in_pieces, scripts_agree,
};
use darter_tests::real::crowd::number;

/// Default number of commands.
const ITERATIONS: u64 = 20_000;

/// Runs seeds from `first` on until this number of commands has run. Returns the combined statistics and the next seed.
fn add_up(first: u64, wanted: u64, run: impl Fn(u64) -> Figures) -> (Figures, u64) {
    let (mut sum, mut seed) = (Figures::default(), first);
    while sum.commands < wanted {
        let figures = run(seed);
        sum.commands += figures.commands;
        sum.errors += figures.errors;
        sum.keys += figures.keys;
        seed += 1;
    }
    (sum, seed)
}

#[test]
fn every_command_gets_a_complete_reply() {
    let (first, wanted) = (
        number("FUZZ_SEED", 1),
        number("FUZZ_ITERATIONS", ITERATIONS),
    );
    let (sum, seed) = add_up(first, wanted, digests_agree);
    println!(
        "seeds {first}..{seed}, {} commands in the table: {sum:?}",
        Lines::new().commands()
    );
    assert!(sum.errors < sum.commands, "every command failed");
    assert!(sum.keys > 0, "no key was created");
}

#[test]
fn every_script_gets_a_complete_reply() {
    let (first, wanted) = (
        number("FUZZ_SEED", 1),
        number("FUZZ_ITERATIONS", ITERATIONS).div_ceil(10),
    );
    let (sum, seed) = add_up(first, wanted, scripts_agree);
    println!("seeds {first}..{seed}: {sum:?}");
    assert!(sum.errors < sum.commands, "every command failed");
    assert!(sum.keys > 0, "no key was created");
}

#[test]
fn damaged_requests_get_the_same_replies_in_pieces() {
    let (first, wanted) = (
        number("FUZZ_SEED", 1),
        number("FUZZ_ITERATIONS", ITERATIONS).div_ceil(10),
    );
    let replies: usize = (first..first + wanted).map(same_in_pieces).sum();
    println!("seeds {first}..{}: {replies} replies", first + wanted);
    assert!(replies > 0);
}

#[test]
fn cold_values_give_the_same_data() {
    let (sum, _) = add_up(
        number("FUZZ_SEED", 1),
        number("FUZZ_ITERATIONS", ITERATIONS).div_ceil(3),
        cold_values_agree,
    );
    assert!(sum.keys > 0, "no value was cold");
}
