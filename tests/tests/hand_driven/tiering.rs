//! Cold values on a server without sockets, whose disk waits or fails when the test says so.

use std::collections::BTreeSet;

use config::Settings;
use config::topic::security::Allowed;
use darter_tests::hand_driven::{ClientId, HandDriven, with_cold_values};
use darter_tests::memory_tier::Health;

struct Scene {
    server: HandDriven,
    client: ClientId,
    /// A second client, for commands that wait.
    other: ClientId,
}

/// Runs a test on one shard and on three, after these commands.
fn with_cold(commands: &str, test: impl Fn(&mut Scene)) {
    for shards in [1, 3] {
        let mut settings = with_cold_values(Settings::default());
        settings.security.enable_debug_command = Allowed::Yes;
        let mut server = HandDriven::new(shards, settings);
        let mut scene = Scene {
            client: server.connect(),
            other: server.connect(),
            server,
        };
        let replies = scene.ask(commands);
        assert!(!replies.contains("-ERR"), "{replies}");
        scene.server.pass(2000);
        assert!(scene.server.tier_figures().keys > 0);
        test(&mut scene);
    }
}

fn one_line(replies: &str) -> String {
    let lines = replies
        .lines()
        .filter(|line| !line.starts_with('$') || *line == "$-1");
    lines
        .map(|line| {
            if line.starts_with("-IOERR") {
                "-IOERR"
            } else {
                line
            }
        })
        .collect::<Vec<_>>()
        .join(" ")
}

impl Scene {
    /// Sends commands, separated by semicolons. Returns the replies on one line, without the lengths of strings.
    fn ask(&mut self, commands: &str) -> String {
        one_line(
            &self
                .server
                .ask(self.client, &commands.replace("; ", "\r\n")),
        )
    }

    /// Lets the disk hang, and the other client wait for it.
    fn begin_waiting(&mut self, commands: &str) {
        self.server.hold_reads(true);
        assert_eq!(
            self.server.ask(self.other, &commands.replace("; ", "\r\n")),
            ""
        );
    }

    fn end_waiting(&mut self) -> String {
        self.server.hold_reads(false);
        one_line(&self.server.take_text(self.other))
    }

    fn received(&mut self) -> String {
        one_line(&self.server.take_text(self.client))
    }
}

/// A command that repeats its last words, in which `#` stands for a number from 1 on.
fn with_each(head: &str, count: usize, words: &str) -> String {
    (1..=count).fold(head.to_owned(), |all, number| {
        all + " " + &words.replace('#', &number.to_string())
    })
}

/// A command that calls `redis.call` with these arguments for each `i` from 1 on.
fn times(count: usize, arguments: &str) -> String {
    format!("EVAL \"for i = 1, {count} do redis.call({arguments}) end\" 0")
}

#[test]
fn commands_that_need_no_value_read_nothing() {
    with_cold(
        "MSET a 12345 b x c x d x; RPUSH l 1 2; HSET h f v; SADD s a; ZADD z 1 a; XADD x 1 f v",
        |scene| {
            let reads = scene.server.tier_figures().reads;
            assert_eq!(
                scene.ask("STRLEN a; LLEN l; HLEN h; SCARD s; ZCARD z; XLEN x"),
                ":5 :2 :1 :1 :1 :1"
            );
            assert_eq!(
                scene.ask("EXISTS a; TYPE z; TOUCH a; OBJECT ENCODING a; KEYS l"),
                ":1 +zset :1 int *1 l"
            );
            assert_eq!(
                scene.ask("EXPIRE a 9; TTL a; PERSIST a; DEL b; UNLINK c; SET d y; MSET l y"),
                ":1 :9 :1 :1 :1 +OK +OK"
            );
            assert_eq!(scene.ask("SCAN 0 TYPE hash COUNT 99"), "*2 0 *1 h");
            assert_eq!(scene.ask("WATCH h; SWAPDB 0 1; FLUSHALL"), "+OK +OK +OK");
            let figures = scene.server.tier_figures();
            assert_eq!(
                (figures.reads, figures.blocking_reads, figures.live_bytes),
                (reads, 0, 0)
            );
        },
    );
}

#[test]
fn a_waiting_read_delays_nothing_and_sees_the_values_of_its_position() {
    with_cold(
        "CONFIG SET appendfsync always appendonly yes; MSET a 1 b 2",
        |scene| {
            scene.begin_waiting("GET a; MGET a b a");
            assert_eq!(scene.ask("DBSIZE; SCAN 0 MATCH a"), ":2 *2 0 *1 a");
            assert_eq!(scene.ask("SET a 3; DEL b; FLUSHALL"), "+OK :1 +OK");
            assert_eq!(scene.end_waiting(), "1 *3 1 2 1");
            assert_eq!(scene.server.tier_figures().live_bytes, 0);
        },
    );
}

#[test]
fn waiting_commands_add_no_live_bytes() {
    let value = "x".repeat(10_000);
    with_cold(&format!("MSET a {value} b {value}"), |scene| {
        let live_bytes = scene.server.tier_figures().live_bytes;
        scene.begin_waiting(&format!("{}APPEND b x", "GETRANGE a 0 0; ".repeat(60)));
        assert_eq!(scene.server.tier_figures().live_bytes, live_bytes);
        assert_eq!(scene.end_waiting(), "x ".repeat(60) + ":10001");
        assert_eq!(scene.ask("DEL a b"), ":2");
        assert_eq!(scene.server.tier_figures().live_bytes, 0);
    });
}

#[test]
fn a_waiting_write_delays_only_its_own_key() {
    with_cold("SET {k}a 9", |scene| {
        scene.begin_waiting("INCR {k}a");
        assert_eq!(scene.ask("SET {k}b 1"), "+OK");
        assert_eq!(scene.ask("STRLEN {k}a"), "");
        assert_eq!(
            (scene.end_waiting(), scene.received()),
            (":10".into(), ":2".into())
        );
    });
}

#[test]
fn listings_pass_waiting_writes_that_keep_their_keys() {
    with_cold("SET {k}a 9; RPUSH {k}l x y z", |scene| {
        scene.begin_waiting("INCR {k}a; GET {k}a; LPOP {k}l; MULTI; LPOP {k}l; INCR {k}a; EXEC");
        assert_eq!(
            scene.ask("DBSIZE; SCAN 0 TYPE list; KEYS *a; EXISTS {k}b"),
            ":2 *2 0 *1 {k}l *1 {k}a :0"
        );
        assert!(scene.ask("RANDOMKEY").starts_with("{k}"));
        assert!(scene.end_waiting().ends_with("*2 y :11"));
    });
}

#[test]
fn listings_await_writes_that_create_or_delete_a_key() {
    for (commands, keys) in [
        ("LPOP {k}l; LPOP {k}l", ":1"),
        ("GETDEL {k}a", ":1"),
        ("INCR {k}a; DEL {k}a", ":1"),
        ("INCR {k}a; MULTI; INCR {k}a; INCR {k}b; EXEC", ":3"),
    ] {
        with_cold("SET {k}a 9; RPUSH {k}l x y", |scene| {
            scene.begin_waiting(commands);
            assert_eq!(scene.ask("DBSIZE"), "", "{commands}");
            scene.end_waiting();
            assert_eq!(scene.received(), keys, "{commands}");
        });
    }
}

#[test]
fn a_waiting_script_delays_no_command_and_runs_before_a_pause_is_confirmed() {
    with_cold("MSET {k}a 1 {k}b 1", |scene| {
        scene.begin_waiting(
            "EVAL \"redis.call('DEL', '{k}b') return redis.call('INCR', '{k}a')\" 1 {k}",
        );
        assert_eq!(scene.ask("DBSIZE; CLIENT PAUSE 9000 WRITE"), ":2");
        assert_eq!(scene.end_waiting(), ":2");
        assert_eq!(scene.received(), "+OK");
        assert_eq!(scene.ask("MGET {k}a {k}b; CLIENT UNPAUSE"), "*2 2 $-1 +OK");
    });
}

#[test]
fn a_pause_does_not_wait_for_the_reads_before_a_finished_script() {
    for key in ["a", "b", "c"] {
        with_cold("SET cold value", |scene| {
            scene.begin_waiting(&format!(
                "GET cold; EVAL \"return redis.call('INCR', KEYS[1])\" 1 {key}"
            ));
            assert_eq!(scene.ask("CLIENT PAUSE 9000 WRITE"), "+OK");
            scene.ask("CLIENT UNPAUSE");
            assert_eq!(scene.end_waiting(), "value :1");
        });
    }
}

#[test]
fn the_waiting_script_of_a_killed_client_writes_nothing_during_a_pause() {
    with_cold("SET {k}a 1", |scene| {
        scene.begin_waiting("EVAL \"return redis.call('INCR', '{k}a')\" 1 {k}");
        assert_eq!(
            scene.ask("CLIENT KILL SKIPME yes; CLIENT PAUSE 9000 WRITE"),
            ":1 +OK"
        );
        scene.server.hold_reads(false);
        scene.server.settle();
        assert_eq!(scene.ask("GET {k}a; CLIENT UNPAUSE"), "1 +OK");
    });
}

#[test]
fn a_script_with_many_cold_values_has_its_effect_once() {
    with_cold(&times(40, "'SET', '{k}' .. i, 1"), |scene| {
        let sum = "EVAL \"local n = 0 for i = 1, 40 do n = n + redis.call('INCR', '{k}' .. i) end return n\" 1 {k}";
        assert_eq!(
            (scene.ask(sum), scene.ask(sum)),
            (":80".into(), ":120".into())
        );
    });
}

#[test]
fn swapdb_brings_cold_values_to_transactions_and_blocked_clients() {
    with_cold(
        "SELECT 1; SET n 10; RPUSH {l}a x; RPUSH {l}b y; SELECT 0; SET n 1",
        |scene| {
            assert_eq!(
                scene
                    .server
                    .ask(scene.other, "BLMOVE {l}a {l}b LEFT LEFT 0"),
                ""
            );
            assert!(
                scene
                    .ask("MULTI; INCR n; SWAPDB 0 1; INCR n; EXEC")
                    .ends_with(":2 +OK :11")
            );
            assert_eq!(
                (scene.end_waiting(), scene.ask("LRANGE {l}b 0 -1")),
                ("x".into(), "*2 x y".into())
            );
        },
    );
}

#[test]
fn an_unreadable_value_gives_an_error_and_changes_nothing() {
    for health in [Health::Unreadable, Health::Corrupt] {
        with_cold(
            "MSET a 1 w1 1 gone 1; RPUSH l 1; RPUSH m 2; SADD s 1",
            |scene| {
                // This set stays in memory, and is lent to the shard that decides.
                scene.ask(&with_each("SADD hot", 3000, "member#"));
                let digest = scene.ask("DEBUG DIGEST");
                scene.server.set_health(health);
                for command in [
                    "GET a",
                    "MGET b a",
                    "INCR a",
                    "RENAME a b",
                    "LMOVE l m LEFT LEFT",
                    "BLPOP l m 0",
                    "SINTERSTORE d hot s",
                    "SMOVE hot s member1",
                    " SORT l BY w*",
                    "EVAL \"redis.call('SET', '{a}b', 1) redis.call('GET', 'a')\" 1 a",
                ] {
                    let reply = scene.ask(command);
                    assert!(reply.ends_with("-IOERR"), "{command}: {reply}");
                }
                assert!(scene.ask("SAVE").starts_with("-ERR"));
                scene.server.set_health(Health::Sound);
                assert_eq!(
                    scene.ask("DEBUG RELOAD; DEBUG DIGEST"),
                    format!("+OK {digest}")
                );
                scene.server.set_health(health);
                assert_eq!(scene.ask("DEL gone; SET a 2"), ":1 +OK");
            },
        );
    }
}

#[test]
fn reads_of_a_hanging_disk_end_with_their_locks() {
    with_cold(&with_each("MSET", 200, "# #"), |scene| {
        // Values that compaction has copied may be in the write buffer, and need no disk.
        assert_eq!(scene.server.tier_figures().compacted_bytes, 0);
        let increments: Vec<String> = (1..=200).map(|key| format!("INCR {key}")).collect();
        scene.begin_waiting(&increments.join("; "));
        scene.server.pass(5100);
        // The rest of the pipeline finds the disk busy with late reads.
        (0..3).for_each(|_| scene.server.pass(100));
        assert_eq!(scene.ask("DBSIZE"), ":200");
        assert_eq!(
            (scene.end_waiting(), scene.ask("INCR 7")),
            (["-IOERR"; 200].join(" "), ":8".into())
        );
    });
}

#[test]
fn a_full_disk_loses_nothing() {
    with_cold("SET a 1", |scene| {
        scene.server.set_health(Health::Full);
        scene.ask("SET b 2");
        assert!(scene.ask("INFO tiering").contains("tier_status:failing"));
        assert_eq!(scene.ask("SET c 3; SAVE; MGET a b c"), "+OK +OK *3 1 2 3");
        scene.server.set_health(Health::Sound);
        (0..3).for_each(|_| scene.server.pass(1000));
        assert!(scene.ask("INFO tiering").contains("tier_status:ok"));
        assert_eq!(
            (scene.server.tier_figures().keys, scene.ask("MGET a b c")),
            (3, "*3 1 2 3".into())
        );
    });
}

#[test]
fn a_scan_misses_nothing_while_its_value_leaves_and_returns() {
    let fill = [
        with_each("HSET H", 2000, "e# 1"),
        with_each("ZADD Z", 2000, "1 e#"),
        with_each("SADD S", 2000, "e#"),
    ];
    with_cold(&fill.join("; "), |scene| {
        for key in ["H", "Z", "S"] {
            let (mut cursor, mut seen) = ("0".to_owned(), BTreeSet::new());
            while seen.is_empty() || cursor != "0" {
                scene.server.pass(2000);
                assert_eq!(scene.server.tier_figures().keys, 3);
                let reply = scene.ask(&format!("{key}SCAN {key} {cursor} COUNT 300"));
                cursor = reply
                    .split(' ')
                    .nth(1)
                    .expect("there is a cursor")
                    .to_owned();
                seen.extend(
                    reply
                        .split(' ')
                        .filter(|word| word.starts_with('e'))
                        .map(str::to_owned),
                );
            }
            assert_eq!(seen.len(), 2000, "{key}");
        }
    });
}

#[test]
fn fields_of_a_cold_hash_expire_by_themselves() {
    with_cold(
        "HSET h a 1 b 2; HEXPIRE h 5 FIELDS 1 a; HEXPIRE h 9 FIELDS 1 b",
        |scene| {
            assert_eq!(scene.ask("DEBUG RELOAD"), "+OK");
            for (expired, keys) in [(1, ":1"), (2, ":0")] {
                (0..40).for_each(|_| scene.server.pass(100));
                assert!(
                    scene
                        .ask("INFO stats")
                        .contains(&format!("expired_subkeys:{expired}"))
                );
                assert_eq!(scene.ask("DBSIZE"), keys);
            }
        },
    );
}

#[test]
fn moving_a_value_is_no_write() {
    with_cold("SADD s a", |scene| {
        scene.ask("CONFIG SET notify-keyspace-events KA; SAVE; WATCH s");
        scene.server.ask(scene.other, "PSUBSCRIBE *");
        let promotions = scene.server.tier_figures().promotions;
        assert_eq!(scene.ask("SADD s a"), ":0");
        assert_eq!(scene.server.tier_figures().promotions, promotions + 1);
        assert!(scene.ask("DEBUG OBJECT s").ends_with("cold:1"));
        assert!(
            scene
                .ask("INFO persistence")
                .contains("rdb_changes_since_last_save:0")
        );
        assert_eq!(
            (scene.ask("MULTI; EXEC"), scene.end_waiting()),
            ("+OK *0".into(), String::new())
        );
    });
}

#[test]
fn compaction_keeps_values_of_all_sizes() {
    let fill = times(400, "'SETRANGE', i, i % 100 == 0 and 700000 or i * 200, i");
    with_cold(
        &format!("SELECT 2; {fill}; SWAPDB 2 0; SELECT 0"),
        |scene| {
            let thin = times(100, "'DEL', 4 * i - 1, 4 * i - 2, 4 * i - 3");
            let compacted = scene.server.tier_figures().compacted_bytes;
            scene.ask(&thin);
            scene.server.pass(2000);
            assert!(scene.server.tier_figures().compacted_bytes > compacted);
            assert_eq!(
                scene.ask("DEBUG RELOAD; GETRANGE 40 -2 -1; APPEND 100 \"\""),
                "+OK 40 :700003"
            );
            let digest = scene.ask("DEBUG DIGEST");
            assert!(
                scene
                    .ask(&format!("FLUSHALL; {fill}; {thin}; DEBUG DIGEST"))
                    .ends_with(&digest)
            );
        },
    );
}

#[test]
fn deliveries_of_one_millisecond_keep_their_order() {
    let deliver =
        "XREADGROUP GROUP g bob COUNT 1 STREAMS x >; XREADGROUP GROUP g alice STREAMS x >";
    with_cold(
        &format!("XADD x 1 f v; XADD x 2 f v; XGROUP CREATE x g 0; {deliver}"),
        |scene| {
            assert!(
                scene
                    .ask("XREADGROUP GROUP g carol CLAIM 0 COUNT 1 STREAMS x >")
                    .contains("1-0")
            );
        },
    );
}

#[test]
fn streams_stay_cold_until_their_blocked_readers_can_claim() {
    for shards in [1, 3] {
        let mut settings = Settings::default();
        settings.tier.dir = Some(".".into());
        let mut server = HandDriven::new(shards, settings);
        let client = server.connect();
        assert_eq!(server.ask(client, "CONFIG SET maxmemory 64mb"), "+OK\r\n");
        let body = "x".repeat(50_000);
        let mut readers = Vec::new();
        for stream in 0..60 {
            let streams = format!("STREAMS s{stream} >");
            server.ask(client, &format!("XADD s{stream} 1 f {body}"));
            server.ask(client, &format!("XADD s{stream} 2 f job"));
            server.ask(client, &format!("XGROUP CREATE s{stream} g 1"));
            server.ask(client, &format!("XREADGROUP GROUP g first {streams}"));
            let [patient, eager] = [900_000, 60_000].map(|idle| {
                let reader = server.connect();
                let read = format!("XREADGROUP GROUP g c BLOCK 0 CLAIM {idle} {streams}");
                assert_eq!(server.ask(reader, &read), "");
                reader
            });
            readers.push((patient, eager));
        }
        assert_eq!(server.ask(client, "CONFIG SET maxmemory 2mb"), "+OK\r\n");
        (0..30).for_each(|_| server.pass(100));
        let figures = server.tier_figures();
        assert!(figures.keys >= 15, "{}", figures.keys);
        assert_eq!(figures.blocking_reads, 0);
        server.pass(60_000);
        for (patient, eager) in readers {
            assert_eq!(server.take_text(patient), "");
            assert!(server.take_text(eager).contains("job"));
        }
    }
}
