//! The scenarios `limit` and `latency`: CPU per request compared with a server that sends fixed
//! replies, and latency at several request rates.

use super::rows::{APPLICATIONS, GET_LOOP};
use super::testbed::{Column, Group, Testbed, Writes};
use super::{Conditions, median_of, shards, table_of, with_ratio};
use crate::chart::Curves;
use crate::contestant::Contestant;
use crate::open_loop::OpenLoop;
use crate::pipelines::Pipelines;
use crate::table::{Table, figure};
use crate::{Failure, machine};

const CONNECTIONS: [usize; 3] = [1, 20, 200];

/// Number of connections whose latencies are drawn.
const DRAWN_CONNECTIONS: usize = 20;

/// The lowest offered rate in requests per second.
const LOWEST_RATE: f64 = 1000.0;

/// The other rates, as parts of the highest rate of the peers.
const LOADS: [f64; 4] = [0.2, 0.4, 0.6, 0.8];

/// Processor time of GET and SET, with its ratio to that of the program `fixed-replies`.
pub(super) fn limit(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let (mut columns, mut conditions) =
        (testbed.columns(shards(testbed.plan)), Conditions::begin()?);
    let program = std::env::current_exe()?.with_file_name("fixed-replies");
    columns.insert(
        0,
        Column {
            contestant: Contestant::new("fixed replies", &program, &[]),
            shards: 1,
        },
    );
    let mut table = table_of(
        &columns,
        "limit: server CPU per request in us (against fixed replies)",
    );
    for row in APPLICATIONS
        .iter()
        .filter(|row| row.name.starts_with("getset"))
    {
        let turns = conditions.measure(testbed, row, &columns, Writes::InMemory)?;
        let cells = turns
            .iter()
            .map(|it| with_ratio(it, &turns[0], |turn| turn.cpu));
        table.row([row.title.to_owned()].into_iter().chain(cells).collect());
    }
    table.note(conditions.describe(testbed)?);
    Ok(table)
}

/// Latency of GETs that arrive at random.
pub(super) fn latency(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let (plan, columns) = (testbed.plan, testbed.columns(shards(testbed.plan)));
    let groups = testbed.start(&columns, Writes::InMemory)?;
    let mut table = table_of(
        &columns,
        "latency: GET at random times; p50 / p99 / server CPU in us",
    );
    let names = ["p50", "p99"].iter().flat_map(|figure| {
        columns
            .iter()
            .map(move |it| format!("{figure}: {}", it.contestant.name))
    });
    let mut curves = Vec::from_iter(names.map(|name| (name, Vec::new())));
    for connections in CONNECTIONS {
        let highest = highest_rate_of_peers(testbed, &columns, &groups, connections)?;
        let clients = groups.iter().map(|it| {
            OpenLoop::connect(
                GET_LOOP.prepare(&it.primary, plan.keys)?,
                connections,
                &it.primary,
            )
        });
        let mut clients = clients.collect::<Result<Vec<_>, _>>()?;
        for rate in [LOWEST_RATE]
            .into_iter()
            .chain(LOADS.map(|load| load * highest))
        {
            let turns = plan.in_turns(&Vec::from_iter(0..groups.len()), |&index| {
                let server = groups[index].primary.pid();
                let before = machine::process_time(server)?;
                let latencies = clients[index].offer(rate, plan.length)?;
                let cpu = (machine::process_time(server)? - before).as_nanos() as u64
                    / latencies.len().max(1);
                Ok([
                    latencies.value_at_quantile(0.5),
                    latencies.value_at_quantile(0.99),
                    cpu,
                ]
                .map(|nanos| nanos as f64 / 1e3))
            })?;
            let medians = Vec::from_iter(
                turns
                    .iter()
                    .map(|it| [0, 1, 2].map(|at| median_of(it, |turn| turn[at]))),
            );
            let cells = medians.iter().map(|it| it.map(figure).join(" / "));
            table.row(
                [format!("{rate:.0}/s on {connections}")]
                    .into_iter()
                    .chain(cells)
                    .collect(),
            );
            for (index, (_, points)) in curves
                .iter_mut()
                .enumerate()
                .filter(|_| connections == DRAWN_CONNECTIONS)
            {
                points.push([
                    rate / 1e3,
                    medians[index % groups.len()][index / groups.len()],
                ]);
            }
        }
    }
    let title = format!("Latency of GET on {DRAWN_CONNECTIONS} connections; less is better");
    super::draw(
        plan,
        &Curves {
            title,
            axes: ["thousand requests per second, at random times", "us"],
            curves,
        }
        .svg(),
    )?;
    Ok(table)
}

/// Requests per second of the best peer, if each connection waits for its reply.
fn highest_rate_of_peers(
    testbed: &Testbed<'_>,
    columns: &[Column],
    groups: &[Group],
    connections: usize,
) -> Result<f64, Failure> {
    let (plan, mut highest) = (testbed.plan, LOWEST_RATE);
    for (_, Group { primary, .. }) in columns
        .iter()
        .zip(groups)
        .filter(|(it, _)| !it.contestant.has_shards())
    {
        let mut clients =
            Pipelines::of(GET_LOOP.prepare(primary, plan.keys)?, connections, primary)?;
        clients.exchange(plan.length)?;
        highest = highest.max(clients.requests() / plan.length.as_secs_f64());
    }
    Ok(highest)
}
