//! `memcached-port` beside memcached: processor time of a request and memory of an item, on one thread with local clients.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use super::memory::TIME_TO_SETTLE;
use super::{CONNECTIONS, Plan};
use crate::processors::Processors;
use crate::running::{Running, free_port};
use crate::table::{Table, figure};
use crate::{Failure, machine};

/// Sizes of the data, and the client's flags. Items with flags are hashes.
const ITEMS: [(usize, u32); 3] = [(32, 0), (32, 1), (500, 1)];
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let title = format!(
        "memcached: {} keys of 16 B, {CONNECTIONS} connections, server CPU in us",
        plan.keys
    );
    let mut table = Table::new(
        &title,
        &[
            "server",
            "data B",
            "flags",
            "RSS B/item",
            "set P1",
            "get P1",
            "set P16",
            "get P16",
        ],
    );
    for item in ITEMS {
        let row = |name: &str, figures: Vec<f64>| {
            [name.to_owned(), item.0.to_string(), item.1.to_string()]
                .into_iter()
                .chain(figures.into_iter().map(figure))
                .collect()
        };
        for contestant in plan.contestants.iter().filter(|it| it.has_shards()) {
            let port = free_port()?;
            let server = Running::start(
                &contestant.with(&["--memcached-port", &port.to_string()]),
                1,
                &Processors::one(0),
            )?;
            table.row(row(
                &contestant.name,
                measure(plan, server.pid(), port, item)?,
            ));
        }
        let (port, mut command) = (free_port()?, Command::new("memcached"));
        command.args(format!("-l 127.0.0.1 -p {port} -t 1 -m 8000 -u nobody").split(' '));
        match Processors::one(0).spawn(&mut command) {
            Ok(mut peer) => {
                let figures = measure(plan, peer.id(), port, item);
                peer.kill().and_then(|()| peer.wait())?;
                table.row(row("memcached", figures?));
            }
            Err(error) => table.skip("memcached", &error.into()),
        }
    }
    Ok(table)
}

pub(super) fn connect(port: u16) -> std::io::Result<TcpStream> {
    let began = Instant::now();
    loop {
        match TcpStream::connect((Ipv4Addr::LOCALHOST, port)) {
            Ok(socket) => return socket.set_read_timeout(Some(TIMEOUT)).map(|()| socket),
            Err(error) if began.elapsed() > TIMEOUT => return Err(error),
            Err(_) => std::thread::sleep(Duration::from_millis(10)),
        }
    }
}

fn measure(
    plan: &Plan,
    pid: u32,
    port: u16,
    (size, flags): (usize, u32),
) -> Result<Vec<f64>, Failure> {
    let mut sockets = (0..CONNECTIONS)
        .map(|_| connect(port))
        .collect::<Result<Vec<_>, _>>()?;
    let data = "x".repeat(size);
    let set = |key: u64| {
        (
            format!("set {key:016} {flags} 3600 {size}\r\n{data}\r\n"),
            "STORED\r\n".to_owned(),
        )
    };
    let get = |key: u64| {
        (
            format!("get {key:016}\r\n"),
            format!("VALUE {key:016} {flags} {size}\r\n{data}\r\nEND\r\n"),
        )
    };
    let before = machine::resident_bytes(pid)?;
    exchange(&mut sockets, 16, (0..plan.keys).map(set))?;
    std::thread::sleep(TIME_TO_SETTLE);
    let mut figures =
        vec![machine::resident_bytes(pid)?.saturating_sub(before) as f64 / plan.keys as f64];
    for pipeline in [1, 16] {
        for request in [&set as &dyn Fn(u64) -> _, &get] {
            let began = machine::process_time(pid)?;
            // The prime scatters the keys.
            exchange(
                &mut sockets,
                pipeline,
                (0..plan.keys).map(|number| request(number * 1_000_003 % plan.keys)),
            )?;
            figures
                .push((machine::process_time(pid)? - began).as_secs_f64() * 1e6 / plan.keys as f64);
        }
    }
    Ok(figures)
}

/// Sends requests, a pipeline on each socket at a time, and compares the replies with the expected ones.
fn exchange(
    sockets: &mut [TcpStream],
    pipeline: usize,
    requests: impl Iterator<Item = (String, String)>,
) -> Result<(), Failure> {
    let mut requests = requests.peekable();
    while requests.peek().is_some() {
        let round: Vec<(String, String)> = sockets
            .iter()
            .map(|_| requests.by_ref().take(pipeline).unzip())
            .collect();
        for (socket, (request, _)) in sockets.iter_mut().zip(&round) {
            socket.write_all(request.as_bytes())?;
        }
        for (socket, (_, expected)) in sockets.iter_mut().zip(&round) {
            let mut reply = vec![0; expected.len()];
            socket.read_exact(&mut reply)?;
            if reply != expected.as_bytes() {
                return Err(format!("unexpected reply: {}", reply.escape_ascii()).into());
            }
        }
    }
    Ok(())
}
