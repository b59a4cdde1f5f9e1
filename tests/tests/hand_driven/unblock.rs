//! CLIENT UNBLOCK meets a write that would serve the blocked client. Either may come first, but the reply tells which.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

const UNBLOCKED: &str = "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n";

/// A kind of queue, with the commands that add a job and that show the jobs which no worker has taken.
struct Queue {
    prepare: &'static str,
    add: &'static str,
    left: &'static str,
    /// Commands that wait for a job. With several shards, `other` is in another one than `jobs`.
    waits: &'static [&'static str],
}

const QUEUES: [Queue; 3] = [
    Queue {
        prepare: "PING",
        add: "RPUSH jobs job",
        left: "LRANGE jobs 0 -1",
        waits: &[
            "BLPOP jobs 0",
            "BRPOP other jobs 0",
            "BLMPOP 0 2 other jobs LEFT",
            "BLMOVE jobs {jobs}done LEFT LEFT 0",
            "BRPOPLPUSH jobs other 0",
        ],
    },
    Queue {
        prepare: "PING",
        add: "ZADD jobs 1 job",
        left: "ZRANGE jobs 0 -1",
        waits: &[
            "BZPOPMIN jobs 0",
            "BZPOPMAX other jobs 0",
            "BZMPOP 0 1 jobs MIN",
        ],
    },
    Queue {
        prepare: "XGROUP CREATE jobs g $ MKSTREAM\r\nXGROUP CREATE other g $ MKSTREAM",
        add: "XADD jobs * field job",
        left: "XREADGROUP GROUP g inspector STREAMS jobs >",
        waits: &[
            "XREADGROUP GROUP g worker BLOCK 0 STREAMS jobs >",
            "XREADGROUP GROUP g worker BLOCK 0 STREAMS other jobs > >",
            "XREAD BLOCK 0 STREAMS jobs $",
            "XREAD BLOCK 0 STREAMS other jobs $ $",
        ],
    },
];

struct Scene {
    server: HandDriven,
    worker: ClientId,
    worker_id: String,
    operator: ClientId,
    producer: ClientId,
}

impl Scene {
    fn new(shards: u16, seed: u64) -> Scene {
        let mut settings = Settings::default();
        settings.snapshot.save.0.clear();
        let mut server = HandDriven::under_load(shards, settings, seed);
        let mut clients = [(); 3].map(|()| server.connect());
        clients.rotate_left(seed as usize % 3);
        let [worker, operator, producer] = clients;
        let worker_id = server.ask(worker, "CLIENT ID")[1..].trim_end().to_owned();
        Scene {
            server,
            worker,
            worker_id,
            operator,
            producer,
        }
    }

    /// Sends the job and CLIENT UNBLOCK at once. Returns true if the worker was unblocked.
    fn race(&mut self, queue: &Queue, wait: &str, mode: &str, in_multi: bool) -> bool {
        let server = &mut self.server;
        server.ask(self.producer, &format!("FLUSHALL\r\n{}", queue.prepare));
        assert_eq!(server.ask(self.worker, wait), "");
        let unblock = format!("CLIENT UNBLOCK {} {mode}\r\n", self.worker_id);
        let unblock = if in_multi {
            format!("MULTI\r\n{unblock}EXEC\r\n")
        } else {
            unblock
        };
        server.send(self.operator, unblock.as_bytes());
        server.ask(self.producer, queue.add);
        let (reply, taken) = (
            server.take_text(self.operator),
            server.take_text(self.worker),
        );
        let is_left = server
            .ask(self.producer, queue.left)
            .contains("\r\njob\r\n");
        let story = format!("{wait}, {unblock:?}: {reply:?}, but the worker has {taken:?}");
        let is_unblocked = reply.ends_with(":1\r\n");
        if is_unblocked {
            assert_eq!(
                taken,
                if mode == "ERROR" {
                    UNBLOCKED
                } else {
                    "*-1\r\n"
                },
                "{story}"
            );
            assert!(is_left, "{story}");
        } else {
            assert!(
                reply.ends_with(":0\r\n") && taken.contains("\r\njob\r\n"),
                "{story}"
            );
            assert_eq!(is_left, wait.starts_with("XREAD "), "{story}");
        }
        is_unblocked
    }
}

#[test]
fn the_reply_tells_whether_the_worker_has_got_the_job() {
    let mut outcomes = Vec::new();
    for (shards, seed) in [1, 1, 2, 2, 2, 7, 7, 7].into_iter().zip(0..) {
        let mut scene = Scene::new(shards, seed);
        for queue in &QUEUES {
            for wait in queue.waits {
                for mode in ["TIMEOUT", "ERROR"] {
                    outcomes.extend(
                        [false, true].map(|in_multi| scene.race(queue, wait, mode, in_multi)),
                    );
                }
            }
        }
    }
    assert!(
        outcomes.contains(&true) && outcomes.contains(&false),
        "one side has won each race"
    );
}

#[test]
fn only_one_of_two_requests_unblocks_a_client() {
    let waits = [
        "BLPOP jobs 0",
        "BLMOVE jobs other LEFT LEFT 0",
        "WAIT 1 0",
        "WAITAOF 0 1 0",
    ];
    for (shards, seed) in [1, 2, 7].into_iter().zip(0..) {
        let mut scene = Scene::new(shards, seed);
        let server = &mut scene.server;
        for protocol in ["HELLO 2", "HELLO 3"] {
            server.ask(scene.worker, protocol);
            for (wait, mode) in waits
                .iter()
                .flat_map(|wait| [(wait, "TIMEOUT"), (wait, "ERROR")])
            {
                assert_eq!(server.ask(scene.worker, wait), "");
                let unblock = format!("CLIENT UNBLOCK {} {mode}", scene.worker_id);
                server.send(scene.producer, format!("{unblock}\r\n").as_bytes());
                let mut replies = [
                    server.ask(scene.operator, &unblock),
                    server.take_text(scene.producer),
                ];
                replies.sort();
                assert_eq!(replies, [":0\r\n", ":1\r\n"], "{wait}, {mode}");
                let taken = server.take_text(scene.worker);
                assert!(
                    !taken.is_empty() && (taken == UNBLOCKED) == (mode == "ERROR"),
                    "{wait}: {taken}"
                );
            }
        }
    }
}

#[test]
fn the_request_is_answered_if_the_worker_leaves_meanwhile() {
    for seed in 0..10 {
        let mut scene = Scene::new(7, seed);
        scene.server.ask(scene.worker, "BLPOP jobs 0");
        let unblock = format!("CLIENT UNBLOCK {}\r\n", scene.worker_id);
        scene.server.send(scene.operator, unblock.as_bytes());
        scene.server.leave(scene.worker);
        let reply = scene.server.take_text(scene.operator);
        assert!(reply == ":0\r\n" || reply == ":1\r\n", "{reply:?}");
    }
}
