//! Real servers and Sentinels under random faults. `tests/src/simulation/groups/README.md` describes the runs.

use std::collections::BTreeMap;
use std::path::Path;

use darter_tests::simulation::groups::{Rule, runner};

const PROGRAM: &str = env!("CARGO_BIN_EXE_simulate_groups");
const SEEDS: u64 = 200;

/// A fault of the product that is not mended yet.
struct KnownFault {
    cause: &'static str,
    rule: Rule,
    seeds: &'static [u64],
}

/// Seeds beyond [`SEEDS`] show rarer faults, and that their rules can fail.
const KNOWN_FAULTS: &[KnownFault] = &[
    KnownFault {
        cause: "a replica of a cluster that has had no link since its start never stands for election",
        rule: Rule::AcceptsWrites,
        seeds: &[24],
    },
    KnownFault {
        cause: "Sentinels that don't know of a FAILOVER undo it when the former primary stops",
        rule: Rule::PlannedChange,
        seeds: &[156],
    },
    KnownFault {
        cause: "a server without persistence loads the file of its last full sync",
        rule: Rule::NoStaleCache,
        seeds: &[159],
    },
    KnownFault {
        cause: "SCAN on plain-port waits until the primary has had a write",
        rule: Rule::OneAnswer,
        seeds: &[265],
    },
    KnownFault {
        cause: "CLUSTER FAILOVER takes a replica that waits for its full sync for caught up",
        rule: Rule::NewestTakesOver,
        seeds: &[299],
    },
    KnownFault {
        cause: "Sentinels name the former primary for half a minute after FAILOVER",
        rule: Rule::ShortPause,
        seeds: &[435],
    },
    KnownFault {
        cause: "a primary trusts its AOF, however old it is",
        rule: Rule::NoOlderData,
        seeds: &[659],
    },
];

#[test]
fn exactly_the_seeds_with_known_faults_break_a_rule() {
    let mut known = BTreeMap::new();
    for fault in KNOWN_FAULTS {
        known.extend(fault.seeds.iter().map(|seed| (*seed, fault)));
    }
    let program = Path::new(PROGRAM);
    let mut reports = runner::run_all(program, 0..SEEDS);
    assert_eq!(reports.len() as u64, SEEDS);
    reports.extend(
        known
            .range(SEEDS..)
            .map(|(seed, _)| (*seed, runner::run(program, *seed, &[]))),
    );
    let surprises = reports.into_iter().filter_map(|(seed, report)| {
        match (report.violation, known.get(&seed)) {
            (None, None) => None,
            (Some(violation), Some(fault)) if violation.rule == fault.rule => None,
            (Some(violation), _) => Some(format!("seed {seed} breaks {violation}")),
            (None, Some(fault)) => {
                Some(format!("seed {seed} no longer shows that {}", fault.cause))
            }
        }
    });
    let surprises = Vec::from_iter(surprises).join("\n");
    assert!(
        surprises.is_empty(),
        "{surprises}\n`{PROGRAM} SEED` prints the story of a seed"
    );
}

#[test]
fn a_seed_repeats_its_bytes_and_logs() {
    let mut stories = String::new();
    for seed in [1, 8, 24] {
        let [first, second] = [(); 2].map(|()| runner::run(Path::new(PROGRAM), seed, &[]));
        assert_eq!(first, second, "seed {seed}");
        stories += &first.story;
    }
    assert!(stories.contains(": Group") && stories.contains(": Cluster"));
}

#[test]
fn a_failure_is_reduced_to_the_events_that_matter() {
    let (program, seed) = (Path::new(PROGRAM), 159);
    let [whole, reduced] = [
        runner::run(program, seed, &[]),
        runner::reduce(program, seed),
    ];
    let events = |story: &str| story.matches("==>").count();
    assert_eq!(
        reduced.violation.map(|violation| violation.rule),
        Some(Rule::NoStaleCache)
    );
    assert!(
        events(&reduced.story) < events(&whole.story),
        "{}",
        reduced.story
    );
}
