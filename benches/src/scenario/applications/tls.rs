//! The cost of TLS: for a request, for a connection, and for other clients while many connect.

use std::io::{Read, Write};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use super::rows::{APPLICATIONS, GET_LOOP, Row};
use super::testbed::{Group, Testbed, Turn, Writes};
use super::{Conditions, cost_cells, shards, table_of};
use crate::Failure;
use crate::machine::{process_time, resident_bytes};
use crate::pipelines::Pipelines;
use crate::processors::joined;
use crate::running::Running;
use crate::sample::{median, paired};
use crate::table::{Table, figure};
use crate::tls::{TlsPort, TlsStream};

const ROWS: [&str; 3] = ["getset", "getset16", "large"];
/// Number of clients that connect together.
const CROWD: usize = 1000;

pub(super) fn run(testbed: &Testbed<'_>) -> Result<Table, Failure> {
    let (plan, mut conditions) = (testbed.plan, Conditions::begin()?);
    let columns = testbed.columns(shards(plan));
    let groups = testbed.start(&columns, Writes::InMemory)?;
    conditions.note_versions(&groups)?;
    let servers = groups
        .iter()
        .map(|group| Ok((group, TlsPort::open(&group.primary)?)));
    let servers = servers.collect::<Result<Vec<_>, Failure>>()?;
    let titled = |title: &str, cells: Vec<String>| [vec![title.to_owned()], cells].concat();
    let mut crowds = table_of(&columns, "tls: 1,000 clients connect at once");
    if plan.wants("getset") {
        let all = servers
            .iter()
            .map(|(group, port)| measure_crowd(testbed, &group.primary, port));
        let all = all.collect::<Result<Vec<_>, _>>()?;
        for (at, title) in CROWD_ROWS.iter().enumerate() {
            crowds.row(titled(title, all.iter().map(|it| figure(it[at])).collect()));
        }
    }
    let mut cpu = table_of(
        &columns,
        "tls: server CPU per request in us (against the best peer)",
    );
    let mut losses = table_of(
        &columns,
        "tls: requests against those without TLS, per second / per second of server CPU",
    );
    for row in APPLICATIONS
        .iter()
        .filter(|row| ROWS.contains(&row.name) && plan.wants(row.name))
    {
        let [plain, encrypted] = take_turns(testbed, row, &servers)?;
        cpu.row(titled(row.title, cost_cells(&columns, &encrypted)));
        let cells = plain.iter().zip(&encrypted).map(|(plain, encrypted)| {
            format!(
                "{:.2} / {:.2}",
                paired(encrypted, plain, |it| it.rate),
                paired(plain, encrypted, |it| it.cpu)
            )
        });
        losses.row(titled(row.title, cells.collect()));
    }
    drop(groups);
    crowds.note(conditions.describe(testbed)?);
    Ok(cpu.followed_by(losses.followed_by(crowds)))
}

/// The turns of each server without TLS, and with it.
fn take_turns(
    testbed: &Testbed<'_>,
    row: &Row,
    servers: &[(&Group, TlsPort)],
) -> Result<[Vec<Vec<Turn>>; 2], Failure> {
    let (plan, mut clients) = (testbed.plan, Vec::new());
    for (group, port) in servers {
        let connect = |tls| testbed.clients_by(tls, &row.work, &group.primary, plan.keys);
        clients.push([connect(None)?, connect(Some(port))?]);
    }
    let mut turns = [(); 2].map(|()| servers.iter().map(|_| Vec::new()).collect::<Vec<_>>());
    for round in 0..=plan.rounds {
        for (at, (group, _)) in servers.iter().enumerate() {
            for (clients, turns) in clients[at].iter_mut().zip(&mut turns) {
                let turn = group.measure(clients, plan.length)?;
                turns[at].extend((round > 0).then_some(turn));
            }
        }
    }
    Ok(turns)
}

const CROWD_ROWS: [&str; 5] = [
    "resident KiB of a connection",
    "server CPU of a handshake in us",
    "p99 of a GET loop before, in us",
    "p99 meanwhile",
    "its rate meanwhile, against before",
];

/// The figures of [`CROWD_ROWS`].
fn measure_crowd(
    testbed: &Testbed<'_>,
    server: &Running,
    port: &TlsPort,
) -> Result<[f64; 5], Failure> {
    let (plan, pid) = (testbed.plan, server.pid());
    // Redis 8.8 and Valkey 9.1 sometimes never answer a TLS client with descriptor 1024, unless plain ones had higher numbers before.
    let mut plain = (0..2 * CROWD + 100)
        .map(|_| server.connect())
        .collect::<Result<Vec<_>, _>>()?;
    plain
        .iter_mut()
        .try_for_each(|client| client.ask(&[b"PING"]).map(drop))?;
    // The first connections also load code and start threads.
    let _first = connect_all(port, 20)?;
    let (memory, time) = (resident_bytes(pid)?, process_time(pid)?);
    let crowd = (0..CROWD)
        .map(|_| connect_all(port, 1))
        .collect::<Result<Vec<_>, _>>()?;
    let memory = resident_bytes(pid)?.saturating_sub(memory) as f64 / 1024.0;
    let time = (process_time(pid)? - time).as_secs_f64() * 1e6;
    drop((crowd, plain));
    let mut reader = Pipelines::of(GET_LOOP.prepare(server, plan.keys)?, 1, server)?;
    let mut rounds = Vec::new();
    for _ in 0..plan.rounds.min(3) {
        let alone = reader.exchange(plan.length)?;
        let (mut beside, begun) = (Histogram::<u64>::new(3)?, Instant::now());
        let _crowd = std::thread::scope(|scope| {
            let crowd = scope.spawn(|| {
                // Real clients have processors of their own.
                rustix::process::nice(19)?;
                connect_all(port, CROWD)
            });
            while !crowd.is_finished() {
                beside.add(reader.exchange(Duration::from_millis(50))?)?;
            }
            joined(crowd)
        })?;
        let rate = beside.len() as f64 / alone.len() as f64
            * plan.length.div_duration_f64(begun.elapsed());
        let p99 = |all: &Histogram<u64>| all.value_at_quantile(0.99) as f64 / 1e3;
        rounds.push([p99(&alone), p99(&beside), rate]);
    }
    let middle = |at: usize| median(rounds.iter().map(|round| round[at]).collect());
    Ok([
        memory / CROWD as f64,
        time / CROWD as f64,
        middle(0),
        middle(1),
        middle(2),
    ])
}

/// Begins all handshakes at once. Returns when each client has had a reply.
fn connect_all(port: &TlsPort, count: usize) -> Result<Vec<TlsStream>, Failure> {
    let mut all = (0..count)
        .map(|_| port.connect())
        .collect::<Result<Vec<_>, _>>()?;
    all.iter_mut()
        .try_for_each(|client| client.write_all(b"PING\r\n"))?;
    all.iter_mut()
        .try_for_each(|client| client.read_exact(&mut [0; b"+PONG\r\n".len()]))?;
    Ok(all)
}
