//! Clients that move between cores with their sockets: no request or reply is lost, and CLIENT LIST shows each once.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use darter_tests::real::crowd::{SetOnPanic, ask, connect, move_clients};
use darter_tests::real::replicas::{count, info, until};
use darter_tests::real::{Client, Reply, Server};

/// Runs `work` while the clients of a server with four cores move all the time. `work` gets a function that tells whether there
/// were enough moves.
fn while_moving(server: &Server, work: impl FnOnce(&(dyn Fn() -> bool + Sync)) + Send) {
    const MOVES: u64 = 200;
    let is_enough = AtomicBool::new(false);
    let (mut mover, mut counter) = (connect(server.address()), connect(server.address()));
    let end = Instant::now() + Duration::from_secs(60);
    std::thread::scope(|scope| {
        let _stop = SetOnPanic(&is_enough);
        let worker = scope.spawn(|| work(&|| is_enough.load(Ordering::Relaxed)));
        let mut moves = 0;
        move_clients(&mut mover, 4, || {
            moves = count(&mut counter, "stats", "total_client_handovers");
            is_enough.store(moves >= MOVES || Instant::now() >= end, Ordering::Relaxed);
            !worker.is_finished()
        });
        assert!(moves >= MOVES, "only {moves} moves");
    });
}

/// Streams increments of keys on all shards ahead of their replies, closes its sending side, and checks all replies.
fn stream(mut socket: TcpStream, name: usize, is_enough: &(dyn Fn() -> bool + Sync)) {
    const KEYS: usize = 7;
    /// Largest number of unanswered commands. A client with a backlog stays on its core, and a busy machine would build one up.
    const WINDOW: usize = 8 * KEYS;
    let round: String = (0..KEYS)
        .map(|key| format!("INCR {name}:{key}\r\n"))
        .collect();
    let (mut reader, answered) = (
        BufReader::new(socket.try_clone().unwrap()),
        Arc::new(AtomicUsize::new(0)),
    );
    let counter = answered.clone();
    let replies = std::thread::spawn(move || {
        let mut text = String::new();
        while reader.read_line(&mut text).unwrap() > 0 {
            counter.fetch_add(1, Ordering::Relaxed);
        }
        text
    });
    let mut rounds = 0;
    while !is_enough() {
        if rounds * KEYS > answered.load(Ordering::Relaxed) + WINDOW {
            std::thread::sleep(Duration::from_micros(500));
            continue;
        }
        let (front, back) = round.as_bytes().split_at(rounds % round.len());
        socket.write_all(front).unwrap();
        std::thread::sleep(Duration::from_micros(100));
        socket.write_all(back).unwrap();
        rounds += 1;
    }
    socket.shutdown(Shutdown::Write).unwrap();
    let expected: String = (1..=rounds)
        .map(|round| format!(":{round}\r\n").repeat(KEYS))
        .collect();
    assert!(replies.join().unwrap() == expected, "client {name}");
}

#[test]
#[ignore = "starts the server"]
fn streams_of_commands_survive_moves_and_are_always_listed() {
    const STREAMS: usize = 12;
    for options in [&[][..], &["--appendonly", "yes", "--appendfsync", "always"]] {
        let server = Server::with_options(4, options);
        let sockets: Vec<_> = (0..STREAMS)
            .map(|_| TcpStream::connect(server.address()).unwrap())
            .collect();
        let addresses: Vec<_> = sockets
            .iter()
            .map(|it| format!(" addr={} ", it.local_addr().unwrap()))
            .collect();
        let mut observer = connect(server.address());
        let are_listed = |client: &mut Client| {
            let Reply::Bulk(Some(list)) = ask(client, "CLIENT LIST") else {
                panic!("CLIENT LIST returns text")
            };
            let list = String::from_utf8_lossy(&list);
            addresses.iter().all(|it| list.matches(it).count() == 1)
        };
        until("all streams are accepted", || are_listed(&mut observer));
        while_moving(&server, |is_enough| {
            std::thread::scope(|scope| {
                for (name, socket) in sockets.into_iter().enumerate() {
                    scope.spawn(move || stream(socket, name, is_enough));
                }
                while !is_enough() {
                    assert!(are_listed(&mut observer) || is_enough());
                }
            });
        });
    }
}

#[test]
#[ignore = "starts the server"]
fn a_client_that_reads_late_gets_all_replies() {
    const REPLIES: usize = 2000;
    let server = Server::start(4);
    let mut client = connect(server.address());
    let value = "x".repeat(10_000);
    assert!(ask(&mut client, &format!("SET k {value}")).is_ok());
    let mut other = connect(server.address());
    let mut sent = 0;
    move_clients(&mut other, 4, || {
        for _ in 0..REPLIES / 50 {
            client.queue("GET k").send().unwrap();
            sent += 1;
        }
        sent < REPLIES
    });
    for _ in 0..REPLIES {
        assert_eq!(
            client.read().unwrap(),
            Reply::Bulk(Some(value.clone().into()))
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn clients_of_the_unix_socket_use_several_cores() {
    let path = std::env::temp_dir().join(format!("darter-handover-{}.sock", std::process::id()));
    let path = path.to_str().unwrap();
    let server = Server::with_options(4, &["--unixsocket", path, "--serving-cores", "3"]);
    // The port may accept connections before the file exists. A reply comes only after all listeners are open.
    ask(&mut connect(server.address()), "PING");
    let mut sockets = [(); 3].map(|()| UnixStream::connect(path).unwrap());
    let mut client = connect(server.address());
    until("each serving core has a client", || {
        for socket in &mut sockets {
            let mut reply = [0; 7];
            socket.write_all(b"PING\r\n").unwrap();
            socket.read_exact(&mut reply).unwrap();
            assert_eq!(&reply, b"+PONG\r\n");
        }
        ["core0", "core1", "core2"]
            .iter()
            .all(|core| !info(&mut client, "cores", core).contains("clients=0"))
    });
    assert_eq!(count(&mut client, "server", "darter_serving_cores"), 3);
    std::fs::remove_file(path).unwrap();
}
