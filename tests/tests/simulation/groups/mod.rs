//! Real servers and Sentinels under random faults. `tests/src/simulation/groups/README.md` describes the runs.

mod seeds;

use std::path::Path;

use darter_tests::simulation::groups::runner::{self, Report};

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
fn a_story_is_reduced_to_the_events_that_matter() {
    let (program, seed) = (Path::new(PROGRAM), 2);
    let has_failover = |report: &Report| report.story.contains("+odown").then_some(());
    let whole = runner::run(program, seed, &[]);
    let reduced = runner::reduce_by(program, seed, has_failover);
    let power_cuts = |report: &Report| report.story.matches("loses power").count();
    assert!(power_cuts(&whole) > 1, "{}", whole.story);
    assert_eq!(power_cuts(&reduced), 1, "{}", reduced.story);
    assert!(
        !reduced.story.contains("gets SENTINEL"),
        "{}",
        reduced.story
    );
}
