//! Scenarios with remote clients: the loads of applications, synthetic and real, on Darter and its peers.

mod common_path;
mod counts;
mod many_shards;
mod neighbour;
mod rows;
mod saturated;
mod settings;
mod subscribers;
mod testbed;
mod tls;

use std::collections::BTreeSet;
use std::io::Write;
use std::time::{Duration, Instant};

use rows::{APPLICATIONS, MEMTIER, MESSAGES, Row, SCALING, SEVERAL_KEYS};
use testbed::{Column, Group, Testbed, Turn, Writes};

use super::Plan;
use crate::Failure;
use crate::chart::Chart;
use crate::machine;
use crate::network::Network;
use crate::sample::{median, paired};
use crate::table::{Table, figure};

const SHARDS: [u16; 3] = [1, 2, 8];

/// The scenario `applications`.
pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "applications", |testbed| {
        let (table, chart) = costs(testbed, "applications", APPLICATIONS, Writes::InMemory)?;
        draw(plan, &chart.svg())?;
        Ok(table)
    })
}

/// The scenario `logged`.
pub(super) fn run_logged(plan: &Plan) -> Result<Table, Failure> {
    let title = "logged (appendonly yes and a replica)";
    remotely(plan, "logged", |testbed| {
        Ok(costs(testbed, title, APPLICATIONS, Writes::Logged)?.0)
    })
}

/// The scenario `memtier`.
pub(super) fn run_memtier(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "memtier", |testbed| {
        Ok(costs(testbed, "memtier", MEMTIER, Writes::InMemory)?.0)
    })
}

/// The scenario `messages`.
pub(super) fn run_messages(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "messages", |testbed| {
        Ok(costs(testbed, "messages", MESSAGES, Writes::InMemory)?.0)
    })
}

/// The scenario `scaling`.
pub(super) fn run_scaling(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "scaling", scaling)
}

/// The scenario `neighbour`.
pub(super) fn run_neighbour(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "neighbour", neighbour::run)
}

/// The scenario `saturated`.
pub(super) fn run_saturated(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "saturated", saturated::run)
}

/// The scenario `tls`.
pub(super) fn run_tls(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "tls", tls::run)
}

/// The scenario `counts`.
pub(super) fn run_counts(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "counts", counts::run)
}

/// The scenario `light`.
pub(super) fn run_light(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "light", many_shards::light)
}

/// The scenario `serial`.
pub(super) fn run_serial(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "serial", many_shards::serial)
}

/// The scenario `sort`.
pub(super) fn run_sort(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "sort", many_shards::beside_sort)
}

/// The scenario `limit`.
pub(super) fn run_limit(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "limit", common_path::limit)
}

/// The scenario `latency`.
pub(super) fn run_latency(plan: &Plan) -> Result<Table, Failure> {
    remotely(plan, "latency", common_path::latency)
}

fn draw(plan: &Plan, svg: &str) -> Result<(), Failure> {
    if let Some(path) = &plan.chart {
        std::fs::write(path, svg).map_err(|why| format!("{}: {why}", path.display()))?;
    }
    Ok(())
}

/// Checks that `name` selects a row with remote clients.
///
/// # Errors
/// There is no such row.
pub fn check_row(name: &str) -> Result<(), Failure> {
    let rows = [
        APPLICATIONS,
        SCALING,
        MEMTIER,
        MESSAGES,
        SEVERAL_KEYS,
        rows::SETTINGS,
        rows::KINDS,
    ]
    .into_iter()
    .flatten();
    let names: Vec<&str> = rows.map(|row| row.name).collect();
    match names.contains(&name) {
        true => Ok(()),
        false => Err(format!("no row {name:?}; there are {}", names.join(" ")).into()),
    }
}

/// Runs `scenario` on two new hosts, or skips it if this machine can't make them.
fn remotely(
    plan: &Plan,
    name: &str,
    scenario: impl FnOnce(&Testbed<'_>) -> Result<Table, Failure> + Send,
) -> Result<Table, Failure> {
    let network = match Network::new() {
        Ok(network) => network,
        Err(why) => return Ok(skipped(name, &why)),
    };
    machine::allow_open_files(1 << 16)?;
    Testbed::run(plan, &network, scenario)
}

fn skipped(name: &str, why: &Failure) -> Table {
    let mut table = Table::new(name, &["load"]);
    table.skip(name, why);
    table
}

/// The numbers of shards that the user has named, or the usual ones.
fn shards(plan: &Plan) -> &[u16] {
    match plan.shards.is_empty() {
        true => &SHARDS,
        false => &plan.shards,
    }
}

/// An empty table with a column for each server.
fn table_of(columns: &[Column], title: &str) -> Table {
    let names = columns.iter().map(|column| column.contestant.name.as_str());
    Table::new(
        title,
        &["load"].into_iter().chain(names).collect::<Vec<_>>(),
    )
}

/// Processor time per request with its ratio to the best peer, and then requests per second.
fn costs(
    testbed: &Testbed<'_>,
    name: &str,
    rows: &[Row],
    writes: Writes,
) -> Result<(Table, Chart), Failure> {
    let columns = testbed.columns(shards(testbed.plan));
    let title = format!("{name}: server CPU per request in us (against the best peer)");
    let mut cpu = table_of(&columns, &title);
    let mut rates = table_of(&columns, &format!("{name}: requests per second"));
    let ours = columns.iter().filter(|it| it.contestant.has_shards());
    let mut chart = Chart {
        title: "Server CPU per request with remote clients; less is better".to_owned(),
        reference: "best peer".to_owned(),
        series: ours.map(|it| it.contestant.name.clone()).collect(),
        groups: Vec::new(),
    };
    let mut conditions = Conditions::begin()?;
    for row in conditions.runnable(testbed.plan, rows, &mut cpu) {
        let turns = conditions.measure(testbed, row, &columns, writes)?;
        let cells = [vec![row.title.to_owned()], cost_cells(&columns, &turns)].concat();
        // A whole table takes minutes.
        writeln!(std::io::stderr(), "{}", cells.join(" | "))?;
        cpu.row(cells);
        let ratios = cost_ratios(&columns, &turns).into_iter().flatten();
        chart.groups.push((row.title.to_owned(), ratios.collect()));
        let cells = turns
            .iter()
            .map(|turns| figure(median_of(turns, |turn| turn.rate)));
        rates.row([row.title.to_owned()].into_iter().chain(cells).collect());
    }
    rates.note(conditions.describe(testbed)?);
    Ok((cpu.followed_by(rates), chart))
}

/// For Darter's columns, the ratio of the time to that of the peer with the lowest median, round by round.
fn cost_ratios(columns: &[Column], turns: &[Vec<Turn>]) -> Vec<Option<f64>> {
    let cpu = |turns: &[Turn]| median_of(turns, |turn| turn.cpu);
    let all = columns
        .iter()
        .map(|it| it.contestant.has_shards())
        .zip(turns);
    let peers = all.clone().filter(|(is_darter, _)| !is_darter);
    let best = peers.min_by(|one, other| cpu(one.1).total_cmp(&cpu(other.1)));
    let ratio = |(is_darter, turns): (bool, &Vec<Turn>)| {
        let (_, best) = best.filter(|_| is_darter)?;
        Some(paired(turns, best, |turn| turn.cpu))
    };
    all.map(ratio).collect()
}

/// The median time of each column, with its ratio.
fn cost_cells(columns: &[Column], turns: &[Vec<Turn>]) -> Vec<String> {
    let times = turns
        .iter()
        .map(|it| figure(median_of(it, |turn| turn.cpu)));
    let cell = |(time, ratio)| match ratio {
        Some(ratio) => format!("{time} ({ratio:.2})"),
        None => time,
    };
    times.zip(cost_ratios(columns, turns)).map(cell).collect()
}

/// Requests per second with their ratio to one shard, and then the processor time of server and client.
fn scaling(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let shards = testbed.plan.shards(&SHARDS);
    let columns = testbed.columns(&shards);
    let mut rates = table_of(&columns, "scaling: requests per second (against one shard)");
    let mut cpu = table_of(&columns, "scaling: CPU per request in us, server / client");
    let mut conditions = Conditions::begin()?;
    for row in conditions.runnable(testbed.plan, SCALING, &mut rates) {
        let turns = conditions.measure(testbed, row, &columns, Writes::InMemory)?;
        let (mut rate_cells, mut cpu_cells) =
            (vec![row.title.to_owned()], vec![row.title.to_owned()]);
        let mut one_shard: &[Turn] = &[];
        for (column, turns) in columns.iter().zip(&turns) {
            if column.shards == 1 {
                one_shard = turns;
                rate_cells.push(figure(median_of(turns, |turn| turn.rate)));
            } else {
                rate_cells.push(with_ratio(turns, one_shard, |turn| turn.rate));
            }
            let both = [
                median_of(turns, |it| it.cpu),
                median_of(turns, |it| it.own_cpu),
            ];
            cpu_cells.push(both.map(figure).join(" / "));
        }
        rates.row(rate_cells);
        cpu.row(cpu_cells);
    }
    cpu.note(conditions.describe(testbed)?);
    Ok(rates.followed_by(cpu))
}

fn median_of<T>(turns: &[T], value: impl Fn(&T) -> f64) -> f64 {
    median(turns.iter().map(value).collect())
}

fn with_ratio<T>(turns: &[T], reference: &[T], value: fn(&T) -> f64) -> String {
    let ratio = paired(turns, reference, value);
    format!("{} ({ratio:.2})", figure(median_of(turns, value)))
}

/// What a reader needs to know about a run: versions, and the load of the machine.
struct Conditions {
    versions: BTreeSet<String>,
    begun: Instant,
    /// Processor time of other programs before the run.
    others: Duration,
}

impl Conditions {
    fn begin() -> Result<Self, Failure> {
        Ok(Conditions {
            versions: BTreeSet::new(),
            begun: Instant::now(),
            others: Conditions::time_of_others()?,
        })
    }

    /// Valid only while this process has no children.
    fn time_of_others() -> Result<Duration, Failure> {
        let own = machine::ended_children_time()? + machine::process_time(std::process::id())?;
        Ok(machine::busy_time()?.saturating_sub(own))
    }

    /// The wanted rows whose libraries are installed. `table` notes the other wanted ones.
    fn runnable<'r>(&mut self, plan: &Plan, rows: &'r [Row], table: &mut Table) -> Vec<&'r Row> {
        let mut runnable = Vec::new();
        for row in rows.iter().filter(|row| plan.wants(row.name)) {
            match row.work.installed() {
                Ok(version) => {
                    self.versions.extend(version);
                    runnable.push(row);
                }
                Err(why) => table.skip(row.name, &why),
            }
        }
        runnable
    }

    /// Measures `row` on new servers, and notes their versions.
    fn measure(
        &mut self,
        testbed: &Testbed<'_>,
        row: &Row,
        columns: &[Column],
        writes: Writes,
    ) -> Result<Vec<Vec<Turn>>, Failure> {
        let groups = testbed.start(columns, writes)?;
        self.note_versions(&groups)?;
        let turns = testbed.compare(&row.work, &groups);
        turns.map_err(|why| format!("{}: {why}", row.name).into())
    }

    fn note_versions(&mut self, groups: &[Group]) -> Result<(), Failure> {
        for group in groups {
            let mut client = group.primary.connect()?;
            // The other two also report a version of Redis.
            let version = ["Darter", "Valkey", "Redis"].into_iter().find_map(|name| {
                let field = format!("{}_version", name.to_lowercase());
                Some(format!("{name} {}", client.info_text("server", &field)?))
            });
            self.versions.extend(version);
        }
        Ok(())
    }

    /// All servers and clients must have ended.
    fn describe(self, testbed: &Testbed<'_>) -> Result<String, Failure> {
        let others = Conditions::time_of_others()?.saturating_sub(self.others);
        let share = others.div_duration_f64(self.begun.elapsed()) / machine::processors()? as f64;
        let plan = testbed.plan;
        let versions: String = self.versions.iter().map(|it| format!("{it}, ")).collect();
        Ok(format!(
            "{versions}{}; {} processors {}. Rounds: {} of {} s. Other programs used {:.0} % of the machine.",
            machine::description()?,
            testbed.server_processors.count(),
            plan.processors
                .map_or("for servers and clients", |_| "for the servers"),
            plan.rounds,
            plan.length.as_secs_f64(),
            share * 100.0
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn darter_is_compared_with_the_cheapest_peer_round_by_round() {
        let column = |text: &str| Column {
            contestant: text.parse().unwrap(),
            shards: 1,
        };
        let columns = ["a=redis-server", "b=valkey-server", "c=darter"].map(column);
        let turn = |cpu| Turn {
            cpu,
            rate: 1.0,
            own_cpu: 1.0,
        };
        let times = [[9.0, 9.0, 9.0], [2.0, 4.0, 8.0], [1.0, 3.0, 4.0]];
        let turns = times.map(|times| times.map(turn).into());
        assert_eq!(
            cost_cells(&columns, &turns),
            ["9.00", "4.00", "3.00 (0.50)"]
        );
    }
}
