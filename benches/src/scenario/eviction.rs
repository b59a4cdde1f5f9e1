//! Eviction: writes ten times as much as `maxmemory`, in values of many sizes, some of them with an expiry. The table shows how
//! far memory exceeds the limit. A refused write ends the run with an error.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::Plan;
use crate::Failure;
use crate::client::{append_key, append_request};
use crate::contestant::Contestant;
use crate::machine;
use crate::processors::Processors;
use crate::redis_benchmark::{Load, Test};
use crate::running::Running;
use crate::table::{Table, figure};
use crate::zipf::random;

/// `maxmemory` in bytes.
const LIMIT: u64 = 200 << 20;
/// Amount of data written, in multiples of the limit.
const FLOOD: u64 = 10;
const WRITERS: u64 = 4;
const LOOK_EVERY: Duration = Duration::from_millis(10);
const POLICIES: [&str; 4] = [
    "allkeys-lru",
    "allkeys-lfu",
    "allkeys-random",
    "volatile-ttl",
];

struct Seen {
    most_used: u64,
    most_resident: u64,
    looks: u64,
    above: u64,
    took: Duration,
    evicted: u64,
}

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let title = format!(
        "eviction: {FLOOD} x maxmemory of {} MiB written by {WRITERS} clients, values of 10 bytes to 100 kB; two shards; server and \
         clients on processors 0 and 1; used memory sampled every {} ms",
        LIMIT >> 20,
        LOOK_EVERY.as_millis()
    );
    let columns = [
        "policy",
        "server",
        "used / limit",
        "samples above %",
        "RSS / limit",
        "MB/s",
        "evicted",
    ];
    let mut table = Table::new(&title, &columns);
    for policy in POLICIES.into_iter().filter(|policy| plan.wants(policy)) {
        for contestant in &plan.contestants {
            let seen = measure(contestant, policy)?;
            let of_limit = |bytes: u64| figure(bytes as f64 / LIMIT as f64);
            table.row(vec![
                policy.to_owned(),
                contestant.name.clone(),
                format!("{:.4}", seen.most_used as f64 / LIMIT as f64),
                figure(seen.above as f64 * 100.0 / seen.looks as f64),
                of_limit(seen.most_resident),
                figure((LIMIT * FLOOD) as f64 / 1e6 / seen.took.as_secs_f64()),
                seen.evicted.to_string(),
            ]);
        }
    }
    Ok(table)
}

/// Processor time of a SET of a new key into a full cache.
pub(super) fn run_full(plan: &Plan) -> Result<Table, Failure> {
    let load = Load {
        keys: 1 << 30,
        value: 100,
        ..plan.load(Test::Set, 16)
    };
    let title = "full: SET of new keys with 100 bytes into a full cache of 100 MiB, in pipelines of 16; server CPU";
    let mut table = Table::new(
        title,
        &["policy", "server", "shards", "us", "of the best peer"],
    );
    for policy in [
        "allkeys-lru",
        "allkeys-lfu",
        "allkeys-random",
        "allkeys-adaptive",
    ]
    .into_iter()
    .filter(|policy| plan.wants(policy))
    {
        let mut rows = Vec::new();
        for contestant in &plan.contestants {
            let (policy, counts) = match contestant.has_shards() {
                true => (policy.to_owned(), plan.shards(&[2, 16])),
                false => (policy.replace("adaptive", "lru"), vec![1]),
            };
            for shards in counts {
                let limited =
                    contestant.with(&["--maxmemory", "100mb", "--maxmemory-policy", &policy]);
                let server = Running::start(&limited, shards, &Processors::first(2))?;
                load.run(&server, 1_200_000)?;
                rows.push((contestant, policy.clone(), shards, server));
            }
        }
        let samples = plan.measure(
            &rows.iter().map(|(.., server)| server).collect::<Vec<_>>(),
            &load,
        )?;
        let peers = rows
            .iter()
            .zip(&samples)
            .filter(|((contestant, ..), _)| !contestant.has_shards());
        let best = peers.map(|(_, sample)| sample.cpu).fold(f64::NAN, f64::min);
        for ((contestant, policy, shards, _), sample) in rows.into_iter().zip(samples) {
            table.row(vec![
                policy,
                contestant.name.clone(),
                shards.to_string(),
                figure(sample.cpu),
                figure(sample.cpu / best),
            ]);
        }
    }
    Ok(table)
}

fn measure(contestant: &Contestant, policy: &str) -> Result<Seen, Failure> {
    let limit = LIMIT.to_string();
    let limited = contestant.with(&["--maxmemory", &limit, "--maxmemory-policy", policy]);
    let server = Running::start(&limited, 2, &Processors::first(2))?;
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let looking = scope.spawn(|| watch(&server, &over));
        let writing: Vec<_> = (0..WRITERS)
            .map(|writer| {
                scope.spawn({
                    let server = &server;
                    move || flood(server, writer, policy)
                })
            })
            .collect();
        let ends: Vec<_> = writing.into_iter().map(|writer| writer.join()).collect();
        over.store(true, Ordering::Relaxed);
        let seen = looking.join();
        for end in ends {
            end.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        }
        seen.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Samples the memory in use until `over` becomes true.
fn watch(server: &Running, over: &AtomicBool) -> Result<Seen, Failure> {
    let (mut client, began) = (server.connect()?, Instant::now());
    let mut seen = Seen {
        most_used: 0,
        most_resident: 0,
        looks: 0,
        above: 0,
        took: Duration::ZERO,
        evicted: 0,
    };
    while !over.load(Ordering::Relaxed) {
        let used = client
            .info("memory", "used_memory")
            .ok_or("no used_memory")?;
        seen.most_used = seen.most_used.max(used);
        seen.most_resident = seen
            .most_resident
            .max(machine::resident_bytes(server.pid())?);
        seen.looks += 1;
        seen.above += u64::from(used > LIMIT);
        std::thread::sleep(LOOK_EVERY);
    }
    seen.took = began.elapsed();
    seen.evicted = client.info("stats", "evicted_keys").unwrap_or(0);
    Ok(seen)
}

/// Writes one writer's share of the data.
fn flood(server: &Running, writer: u64, policy: &str) -> Result<(), Failure> {
    let mut client = server.connect()?;
    let (mut dice, mut left) = (writer, (LIMIT * FLOOD / WRITERS) as i64);
    let everything_expires = policy.starts_with("volatile");
    let value = vec![b'x'; 100_000];
    let mut number = writer;
    while left > 0 {
        client.send_all(20, &mut |_, batch| {
            let len = length(&mut dice);
            let mut key = Vec::with_capacity(16);
            append_key(&mut key, number);
            number += WRITERS;
            left -= (key.len() + len) as i64;
            let (draw, seconds) = (random(&mut dice), 1 + random(&mut dice) % 100);
            match everything_expires || draw.is_multiple_of(4) {
                true => append_request(
                    batch,
                    &[
                        &b"SET"[..],
                        &key,
                        &value[..len],
                        b"EX",
                        seconds.to_string().as_bytes(),
                    ],
                ),
                false => append_request(batch, &[&b"SET"[..], &key, &value[..len]]),
            }
        })?;
    }
    Ok(())
}

/// Random size of a value in bytes: most are small, few are large.
fn length(dice: &mut u64) -> usize {
    let (kind, draw) = (random(dice) % 100, random(dice) as usize);
    match kind {
        0 => 10_000 + draw % 90_000,
        1..20 => 1000 + draw % 9000,
        20..60 => 100 + draw % 900,
        _ => 10 + draw % 90,
    }
}
