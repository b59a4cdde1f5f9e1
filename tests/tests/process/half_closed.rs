//! Ends of connections, on the real binary with 1 and 3 shards. Everything that a client sent before it closed its sending side
//! must run in order, and all replies must arrive.
//!
//! `DARTER` names the binary (default: the one beside this test).

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::replicas::{count, follow, until};
use darter_tests::real::{Client, Scene, Server, run_to_end};
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

/// Number of connections of each kind, because the order of events varies.
const ROUNDS: usize = 10;

/// Sends `input`, closes the sending side, and returns all data received until the server closes the connection.
fn answers(address: SocketAddr, input: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).expect("the server accepts connections");
    stream
        .set_read_timeout(Some(Duration::from_secs(60)))
        .expect("the timeout can be set");
    let mut sender = stream
        .try_clone()
        .expect("the descriptor can be duplicated");
    let mut received = Vec::new();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            sender.write_all(input).expect("the server reads");
            // The server may already have closed the connection, as after QUIT.
            let _ = sender.shutdown(Shutdown::Write);
        });
        stream
            .read_to_end(&mut received)
            .expect("the server closes the connection in time");
    });
    received
}

/// Compares replies without printing megabytes.
fn expect(what: &str, shards: u16, answers: &[u8], expected: &[u8]) {
    if answers == expected {
        return;
    }
    let same = answers.iter().zip(expected).take_while(|(a, b)| a == b);
    let (at, end) = (same.count(), |bytes: &[u8]| bytes.len().min(200));
    panic!(
        "{what} on {shards} shards: {} of {} bytes, first difference at {at}: {:?}",
        answers.len(),
        expected.len(),
        String::from_utf8_lossy(&answers[at..][..end(&answers[at..])])
    );
}

fn script(keys: &[&str]) -> Vec<u8> {
    let text = "redis.call('set', KEYS[1], 'x') redis.call('set', KEYS[2], 'y') return redis.call('get', KEYS[1])";
    let mut bytes = format!("EVAL \"{text}\" {}", keys.len()).into_bytes();
    for key in keys {
        bytes.extend_from_slice(format!(" {key}").as_bytes());
    }
    bytes.extend_from_slice(b"\r\n");
    bytes
}

#[test]
#[ignore = "starts the server"]
fn all_commands_before_the_end_of_input_run() {
    const MULTI: &[u8] = b"MULTI\r\nSET a 1\r\nSET b 2\r\nINCR d\r\nDEL d\r\nEXEC\r\n";
    const RAN: &[u8] =
        b"+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*4\r\n+OK\r\n+OK\r\n:1\r\n:1\r\n";
    let paused = [
        &b"CLIENT PAUSE 50 ALL\r\n"[..],
        &b"INCR n\r\nDEL n\r\n".repeat(100),
    ]
    .concat();
    let kinds = [
        ("SET", b"SET a 1\r\n".repeat(1000), b"+OK\r\n".repeat(1000)),
        (
            "VADD",
            b"VADD v VALUES 1 1 e\r\nVREM v e\r\n".repeat(100),
            b":1\r\n".repeat(200),
        ),
        ("MULTI", MULTI.repeat(100), RAN.repeat(100)),
        (
            "EVAL",
            script(&["ka", "kb"]).repeat(100),
            b"$1\r\nx\r\n".repeat(100),
        ),
        (
            "CLIENT PAUSE",
            paused,
            [&b"+OK\r\n"[..], &b":1\r\n".repeat(200)].concat(),
        ),
    ];
    for shards in [1, 3] {
        let server = Server::start(shards);
        for (name, input, expected) in &kinds {
            for _ in 0..ROUNDS {
                let answers = answers(server.address(), input);
                expect(name, shards, &answers, expected);
            }
        }
    }
}

fn bulk(word: &[u8]) -> Vec<u8> {
    [format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat()
}

/// Requests with two values of `len` bytes, and their replies. The keys change while earlier replies are still unsent.
fn large_values(key: &[u8], len: usize) -> (Vec<u8>, Vec<u8>) {
    let value = |step: usize| {
        (0..len)
            .map(|at| (at * step % 251) as u8)
            .collect::<Vec<u8>>()
    };
    let (one, two, other) = (value(1), value(2), [key, b"2"].concat());
    let changed = [b"!", &one[1..]].concat();
    let (ok, queued) = (|| b"+OK\r\n".to_vec(), || b"+QUEUED\r\n".to_vec());
    let steps: [(&[&[u8]], Vec<u8>); 19] = [
        (&[b"SET", key, &one, b"EX", b"100"], ok()),
        (&[b"GET", key], bulk(&one)),
        (
            &[b"SETRANGE", key, b"0", b"!"],
            format!(":{len}\r\n").into(),
        ),
        (&[b"GETSET", key, &two], bulk(&changed)),
        (
            &[b"GETEX", key, b"EX", b"0"],
            b"-ERR invalid expire time in 'getex' command\r\n".into(),
        ),
        (&[b"CLIENT", b"REPLY", b"SKIP"], Vec::new()),
        (&[b"GET", key], Vec::new()),
        (
            &[b"EVAL", b"return redis.call('get', KEYS[1])", b"1", key],
            bulk(&two),
        ),
        (&[b"MSET", key, &one, &other, &two], ok()),
        (
            &[b"MGET", key, &other],
            [b"*2\r\n".into(), bulk(&one), bulk(&two)].concat(),
        ),
        (&[b"MULTI"], ok()),
        (&[b"SET", key, &two, b"GET"], queued()),
        (&[b"EXEC"], [b"*1\r\n".into(), bulk(&one)].concat()),
        (&[b"GET", key], bulk(&two)),
        (&[b"RENAME", key, &other], ok()),
        (&[b"CLIENT", b"PAUSE", b"5", b"WRITE"], ok()),
        (&[b"SET", &one, &two], ok()),
        (&[b"GETDEL", &one], bulk(&two)),
        (&[b"GETDEL", &other], bulk(&two)),
    ];
    let (mut requests, mut replies) = (Vec::new(), Vec::new());
    for (words, reply) in steps {
        requests.extend(format!("*{}\r\n", words.len()).bytes());
        words.iter().for_each(|word| requests.extend(bulk(word)));
        replies.extend(reply);
    }
    (requests, replies)
}

#[test]
#[ignore = "starts the server"]
fn large_values_arrive_whole_in_both_directions() {
    let keys: [&[u8]; 3] = [b"a", b"b", b"c"];
    for shards in [1, 3] {
        let server = Server::start(shards);
        for len in [8191, 8192, 16_384, 100_000, 1_100_000] {
            let (input, expected): (Vec<_>, Vec<_>) =
                keys.iter().map(|key| large_values(key, len)).unzip();
            let answers = answers(server.address(), &input.concat());
            expect(
                &format!("{len} bytes"),
                shards,
                &answers,
                &expected.concat(),
            );
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn only_a_blocked_command_is_dropped() {
    for shards in [1, 3] {
        let server = Server::start(shards);
        for _ in 0..ROUNDS {
            let served = b"RPUSH l x\r\nBLPOP l 0\r\nRPUSH m x\r\nBLPOP m 0\r\n";
            let waiting = b"BLPOP empty 0\r\nSET never 1\r\n";
            let answers = answers(server.address(), &[&served[..], waiting].concat());
            let pop = |list: &str| format!(":1\r\n*2\r\n$1\r\n{list}\r\n$1\r\nx\r\n");
            let expected = pop("l") + &pop("m");
            expect("BLPOP", shards, &answers, expected.as_bytes());
        }
        let mut client = Client::connect(server.address()).expect("the server accepts connections");
        let exists = client.ask("EXISTS never").expect("the server answers");
        assert_eq!(exists.number(), Some(0));
    }
}

#[test]
#[ignore = "starts the server"]
fn a_client_that_reads_nothing_is_logged_and_its_commands_run_after_its_reset() {
    for shards in [1, 3] {
        let scene = Scene::new("deaf-client");
        let log = scene.path("log");
        let server = Server::with_options(shards, &["--logfile", &log]);
        let connect = || Client::connect(server.address()).expect("the server accepts connections");
        let (mut operator, mut client) = (connect(), connect());
        operator
            .queue("SETRANGE large 1000000 x")
            .queue("SET lock 1");
        operator.flush().expect("the server answers");
        for _ in 0..100 {
            client.queue("GET large");
        }
        client.queue("DEL lock").send().expect("the server reads");
        until("a line in the log", || {
            std::fs::read_to_string(&log).is_ok_and(|text| text.contains("does not read its"))
        });
        client.reset();
        until("the lock is deleted", || {
            operator
                .ask("EXISTS lock")
                .is_ok_and(|reply| reply.number() == Some(0))
        });
    }
}

#[test]
#[ignore = "starts the server"]
fn replies_arrive_before_the_connection_closes() {
    const VALUE: usize = 1 << 20;
    for shards in [1, 3] {
        let server = Server::start(shards);
        let value = "v".repeat(VALUE);
        let mut client = Client::connect(server.address()).expect("the server accepts connections");
        client.queue_words(&["SET", "large", &value]);
        client.flush().expect("the server answers");
        let gets = b"GET large\r\n".repeat(50);
        let replies = format!("${VALUE}\r\n{value}\r\n").repeat(50);
        let ends = [
            ("the end of input", &b""[..], &b""[..]),
            ("QUIT", b"QUIT\r\n", b"+OK\r\n"),
            (
                "a protocol error",
                b"*1\r\nwrong\r\n",
                b"-ERR Protocol error: expected '$', got 'w'\r\n",
            ),
            (
                "CLIENT KILL",
                b"CLIENT KILL USER default SKIPME no\r\n",
                b":1\r\n",
            ),
        ];
        drop(client);
        for (name, end, last) in ends {
            let answers = answers(server.address(), &[&gets, end].concat());
            expect(name, shards, &answers, &[replies.as_bytes(), last].concat());
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn a_unix_socket_leaves_no_file() {
    let path: PathBuf = std::env::temp_dir().join(format!("darter-{}.socket", std::process::id()));
    let name = path.to_str().expect("the path is UTF-8");
    let mut server = Server::with_options(1, &["--unixsocket", name]);
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    // The port may accept connections before the file exists. A reply comes only after all listeners are open.
    client.ask("PING").expect("the server answers");
    assert!(path.exists());
    // The server closes the connection without a reply.
    let _ = client.ask("SHUTDOWN NOSAVE");
    while server.is_alive() {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert!(!path.exists());
}

#[test]
#[ignore = "starts the server"]
fn a_server_without_listeners_does_not_start() {
    let (status, text) = run_to_end(&["--unixsocket", "", "--save", ""]);
    assert_ne!(status, 0);
    assert!(text.contains("Configured to not listen anywhere"), "{text}");
}

#[test]
#[ignore = "starts the server"]
fn a_worker_that_closes_behind_much_input_takes_no_job() {
    for shards in [1, 3] {
        let server = Server::start(shards);
        let [mut worker, mut producer] = [(); 2].map(|()| connect(server.address()));
        worker.queue("BLPOP urgent jobs 0");
        for _ in 0..30 {
            worker.queue_words(&["SET", "behind", &"x".repeat(100_000)]);
        }
        worker.send().expect("the server reads");
        until("the worker waits", || {
            count(&mut producer, "stats", "total_net_input_bytes") > 3_000_000
        });
        drop(worker);
        until("the close is seen", || {
            count(&mut producer, "clients", "connected_clients") == 1
        });
        ask(&mut producer, "RPUSH jobs job");
        assert_eq!(ask(&mut producer, "LLEN jobs").number(), Some(1));
        assert_eq!(ask(&mut producer, "EXISTS behind").number(), Some(0));
    }
}

#[test]
#[ignore = "starts the server"]
fn writes_behind_a_late_pop_run_unless_it_would_have_blocked() {
    let server = Server::start(1);
    let other = &mut connect(server.address());
    for (pop, runs) in [
        ("BLPOP jobs 0", 1),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS old >", 1),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS new 0", 1),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS missing >", 1),
        ("XREADGROUP GROUP missing c BLOCK 0 STREAMS new >", 1),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS new >", 0),
    ] {
        for line in [
            "FLUSHALL",
            "SETRANGE large 1000000 x",
            "RPUSH jobs job",
            "XADD old 1 f v",
            "XGROUP CREATE old g 0",
            "XGROUP CREATE new g 0 MKSTREAM",
        ] {
            ask(other, line);
        }
        let mut worker = connect(server.address());
        worker.queue("SET begun 1");
        for _ in 0..100 {
            worker.queue("GET large");
        }
        worker
            .queue(pop)
            .queue("SET behind 1")
            .send()
            .expect("the server reads");
        until("the pipeline has arrived", || {
            ask(other, "EXISTS begun").number() == Some(1)
        });
        // A pop is late from 10 ms.
        std::thread::sleep(Duration::from_millis(50));
        for number in 0..500 {
            other.queue(&format!("RPUSH other{number} job"));
        }
        flush(other.queue("XADD old * f v").queue("XADD new * f v"));
        worker.reset();
        until("the worker is gone", || {
            count(other, "clients", "connected_clients") == 1
        });
        assert_eq!(ask(other, "EXISTS behind").number(), Some(runs), "{pop}");
    }
}

#[test]
#[ignore = "starts the server"]
fn no_push_follows_the_reply_to_quit() {
    for shards in [1, 3] {
        let server = Server::start(shards);
        let input = b"HELLO 3\r\nCLIENT TRACKING ON BCAST\r\nSUBSCRIBE c\r\nPUBLISH c earlier\r\nSET k 1\r\nQUIT\r\n";
        let text = String::from_utf8(answers(server.address(), input)).expect("it is text");
        assert!(
            text.contains("earlier") && text.ends_with("+OK\r\n"),
            "{text}"
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn a_pause_of_all_commands_stays_so_and_lets_replicas_acknowledge() {
    let options = ["--repl-diskless-sync-delay", "0"];
    let [primary, replica] = [(); 2].map(|()| Server::with_options(1, &options));
    follow(&mut connect(replica.address()), primary.address());
    let [mut writer, mut operator] = [(); 2].map(|()| connect(primary.address()));
    replica.freeze();
    writer
        .queue("SET k 1")
        .queue("WAIT 1 0")
        .send()
        .expect("the server reads");
    until("the writer waits", || {
        count(&mut operator, "clients", "blocked_clients") == 1
    });
    for line in [
        "MULTI",
        "CLIENT PAUSE 600000 ALL",
        "CLIENT PAUSE 600000 WRITE",
        "EXEC",
    ] {
        ask(&mut operator, line);
    }
    operator.queue("GET k").send().expect("the server reads");
    replica.thaw();
    assert_eq!(flush(&mut writer)[1].number(), Some(1));
    assert!(operator.is_silent_for(Duration::from_millis(50)));
}

#[test]
#[ignore = "starts the server"]
fn a_pop_that_waits_for_eviction_does_not_end_its_pipeline() {
    let options = ["--maxmemory", "20mb", "--maxmemory-policy", "volatile-lru"];
    let server = Server::with_options(4, &options);
    let rounds = (0..100).map(|key| {
        format!("RPUSH q a\r\nSETRANGE {key} 1000000 x\r\nEXPIRE {key} 999\r\nBLPOP q 1\r\nCOPY {key} c{key}\r\n")
    });
    let input = Vec::from_iter(rounds).concat() + "PING\r\n";
    // No pop finds the queue empty, even if a push is refused.
    ask(
        &mut connect(server.address()),
        &format!("RPUSH q{}", " a".repeat(300)),
    );
    for _ in 0..3 {
        assert!(answers(server.address(), input.as_bytes()).ends_with(b"+PONG\r\n"));
    }
}
