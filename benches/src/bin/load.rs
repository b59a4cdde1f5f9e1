//! Runs load scenarios against servers and prints a table for each. See README.md beside Cargo.toml.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

use darter_benches::Failure;
use darter_benches::contestant::Contestant;
use darter_benches::scenario::{CONNECTIONS, Plan, Scenario, check_row};
use darter_benches::table::Table;

const USAGE: &str = "usage: load [--server NAME=PATH[ ARGS]].. [--scenario NAME].. [--row NAME].. [--command NAME].. [--seconds N] \
                     [--rounds N] [--keys N] [--growth-keys N] [--pipeline N].. [--cores N].. [--connections N] [--io-threads N] \
                     [--processors N] [--format text|markdown] [--chart FILE.svg]";

/// The command line.
struct Options {
    plan: Plan,
    scenarios: Vec<Scenario>,
    format: fn(&Table) -> String,
}

fn main() -> ExitCode {
    // `cargo run` passes on the compiler's huge pages from .cargo/config.toml, which would inflate the memory of the peers.
    // SAFETY: there is only one thread yet.
    unsafe { std::env::remove_var("MALLOC_CONF") };
    match run(std::env::args().skip(1)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            // There is no other place to report a failed write.
            let _ = writeln!(std::io::stderr(), "{why}");
            ExitCode::FAILURE
        }
    }
}

fn run(words: impl Iterator<Item = String>) -> Result<(), Failure> {
    let options = read(words)?;
    let (mut out, mut skipped) = (std::io::stdout(), 0);
    for scenario in &options.scenarios {
        let table = scenario.run(&options.plan)?;
        skipped += table.skipped();
        write!(out, "{}", (options.format)(&table))?;
        out.flush()?;
    }
    let count = options.scenarios.len();
    Ok(writeln!(
        out,
        "\nscenarios: {count}, skipped parts: {skipped}"
    )?)
}

fn usage() -> Failure {
    let names = Scenario::ALL.map(Scenario::name).join(" ");
    format!("{USAGE}\nscenarios: {names}").into()
}

fn read(mut words: impl Iterator<Item = String>) -> Result<Options, Failure> {
    let mut plan = Plan {
        contestants: Vec::new(),
        length: Duration::from_secs(5),
        rounds: 3,
        keys: 1_000_000,
        growth_keys: 20_000_000,
        pipelines: None,
        shards: Vec::new(),
        commands: Vec::new(),
        connections: CONNECTIONS as usize,
        io_threads: None,
        processors: None,
        chart: None,
    };
    let mut scenarios = Vec::new();
    let mut format: fn(&Table) -> String = Table::to_string;
    while let Some(option) = words.next() {
        let value = words.next().ok_or_else(usage)?;
        match option.as_str() {
            "--server" => plan.contestants.push(value.parse()?),
            "--scenario" => scenarios.push(value.parse()?),
            "--seconds" => plan.length = Duration::try_from_secs_f64(number(&value)?)?,
            "--rounds" => plan.rounds = number(&value)?,
            "--keys" => plan.keys = number(&value)?,
            "--cores" => plan.shards.push(number(&value)?),
            "--command" => plan.commands.push(value),
            "--row" => {
                check_row(&value)?;
                plan.commands.push(value);
            }
            "--growth-keys" => plan.growth_keys = number(&value)?,
            "--pipeline" => plan.pipelines.get_or_insert_default().push(number(&value)?),
            "--connections" => plan.connections = number(&value)?,
            "--io-threads" => plan.io_threads = Some(number(&value)?),
            "--processors" => plan.processors = Some(number(&value)?),
            "--chart" => plan.chart = Some(value.into()),
            "--format" if value == "text" => format = Table::to_string,
            "--format" if value == "markdown" => format = Table::markdown,
            _ => return Err(usage()),
        }
    }
    if plan.contestants.is_empty() {
        plan.contestants.push(our_own()?);
    }
    // The reference comes last, unless a given server has its name. Rates need none.
    if scenarios != [Scenario::Rates]
        && !plan
            .contestants
            .iter()
            .any(|contestant| contestant.name == "redis")
    {
        plan.contestants
            .push(Contestant::new("redis", Path::new("redis-server"), &[]));
    }
    if scenarios.is_empty() {
        scenarios = Scenario::ALL.to_vec();
    }
    Ok(Options {
        plan,
        scenarios,
        format,
    })
}

/// The darter binary that was built with the same profile.
fn our_own() -> Result<Contestant, Failure> {
    let path = std::env::current_exe()?.with_file_name("darter");
    if !path.exists() {
        return Err(format!("no {}: build it, or name a server", path.display()).into());
    }
    Ok(Contestant::new("darter", &path, &[]))
}

/// Parses a number above zero.
fn number<T: FromStr + Default + PartialEq>(word: &str) -> Result<T, Failure> {
    let number = word.parse().ok().filter(|number| *number != T::default());
    number.ok_or_else(|| format!("a number above zero expected, not {word:?}").into())
}
