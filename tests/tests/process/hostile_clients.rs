//! Malicious and broken clients against the real binary with 3 shards. The server must keep running, limit its memory, and
//! answer other clients within a second.
//!
//! `DARTER` names the binary (default: the one beside this test). `HOSTILE_CLIENTS` is the number of silent connections (fewer
//! if the limit of descriptors is lower), `HOSTILE_BYTES` the number of bytes that flooding clients send or request.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use darter_tests::real::crowd::number;
use darter_tests::real::{Client, Reply, Server};
use engine::random::Random;

/// Time limit for replies to other clients.
const PROMPTLY: Duration = Duration::from_secs(1);
/// Time limit for any other condition, such as a closed connection.
const PATIENCE: Duration = Duration::from_secs(15);
const MIB: u64 = 1 << 20;
/// Default number of bytes that a flooding client sends or requests.
const FLOOD: u64 = 96 * MIB;

/// Runs one test at a time, because all of them measure.
static ALONE: Mutex<()> = Mutex::new(());

/// Runs `test` with a server, which must work afterwards.
fn against(test: impl FnOnce(&Server, &mut Client)) {
    let _alone = ALONE.lock().unwrap_or_else(|broken| broken.into_inner());
    let mut server = Server::start(3);
    let mut other = Client::connect(server.address()).expect("the server accepts connections");
    test(&server, &mut other);
    assert!(server.is_alive(), "the server ended");
    served_promptly(&mut other);
    served_promptly(
        &mut Client::connect(server.address()).expect("the server still accepts connections"),
    );
}

/// Sends commands to all shards. Returns the time until they were answered.
fn served_promptly(client: &mut Client) -> Duration {
    let start = Instant::now();
    client
        .queue("PING")
        .queue("MSET a 1 b 2 c 3 d 4")
        .queue("DBSIZE");
    let replies = client.flush().expect("the server answers");
    let took = start.elapsed();
    assert_eq!(replies[0], Reply::Simple("PONG".into()));
    assert!(
        replies[1].is_ok() && replies[2].number() >= Some(4),
        "{replies:?}"
    );
    assert!(took < PROMPTLY, "another client waited {took:?}");
    took
}

fn set(client: &mut Client, name: &str, value: &str) {
    client.queue_words(&["CONFIG", "SET", name, value]);
    let replies = client.flush().expect("the server answers");
    assert!(replies[0].is_ok(), "{name}: {replies:?}");
}

fn raw(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the server accepts connections");
    stream
        .set_read_timeout(Some(PATIENCE))
        .expect("the timeout can be set");
    stream
        .set_write_timeout(Some(PATIENCE))
        .expect("the timeout can be set");
    stream
}

/// All data received until the server closes the connection.
fn until_closed(stream: &mut TcpStream) -> String {
    let mut received = Vec::new();
    match stream.read_to_end(&mut received) {
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
        Err(error) => panic!("the server does not close the connection: {error}"),
    }
    String::from_utf8_lossy(&received).into_owned()
}

/// Sends `bytes` bytes of a repeated `pattern`, or as many as the server accepts before it closes the connection. Returns the
/// number sent.
fn flood(stream: &mut TcpStream, pattern: &[u8], bytes: u64) -> u64 {
    let mut sent = 0;
    while sent < bytes {
        match stream.write(pattern) {
            Ok(len) => sent += len as u64,
            Err(error) => {
                let closed = matches!(
                    error.kind(),
                    ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
                );
                assert!(closed, "after {sent} bytes: {error}");
                break;
            }
        }
    }
    sent
}

fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let end = Instant::now() + PATIENCE;
    while !holds() {
        assert!(Instant::now() < end, "timeout before {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Value of a field of INFO.
fn info(client: &mut Client, section: &str, name: &str) -> u64 {
    match client
        .ask(&format!("INFO {section}"))
        .expect("the server answers")
    {
        Reply::Bulk(Some(text)) => String::from_utf8_lossy(&text)
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.parse().ok())
            .unwrap_or_else(|| panic!("no {name} in INFO {section}")),
        other => panic!("{other:?}"),
    }
}

#[test]
#[ignore = "starts the server"]
fn silent_connections_do_not_delay_others() {
    against(|server, other| {
        let wanted = number("HOSTILE_CLIENTS", 10_000);
        let served = info(other, "clients", "maxclients");
        if served < wanted + 100 {
            set(other, "maxclients", &(wanted + 100).to_string());
        }
        let (mut silent, mut slowest, before) = (Vec::new(), Duration::ZERO, server.resident());
        while (silent.len() as u64) < wanted {
            match TcpStream::connect(server.address()) {
                Ok(stream) => silent.push(stream),
                // EMFILE: this process has no more file descriptors.
                Err(error) if error.raw_os_error() == Some(24) => {
                    silent.truncate(silent.len() - 10);
                    break;
                }
                Err(error) => panic!("connection {}: {error}", silent.len()),
            }
            if silent.len() % 500 == 0 {
                slowest = slowest.max(served_promptly(other));
            }
        }
        assert!(
            silent.len() >= 500,
            "only {} silent connections",
            silent.len()
        );
        wait_until("all connections are counted", || {
            info(other, "clients", "connected_clients") >= silent.len() as u64
        });
        (0..100).for_each(|_| slowest = slowest.max(served_promptly(other)));
        println!(
            "{} of {wanted} silent connections, {} bytes each, another client waited {slowest:?} at most",
            silent.len(),
            server.resident().saturating_sub(before) / silent.len() as u64
        );
        drop(silent);
        wait_until("all connections are closed", || {
            info(other, "clients", "connected_clients") < 20
        });
    });
}

#[test]
#[ignore = "starts the server"]
fn an_endless_line_is_refused() {
    against(|server, other| {
        let before = server.resident();
        let mut stream = raw(server.address());
        let sent = flood(&mut stream, &[b'x'; 4096], number("HOSTILE_BYTES", FLOOD));
        served_promptly(other);
        println!("the server took at most {sent} bytes of a line");
        assert!(sent < 32 * MIB, "the server read {sent} bytes of one line");
        assert!(server.resident() < before + 64 * MIB);
        // Just above the limit, so that the error is not lost together with unread input.
        let mut stream = raw(server.address());
        stream
            .write_all(&vec![b'x'; (64 << 10) + 1])
            .expect("the server reads");
        let text = until_closed(&mut stream);
        assert_eq!(text, "-ERR Protocol error: too big inline request\r\n");
    });
}

#[test]
#[ignore = "starts the server"]
fn announced_lengths_allocate_no_memory() {
    against(|server, other| {
        for (request, error) in [
            ("*2147483648\r\n", "invalid multibulk length"),
            ("*1\r\n$536870913\r\n", "invalid bulk length"),
            ("*1\r\n$-1\r\n", "invalid bulk length"),
            ("*1\r\n+OK\r\n", "expected '$', got '+'"),
        ] {
            let mut stream = raw(server.address());
            stream
                .write_all(request.as_bytes())
                .expect("the server reads");
            let text = until_closed(&mut stream);
            assert_eq!(text, format!("-ERR Protocol error: {error}\r\n"));
        }
        let (before, used) = (server.resident(), info(other, "memory", "used_memory"));
        let mut streams: Vec<_> = (0..40).map(|_| raw(server.address())).collect();
        for (index, stream) in streams.iter_mut().enumerate() {
            let request: &[u8] = if index % 2 == 0 {
                b"*2147483647\r\n$3\r\nSET\r\n"
            } else {
                b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$536870912\r\n"
            };
            stream.write_all(request).expect("the server reads");
        }
        for _ in 0..20 {
            streams
                .iter_mut()
                .for_each(|stream| stream.write_all(b"x").expect("the server reads"));
            served_promptly(other);
            std::thread::sleep(Duration::from_millis(5));
        }
        let grown = server.resident().saturating_sub(before);
        println!("20 arrays and 20 values of 512 MiB announced: {grown} bytes");
        assert!(
            grown < 64 * MIB,
            "{grown} bytes more memory for announced data that never came"
        );
        let reserved = info(other, "memory", "used_memory").saturating_sub(used);
        assert!(reserved < 4 * MIB, "{reserved} bytes are reserved for it");
    });
}

#[test]
#[ignore = "starts the server"]
fn a_request_above_the_query_buffer_limit_is_refused() {
    against(|server, other| {
        let bytes = number("HOSTILE_BYTES", FLOOD);
        let limit = if bytes >= 1 << 30 { 1 << 30 } else { 4 * MIB };
        set(other, "proto-max-bulk-len", &(bytes + MIB).to_string());
        set(other, "client-query-buffer-limit", &limit.to_string());
        let before = server.resident();
        let mut stream = raw(server.address());
        write!(stream, "*2\r\n$4\r\nECHO\r\n${bytes}\r\n").expect("the server reads");
        let sent = flood(&mut stream, &vec![b'x'; 1 << 16], bytes);
        println!("limit {limit}, {sent} of {bytes} bytes were taken");
        assert_eq!(until_closed(&mut stream), "");
        wait_until("the memory is counted", || {
            info(other, "stats", "client_query_buffer_limit_disconnections") == 1
        });
        served_promptly(other);
        wait_until("the memory is released", || {
            server.resident() < before + 64 * MIB
        });
    });
}

/// Requests replies of `bytes` bytes without reading them. Returns the connection.
fn ask_and_never_read(server: &Server, other: &mut Client, bytes: u64) -> TcpStream {
    let mut stream = raw(server.address());
    stream
        .set_nonblocking(true)
        .expect("the socket can be made non-blocking");
    let requests = b"*2\r\n$3\r\nGET\r\n$3\r\nbig\r\n".repeat((bytes / MIB) as usize);
    let (mut sent, end) = (0, Instant::now() + Duration::from_secs(2));
    while sent < requests.len() && Instant::now() < end {
        match stream.write(&requests[sent..]) {
            Ok(len) => sent += len,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                served_promptly(other);
            }
            // The connection may have been closed already.
            Err(_) => break,
        }
    }
    stream
}

fn store_a_mebibyte(other: &mut Client) {
    let value = "x".repeat(MIB as usize);
    let replies = other
        .queue(&format!("SET big {value}"))
        .flush()
        .expect("the server answers");
    assert!(replies[0].is_ok());
}

#[test]
#[ignore = "starts the server"]
fn unread_replies_are_limited() {
    against(|server, other| {
        store_a_mebibyte(other);
        let bytes = number("HOSTILE_BYTES", 2 * FLOOD);
        let before = server.resident();
        let stream = ask_and_never_read(server, other, bytes);
        let mut most = 0;
        for _ in 0..50 {
            served_promptly(other);
            most = most.max(server.resident().saturating_sub(before));
            std::thread::sleep(Duration::from_millis(20));
        }
        println!("{bytes} bytes of replies unread: the server grew by {most} bytes");
        assert!(most < 160 * MIB, "{most} bytes of unread replies are kept");
        drop(stream);
        wait_until("the memory is released", || {
            server.resident() < before + 64 * MIB
        });
    });
}

#[test]
#[ignore = "starts the server"]
fn a_slow_reader_gets_all_replies() {
    against(|server, other| {
        store_a_mebibyte(other);
        let count = 2 * FLOOD / MIB;
        let mut stream = raw(server.address());
        let requests = b"*2\r\n$3\r\nGET\r\n$3\r\nbig\r\n".repeat(count as usize);
        stream
            .write_all(&requests)
            .expect("the socket's buffer takes all requests");
        std::thread::sleep(Duration::from_millis(300));
        served_promptly(other);
        let reply = MIB + b"$1048576\r\n\r\n".len() as u64;
        // The sending side stays open, because Redis owes no replies to a client that closes it.
        let mut all = (&mut stream).take(count * reply);
        let received = std::io::copy(&mut all, &mut std::io::sink())
            .expect("the server replies and closes the connection");
        assert_eq!(received, count * reply);
    });
}

#[test]
#[ignore = "starts the server"]
fn the_output_limit_disconnects_clients_that_never_read() {
    against(|server, other| {
        store_a_mebibyte(other);
        set(other, "client-output-buffer-limit", "normal 8388608 0 0");
        let mut stream = ask_and_never_read(server, other, 2 * FLOOD);
        wait_until("the connection is closed", || {
            info(other, "clients", "connected_clients") == 1
        });
        served_promptly(other);
        stream
            .set_nonblocking(false)
            .expect("the socket can be made blocking");
        let received = until_closed(&mut stream).len() as u64;
        assert!(
            received < 2 * FLOOD,
            "a client that does not read was not disconnected"
        );
    });
}

#[test]
#[ignore = "starts the server"]
fn connections_closed_within_a_request_leave_nothing_behind() {
    const REQUEST: &[u8] = b"*5\r\n$4\r\nMSET\r\n$1\r\na\r\n$1\r\n1\r\n$1\r\nb\r\n$1\r\n2\r\n";
    against(|server, other| {
        for round in 0..3 {
            for len in 0..REQUEST.len() {
                let mut stream = raw(server.address());
                stream.write_all(REQUEST).expect("the server reads");
                stream
                    .write_all(b"MULTI\r\nGET a\r\n")
                    .expect("the server reads");
                stream.write_all(&REQUEST[..len]).expect("the server reads");
                match round {
                    // Because of unread replies this resets the connection.
                    0 => drop(stream),
                    1 => {
                        stream
                            .shutdown(Shutdown::Write)
                            .expect("the sending half can be closed");
                        let text = until_closed(&mut stream);
                        assert!(text.starts_with("+OK\r\n+OK\r\n+QUEUED\r\n"), "{text:?}");
                    }
                    _ => stream
                        .shutdown(Shutdown::Both)
                        .expect("both halves can be closed"),
                }
            }
            served_promptly(other);
        }
        wait_until("all connections are closed", || {
            info(other, "clients", "connected_clients") == 1
        });
    });
}

#[test]
#[ignore = "starts the server"]
fn garbage_is_survived() {
    against(|server, other| {
        let mut random = Random::new(number("HOSTILE_SEED", 7));
        for round in 0..300 {
            let mut stream = raw(server.address());
            let mut bytes: Vec<u8> = (0..random.below(9000))
                .map(|_| random.next_u64() as u8)
                .collect();
            if round % 3 == 0 {
                bytes.splice(0..0, *b"*3\r\n$3\r\nSET\r\n$");
            }
            // The server may have closed the connection already.
            let _ = stream.write_all(&bytes);
            if round % 50 == 0 {
                served_promptly(other);
            }
        }
        wait_until("all connections are closed", || {
            info(other, "clients", "connected_clients") == 1
        });
    });
}
