//! Clients that close their sending side while their commands wait.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

#[test]
fn a_worker_that_leaves_during_a_pause_takes_no_job() {
    for (take, waited) in [("BLPOP jobs 0", 0), ("LPOP jobs", 1000)] {
        let mut server = HandDriven::new(2, Settings::default());
        let (operator, worker) = (server.connect(), server.connect());
        server.ask(operator, "RPUSH jobs 1\r\nCLIENT PAUSE 5000 WRITE");
        assert_eq!(server.ask(worker, take), "");
        server.pass(waited);
        server.end_input(worker);
        server.ask(operator, "CLIENT UNPAUSE");
        assert!(!server.is_open(worker), "{take}");
        assert_eq!(server.ask(operator, "LLEN jobs"), ":1\r\n", "{take}");
    }
}

/// A server on which, after an operator's command `before`, a client has sent reads of 30 MB and then `last`, and reads nothing.
fn with_unread_replies(before: &str, last: &str) -> (HandDriven, ClientId, ClientId) {
    let mut server = HandDriven::new(2, Settings::default());
    let (operator, worker) = (server.connect(), server.connect());
    server.ask(
        operator,
        "CONFIG SET maxmemory 100mb\r\nSET lock 1\r\nSETRANGE large 1000000 x",
    );
    server.ask(operator, before);
    server.set_window(worker, 1000);
    server.send(
        worker,
        format!("{}{last}\r\n", "GET large\r\n".repeat(30)).as_bytes(),
    );
    server.settle();
    assert_eq!(
        server.ask(operator, "EXISTS lock"),
        ":1\r\n",
        "the pipeline waits"
    );
    (server, operator, worker)
}

#[test]
fn a_late_pop_of_a_client_that_has_left_takes_only_what_it_would_have_found() {
    let cases = [
        ("", "BRPOP jobs 0", "RPUSH jobs 1", ":1\r\n:1\r\n"),
        ("", "BRPOP jobs 0", "PING", ":0\r\n:1\r\n"),
        (
            "RPUSH jobs 1",
            "BRPOP other jobs 5",
            "RPUSH jobs 2",
            ":1\r\n:0\r\n",
        ),
        (
            "RPUSH jobs 1",
            "BLMOVE jobs taken LEFT LEFT 0",
            "PING",
            ":0\r\n:0\r\n",
        ),
        (
            "RPUSH taken 1",
            "BLMOVE jobs taken LEFT LEFT 0",
            "RPUSH jobs 1",
            ":1\r\n:1\r\n",
        ),
        ("", "RPUSH jobs 1\r\nBRPOP jobs 0", "PING", ":0\r\n:0\r\n"),
    ];
    for (before, pop, later, jobs_and_lock) in cases {
        let (mut server, operator, worker) =
            with_unread_replies(before, &format!("{pop}\r\nDEL lock"));
        server.pass(200);
        server.ask(operator, later);
        server.leave(worker);
        let left = server.ask(operator, "LLEN jobs\r\nEXISTS lock");
        assert_eq!(left, jobs_and_lock, "{before}; {pop}; {later}");
    }
}

#[test]
fn the_commands_of_a_client_that_times_out_still_run() {
    let (mut server, operator, worker) = with_unread_replies("", "DEL lock");
    server.ask(operator, "CONFIG SET timeout 2");
    for _ in 0..3 {
        server.pass(1000);
        server.ask(operator, "PING");
    }
    assert!(!server.is_open(worker));
    assert_eq!(server.ask(operator, "EXISTS lock"), ":0\r\n");
}

#[test]
fn a_client_that_waits_for_a_busy_core_does_not_time_out() {
    let mut server = HandDriven::new(2, Settings::default());
    let client = server.connect();
    server.ask(client, "CONFIG SET timeout 1");
    server.hang(Some(1));
    assert_eq!(server.ask(client, "DBSIZE"), "");
    (0..3).for_each(|_| server.pass(600));
    server.hang(None);
    server.settle();
    assert_eq!(server.take_text(client), ":0\r\n");
}

#[test]
fn writes_that_are_given_up_during_a_pause_do_not_run() {
    for writes in [1, 100] {
        let mut server = HandDriven::new(2, Settings::default());
        let (operator, writer) = (server.connect(), server.connect());
        server.ask(operator, "CLIENT PAUSE 50000 WRITE");
        let write = format!("RPUSH jobs {}", "x".repeat(30_000));
        (0..writes).for_each(|_| assert_eq!(server.ask(writer, &write), ""));
        server.pass(500);
        server.end_input(writer);
        server.ask(operator, "CLIENT UNPAUSE");
        assert_eq!(server.ask(operator, "LLEN jobs"), ":0\r\n", "{writes}");
    }
}

#[test]
fn writes_with_a_prompt_close_outlast_a_renewed_pause() {
    let mut server = HandDriven::new(2, Settings::default());
    let (operator, writer) = (server.connect(), server.connect());
    server.ask(operator, "CLIENT PAUSE 50000 WRITE");
    assert_eq!(server.ask(writer, "RPUSH jobs 1"), "");
    server.end_input(writer);
    server.pass(500);
    server.ask(operator, "CLIENT PAUSE 50000 WRITE");
    server.ask(operator, "CLIENT UNPAUSE");
    assert_eq!(server.ask(operator, "LLEN jobs"), ":1\r\n");
}
