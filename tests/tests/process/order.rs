//! Order of commands across cores on the real binary: simultaneous clients never observe a state that no sequential order of
//! their commands explains. Uses 4 shards, however few processors the machine has.
//!
//! `DARTER` names the binary (default: the one beside this test), `REAL_SECONDS` sets the duration of each test (default: 1),
//! and `REAL_SHARDS` the number of shards.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::sync::atomic::{AtomicU64, Ordering};

use darter_tests::real::crowd::{Count, ask, at_once, connect, flush};
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Server};

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

#[test]
#[ignore = "starts the server"]
fn an_mset_is_atomic() {
    let (numbers, reads) = (Count::default(), Count::default());
    let all = |value: u64| {
        (1..=8)
            .map(|key| format!(" k{key} {value}"))
            .collect::<String>()
    };
    let write = |client: &mut Client, _| {
        for _ in 0..4 {
            client.queue(&format!("MSET{}", all(numbers.add())));
        }
        assert!(flush(client).iter().all(Reply::is_ok));
    };
    let check = |numbers: Vec<Option<i64>>| {
        assert!(
            numbers.len() == 8
                && numbers
                    .iter()
                    .all(|one| one.is_some() && *one == numbers[0]),
            "{numbers:?}"
        );
        reads.add();
    };
    let read = |client: &mut Client, _| {
        client
            .queue("MGET k1 k2 k3 k4 k5 k6 k7 k8")
            .queue("MGET k8 k7 k6 k5 k4 k3 k2 k1");
        flush(client)
            .iter()
            .for_each(|reply| check(reply.numbers()));
    };
    let read_in_transaction = |client: &mut Client, _| {
        client.queue("MULTI");
        for key in 1..=8 {
            client.queue(&format!("GET k{key}"));
        }
        client.queue("EXEC");
        check(flush(client)[9].numbers());
    };
    at_once(
        &[&words(&format!("MSET{}", all(0)))],
        &[(3, &write), (4, &read), (2, &read_in_transaction)],
    );
    println!("MSET: {} writes, {} reads", numbers.get(), reads.get());
    assert!(numbers.get() > 0 && reads.get() > 0);
}

#[test]
#[ignore = "starts the server"]
fn a_command_that_needs_all_locks_does_not_divide_its_transaction() {
    let (writes, reads) = (Count::default(), Count::default());
    let write = |client: &mut Client, _| {
        writes.add();
        for command in [
            "MULTI",
            "INCR first",
            "REPLICAOF NO ONE",
            "PING",
            "INCR second",
            "EXEC",
        ] {
            client.queue(command);
        }
        let numbers = flush(client)[5].numbers();
        assert!(
            numbers[0].is_some() && numbers == [numbers[0], None, None, numbers[0]],
            "{numbers:?}"
        );
    };
    let check = |reply: Reply| {
        let numbers = reply.numbers();
        assert!(
            numbers.len() == 2 && numbers[0] == numbers[1],
            "{numbers:?}"
        );
        reads.add();
    };
    let read = |client: &mut Client, _| check(ask(client, "MGET first second"));
    let read_under_all_locks =
        |client: &mut Client, _| check(ask(client, "SORT_RO names BY nosort GET *"));
    at_once(
        &[
            &words("MSET first 0 second 0"),
            &words("RPUSH names first second"),
        ],
        &[(1, &write), (2, &read), (2, &read_under_all_locks)],
    );
    assert!(writes.get() > 1 && reads.get() > 0);
}

#[test]
#[ignore = "starts the server"]
fn a_pipeline_is_never_observed_out_of_order() {
    let (numbers, reads) = (Count::default(), Count::default());
    // Pairs of keys on different shards, each written by one client. The first key is never older than the second.
    let write = |client: &mut Client, pair| {
        for _ in 0..8 {
            let value = numbers.add();
            client
                .queue(&format!("SET first{pair} {value}"))
                .queue(&format!("SET second{pair} {value}"));
        }
        assert!(flush(client).iter().all(Reply::is_ok));
    };
    let check = |second: &Reply, first: &Reply| {
        let (second, first) = (second.number().unwrap_or(0), first.number().unwrap_or(0));
        assert!(
            first >= second,
            "the first read is {first}, the later one {second}"
        );
        reads.add();
    };
    let read = |client: &mut Client, reader| {
        let pair = reader % 3;
        let second = ask(client, &format!("GET second{pair}"));
        check(&second, &ask(client, &format!("GET first{pair}")));
    };
    let read_in_a_pipeline = |client: &mut Client, reader| {
        let pair = reader % 3;
        client
            .queue(&format!("GET second{pair}"))
            .queue(&format!("GET first{pair}"));
        let replies = flush(client);
        check(&replies[0], &replies[1]);
    };
    at_once(&[], &[(3, &write), (3, &read), (3, &read_in_a_pipeline)]);
    println!("pipelines: {} writes, {} reads", numbers.get(), reads.get());
    assert!(numbers.get() > 0 && reads.get() > 0);
}

#[test]
#[ignore = "starts the server"]
fn an_acknowledged_write_is_visible_to_all_clients() {
    // One client waits for the reply before it passes the number on to the others, outside of the server.
    let (written, reads) = (AtomicU64::new(0), Count::default());
    let write = |client: &mut Client, _| {
        let value = written.load(Ordering::SeqCst) + 1;
        assert!(
            ask(
                client,
                &format!("MSET told1 {value} told2 {value} told3 {value}")
            )
            .is_ok()
        );
        written.store(value, Ordering::SeqCst);
    };
    let read = |client: &mut Client, reader| {
        let told = written.load(Ordering::SeqCst) as i64;
        let seen = ask(client, &format!("GET told{}", 1 + reader % 3)).number();
        assert!(
            seen.is_some_and(|seen| seen >= told),
            "the writer was told {told}, a later reader saw {seen:?}"
        );
        reads.add();
    };
    at_once(
        &[&words("MSET told1 0 told2 0 told3 0")],
        &[(1, &write), (6, &read)],
    );
    println!(
        "told: {} writes, {} reads",
        written.load(Ordering::SeqCst),
        reads.get()
    );
    assert!(written.load(Ordering::SeqCst) > 0 && reads.get() > 0);
}

const ACCOUNTS: u64 = 6;

#[test]
#[ignore = "starts the server"]
fn transfers_keep_the_sum() {
    let (done, aborted, audits, steps) = (
        Count::default(),
        Count::default(),
        Count::default(),
        Count::default(),
    );
    let transfer = |client: &mut Client, number| {
        let step = steps.add();
        let from = (step + number) % ACCOUNTS;
        let to = (from + 1 + step / 7 % (ACCOUNTS - 1)) % ACCOUNTS;
        client.queue(&format!("WATCH account{from} account{to}"));
        client
            .queue(&format!("GET account{from}"))
            .queue(&format!("GET account{to}"));
        let replies = flush(client);
        let (rich, poor) = (
            replies[1].number().expect("the balance is a number"),
            replies[2].number().expect("the balance is a number"),
        );
        client
            .queue("MULTI")
            .queue(&format!("SET account{from} {}", rich - 1));
        client
            .queue(&format!("SET account{to} {}", poor + 1))
            .queue("EXEC");
        match &flush(client)[3] {
            Reply::Array(Some(_)) => done.add(),
            Reply::Array(None) => aborted.add(),
            other => panic!("{other:?}"),
        };
    };
    let names: String = (0..ACCOUNTS)
        .map(|account| format!(" account{account}"))
        .collect();
    let audit = |client: &mut Client, _| {
        let balances = ask(client, &format!("MGET{names}")).numbers();
        let sum: i64 = balances.iter().flatten().sum();
        assert!(sum == 1000 * ACCOUNTS as i64, "{balances:?}");
        audits.add();
    };
    let opening: String = (0..ACCOUNTS)
        .map(|account| format!(" account{account} 1000"))
        .collect();
    at_once(
        &[&words(&format!("MSET{opening}"))],
        &[(5, &transfer), (3, &audit)],
    );
    println!(
        "transfers: {} done, {} aborted, {} audits",
        done.get(),
        aborted.get(),
        audits.get()
    );
    assert!(done.get() > 0 && audits.get() > 0);
}

#[test]
#[ignore = "starts the server"]
fn no_increment_is_lost() {
    let (done, aborted) = (Count::default(), Count::default());
    // The counter and its copy are on different shards, and both must be watched.
    let increment = |client: &mut Client, _| {
        let replies = flush(client.queue("WATCH counter copy").queue("GET counter"));
        let next = replies[1].number().unwrap_or(0) + 1;
        client
            .queue("MULTI")
            .queue(&format!("SET counter {next}"))
            .queue(&format!("SET copy {next}"))
            .queue("EXEC");
        match &flush(client)[3] {
            Reply::Array(Some(_)) => done.add(),
            Reply::Array(None) => aborted.add(),
            other => panic!("{other:?}"),
        };
    };
    let server = at_once(&[], &[(5, &increment)]);
    let seen = ask(&mut connect(server.address()), "MGET counter copy").numbers();
    println!("increments: {} done, {} aborted", done.get(), aborted.get());
    assert_eq!(seen, [Some(done.get() as i64); 2]);
    assert!(done.get() > 0);
}

#[test]
#[ignore = "starts the server"]
fn a_renamed_key_exists_exactly_once() {
    let (moves, reads) = (Count::default(), Count::default());
    let names = ["here", "there", "elsewhere"];
    let rename = |client: &mut Client, _| {
        for (from, to) in [(0, 1), (1, 2), (2, 0)] {
            client.queue(&format!("RENAME {} {}", names[from], names[to]));
        }
        for reply in flush(client) {
            match reply {
                Reply::Error(text) => assert_eq!(text, "ERR no such key"),
                reply => assert!(reply.is_ok() && moves.add() > 0, "{reply:?}"),
            }
        }
    };
    let read = |client: &mut Client, reader| {
        let replies = match reader % 3 {
            0 => ask(client, "MGET here there elsewhere").numbers(),
            1 => flush(
                client
                    .queue("MULTI")
                    .queue("EXISTS here there elsewhere")
                    .queue("EXEC"),
            )[2]
            .numbers(),
            _ => vec![ask(client, "DBSIZE").number()],
        };
        assert_eq!(replies.iter().flatten().sum::<i64>(), 1, "{replies:?}");
        reads.add();
    };
    at_once(&[&words("SET here 1")], &[(3, &rename), (6, &read)]);
    println!("renames: {} moves, {} reads", moves.get(), reads.get());
    assert!(moves.get() > 0 && reads.get() > 0);
}

#[test]
#[ignore = "starts the server"]
fn a_single_client_borrows_sleeping_cores() {
    let server = Server::spread(4);
    let (mut client, mut value) = (connect(server.address()), 0);
    until("a hundred loans", || {
        value += 1;
        for key in 0..100 {
            let reply = ask(&mut client, &format!("INCR k{key}"));
            assert_eq!(reply.number(), Some(value));
        }
        count(&mut client, "stats", "total_core_loans") >= 100
    });
}

#[test]
#[ignore = "starts the server"]
fn a_pipeline_on_several_shards_runs_directly_and_in_order() {
    let server = Server::spread(4);
    let (mut client, mut round) = (connect(server.address()), 0);
    until("a hundred direct commands", || {
        round += 1;
        let mut expected = Vec::new();
        for job in 0..20 {
            let [new, named, copy, taken] =
                ["new", "named", "copy", "taken"].map(|it| format!("{it}:{round}:{job}"));
            // More than one step of a task copies.
            let long_jobs = format!(" {}", "x".repeat(1000)).repeat(100);
            for (command, number) in [
                (format!("RPUSH {new} 7 8 9"), 3),
                (format!("RENAMENX {new} {named}"), 1),
                (format!("COPY {named} {copy}"), 1),
                (format!("LMOVE {named} {taken} LEFT LEFT"), 7),
                (format!("BLMOVE {named} {taken} LEFT LEFT 0"), 8),
                (
                    format!("EVAL return(redis.call('RPOP',KEYS[1])) 1 {taken}"),
                    7,
                ),
                (format!("MSETNX {new} 1 {copy} 1"), 0),
                (format!("EXISTS {new} {named} {copy} {taken}"), 3),
                (format!("RPUSH {copy}{long_jobs}"), 103),
                (
                    format!("BLMOVEM {copy} {taken} LEFT LEFT 0 COUNT 102 BULK"),
                    102,
                ),
                (format!("LLEN {taken}"), 103),
            ] {
                client.queue(&command);
                expected.push(number);
            }
        }
        assert_eq!(
            Vec::from_iter(
                flush(&mut client)
                    .iter()
                    .map(|reply| reply.number().unwrap_or(reply.elements().len() as i64))
            ),
            expected
        );
        count(&mut client, "stats", "total_direct_commands") >= 100
    });
}

#[test]
#[ignore = "starts the server"]
fn an_invalidation_precedes_what_a_client_asks_after_the_reply_to_its_write() {
    let server = Server::spread(4);
    let mut writer = connect(server.address());
    let mut readers = [(); 4].map(|()| connect(server.address()));
    for reader in &mut readers {
        flush(
            reader
                .queue("HELLO 3")
                .queue("CLIENT TRACKING ON BCAST PREFIX to"),
        );
    }
    for round in 0..500 {
        writer.queue(&format!("SET from{round} 1")).queue("MULTI");
        flush(
            writer
                .queue(&format!("RENAME from{round} to{round}"))
                .queue("EXEC"),
        );
        readers.rotate_left(1);
        for reader in &mut readers {
            let replies = reader.queue("PING").flush_with_pushes().unwrap();
            assert!(
                matches!(replies[..], [Reply::Push(_), _]),
                "{round}: {replies:?}"
            );
        }
    }
}

/// Repeats `work` on eight shards until a round of it sends fewer messages between cores than it has requests. A lender's own
/// periodic work may get in the way of any single round.
fn assert_few_messages(work: impl Fn(&mut Client)) {
    const REQUESTS: u64 = 20;
    let server = Server::spread(8);
    let mut client = connect(server.address());
    let messages = |client: &mut Client| count(client, "stats", "total_core_messages");
    until("a round without messages", || {
        let (first, second) = (messages(&mut client), messages(&mut client));
        (0..REQUESTS).for_each(|_| work(&mut client));
        messages(&mut client) - second < second - first + REQUESTS
    });
}

#[test]
#[ignore = "starts the server"]
fn a_script_with_computed_keys_needs_no_messages() {
    let script = "for key = 1, 30 do redis.call('SET', 'k' .. key, key) end \
                  redis.call('RENAME', 'k1', 'k2') return redis.call('GET', 'k2')";
    assert_few_messages(|client| {
        let replies = flush(client.queue_words(&["EVAL", script, "0"]));
        assert_eq!(replies[0].number(), Some(1));
    });
}

#[test]
#[ignore = "starts the server"]
fn a_queue_on_several_shards_needs_no_messages() {
    assert_few_messages(|client| {
        client
            .queue("MULTI")
            .queue("SADD queues low")
            .queue("LPUSH low 7");
        client.queue("EXEC").queue("LMOVE low taken LEFT LEFT");
        let replies = flush(client.queue("BRPOP high middle taken 0"));
        assert_eq!(replies[5].numbers(), [None, Some(7)]);
    });
}

/// On a borrowed shard such a script is undone after a millisecond, and runs again on the shard's own thread.
#[test]
#[ignore = "starts the server"]
fn a_long_script_on_any_shard_takes_effect_once() {
    let script = "local count = redis.call('INCR', KEYS[1]) for _ = 1, 1e6 do end return count";
    let server = Server::spread(4);
    let mut client = connect(server.address());
    for key in (0..8).map(|key| format!("k{key}")) {
        // Short scripts in between make the core expect another one.
        for _ in 0..30 {
            flush(client.queue_words(&["EVAL", "return 1", "1", &key]));
        }
        client.queue_words(&["EVAL", script, "1", &key]);
        let replies = flush(client.queue(&format!("GET {key}")));
        assert_eq!(
            (replies[0].number(), replies[1].number()),
            (Some(1), Some(1))
        );
    }
    assert!(
        ask(&mut client, "INFO commandstats")
            .to_string()
            .contains("cmdstat_incr:calls=8,")
    );
}

/// The listeners are on all cores, and the script's key is on each shard in turn.
#[test]
#[ignore = "starts the server"]
fn a_command_on_a_borrowed_shard_overtakes_no_message() {
    let server = Server::spread(4);
    let listen = |command| {
        let mut listener = connect(server.address());
        ask(&mut listener, command);
        listener
    };
    let mut client = connect(server.address());
    let mut subscribers = ["SUBSCRIBE news"; 8].map(listen);
    let mut monitors = ["MONITOR"; 8].map(listen);
    let expect = |listeners: &mut [Client], parts: &[&str]| {
        for listener in listeners {
            for part in parts {
                let line = listener.read().expect("a message arrives").to_string();
                assert!(line.contains(part), "{part} was overtaken by {line}");
            }
        }
    };
    for key in (0..50).map(|key| format!("k{key}")) {
        let script = "redis.call('PUBLISH', 'news', 'second')";
        client.queue("PUBLISH news first");
        flush(client.queue_words(&["EVAL", script, "1", &key]));
        expect(&mut subscribers, &["first", "second"]);
        expect(&mut monitors, &["first", "EVAL", "lua"]);
        flush(client.queue_words(&["EVAL", "redis.call('GET', KEYS[1])", "1", &key]));
        expect(&mut monitors, &["EVAL", "lua"]);
    }
}
