//! Messages have the order of their commands on real threads, for all subscribers and on replicas.

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::{count, follow, until, until_linked};
use darter_tests::real::{Client, Reply, Server};

const WRITERS: usize = 8;
const ROUNDS: usize = 300;
const SPREAD: [&str; 4] = ["--serving-cores", "4", "--repl-diskless-sync-delay", "0"];

fn subscriber(server: &Server) -> Client {
    let mut client = connect(server.address());
    ask(&mut client, "SUBSCRIBE changes");
    client
}

fn next_payload(subscriber: &mut Client) -> String {
    subscriber.read().expect("a message arrives").elements()[2].to_string()
}

fn replica_of(primary: &Server, replica: Server) -> Server {
    let mut client = connect(replica.address());
    follow(&mut client, primary.address());
    until_linked(&mut client);
    replica
}

/// Stores and announces changes in each way that is atomic, between messages that belong to no write.
fn write_changes(mut client: Client, writer: usize) {
    const SCRIPT: &str = "redis.call('RPUSH', KEYS[1], ARGV[1]) redis.call('PUBLISH', 'changes', ARGV[1]) redis.call('INCR', KEYS[2])";
    for round in 0..ROUNDS {
        let change = format!("stored.{writer}.{round}");
        if round % 4 == 0 {
            client.queue_words(&["EVAL", SCRIPT, "2", "log", &change, &change]);
        } else {
            if round % 4 == 1 {
                client.queue(&format!("WATCH {change}"));
            }
            client.queue("MULTI").queue(&format!("RPUSH log {change}"));
            if round % 4 == 2 {
                client.queue("CONFIG GET timeout");
            }
            client
                .queue(&format!("PUBLISH changes {change}"))
                .queue("EXEC");
        }
        flush(client.queue(&format!("PUBLISH changes alone.{writer}.{round}")));
    }
}

#[test]
#[ignore = "starts servers"]
fn all_subscribers_see_the_order_of_the_writes() {
    let primary = Server::with_options(4, &SPREAD);
    let replica = replica_of(&primary, Server::with_options(4, &SPREAD));
    let redis = replica_of(&primary, Server::redis(&[]));
    let servers = [
        &primary, &primary, &primary, &primary, &replica, &replica, &redis,
    ];
    let subscribers = servers.map(subscriber);
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            let client = connect(primary.address());
            scope.spawn(move || write_changes(client, writer));
        }
    });
    let heard = subscribers.map(|mut client| {
        Vec::from_iter((0..2 * WRITERS * ROUNDS).map(|_| next_payload(&mut client)))
    });
    for (number, messages) in heard.iter().enumerate() {
        assert!(
            *messages == heard[0],
            "subscriber {number} has seen another order"
        );
    }
    let log = ask(&mut connect(primary.address()), "LRANGE log 0 -1");
    let announced = heard[0].iter().filter(|payload| payload.contains("stored"));
    assert!(
        announced
            .cloned()
            .eq(log.elements().iter().map(Reply::to_string))
    );
}

#[test]
#[ignore = "starts the server"]
fn a_client_that_resets_leaves_no_write_unannounced() {
    for cores in [1, 4] {
        let server = Server::spread(cores);
        let mut subscriber = subscriber(&server);
        for job in 0..1000 {
            let mut worker = connect(server.address());
            ask(&mut worker, &format!("WATCH result:{job}"));
            worker.queue("MULTI").queue(&format!("SET result:{job} 1"));
            if job % 2 == 0 {
                worker.queue("INFO keyspace");
            }
            worker
                .queue("PUBLISH changes done")
                .queue("EXEC")
                .send()
                .expect("it is sent");
            worker.reset();
        }
        let mut other = connect(server.address());
        until("the workers have gone", || {
            count(&mut other, "clients", "connected_clients") == 2
        });
        let replies = flush(
            other
                .queue("MULTI")
                .queue("DBSIZE")
                .queue("PUBLISH changes end")
                .queue("EXEC"),
        );
        let announced = std::iter::repeat_with(|| next_payload(&mut subscriber))
            .take_while(|payload| payload.contains("done"))
            .count();
        assert!(announced > 0);
        assert_eq!(replies[3].elements()[0].number(), Some(announced as i64));
    }
}

#[test]
#[ignore = "starts servers"]
fn a_function_changes_within_its_transaction_on_a_replica_and_in_the_aof() {
    const RELEASES: i64 = 200;
    let mut primary = Server::with_options(4, &[&SPREAD[..], &["--appendonly", "yes"]].concat());
    let mut client = connect(primary.address());
    let mut deploy = |release: i64| {
        let library = format!(
            "#!lua name=app\nredis.register_function{{function_name='releases', flags={{'no-writes'}}, callback=function(keys) return {{{release}, redis.call('GET', keys[1])}} end}}"
        );
        client
            .queue("MULTI")
            .queue(&format!("SET schema {release}"))
            .queue("PUBLISH changes deployed");
        flush(
            client
                .queue_words(&["FUNCTION", "LOAD", "REPLACE", &library])
                .queue("EXEC"),
        );
    };
    let release_on = |client: &mut Client| {
        let releases = ask(client, "FCALL_RO releases 1 schema").numbers();
        assert_eq!(releases[0], releases[1], "code and data belong together");
        releases[0]
    };
    deploy(0);
    let replica = replica_of(&primary, Server::with_options(4, &SPREAD));
    let mut reader = connect(replica.address());
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| (1..=RELEASES).for_each(&mut deploy));
        while !writer.is_finished() {
            release_on(&mut reader);
        }
    });
    until("the replica has the last release", || {
        release_on(&mut reader) == Some(RELEASES)
    });
    primary.kill();
    primary.restart();
    let mut client = connect(primary.address());
    until("the AOF is loaded", || {
        count(&mut client, "persistence", "loading") == 0
    });
    assert_eq!(release_on(&mut client), Some(RELEASES));
}

#[test]
#[ignore = "starts the server"]
fn a_subscriber_can_reset_and_kill_a_slow_script() {
    for cores in [1, 4] {
        let server = Server::spread(cores);
        let mut subscriber = subscriber(&server);
        let mut runner = connect(server.address());
        ask(&mut runner, "CONFIG SET busy-reply-threshold 10");
        runner
            .queue_words(&["EVAL", "while true do end", "0"])
            .send()
            .expect("it is sent");
        until("the script is slow", || {
            ask(&mut subscriber, "PING").to_string().contains("BUSY")
        });
        assert!(flush(subscriber.queue("RESET").queue("SCRIPT KILL"))[1].is_ok());
    }
}

#[test]
#[ignore = "starts servers"]
fn a_replica_stops_applying_while_a_slow_script_holds_back_a_full_queue() {
    const MESSAGES: usize = 32;
    let primary = Server::with_options(4, &SPREAD);
    let replica = replica_of(&primary, Server::with_options(4, &SPREAD));
    let mut subscriber = subscriber(&replica);
    let [mut operator, mut slow] = [(); 2].map(|()| connect(replica.address()));
    ask(&mut operator, "CONFIG SET busy-reply-threshold 10");
    flush(operator.queue_words(&[
        "CONFIG",
        "SET",
        "client-output-buffer-limit",
        "pubsub 0 0 0",
    ]));
    // The key is not on core 0, which runs the stream's PUBLISH.
    slow.queue_words(&["EVAL_RO", "while true do end", "1", "a"])
        .send()
        .expect("it is connected");
    until("the script is slow", || {
        ask(&mut operator, "PING").to_string().starts_with("-BUSY")
    });

    let mut publisher = connect(primary.address());
    let padding = "x".repeat(1 << 20);
    for number in 0..MESSAGES {
        ask(
            &mut publisher,
            &format!("PUBLISH changes {number}{padding}"),
        );
        if number < 15 {
            assert_eq!(ask(&mut publisher, "WAIT 1 0").number(), Some(1));
        }
    }
    assert_eq!(ask(&mut publisher, "WAIT 1 2000").number(), Some(0));
    ask(&mut operator, "SCRIPT KILL");
    for number in 0..MESSAGES {
        let message = subscriber.read().expect("a message arrives");
        assert!(bytes(message.elements()[2].clone()) == format!("{number}{padding}").as_bytes());
    }
    assert_eq!(ask(&mut publisher, "WAIT 1 0").number(), Some(1));
}
