//! Replication between two servers of the same program: duration of the full resync, cost of writes for the primary with a
//! replica, and the replica's delay when the writes end.

use std::time::{Duration, Instant};

use super::Plan;
use super::VALUE;
use crate::Failure;
use crate::contestant::Contestant;
use crate::processors::Processors;
use crate::redis_benchmark::Test;
use crate::running::Running;
use crate::table::{Table, figure};

const PIPELINE: u32 = 16;
/// Starts snapshots for replicas without delay, so that only their transfer is measured.
pub(super) const AT_ONCE: [&str; 2] = ["--repl-diskless-sync-delay", "0"];
const LOOK_EVERY: Duration = Duration::from_millis(5);
/// Time limit for the replica.
const PATIENCE: Duration = Duration::from_secs(300);

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let title = format!(
        "replication: {} keys of 16 and {VALUE} bytes, SET at pipeline {PIPELINE}, two shards, everything on processors 0 and 1",
        plan.keys
    );
    let columns = [
        "server",
        "full sync s",
        "CPU us/req alone",
        "with replica",
        "x",
        "req/s",
        "behind ms",
        "others %",
    ];
    let mut table = Table::new(&title, &columns);
    for contestant in &plan.contestants {
        table.row(measure(plan, &contestant.with(&AT_ONCE))?);
    }
    Ok(table)
}

fn measure(plan: &Plan, contestant: &Contestant) -> Result<Vec<String>, Failure> {
    let both = Processors::first(2);
    let primary = plan.loaded(contestant, 2, &both)?;
    let load = plan.load(Test::Set, PIPELINE);
    let alone = plan.measure(&[&primary], &load)?[0];
    let replica = Running::start(contestant, 2, &both)?;
    let synced = follow(&replica, &primary)?;
    let with = plan.measure(&[&primary], &load)?[0];
    let behind = catch_up(&replica, &primary)?;
    Ok(vec![
        contestant.name.clone(),
        figure(synced.as_secs_f64()),
        figure(alone.cpu),
        figure(with.cpu),
        figure(with.cpu / alone.cpu),
        figure(with.seen.rate),
        figure(behind.as_secs_f64() * 1e3),
        figure(with.others * 100.0),
    ])
}

/// Makes `replica` replicate `primary`, and waits until it has all data.
pub(super) fn follow(replica: &Running, primary: &Running) -> Result<Duration, Failure> {
    let (host, port) = (
        primary.address.ip().to_string(),
        primary.address.port().to_string(),
    );
    let mut client = replica.connect()?;
    let began = Instant::now();
    client.ask(&[b"REPLICAOF", host.as_bytes(), port.as_bytes()])?;
    wait(replica, began, || {
        let info = client.ask(&[b"INFO", b"replication"]);
        // Other commands fail while the replica loads the data.
        Ok(info.is_ok_and(|text| {
            text.windows(21)
                .any(|line| line == b"master_link_status:up")
        }))
    })
}

/// Waits until `replica` has reached the offset of `primary`.
pub(super) fn catch_up(replica: &Running, primary: &Running) -> Result<Duration, Failure> {
    let (mut ours, mut theirs) = (replica.connect()?, primary.connect()?);
    let goal = theirs.info("replication", "master_repl_offset");
    wait(replica, Instant::now(), || {
        Ok(ours.info("replication", "slave_repl_offset") >= goal)
    })
}

pub(super) fn wait(
    server: &Running,
    began: Instant,
    mut is_done: impl FnMut() -> Result<bool, Failure>,
) -> Result<Duration, Failure> {
    while !is_done()? {
        if began.elapsed() > PATIENCE {
            return Err(format!("{}: a copy of the data takes too long", server.name).into());
        }
        std::thread::sleep(LOOK_EVERY);
    }
    Ok(began.elapsed())
}
