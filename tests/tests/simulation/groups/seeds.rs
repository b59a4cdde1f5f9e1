//! Runs many seeds. That takes minutes without optimization, so `tests/run` does it in idle time.

use std::path::Path;

use darter_tests::seeds::seeds;
use darter_tests::simulation::groups::runner::{self, Report};

use super::PROGRAM;

const SEEDS: u64 = 200;

/// Seeds beyond [`SEEDS`] that reach rare states.
const RARE: [u64; 31] = [
    242,    // A FAILOVER to a replica with priority 0.
    1678,   // A promotion while a replica with newer data is starting.
    1858,   // A primary and its successor that follow each other.
    2208,   // A member that is shut down during its load.
    2396,   // A restart right after a FAILOVER, which the Sentinels have missed.
    2932,   // A primary whose files have an old list of members.
    3240,   // A failed snapshot, after which no write reaches a save point.
    3797,   // A replica that has missed the last epoch of its primary.
    10306,  // Sharded messages while their slot moves.
    100559, // A replica that is promoted without any stream after its full sync.
    101831, // A FAILOVER whose target is lost before the Sentinels have noticed it.
    102982, // Two planned switches that both give way to a FAILOVER.
    103730, // Subscribers at the end of a chain, after a REPLICAOF and a freed backlog.
    105086, // A member with priority 0 that has the newest data, while another one is gone for good.
    106468, // A promoted replica that fetches newer data, and so follows its own replica.
    109266, // A member that is shut down at the very end of its load.
    111652, // A replica whose AOF has lost the label of its first write.
    300473, // Sharded messages for a node that is cut off while their slot moves there and back.
    300575, // A kill after a diskless load, with no write since.
    303805, // Subscribers of a replica that is detached, emptied, and attached to the same primary again.
    306153, // A primary that returns at a new address, while a replica's old connection stays silent.
    400185, // A forgotten replica that reaches a restarted primary before the replica with the data.
    400454, // A power cut after a full sync, with no save since.
    404287, // An only replica that is down for longer than `forget-after`, and returns after the primary is lost.
    405342, // A replica without a link that is promoted while its primary is loading.
    407504, // A kill of a replica between a diskless load and the end of its rewrite.
    407828, // An XREAD on two streams that waits while MIGRATE moves them, slowly.
    409179, // A member that can't delete the mark of its clean shutdown, while another one is gone for good.
    409193, // A primary that dies in a planned switch, while a replica with newer data returns.
    409720, // A primary that waits for its replica at a shutdown for longer than `down-after`.
    410552, // A planned switch while the primary fetches the newer data of another replica.
];

fn assert_no_violation(reports: impl IntoIterator<Item = (u64, Report)>) {
    let failures = reports.into_iter().filter_map(|(seed, report)| {
        let violation = report.violation?;
        Some(format!("seed {seed} breaks {violation}\n"))
    });
    let failures = String::from_iter(failures);
    assert!(
        failures.is_empty(),
        "{failures}`{PROGRAM} SEED` prints the story of a seed"
    );
}

#[test]
fn fixed_seeds_break_no_rule() {
    let program = Path::new(PROGRAM);
    let reports = runner::run_all(program, 0..SEEDS);
    assert_eq!(reports.len() as u64, SEEDS);
    let rare = RARE.map(|seed| (seed, runner::run(program, seed, &[])));
    assert_no_violation(reports.into_iter().chain(rare));
}

#[test]
#[ignore = "takes minutes; `SIM_FIRST` and `SIM_SEEDS` choose the seeds"]
fn new_seeds_break_no_rule() {
    assert_no_violation(runner::run_all(Path::new(PROGRAM), seeds(SEEDS)));
}
