//! Moves of slots between two nodes: their duration, and the latency of clients on moving slots and on others. A server without
//! CLUSTER MIGRATESLOTS is resharded by redis-cli.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::Plan;
use super::cluster::{form_of, order};
use crate::Failure;
use crate::client::{Client, append_request};
use crate::contestant::Contestant;
use crate::processors::{Processors, joined};
use crate::running::Running;
use crate::sample::median;
use crate::table::{Table, figure};

/// The slots below this one move. `{b}` is among them; `{c}` stays on the source.
const SLOTS: usize = 4096;
const VALUE: [u8; 100] = [b'x'; 100];
/// Number of fields of the large hash.
const FIELDS: u64 = 2_000_000;
/// Pause of a client between a reply and its next request.
const REST: Duration = Duration::from_micros(200);
const POLL: Duration = Duration::from_millis(50);
const TIME_LIMIT: Duration = Duration::from_secs(300);
/// The phases of a round: before the move, during it, and while the source deletes its keys.
const PHASES: usize = 3;

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let title = format!(
        "moves: {SLOTS} slots, one shard. Source on processor 0; clients, and the target with the lowest priority, on 1"
    );
    let columns = [
        "server",
        "data",
        "move s",
        "moving: slowest ms",
        "others: slowest ms",
        "p99 us before",
        "x moving",
        "x deleting",
    ];
    let mut table = Table::new(&title, &columns);
    for data in ["keys", "hash"].into_iter().filter(|it| plan.wants(it)) {
        let all = plan.in_turns(&plan.contestants, |it| round(plan, it, data == "hash"))?;
        for (contestant, rounds) in plan.contestants.iter().zip(all) {
            let medians = (0..6).map(|at| figure(median(rounds.iter().map(|it| it[at]).collect())));
            table.row(
                [contestant.name.clone(), data.to_owned()]
                    .into_iter()
                    .chain(medians)
                    .collect(),
            );
        }
    }
    table.note(format!(
        "keys: {} with {} bytes; hash: {FIELDS} fields of that size",
        plan.keys,
        VALUE.len()
    ));
    Ok(table)
}

fn round(plan: &Plan, contestant: &Contestant, is_hash: bool) -> Result<[f64; 6], Failure> {
    // The target stands for another machine, so it must not delay the clients.
    let yielding = contestant.clone().under(&["chrt", "--idle", "0"]);
    let nodes = form_of(
        &[
            (contestant, &Processors::one(0)),
            (&yielding, &Processors::one(1)),
        ],
        1,
    )?;
    fill(&mut nodes[0].connect()?, plan.keys, is_hash)?;
    let phase = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let (nodes, phase) = (&nodes, &phase);
        let clients = ["{b}", "{c}"].map(|key| scope.spawn(move || write(nodes, key, phase)));
        let took = Processors::one(1).run(|| conduct(nodes, plan.length, phase));
        phase.store(PHASES, Ordering::Relaxed);
        let [moving, others] = clients.map(joined);
        let (moving, others) = (moving?, others?);
        let slowest =
            |all: &[Vec<f64>]| all[1..].iter().flatten().fold(0.0, |most, it| it.max(most)) / 1e3;
        let p99 = others.each_ref().map(|all| {
            all.get(all.len() * 99 / 100)
                .copied()
                .filter(|_| all.len() >= 100)
                .unwrap_or(f64::NAN)
        });
        Ok([
            took?.as_secs_f64(),
            slowest(&moving),
            slowest(&others),
            p99[0],
            p99[1] / p99[0],
            p99[2] / p99[0],
        ])
    })
}

fn fill(source: &mut Client, keys: u64, is_hash: bool) -> Result<(), Failure> {
    if is_hash {
        return source.send_all(FIELDS, &mut |number, to| {
            append_request(
                to,
                &[
                    &b"HSET"[..],
                    b"{b}hash",
                    number.to_string().as_bytes(),
                    &VALUE,
                ],
            );
        });
    }
    let names = (0_u64..).map(|number| format!("key:{number:012}"));
    let mut names =
        names.filter(|name| engine::key::slot::Slot::of(name.as_bytes()).index() < SLOTS);
    source.send_all(keys, &mut |_, to| {
        append_request(
            to,
            &[
                &b"SET"[..],
                names.next().unwrap_or_default().as_bytes(),
                &VALUE,
            ],
        )
    })
}

/// Leads through the phases. Returns the time until the target owns the slots.
fn conduct(nodes: &[Running], quiet: Duration, phase: &AtomicUsize) -> Result<Duration, Failure> {
    let (from, to) = (order(&nodes[0], "MYID")?, order(&nodes[1], "MYID")?);
    let mut source = nodes[0].connect()?;
    sleep(quiet);
    phase.store(1, Ordering::Relaxed);
    let began = Instant::now();
    match order(
        &nodes[0],
        &format!("MIGRATESLOTS SLOTSRANGE 0 {} NODE {to}", SLOTS - 1),
    ) {
        Err(why) if why.to_string().contains("unknown subcommand") => {
            let address = nodes[0].address;
            let words = format!(
                "--cluster reshard {address} --cluster-from {from} --cluster-to {to} --cluster-slots {SLOTS} --cluster-yes"
            );
            if !Command::new("redis-cli")
                .args(words.split(' '))
                .stdout(Stdio::null())
                .status()?
                .success()
            {
                return Err("redis-cli has failed".into());
            }
        }
        reply => drop(reply?),
    }
    let mut until = |is_done: fn(&mut Client) -> bool| {
        while !is_done(&mut source) {
            if began.elapsed() > TIME_LIMIT {
                return Err(Failure::from("the move does not end"));
            }
            sleep(POLL);
        }
        Ok(began.elapsed())
    };
    let took = until(|source| source.ask(&[b"EXISTS", b"{b}"]).is_err())?;
    phase.store(2, Ordering::Relaxed);
    until(|source| {
        source
            .info_text("keyspace", "db0")
            .is_some_and(|it| it.starts_with("keys=1,"))
    })?;
    Ok(took)
}

/// Writes a key, and follows redirections. Returns the latencies of each phase in microseconds, in ascending order.
fn write(nodes: &[Running], key: &str, phase: &AtomicUsize) -> Result<[Vec<f64>; PHASES], Failure> {
    Processors::one(1).stay()?;
    let (mut clients, mut home) = ([nodes[0].connect()?, nodes[1].connect()?], 0);
    let mut latencies = [const { Vec::new() }; PHASES];
    while let Some(latencies) = latencies.get_mut(phase.load(Ordering::Relaxed)) {
        let (began, mut at) = (Instant::now(), home);
        while let Err(why) = clients[at].ask(&[b"SET", key.as_bytes(), &VALUE]) {
            at = 1 - at;
            match why.to_string().split(' ').next() {
                Some("-MOVED") => home = at,
                Some("-ASK") => drop(clients[at].ask(&[b"ASKING"])?),
                _ => return Err(why),
            }
        }
        latencies.push(began.elapsed().as_secs_f64() * 1e6);
        sleep(REST);
    }
    latencies
        .iter_mut()
        .for_each(|all| all.sort_by(f64::total_cmp));
    Ok(latencies)
}
