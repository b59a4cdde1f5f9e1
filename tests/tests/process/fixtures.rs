//! Loads snapshots of other servers with the real binary. Those in `data/rdb/` were written by redis-server 8.0.6 and
//! valkey-server 9.1.2 after the same commands: all types and encodings, expiries of keys and fields, and a library.
//! redis-server 8.8.0 wrote the data of the first one, and a stream with producers.
//! `unknown-type.rdb` is built by hand, with one key of the type 60.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::say;
use darter_tests::real::{Client, Reply, Server, tool};

/// Commands with their replies, in the format of [`Reply`]'s `Display`.
const PROBES: &[(&str, &str)] = &[
    ("GET string", "\"value\""),
    ("GET number", "\"12345\""),
    ("STRLEN long", "600"),
    ("PEXPIRETIME expiring", "4102444800000"),
    ("LRANGE list 0 2", "[\"a\", \"b\", \"3\"]"),
    ("LLEN list:large", "500"),
    (
        "LINDEX list:large 250",
        "\"e50e50e50e50e50e50e50e50e50e50e50e50e50e50e50e50e50e50e50e50\"",
    ),
    ("SISMEMBER set:ints 70000", "1"),
    ("OBJECT ENCODING set:ints", "\"intset\""),
    ("SCARD set:words", "2"),
    ("SCARD set:large", "300"),
    ("HGET hash g", "\"2\""),
    ("HLEN hash:large", "600"),
    ("ZSCORE zset b", "\"2.5\""),
    ("ZSCORE zset c", "\"inf\""),
    ("ZRANK zset:large m299", "299"),
    ("XLEN stream", "119"),
    (
        "XPENDING stream g",
        "[9, \"1-1\", \"10-1\", [[\"c\", \"9\"]]]",
    ),
    ("PFCOUNT hll", "50"),
    ("GEOHASH geo Berlin", "[\"u33d8vmddt0\"]"),
    ("HGET hash:expiring c", "\"3\""),
    (
        "HPEXPIRETIME hash:expiring FIELDS 2 a b",
        "[-1, 4102444800000]",
    ),
    ("HLEN hash:expiring:large", "600"),
    (
        "HPEXPIRETIME hash:expiring:large FIELDS 3 f0 f1 f2",
        "[-1, 4102444800000, 4102444800000]",
    ),
    ("FCALL f 0", "1"),
    ("SELECT 9", "+OK"),
    ("GET other", "\"db\""),
];

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data/rdb")
}

#[test]
#[ignore = "starts the server"]
fn snapshots_of_newer_servers_are_loaded() {
    let folder = folder();
    for (name, keys) in [
        ("redis-8.0.6.rdb", 18),
        ("valkey-9.1.2.rdb", 18),
        ("redis-8.8.0.rdb", 19),
    ] {
        let file = folder.join(name).display().to_string();
        let (status, verdict) = tool(&["check", &file]);
        assert!(
            status == 0 && verdict.contains(&format!(": {} keys", keys + 1)),
            "{name}: {verdict}"
        );
        let options = ["--dir", &folder.display().to_string(), "--dbfilename", name];
        let server = Server::with_options(2, &options);
        let mut client = Client::connect(server.address()).expect("the server accepts connections");
        let end = Instant::now() + Duration::from_secs(30);
        while matches!(say(&mut client, &[b"PING"]), Reply::Error(_)) {
            assert!(Instant::now() < end, "loading {name} takes too long");
            std::thread::sleep(Duration::from_millis(20));
        }
        let reply = client.ask("DBSIZE").expect("the server answers");
        assert_eq!(reply.number(), Some(keys), "{name}");
        let reply = client
            .ask("XLEN stream:producers")
            .expect("the server answers");
        assert_eq!(reply.number(), Some(if keys == 19 { 3 } else { 0 }));
        for (command, expected) in PROBES {
            let reply = client.ask(command).expect("the server answers");
            assert_eq!(reply.to_string(), *expected, "{name}: {command}");
        }
    }
}

#[test]
#[ignore = "starts the program"]
fn only_unsupported_contents_are_reported() {
    let folder = folder();
    for (name, is_sound, what) in [
        ("redis-8.8.0-array.rdb", true, " key"),
        ("unknown-type.rdb", false, "unknown value type 60"),
        ("redis-8.8.0-xnack.rdb", true, " key"),
    ] {
        let (status, verdict) = tool(&["check", &folder.join(name).display().to_string()]);
        assert!(
            (status == 0) == is_sound && verdict.contains(what),
            "{name}: {verdict}"
        );
    }
}

/// Answers a replica as a primary does, up to the end of this snapshot, and waits until the replica has closed the connection.
fn give(listener: &TcpListener, snapshot: &[u8]) {
    let (mut stream, _) = listener.accept().expect("a replica connects");
    let mut reader = BufReader::new(stream.try_clone().expect("a second handle"));
    let mut line = || {
        let mut line = String::new();
        let read = reader.read_line(&mut line).unwrap_or(0);
        (read > 0).then(|| line.trim_end().to_owned())
    };
    while let Some(head) = line() {
        // A replica that loads sends empty lines.
        let Some(count) = head.strip_prefix('*') else {
            continue;
        };
        let count: usize = count.parse().expect("a number of words");
        let words: Vec<String> = (0..2 * count).filter_map(|_| line()).collect();
        let reply = match words[1].as_str() {
            "PING" => "+PONG\r\n".to_owned(),
            "PSYNC" => format!(
                "+FULLRESYNC {} 0\r\n${}\r\n",
                "1".repeat(40),
                snapshot.len()
            ),
            _ => "+OK\r\n".to_owned(),
        };
        let mut reply = reply.into_bytes();
        if words[1] == "PSYNC" {
            reply.extend_from_slice(snapshot);
        }
        // The next line tells whether the replica has closed the connection.
        let _ = stream.write_all(&reply);
    }
}

#[test]
#[ignore = "starts the server"]
fn a_snapshot_of_an_unknown_type_leaves_a_replica_its_data() {
    let snapshot = fs::read(folder().join("unknown-type.rdb")).expect("it is there");
    let server = Server::start(2);
    let mut client = connect(server.address());
    assert!(ask(&mut client, "SET kept 1").is_ok());
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("it listens").port();
    assert!(ask(&mut client, &format!("REPLICAOF 127.0.0.1 {port}")).is_ok());
    give(&listener, &snapshot);
    assert_eq!(ask(&mut client, "EXISTS kept").number(), Some(1));
}
