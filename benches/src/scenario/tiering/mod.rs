//! Ten times `maxmemory` in a tier, beside the disk itself, other servers, and the same data in memory. Each server has
//! processor 0, and the client processor 1. The speeds are also measured with two threads, and both processors shared by all.

mod client;
mod peers;
mod slow_disk;

use std::time::{Duration, Instant};

use client::Port;

use super::Plan;
use super::memory::TIME_TO_SETTLE;
use crate::client::spread;
use crate::contestant::Contestant;
use crate::processors::Processors;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::sample::median;
use crate::table::{Table, figure};
use crate::{Failure, machine};

const VALUE: usize = 1024;
const HOT_KEYS: u64 = 1000;

fn start(plan: &Plan, has_tier: bool, more: &[&str]) -> Result<Running, Failure> {
    Running::start(
        &contestant(plan, has_tier)?.with(more),
        1,
        &Processors::one(0),
    )
}

fn contestant(plan: &Plan, has_tier: bool) -> Result<Contestant, Failure> {
    // Both have a limit, as checking it has a cost of its own.
    let memory = (plan.keys * VALUE as u64 / 10 * if has_tier { 1 } else { 100 }).to_string();
    let options = [
        "--maxmemory",
        &memory,
        "--tier-dir",
        if has_tier { "." } else { "" },
        "--tier-max-size",
        "3000%",
        "--repl-diskless-sync-delay",
        "0",
    ];
    Ok(plan.darter()?.with(&options))
}

fn port_of(server: &Running) -> Port {
    Port::Redis(server.address.port())
}

fn row(name: &str, figures: impl IntoIterator<Item = f64>) -> Vec<String> {
    std::iter::once(name.to_owned())
        .chain(figures.into_iter().map(figure))
        .collect()
}

/// The older half of the keys in a scattered order. None comes again before all others. The prime must leave a large remainder,
/// or the system would read ahead for the servers that use its cache.
fn cold_keys(plan: &Plan) -> impl Iterator<Item = u64> {
    (0..).map(|number: u64| number * 2_654_435_761 % (plan.keys / 2))
}

/// The row of a server that is filled.
fn reads_of(plan: &Plan, port: Port, sets: f64) -> Result<Vec<f64>, Failure> {
    let mut keys = cold_keys(plan);
    let rounds = plan.in_turns(&[32, 1], |connections| {
        port.read(*connections, &mut keys, plan.length)
    })?;
    let middle = |at: usize, figure: fn(&client::Reads) -> f64| {
        median(rounds[at].iter().map(figure).collect())
    };
    Ok(vec![
        sets,
        middle(0, |it| it.rate),
        middle(1, |it| it.p50),
        middle(0, |it| 100.0 * it.missing),
    ])
}

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    Processors::one(1).run(|| {
        let shared = || Processors::first(2).run(|| speeds(plan, 2));
        let mut table = speeds(plan, 1)?.followed_by(shared()?);
        for (name, part) in [("costs", costs as fn(&Plan) -> _), ("slow", slow_disk::run)] {
            if plan.wants(name) {
                table = table.followed_by(part(plan)?);
            }
        }
        Ok(table)
    })
}

fn speeds(plan: &Plan, threads: u16) -> Result<Table, Failure> {
    let title = format!(
        "tiering: {} keys of 16 B with {VALUE} B, and memory for a tenth; threads: {threads}",
        plan.keys
    );
    let mut table = Table::new(
        &title,
        &[
            "server",
            "SET/s",
            "GET/s, 32 clients",
            "p50 us, 1 client",
            "lost %",
        ],
    );
    for (name, has_tier, backend) in [
        ("all in memory", false, "auto"),
        ("tier", true, "auto"),
        ("tier, epoll", true, "epoll"),
    ] {
        if !plan.wants(name) {
            continue;
        }
        let contestant = contestant(plan, has_tier)?.with(&["--io-backend", backend]);
        let server = Running::start(&contestant, threads, &Processors::first(threads.into()))?;
        let sets = port_of(&server).fill(0..plan.keys, Duration::ZERO)?;
        table.row(row(name, reads_of(plan, port_of(&server), sets)?));
    }
    for (name, peer) in [
        ("fio", peers::fio as fn(&Plan, u16) -> _),
        ("extstore", peers::extstore),
        ("kvrocks", peers::kvrocks),
    ] {
        match plan.wants(name).then(|| peer(plan, threads)) {
            Some(Ok(figures)) => table.row(row(name, figures)),
            Some(Err(why)) => table.skip(name, &why),
            None => {}
        }
    }
    Ok(table)
}

fn seconds<T>(work: impl FnOnce() -> Result<T, Failure>) -> Result<f64, Failure> {
    let began = Instant::now();
    work().map(|_| began.elapsed().as_secs_f64())
}

fn full_sync(plan: &Plan, primary: &Running, has_tier: bool) -> Result<f64, Failure> {
    let replica = start(plan, has_tier, &[])?;
    let mut client = replica.connect()?;
    seconds(|| {
        client.ask(&[
            b"REPLICAOF",
            b"127.0.0.1",
            primary.address.port().to_string().as_bytes(),
        ])?;
        while client
            .info_text("replication", "master_link_status")
            .ok_or("the replica has ended")?
            != "up"
        {
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    })
}

/// The p99 of hot reads, while another client reads cold keys.
fn p99_beside_reads(plan: &Plan, port: Port) -> Result<f64, Failure> {
    std::thread::scope(|scope| {
        let cold = scope.spawn(|| port.read(1, &mut cold_keys(plan), plan.length));
        let hot = port.read(1, &mut (0..HOT_KEYS).cycle(), plan.length)?;
        cold.join()
            .map_err(|_| "the client has panicked")?
            .map(|_| hot.p99)
    })
}

fn peak_mib(server: &Running) -> Result<f64, Failure> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid()))?;
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    Ok(kib.ok_or("no peak of memory")?.parse::<f64>()? / 1024.0)
}

fn costs(plan: &Plan) -> Result<Table, Failure> {
    let mut table = Table::new(
        "the tier beside the same data in memory",
        &["", "tier", "memory", "ratio"],
    );
    let servers = [
        (start(plan, true, &[])?, true),
        (start(plan, false, &[])?, false),
    ];
    for (server, _) in &servers {
        port_of(server).fill((0..plan.keys).rev(), Duration::ZERO)?;
    }
    for pipeline in [1, 16] {
        let samples = plan.measure(
            &[&servers[0].0, &servers[1].0],
            &Load {
                keys: HOT_KEYS,
                ..plan.load(Test::Get, pipeline)
            },
        )?;
        table.row(row(
            &format!("hot GET P{pipeline}, CPU us"),
            [
                samples[0].cpu,
                samples[1].cpu,
                samples[0].cpu / samples[1].cpu,
            ],
        ));
    }
    let mut compare = |name, measure: &dyn Fn(&Running, bool) -> Result<f64, Failure>| {
        let both: Vec<f64> = plan
            .in_turns(&servers, |(server, has_tier)| measure(server, *has_tier))?
            .into_iter()
            .map(median)
            .collect();
        table.row(row(name, [both[0], both[1], both[0] / both[1]]));
        Ok::<(), Failure>(())
    };
    compare("hot GET beside cold ones, p99 us", &|server, _| {
        p99_beside_reads(plan, port_of(server))
    })?;
    compare("SAVE, s", &|server, _| {
        seconds(|| server.connect()?.ask(&[b"SAVE"]))
    })?;
    compare("load, s", &|server, _| {
        seconds(|| server.connect()?.ask(&[b"DEBUG", b"RELOAD", b"NOSAVE"]))
    })?;
    compare("full sync, s", &|server, has_tier| {
        full_sync(plan, server, has_tier)
    })?;
    compare("highest RSS, MiB", &|server, _| peak_mib(server))?;
    table.note(overwrite(plan, &servers[0].0)?);
    table.note(format!(
        "RSS of a cold key: {} B",
        figure(bytes_of_cold_key(plan)?)
    ));
    Ok(table)
}

/// Overwrites random keys until the file is in its steady state, and describes that.
fn overwrite(plan: &Plan, server: &Running) -> Result<String, Failure> {
    let (mut client, mut rate) = (server.connect()?, 0.0);
    let mut keys = (0..).map(|number| (spread(number, u64::MAX).wrapping_pow(3) >> 24) % plan.keys);
    for rounds in [2, 1] {
        client.ask(&[b"CONFIG", b"RESETSTAT"])?;
        rate = port_of(server).fill(
            keys.by_ref().take(rounds * plan.keys as usize),
            Duration::ZERO,
        )?;
    }
    let bytes = |name| {
        client
            .info("tiering", &format!("tier_{name}_bytes"))
            .map_or(f64::NAN, |bytes| bytes as f64)
    };
    let [file, live, written, compacted] = ["file", "live", "written", "compacted"].map(bytes);
    Ok(format!(
        "random overwrites: {rate:.0} a second, file {:.2} times the live bytes, {:.2} bytes written for each offloaded",
        file / live,
        written / (written - compacted)
    ))
}

fn bytes_of_cold_key(plan: &Plan) -> Result<f64, Failure> {
    let server = start(plan, true, &["--tier-always", "yes", "--maxmemory", "0"])?;
    let (mut client, mut resident) = (server.connect()?, Vec::new());
    // A load stores its values cold at once.
    for keys in [plan.keys, 3 * plan.keys] {
        let source = start(plan, false, &[])?;
        source.connect()?.load(keys, &[b'x'; 100])?;
        source.connect()?.ask(&[b"SAVE"])?;
        std::fs::rename(
            source.folder().join("dump.rdb"),
            server.folder().join("dump.rdb"),
        )?;
        client.ask(&[b"DEBUG", b"RELOAD", b"NOSAVE"])?;
        while client
            .info("tiering", "tier_keys")
            .ok_or("the server has ended")?
            < keys
        {}
        std::thread::sleep(TIME_TO_SETTLE);
        resident.push(machine::resident_bytes(server.pid())? as f64);
    }
    Ok((resident[1] - resident[0]) / (2 * plan.keys) as f64)
}
