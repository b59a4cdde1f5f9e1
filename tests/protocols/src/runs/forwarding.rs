//! Runs the simulation of forwarding for many seeds.
//!
//! `SIM_SEED=7` runs one seed and prints its events. `SIM_SEEDS=100000` runs this number of seeds
//! (from `SIM_FIRST`, default 0). It also limits the search for injected faults.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use crate::forwarding::{Fault, Figure, Figures, run};
use crate::seeds;

/// Default number of seeds.
const SEEDS: u64 = 100;
/// Number of seeds within which an injected fault must be detected.
const ENOUGH: u64 = 300;

#[test]
fn commands_run_once_and_in_order() {
    let seeds = seeds::seeds(SEEDS);
    let (failed, figures) = seeds::search(seeds.clone(), |it| run(it, Fault::None), Figures::add);
    println!("seeds {seeds:?}: {figures:?}");
    if let Some((seed, failure)) = failed {
        panic!("SIM_SEED={seed}: {failure}");
    }
    if seeds.end - seeds.start >= SEEDS {
        for figure in Figure::ALL {
            assert!(figures.of(figure) >= SEEDS / 10, "{figure:?} is too rare");
        }
    }
}

#[test]
fn each_fault_is_detected_by_its_check() {
    for (fault, violation) in Fault::NOTICEABLE {
        seeds::detect_all(&[fault], &[], ENOUGH, |seeds, fault| {
            let run = |seed| match run(seed, fault) {
                Err(failure) if failure.violation == violation => Err(failure),
                _ => Ok(()),
            };
            seeds::search(seeds, run, |(), ()| ()).0
        });
    }
}
