//! Runs the simulation of Sentinels for many seeds.
//!
//! `SIM_SEED=7` runs one seed and prints its log, or the shortest failing run. `SIM_SEEDS=1000000` runs this number of seeds (from
//! `SIM_FIRST`, default 0) on all processors and prints statistics. It also limits the search for injected faults.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::ops::Range;

use crate::seeds::{self, number};
use crate::sentinel::{Failure, Fault, Figures, log, run, shortest};

/// Default number of seeds.
const SEEDS: u64 = 1000;
/// Number of seeds within which an injected fault must be detected.
const ENOUGH: u64 = 20_000;

fn search(seeds: Range<u64>, fault: Fault) -> (Option<(u64, Failure)>, Figures) {
    seeds::search(seeds, |seed| run(seed, fault), Figures::add)
}

#[test]
fn all_sentinels_agree() {
    let seeds = seeds::seeds(SEEDS);
    let count = seeds.end - seeds.start;
    let (failed, figures) = search(seeds, Fault::None);
    println!("{count} seeds: {figures:?}");
    if let Some((seed, failure)) = failed {
        let text = match shortest(seed, Fault::None) {
            Some((lines, failure)) => format!("{}\n{failure}", lines.join("\n")),
            None => "it did not fail again".to_owned(),
        };
        panic!("SIM_SEED={seed}: {failure}\n{text}");
    }
    if let Some(seed) = number("SIM_SEED") {
        println!("{}", log(seed).join("\n"));
        return;
    }
    let counts = [
        figures.votes,
        figures.elections,
        figures.switches,
        figures.crashes,
    ];
    let is_rare = |found: &usize| (*found as u64) < count / 4;
    assert!(
        !counts.iter().any(is_rare) && figures.handovers as u64 > count / 20,
        "some events are too rare: {figures:?}"
    );
}

/// These seeds have found faults: planned switches in two groups that raised the epoch without end, simultaneous ones that lost
/// writes, a published change from a primary to itself, hello messages with an unsaved epoch, long pauses after split votes, a
/// failover because a switch had ended a new connection, a restarted primary that was noticed late, and Sentinels of Redis that
/// always came first with a failover that failed.
#[test]
fn rare_histories_stay_correct() {
    for seed in [
        16_901, 17_224, 21_966, 28_973, 31_321, 41_883, 45_575, 61_156, 64_718, 67_293, 104_488,
        123_851, 181_335, 184_589, 300_187, 334_533, 635_297, 677_578, 729_541,
    ] {
        if let Err(failure) = run(seed, Fault::None) {
            panic!("SIM_SEED={seed}: {failure}");
        }
    }
}

#[test]
fn every_injected_fault_is_detected() {
    let known = [
        (Fault::SavedEarly, 1999),
        (Fault::OffsetMisreported, 183),
        (Fault::SwitchedEarly, 3479),
        (Fault::AcknowledgedEarly, 288),
    ];
    seeds::detect_all(&Fault::NOTICEABLE, &known, ENOUGH, |seeds, fault| {
        search(seeds, fault).0
    });
}
