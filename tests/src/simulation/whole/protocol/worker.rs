//! Workers that are stopped while they wait. A job that is added after the end of their connection stays for the next worker.

use std::time::Duration;

use runtime::thread::sleep;

use super::super::link::{Link, think};
use super::super::scene::Scene;
use super::Tally;
use crate::seeds::one_of;

/// A way to wait for a job, with the commands that add one and that count them. `@` stands for the name of the queue.
#[derive(Clone, Copy)]
struct Queue {
    wait: &'static str,
    add: &'static str,
    count: &'static str,
}

const fn list(wait: &'static str) -> Queue {
    Queue {
        wait,
        add: "LPUSH @ job",
        count: "LLEN @",
    }
}

const QUEUES: [Queue; 7] = [
    list("BRPOP @ 0"),
    list("BRPOP @:urgent @ 100"),
    list("BLMOVE @ @:taken LEFT LEFT 0"),
    list("BLMPOP 0 2 {@}:urgent @ LEFT"),
    Queue {
        wait: "BRPOP @ 0",
        add: "EVAL \"return redis.call('lpush', KEYS[1], 'job')\" 1 @",
        count: "LLEN @",
    },
    Queue {
        wait: "BZPOPMIN @ 100",
        add: "ZADD @ 1 job",
        count: "ZCARD @",
    },
    Queue {
        wait: "BZMPOP 0 2 @:urgent @ MIN",
        add: "ZADD @ 1 job",
        count: "ZCARD @",
    },
];

pub(super) fn add_workers(scene: &mut Scene, tally: &Tally) {
    for number in 0..3 {
        let name = format!("jobs{number}:{}", scene.dice.below(100));
        let queue = one_of(&mut scene.dice, &QUEUES);
        let (mut worker, tally) = (scene.connect(&[]), tally.clone());
        scene.add_client("producer", &[], move |producer, dice| {
            let id = worker.ask("CLIENT ID");
            worker.send(&queue.wait.replace('@', &name));
            // This is more than the server reads ahead for other held clients.
            let floods = dice.below(16) == 0;
            if floods {
                worker.send_set("flood", &"x".repeat(1_200_000));
            }
            await_blocked(producer, id[1..].trim_end());
            think(dice);
            match dice.below(3) {
                0 => worker.socket.close(),
                1 => worker.socket.reset(),
                _ => worker.socket.end_input(),
            }
            producer.ask(&queue.add.replace('@', &name));
            tally.count(
                "jobs that came before the close was noticed",
                worker.socket.is_open(),
            );
            while worker.socket.is_open() {
                sleep(Duration::from_millis(5));
            }
            let left = producer.ask(&queue.count.replace('@', &name));
            assert_eq!(
                left, ":1\r\n",
                "a closed worker has taken a job by {}",
                queue.wait
            );
        });
    }
}

/// Adds a worker that leaves while its pop is behind a slow script. It takes a job that was there before, and none that comes later.
pub(super) fn add_delayed_worker(scene: &mut Scene, tally: &Tally) {
    let script_time = scene.plan.conditions.script_time;
    if script_time < Duration::from_millis(100) {
        return;
    }
    let (worker, tally) = (scene.connect(&[]), tally.clone());
    let queue = one_of(&mut scene.dice, &QUEUES);
    let [wait, add, count] =
        [queue.wait, queue.add, queue.count].map(|line| line.replace('@', "delayed"));
    scene.add_client("producer", &[], move |producer, dice| {
        let has_job = dice.below(3) == 0;
        if has_job {
            producer.ask(&add);
        }
        worker.send(&format!(
            "SET started 1\r\nEVAL \"return 1\" 1 report\r\n{wait}\r\nSET behind 1"
        ));
        // Redis, too, loses a job that arrives before it has read the pop, which may come in a later piece than the SET.
        while producer.ask("EXISTS started") == ":0\r\n" {
            think(dice);
        }
        while worker.socket.has_unread_input() {
            sleep(Duration::from_millis(1));
        }
        sleep(script_time / one_of(dice, &[2, 100]));
        worker.socket.close();
        let is_crowded = has_job && dice.below(4) == 0;
        if is_crowded {
            // More queues than a shard remembers the refills of.
            producer.ask(
                "EVAL \"for i = 1, 500 do redis.call('lpush', KEYS[1] .. i, 1) end\" 1 {delayed}",
            );
        }
        if !has_job {
            sleep(script_time / 4);
            producer.ask(&add);
        }
        while worker.socket.is_open() {
            sleep(Duration::from_millis(5));
        }
        let left = producer.ask(&count);
        let has_gone_on = producer.ask("EXISTS behind") == ":1\r\n";
        assert_eq!(
            (left == ":0\r\n" || is_crowded, has_gone_on),
            (has_job, has_job),
            "{wait}"
        );
        tally.count("workers that left behind a script", true);
    });
}

/// Waits until a client stands in the queues of its keys. With keys on several shards that takes three hops more.
fn await_blocked(link: &mut Link, id: &str) {
    let mut rounds_left = 3;
    while rounds_left > 0 {
        link.ask("DBSIZE");
        if link
            .ask(&format!("CLIENT LIST ID {id}"))
            .contains("flags=b")
        {
            rounds_left -= 1;
        }
    }
}
