//! Real servers and Sentinels under random faults. `tests/src/simulation/groups/README.md` describes the runs.

mod seeds;

use std::path::Path;

use darter_tests::simulation::groups::{Rule, runner};

const PROGRAM: &str = env!("CARGO_BIN_EXE_simulate_groups");

#[test]
fn a_seed_repeats_its_bytes_and_logs() {
    let mut stories = String::new();
    for seed in [2, 32] {
        let [first, second] = [(); 2].map(|()| runner::run(Path::new(PROGRAM), seed, &[]));
        assert_eq!(first, second, "seed {seed}");
        stories += &first.story;
    }
    assert!(stories.contains(": Group") && stories.contains(": Cluster"));
}

#[test]
fn a_failure_is_reduced_to_the_events_that_matter() {
    let (program, seed) = (Path::new(PROGRAM), 1160);
    let [whole, reduced] = [
        runner::run(program, seed, &[]),
        runner::reduce(program, seed),
    ];
    let events = |story: &str| story.matches("==>").count();
    assert_eq!(
        reduced.violation.map(|violation| violation.rule),
        Some(Rule::PlannedChange)
    );
    assert!(
        events(&reduced.story) < events(&whole.story),
        "{}",
        reduced.story
    );
}
