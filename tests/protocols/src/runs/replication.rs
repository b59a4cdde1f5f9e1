//! Runs the simulation of replication for many seeds.
//!
//! `SIM_SEED=7` runs one seed and prints the shortest failing run, if there is one. `SIM_SEEDS=100000` runs this number of
//! seeds (from `SIM_FIRST`, default 0) and prints statistics. It also limits the search for injected faults.

use std::ops::Range;

use crate::replication::{Failure, Fault, Figures, STEPS, run, shortest};
use crate::seeds;

/// Default number of seeds for each test.
const SEEDS: u64 = 3000;
/// Number of seeds within which an injected fault must be detected.
const ENOUGH: u64 = 3000;

fn search(seeds: Range<u64>, fault: Fault) -> (Option<(u64, Failure)>, Figures) {
    seeds::search(seeds, |seed| run(seed, STEPS, fault), Figures::add)
}

#[test]
fn all_servers_reach_the_same_history() {
    let search = |seeds| search(seeds, Fault::None);
    let Some(figures) = seeds::pass_all(SEEDS, search, |seed| shortest(seed, Fault::None)) else {
        return;
    };
    let counts = [
        figures.full,
        figures.partial,
        figures.waits,
        figures.failovers,
        figures.crashes,
    ];
    assert!(
        counts.iter().all(|count| *count as u64 > SEEDS / 4),
        "some events are too rare: {figures:?}"
    );
    assert!(
        figures.handed_over as u64 > SEEDS / 20,
        "too few planned failovers: {figures:?}"
    );
    assert!(
        figures.from_files as u64 > SEEDS / 20,
        "too few replicas are sent files: {figures:?}"
    );
}

#[test]
fn every_injected_fault_is_detected() {
    let known = [
        (Fault::DismissedLate, 270),
        (Fault::AsksWhileLoading, 445),
        (Fault::AnswerGivenOnce, 425),
        (Fault::HandedOverEarly, 170),
    ];
    seeds::detect_all(&Fault::NOTICEABLE, &known, ENOUGH, |seeds, fault| {
        search(seeds, fault).0
    });
}
