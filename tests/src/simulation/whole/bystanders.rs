//! Clients of other features, which work beside the contenders and check their own promises.
//! Their keys are in database 1.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use engine::random::Random;

use super::SELECT_CONTENDED;
use super::extras::Family;
use super::link::{Link, last_line, think};
use super::plan::Plan;
use super::scene::Scene;
use crate::seeds::one_of;

/// One client publishes numbers, directly and by scripts on any shard. All subscribers get them in order.
pub(super) fn add_messages(scene: &mut Scene) {
    const COUNT: usize = 12;
    for _ in 0..2 {
        scene.add_client("subscriber", &["SUBSCRIBE news"], |link, _| {
            let heard: Vec<String> = (0..COUNT)
                .map(|_| last_line(&link.reply()).into())
                .collect();
            let published: Vec<String> = (0..COUNT).map(|it| it.to_string()).collect();
            assert_eq!(heard, published, "messages are out of order");
        });
    }
    scene.add_client("publisher", &["SELECT 1"], |link, dice| {
        for number in 0..COUNT {
            let script = "\"return redis.call('publish', 'news', ARGV[1])\"";
            let command = match dice.below(2) {
                0 => format!("PUBLISH news {number}"),
                _ => format!("EVAL {script} 1 any{} {number}", dice.below(100)),
            };
            link.send(&match dice.below(5) {
                0 => format!("MULTI\r\n{command}\r\nEXEC"),
                _ => command,
            });
            if dice.below(3) == 0 {
                think(dice);
            }
        }
        let replies = std::iter::repeat_with(|| link.reply()).filter(|it| !it.starts_with('+'));
        replies
            .take(COUNT)
            .for_each(|it| assert_eq!(last_line(&it), ":2"));
    });
}

/// MONITOR shows a script before its commands, and those before the client's next command.
pub(super) fn add_monitor(scene: &mut Scene) {
    const COUNT: usize = 5;
    let mut monitor = scene.connect(&["MONITOR"]);
    scene.at_the_end(move |_| {
        let lines = monitor.replies().filter(|it| it.contains("\"monitored"));
        let from_script: Vec<bool> = lines.map(|it| it.contains(" lua] ")).collect();
        assert_eq!(
            from_script,
            [false, true].repeat(COUNT),
            "MONITOR is out of order"
        );
    });
    scene.add_client("monitored client", &["SELECT 1"], |link, dice| {
        for _ in 0..COUNT {
            let key = dice.below(100);
            link.ask(&format!(
                "EVAL \"redis.call('get', KEYS[1])\" 1 monitored{key}"
            ));
        }
    });
}

/// A client caches the contenders' keys. In the end it has no outdated value.
pub(super) fn add_tracking(scene: &mut Scene) {
    type Cache = BTreeMap<String, String>;

    /// Reads a key, and applies the invalidations that precede the reply.
    fn get(
        link: &mut Link,
        cache: &mut Cache,
        name: &str,
        mut next: impl FnMut(&mut Link) -> String,
    ) -> String {
        link.send(&format!("GET {name}"));
        loop {
            match next(link) {
                reply if !reply.starts_with('>') => return reply,
                push if last_line(&push) == "_" => cache.clear(),
                push => push.lines().for_each(|name| drop(cache.remove(name))),
            }
        }
    }

    let mode = one_of(
        &mut scene.dice,
        &["CLIENT TRACKING ON", "CLIENT TRACKING ON BCAST PREFIX k"],
    );
    let (names, cache) = (scene.names.clone(), Rc::new(RefCell::new(Cache::new())));
    let of_client = cache.clone();
    let link = scene.add_client(
        "tracking client",
        &[SELECT_CONTENDED, "HELLO 3", mode],
        move |link, dice| {
            let cache = &mut of_client.borrow_mut();
            for _ in 0..dice.below(30) {
                think(dice);
                let name = &names[dice.below(names.len() as u64) as usize];
                let value = get(link, cache, name, Link::reply);
                cache.insert(name.clone(), value);
            }
        },
    );
    scene.at_the_end(move |scene| {
        let cache = &mut cache.borrow_mut();
        for name in scene.names.iter() {
            let next = |link: &mut Link| scene.server.run_until(|| link.try_reply());
            let value = get(&mut link.borrow_mut(), cache, name, next);
            assert_eq!(
                cache.get(name).unwrap_or(&value),
                &value,
                "{name} was not invalidated"
            );
        }
    });
}

/// One client writes tracked keys, one after the other. Each reader or its target hears of each key once, and in order.
pub(super) fn add_invalidations(scene: &mut Scene) {
    // An eviction would invalidate the keys, too.
    if scene.plan.eviction.is_some() {
        return;
    }
    let keys = Vec::from_iter((0..16).map(|number| format!("page{number:02}")));
    for _ in 0..2 {
        let mut receiver = scene.connect(&["HELLO 3"]);
        let mut reader = (scene.dice.below(2) == 0).then(|| scene.connect(&[]));
        let mode = one_of(&mut scene.dice, &["", " BCAST PREFIX page"]);
        let mut line = format!("CLIENT TRACKING ON{mode}");
        if reader.is_some() {
            let id = receiver.ask_on(&scene.server, "CLIENT ID");
            line = format!("{line} REDIRECT {}", id[1..].trim_end());
        }
        for line in [&line, "SELECT 1", &format!("MGET {}", keys.join(" "))] {
            reader
                .as_mut()
                .unwrap_or(&mut receiver)
                .ask_on(&scene.server, line);
        }
        let keys = keys.clone();
        scene.at_the_end(move |_| {
            let pushes: String = receiver.replies().collect();
            // After a flush, single keys need no invalidation.
            let flush = pushes.find("\n_\r");
            let lines = pushes[..flush.unwrap_or(pushes.len())].lines();
            let heard = Vec::from_iter(lines.filter(|line| line.starts_with("page")));
            let expected = flush.map_or(keys.len(), |_| heard.len());
            assert_eq!(heard, keys[..expected], "{line}");
        });
    }
    scene.add_client("writer of pages", &["SELECT 1"], move |link, dice| {
        for key in keys {
            think(dice);
            link.ask(&format!("SET {key} 1"));
        }
    });
}

/// Workers wait for jobs with short timeouts, and move them between queues. Each job is done once.
pub(super) fn add_jobs(scene: &mut Scene) {
    const COUNT: usize = 10;
    let done = Rc::new(RefCell::new(Vec::<usize>::new()));
    let has_pushed_all = Rc::new(Cell::new(false));
    for _ in 0..2 {
        let (done, has_pushed_all) = (done.clone(), has_pushed_all.clone());
        scene.add_client("worker", &["SELECT 1"], move |link, dice| {
            loop {
                let is_last = has_pushed_all.get();
                if dice.below(3) == 0 {
                    link.ask("BLMOVE jobs urgent LEFT RIGHT 0.001");
                }
                match last_line(&link.ask("BLPOP urgent jobs 0.002")).parse() {
                    Ok(job) => done.borrow_mut().push(job),
                    Err(_) if is_last => return,
                    Err(_) => {}
                }
            }
        });
    }
    scene.add_client("producer", &["SELECT 1"], move |link, dice| {
        for job in 0..COUNT {
            (0..dice.below(8)).for_each(|_| think(dice));
            link.ask(&format!(
                "RPUSH {} {job}",
                one_of(dice, &["jobs", "urgent"])
            ));
        }
        has_pushed_all.set(true);
    });
    scene.at_the_end(move |scene| {
        let mut done = done.take();
        done.sort_unstable();
        assert!(
            done.is_sorted_by(|a, b| a < b),
            "a job was repeated: {done:?}"
        );
        let has_evicted_jobs = scene
            .evicted
            .iter()
            .any(|key| key == "jobs" || key == "urgent");
        assert!(
            has_evicted_jobs || done.len() == COUNT,
            "a job was lost: {done:?}"
        );
    });
}

/// A slow reader pipelines commands on a string that is passed by reference instead of being copied.
/// Each reply shows the value of its moment.
pub(super) fn add_large_value(scene: &mut Scene) {
    let may_lose_it = scene.plan.eviction.is_some();
    scene.add_client("slow reader", &["SELECT 1"], move |link, dice| {
        link.socket.set_window(one_of(dice, &[3000, usize::MAX]));
        for fill in ["a", "b", "c"] {
            let value = fill.repeat(8000 + dice.below(30_000) as usize);
            let [from, to] = ["large", "moved"].map(|it| format!("{it}{}", dice.below(100)));
            link.send_set(&from, &value);
            link.send(&format!(
                "GET {from}\r\nSETRANGE {from} 0 z\r\nRENAME {from} {to}\r\nGETDEL {to}"
            ));
            think(dice);
            let [_, before, _, _, after] = [(); 5].map(|()| link.reply());
            for (reply, expected) in [
                (before, value.clone()),
                (after, value.replacen(fill, "z", 1)),
            ] {
                let is_lost = may_lose_it && reply.len() < 10;
                assert!(is_lost || last_line(&reply) == expected, "{reply:.80}");
            }
        }
    });
}

/// Workers wait while the layout changes, and so move to other cores. Each job reaches exactly one of them.
pub(super) fn add_idle_workers(scene: &mut Scene) {
    const WAITS: [&str; 4] = [
        "BLPOP rare 0",
        "BLPOP never rare 0",
        "BLMOVE rare rare:taken LEFT LEFT 0",
        "BLMOVE rare {rare}:taken LEFT LEFT 0",
    ];
    let taken = Rc::new(RefCell::new(Vec::new()));
    for wait in WAITS {
        let taken = taken.clone();
        let moved_waits = scene.moved_waits.clone();
        scene.add_client("idle worker", &["SELECT 1"], move |link, _| {
            // The reply to PING comes from the core on which the wait begins.
            link.ask(&format!("PING\r\n{wait}"));
            let core = link.socket.core();
            let job = last_line(&link.reply()).to_owned();
            taken.borrow_mut().push(job);
            if link.socket.core() != core {
                moved_waits.update(|count| count + 1);
            }
        });
    }
    scene.add_client("slow producer", &["SELECT 1"], |link, dice| {
        for job in 0..WAITS.len() {
            for _ in 0..4 {
                think(dice);
                link.ask("PING");
            }
            link.ask(&format!("RPUSH rare {job}"));
        }
    });
    scene.at_the_end(move |_| {
        taken.borrow_mut().sort();
        assert_eq!(taken.take(), ["0", "1", "2", "3"]);
    });
}

/// An operator's commands, none of which may change what other clients see.
pub(super) fn operate(link: &mut Link, dice: &mut Random, clients: &[String], plan: &Plan) {
    for _ in 0..6 {
        think(dice);
        let client = &clients[dice.below(clients.len() as u64) as usize];
        link.send(&match dice.below(10) {
            0..3 => format!("CONFIG SET serving-cores {}", dice.below(5)),
            3 => format!("CLIENT UNBLOCK {client}"),
            4 => format!("CLIENT PAUSE 2 {}", one_of(dice, &["WRITE", "ALL"])),
            5 => "CLIENT LIST".into(),
            6 if plan.family != Some(Family::ScriptCache) => "SCRIPT FLUSH".into(),
            7 | 8 if plan.aof.is_some() => "BGREWRITEAOF".into(),
            _ => "INFO keyspace".into(),
        });
        let reply = link.reply();
        assert!(
            !reply.starts_with('-') || reply.contains("already in progress"),
            "{reply}"
        );
    }
}
