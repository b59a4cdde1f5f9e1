//! Runs the simulation of a cluster with `replicas-before-reply`. It has the variables of `cluster.rs`.
#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use crate::cluster::acknowledged::{run, run_without_definitions};
use crate::cluster::{Failure, Fault};
use crate::seeds;

use super::moves::add;

/// Default number of seeds.
const SEEDS: u64 = 300;

#[test]
fn a_cluster_loses_no_acknowledged_write() {
    let seeds = seeds::seeds(SEEDS);
    let (failed, tally) = seeds::search(seeds.clone(), |seed| run(seed, Fault::None, false).0, add);
    println!("seeds {seeds:?}: {tally:?}");
    if let Some((seed, failure)) = failed {
        panic!(
            "SIM_SEED={seed}: {failure}\n{}",
            run(seed, Fault::None, true).1.join("\n")
        );
    }
    for name in [
        "elections",
        "restarts of all",
        "lost data",
        "replaced",
        "changes of indexes",
        "needed a person",
        "struck in failover-granted",
    ] {
        assert!(
            seeds.end - seeds.start < SEEDS || tally.get(name) > Some(&5),
            "too rare: {name}"
        );
    }
}

#[test]
fn rare_orders_of_moves_and_restarts_lose_nothing() {
    for seed in [
        236, 632, 1025, 4674, 8773, 12515, 23008, 29905, 30678, 40689, 45840,
    ] {
        if let Err(failure) = run_without_definitions(seed) {
            panic!("SIM_SEED={seed}: {failure}");
        }
    }
}

/// A new replica is promoted with stray keys or without a list of members, or gets the PINGs for its lost predecessor.
#[test]
fn rare_histories_of_new_nodes_heal() {
    for seed in [112, 994, 1125, 1270, 5041] {
        if let Err(failure) = run_without_definitions(seed) {
            panic!("SIM_SEED={seed}: {failure}");
        }
    }
}

#[test]
fn a_source_that_takes_its_slots_back_rejoins_its_successor() {
    if let Err(failure) = run_without_definitions(8054) {
        panic!("{failure}");
    }
}

/// A new node knows only some owners; a primary is flushed while only it has the last change; a new replica has the data but
/// neither the list of members nor the report of its primary.
#[test]
fn rare_histories_with_changes_of_indexes_heal() {
    for seed in [409, 1289, 1569, 4876] {
        if let Err(failure) = run(seed, Fault::None, false).0 {
            panic!("SIM_SEED={seed}: {failure}");
        }
    }
}

#[test]
fn a_former_primary_that_elects_itself_stays_behind_the_fence() {
    if let Err(failure) = run(16423, Fault::None, false).0 {
        panic!("{failure}");
    }
}

#[test]
fn early_replies_and_ordinary_elections_are_detected() {
    let search = |fault| seeds::search(0..2000, |seed| run(seed, fault, false).0, add).0;
    assert!(matches!(
        search(Fault::ReplyEarly),
        Some((_, Failure::LostWrite(_)))
    ));
    assert!(search(Fault::MembersUnknown).is_some());
    assert!(matches!(
        search(Fault::FenceAssumed),
        Some((_, Failure::LostWrite(_)))
    ));
}

#[test]
fn unconditional_changes_of_indexes_and_nodes_that_stay_behind_are_detected() {
    for fault in [Fault::VersionIgnored, Fault::FetchSkipped] {
        let (failed, _) = seeds::search(0..2000, |seed| run(seed, fault, false).0, add);
        assert!(
            matches!(failed, Some((_, Failure::Definitions(_)))),
            "{fault:?}: {failed:?}"
        );
    }
}
