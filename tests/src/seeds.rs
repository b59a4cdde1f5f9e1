//! Seeds of simulations, from environment variables. Runs many seeds on all processors, or on `SIM_THREADS`.

use engine::random::Random;
use std::fmt::{Debug, Display};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// Number in an environment variable, if it is set.
///
/// # Panics
/// If it is no number.
pub fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| {
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} is not a number"))
    })
}

/// Seeds selected by `SIM_SEED`, or by `SIM_FIRST` and `SIM_SEEDS`. By default `usual` seeds from 0.
///
/// # Panics
/// If one of the variables is no number.
pub fn seeds(usual: u64) -> Range<u64> {
    if let Some(seed) = number("SIM_SEED") {
        return seed..seed + 1;
    }
    let first = number("SIM_FIRST").unwrap_or(0);
    first..first + number("SIM_SEEDS").unwrap_or(usual)
}

/// Runs seeds until one fails. Returns the lowest failed seed found, and the combined results of the others.
pub fn search<F: Default + Send, E: Send>(
    seeds: Range<u64>,
    run: impl Fn(u64) -> Result<F, E> + Sync,
    add: impl Fn(&mut F, F) + Sync,
) -> (Option<(u64, E)>, F) {
    let next = AtomicU64::new(seeds.start);
    let found: Mutex<(Option<(u64, E)>, F)> = Mutex::new((None, F::default()));
    let work = || loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= seeds.end {
            return;
        }
        let result = run(seed);
        let mut found = found.lock().unwrap_or_else(PoisonError::into_inner);
        match result {
            Ok(figures) => add(&mut found.1, figures),
            Err(failure) => {
                next.store(seeds.end, Ordering::Relaxed);
                if found.0.as_ref().is_none_or(|(first, _)| seed < *first) {
                    found.0 = Some((seed, failure));
                }
            }
        }
    };
    let processors = std::thread::available_parallelism().map_or(2, usize::from);
    let threads = number("SIM_THREADS").map_or(processors, |threads| threads as usize);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    found.into_inner().unwrap_or_else(PoisonError::into_inner)
}

/// Prints the figures of a `search` among [`seeds`]. Returns them if at least the `usual` number of seeds has run, as fewer
/// may miss rare events. `shortest` returns the length, log and failure of the shortest failing run of a seed.
///
/// # Panics
/// If a seed fails.
#[allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]
pub fn pass_all<F: Debug, E: Display>(
    usual: u64,
    search: impl FnOnce(Range<u64>) -> (Option<(u64, E)>, F),
    shortest: impl FnOnce(u64) -> Option<(usize, Vec<String>, E)>,
) -> Option<F> {
    let seeds = seeds(usual);
    let (failed, figures) = search(seeds.clone());
    println!("seeds {seeds:?}: {figures:?}");
    if let Some((seed, failure)) = failed {
        let log = match shortest(seed) {
            Some((steps, lines, end)) => {
                format!("after {steps} steps\n{}\n{end}", lines.join("\n"))
            }
            None => "it did not fail again".to_owned(),
        };
        panic!("SIM_SEED={seed}: {failure}\n{log}");
    }
    (seeds.end - seeds.start >= usual).then_some(figures)
}

/// Searches a failing seed for each fault, among `SIM_SEEDS` or else `enough`. A search begins at 0, or at the seed in `known`,
/// which only saves time for faults that few seeds detect.
///
/// # Panics
/// If a fault is not detected.
#[allow(
    clippy::print_stdout,
    reason = "the seeds are needed to update `known`"
)]
pub fn detect_all<F: Copy + Debug + PartialEq, E: Display>(
    faults: &[F],
    known: &[(F, u64)],
    enough: u64,
    search: impl Fn(Range<u64>, F) -> Option<(u64, E)>,
) {
    let (most, mut missed) = (number("SIM_SEEDS").unwrap_or(enough), Vec::new());
    for fault in faults {
        let first = known.iter().find(|it| it.0 == *fault).map_or(0, |it| it.1);
        match search(first..first + most, *fault) {
            Some((seed, failure)) => println!(
                "{fault:?}: seed {seed}, {}",
                failure.to_string().lines().next().unwrap_or_default()
            ),
            None => missed.push(fault),
        }
    }
    assert!(
        missed.is_empty(),
        "not detected in {most} seeds: {missed:?}"
    );
}

/// A random one of `choices`.
pub(crate) fn one_of<T: Copy>(dice: &mut Random, choices: &[T]) -> T {
    choices[dice.below(choices.len() as u64) as usize]
}
