//! Sends the same random commands to Darter and redis-server, and compares all replies. `REDIS_SERVER` names the program,
//! preferably of version 7.2; the default is the installed one.
//!
//! `DIFFERENTIAL_SEED` and `DIFFERENTIAL_COMMANDS` override the defaults. The binary `differential` is for long runs.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use darter_tests::differential::{Options, Outcome, run};
use darter_tests::real::crowd::number;

#[test]
#[ignore = "starts servers"]
fn with_redis_version_7_all_replies_equal_those_of_redis_7() {
    compare(None);
}

pub(super) fn compare(program: Option<std::path::PathBuf>) {
    let options = Options {
        program,
        seed: number("DIFFERENTIAL_SEED", 1),
        commands: number("DIFFERENTIAL_COMMANDS", 100_000),
        ..Options::default()
    };
    let outcome = run(&options);
    let Outcome {
        reference,
        commands,
        errors,
        ..
    } = &outcome;
    println!("redis {reference}: {commands} commands, {errors} errors");
    assert!(
        outcome.missing.is_empty(),
        "commands without a case: {:?}",
        outcome.missing
    );
    let mismatches: String = outcome.mismatches.iter().map(ToString::to_string).collect();
    assert!(mismatches.is_empty(), "{mismatches}");
    assert!(outcome.commands >= options.commands && outcome.errors * 2 < outcome.commands);
}
