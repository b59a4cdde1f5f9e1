//! CLIENT and CONFIG on several cores: changes by one client affect the clients of every core.

use config::Settings;
use config::topic::security::Allowed;
use darter_tests::hand_driven::{ClientId, HandDriven};

const CORES: u16 = 3;

/// A server with one client on each core.
fn server() -> (HandDriven, [ClientId; CORES as usize]) {
    let mut server = HandDriven::new(CORES, Settings::default());
    let clients = std::array::from_fn(|_| server.connect());
    (server, clients)
}

fn received(server: &mut HandDriven, client: ClientId) -> String {
    server.take_text(client)
}

/// Sends a command line, and returns the data received so far.
fn ask(server: &mut HandDriven, client: ClientId, line: &str) -> String {
    server.send(client, format!("{line}\r\n").as_bytes());
    server.settle();
    received(server, client)
}

fn expired_keys(server: &mut HandDriven, client: ClientId) -> String {
    let info = ask(server, client, "info stats");
    let line = info.lines().find(|line| line.starts_with("expired_keys:"));
    line.expect("INFO has this field").to_owned()
}

#[test]
fn client_list_shows_the_clients_of_all_cores_by_number() {
    let (mut server, [first, second, third]) = server();
    ask(&mut server, second, "client setname second");
    ask(&mut server, third, "multi");
    let list = ask(&mut server, first, "client list");
    let starts: Vec<&str> = list
        .lines()
        .filter(|line| line.starts_with("id="))
        .collect();
    assert_eq!(starts.len(), 3, "{list}");
    for (number, line) in starts.iter().enumerate() {
        assert!(line.starts_with(&format!("id={} ", number + 1)), "{line}");
    }
    assert!(
        starts[0].contains(" qbuf=13 ") && starts[0].contains(" cmd=client|list "),
        "{list}"
    );
    assert!(
        starts[1].contains(" name=second ") && starts[2].contains(" flags=x "),
        "{list}"
    );
    let some = ask(&mut server, first, "client list id 3 1 3");
    let numbers: Vec<&str> = some
        .lines()
        .filter_map(|line| line.strip_prefix("id=")?.split(' ').next())
        .collect();
    assert_eq!(numbers, ["3", "1", "3"]);
}

#[test]
fn client_kill_affects_all_cores_but_not_the_caller() {
    let (mut server, [first, second, third]) = server();
    assert_eq!(ask(&mut server, first, "client kill id 3"), ":1\r\n");
    assert!(server.is_open(first) && server.is_open(second) && !server.is_open(third));
    assert_eq!(
        ask(&mut server, first, "client kill 127.0.0.1:1"),
        "-ERR No such client\r\n"
    );
    assert_eq!(ask(&mut server, first, "client kill type normal"), ":1\r\n");
    assert!(!server.is_open(second));
    assert!(ask(&mut server, first, "info clients").contains("connected_clients:1\r\n"));
    assert_eq!(ask(&mut server, first, "client kill skipme no"), ":1\r\n");
    assert!(!server.is_open(first));
}

#[test]
fn a_pause_of_writes_holds_them_on_all_cores_until_it_ends() {
    let (mut server, [first, second, third]) = server();
    assert_eq!(
        ask(&mut server, first, "client pause 1000 write"),
        "+OK\r\n"
    );
    // A new pause replaces the mode, but never shortens the time.
    assert_eq!(ask(&mut server, first, "client pause 10 write"), "+OK\r\n");
    server.pass(500);
    assert_eq!(ask(&mut server, second, "set key value"), "");
    assert_eq!(ask(&mut server, third, "get key"), "$-1\r\n");
    assert_eq!(
        ask(&mut server, third, "set key"),
        "-ERR wrong number of arguments for 'set' command\r\n"
    );
    assert!(ask(&mut server, third, "info clients").contains("blocked_clients:1\r\n"));
    server.pass(501);
    assert_eq!(received(&mut server, second), "+OK\r\n");
    assert_eq!(ask(&mut server, third, "get key"), "$5\r\nvalue\r\n");
}

#[test]
fn a_transaction_waits_only_if_it_writes() {
    let (mut server, [first, second, third]) = server();
    ask(&mut server, second, "multi");
    ask(&mut server, second, "set key value");
    ask(&mut server, first, "client pause 100000 write");
    assert_eq!(ask(&mut server, second, "exec"), "");
    ask(&mut server, third, "multi");
    ask(&mut server, third, "get key");
    assert_eq!(ask(&mut server, third, "exec"), "*1\r\n$-1\r\n");
    ask(&mut server, third, "multi");
    assert_eq!(
        ask(&mut server, third, "set key other"),
        "",
        "a paused write must be delayed before MULTI queues it"
    );
    assert_eq!(ask(&mut server, first, "client unpause"), "+OK\r\n");
    assert_eq!(received(&mut server, second), "*1\r\n+OK\r\n");
    assert_eq!(received(&mut server, third), "+QUEUED\r\n");
}

#[test]
fn a_full_pause_also_blocks_its_caller() {
    let (mut server, [first, second, _]) = server();
    assert_eq!(ask(&mut server, first, "client pause 300"), "+OK\r\n");
    assert_eq!(ask(&mut server, first, "client unpause"), "");
    assert_eq!(ask(&mut server, second, "ping"), "");
    server.pass(301);
    assert_eq!(
        received(&mut server, first) + &received(&mut server, second),
        "+OK\r\n+PONG\r\n"
    );
}

#[test]
fn keys_do_not_expire_in_a_pause() {
    let (mut server, [first, second, _]) = server();
    for key in 0..10 {
        ask(&mut server, second, &format!("set key:{key} value px 50"));
    }
    ask(&mut server, first, "client pause 100000 write");
    server.pass(1000);
    assert_eq!(ask(&mut server, second, "get key:1"), "$-1\r\n");
    assert!(ask(&mut server, second, "randomkey").starts_with("$5\r\nkey:"));
    assert_eq!(expired_keys(&mut server, first), "expired_keys:0");
    ask(&mut server, first, "client unpause");
    server.pass(1000);
    assert_eq!(expired_keys(&mut server, first), "expired_keys:10");
    assert_eq!(ask(&mut server, second, "randomkey"), "$-1\r\n");
}

#[test]
fn a_write_that_meets_a_pause_deletes_its_expired_keys() {
    let mut settings = Settings::default();
    settings.security.enable_debug_command = Allowed::Yes;
    let mut server = HandDriven::new(CORES, settings);
    let client = server.connect();
    assert_eq!(server.ask(client, "DEBUG SET-ACTIVE-EXPIRE 0"), "+OK\r\n");
    for write in [
        "INCR old",
        "SETNX old 1",
        "SET old 1 KEEPTTL",
        "RPUSH old 1",
        "MSETNX a 1 b 1 c 1 old 1",
        "BITOP OR a b c old",
        "SUNIONSTORE a b c old",
        "BLPOP a b c old 0",
        "EVAL \"redis.call('incr', 'old')\" 0",
    ] {
        server.ask(client, "FLUSHALL\r\nCONFIG RESETSTAT\r\nSET old 5 PX 10");
        server.pass(20);
        for line in ["MULTI", "CLIENT PAUSE 9000 WRITE", write, "EXEC"] {
            server.ask(client, line);
        }
        assert_eq!(
            expired_keys(&mut server, client),
            "expired_keys:1",
            "{write}"
        );
        server.ask(client, "CLIENT UNPAUSE");
    }
}

#[test]
fn subscribers_that_wait_for_a_slow_core_stay_connected() {
    let (mut server, [publisher, ..]) = server();
    server.ask(publisher, "CONFIG SET maxmemory 100mb");
    let subscribers = [(); 18].map(|()| server.connect());
    let lines = Vec::from_iter((0..40).map(|room| format!("SUBSCRIBE room{room}")));
    server.hang(Some(2));
    for subscriber in subscribers {
        server.ask(subscriber, &lines.join("\r\n"));
    }
    (0..15).for_each(|_| server.pass(100));
    server.hang(None);
    server.settle();
    assert_eq!(server.ask(publisher, "PUBLISH room39 news"), ":18\r\n");
}

#[test]
fn freed_buffers_get_no_client_evicted() {
    let (mut server, [operator, ..]) = server();
    server.ask(operator, "CONFIG SET maxmemory-clients 400kb");
    let pool = [(); 10].map(|()| server.connect());
    for client in pool {
        // An incomplete request needs a buffer of its own.
        server.send(client, format!("EXISTS {}", "x".repeat(50_000)).as_bytes());
        server.settle();
        assert_eq!(server.ask(client, ""), ":0\r\n");
        server.pass(3000);
    }
    assert!(pool.iter().all(|client| server.is_open(*client)));
}

#[test]
fn blocked_commands_count_for_the_memory_of_clients() {
    let (mut server, [operator, ..]) = server();
    server.ask(operator, "CONFIG SET maxmemory-clients 400kb");
    let keys = Vec::from_iter((0..1000).map(|key| format!("q{key}"))).join(" ");
    let workers = [(); 10].map(|()| server.connect());
    for worker in workers {
        server.ask(worker, &format!("BLPOP {keys} 0"));
    }
    let open = workers.iter().filter(|worker| server.is_open(**worker));
    assert!((1..workers.len()).contains(&open.count()));
}

#[test]
fn a_key_that_is_watched_again_takes_no_more_memory() {
    let (mut server, [client, ..]) = server();
    server.ask(client, "CONFIG SET maxmemory-clients 400kb");
    let watch = format!("WATCH {}", "x".repeat(10_000));
    (0..60).for_each(|_| assert_eq!(server.ask(client, &watch), "+OK\r\n"));
}

#[test]
fn a_bulk_load_that_waits_for_a_slow_core_is_within_the_limit_of_input() {
    let (mut server, [client, ..]) = server();
    server.ask(client, "CONFIG SET client-query-buffer-limit 1mb");
    let value = "x".repeat(2000);
    let writes = Vec::from_iter((0..1000).map(|key| format!("SET key{key} {value}")));
    server.hang(Some(2));
    let early = server.ask(client, &writes.join("\r\n"));
    server.hang(None);
    server.settle();
    assert_eq!(early + &server.take_text(client), "+OK\r\n".repeat(1000));
}

#[test]
fn a_request_that_passes_the_limit_of_input_behind_a_slow_core_closes_its_client() {
    const LIMIT: usize = 1 << 20;
    let (mut server, [client, ..]) = server();
    server.ask(client, "CONFIG SET client-query-buffer-limit 1mb");
    server.hang(Some(2));
    let start = "CLIENT LIST\r\n*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$9000000\r\n";
    for piece in [start, &"x".repeat(LIMIT - 100), &"x".repeat(200)] {
        server.send(client, piece.as_bytes());
        server.settle();
    }
    assert!(server.is_open(client));
    server.hang(None);
    server.settle();
    assert!(!server.is_open(client));
}

#[test]
fn the_reply_to_reset_can_be_skipped() {
    let (mut server, [client, ..]) = server();
    assert_eq!(server.ask(client, "CLIENT REPLY SKIP\r\nRESET"), "");
    assert_eq!(
        server.ask(client, "CLIENT REPLY OFF\r\nRESET"),
        "+RESET\r\n"
    );
}

#[test]
fn reset_keeps_the_replies_from_before_the_logout() {
    let (mut server, [client, ..]) = server();
    server.ask(
        client,
        "SETRANGE key 50000 x\r\nCONFIG SET requirepass secret",
    );
    assert!(
        server
            .ask(client, "GET key\r\nRESET")
            .ends_with("x\r\n+RESET\r\n")
    );
}

#[test]
fn a_parameter_is_changed_on_all_cores_before_the_reply() {
    let (mut server, [first, second, third]) = server();
    assert_eq!(
        ask(
            &mut server,
            third,
            "config set timeout 17 maxmemory-samples 7"
        ),
        "+OK\r\n"
    );
    for client in [first, second, third] {
        let both = ask(&mut server, client, "config get timeout maxmemory-samples");
        assert_eq!(
            both,
            "*4\r\n$7\r\ntimeout\r\n$2\r\n17\r\n$17\r\nmaxmemory-samples\r\n$1\r\n7\r\n"
        );
    }
    let refused = ask(&mut server, second, "config set timeout 18 port none");
    assert!(
        refused.starts_with("-ERR CONFIG SET failed (possibly related to argument 'port')"),
        "{refused}"
    );
    assert!(ask(&mut server, first, "config get timeout").ends_with("$2\r\n17\r\n"));
}

#[test]
fn simultaneous_changes_are_all_kept() {
    let (mut server, [first, second, third]) = server();
    for round in 1..20 {
        server.send(first, format!("config set timeout {round}\r\n").as_bytes());
        server.send(
            second,
            format!("config set maxmemory-samples {round}\r\n").as_bytes(),
        );
        server.send(third, format!("config set hz {round}\r\n").as_bytes());
        server.settle();
        for client in [first, second, third] {
            assert_eq!(received(&mut server, client), "+OK\r\n");
            let all = ask(
                &mut server,
                client,
                "config get timeout maxmemory-samples hz",
            );
            let value = format!("${}\r\n{round}\r\n", round.to_string().len());
            assert_eq!(all.matches(&value).count(), 3, "{all}");
        }
    }
}

#[test]
fn a_new_password_affects_only_new_clients() {
    let (mut server, [first, second, _]) = server();
    assert_eq!(
        ask(&mut server, first, "config set requirepass secret"),
        "+OK\r\n"
    );
    assert_eq!(ask(&mut server, second, "ping"), "+PONG\r\n");
    let newcomer = server.connect();
    assert_eq!(
        ask(&mut server, newcomer, "ping"),
        "-NOAUTH Authentication required.\r\n"
    );
    assert_eq!(
        ask(&mut server, first, "config set requirepass \"\""),
        "+OK\r\n"
    );
    assert_eq!(ask(&mut server, newcomer, "ping"), "+PONG\r\n");
}

#[test]
fn resetting_statistics_reaches_all_cores() {
    let (mut server, [first, second, third]) = server();
    for client in [first, second, third] {
        ask(&mut server, client, "get missing");
    }
    assert!(ask(&mut server, first, "info stats").contains("keyspace_misses:3\r\n"));
    assert_eq!(ask(&mut server, second, "config resetstat"), "+OK\r\n");
    let stats = ask(&mut server, third, "info stats commandstats");
    assert!(
        stats.contains("keyspace_misses:0\r\n") && !stats.contains("cmdstat_get:"),
        "{stats}"
    );
}

#[test]
fn replies_can_be_turned_off_and_skipped() {
    let (mut server, [first, ..]) = server();
    assert_eq!(
        ask(&mut server, first, "client reply skip\r\nping a\r\nping b"),
        "$1\r\nb\r\n"
    );
    assert_eq!(
        ask(
            &mut server,
            first,
            "client reply off\r\nping a\r\nclient list\r\nget x"
        ),
        ""
    );
    assert_eq!(ask(&mut server, first, "client reply on"), "+OK\r\n");
    assert_eq!(ask(&mut server, first, "ping c"), "$1\r\nc\r\n");
}

#[test]
fn an_outdated_reply_to_a_blocked_read_is_followed_by_an_invalidation() {
    for mode in ["", "BCAST"] {
        for (cores, change) in [(1, "XADD s 2 f v"), (1, "FLUSHALL"), (3, "DEL s")] {
            let mut server = HandDriven::new(cores, Settings::default());
            let (reader, writer) = (server.connect(), server.connect());
            server.ask(reader, &format!("HELLO 3\r\nCLIENT TRACKING ON {mode}"));
            assert_eq!(server.ask(reader, "XREAD BLOCK 0 STREAMS s 0"), "");
            server.ask(writer, &format!("XADD s 1 f first\r\n{change}"));
            let text = server.take_text(reader);
            let (_, later) = text.split_once("first").expect("the reader is served");
            assert!(later.contains("invalidate"), "{mode} {change}: {text}");
        }
    }
}

#[test]
fn the_time_of_a_pause_counts_from_its_reply() {
    let (mut server, [operator, writer, _]) = server();
    server.hang(Some(2));
    assert_eq!(server.ask(operator, "CLIENT PAUSE 400 WRITE"), "");
    server.pass(600);
    assert_eq!(server.ask(writer, "SET key 1"), "");
    server.hang(None);
    server.settle();
    assert_eq!(server.take_text(operator), "+OK\r\n");
    server.pass(200);
    assert_eq!(server.take_text(writer), "");
    server.pass(300);
    assert_eq!(server.take_text(writer), "+OK\r\n");
}

#[test]
fn the_queue_of_multi_counts_for_the_limit_of_input() {
    let (mut server, [client, ..]) = server();
    server.ask(client, "CONFIG SET client-query-buffer-limit 1mb");
    let writes = format!("SET key {}\r\n", "x".repeat(30_000)).repeat(20);
    for lines in ["MULTI", &writes, "EXEC", "MULTI", &writes] {
        server.ask(client, lines);
    }
    assert!(server.is_open(client));
    server.ask(client, &writes);
    assert!(!server.is_open(client));
}

#[test]
fn a_database_number_is_a_strict_integer() {
    let (mut server, [client, ..]) = server();
    for line in ["SELECT +1", "SELECT 01", "SELECT -0"] {
        assert!(
            server.ask(client, line).contains("not an integer"),
            "{line}"
        );
    }
}

#[test]
fn unpause_ends_a_pause_that_has_not_replied_yet() {
    let (mut server, [operator, other, _]) = server();
    server.hang(Some(2));
    assert_eq!(server.ask(operator, "CLIENT PAUSE 50000 WRITE"), "");
    assert_eq!(server.ask(other, "CLIENT UNPAUSE"), "");
    server.hang(None);
    server.settle();
    for client in [operator, other] {
        assert_eq!(server.take_text(client), "+OK\r\n");
        assert_eq!(server.ask(client, "SET key 1"), "+OK\r\n");
    }
}
