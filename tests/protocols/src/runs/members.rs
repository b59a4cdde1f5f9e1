//! Runs the simulation of members for many seeds.
//!
//! `SIM_SEED=7` runs one seed and prints the shortest failing run, if there is one. `SIM_SEEDS=1000000` runs this number of seeds
//! (from `SIM_FIRST`, default 0) and prints statistics. It also limits the search for injected faults.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::ops::Range;

use crate::members::{Fault, Figures, STEPS, run, run_rejoin, shortest};
use crate::seeds;

/// Default number of seeds.
const SEEDS: u64 = 3000;
/// Number of seeds within which an injected fault must be detected.
const ENOUGH: u64 = 100_000;

fn search(seeds: Range<u64>, fault: Fault) -> (Option<(u64, String)>, Figures) {
    seeds::search(seeds, |seed| run(seed, STEPS, fault), Figures::add)
}

fn explain(seed: u64, fault: Fault) -> String {
    match shortest(seed, fault) {
        Some((lines, failure)) => format!("{}\n{failure}", lines.join("\n")),
        None => "it did not fail again".to_owned(),
    }
}

#[test]
fn no_acknowledged_write_is_lost() {
    let seeds = seeds::seeds(SEEDS);
    let (failed, figures) = search(seeds.clone(), Fault::None);
    println!("seeds {seeds:?}: {figures:?}");
    if let Some((seed, failure)) = failed {
        panic!("SIM_SEED={seed}: {failure}\n{}", explain(seed, Fault::None));
    }
    let is_short = seeds.end - seeds.start < SEEDS;
    let counts = [
        figures.acknowledged,
        figures.elected,
        figures.refused,
        figures.copies,
        figures.crashes,
        figures.outages,
    ];
    assert!(
        is_short || counts.iter().all(|count| *count as u64 > SEEDS / 2),
        "some events are too rare: {figures:?}"
    );
}

#[test]
fn a_primary_that_fails_after_a_rejoin_is_replaced() {
    for seed in seeds::seeds(SEEDS / 10) {
        if let Err(failure) = run_rejoin(seed) {
            panic!("SIM_SEED={seed}: {failure}");
        }
    }
}

/// In these runs every member has restarted or got a full sync since the last list.
#[test]
fn rare_histories_lose_nothing() {
    for seed in [5817, 7021, 27_209, 27_229, 29_877] {
        if let Err(failure) = run(seed, STEPS, Fault::None) {
            panic!("SIM_SEED={seed}: {failure}");
        }
    }
}

#[test]
fn every_rule_is_necessary() {
    let known = [(Fault::SameAfterCopy, 6660), (Fault::NoPromises, 18_484)];
    seeds::detect_all(&Fault::NOTICEABLE, &known, ENOUGH, |seeds, fault| {
        search(seeds, fault).0
    });
}
