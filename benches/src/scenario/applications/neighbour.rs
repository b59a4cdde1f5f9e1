//! Latency of a client that sends one GET after the other, alone and while BullMQ runs jobs as fast as it can.

use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use super::rows::{BULLMQ, GET_LOOP};
use super::testbed::{Testbed, Writes};
use super::{Conditions, shards, skipped, table_of};
use crate::Failure;
use crate::job_queue::JobQueue;
use crate::pipelines::Pipelines;
use crate::running::Running;
use crate::table::{Table, figure};

/// Both clients of one server, and their results over all rounds.
struct Neighbours<'a> {
    reader: Pipelines<'a>,
    queue: JobQueue,
    alone: Histogram<u64>,
    beside: Histogram<u64>,
    jobs: f64,
    /// Time in which the jobs ran.
    time: Duration,
}

pub(super) fn run(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let mut conditions = Conditions::begin()?;
    match BULLMQ.installed() {
        Ok(version) => conditions.versions.insert(version),
        Err(why) => return Ok(skipped("neighbour", &why)),
    };
    let mut table = measure(testbed, &mut conditions)?;
    table.note(conditions.describe(testbed)?);
    Ok(table)
}

fn measure(testbed: &Testbed<'_>, conditions: &mut Conditions) -> Result<Table, Failure> {
    let plan = testbed.plan;
    let columns = testbed.columns(shards(plan));
    let groups = testbed.start(&columns, Writes::InMemory)?;
    conditions.note_versions(&groups)?;
    let all = groups
        .iter()
        .map(|group| Neighbours::start(&group.primary, plan.keys));
    let mut all = all.collect::<Result<Vec<_>, _>>()?;
    for neighbours in &mut all {
        neighbours.queue.begin(plan.length)?;
        neighbours.queue.finish()?;
    }
    for _ in 0..plan.rounds {
        for neighbours in &mut all {
            neighbours.take_turn(plan.length)?;
        }
    }
    let mut table = table_of(
        &columns,
        "neighbour: a GET loop on one connection; latency in us, over all turns",
    );
    let mut row = |title: &str, value: fn(&Neighbours<'_>) -> f64| {
        let cells = all.iter().map(value).map(figure);
        table.row([title.to_owned()].into_iter().chain(cells).collect());
    };
    row("p99 alone", |it| micros(&it.alone, 0.99));
    row("p50 beside BullMQ", |it| micros(&it.beside, 0.5));
    row("p99 beside BullMQ", |it| micros(&it.beside, 0.99));
    row("jobs per second", |it| it.jobs / it.time.as_secs_f64());
    Ok(table)
}

fn micros(latencies: &Histogram<u64>, share: f64) -> f64 {
    latencies.value_at_quantile(share) as f64 / 1e3
}

impl<'a> Neighbours<'a> {
    fn start(server: &'a Running, keys: u64) -> Result<Self, Failure> {
        Ok(Neighbours {
            reader: Pipelines::of(GET_LOOP.prepare(server, keys)?, 1, server)?,
            queue: JobQueue::start(&BULLMQ, server)?,
            alone: Histogram::new(3)?,
            beside: Histogram::new(3)?,
            jobs: 0.0,
            time: Duration::ZERO,
        })
    }

    fn take_turn(&mut self, length: Duration) -> Result<(), Failure> {
        self.alone.add(self.reader.exchange(length / 4)?)?;
        let begun = Instant::now();
        self.queue.begin(length)?;
        self.beside.add(self.reader.exchange(length)?)?;
        self.jobs += self.queue.finish()?;
        self.time += begun.elapsed();
        Ok(())
    }
}
