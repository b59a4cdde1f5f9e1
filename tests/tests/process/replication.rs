//! The real binary as a primary of redis-server 7.0.15. Connections are cut, and processes are frozen, killed and restarted
//! during writes; then both servers must have the same data at the same offset.
//!
//! `DARTER` names the binary (default: the one beside this test), `REPLICATION_SECONDS` sets the duration of the writes in each
//! test.

use std::time::{Duration, Instant};

use darter_tests::real::replicas::{assert_same, count, info, until, until_linked};
use darter_tests::real::writers::Writers;
use darter_tests::real::{Client, Reply, Server};

fn seconds() -> Duration {
    let seconds = std::env::var("REPLICATION_SECONDS").ok();
    let seconds = seconds.and_then(|seconds| seconds.parse().ok());
    Duration::from_secs(seconds.unwrap_or(4))
}

fn primary(shards: u16, options: &[&str]) -> Server {
    let own = ["--enable-debug-command", "yes"];
    let delay = ["--repl-diskless-sync-delay", "0"];
    Server::with_options(shards, &[&own[..], &delay, options].concat())
}

fn replica(of: &Server, options: &[&str]) -> Server {
    let port = of.address().port().to_string();
    let own = ["--enable-debug-command", "yes"];
    let follow = ["--replicaof", "127.0.0.1", &port];
    Server::redis(&[&own[..], &follow, options].concat())
}

fn client(server: &Server) -> Client {
    Client::connect(server.address()).expect("the server accepts connections")
}

fn ask(client: &mut Client, line: &str) -> Reply {
    client.ask(line).expect("the server answers")
}

#[test]
#[ignore = "starts the server and redis-server"]
fn data_is_equal_after_lost_connections() {
    for (shards, diskless) in [(1, "yes"), (3, "no"), (3, "yes")] {
        let options = [
            "--repl-diskless-sync",
            diskless,
            "--repl-backlog-size",
            "1mb",
        ];
        let server = primary(shards, &options);
        let (first, second) = (replica(&server, &[]), replica(&server, &[]));
        let mut own = client(&server);
        let mut replicas = [client(&first), client(&second)];
        let writers = Writers::start(server.address(), 3);
        replicas.iter_mut().for_each(until_linked);
        let end = Instant::now() + seconds();
        while Instant::now() < end {
            // After a short interruption the missing data is in the backlog.
            ask(&mut own, "CLIENT KILL TYPE replica");
            std::thread::sleep(Duration::from_millis(300));
            replicas.iter_mut().for_each(until_linked);
        }
        let commands = writers.stop();
        assert!(commands > 100);
        for replica in &mut replicas {
            assert_same(&mut own, replica);
        }
        let (full, partial) = (
            count(&mut own, "stats", "sync_full"),
            count(&mut own, "stats", "sync_partial_ok"),
        );
        assert!(
            full >= 2 && partial >= 2,
            "{full} full and {partial} partial synchronisations"
        );
    }
}

#[test]
#[ignore = "starts the server and redis-server"]
fn a_long_interruption_and_a_restart_need_a_full_resync() {
    let server = primary(2, &["--repl-backlog-size", "16kb"]);
    let first = replica(&server, &[]);
    let (mut own, mut one) = (client(&server), client(&first));
    until_linked(&mut one);
    let writers = Writers::start(server.address(), 2);
    ask(&mut one, "REPLICAOF 127.0.0.1 1");
    std::thread::sleep(seconds() / 2);
    let port = server.address().port();
    ask(&mut one, &format!("REPLICAOF 127.0.0.1 {port}"));
    until_linked(&mut one);
    let second = replica(&server, &[]);
    let mut other = client(&second);
    until_linked(&mut other);
    first.kill();
    drop(first);
    let third = replica(&server, &[]);
    let mut one = client(&third);
    until_linked(&mut one);
    std::thread::sleep(seconds() / 4);
    writers.stop();
    assert_same(&mut own, &mut one);
    assert_same(&mut own, &mut other);
    let (full, refused) = (
        count(&mut own, "stats", "sync_full"),
        count(&mut own, "stats", "sync_partial_err"),
    );
    assert!(
        full >= 4 && refused >= 1,
        "{full} full synchronisations, {refused} refused"
    );
}

#[test]
#[ignore = "starts the server and redis-server"]
fn the_append_only_file_replaces_a_short_backlog() {
    /// The messages of a round fit into the size of the backlog, but its writes don't.
    const MESSAGES: usize = 100;
    let options = ["--appendonly", "yes", "--repl-backlog-size", "16kb"];
    let server = primary(
        3,
        &[&options[..], &["--repl-ping-replica-period", "1"]].concat(),
    );
    let port = server.address().port().to_string();
    let follow = ["--replicaof", "127.0.0.1", &port];
    let own_kind = primary(2, &follow);
    let (first, mut own) = (replica(&server, &[]), client(&server));
    let mut replicas = [client(&first), client(&own_kind)];
    replicas.iter_mut().for_each(until_linked);
    let mut subscribers = [client(&first), client(&own_kind)];
    for subscriber in &mut subscribers {
        ask(subscriber, "SUBSCRIBE channel");
    }
    let writers = Writers::start(server.address(), 2);
    // After a rewrite the earlier writes are no longer in a file.
    for (round, expected) in [2, 2, 4].into_iter().enumerate() {
        for replica in &mut replicas {
            ask(replica, "REPLICAOF 127.0.0.1 1");
        }
        for number in 0..MESSAGES {
            ask(&mut own, &format!("PUBLISH channel message-{number}"));
            let write = format!("SET result {}", "x".repeat(2000));
            for line in ["MULTI", &write, "PUBLISH channel done", "EXEC"] {
                ask(&mut own, line);
            }
        }
        if round == 1 {
            ask(&mut own, "BGREWRITEAOF");
            until("a base is written", || {
                info(&mut own, "persistence", "aof_rewrite_in_progress") == "0"
            });
        }
        for replica in &mut replicas {
            ask(replica, &format!("REPLICAOF 127.0.0.1 {port}"));
        }
        replicas.iter_mut().for_each(until_linked);
        let partial = count(&mut own, "stats", "sync_partial_ok");
        assert_eq!(partial, expected, "after round {round}");
        // A partial resync also brings the messages, although the file lacks them.
        let next = |subscriber: &mut Client| subscriber.read().unwrap().to_string();
        for subscriber in subscribers.iter_mut().filter(|_| round != 1) {
            for number in 0..MESSAGES {
                assert!(next(subscriber).contains(&format!("message-{number}")));
                assert!(next(subscriber).contains("done"));
            }
        }
    }
    writers.stop();
    for replica in &mut replicas {
        assert_same(&mut own, replica);
        assert_eq!(count(replica, "stats", "unexpected_error_replies"), 0);
    }
}

/// Fills the memory up to the limit.
fn evict(client: &mut Client) {
    let value = [b'v'; 2000];
    let write = |client: &mut Client, name: &str| {
        for number in 0..4000 {
            let key = format!("{name}{number}");
            client.queue_words(&[b"SET".as_slice(), key.as_bytes(), &value]);
        }
        client.flush().expect("the server answers");
    };
    write(client, "old");
    // Less than the two rounds need. The present size won't do: random writers may leave huge values that are about to be freed.
    ask(client, "CONFIG SET maxmemory 12mb");
    write(client, "new");
    ask(client, "CONFIG SET maxmemory 0");
}

#[test]
#[ignore = "starts the server and redis-server"]
fn evictions_are_replicated_and_logged() {
    let server = primary(2, &["--maxmemory-policy", "allkeys-lru"]);
    let follower = replica(&server, &[]);
    let (mut own, mut other) = (client(&server), client(&follower));
    until_linked(&mut other);
    let writers = Writers::start(server.address(), 2);
    for on in ["yes", "no", "yes"] {
        ask(&mut own, &format!("CONFIG SET appendonly {on}"));
        std::thread::sleep(seconds() / 4);
    }
    writers.stop();
    evict(&mut own);
    assert_same(&mut own, &mut other);
    assert!(count(&mut own, "stats", "evicted_keys") > 0);
    let digest = ask(&mut own, "DEBUG DIGEST");
    until("a base is written", || {
        info(&mut own, "persistence", "aof_rewrite_in_progress") == "0"
    });
    assert_eq!(ask(&mut own, "DEBUG LOADAOF"), Reply::Simple("OK".into()));
    assert_eq!(ask(&mut own, "DEBUG DIGEST"), digest);
    assert_same(&mut own, &mut other);
}

#[test]
#[ignore = "starts the server and redis-server"]
fn a_frozen_replica_uses_limited_memory() {
    let limit = ["--client-output-buffer-limit", "replica 8mb 0 0"];
    let server = primary(2, &limit);
    let follower = replica(&server, &[]);
    let (mut own, mut other) = (client(&server), client(&follower));
    until_linked(&mut other);
    let before = server.resident();
    follower.freeze();
    let value = vec![b'v'; 10_000];
    for _ in 0..100 {
        for _ in 0..100 {
            own.queue_words(&[b"SET".as_slice(), b"k", &value]);
        }
        own.flush().expect("the server answers");
    }
    until("it is dropped", || {
        info(&mut own, "replication", "connected_slaves") == "0"
    });
    let grown = server.resident().saturating_sub(before);
    follower.thaw();
    assert!(
        grown < 40 << 20,
        "{grown} bytes more memory for a stream of 100 MB"
    );
    until("it comes back", || {
        info(&mut own, "replication", "connected_slaves") == "1"
    });
    assert_same(&mut own, &mut other);
}

#[test]
#[ignore = "starts the server and redis-server"]
fn wait_returns_after_replicas_have_the_data() {
    let server = primary(3, &[]);
    let followers = [replica(&server, &[]), replica(&server, &[])];
    let mut own = client(&server);
    let mut others: Vec<Client> = followers.iter().map(client).collect();
    others.iter_mut().for_each(until_linked);
    until("both are online", || {
        ask(&mut own, "WAIT 2 100") == Reply::Integer(2)
    });
    for number in 0..200 {
        let (key, value) = (format!("k{number}"), number.to_string());
        ask(&mut own, &format!("SET {key} {value}"));
        assert_eq!(ask(&mut own, "WAIT 2 0"), Reply::Integer(2));
        for other in &mut others {
            let found = ask(other, &format!("GET {key}"));
            assert_eq!(found, Reply::Bulk(Some(value.clone().into_bytes())));
        }
    }
    followers[0].freeze();
    ask(&mut own, "SET k x");
    assert_eq!(ask(&mut own, "WAIT 2 200"), Reply::Integer(1));
    followers[0].thaw();
    assert_eq!(ask(&mut own, "WAIT 2 0"), Reply::Integer(2));
}

#[test]
#[ignore = "starts the server and redis-server"]
fn a_new_maximum_lag_applies_to_the_next_write() {
    let strict = [
        "--min-replicas-to-write",
        "1",
        "--min-replicas-max-lag",
        "1",
    ];
    let server = primary(2, &strict);
    let follower = replica(&server, &[]);
    let mut own = client(&server);
    let ok = Reply::Simple("OK".into());
    until("the replica counts", || ask(&mut own, "SET k v") == ok);
    follower.freeze();
    // Replicas are counted once a second: one such count could hide the fault, not three.
    for _ in 0..3 {
        until("it lags", || ask(&mut own, "SET k v") != ok);
        ask(&mut own, "CONFIG SET min-replicas-max-lag 1000");
        assert_eq!(ask(&mut own, "SET k v"), ok);
        ask(&mut own, "CONFIG SET min-replicas-max-lag 1");
        assert_ne!(ask(&mut own, "SET k v"), ok);
    }
    follower.thaw();
}
