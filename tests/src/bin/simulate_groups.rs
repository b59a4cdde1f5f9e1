//! Runs seeds of the simulation of groups and clusters.
//!
//! `simulate_groups 17` prints the story of one seed, reduced to the events that matter. `simulate_groups 0..1000` prints a line
//! for each seed.

#![allow(clippy::print_stdout, reason = "it is a program for a terminal")]

use std::process::ExitCode;

use darter_tests::simulation::groups::runner::{self, RUN_HERE, Report};

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let arguments = Vec::from_iter(arguments.iter().map(String::as_str));
    match run(&arguments) {
        Some(reports) if reports.iter().all(|report| report.violation.is_none()) => {
            ExitCode::SUCCESS
        }
        Some(_) => ExitCode::FAILURE,
        None => {
            println!("usage: simulate_groups SEED | FIRST..END");
            ExitCode::from(2)
        }
    }
}

/// None if the arguments are wrong.
fn run(arguments: &[&str]) -> Option<Vec<Report>> {
    let program = std::env::current_exe().expect("Linux tells the path of a program");
    let seeds = match arguments {
        [RUN_HERE, seed, left_out @ ..] => {
            let left_out: Option<Vec<_>> =
                left_out.iter().map(|event| event.parse().ok()).collect();
            runner::run_here(seed.parse().ok()?, &left_out?)
        }
        [seeds] => seeds,
        _ => return None,
    };
    let reports = match seeds.split_once("..") {
        Some((first, end)) => runner::run_all(&program, first.parse().ok()?..end.parse().ok()?),
        None => {
            let seed = seeds.parse().ok()?;
            vec![(seed, runner::reduce(&program, seed))]
        }
    };
    for (
        seed,
        Report {
            violation,
            figures,
            story,
        },
    ) in &reports
    {
        let verdict = violation
            .as_ref()
            .map_or("ok".to_owned(), ToString::to_string);
        println!("{story}{seed} {verdict} ({figures})");
    }
    Some(reports.into_iter().map(|(_, report)| report).collect())
}
