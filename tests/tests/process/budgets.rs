//! Memory other than data stays within its budgets, and ordinary programs don't notice them.
//!
//! A longer run: `BUDGETS_ROUNDS=100 BUDGETS_SEED=2`.

use std::process::Command;

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::filling::{bytes, settle};
use darter_tests::real::replicas::{count, follow, info, until};
use darter_tests::real::{Client, Reply, Scene, Server, binary};

fn start(shards: u16, options: &str) -> (Server, Client) {
    let options = format!(
        "--maxmemory 32mb --enable-debug-command yes --repl-diskless-sync-delay 0 {options}"
    );
    let server = Server::with_options(shards, &Vec::from_iter(options.split_whitespace()));
    let client = connect(server.address());
    (server, client)
}

/// Checks the highest resident memory against the manual's formula, with these further budgets.
pub(crate) fn assert_within_formula(server: &Server, budgets: &[&str]) {
    let client = &mut connect(server.address());
    let mut limit = count(client, "memory", "mem_container_minimum");
    for name in budgets {
        limit += count(client, "memory", &format!("mem_budget_{name}_limit"));
    }
    // The code of a debug build is larger than the whole allowance.
    let status = format!("/proc/{}/status", count(client, "server", "process_id"));
    let status = std::fs::read_to_string(status).expect("the server runs");
    let mut words = status.split_whitespace().skip_while(|it| *it != "RssFile:");
    let code: u64 = words
        .nth(1)
        .and_then(|it| it.parse().ok())
        .expect("it is listed");
    let peak = server.peak_resident() - (code << 10);
    assert!(peak <= limit, "{} MiB of {}", peak >> 20, limit >> 20);
}

/// Waits until late readers have replies, and the server produces no more.
pub(crate) fn until_readers_wait(client: &mut Client) {
    let mut hits = Vec::new();
    until("the readers wait", || {
        hits.push(count(client, "stats", "keyspace_hits"));
        hits.len() > 5
            && hits[hits.len() - 1] == hits[hits.len() - 5]
            && count(client, "memory", "mem_budget_replies") > 0
    });
}

/// Lets all writes of the tier fail from now on.
fn break_disk(client: &mut Client) {
    let id = info(client, "server", "process_id");
    let status = Command::new("prlimit")
        .args(["--pid", &id, "--fsize=100000:"])
        .status();
    assert!(status.expect("prlimit is installed").success());
}

#[test]
#[ignore = "starts the server"]
fn late_readers_of_cold_values_take_little_memory() {
    for (shards, keys, size) in [(2, 800, 100_000), (16, 160, 500_000)] {
        let (server, mut client) = start(shards, "--tier-dir . --maxmemory-policy allkeys-lru");
        for key in 0..keys {
            ask(
                &mut client,
                &format!("SETRANGE {key} {} {key:04}", size - 4),
            );
        }
        let readers = ["GET", "GET", "MGET missing"].map(|command| {
            let mut reader = connect(server.address());
            // Small replies let the server expect more of them.
            (0..200).for_each(|key| _ = reader.queue(&format!("{command} missing{key}")));
            flush(&mut reader);
            (0..keys).for_each(|key| _ = reader.queue(&format!("{command} {key}")));
            reader.send().expect("the server reads");
            reader
        });
        until_readers_wait(&mut client);
        // The first one closes its connection instead.
        for mut reader in readers.into_iter().skip(1) {
            for key in 0..keys {
                let reply = reader.read().expect("the server answers");
                let value = bytes(reply.leaves().pop().expect("it has a value").clone());
                assert_eq!(value[size - 4..], *format!("{key:04}").as_bytes());
            }
        }
        assert_within_formula(&server, &[]);
        assert_eq!(count(&mut client, "stats", "evicted_keys"), 0);
        ask(&mut client, "FLUSHALL");
        until("no read refers to the files", || {
            count(&mut client, "tiering", "tier_live_bytes") == 0
        });
    }
}

#[test]
#[ignore = "starts the server"]
fn a_pipeline_on_one_cold_value_reads_it_once() {
    let (_server, mut client) = start(2, "--tier-dir .");
    ask(&mut client, "DEBUG POPULATE 60 filler 500000");
    (0..200).for_each(|_| _ = client.queue("GETRANGE key:0 0 4"));
    flush(&mut client);
    ask(&mut client, "DEBUG POPULATE 1 key 4000000");
    (0..200).for_each(|_| _ = client.queue("GETRANGE key:0 0 4"));
    assert!(
        flush(&mut client)
            .into_iter()
            .all(|it| bytes(it) == b"value")
    );
    let reads = count(&mut client, "tiering", "tier_reads");
    assert!((1..10).contains(&reads), "{reads}");
}

#[test]
#[ignore = "starts the server"]
fn a_client_may_send_its_whole_pipeline_before_it_reads() {
    let padding = "p".repeat(20_000);
    for options in ["--maxmemory 64mb", "--tier-dir . --maxmemory 16mb"] {
        let (_server, mut client) = start(2, options);
        ask(&mut client, "DEBUG POPULATE 400 key 100000");
        for key in 0..1000 {
            client.queue(&format!("GET key:{}", key % 400));
            client.queue_words(&["EXISTS", &padding]);
        }
        let mut values = flush(&mut client).into_iter().step_by(2);
        assert!(values.all(|it| bytes(it).len() == 100_000));
    }
}

#[test]
#[ignore = "starts the server"]
fn reads_keep_the_bound_while_the_disk_takes_no_writes() {
    let (server, mut client) = start(2, "--tier-dir .");
    ask(&mut client, "DEBUG POPULATE 240 key 500000");
    break_disk(&mut client);
    for command in ["GET", "MGET {key:#}"] {
        for key in 0..240 {
            let reply = ask(
                &mut client,
                &format!("{command} key:#").replace('#', &key.to_string()),
            );
            assert!(!matches!(reply, Reply::Error(_)), "{reply}");
        }
    }
    // A script needs its values in memory.
    let script = |key| format!("EVAL return#redis.call('get',KEYS[1]) 1 key:{key}");
    let refused = Vec::from_iter((0..240).filter(|key| {
        ask(&mut client, &script(*key))
            .to_string()
            .contains("IOERR")
    }));
    assert_within_formula(&server, &[]);
    server.lift_file_limit();
    until("the disk is used again", || {
        ask(&mut client, &script(refused[0])) == Reply::Integer(500_000)
    });
}

#[test]
#[ignore = "starts the server"]
fn a_swapdb_load_keeps_the_bound_and_waits_for_a_failing_disk() {
    let (primary, mut client) = start(2, "--maxmemory 0");
    ask(&mut client, "DEBUG POPULATE 300 key 500000");
    for (shards, fails) in [(16, false), (2, true)] {
        let (server, mut replica) = start(shards, "--tier-dir . --repl-diskless-load swapdb");
        ask(&mut replica, "DEBUG POPULATE 10000 old 4000");
        if fails {
            break_disk(&mut replica);
            ask(
                &mut replica,
                &format!("REPLICAOF 127.0.0.1 {}", primary.address().port()),
            );
            let mut used = Vec::new();
            until("the load waits", || {
                used.push(count(&mut replica, "memory", "used_memory") >> 20);
                let is_queued = count(&mut replica, "memory", "mem_budget_loading") > 0;
                is_queued && used.ends_with(&[used[used.len() - 1]; 10])
            });
            until("the disk fails", || {
                info(&mut replica, "tiering", "tier_status") == "failing"
            });
            server.lift_file_limit();
            until("the load ends", || {
                info(&mut replica, "replication", "master_link_status") == "up"
            });
        } else {
            follow(&mut replica, primary.address());
        }
        assert_eq!(ask(&mut replica, "DBSIZE"), Reply::Integer(300));
        assert_within_formula(&server, &[]);
    }
}

#[test]
#[ignore = "starts the server"]
fn the_stream_that_a_replica_has_yet_to_apply_is_in_its_budget() {
    const WAITING: u64 = 8 << 20;
    let budget = |client: &mut Client| count(client, "memory", "mem_budget_replication");
    let (primary, mut writer) = start(2, "");
    let (_server, mut replica) = start(2, "");
    follow(&mut replica, primary.address());
    assert!(ask(&mut replica, "CLIENT PAUSE 600000 WRITE").is_ok());
    for _ in 0..1600 {
        settle(writer.queue_words(&["SET", "key", &"v".repeat(64 << 10)]));
    }
    until("the stream waits", || budget(&mut replica) >= WAITING);
    // The rest of the 100 MiB stays on the primary. The backlog takes 1 MiB.
    let used = budget(&mut replica);
    assert!(used <= (48 + 1) << 20, "{used}");
    assert!(ask(&mut replica, "CLIENT UNPAUSE").is_ok());
    until("the buffers are freed", || {
        budget(&mut replica) < WAITING / 2
    });
}

#[test]
#[ignore = "starts the server"]
fn all_shards_share_the_threads_of_the_tier() {
    let (_server, mut client) = start(16, "--tier-dir . --tier-always yes --io-backend epoll");
    ask(&mut client, "DEBUG POPULATE 2000 key 3000");
    until("all values are cold", || {
        count(&mut client, "tiering", "tier_keys") == 2000
    });
    (0..2000).for_each(|key| _ = client.queue(&format!("APPEND key:{key} x")));
    settle(&mut client);
    let tasks = format!("/proc/{}/task", count(&mut client, "server", "process_id"));
    let tasks = std::fs::read_dir(tasks).expect("the server runs").flatten();
    let names = tasks.flat_map(|task| std::fs::read_to_string(task.path().join("comm")));
    let threads = names.filter(|name| name.trim() == "darter-tier").count();
    assert!((1..=12).contains(&threads), "{threads}");
}

#[test]
#[ignore = "starts the server"]
fn transactions_beyond_their_budget_fail_unless_they_are_small() {
    let (server, mut client) = start(2, "");
    let (mut other, value) = (connect(server.address()), "v".repeat(1 << 20));
    client.queue("MULTI");
    (0..100).for_each(|_| _ = client.queue_words(&["SET", "key", &value]));
    let replies = flush(&mut client);
    assert_eq!(replies[30].to_string(), "+QUEUED");
    assert!(replies[34].to_string().starts_with("-OOM"));
    assert_eq!(
        count(&mut other, "memory", "mem_budget_transactions") >> 22,
        8
    );
    settle(other.queue("MULTI").queue("SET key small").queue("EXEC"));
    assert!(
        ask(&mut client, "EXEC")
            .to_string()
            .starts_with("-EXECABORT")
    );
    assert_eq!(count(&mut other, "memory", "mem_budget_transactions"), 0);
}

#[test]
#[ignore = "starts the server"]
fn subscribers_that_read_nothing_are_closed_beyond_their_budget() {
    let (server, mut client) = start(2, "");
    let mut subscribers = [(); 4].map(|()| connect(server.address()));
    subscribers
        .iter_mut()
        .for_each(|it| _ = ask(it, "SUBSCRIBE news"));
    let message = "m".repeat(1 << 20);
    (0..24).for_each(|_| settle(client.queue_words(&["PUBLISH", "news", &message])));
    until("the budget is kept", || {
        count(&mut client, "memory", "mem_budget_subscribers") < 33 << 20
    });
    assert!(
        count(
            &mut client,
            "stats",
            "client_output_buffer_limit_disconnections"
        ) > 0
    );
}

#[test]
#[ignore = "starts the server"]
fn small_databases_on_many_cores_stay_within_the_formula() {
    let (server, mut client) = start(16, "--databases 600 --holding-cores 16");
    for db in 0..600 {
        client.queue_words(&["SELECT", &db.to_string()]);
        for key in 0..48 {
            client.queue_words(&["SET", &key.to_string(), "value", "EX", "9999"]);
        }
        settle(&mut client);
    }
    assert_within_formula(&server, &[]);
}

#[test]
#[ignore = "starts the server"]
fn a_subscription_takes_little_memory_and_counts_for_its_client() {
    const CHANNELS: u64 = 20_000;
    const BUFFERS: u64 = 2 << 20;
    let (server, mut client) = start(2, "");
    let before = count(&mut client, "memory", "used_memory");
    let mut subscriber = connect(server.address());
    for channel in 0..CHANNELS {
        subscriber.queue_words(&["SUBSCRIBE", &format!("{channel:040}")]);
        if channel % 200 == 199 {
            settle(&mut subscriber);
        }
    }
    let used = count(&mut client, "memory", "used_memory") - before;
    assert!(used < 280 * CHANNELS + BUFFERS, "{used}");
    assert!(count(&mut client, "memory", "mem_clients_normal") > used - BUFFERS);
}

/// Bytes that the server has allocated, and that no field of INFO names.
fn unnamed_bytes(client: &mut Client) -> i64 {
    let text = ask(client, "INFO memory");
    let Reply::Bulk(Some(text)) = text else {
        panic!("INFO gives a text: {text}")
    };
    let text = String::from_utf8_lossy(&text);
    let parts = "used_memory_data used_memory_startup mem_clients_normal mem_core_buffers mem_databases mem_allocator_caches";
    let fields = text.lines().filter_map(|line| line.split_once(':'));
    let signed = fields.map(|(name, value)| {
        let is_budget = name.starts_with("mem_budget_") && !name.ends_with("_limit");
        let bytes: i64 = value.parse().unwrap_or(0);
        match name {
            "allocator_allocated" => bytes,
            _ if is_budget || parts.split(' ').any(|part| part == name) => -bytes,
            _ => 0,
        }
    });
    signed.sum()
}

/// Checks that INFO names the memory that `work` leaves, to within a MiB.
fn assert_named(client: &mut Client, work: impl FnOnce(&mut Client)) {
    let before = unnamed_bytes(client);
    work(client);
    until("INFO names the new memory", || {
        unnamed_bytes(client).abs_diff(before) < 1 << 20
    });
}

#[test]
#[ignore = "starts the server"]
fn ended_subscriptions_leave_no_memory() {
    let (_server, mut client) = start(1, "");
    assert_named(&mut client, |client| {
        for command in ["SUBSCRIBE", "UNSUBSCRIBE"] {
            for channel in 0..50_000 {
                client.queue_words(&[command, &channel.to_string()]);
                if channel % 200 == 199 {
                    settle(client);
                }
            }
        }
    });
}

#[test]
#[ignore = "starts the server"]
fn ended_watches_leave_no_memory() {
    let (_server, mut client) = start(1, "");
    assert_named(&mut client, |client| {
        for key in 0..100_000 {
            client.queue_words(&["WATCH", &key.to_string()]);
            if key % 200 == 199 {
                settle(client);
            }
        }
        assert!(ask(client, "UNWATCH").is_ok());
    });
}

#[test]
#[ignore = "starts the server"]
fn parked_cores_keep_no_buffers_for_compression() {
    let options = "--serving-cores 16 --maxmemory-policy allkeys-lru --maxmemory-compression yes";
    let (_server, mut client) = start(16, options);
    let before = unnamed_bytes(&mut client);
    let text = String::from_iter((0..8000).map(|number| format!("{number:06}")));
    for key in 0..1500 {
        settle(client.queue_words(&["SET", &key.to_string(), &text]));
    }
    let buffers = count(&mut client, "memory", "mem_core_buffers");
    assert!(buffers > 6 << 20, "{buffers}");
    assert!(ask(&mut client, "CONFIG SET serving-cores 1").is_ok());
    until("the other cores are parked", || {
        info(&mut client, "everything", "darter_active_cores") == "1"
    });
    // Parked cores report nothing, so their small state is not named.
    until("their buffers are freed", || {
        unnamed_bytes(&mut client) - before < 3 << 20
    });
}

#[test]
#[ignore = "starts the server"]
fn a_long_transaction_takes_little_memory_for_each_command() {
    const COMMANDS: u64 = 100_000;
    // On a fast machine the transaction ends before any freed page is old enough to be returned. This makes each machine that fast.
    let [primary, replica] = [(); 2].map(|()| {
        let mut command = Command::new(binary());
        command.env("_RJEM_MALLOC_CONF", "dirty_decay_ms:600000");
        let options = "--maxmemory 32mb --repl-diskless-sync-delay 0 --serving-cores 4";
        Server::by(command, 4, &Vec::from_iter(options.split(' ')))
    });
    let [mut writer, mut reader] = [&primary, &replica].map(|server| connect(server.address()));
    follow(&mut reader, primary.address());
    let before = [&primary, &replica].map(Server::peak_resident);
    writer.queue("MULTI");
    for number in 0..COMMANDS {
        writer.queue(&format!("INCR {}", number % 1000));
        if number % 1000 == 999 {
            settle(&mut writer);
        }
    }
    let expected = Vec::from_iter((0..COMMANDS as i64).map(|number| Some(1 + number / 1000)));
    assert!(ask(&mut writer, "EXEC").numbers() == expected);
    until("the replica has all of it", || {
        let ends = ask(&mut reader, "MGET 0 999").numbers();
        assert!(ends == [None; 2] || ends == [Some(100); 2], "{ends:?}");
        ends[0].is_some()
    });
    for (server, before) in [&primary, &replica].into_iter().zip(before) {
        let each = (server.peak_resident() - before) / COMMANDS;
        assert!(each < 600, "{each} bytes");
    }
}

#[test]
#[ignore = "starts the server"]
fn series_that_are_renamed_through_one_name_take_little_memory_and_keep_their_rules() {
    const SERIES: usize = 1000;
    let for_each = |lines: &[&str]| {
        let of_series = |number: usize| {
            Vec::from_iter(
                lines
                    .iter()
                    .map(|line| line.replace('#', &number.to_string())),
            )
        };
        Vec::from_iter((0..SERIES).flat_map(of_series))
    };
    let ways: [(&str, &[&str], &[&str]); 3] = [
        ("--serving-cores 2", &[], &[]),
        ("--serving-cores 2", &["MULTI"], &["EXEC"]),
        (
            "--serving-cores 1 --maxmemory 0 --tier-dir . --tier-always yes",
            &[],
            &[],
        ),
    ];
    let resumptions = ["CLIENT UNPAUSE", "REPLICAOF NO ONE"];
    let cases = ways
        .into_iter()
        .flat_map(|way| resumptions.map(|resumption| (way, resumption)));
    for ((options, before, after), resumption) in cases {
        let (primary, mut writer) = start(2, &format!("{options} --appendonly yes"));
        let (replica, mut reader) = start(2, "--serving-cores 2");
        follow(&mut reader, primary.address());
        let peaks = [&primary, &replica].map(Server::peak_resident);
        // The replica then gets all commands at once.
        assert!(ask(&mut reader, "CLIENT PAUSE 600000 WRITE").is_ok());
        let creations = for_each(&[
            "TS.CREATE a:#",
            "TS.CREATE sums:#",
            "TS.CREATERULE a:# sums:# AGGREGATION sum 10",
            "TS.ADD a:# 0 1",
        ]);
        let renames = for_each(&["RENAME a:# temporary", "RENAME temporary b:#"]);
        // The last series comes first, as its RENAME is the last to run.
        let samples = for_each(&["TS.ADD b:# 11 3", "TS.ADD b:# 1 2"]);
        creations.iter().for_each(|line| _ = writer.queue(line));
        settle(&mut writer);
        if options.contains("tier") {
            until("the series are cold", || {
                count(&mut writer, "tiering", "tier_keys") >= SERIES as u64
            });
        }
        before.iter().for_each(|line| _ = writer.queue(line));
        renames.iter().for_each(|line| _ = writer.queue(line));
        after.iter().for_each(|line| _ = writer.queue(line));
        samples.iter().rev().for_each(|line| _ = writer.queue(line));
        settle(&mut writer);
        let digest = ask(&mut writer, "DEBUG DIGEST");
        until_received(&mut writer, &mut reader);
        assert!(ask(&mut reader, resumption).is_ok());
        until("the replica has the same data", || {
            ask(&mut reader, "DEBUG DIGEST") == digest
        });
        assert!(ask(&mut writer, "DEBUG LOADAOF").is_ok());
        assert_eq!(ask(&mut writer, "DEBUG DIGEST"), digest);
        for (server, peak) in [&primary, &replica].into_iter().zip(peaks) {
            let grown = server.peak_resident() - peak;
            assert!(
                grown < 48 << 20,
                "{options} {before:?} {resumption}: {} MiB",
                grown >> 20
            );
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn a_promotion_keeps_the_writes_behind_a_transaction_that_renames_many_rules() {
    let (primary, mut writer) = start(2, "");
    let (_replica, mut reader) = start(2, "");
    settle(writer.queue("TS.CREATE first"));
    for rule in 0..20 {
        writer.queue(&format!("TS.CREATE sums:{rule}"));
        settle(writer.queue(&format!(
            "TS.CREATERULE first sums:{rule} AGGREGATION sum 10"
        )));
    }
    follow(&mut reader, primary.address());
    assert!(ask(&mut reader, "CLIENT PAUSE 600000 WRITE").is_ok());
    for line in [
        "MULTI",
        "SET a b",
        "RENAME first raw",
        "EXEC",
        "TS.ADD raw 1 2",
        "TS.ADD raw 11 3",
    ] {
        settle(writer.queue(line));
    }
    until_received(&mut writer, &mut reader);
    assert!(ask(&mut reader, "REPLICAOF NO ONE").is_ok());
    assert_eq!(
        ask(&mut reader, "DEBUG DIGEST"),
        ask(&mut writer, "DEBUG DIGEST")
    );
}

#[test]
#[ignore = "starts the server"]
fn a_promotion_applies_a_long_backlog_of_all_kinds_of_commands_in_order() {
    for cores in [1, 2, 16] {
        let options = format!("--serving-cores {cores} --appendonly yes");
        let (primary, mut writer) = start(cores, &options);
        let (_replica, mut reader) = start(cores, &options);
        follow(&mut reader, primary.address());
        assert!(ask(&mut reader, "CLIENT PAUSE 600000 WRITE").is_ok());
        for round in 0..6 {
            writer.queue(&format!("SELECT {}", round % 3));
            for number in 0..4000 {
                writer.queue(&format!("RPUSH list:{} {round}:{number}", number % 50));
            }
            let library = format!(
                "#!lua name=library\nredis.register_function('round', function() return {round} end)"
            );
            writer.queue_words(&["FUNCTION", "LOAD", "REPLACE", &library]);
            for line in [
                "PUBLISH channel text",
                "MULTI",
                "LMOVE list:1 list:2 LEFT RIGHT",
                "RENAME list:3 renamed",
                "EXEC",
                "SWAPDB 0 1",
            ] {
                writer.queue(line);
            }
            settle(&mut writer);
        }
        until_received(&mut writer, &mut reader);
        assert!(ask(&mut reader, "REPLICAOF NO ONE").is_ok());
        assert!(ask(&mut reader, "CLIENT UNPAUSE").is_ok());
        for _ in 0..2 {
            for question in ["DEBUG DIGEST", "FCALL round 0"] {
                let expected = ask(&mut writer, question);
                assert_eq!(ask(&mut reader, question), expected, "{cores} cores");
            }
            assert!(ask(&mut reader, "DEBUG LOADAOF").is_ok());
        }
    }
}

/// Waits until the replica has read the whole stream, which it need not have applied.
fn until_received(primary: &mut Client, replica: &mut Client) {
    let offset = count(primary, "replication", "master_repl_offset");
    until("the replica has received all", || {
        count(replica, "replication", "slave_read_repl_offset") >= offset
    });
}

#[test]
#[ignore = "starts the server"]
fn the_buffers_of_a_tier_are_named() {
    let (_server, mut client) = start(16, "--serving-cores 16 --tier-dir .");
    assert_named(&mut client, |client| {
        for key in 0..300 {
            settle(client.queue_words(&["SET", &key.to_string(), &"v".repeat(200_000)]));
        }
        assert!(count(client, "tiering", "tier_keys") > 100);
    });
}

#[test]
#[ignore = "starts the server"]
fn the_places_of_long_cold_values_count_as_data() {
    const KEYS: u64 = 20_000;
    let (_server, mut client) = start(1, "--tier-dir .");
    assert_named(&mut client, |client| {
        for key in 0..KEYS {
            client.queue_words(&["SETRANGE", &key.to_string(), "17000", "v"]);
            if key % 50 == 49 {
                settle(client);
            }
        }
        assert!(count(client, "tiering", "tier_keys") > KEYS / 2);
    });
}

#[test]
#[ignore = "starts the server"]
fn a_cache_names_memory_without_a_budget_and_makes_room_for_it() {
    let scene = Scene::new("budgets-account");
    let (_server, mut client) = start(
        2,
        &format!(
            "--maxmemory-policy allkeys-lru --logfile {}",
            scene.path("log")
        ),
    );
    let fill = |client: &mut Client| {
        for key in 0..600 {
            settle(client.queue_words(&["SET", &key.to_string(), &"v".repeat(64 << 10)]));
        }
    };
    fill(&mut client);
    assert!(count(&mut client, "memory", "mem_unexplained") < 16 << 20);
    assert!(
        ask(
            &mut client,
            "CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 20000"
        )
        .is_ok()
    );
    let exists = format!("EXISTS{}", format!(" {:0128}", 0).repeat(31));
    for _ in 0..14_000 {
        ask(&mut client, &exists);
    }
    until("the cache withholds memory", || {
        count(&mut client, "memory", "maxmemory_withheld") == 16 << 20
    });
    fill(&mut client);
    assert!(count(&mut client, "memory", "used_memory_data") < 17 << 20);
    let log = std::fs::read_to_string(scene.path("log")).expect("there is a log");
    assert!(log.contains("beside the data is mem_unexplained"), "{log}");
    assert!(ask(&mut client, "SLOWLOG RESET").is_ok());
    until("all of maxmemory is in use again", || {
        count(&mut client, "memory", "maxmemory_withheld") == 0
    });
}

#[test]
#[ignore = "starts the server"]
fn too_little_memory_for_the_formula_is_logged() {
    for (limit, warns) in [("32mb", false), ("90%", true)] {
        let scene = Scene::new("budgets-low");
        start(
            2,
            &format!("--maxmemory {limit} --logfile {}", scene.path("log")),
        );
        let log = std::fs::read_to_string(scene.path("log")).expect("there is a log");
        assert_eq!(log.contains("Lower maxmemory"), warns, "{log}");
    }
}

#[test]
#[ignore = "starts the server"]
fn info_memory_stats_and_the_manual_list_the_same_budgets() {
    let (_server, mut client) = start(1, "");
    let manual = include_str!("../../../docs/limits.md");
    let rows = manual
        .lines()
        .skip_while(|it| !it.starts_with("| Budget"))
        .skip(2);
    let names = Vec::from_iter(rows.map_while(|row| row.split('`').nth(1)));
    let stats = ask(&mut client, "MEMORY STATS").to_string();
    assert_eq!(stats.matches("budget.").count(), 2 * names.len());
    for name in names {
        let limit = count(&mut client, "memory", &format!("mem_budget_{name}_limit"));
        assert!(
            limit > 0 && stats.contains(&format!("budget.{name}.limit\", {limit}")),
            "{name}"
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn unread_invalidations_count_for_the_budget_of_subscribers() {
    let (server, mut client) = start(2, "");
    let mut trackers = [(); 4].map(|()| connect(server.address()));
    for tracker in &mut trackers {
        settle(tracker.queue("HELLO 3").queue("CLIENT TRACKING ON BCAST"));
    }
    let key = "k".repeat(1 << 19);
    for _ in 0..48 {
        settle(client.queue_words(&["SET", &key, "1"]));
    }
    until("a tracker is closed", || {
        count(
            &mut client,
            "stats",
            "client_output_buffer_limit_disconnections",
        ) > 0
    });
}

#[test]
#[ignore = "starts the server"]
fn the_limits_of_strangers_end_with_the_password() {
    let (server, mut operator) = start(1, "");
    ask(&mut operator, "CONFIG SET requirepass secret");
    let client = &mut connect(server.address());
    assert!(ask(client, "PING").to_string().contains("NOAUTH"));
    settle(operator.queue_words(&["CONFIG", "SET", "requirepass", ""]));
    let text = "x".repeat(100_000);
    assert_eq!(
        bytes(ask(client, &format!("ECHO {text}"))).len(),
        text.len()
    );
}

#[test]
#[ignore = "starts the server"]
fn limits_close_subscribers_before_each_has_a_copy_of_a_burst() {
    for limit in [
        ["client-output-buffer-limit", "pubsub 1mb 0 0"],
        ["maxmemory-clients", "20mb"],
    ] {
        let (server, mut client) = start(2, "");
        settle(client.queue_words(&["CONFIG", "SET", limit[0], limit[1]]));
        let mut subscribers = [(); 30].map(|()| connect(server.address()));
        for subscriber in &mut subscribers {
            ask(subscriber, "SUBSCRIBE news");
        }
        let before = server.peak_resident();
        let script = "for i = 1, 1200 do redis.call('publish', 'news', ARGV[1]) end";
        settle(client.queue_words(&["EVAL", script, "0", &"x".repeat(10_000)]));
        until("subscribers are closed", || {
            count(&mut client, "clients", "connected_clients") < 10
        });
        let grown = server.peak_resident() - before;
        assert!(grown < 200 << 20, "{limit:?}: {grown}");
    }
}

#[test]
#[ignore = "starts the server"]
fn a_transaction_that_crosses_maxmemory_runs_all_its_scripts() {
    for (shebang, between) in [
        ("", "SET a 1"),
        ("#!lua\n", "SET a 1"),
        ("", "CONFIG GET port"),
    ] {
        let server = Server::with_options(1, &["--maxmemory", "20mb"]);
        let client = &mut connect(server.address());
        let script = format!("{shebang}return redis.call('setrange', KEYS[1], 1000000, 'x')");
        client.queue("MULTI");
        for key in 0..40 {
            client
                .queue_words(&["EVAL", &script, "1", &key.to_string()])
                .queue(between);
        }
        flush(client.queue("EXEC"));
        assert_eq!(ask(client, "EXISTS 0 25 39"), Reply::Integer(3));
        let reply = flush(client.queue_words(&["EVAL", &script, "1", "next"])).remove(0);
        assert!(reply.to_string().contains("OOM"), "{reply}");
    }
}

#[test]
#[ignore = "starts the server"]
fn limits_close_monitors_and_caches_before_each_has_a_copy_of_a_burst() {
    for (listen, name, limit) in [
        ("MONITOR", "client-output-buffer-limit", "normal 200kb 0 0"),
        ("CLIENT TRACKING ON BCAST", "maxmemory-clients", "20mb"),
    ] {
        let (server, mut client) = start(2, "");
        settle(client.queue_words(&["CONFIG", "SET", name, limit]));
        ask(&mut client, "CLIENT NO-EVICT ON");
        let mut listeners = [(); 100].map(|()| connect(server.address()));
        for listener in &mut listeners {
            ask(listener, "HELLO 3");
            ask(listener, listen);
        }
        let before = server.peak_resident();
        client.queue("MULTI");
        for key in 0..300 {
            client.queue_words(&["SET", &format!("{{a}}{key:010000}"), "1"]);
        }
        settle(client.queue("EXEC"));
        until("listeners are closed", || {
            count(&mut client, "clients", "connected_clients") < 50
        });
        let grown = server.peak_resident() - before;
        assert!(grown < 200 << 20, "{listen}: {grown}");
    }
}
