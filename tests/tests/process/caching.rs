//! A full cache with default settings: the oldest keys of all shards leave, and the count of data agrees with the allocator.

use std::ops::Range;
use std::time::Duration;

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Server};
use data::resp::info::field;

const LIMIT: u64 = 12 << 20;

fn cache(shards: u16, policy: &str, more: &[&str]) -> (Server, Client) {
    let limit = LIMIT.to_string();
    let options = ["--maxmemory", &limit, "--maxmemory-policy", policy];
    let server = Server::with_options(shards, &[&options[..], more].concat());
    let client = connect(server.address());
    (server, client)
}

/// Sends a command for each number, in pipelines. Returns the sum of the replies that are numbers.
fn for_each(client: &mut Client, numbers: Range<u64>, command: impl Fn(u64) -> String) -> u64 {
    let pipeline = |first: u64| {
        (first..numbers.end.min(first + 100)).for_each(|number| _ = client.queue(&command(number)));
        client.flush().expect("the server answers")
    };
    let replies = numbers.clone().step_by(100).flat_map(pipeline);
    let replies = replies.inspect(|reply| assert!(!matches!(reply, Reply::Error(_)), "{reply}"));
    replies.filter_map(|reply| reply.number()).sum::<i64>() as u64
}

/// Writes keys of 4 KB, of which about 2,500 fit.
fn fill(client: &mut Client, prefix: &str, keys: u64) {
    for_each(client, 0..keys, |key| {
        format!("SETRANGE {prefix}:{key} 3999 x")
    });
}

fn data_bytes(client: &mut Client) -> u64 {
    count(client, "memory", "used_memory_data")
}

#[test]
#[ignore = "starts the server"]
fn new_keys_displace_the_old_keys_of_all_shards() {
    let cases = [
        (2, "allkeys-lru", "new"),
        (16, "allkeys-lru", "{tag}"),
        (64, "allkeys-lru", "new"),
        (16, "allkeys-adaptive", "{tag}"),
    ];
    let mut caches = cases.map(|(shards, policy, _)| cache(shards, policy, &[]));
    caches
        .iter_mut()
        .for_each(|(_, client)| fill(client, "old", 20_000));
    // Ages count in whole seconds.
    std::thread::sleep(Duration::from_secs(1));
    for ((_, client), case @ (.., prefix)) in caches.iter_mut().zip(cases) {
        fill(client, prefix, 1000);
        let kept = for_each(client, 0..1000, |key| format!("EXISTS {prefix}:{key}"));
        assert!(kept >= 990, "{case:?}: {kept}");
        until("memory is within the limit", || data_bytes(client) < LIMIT);
        assert!(data_bytes(client) > LIMIT / 4 * 3, "{case:?}");
    }
}

#[test]
#[ignore = "starts the server"]
fn scripts_that_lock_all_shards_do_not_outrun_eviction() {
    let (server, _) = cache(16, "allkeys-lru", &[]);
    let write = |writer: u64| {
        let mut client = connect(server.address());
        for round in 0..20 {
            let script =
                "redis.call('setrange',ARGV[1],9999,1);redis.call('setrange','x'..ARGV[1],9999,1)";
            for_each(&mut client, 0..20, |key| {
                format!("EVAL {script} 0 {writer}:{round}:{key}")
            });
            assert!(data_bytes(&mut client) < LIMIT / 2 * 3);
        }
    };
    std::thread::scope(|scope| (0..8).for_each(|writer| _ = scope.spawn(move || write(writer))));
}

#[test]
#[ignore = "starts the server"]
fn nothing_is_evicted_during_a_pause() {
    let (_server, mut client) = cache(4, "allkeys-lru", &[]);
    fill(&mut client, "key", 100);
    ask(&mut client, "CLIENT PAUSE 100000 WRITE");
    ask(&mut client, "CONFIG SET maxmemory 1");
    (0..100).for_each(|_| assert_eq!(ask(&mut client, "DBSIZE"), Reply::Integer(100)));
    ask(&mut client, "CLIENT UNPAUSE");
    until("all keys are evicted", || {
        ask(&mut client, "DBSIZE") == Reply::Integer(0)
    });
}

#[test]
#[ignore = "starts the server"]
fn the_aof_has_the_evictions_of_all_shards() {
    let (mut server, mut client) = cache(
        16,
        "allkeys-adaptive",
        &["--appendonly", "yes", "--enable-debug-command", "yes"],
    );
    for_each(&mut client, 0..20_000, |at| {
        format!("SETRANGE key:{} {} x", at * at % 9973, 3000 + at % 1000)
    });
    assert!(count(&mut client, "stats", "evicted_keys") > 1000);
    // The restart must not evict, although a value may take more memory then.
    ask(&mut client, "CONFIG SET maxmemory 6mb");
    until("memory is within the limit", || {
        data_bytes(&mut client) < LIMIT / 2
    });
    ask(&mut client, "CONFIG SET maxmemory 0");
    let digest = ask(&mut client, "DEBUG DIGEST");
    server.kill();
    server.restart();
    let mut client = connect(server.address());
    until("the load ends", || {
        count(&mut client, "persistence", "loading") == 0
    });
    assert_eq!(ask(&mut client, "DEBUG DIGEST"), digest);
}

#[test]
#[ignore = "starts the server"]
fn the_count_of_data_agrees_with_the_allocator() {
    let server = Server::start(1);
    let mut client = connect(server.address());
    // Uses up the reserve, so that `used_memory` follows the allocator.
    ask(
        &mut client,
        &format!("SCRIPT LOAD --{}", "x".repeat(1 << 20)),
    );
    let commands = [
        "APPEND K E",
        "HSET K E 1",
        "HSETEX K EX 999 FIELDS 1 E 1",
        "SADD K E",
        "ZADD K 1 E",
        "RPUSH K E",
        "XADD K * f E",
    ];
    for (number, command) in commands.into_iter().enumerate() {
        for keys in [20_000, 2000, 20] {
            let measure = |client: &mut Client| {
                // The counts of field names are no data, and shrink seconds after the hashes were written.
                let names = ["used_memory_data", "used_memory", "mem_databases"];
                let info = String::from_utf8(bytes(ask(client, "INFO memory"))).unwrap();
                let [data, used, beside_data]: [f64; 3] =
                    names.map(|name| field(&info, name).unwrap().parse().unwrap());
                [data, used - beside_data]
            };
            let before = measure(&mut client);
            let word = |word, at: u64| match word {
                "K" => format!("{number}:{keys}:{}", at % keys),
                "E" => format!("element{at:055}"),
                other => other.to_owned(),
            };
            for_each(&mut client, 0..20_000, |at| {
                command
                    .split(' ')
                    .map(|it| word(it, at))
                    .collect::<Vec<_>>()
                    .join(" ")
            });
            let after = measure(&mut client);
            let ratio = (after[0] - before[0]) / (after[1] - before[1]);
            assert!(
                (0.85..1.15).contains(&ratio),
                "{command} on {keys} keys: {ratio}"
            );
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn a_full_tier_evicts_only_as_many_cold_keys_as_a_value_needs() {
    let (_server, mut client) = cache(
        4,
        "allkeys-lru",
        &["--tier-dir", ".", "--tier-max-size", "60mb"],
    );
    fill(&mut client, "old", 20_000);
    let before = count(&mut client, "stats", "evicted_keys");
    assert!(before > 0);
    for key in 0..10 {
        ask(&mut client, &format!("SETRANGE large:{key} 400000 x"));
    }
    until("memory is within the limit", || {
        data_bytes(&mut client) < LIMIT
    });
    // The large values are as much as 1,000 others.
    let evicted = count(&mut client, "stats", "evicted_keys") - before;
    assert!(evicted < 3000, "{evicted}");
}

#[test]
#[ignore = "starts the server"]
fn a_failing_tier_keeps_its_cold_keys() {
    let options = [
        "--tier-dir",
        ".",
        "--maxmemory",
        "12mb",
        "--maxmemory-policy",
        "allkeys-lru",
    ];
    let server = Server::with_file_limit(4 << 20, 2, &options);
    let mut client = connect(server.address());
    fill(&mut client, "old", 8000);
    let cold = count(&mut client, "tiering", "tier_keys");
    fill(&mut client, "new", 8000);
    assert!(cold > 1000 && count(&mut client, "tiering", "tier_keys") >= cold);
}

#[test]
#[ignore = "starts the server"]
fn fieldsets_are_refused_beyond_their_budget() {
    let (server, mut client) = cache(2, "allkeys-lru", &[]);
    let prepare = |number: usize| format!("HIMPORT PREPARE {number} {}", "x".repeat(1 << 20));
    let mut is_refused = |number: &usize| {
        let reply = ask(&mut client, &prepare(*number));
        reply.to_string().starts_with("-OOM")
    };
    let accepted = (0..40).find(&mut is_refused);
    assert!(matches!(accepted, Some(31..=34)), "{accepted:?}");
    let mut other = connect(server.address());
    assert!(!ask(&mut other, &prepare(0)).is_ok());
    assert!(ask(&mut other, "HIMPORT PREPARE small field").is_ok());
    ask(&mut client, "HIMPORT DISCARDALL");
    assert!(ask(&mut client, &prepare(0)).is_ok());
}

#[test]
#[ignore = "starts the server"]
fn loaded_scripts_beyond_their_base_budget_take_the_place_of_data() {
    let is_refused = |client: &mut Client, number: usize| {
        let line = format!("SCRIPT LOAD --{number}{}", "x".repeat(1 << 20));
        ask(client, &line).to_string().starts_with("-OOM")
    };
    let (_server, mut client) = cache(2, "allkeys-lru", &[]);
    fill(&mut client, "key", 2000);
    assert!(!(0..16).any(|number| is_refused(&mut client, number)));
    assert_eq!(ask(&mut client, "DBSIZE"), Reply::Integer(2000));
    // Each script is a little larger than 1 MiB, and the write lets eviction catch up with the previous one.
    let accepted = (16..30).find(|number| {
        fill(&mut client, "between", 1);
        is_refused(&mut client, *number)
    });
    assert_eq!(accepted, Some(21));
    assert!(!is_refused(&mut client, 0));
    fill(&mut client, "new", 2000);
    assert!(data_bytes(&mut client) < LIMIT - (5 << 20));
    assert!(ask(&mut client, "CONFIG SET maxmemory 40mb").is_ok());
    assert!(!is_refused(&mut client, 22));

    let (_server, mut client) = cache(2, "noeviction", &[]);
    assert!((0..40).any(|number| is_refused(&mut client, number)));
    let has_room_for_data = |client: &mut Client| {
        (0..3).all(|key| {
            ask(client, &format!("SETRANGE {key} 1000000 x"))
                .number()
                .is_some()
        })
    };
    assert!(!has_room_for_data(&mut client));
    assert!(ask(&mut client, "SCRIPT FLUSH").is_ok());
    assert!(has_room_for_data(&mut client));
}

#[test]
#[ignore = "starts the server"]
fn a_pipeline_meets_the_limit_as_its_earlier_commands_have_left_it() {
    for shards in [2, 16] {
        let (_server, mut client) = cache(shards, "noeviction", &[]);
        for _ in 0..5 {
            (0..1000).for_each(|key| _ = client.queue(&format!("SETBIT {key} 800000 1")));
            let replies = client.flush().expect("the server answers");
            assert!(replies[999].to_string().starts_with("-OOM"));
            assert!(data_bytes(&mut client) < LIMIT / 2 * 3);
            let replies = client
                .queue("FLUSHALL")
                .queue("SETBIT key 800000 1")
                .flush();
            assert_eq!(replies.expect("the server answers")[1], Reply::Integer(0));
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn a_value_that_can_never_fit_is_refused_and_evicts_nothing() {
    let (_server, mut client) = cache(2, "allkeys-lru", &[]);
    fill(&mut client, "key", 100);
    let reply = ask(
        &mut client,
        &format!("SET large {}", "x".repeat(LIMIT as usize)),
    );
    assert!(reply.to_string().starts_with("-OOM"));
    assert_eq!(ask(&mut client, "DBSIZE"), Reply::Integer(100));
}

#[test]
#[ignore = "starts the server"]
fn a_short_command_does_not_empty_the_cache_for_a_value_that_can_never_fit() {
    let roomy = Server::start(1);
    let source = &mut connect(roomy.address());
    assert!(ask(source, "BF.RESERVE filter 0.001 20000000").is_ok());
    ask(source, "SETRANGE zeros 50000000 x");
    let (server, mut client) = cache(2, "allkeys-lru", &[]);
    fill(&mut client, "page", 1000);
    let (host, port) = (server.address().ip(), server.address().port());
    for key in ["filter", "zeros"] {
        let reply = ask(source, &format!("MIGRATE {host} {port} {key} 0 60000"));
        assert!(reply.to_string().contains("OOM"), "{reply}");
    }
    for command in [
        "BF.RESERVE large 0.001 20000000",
        "BF.INSERT large CAPACITY 50000000 ITEMS a",
        "SETBIT large 400000000 1",
        "BITFIELD large SET u8 400000000 1",
        "SETRANGE large 50000000 x",
    ] {
        assert!(
            matches!(ask(&mut client, command), Reply::Error(_)),
            "{command}"
        );
    }
    // These would fit only in place of most keys, or of protected ones.
    let sketch = ask(
        &mut client,
        &format!("CMS.INITBYDIM large {} 1", LIMIT * 2 / 3 / 4),
    );
    assert!(matches!(sketch, Reply::Error(_)), "{sketch}");
    let (_server, mut guarded) = cache(1, "allkeys-lru", &["--maxmemory-protect", "prefix:job"]);
    for (key, fits) in [("job", true), ("large", false)] {
        let reply = ask(&mut guarded, &format!("SETRANGE {key} {} x", LIMIT / 2));
        assert_eq!(reply.number().is_some(), fits, "{key}: {reply}");
    }
    assert_eq!(ask(&mut client, "DBSIZE"), Reply::Integer(1000));
}

#[test]
#[ignore = "starts the server"]
fn a_pipeline_that_suddenly_adds_much_waits_for_eviction_or_the_tier() {
    for more in [&[][..], &["--tier-dir", "."]] {
        let options = [&["--serving-cores", "4"], more].concat();
        let (_server, mut client) = cache(4, "allkeys-lru", &options);
        // The pause makes the keys that still wait under their locks older than the large ones, which eviction needs.
        for (offset, pause) in [(1, 1100), (1 << 20, 0)] {
            (0..300).for_each(|key| _ = client.queue(&format!("SETRANGE {key} {offset} x")));
            let replies = client.flush().expect("the server answers");
            assert!(replies.iter().all(|reply| reply.number().is_some()));
            std::thread::sleep(Duration::from_millis(pause));
        }
        let peak = count(&mut client, "memory", "used_memory_peak");
        assert!(peak < LIMIT + (32 << 20), "{more:?}: {} MiB", peak >> 20);
    }
}
