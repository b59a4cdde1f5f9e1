//! Endless scripts that have written are ended and undone, by UNDO and at limits.

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::filling::incompressible_text;
use darter_tests::real::replicas::{follow, until, until_linked};
use darter_tests::real::{Client, Reply, Server, free_address};
use engine::value::Type;

/// Keys that the writes need. `@` stands for a prefix of keys, and `#` for a counter.
const CREATIONS: &str =
    "CMS.INITBYDIM @cms 20 2; TOPK.RESERVE @top 3; TDIGEST.CREATE @digest; JSON.SET @json $ []";
/// Writes to all types, each with its key as the first argument.
const WRITES: &str = "APPEND @string #; RPUSH @list #; HSET @hash # # tag t#; SADD @set m#; ZADD @sorted # #; XADD @stream * f #; \
    JSON.ARRAPPEND @json $ #; BF.ADD @bloom #; CF.ADDNX @cuckoo #; CMS.INCRBY @cms # 1; TOPK.ADD @top #; TDIGEST.ADD @digest #; \
    TS.ADD @series # #; ARSET @cells # #; VADD @vectors VALUES 2 1 # #; FT.SUGADD @words w# 1";
const RUNAWAY_WRITES: &str = "LPOP @list; DEL @old; MSET @new # @watched #; RENAME @new @renamed; RPUSH @queue #; EXPIRE @set 999; PUBLISH news #";
/// Writes that only a script under all locks can make.
const WIDE_WRITES: &str = "SET @moved# 1; MOVE @moved# 1; COPY @string @string DB 2 REPLACE; RENAME @list @spare; RENAME @spare @list";

fn lua(commands: &str, prefix: &str) -> String {
    let call = |command: &str| format!("redis.call('{}') ", command.replace(' ', "','"));
    let calls: String = commands.split("; ").map(call).collect();
    calls.replace('@', prefix).replace('#', "'..i..'")
}

fn start(options: &str) -> Server {
    let options =
        format!("--logfile log --enable-debug-command yes --repl-diskless-sync-delay 0 {options}");
    Server::with_options(16, &Vec::from_iter(options.split_whitespace()))
}

fn run(client: &mut Client, command: &str) -> String {
    let reply = ask(client, command);
    assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply}");
    reply.to_string()
}

fn fill(client: &mut Client, prefix: &str) {
    let script = format!(
        "{} for i = 1, 20 do {} end for i = 21, 600 do {} end",
        lua(CREATIONS, prefix),
        lua(WRITES, prefix),
        lua(
            "RPUSH @list #; HSET @hash # #; SADD @set m#; ZADD @sorted # #; SET @old #",
            prefix
        )
    );
    assert_eq!(
        flush(client.queue_words(&["EVAL", &format!("{script} return 1"), "0"])),
        [Reply::Integer(1)]
    );
    let types = Vec::from_iter(
        keys(WRITES, prefix)
            .iter()
            .map(|key| run(client, &format!("TYPE {key}"))),
    );
    for known in Type::ALL {
        assert!(
            types.contains(&format!("+{}", known.name())),
            "no write to a {}",
            known.name()
        );
    }
}

fn keys(commands: &str, prefix: &str) -> Vec<String> {
    let keys = commands
        .split([' ', ';'])
        .filter(|word| word.starts_with('@'));
    keys.map(|key| key.replace('@', prefix)).collect()
}

/// The command for an endless script that catches all errors. An error in its first round ends it, so no write is missed.
fn runaway(prefix: &str, more: &str, keys: &[String]) -> Vec<String> {
    let writes = lua(WRITES, prefix) + &lua(RUNAWAY_WRITES, prefix) + more;
    let script = format!(
        "local i = 1000 local function round() i = i + 1 {writes} end round() while true do pcall(round) for j = 1, 20000 do end end"
    );
    [&["EVAL".into(), script, keys.len().to_string()], keys].concat()
}

fn log(server: &Server) -> String {
    std::fs::read_to_string(format!("{}/cwd/log", server.proc_directory())).unwrap()
}

/// Sends a KILL command once a script is slow. With an AOF, an earlier NOTBUSY could wait for the script's end.
fn kill(server: &Server, command: &str) -> String {
    until("a script is slow and has written", || {
        let log = log(server);
        log.rfind("UNDO ends it").max(log.rfind("can't be undone"))
            > log.rfind("Runaway script ended")
    });
    ask(&mut connect(server.address()), command).to_string()
}

#[track_caller]
fn assert_has(text: impl ToString, part: &str) {
    assert!(text.to_string().contains(part), "{}", text.to_string());
}

/// Ends a runaway on each path. Only the key `tally` changes, by the other commands of a transaction.
fn end_runaways(server: &Server, prefix: &str, wide_writes: &str) {
    let client = &mut connect(server.address());
    let before = run(client, "DEBUG DIGEST");
    run(
        client,
        "CONFIG SET busy-reply-threshold 300 notify-keyspace-events KA",
    );
    let declared = [keys(WRITES, prefix), keys(RUNAWAY_WRITES, prefix)].concat();
    for keys in [&declared[..], &[]] {
        client
            .queue_words(&runaway(prefix, "", keys))
            .send()
            .unwrap();
        assert_has(kill(server, "SCRIPT KILL"), "-UNKILLABLE Sorry");
        assert_eq!(kill(server, "SCRIPT UNDO"), "+OK");
        assert_has(&flush(client)[0], "with UNDO");
        assert_eq!(run(client, "DEBUG DIGEST"), before);
    }
    run(
        client,
        "CONFIG SET script-time-limit 1000 busy-reply-threshold 0",
    );
    assert_has(
        &flush(client.queue_words(&runaway(prefix, "", &declared)))[0],
        "script-time-limit",
    );
    let increment = format!("redis.call('INCR', '{prefix}tally') ");
    client.queue("MULTI").queue(&format!("INCR {prefix}tally"));
    client.queue_words(&["EVAL", &increment, "0"]);
    client.queue_words(&runaway(
        prefix,
        &(increment + &lua(wide_writes, prefix)),
        &[],
    ));
    let replies = flush(client.queue(&format!("INCR {prefix}tally")).queue("EXEC"));
    assert_has(&replies[5].elements()[2], "script-time-limit");
    assert_eq!(
        replies[5].elements()[3],
        Reply::Integer(3),
        "the rest of a transaction stays"
    );
}

/// Ends runaways beside all who could see its writes.
fn assert_no_trace(mut server: Server, prefix: &str, wide_writes: &str, replica: Option<Server>) {
    let client = &mut connect(server.address());
    run(client, "FT.CREATE index SCHEMA tag TAG");
    fill(client, prefix);
    let mut follower = replica.as_ref().map(|replica| connect(replica.address()));
    if let Some(follower) = &mut follower {
        follow(follower, server.address());
        until_linked(follower);
    }
    let before = run(client, "DEBUG DIGEST");
    let [mut watcher, mut worker, mut subscriber] = [(); 3].map(|()| connect(server.address()));
    run(&mut watcher, &format!("WATCH {prefix}watched"));
    worker
        .queue(&format!("BLPOP {prefix}queue 0"))
        .send()
        .unwrap();
    until("the worker waits", || {
        run(client, "INFO clients").contains("blocked_clients:1")
    });
    // The pattern matches all keys but the tally, whose writes stay.
    run(&mut subscriber, "PSUBSCRIBE news __keyspace@*[^y]");
    subscriber.read().expect("the second pattern is confirmed");
    end_runaways(&server, prefix, wide_writes);
    assert_has(run(client, "FT.SEARCH index @tag:{t20} NOCONTENT"), "hash");
    assert!(!flush(watcher.queue("MULTI").queue("PING").queue("EXEC"))[2].is_null());
    run(client, "PUBLISH news last");
    assert_has(subscriber.read().unwrap(), "last");
    run(client, &format!("RPUSH {prefix}queue last"));
    assert_has(&flush(&mut worker)[0], "last");
    let after = run(client, "DEBUG DIGEST");
    if let Some(follower) = &mut follower {
        run(client, "WAIT 1 0");
        assert_eq!(run(follower, "DEBUG DIGEST"), after);
    }
    server.kill();
    server.restart();
    let client = &mut connect(server.address());
    until("the server serves", || {
        ask(client, &format!("EXISTS {prefix}old"))
            .number()
            .is_some()
    });
    assert_eq!(run(client, "DEBUG DIGEST"), after);
    // The log has the rest of the transaction, and nothing else.
    assert_eq!(run(client, &format!("GETDEL {prefix}tally")), "\"3\"");
    assert_eq!(run(client, "DEBUG DIGEST"), before);
}

#[test]
#[ignore = "starts the server"]
fn a_runaway_leaves_no_trace_on_one_core() {
    assert_no_trace(
        start("--appendonly yes --serving-cores 1"),
        "",
        WIDE_WRITES,
        Some(start("")),
    );
}

#[test]
#[ignore = "starts the server"]
fn a_runaway_leaves_no_trace_on_one_shard_of_many_and_on_several() {
    for prefix in ["{a}", ""] {
        assert_no_trace(
            start("--appendonly yes --serving-cores 16 --holding-cores 16"),
            prefix,
            WIDE_WRITES,
            Some(start("")),
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn a_runaway_leaves_no_trace_with_a_tier() {
    let tier = "--tier-dir . --maxmemory 200mb --tier-always yes --script-undo-always yes";
    assert_no_trace(
        start(&format!("--appendonly yes --serving-cores 4 {tier}")),
        "",
        WIDE_WRITES,
        None,
    );
}

#[test]
#[ignore = "starts the server"]
fn a_runaway_leaves_no_trace_in_a_cluster() {
    let bus = free_address().port();
    let server = start(&format!(
        "--appendonly yes --serving-cores 16 --cluster-enabled yes --cluster-port {bus}"
    ));
    let client = &mut connect(server.address());
    run(client, "CLUSTER ADDSLOTSRANGE 0 16383");
    until("the cluster is up", || {
        run(client, "CLUSTER INFO").contains("cluster_state:ok")
    });
    assert_no_trace(
        server,
        "{a}",
        "RENAME @list @spare; RENAME @spare @list",
        None,
    );
}

#[test]
#[ignore = "starts the server"]
fn a_function_that_rewrites_a_large_value_stays_undoable_within_the_limit() {
    let server = start("--busy-reply-threshold 10 --script-undo-memory-limit 100mb");
    let client = &mut connect(server.address());
    run(client, "SETRANGE large 1000000 x");
    let before = run(client, "DEBUG DIGEST");
    let library = "#!lua name=l\nredis.register_function('f', function() local s = string.rep('y', 1e6) \
        for i = 1, 300 do redis.call('SETRANGE', 'large', 0, s) end redis.log(redis.LOG_WARNING, 'rewritten') while true do end end)";
    flush(client.queue_words(&["FUNCTION", "LOAD", library]));
    client.queue("FCALL f 1 large").send().unwrap();
    until("the writes are done", || log(&server).contains("rewritten"));
    assert_has(log(&server), "FUNCTION UNDO ends it");
    assert_has(kill(&server, "SCRIPT UNDO"), "-BUSY");
    assert_eq!(kill(&server, "FUNCTION UNDO"), "+OK");
    assert_has(&flush(client)[0], "with UNDO");
    assert_eq!(run(client, "DEBUG DIGEST"), before);
}

#[test]
#[ignore = "starts the server"]
fn records_and_log_entries_end_a_runaway_at_the_memory_limit() {
    for (options, commands) in [
        ("--serving-cores 4", "SET k# v; DEL k#"),
        ("--appendonly yes", "INCR k"),
    ] {
        let server = start(&format!(
            "--script-undo-always yes --script-undo-memory-limit 1mb {options}"
        ));
        let client = &mut connect(server.address());
        let script = format!("for i = 1, 1e6 do {} end", lua(commands, ""));
        assert_has(
            &flush(client.queue_words(&["EVAL", &script, "0"]))[0],
            "exceeded script-undo-memory-limit",
        );
        assert_eq!(ask(client, "DBSIZE"), Reply::Integer(0));
    }
}

#[test]
#[ignore = "starts the server"]
fn a_script_that_outgrows_its_records_keeps_all_its_writes() {
    let mut server = start("--serving-cores 4 --appendonly yes --script-undo-memory-limit 1mb");
    let client = &mut connect(server.address());
    let script = format!(
        "for i = 1, 12000 do {} end",
        lua("SET k# v; SET last #", "")
    );
    flush(client.queue_words(&["EVAL", &script, "0"]));
    assert_eq!(ask(client, "DBSIZE"), Reply::Integer(12001));
    let digest = run(client, "DEBUG DIGEST");
    server.kill();
    server.restart();
    until("the data is back", || {
        ask(&mut connect(server.address()), "DEBUG DIGEST").to_string() == digest
    });
}

#[test]
#[ignore = "starts the server"]
fn a_script_that_locks_all_keys_can_be_undone_by_default_whatever_ran_before() {
    let server = start("--serving-cores 3 --busy-reply-threshold 10");
    let client = &mut connect(server.address());
    let script = "for n = 1, 40 do redis.call('incr', 'count' .. n) end while ARGV[1] do end";
    for (round, first) in (1..).zip(["PING", "PING", "MULTI"]) {
        let ending = client.queue_words(&["EVAL", script, "0"]).flush();
        assert!(ending.unwrap()[0].is_null());
        client
            .queue(first)
            .queue_words(&["EVAL", script, "0", "loop"]);
        client.queue("EXEC").send().unwrap();
        assert_eq!(kill(&server, "SCRIPT UNDO"), "+OK");
        let replies = String::from_iter(client.flush().unwrap().iter().map(ToString::to_string));
        assert_has(replies, "killed by user with UNDO");
        assert_eq!(ask(client, "GET count40").number(), Some(round));
    }
}

#[test]
#[ignore = "starts the server"]
fn the_error_and_the_log_say_why_a_script_cannot_be_undone() {
    for (first, commands, reason) in [
        ("PING", "FLUSHALL", "it has called FLUSHALL"),
        ("MULTI", "SET a 1; SWAPDB 0 1", "it has called SWAPDB"),
        (
            "PING",
            "RENAME list other; RENAME other list",
            "a copy of a large value",
        ),
        (
            "PING",
            "SET a# 1; SET b# 1; SET c# 1",
            "more than script-undo-memory-limit (1048576 bytes)",
        ),
    ] {
        let server =
            start("--serving-cores 1 --busy-reply-threshold 10 --script-undo-memory-limit 1mb");
        let client = &mut connect(server.address());
        run(client, &format!("RPUSH list{}", " x".repeat(600)));
        let script = format!(
            "for i = 1, 5000 do {} end while true do end",
            lua(commands, "")
        );
        client
            .queue(first)
            .queue_words(&["EVAL", &script, "0"])
            .queue("EXEC")
            .send()
            .unwrap();
        until(reason, || log(&server).contains(reason));
        assert_has(kill(&server, "SCRIPT UNDO"), reason);
    }
}

#[test]
#[ignore = "starts the server"]
fn the_heavy_commands_of_a_runaway_keep_no_client_waiting() {
    let server = start("--serving-cores 1 --busy-reply-threshold 300");
    let client = &mut connect(server.address());
    let script = format!(
        "for i = 1, 1e9 do {} for j = 1, 2000 do end end",
        lua("VADD v VALUES 2 1 # #", "")
    );
    client.queue_words(&["EVAL", &script, "0"]).send().unwrap();
    for _ in 0..5 {
        assert_has(kill(&server, "SCRIPT KILL"), "-UNKILLABLE");
    }
    assert_eq!(kill(&server, "SCRIPT UNDO"), "+OK");
    assert_has(&flush(client)[0], "with UNDO");
}

#[test]
#[ignore = "starts the server"]
fn a_loop_over_a_command_without_keys_can_be_ended() {
    for serving in [1, 4] {
        let server = start(&format!(
            "--serving-cores {serving} --busy-reply-threshold 200"
        ));
        let client = &mut connect(server.address());
        for command in [
            "PUBSUB NUMSUB c",
            "PUBSUB NUMPAT",
            "LASTSAVE",
            "WAIT 0 0",
            "TIME",
            "DBSIZE",
            "PUBLISH c m",
        ] {
            let script = format!(
                "{} while true do {} end",
                lua("SET k v", ""),
                lua(command, "")
            );
            client.queue_words(&["EVAL", &script, "0"]).send().unwrap();
            until(command, || {
                ask(&mut connect(server.address()), "SCRIPT UNDO").is_ok()
            });
            assert_has(&flush(client)[0], "with UNDO");
            assert_eq!(ask(client, "DBSIZE"), Reply::Integer(0));
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn held_messages_count_for_the_memory_limit() {
    for serving in [1, 4] {
        let server = start(&format!(
            "--serving-cores {serving} --script-undo-always yes --script-undo-memory-limit 1mb"
        ));
        let [mut client, mut subscriber] = [(); 2].map(|()| connect(server.address()));
        run(&mut subscriber, "SUBSCRIBE news");
        let script = "for i = 1, 100 do redis.call('PUBLISH', 'news', string.rep('m', 1e5)) end";
        assert_has(
            &flush(client.queue_words(&["EVAL", script, "0"]))[0],
            "exceeded script-undo-memory-limit",
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn a_time_limit_alone_copies_no_huge_value() {
    let server = start("--script-time-limit 600000 --busy-reply-threshold 10");
    let client = &mut connect(server.address());
    let elements = Vec::from_iter((0..5000).map(|seed| incompressible_text(1000, seed)));
    run(client, &format!("RPUSH list {}", elements.join(" ")));
    let script = lua("RENAME list other", "") + "while true do end";
    client.queue_words(&["EVAL", &script, "0"]).send().unwrap();
    until("the reason is logged", || {
        log(&server).contains("a copy of a large value")
    });
}

#[test]
#[ignore = "starts the server"]
fn a_replaced_function_does_not_inherit_the_locks_of_the_old_one() {
    let server = start("--serving-cores 1");
    let client = &mut connect(server.address());
    let load = |client: &mut Client, code: &str| {
        let library = format!("#!lua name=l\nredis.register_function('f', function() {code} end)");
        flush(client.queue_words(&["FUNCTION", "LOAD", "REPLACE", &library]));
    };
    load(client, "redis.call('lastsave')");
    run(client, "FCALL f 1 k");
    load(client, "redis.call('set', 'k', 1) while true do end");
    run(client, "CONFIG SET busy-reply-threshold 10");
    client.queue("FCALL f 1 k").send().unwrap();
    assert_eq!(kill(&server, "FUNCTION UNDO"), "+OK");
}

#[test]
#[ignore = "starts the server"]
fn a_large_removal_in_a_script_does_not_double_its_value() {
    for (fill, removal) in [
        ("RPUSH k VALUE", "LTRIM k 0 0"),
        ("RPUSH k VALUE", "LTRIM k -1 -1"),
        ("RPUSH k VALUE x", "LREM k 0 x"),
        ("ZADD k # VALUE", "ZREMRANGEBYRANK k 0 -2"),
        ("XADD k * f VALUE", "XTRIM k MAXLEN 1"),
    ] {
        let server = Server::start(1);
        let client = &mut connect(server.address());
        let fill = lua(fill, "").replace("'VALUE'", "ARGV[1] .. i");
        let text = incompressible_text(7000, 1);
        for start in (0..6000).step_by(200) {
            let script = format!("for i = {start}, {start} + 199 do {fill} end");
            assert!(flush(client.queue_words(&["EVAL", &script, "1", "k", &text]))[0].is_null());
        }
        let before = server.peak_resident();
        assert!(flush(client.queue_words(&["EVAL", &lua(removal, ""), "1", "k"]))[0].is_null());
        let grown = server.peak_resident().saturating_sub(before);
        assert!(grown < 20 << 20, "{removal}: {grown} bytes");
    }
}

#[test]
#[ignore = "starts the server"]
fn only_its_own_user_or_an_operator_undoes_a_script() {
    let server = start("--busy-reply-threshold 10");
    let operator = &mut connect(server.address());
    let [mut owner, mut colleague, mut tenant] = ["owner", "owner", "tenant"].map(|user| {
        let rules = format!("on nopass ~{user}:* +@all -@admin -@dangerous");
        run(operator, &format!("ACL SETUSER {user} {rules}"));
        let mut client = connect(server.address());
        run(&mut client, &format!("AUTH {user} any"));
        client
    });
    let script = lua("SET owner:key 1", "") + "while true do end";
    for entitled in [&mut colleague, operator] {
        owner.queue_words(&["EVAL", &script, "0"]).send().unwrap();
        let errors = [
            kill(&server, "SCRIPT KILL"),
            kill(&server, "PING"),
            kill(&server, "FUNCTION KILL"),
            kill(&server, "SHUTDOWN"),
        ];
        for error in errors {
            assert!(
                error.contains("SCRIPT UNDO") && !error.contains("NOSAVE"),
                "{error}"
            );
        }
        assert_has(
            ask(&mut tenant, "SCRIPT UNDO"),
            "-NOPERM The script belongs",
        );
        assert_eq!(run(entitled, "SCRIPT UNDO"), "+OK");
        assert_has(&flush(&mut owner)[0], "Its writes are undone");
        until("the end is logged", || {
            let log = log(&server);
            log.rfind("Runaway script ended") > log.rfind("UNDO ends it")
        });
    }
}

#[test]
#[ignore = "starts the server"]
fn a_slow_script_is_ended_only_for_the_writes_that_it_holds_back() {
    for cores in [1, 4] {
        let server = start(&format!(
            "--serving-cores {cores} --appendonly yes --busy-reply-threshold 1 --script-undo-memory-limit 1mb"
        ));
        let client = &mut connect(server.address());
        run(client, "MSET a 1 b 1 c 1 d 1");
        for (command, reply) in [("SETNX", "finished"), ("SET", "script-undo-memory-limit")] {
            let script = format!(
                "local value = string.rep('x', 10000) \
                 for i = 1, 2000 do redis.call('{command}', KEYS[1 + i % 4], value) for j = 1, 5000 do end end \
                 return 'finished'"
            );
            let words = ["EVAL", &script, "4", "a", "b", "c", "d"];
            assert_has(&flush(client.queue_words(&words))[0], reply);
        }
    }
}
