//! Runs seeds of the simulation of groups and clusters.
//!
//! `simulate_groups 17` prints the story of one seed, reduced to the events that matter. `simulate_groups 0..1000` prints a line
//! for each seed.

#![allow(clippy::print_stdout, reason = "it is a program for a terminal")]

use std::process::ExitCode;

use darter_tests::simulation::groups::runner::{self, RUN_HERE, Report};

/// Number of seeds whose lines are printed together, so that a long run which is interrupted has shown most of its results.
const BATCH: u16 = 500;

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
    let Some((first, end)) = seeds.split_once("..") else {
        let seed = seeds.parse().ok()?;
        return Some(vec![print(seed, runner::reduce(&program, seed))]);
    };
    let (first, end): (u64, u64) = (first.parse().ok()?, end.parse().ok()?);
    let batches = (first..end).step_by(BATCH.into());
    let reports = batches.flat_map(|first| {
        runner::run_all(&program, first..end.min(first.saturating_add(BATCH.into())))
    });
    Some(reports.map(|(seed, report)| print(seed, report)).collect())
}

fn print(seed: u64, report: Report) -> Report {
    let verdict = report.violation.as_ref();
    let verdict = verdict.map_or("ok".to_owned(), ToString::to_string);
    println!("{}{seed} {verdict} ({})", report.story, report.figures);
    report
}
