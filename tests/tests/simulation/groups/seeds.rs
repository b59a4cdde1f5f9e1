//! Runs many seeds. That takes minutes without optimization, so `tests/run` does it in idle time.

use std::collections::BTreeMap;
use std::path::Path;

use darter_tests::seeds::seeds;
use darter_tests::simulation::groups::{Rule, runner};

use super::PROGRAM;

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
        cause: "a replica of a cluster that has no data, as during a full sync, does not stand for election",
        rule: Rule::AcceptsWrites,
        seeds: &[29, 37, 2787],
    },
    KnownFault {
        cause: "switches by Sentinels that overlap with a restart lose writes",
        rule: Rule::PlannedChange,
        seeds: &[1160],
    },
    KnownFault {
        cause: "a member that restarts from a snapshot serves before it has heard the other members",
        rule: Rule::NoOlderData,
        seeds: &[1258],
    },
    KnownFault {
        cause: "plain-port delivers the sharded messages of two owners in any order",
        rule: Rule::MessagesInOrder,
        seeds: &[10306],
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
#[ignore = "takes minutes; `SIM_FIRST` and `SIM_SEEDS` choose the seeds"]
fn new_seeds_break_only_rules_with_known_faults() {
    let reports = runner::run_all(Path::new(PROGRAM), seeds(SEEDS));
    let surprises = Vec::from_iter(reports.into_iter().filter_map(|(seed, report)| {
        let violation = report.violation?;
        let is_known = KNOWN_FAULTS
            .iter()
            .any(|fault| fault.rule == violation.rule);
        (!is_known).then(|| format!("seed {seed} breaks {violation}"))
    }));
    assert!(surprises.is_empty(), "{}", surprises.join("\n"));
}
