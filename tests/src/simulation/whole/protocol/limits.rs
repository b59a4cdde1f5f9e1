//! Clients that run into a limit or a refusal. Each gets what Redis gives it, and the operator beside it is served all the time.

use std::time::Duration;

use engine::random::Random;
use runtime::thread::sleep;

use super::super::link::{Link, think};
use super::super::scene::Scene;
use super::Tally;
use super::dialogue::LARGE_BYTES;
use crate::seeds::one_of;

/// The connections of a case.
struct Meeting<'a> {
    operator: &'a mut Link,
    client: Link,
    dice: &'a mut Random,
}

type Case = (&'static str, fn(Meeting<'_>));

const CASES: [Case; 10] = [
    ("late readers beside an operator", reads_after_the_operator),
    ("clients that time out", times_out),
    ("clients that send all before they read", reads_last),
    ("clients with too much input", sends_too_much),
    ("subscribers that read nothing", ignores_messages),
    ("pipelines on full memory", meets_full_memory),
    ("strangers", has_no_password),
    ("waits for replicas", waits_for_replicas),
    ("publishers that wait for room", floods_a_subscriber),
    ("subscribers of hash fields", follows_fields),
];

/// Adds an operator that plays one case. There are no other clients, as each limit applies to all.
pub(super) fn add_operator(scene: &mut Scene, tally: &Tally) {
    let (name, play) = one_of(&mut scene.dice, &CASES);
    let (client, tally) = (scene.connect(&["PING"]), tally.clone());
    scene.add_client(name, &[], move |operator, dice| {
        operator.send_set("large", &"x".repeat(LARGE_BYTES));
        operator.reply();
        play(Meeting {
            operator,
            client,
            dice,
        });
        tally.count(name, true);
    });
}

impl Meeting<'_> {
    fn set(&mut self, parameters: &str) {
        self.operator.ask(&format!("CONFIG SET {parameters}"));
    }

    /// Sends a pipeline for the client, and checks the beginning of each reply.
    fn expect(&mut self, steps: &[(&str, &str)]) {
        steps.iter().for_each(|(line, _)| self.client.send(line));
        for (line, expected) in steps {
            let reply = self.client.reply();
            assert!(reply.starts_with(expected), "{line}: {reply:.200}");
        }
    }

    /// Keeps the operator active until the server has closed the client.
    fn await_close(&mut self) {
        while self.client.socket.is_open() {
            self.operator.ask("PING");
            sleep(Duration::from_millis(200));
        }
    }
}

/// A command behind replies that are never read still runs.
fn times_out(mut meeting: Meeting<'_>) {
    meeting.set("timeout 1");
    meeting.operator.ask("SET lock owner");
    meeting.client.socket.set_window(1000);
    let reads = one_of(meeting.dice, &[0, 40]);
    meeting
        .client
        .send(&("GET large\r\n".repeat(reads) + "DEL lock"));
    meeting.await_close();
    while meeting.operator.ask("EXISTS lock") != ":0\r\n" {
        think(meeting.dice);
    }
    meeting.set("timeout 0");
}

fn reads_last(mut meeting: Meeting<'_>) {
    const READS: usize = 30;
    let client = &mut meeting.client;
    client.socket.set_window(100_000);
    client.send(&"GET large\r\n".repeat(READS));
    for _ in 0..3 {
        client.send_set("other", &"y".repeat(500_000));
    }
    sleep(Duration::from_millis(one_of(meeting.dice, &[300, 2500])));
    client.socket.set_window(usize::MAX);
    (0..READS).for_each(|_| assert!(client.reply().len() > LARGE_BYTES));
    (0..3).for_each(|_| assert_eq!(client.reply(), "+OK\r\n"));
}

/// An operator who waits for earlier commands does not wait for their client to read.
fn reads_after_the_operator(meeting: Meeting<'_>) {
    const READS: usize = 60;
    let Meeting {
        operator,
        mut client,
        dice,
    } = meeting;
    let script = format!("EVAL \"return 1\" 1 key{}", dice.below(100));
    let last = one_of(dice, &[script.as_str(), "SCAN 0"]);
    client.ask(last);
    // Small replies let the server take the whole pipeline at once.
    client.send(&["GET missing"; READS].join("\r\n"));
    (0..READS).for_each(|_| assert_eq!(client.reply(), "$-1\r\n"));
    client.socket.set_window(1000);
    client.send(&("GET large\r\n".repeat(READS) + last));
    sleep(Duration::from_millis(50));
    for line in ["CLIENT PAUSE 1 WRITE", "MULTI", "CONFIG GET port", "EXEC"] {
        operator.ask(line);
    }
    client.socket.set_window(usize::MAX);
    (0..READS).for_each(|_| assert!(client.reply().len() > LARGE_BYTES));
    assert!(!client.reply().starts_with('-'), "{last}");
}

fn sends_too_much(mut meeting: Meeting<'_>) {
    let limits = ["client-query-buffer-limit 1mb", "maxmemory-clients 1mb"];
    let limit = one_of(meeting.dice, &limits);
    meeting.set(limit);
    let start = "*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$9000000\r\n";
    let input = if meeting.dice.below(2) == 0 {
        start.to_owned() + &"x".repeat(2_500_000)
    } else {
        let write = format!("\r\nSET key {}", "x".repeat(25_000));
        "MULTI".to_owned() + &write.repeat(100)
    };
    meeting.client.send(&input);
    meeting.await_close();
    assert_eq!(meeting.operator.ask("EXISTS key"), ":0\r\n");
}

fn ignores_messages(mut meeting: Meeting<'_>) {
    let limit = one_of(meeting.dice, &["50000 0 0", "0 50000 1"]);
    meeting.set(&format!("client-output-buffer-limit \"pubsub {limit}\""));
    meeting.client.ask("SUBSCRIBE news");
    meeting.client.socket.set_window(1000);
    while meeting.client.socket.is_open() {
        meeting
            .operator
            .ask(&format!("PUBLISH news {}", "x".repeat(30_000)));
        sleep(Duration::from_millis(200));
    }
}

fn meets_full_memory(mut meeting: Meeting<'_>) {
    meeting.set("maxmemory 1");
    meeting.expect(&[
        ("EXISTS large", ":1"),
        ("SET key value", "-OOM"),
        ("MULTI", "+OK"),
        ("SET key value", "-OOM"),
        ("EXEC", "-EXECABORT"),
        ("DEL key large", ":1"),
    ]);
    meeting.set("maxmemory 100mb");
}

fn has_no_password(mut meeting: Meeting<'_>) {
    meeting.set("requirepass secret");
    meeting.expect(&[
        ("RESET", "+RESET"),
        ("GET large", "-NOAUTH"),
        ("AUTH guess", "-WRONGPASS"),
        ("AUTH secret", "+OK"),
        ("MULTI", "+OK"),
        ("SAVE", "-ERR Command not allowed inside a transaction"),
        ("EXEC", "-EXECABORT"),
    ]);
    // A web page can make a browser send this.
    meeting.client.send("POST / HTTP/1.1\r\nDEL large");
    meeting.await_close();
    assert_eq!(meeting.operator.ask("EXISTS large"), ":1\r\n");
    meeting.set("requirepass \"\"");
}

/// The server has no replica, so only a timeout, an operator or the client ends the wait.
fn waits_for_replicas(mut meeting: Meeting<'_>) {
    meeting.expect(&[
        ("SET key value", "+OK"),
        ("WAIT 1 5", ":0"),
        ("WAITAOF 0 1 5", "*2"),
        ("GET key", "$5"),
    ]);
    let id = meeting.client.ask("CLIENT ID");
    let unblock = format!("CLIENT UNBLOCK {}", id[1..].trim_end());
    let wait = one_of(meeting.dice, &["WAIT 1 0", "WAITAOF 0 1 0"]);
    meeting.client.send(wait);
    while meeting.operator.ask(&unblock) != ":1\r\n" {
        think(meeting.dice);
    }
    let reply = meeting.client.reply();
    assert!(reply.ends_with(":0\r\n"), "{wait}: {reply}");
    meeting.client.send(wait);
    think(meeting.dice);
    meeting.client.socket.close();
    meeting.await_close();
}

/// Publishes more than the queue of the subscriber's core holds. The writes that follow wait for room, and nothing is lost.
fn floods_a_subscriber(mut meeting: Meeting<'_>) {
    const MESSAGES: usize = 18;
    meeting.set("client-output-buffer-limit \"pubsub 0 0 0\" maxmemory 0");
    meeting.client.ask("SUBSCRIBE news");
    meeting.operator.send(&format!(
        "EVAL \"for i = 1, {MESSAGES} do redis.call('publish', 'news', ARGV[1]:rep(2^20)) end\" 0 x\r\nPUBLISH news last"
    ));
    (0..MESSAGES).for_each(|_| assert!(meeting.client.reply().len() > 1 << 20));
    assert!(meeting.client.reply().ends_with("last\r\n"));
    let replies = [(); 2].map(|()| meeting.operator.reply());
    assert_eq!(replies, ["$-1\r\n", ":1\r\n"]);
    meeting.set("maxmemory 100mb");
}

fn follows_fields(mut meeting: Meeting<'_>) {
    meeting.set("notify-keyspace-events STIVh");
    meeting.client.ask("PSUBSCRIBE __subkey*");
    meeting.client.ask("SUBSCRIBE news");
    let count = meeting.operator.ask("PUBSUB NUMSUB news");
    assert!(count.ends_with(":1\r\n"), "{count}");
    meeting.operator.ask("HSET hash field value");
    for channel in [
        "__subkeyspace@0__:hash",
        "__subkeyevent@0__:hset",
        "__subkeyspaceitem@0__:hash\nfield",
        "__subkeyspaceevent@0__:hset|hash",
    ] {
        let message = meeting.client.reply();
        assert!(message.contains(channel), "{channel}: {message}");
    }
}
