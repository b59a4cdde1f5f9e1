//! Lists and streams that are larger than `maxmemory`.

use std::ops::Range;

use darter_tests::real::replicas::{follow, info, until};
use darter_tests::real::{Client, Reply, Scene, Server};

use crate::tiering::{
    KEYS, MEMORY, ask, assert_memory_kept, connect, for_each, job_text, options, tier, value,
};

/// Number of jobs that a consumer takes at once.
const BATCH: u64 = 64;

#[derive(Clone, Copy)]
enum Queue {
    List,
    Stream,
}

/// Collects the strings of a reply that are as long as a job.
fn collect_jobs(reply: Reply, jobs: &mut Vec<Vec<u8>>) {
    match reply {
        Reply::Array(Some(all)) => all.into_iter().for_each(|it| collect_jobs(it, jobs)),
        Reply::Bulk(Some(bytes)) if bytes.len() > 1000 => jobs.push(bytes),
        _ => {}
    }
}

impl Queue {
    fn fill(self, client: &mut Client, count: u64) {
        let replies = for_each(client, 0..count, |job| match self {
            Queue::List => format!("LPUSH queue {}", job_text(job)),
            Queue::Stream => format!("XADD queue {job}-1 job {}", job_text(job)),
        });
        assert_eq!(
            replies
                .iter()
                .find(|reply| reply.to_string().starts_with('-')),
            None
        );
        if let Queue::Stream = self {
            assert!(ask(client, "XGROUP CREATE queue workers 0").is_ok());
        }
    }

    fn drain(self, client: &mut Client, key: &str, jobs: Range<u64>) {
        for first in jobs.step_by(BATCH as usize) {
            let take = match self {
                Queue::List => format!("RPOP {key} {BATCH}"),
                Queue::Stream => {
                    format!("XREADGROUP GROUP workers me COUNT {BATCH} STREAMS {key} >")
                }
            };
            let (mut taken, batch) = (Vec::new(), first..first + BATCH);
            collect_jobs(ask(client, &take), &mut taken);
            assert!(
                taken
                    .into_iter()
                    .eq(batch.clone().map(|job| job_text(job).into_bytes())),
                "{batch:?}"
            );
            if let Queue::Stream = self {
                let ids: Vec<_> = batch.map(|job| format!("{job}-1")).collect();
                assert_eq!(
                    ask(client, &format!("XACK {key} workers {}", ids.join(" "))),
                    Reply::Integer(BATCH as i64)
                );
            }
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn ten_times_the_memory_is_filled_and_drained() {
    for queue in [Queue::List, Queue::Stream] {
        let server = Server::with_options(2, &options(&[]));
        let client = &mut connect(&server);
        queue.fill(client, 10 * KEYS);
        assert_eq!(tier(client, "reads"), 0);
        if let Queue::List = queue {
            assert_eq!(ask(client, "LREM queue 1 missing"), Reply::Integer(0));
        }
        queue.drain(client, "queue", 0..10 * KEYS);
        if let Queue::Stream = queue {
            assert_eq!(
                ask(client, "XTRIM queue MAXLEN 0"),
                Reply::Integer(10 * KEYS as i64)
            );
        }
        assert!(tier(client, "written_bytes") <= 2 * 10 * MEMORY);
        assert_eq!(tier(client, "blocking_reads"), 0);
        assert_memory_kept(client);
        until("the disk is free", || tier(client, "live_bytes") < 4096);
    }
}

#[test]
#[ignore = "starts the server"]
fn a_backlog_is_saved_while_it_changes_and_is_loaded_and_replicated() {
    for queue in [Queue::List, Queue::Stream] {
        let scene = Scene::new("tier-queue");
        let mut server = Server::with_options(
            2,
            &options(&["--dir", &scene.path(""), "--rdbcompression", "no"]),
        );
        let client = &mut connect(&server);
        queue.fill(client, 4 * KEYS);
        ask(client, "BGSAVE");
        queue.drain(client, "queue", 0..4 * BATCH);
        assert!(ask(client, "RENAME queue a").is_ok() && ask(client, "RENAME a b").is_ok());
        queue.drain(client, "b", 4 * BATCH..KEYS);
        until("the snapshot ends", || {
            info(client, "persistence", "rdb_bgsave_in_progress") == "0"
        });
        assert_memory_kept(client);

        server.kill();
        server.restart();
        let replica = Server::with_options(3, &options(&[]));
        let mut clients = [connect(&server), connect(&replica)];
        follow(&mut clients[1], server.address());
        assert!(ask(&mut clients[1], "REPLICAOF NO ONE").is_ok());
        queue.drain(&mut clients[1], "queue", 0..4 * KEYS);
        clients.iter_mut().for_each(assert_memory_kept);
    }
}

#[test]
#[ignore = "starts the server"]
fn a_backlog_is_rewritten_as_commands() {
    for queue in [Queue::List, Queue::Stream] {
        let scene = Scene::new("tier-queue-aof");
        let more = [
            "--dir",
            &scene.path(""),
            "--rdbcompression",
            "no",
            "--appendonly",
            "yes",
            "--aof-use-rdb-preamble",
            "no",
        ];
        let mut server = Server::with_options(2, &options(&more));
        let client = &mut connect(&server);
        queue.fill(client, KEYS + BATCH);
        queue.drain(client, "queue", 0..BATCH);
        ask(client, "EXPIREAT queue 9000000000");
        ask(client, "BGREWRITEAOF");
        until("the rewrite ends", || {
            info(client, "persistence", "aof_base_size")
                .parse()
                .is_ok_and(|size: u64| size > MEMORY)
        });

        server.kill();
        server.restart();
        let client = &mut connect(&server);
        assert_eq!(
            ask(client, "EXPIRETIME queue"),
            Reply::Integer(9_000_000_000)
        );
        queue.drain(client, "queue", BATCH..KEYS + BATCH);
    }
}

#[test]
#[ignore = "starts the server"]
fn a_stream_is_read_from_a_full_tier_within_maxmemory() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    Queue::Stream.fill(client, 2 * KEYS);
    assert!(ask(client, "CONFIG SET tier-max-size 1mb maxmemory 20mb").is_ok());
    Queue::Stream.drain(client, "queue", 0..2 * KEYS);
    assert!(ask(client, "SET key value").is_ok());
}

#[test]
#[ignore = "starts the server"]
fn a_search_keeps_few_of_the_pieces_after_its_match() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    let first_match = 4 * KEYS;
    for_each(client, 0..2 * first_match, |index| {
        format!("RPUSH queue {}", job_text(index / first_match))
    });
    assert_eq!(
        ask(client, &format!("LPOS queue {}", job_text(1))),
        Reply::Integer(first_match as i64)
    );
    crate::budgets::assert_within_formula(&server, &[]);
}

#[test]
#[ignore = "starts the server"]
fn the_ends_of_many_short_lists_do_not_fill_memory() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    let job = value(0).repeat(15);
    for key in 0..200 {
        client.queue_words(&["RPUSH", &key.to_string(), &job, &job, &job, &job, &job]);
        assert_eq!(
            client.flush().expect("the server answers"),
            [Reply::Integer(5)]
        );
    }
}
