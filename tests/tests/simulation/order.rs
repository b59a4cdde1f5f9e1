//! Runs the simulation for many seeds.
//!
//! `SIM_SEED=7` runs one seed. `SIM_SEEDS=100000` runs this number of seeds (from `SIM_FIRST`, default 0) and prints
//! statistics. It also limits the search for injected faults.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::ops::Range;

use darter_tests::seeds;
use darter_tests::simulation::{Failure, Fault, Figures, run};

/// Default number of seeds for each test.
const SEEDS: u64 = 600;
/// Number of seeds within which an injected fault must be detected.
const ENOUGH: u64 = 5000;

fn search(seeds: Range<u64>, fault: Fault) -> (Option<(u64, Failure)>, Figures) {
    seeds::search(seeds, |seed| run(seed, fault), Figures::add)
}

#[test]
fn all_observations_have_a_linear_order() {
    let seeds = seeds::seeds(SEEDS);
    let (failed, figures) = search(seeds.clone(), Fault::None);
    println!("seeds {seeds:?}: {figures:?}");
    if let Some((seed, failure)) = failed {
        panic!("SIM_SEED={seed}: {failure}");
    }
    assert!(
        seeds.end - seeds.start < SEEDS || figures.aborted > 0,
        "no EXEC found that a watched key had changed"
    );
    assert!(
        seeds.end - seeds.start < SEEDS || (figures.served > 0 && figures.left > 0),
        "no blocked client was served, or none disconnected"
    );
    assert!(
        seeds.end - seeds.start < SEEDS || (figures.undone > 0 && figures.evicted > 0),
        "no program was rolled back, or no key evicted"
    );
    assert!(
        seeds.end - seeds.start < SEEDS || figures.deliveries > SEEDS as usize,
        "hardly any request was delivered to a borrowed shard"
    );
    assert!(
        seeds.end - seeds.start < SEEDS || figures.direct_commands > SEEDS / 20,
        "hardly any command ran directly on a borrowed shard"
    );
    assert!(
        seeds.end - seeds.start < SEEDS || figures.fetched > SEEDS,
        "hardly any value was cold"
    );
}

#[test]
fn every_injected_fault_is_detected() {
    let known = [(Fault::ReapedLate, 2948), (Fault::LockedEvicted, 1083)];
    seeds::detect_all(&Fault::NOTICEABLE, &known, ENOUGH, |seeds, fault| {
        search(seeds, fault).0
    });
}

#[test]
fn every_fault_of_the_tier_is_detected() {
    let known = [
        (Fault::ScriptOvertaken, 360),
        (Fault::GroupUnchecked, 204),
        (Fault::OffloadIsWrite, 235),
    ];
    seeds::detect_all(&Fault::OF_TIER, &known, ENOUGH, |seeds, fault| {
        search(seeds, fault).0
    });
}
