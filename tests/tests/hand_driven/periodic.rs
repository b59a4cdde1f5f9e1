//! Periodic tasks of the server continue whatever happens to the wall clock and to the clients they wait for.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

const HOUR: i64 = 3_600_000;

fn start() -> (HandDriven, ClientId) {
    let mut server = HandDriven::new(2, Settings::default());
    let client = server.connect();
    (server, client)
}

fn ask(server: &mut HandDriven, client: ClientId, lines: &str) -> String {
    server.send(client, format!("{lines}\r\n").as_bytes());
    server.settle();
    received(server, client)
}

fn received(server: &mut HandDriven, client: ClientId) -> String {
    server.take_text(client)
}

#[test]
fn keys_expire_after_the_clock_was_set_back() {
    let (mut server, client) = start();
    ask(&mut server, client, "SET a 1 PX 50\r\nSET b 1 PX 50");
    server.pass(200);
    assert_eq!(ask(&mut server, client, "DBSIZE"), ":0\r\n");
    for _ in 0..3 {
        server.set_clock(-HOUR);
        ask(&mut server, client, "SET a 1 PX 50\r\nSET b 1 PX 50");
        ask(
            &mut server,
            client,
            "HSET h f 1\r\nHPEXPIRE h 50 FIELDS 1 f",
        );
        assert_eq!(ask(&mut server, client, "DBSIZE"), ":3\r\n");
        server.pass(200);
        assert_eq!(ask(&mut server, client, "DBSIZE"), ":0\r\n");
    }
}

#[test]
fn timeouts_do_not_depend_on_the_wall_clock() {
    for jump in [HOUR, -HOUR] {
        let (mut server, client) = start();
        let other = server.connect();
        assert_eq!(ask(&mut server, client, "BLPOP q 10"), "");
        ask(&mut server, other, "CLIENT PAUSE 5000");
        assert_eq!(ask(&mut server, other, "GET a"), "");
        server.set_clock(jump);
        server.pass(4900);
        assert_eq!(received(&mut server, other), "");
        server.pass(200);
        assert_eq!(received(&mut server, other), "$-1\r\n");
        server.pass(4800);
        assert_eq!(received(&mut server, client), "");
        server.pass(200);
        assert_eq!(received(&mut server, client), "*-1\r\n");
    }
}

#[test]
fn a_shutdown_does_not_wait_for_disconnected_replicas() {
    let (mut server, client) = start();
    let replica = server.connect();
    ask(&mut server, client, "SET a 1");
    // A replica that supports diskless snapshots waits for further replicas.
    ask(&mut server, replica, "REPLCONF capa eof capa psync2");
    assert_eq!(ask(&mut server, replica, "PSYNC ? -1"), "");
    ask(&mut server, client, "SHUTDOWN NOSAVE");
    server.pass(1000);
    assert!(
        !server.has_ended(),
        "the replica still waits for its snapshot"
    );
    server.leave(replica);
    server.pass(200);
    assert!(server.has_ended());
}

/// A deadline that is always near makes each sleep of the core program a timer.
#[test]
fn replies_of_other_cores_leave_no_deadline_behind() {
    let (mut server, client) = start();
    server.settle();
    let planned = server.next_wake(0);
    assert_eq!(server.ask(client, "SET a 1"), "+OK\r\n");
    assert_eq!(server.next_wake(0), planned);
}

#[test]
fn dormant_clients_are_counted_found_and_timed_out() {
    let mut server = HandDriven::new(2, Settings::default());
    let [operator, silent, waiter, subscriber] = [(); 4].map(|()| server.connect());
    let id = server.ask(waiter, "CLIENT ID");
    server.ask(waiter, "BLPOP jobs 0");
    server.ask(subscriber, "SUBSCRIBE news");
    let pass_seconds = |server: &mut HandDriven, seconds: usize| {
        for _ in 0..10 * seconds {
            server.pass(100);
            server.ask(operator, "PING");
        }
    };
    pass_seconds(&mut server, 5);
    let info = server.ask(operator, "INFO clients");
    assert!(
        info.contains("\nblocked_clients:1\r") && info.contains("pubsub_clients:1\r"),
        "{info}"
    );
    server.ask(operator, "CONFIG SET timeout 7");
    pass_seconds(&mut server, 1);
    assert!(server.is_open(silent));
    pass_seconds(&mut server, 2);
    assert!(!server.is_open(silent) && server.is_open(waiter) && server.is_open(subscriber));
    assert_eq!(
        server.ask(operator, &format!("CLIENT UNBLOCK {}", id[1..].trim())),
        ":1\r\n"
    );
    assert!(
        server
            .ask(operator, "INFO clients")
            .contains("\nblocked_clients:0\r")
    );
    pass_seconds(&mut server, 8);
    assert!(!server.is_open(waiter) && server.is_open(subscriber));
}
