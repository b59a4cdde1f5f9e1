//! Large reads from a tier are answered by default, and cost no keys. The log names what the tier can't bound.

use darter_tests::real::filling::settle;
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Reply, Scene, Server};

use crate::budgets::assert_within_formula;
use crate::tiering::{KEYS, MEMORY, ask, connect, for_each, job_text, options, tier, value};

/// Waits until the log has this text, and returns the number of its occurrences.
fn until_logged(path: &str, text: &str) -> usize {
    let log = || std::fs::read_to_string(path).expect("there is a log");
    until(text, || log().contains(text));
    log().matches(text).count()
}

#[test]
#[ignore = "starts the server"]
fn scattered_pending_entries_are_read_without_their_neighbours() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    for_each(client, 0..6 * KEYS, |job| {
        format!("XADD queue {job}-1 job {}", job_text(job))
    });
    assert!(ask(client, "XGROUP CREATE queue workers $").is_ok());
    let pending = (0..6 * KEYS).step_by(20);
    let ids: String = pending.clone().map(|job| format!(" {job}-1")).collect();
    let expected = Vec::from_iter(pending.map(|job| Reply::Bulk(Some(job_text(job).into()))));
    for command in [
        &format!("XCLAIM queue workers me 0{ids} FORCE"),
        "XREADGROUP GROUP workers me STREAMS queue 0",
        "XAUTOCLAIM queue workers other 0 0 COUNT 9999",
    ] {
        let reply = ask(client, command);
        let mut jobs = reply.leaves();
        jobs.retain(|leaf| matches!(leaf, Reply::Bulk(Some(bytes)) if bytes.len() > 1000));
        assert!(jobs.into_iter().eq(&expected), "{command:.20}");
    }
    assert_eq!(ask(client, "XDEL queue 2000-1 2001-1"), Reply::Integer(2));
    assert_eq!(ask(client, "XRANGE queue 1950 2049").elements().len(), 98);
    assert_eq!(tier(client, "blocking_reads"), 0);
    assert_within_formula(&server, &[]);
}

#[test]
#[ignore = "starts the server"]
fn a_whole_list_is_read_with_a_warning_and_without_evictions() {
    let scene = Scene::new("tier-large-read");
    let log = scene.path("log");
    let server = Server::with_options(
        2,
        &options(&["--logfile", &log, "--maxmemory-policy", "allkeys-lru"]),
    );
    let client = &mut connect(&server);
    for_each(client, 0..1000, |key| format!("SET {key} 1"));
    for_each(client, 0..3 * KEYS, |job| {
        format!("RPUSH queue {}", job_text(job))
    });
    for limits in ["tier-max-size 1gb", "tier-max-size 1mb maxmemory 20mb"] {
        assert!(ask(client, &format!("CONFIG SET {limits}")).is_ok());
        for read in [
            "LRANGE queue 0 -1",
            "EVAL return(redis.call('lrange',KEYS[1],0,-1)) 1 queue",
        ] {
            assert_eq!(ask(client, read).elements().len() as u64, 3 * KEYS);
            assert!(ask(client, "SET 0 1").is_ok());
            until("the pieces leave", || {
                count(client, "memory", "used_memory_data") < MEMORY / 4 * 5
            });
        }
        assert_eq!(count(client, "stats", "evicted_keys"), 0, "{limits}");
    }
    until_logged(&log, "'lrange' reads more than 16 MiB of");
}

#[test]
#[ignore = "starts the server"]
fn a_large_hash_is_named_before_memory_is_full() {
    let scene = Scene::new("tier-large-hash");
    let log = scene.path("log");
    let server = Server::with_options(1, &options(&["--logfile", &log]));
    let client = &mut connect(&server);
    for_each(client, 0..KEYS / 3, |at| {
        format!("HSET profiles {at} {}", value(at))
    });
    until_logged(&log, "profiles");
    for_each(client, 0..KEYS, |job| {
        format!("RPUSH queue {}", job_text(job))
    });
    assert_eq!(until_logged(&log, "only as a whole"), 1);
}

#[test]
#[ignore = "starts the server"]
fn pipelines_of_commands_that_lock_do_not_bring_all_values_back() {
    const HASHES: u64 = 1200;
    let server = Server::with_options(2, &options(&["--tier-max-size", "1gb"]));
    let client = &mut connect(&server);
    let body = value(0).repeat(25);
    for key in 0..HASHES {
        let words = ["HSET", &key.to_string(), "tag", "1", "body", &body];
        settle(client.queue_words(&words));
    }
    assert!(ask(client, "CLIENT TRACKING ON").is_ok());
    for command in ["HEXISTS", "HDEL"] {
        // Quick replies widen the window of the pipeline.
        for key in 0..4000 {
            client.queue(&format!("HEXISTS missing{key} tag"));
        }
        settle(client);
        for key in 0..HASHES {
            client.queue(&format!("{command} {key} tag"));
        }
        let replies = client.flush().expect("the server answers");
        assert!(replies.iter().all(|reply| *reply == Reply::Integer(1)));
        assert_within_formula(&server, &[]);
    }
    // The values of a transaction can't leave, so it must not wait for room.
    client.queue("MULTI");
    for key in 0..HASHES / 4 {
        client.queue(&format!("HDEL {key} body"));
    }
    settle(client.queue("EXEC"));
}
