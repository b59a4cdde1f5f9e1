//! The effects of the number of shards: on the cost of a light load, on the work that only core 0
//! can do, and on the latency beside a long command.

use std::time::{Duration, Instant};

use engine::key::partition::Partitioning;

use super::rows::{KINDS, SET_16};
use super::testbed::{Column, Testbed, Writes};
use super::{Conditions, median_of, paired, table_of, with_ratio};
use crate::chart::Chart;
use crate::pipelines::Pipelines;
use crate::processors::joined;
use crate::running::Running;
use crate::table::{Table, figure};
use crate::template::Template;
use crate::{Failure, machine};

const SHARDS: [u16; 3] = [2, 16, 64];
/// Number of serving cores among which the additional work of core 0 is measured.
const SERVING: u16 = 8;
/// Longest time for which writes pile up for a replica, within the limit of its output buffer.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// Number of elements that the long command sorts.
const SORTED: u64 = 200_000;

/// Processor time per request, with its ratio to that on one shard.
pub(super) fn light(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let (plan, mut conditions) = (testbed.plan, Conditions::begin()?);
    let columns = testbed.columns(&plan.shards(&SHARDS));
    let one = columns
        .iter()
        .position(|it| it.contestant.has_shards())
        .ok_or("light: no server is Darter")?;
    let mut table = table_of(
        &columns,
        "light: server CPU per request in us (against one shard)",
    );
    let mut chart = Chart {
        title: "Server CPU per request at a light load; less is better".to_owned(),
        reference: "one shard".to_owned(),
        series: columns[one + 1..]
            .iter()
            .map(|it| it.contestant.name.clone())
            .collect(),
        groups: Vec::new(),
    };
    for row in conditions.runnable(plan, KINDS, &mut table) {
        let is_logged = ["set16", "computed"].contains(&row.name);
        for (writes, suffix) in [(Writes::InMemory, "")]
            .into_iter()
            .chain(is_logged.then_some((Writes::Logged, ", AOF and replica")))
        {
            let (title, turns) = (
                format!("{}{suffix}", row.title),
                conditions.measure(testbed, row, &columns, writes)?,
            );
            let cells = turns
                .iter()
                .map(|it| with_ratio(it, &turns[one], |turn| turn.cpu));
            table.row([title.clone()].into_iter().chain(cells).collect());
            let ratios = turns[one + 1..]
                .iter()
                .map(|it| paired(it, &turns[one], |turn| turn.cpu));
            chart.groups.push((title, ratios.collect()));
        }
    }
    super::draw(plan, &chart.svg())?;
    table.note(conditions.describe(testbed)?);
    Ok(table)
}

/// The time that no further core can take over, for a write on a primary and on its replica.
pub(super) fn serial(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let (plan, mut columns) = (testbed.plan, testbed.columns(&[SERVING]));
    for Column { contestant, .. } in columns.iter_mut().filter(|it| it.contestant.has_shards()) {
        *contestant = contestant.with(&["--serving-cores", &SERVING.to_string()]);
    }
    let groups = testbed.start(&columns, Writes::Logged)?;
    let turns = plan.in_turns(&groups, |group| {
        let replica = group.replica.as_ref().ok_or("no replica")?;
        let mut clients = testbed.clients(&SET_16, &group.primary, plan.keys)?;
        group.await_replica()?;
        let mut nanos = [0.0; 2];
        // After a pause the replica works at its full rate, as it does behind a primary with more processors.
        for (nanos, (server, pause)) in nanos
            .iter_mut()
            .zip([(&group.primary, "0"), (replica, "600000")])
        {
            replica
                .connect()?
                .run(&["CLIENT", "PAUSE", pause, "WRITE"])?;
            let before = serial_micros(server)?;
            let writes = clients.run(plan.length.min(LONGEST_PAUSE))?.requests;
            replica.connect()?.run(&["CLIENT", "UNPAUSE"])?;
            group.await_replica()?;
            *nanos = (serial_micros(server)? - before) * 1e3 / writes;
        }
        Ok(nanos)
    })?;
    let mut table = table_of(
        &columns,
        "serial: CPU per SET in ns; for Darter that of core 0 beyond the mean of the others",
    );
    for (at, title) in ["primary", "replica"].into_iter().enumerate() {
        let cells = turns
            .iter()
            .map(|it| figure(median_of(it, |turn| turn[at])));
        table.row([title.to_owned()].into_iter().chain(cells).collect());
    }
    Ok(table)
}

fn serial_micros(server: &Running) -> Result<f64, Failure> {
    let info = String::from_utf8(server.connect()?.ask(&[b"INFO", b"cores"])?)?;
    let times = info
        .split([',', '\r'])
        .filter_map(|it| it.strip_prefix("cpu_usec=")?.parse().ok());
    Ok(match &times.collect::<Vec<f64>>()[..] {
        [first, others @ ..] => first - others.iter().sum::<f64>() / others.len() as f64,
        [] => machine::process_time(server.pid())?.as_secs_f64() * 1e6,
    })
}

/// Latency of a GET loop while another client repeats a SORT in another partition.
pub(super) fn beside_sort(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let (plan, columns) = (testbed.plan, testbed.columns(&testbed.plan.shards(&SHARDS)));
    let mut table = table_of(&columns, "sort: latency of GET in us, p50 / p99 / longest");
    let key_in = |partition| {
        (0..)
            .map(|n| format!("key{n}"))
            .find(|key| Partitioning::even(1024).of_key(key.as_bytes()).0 == partition)
    };
    let (first, last) = key_in(0).zip(key_in(1023)).ok_or("no key")?;
    for (title, list, read) in [
        ("SORT in the first partition", &first, &last),
        ("SORT in the last one", &last, &first),
    ] {
        let mut cells = vec![title.to_owned()];
        for group in testbed.start(&columns, Writes::InMemory)? {
            let mut sorter = group.primary.connect()?;
            for batch in 0..SORTED / 1000 {
                let numbers =
                    (1000 * batch..1000 * (batch + 1)).map(|it| (it * 7919 % SORTED).to_string());
                sorter.run(&Vec::from_iter(
                    ["RPUSH".to_owned(), list.clone()]
                        .into_iter()
                        .chain(numbers),
                ))?;
            }
            sorter.run(&["SET", read, "value"])?;
            let mut reader = Pipelines::of(
                Template::repeating(&[vec!["GET", read]], 1, 1),
                1,
                &group.primary,
            )?;
            let (length, begun) = (plan.length * plan.rounds as u32, Instant::now());
            let latencies = std::thread::scope(|scope| {
                let sorting = scope.spawn(|| {
                    while begun.elapsed() < length {
                        sorter.run(&["SORT", list, "STORE", &format!("{{{list}}}sorted")])?;
                    }
                    Ok(())
                });
                let latencies = reader.exchange(length).map(|it| {
                    [0.5, 0.99, 1.0].map(|share| figure(it.value_at_quantile(share) as f64 / 1e3))
                });
                joined(sorting).and(latencies)
            })?;
            cells.push(latencies.join(" / "));
        }
        table.row(cells);
    }
    Ok(table)
}
