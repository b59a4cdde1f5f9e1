//! `plain-port` beside twemproxy: processor time of the process that forwards, on one thread, before three servers.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::Plan;
use super::cluster::{await_service, form, start_node};
use crate::client::Client;
use crate::processors::Processors;
use crate::redis_benchmark::Test;
use crate::running::{Running, free_port};
use crate::table::{Table, figure};
use crate::{Failure, machine};

const SERVERS: usize = 3;
const TIME_TO_START: Duration = Duration::from_secs(10);

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let darter = plan.contestants.iter().find(|it| it.has_shards());
    let darter = darter.ok_or("there is no Darter")?;
    let title = format!(
        "plain: {} keys on {SERVERS} servers, CPU of the forwarding process in us",
        plan.keys
    );
    let mut table = Table::new(&title, &["proxy", "GET P1", "GET P16", "SET P1", "SET P16"]);
    let (proxy, others) = (Processors::one(0), Processors::one(1));

    // A node without slots forwards every command.
    let (nodes, port) = (form(darter, SERVERS, 1, &others)?, free_port()?);
    let with_port = darter.with(&["--plain-port", &port.to_string()]);
    let mut node = start_node(&with_port, 1, &proxy, nodes.first())?;
    await_service(&node)?;
    node.address.set_port(port);
    table.row(measure(plan, &darter.name, node.pid(), &node)?);
    node.connect()?
        .ask(&[b"CONFIG", b"SET", b"plain-ordered", b"no"])?;
    let name = format!("{}, plain-ordered no", darter.name);
    table.row(measure(plan, &name, node.pid(), &node)?);
    drop(nodes);

    let servers = (0..SERVERS).map(|_| Running::start(darter, 1, &others));
    let servers = servers.collect::<Result<Vec<_>, _>>()?;
    node.address.set_port(free_port()?);
    match proxy.spawn(&mut twemproxy(node.address, &servers)?) {
        Ok(mut peer) => {
            let row = measure(plan, "twemproxy", peer.id(), &node);
            peer.kill().and_then(|()| peer.wait())?;
            table.row(row?);
        }
        Err(error) => table.skip("twemproxy", &error.into()),
    }
    Ok(table)
}

fn twemproxy(address: SocketAddr, servers: &[Running]) -> Result<Command, Failure> {
    let mut text = format!("pool:\n  listen: {address}\n  redis: true\n  servers:\n");
    text.extend(servers.iter().map(|it| format!("   - {}:1\n", it.address)));
    let file = servers[0].folder().join("nutcracker.yml");
    std::fs::write(&file, text)?;
    let mut command = Command::new("nutcracker");
    command.arg("-c").arg(file).stderr(Stdio::null());
    // Its default log is in a directory that only its installed package creates.
    command.args([
        "-o",
        "/dev/null",
        "-a",
        &Ipv4Addr::LOCALHOST.to_string(),
        "-s",
        &free_port()?.to_string(),
    ]);
    Ok(command)
}

/// The row of the process `pid`, which listens at the address of `front`.
fn measure(plan: &Plan, name: &str, pid: u32, front: &Running) -> Result<Vec<String>, Failure> {
    let end = Instant::now() + TIME_TO_START;
    while TcpStream::connect(front.address).is_err() && Instant::now() < end {
        std::thread::sleep(Duration::from_millis(10));
    }
    Client::connect(front.address)?.load(plan.keys, &[b'x'; super::VALUE])?;
    let mut row = vec![name.to_owned()];
    for (test, pipeline) in [
        (Test::Get, 1),
        (Test::Get, 16),
        (Test::Set, 1),
        (Test::Set, 16),
    ] {
        let (requests, before) = (plan.keys * u64::from(pipeline), machine::process_time(pid)?);
        plan.load(test, pipeline).run(front, requests)?;
        let time = machine::process_time(pid)? - before;
        row.push(figure(time.as_secs_f64() * 1e6 / requests as f64));
    }
    Ok(row)
}
