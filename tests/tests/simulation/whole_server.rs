//! Runs the whole server on a simulated machine for many seeds. `SIM_SEED=7` runs one seed, and
//! `SIM_SEEDS=100000` this number of seeds from `SIM_FIRST`.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::collections::BTreeSet;
use std::ops::Range;

use darter_tests::seeds;
use darter_tests::simulation::Failure;
use darter_tests::simulation::whole::{
    Defect, Figures, Forgery, copies, describe, protocol, refused, run, shutdown,
};

/// Default number of seeds.
const SEEDS: u64 = 200;

/// Default number of seeds with clients that use the whole protocol. These runs are shorter.
const PROTOCOL_SEEDS: u64 = 600;

fn add(sum: &mut Figures, one: Figures) {
    one.into_iter()
        .for_each(|(name, count)| *sum.entry(name).or_default() += count);
}

fn search(seeds: Range<u64>, defect: Option<Defect>) -> (Option<(u64, Failure)>, Figures) {
    seeds::search(seeds, |seed| run(seed, defect), add)
}

/// Runs the seeds, by default `usual` ones, and checks that they reach each case that `run` counts.
fn pass_seeds(usual: u64, run: fn(u64) -> Result<Figures, Failure>, describe: fn(u64) -> String) {
    let seeds = seeds::seeds(usual);
    let (failed, figures) = seeds::search(seeds.clone(), run, add);
    println!("seeds {seeds:?}: {figures:?}");
    if let Some((seed, failure)) = failed {
        panic!("SIM_SEED={seed}: {failure}\n{}", describe(seed));
    }
    for (name, count) in figures {
        assert!(
            seeds.end - seeds.start < usual || count >= 10,
            "only {count} {name}"
        );
    }
}

fn assert_passes(run: Result<Figures, Failure>) {
    if let Err(failure) = run {
        panic!("{failure}");
    }
}

#[test]
fn features_keep_their_promises_together() {
    pass_seeds(SEEDS, |seed| run(seed, None), describe);
}

/// In this run, the pause of a leaving client's socket waits for a sync of the AOF.
#[test]
fn a_client_moves_as_soon_as_its_held_output_has_left() {
    assert_passes(run(39_239, None));
}

/// In this run, the last client that is to leave a core can't be moved.
#[test]
fn a_core_sleeps_after_its_last_departure_has_failed() {
    assert_passes(run(1_011_795, None));
}

/// In this run, a transaction on the only serving core waits for a cold value halfway, and a parked core still has work for an index.
#[test]
fn a_parked_core_shows_no_half_transaction_to_queries() {
    assert_passes(run(1_036_157, None));
}

#[test]
fn entries_that_arrive_after_the_last_reader_has_left_are_merged() {
    assert_passes(protocol::run(1_010_591));
}

/// In this run, a slow script follows in the tick in which all cores have confirmed the link of a blocking pop.
#[test]
fn a_second_look_takes_no_job_for_a_worker_that_has_left() {
    assert_passes(protocol::run(2_009_842));
}

/// In this run, the server reads a worker's pop only after slow commands, and after the job.
#[test]
fn a_worker_is_judged_from_the_moment_at_which_its_pop_is_read() {
    assert_passes(protocol::run(2_027_625));
}

/// In this run, a slow script begins while a message is being sent.
#[test]
fn a_subscriber_is_not_behind_because_of_a_slow_command() {
    assert_passes(protocol::run(2_011_472));
}

#[test]
fn clients_of_the_whole_protocol_lose_nothing() {
    pass_seeds(PROTOCOL_SEEDS, protocol::run, protocol::describe);
}

#[test]
fn only_abort_or_a_failure_ends_the_last_snapshot_early() {
    let seeds = seeds::seeds(SEEDS);
    let run = |seed| shutdown::run(seed).map(|case| BTreeSet::from([case]));
    let (failed, cases) = seeds::search(seeds.clone(), run, |all, one| all.extend(one));
    if let Some((seed, failure)) = failed {
        panic!("SIM_SEED={seed}: {failure}");
    }
    for state in shutdown::STATES {
        for event in shutdown::EVENTS {
            let is_covered = cases.contains(&shutdown::Case { state, event });
            // After the snapshot nothing needs the disk, unless there is an AOF.
            let is_void = state == "ending" && event == shutdown::Event::FullDisk;
            assert!(
                seeds.end - seeds.start < SEEDS || is_covered || is_void,
                "no {event:?} while {state}"
            );
        }
    }
}

#[test]
fn files_and_replicas_agree_with_the_replies() {
    let (failed, ()) = seeds::search(seeds::seeds(SEEDS), copies::run, |(), ()| ());
    if let Some((seed, failure)) = failed {
        panic!("SIM_SEED={seed}: {failure}");
    }
}

#[test]
fn a_seed_repeats_its_run() {
    for seed in seeds::seeds(15).take(500) {
        let [first, second] = [(); 2].map(|()| run(seed, None).map_err(|it| it.to_string()));
        assert_eq!(first, second, "SIM_SEED={seed}");
        let [first, second] = [(); 2].map(|()| protocol::run(seed).map_err(|it| it.to_string()));
        assert_eq!(first, second, "SIM_SEED={seed}");
    }
}

#[test]
fn a_machine_that_breaks_its_promises_is_detected() {
    let defects = [Defect::SkewedClocks, Defect::LostWakeUps];
    seeds::detect_all(&defects, &[], SEEDS, |seeds, defect| {
        search(seeds, Some(defect)).0
    });
}

#[test]
fn a_history_that_breaks_a_rule_of_the_order_is_refused() {
    let mut missed = Forgery::ALL.to_vec();
    for seed in 0..10 * SEEDS {
        let found =
            refused(seed, &missed).unwrap_or_else(|failure| panic!("SIM_SEED={seed}: {failure}"));
        for forgery in missed.extract_if(.., |forgery| found.contains(forgery)) {
            println!("{forgery:?}: seed {seed}");
        }
        if missed.is_empty() {
            return;
        }
    }
    panic!("never refused: {missed:?}");
}
