//! Runs the simulation of a cluster for many seeds.
//!
//! `SIM_SEED=7` runs one seed and prints the shortest failing run, if there is one. `SIM_SEEDS=100000` runs this number of
//! seeds (from `SIM_FIRST`, default 0) and prints statistics. It also limits the search for injected faults.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::ops::Range;

use crate::cluster::{Failure, Fault, Figures, TROUBLES, of_darter, of_redis, run, shortest};
use crate::seeds;

/// Default number of seeds for each test.
const SEEDS: u64 = 24;
/// Number of seeds within which an injected fault must be detected.
const ENOUGH: u64 = 2000;

fn search(seeds: Range<u64>, fault: Fault) -> (Option<(u64, Failure)>, Figures) {
    seeds::search(seeds, |seed| run(seed, TROUBLES, fault), Figures::add)
}

#[test]
fn all_nodes_agree_and_no_confirmed_write_is_lost() {
    let search = |seeds| search(seeds, Fault::None);
    let Some(figures) = seeds::pass_all(SEEDS, search, |seed| shortest(seed, Fault::None)) else {
        return;
    };
    let counts = [
        figures.votes,
        figures.promotions,
        figures.crashes,
        figures.confirmed,
        figures.swaps,
        figures.amnesias,
        figures.moves,
        figures.replacements,
    ];
    assert!(
        counts.iter().all(|count| *count as u64 > SEEDS / 8),
        "some events are too rare: {figures:?}"
    );
}

#[test]
fn every_injected_fault_is_detected() {
    let faults = Fault::NOTICEABLE.map(|(fault, _)| fault);
    seeds::detect_all(&faults, &Fault::NOTICEABLE, ENOUGH, |seeds, fault| {
        search(seeds, fault).0
    });
}

#[test]
fn a_cluster_sends_no_more_than_redis() {
    compare_traffic(20);
}

#[test]
#[ignore = "takes long without optimization"]
fn soak_a_large_cluster_sends_no_more_than_redis() {
    compare_traffic(200);
}

fn compare_traffic(nodes: usize) {
    let (node_timeout, seconds) = (15_000, 40);
    let (ours, theirs) = (
        of_darter(nodes, node_timeout, seconds),
        of_redis(nodes, node_timeout, seconds),
    );
    println!("{nodes} nodes: {ours:?}, Redis {theirs:?}");
    assert!(ours.messages <= theirs.messages, "{nodes} nodes");
    assert!(ours.silence < node_timeout, "{nodes} nodes: {ours:?}");
}
