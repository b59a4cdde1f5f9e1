//! The promises of docs/reference/monitoring.md. `tests/long/monitoring` has those that need redis_exporter, promtool or a browser.

use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::harm::without_io_uring;
use darter_tests::real::replicas::{count, follow, until};
use darter_tests::real::watched::Watcher;
use darter_tests::real::{Client, Reply, Scene, Server, free_address, run_to_end};

const LOCAL: &str = "Host: localhost\r\n";
const PAGE_PATHS: [&str; 2] = ["/", "/status.json"];

#[derive(Debug)]
struct Response {
    status: u16,
    head: String,
    body: String,
}

/// Reads until the server closes the connection. None if it has sent no response.
fn read_response(mut socket: TcpStream) -> Option<Response> {
    socket
        .set_read_timeout(Some(Duration::from_secs(120)))
        .expect("the socket is open");
    let mut text = String::new();
    // A reset follows the response to a request that was not read to its end.
    if let Err(error) = socket.read_to_string(&mut text) {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    }
    let (head, body) = text.split_once("\r\n\r\n")?;
    Some(Response {
        status: head[9..12].parse().expect("the status is a number"),
        head: head.into(),
        body: body.into(),
    })
}

fn until_some<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let mut found = None;
    until(what, || {
        found = attempt();
        found.is_some()
    });
    found.expect("the wait has succeeded")
}

fn login(user_and_password: &str) -> String {
    let encoded = BASE64_STANDARD.encode(user_and_password);
    format!("{LOCAL}Authorization: Basic {encoded}\r\n")
}

/// A server with `http-port`, and one of its clients.
struct Monitored {
    server: Server,
    client: Client,
    http: SocketAddr,
}

impl Monitored {
    fn start(options: &str) -> Self {
        let started = Monitored::by(|port| {
            let fixed = "--enable-debug-command yes --repl-diskless-sync-delay 0";
            let options = format!("--http-port {port} {fixed} {options}");
            Server::with_options(2, &Vec::from_iter(options.split_whitespace()))
        });
        // PING is answered before the start has ended, and the page rightly reports a load until then.
        until("the start has ended", || {
            !started.get("/readyz", "").body.starts_with("LOADING")
        });
        started
    }

    fn by(start: impl FnOnce(u16) -> Server) -> Self {
        let http = free_address();
        let server = start(http.port());
        let mut client = connect(server.address());
        until("the server has started", || {
            !ask(&mut client, "PING").to_string().contains("LOADING")
        });
        Monitored {
            server,
            client,
            http,
        }
    }

    fn run(&mut self, command: &str) {
        let reply = ask(&mut self.client, command);
        assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply}");
    }

    /// Sends a command of another client, and does not wait for its reply.
    fn begin(&self, words: &[&str]) -> Client {
        let mut client = connect(self.server.address());
        client.queue_words(words).send().expect("the server runs");
        client
    }

    /// Repeats a request until there is a response: on a stalled machine the server may give up before it arrives.
    fn send(&self, request: &[u8]) -> Response {
        until_some("the server responds", || {
            let mut socket = TcpStream::connect(self.http).ok()?;
            socket.write_all(request).ok()?;
            socket.shutdown(Shutdown::Write).ok()?;
            read_response(socket)
        })
    }

    fn get(&self, path: &str, headers: &str) -> Response {
        self.send(format!("GET {path} HTTP/1.1\r\n{headers}\r\n").as_bytes())
    }

    /// Body of a document that these headers must give access to.
    fn read(&self, path: &str, headers: &str) -> String {
        let attempt = || Some(self.get(path, headers)).filter(|it| it.status != 503);
        let response = until_some(path, attempt);
        assert_eq!(response.status, 200, "{response:?}");
        let length = format!("Content-Length: {}\r\n", response.body.len());
        assert!(response.head.contains(&length), "{response:?}");
        response.body
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.read("/status.json", LOCAL)).expect("it is JSON")
    }

    fn assert_metrics(&self, lines: &[&str]) {
        let metrics = self.read("/metrics", "");
        for line in lines {
            assert!(metrics.lines().any(|it| it == *line), "{line}\n{metrics}");
        }
    }

    fn until_metric(&self, line: &str) {
        until(line, || {
            self.read("/metrics", "").lines().any(|it| it == line)
        });
    }

    fn until_warning(&self, name: &str, value: u8) {
        self.until_metric(&match name {
            "no_password" | "no_io_uring" => {
                format!(r#"darter_problem{{name="{name}",severity="notice"}} {value}"#)
            }
            _ => format!(r#"darter_warning{{name="{name}"}} {value}"#),
        });
    }

    fn analysis(&self, headers: &str) -> Value {
        serde_json::from_str(&self.read("/analysis.json", headers)).expect("it is JSON")
    }

    fn until_ready(&self) {
        assert_eq!(self.read("/readyz", ""), "ok\n");
    }

    /// Waits until the server is not ready for this reason, which must be none to restart it.
    fn until_unready(&self, reason: &str) {
        until(reason, || {
            let response = self.get("/readyz", "");
            response.status == 503 && response.body.starts_with(reason)
        });
        assert_eq!(self.get("/healthz", "").status, 200);
    }
}

#[test]
#[ignore = "starts processes"]
fn metrics_show_earlier_commands_and_add_none() {
    let mut server = Monitored::start("");
    // The start has tried the port with a connection of its own.
    server.until_metric("redis_connections_received_total 2");
    server.until_metric("redis_connected_clients 1");
    server.run("CONFIG RESETSTAT");
    server.assert_metrics(&["redis_up 1", r#"redis_db_keys{db="db0"} 0"#]);
    server.run("MSET a 1 b 2 c 3");
    server.run("MGET a b missing");
    let script = r#"return redis.error_reply('A"}\\<b> text')"#;
    flush(server.client.queue_words(&["EVAL", script, "0"]));
    server.assert_metrics(&[
        r#"redis_db_keys{db="db0"} 3"#,
        "# TYPE redis_keyspace_hits_total counter",
        "redis_keyspace_hits_total 2",
        "redis_connected_clients 1",
        "redis_connections_received_total 0",
        "redis_rdb_last_bgsave_status 1",
        r#"redis_commands_total{cmd="mset"} 1"#,
        r#"redis_errors_total{err="A\"}\\<b>"} 1"#,
        r#"darter_core_keys{core="0"} 2"#,
    ]);
    let metrics = server.read("/metrics", "");
    assert!(!metrics.contains(r#"cmd="info""#));
    let manual = include_str!("../../../docs/reference/monitoring.md");
    for line in metrics.lines().filter(|line| !line.starts_with('#')) {
        let (series, value) = line.rsplit_once(' ').expect("a sample has a value");
        assert!(value.parse::<f64>().is_ok(), "{line}");
        if let Some(name) = series.strip_prefix("darter_warning{name=\"") {
            let row = format!("| `{}` |", name.trim_end_matches("\"}"));
            assert!(manual.contains(&row), "the manual lacks {row}");
        }
    }
}

fn probe_during_a_script(time: Duration) {
    let mut server = Monitored::start("--busy-reply-threshold 10");
    let _runner = server.begin(&["EVAL", "while true do end", "0"]);
    server.until_unready("BUSY");
    let began = Instant::now();
    until("the script has run long enough", || {
        assert_eq!(server.get("/healthz", "").status, 200);
        began.elapsed() >= time
    });
    server.assert_metrics(&["darter_ready 0"]);
    server.run("SCRIPT KILL");
    server.until_metric("darter_ready 1");
}

#[test]
#[ignore = "starts processes"]
fn a_slow_script_leaves_the_server_healthy() {
    probe_during_a_script(Duration::ZERO);
}

#[test]
#[ignore = "takes over a minute"]
fn soak_a_script_of_over_a_minute_leaves_the_server_healthy() {
    probe_during_a_script(Duration::from_secs(65));
}

#[test]
#[ignore = "starts processes"]
fn no_request_waits_forever() {
    let server = Monitored::start("");
    server.until_ready();
    let silent = TcpStream::connect(server.http).expect("the server listens");
    let _sleeper = server.begin(&["DEBUG", "SLEEP", "1000"]);
    until("a scrape reports the problem", || {
        let metrics = server.read("/metrics", "");
        metrics.contains("\nredis_up 0")
            && metrics
                .contains(r#"darter_problem{name="clients_unanswered",severity="critical"} 1"#)
    });
    server.until_unready("HANGING Core");
    assert!(read_response(silent).is_none());
}

#[test]
#[ignore = "takes over a minute"]
fn soak_a_hanging_core_makes_the_server_unhealthy() {
    let server = Monitored::start("");
    let _sleeper = server.begin(&["DEBUG", "SLEEP", "1000"]);
    until("the probe fails", || {
        server.get("/healthz", "").status == 503
    });
}

#[test]
#[ignore = "starts processes"]
fn a_server_that_loads_is_not_ready() {
    let mut server = Monitored::start("--key-load-delay 1000");
    server.run("DEBUG POPULATE 200000");
    server.run("SAVE");
    server.server.kill();
    server.server.restart();
    server.until_metric("redis_loading_dump_file 1");
    server.until_unready("LOADING");
}

#[test]
#[ignore = "starts processes"]
fn a_server_with_a_full_disk_is_not_ready() {
    let mut server = Monitored::by(|port| {
        let options = [
            "--http-port",
            &port.to_string(),
            "--appendonly",
            "yes",
            "--rdbcompression",
            "no",
        ];
        Server::with_file_limit(1 << 20, 2, &options)
    });
    server.until_ready();
    let _writer = server.begin(&["SET", "k", &"v".repeat(2 << 20)]);
    server.until_unready("MISCONF Errors writing to the AOF");
    server.until_warning("append_only_failed", 1);
    server.server.lift_file_limit();
    server.until_ready();

    let scene = Scene::new("http-snapshot");
    server = Monitored::start(&format!("--dir {} --save 900 1", scene.folder().display()));
    server.until_ready();
    fs::create_dir(scene.path("dump.rdb")).expect("the folder can be created");
    server.run("BGSAVE");
    server.until_unready("MISCONF Redis is configured to save");
    server.until_warning("snapshot_failed", 1);
}

#[test]
#[ignore = "starts processes"]
fn a_replica_is_ready_from_its_first_data_on() {
    let primary = Monitored::start("");
    let port = primary.server.address().port();
    primary.server.freeze();
    let mut replica = Monitored::start(&format!("--replicaof 127.0.0.1 {port}"));
    replica.until_unready("SYNCING");
    primary.server.thaw();
    replica.until_ready();
    let link = format!(r#"redis_master_link_up{{master_host="127.0.0.1",master_port="{port}"}}"#);
    replica.assert_metrics(&[&format!("{link} 1")]);
    assert_eq!(replica.status()["primary"]["state"], "online");
    let address = replica.server.address().to_string();
    assert_eq!(primary.status()["replicas"][0]["address"], address);

    primary.server.kill();
    replica.until_metric(&format!("{link} 0"));
    replica.until_warning("primary_down", 1);
    replica.until_ready();
    replica.run("CONFIG SET replica-serve-stale-data no");
    replica.until_unready("MASTERDOWN");
}

#[test]
#[ignore = "starts processes"]
fn a_halted_replica_lags_and_delays_a_shutdown() {
    let mut primary = Monitored::start("--shutdown-timeout 1000 --repl-timeout 1000");
    let replica = Server::start(1);
    follow(&mut connect(replica.address()), primary.server.address());
    primary.run("SET k first");
    primary.run("WAIT 1 0");
    replica.freeze();
    primary.run("SET k second");
    primary.until_warning("replica_lags", 1);
    assert!(primary.status()["replicas"][0]["behind"].as_u64() > Some(0));
    primary.until_ready();
    primary.server.terminate();
    primary.until_unready("SHUTDOWN");
}

#[test]
#[ignore = "starts processes"]
fn a_node_is_ready_once_its_cluster_has_worked() {
    let bus = free_address().port();
    let mut node = Monitored::start(&format!("--cluster-enabled yes --cluster-port {bus}"));
    node.until_unready("CLUSTERDOWN");
    node.run("CLUSTER ADDSLOTSRANGE 0 16383");
    node.until_ready();
    node.run("CLUSTER DELSLOTSRANGE 100 199 300 16383");
    node.until_ready();
    node.assert_metrics(&["redis_cluster_state 0", "redis_cluster_slots_assigned 200"]);
    node.until_warning("cluster_down", 1);
    assert_eq!(
        node.status()["nodes"][0]["slots"],
        json!([[0, 99], [200, 299]])
    );
    node.run("ACL SETUSER viewer on >pw +info +slowlog|get");
    assert_eq!(node.get("/status.json", &login("viewer:pw")).status, 403);
    Monitored::start("--cluster-emulated yes").assert_metrics(&["redis_cluster_state 1"]);
}

#[test]
#[ignore = "starts processes"]
fn a_sentinel_reports_its_groups() {
    let (scene, server) = (Scene::new("http-sentinel"), Server::start(1));
    let (file, port) = (scene.path("sentinel.conf"), server.address().port());
    let mut sentinel = Monitored::by(|http| {
        let lines = format!("http-port {http}\nsentinel monitor <g> 127.0.0.1 {port} 2\n");
        fs::write(&file, lines).expect("the file can be written");
        Watcher::Darter.start(&file)
    });
    sentinel.until_ready();
    let labels =
        format!(r#"master_name="<g>",master_address="127.0.0.1:{port}",master_status="ok""#);
    sentinel.until_metric(&format!("redis_sentinel_master_status{{{labels}}} 1"));
    sentinel.until_warning("no_quorum", 1);
    assert_eq!(sentinel.status()["groups"][0]["name"], "<g>");
    sentinel.run("ACL SETUSER viewer on >pw +info");
    sentinel.read("/status.json", &login("viewer:pw"));
    server.kill();
    sentinel.run("SENTINEL SET <g> down-after-milliseconds 100");
    sentinel.until_warning("primary_down", 1);
}

#[test]
#[ignore = "starts processes"]
fn warnings_follow_their_causes() {
    let mut server = Monitored::start("--io-backend epoll");
    assert_eq!(server.status()["warnings"], json!([]));
    for (name, parameter, bad, good) in [
        ("memory_full", "maxmemory", "1", "1gb"),
        ("memory_limit_low", "maxmemory", "1000000gb", "0"),
        ("clients_full", "maxclients", "1", "100"),
        ("too_few_replicas", "min-replicas-to-write", "1", "0"),
        ("no_password", "protected-mode", "no", "yes"),
    ] {
        server.run(&format!("CONFIG SET {parameter} {bad}"));
        server.until_warning(name, 1);
        let remedy = server.status()["warnings"][0]["remedy"].to_string();
        assert!(remedy.contains(parameter), "{remedy}");
        server.run(&format!("CONFIG SET {parameter} {good}"));
        server.until_warning(name, 0);
    }
    server.run("SET job 1");
    server.run("CONFIG SET maxmemory-protect db:0 maxmemory 1");
    server.until_warning("memory_protected", 1);
    server.until_metric("darter_protected_keys 1");
    server.run("DEL job");
    server.until_warning("memory_protected", 0);
    let scene = Scene::new("http-epoll");
    let confined = Monitored::by(|port| {
        let options = ["--io-backend", "auto", "--http-port", &port.to_string()];
        Server::by(without_io_uring(scene.folder(), 1), 1, &options)
    });
    confined.until_warning("no_io_uring", 1);
    let metrics = confined.read("/metrics", "");
    assert!(
        !metrics
            .lines()
            .any(|it| it.starts_with("darter_warning") && it.ends_with(" 1"))
    );
}

#[test]
#[ignore = "starts processes"]
fn refused_writes_and_lost_replicas_are_reported_until_a_reset() {
    let mut server = Monitored::start("--maxmemory 2mb --maxmemory-policy volatile-lru");
    let replica = Monitored::start(&format!(
        "--replicaof 127.0.0.1 {}",
        server.server.address().port()
    ));
    until("the replica is online", || {
        server.status()["replicas"][0]["state"] == "online"
    });
    server.until_warning("redundancy_lost", 0);
    assert!((0..100).any(|it| {
        ask(&mut server.client, &format!("SETRANGE {it} 100000 x"))
            .to_string()
            .contains("OOM")
    }));
    server.assert_metrics(&[
        r#"darter_problem{name="out_of_memory",severity="critical"} 1"#,
        r#"darter_warning{name="memory_full"} 1"#,
    ]);
    assert_eq!(server.status()["errors"][0]["code"], "OOM");
    replica.server.kill();
    server.until_warning("redundancy_lost", 1);
    server.run("CONFIG RESETSTAT");
    server.until_warning("redundancy_lost", 0);
    server.until_warning("out_of_memory", 0);
}

#[test]
#[ignore = "starts processes"]
fn an_analysis_finds_what_fills_the_memory_while_partitions_move() {
    let mut server = Monitored::start("--cores 16 --shuffle-cores-us 2000");
    for line in [
        "DEBUG POPULATE 200000 user 100",
        "DEBUG POPULATE 100000 secret 10",
        "SELECT 3",
        "SETRANGE user:<b> 3000000 x",
        "ACL SETUSER viewer on >pw +info +slowlog|get",
    ] {
        server.run(line);
    }
    let memory = &server.analysis(LOCAL)["memory"];
    for (at, (prefix, keys)) in [("user:", 200_000.0), ("secret:", 100_000.0)]
        .into_iter()
        .enumerate()
    {
        let found = &memory["prefixes"]["children"][at];
        let error = found["keys"].as_f64().expect("it is a number") / keys - 1.0;
        assert!(found["prefix"] == prefix && error.abs() < 0.05, "{memory}");
    }
    let largest = &memory["largest"][0];
    assert_eq!(
        (&largest["key"], &largest["db"]),
        (&json!("user:<b>"), &json!(3))
    );
    assert_eq!(
        largest["bytes"].to_string(),
        ask(&mut server.client, "MEMORY USAGE user:<b>").to_string()
    );

    let viewer = login("viewer:pw");
    let denied = server.analysis(&viewer);
    assert!(
        denied["memory"].is_null() && denied["traffic"] == json!({ "keys": null, "clients": null }),
        "{denied}"
    );
    server.run("ACL SETUSER viewer +scan +memory|usage +hotkeys|get +client|list ~user:*");
    let mut worker = connect(server.server.address());
    ask(&mut worker, "CLIENT SETNAME worker");
    let allowed = until_some("an analysis sees the commands", || {
        std::thread::scope(|scope| {
            let analysis = scope.spawn(|| server.analysis(&viewer));
            while !analysis.is_finished() {
                ask(&mut worker, "MGET secret:1 secret:1 user:7");
            }
            analysis
                .join()
                .ok()
                .filter(|it| it["traffic"]["keys"][0]["key"] == "user:7")
        })
    });
    assert_eq!(allowed["traffic"]["clients"][0]["name"], "worker");
    assert_eq!(
        allowed["memory"]["prefixes"]["children"][0]["prefix"],
        "user:"
    );
    assert!(!allowed.to_string().contains("secret"), "{allowed}");
}

#[test]
#[ignore = "starts processes"]
fn an_analysis_covers_the_databases_that_its_viewer_may_scan() {
    let mut server = Monitored::start("");
    for line in [
        "SET secret 1",
        "SELECT 1",
        "SET own 1",
        "ACL SETUSER viewer on >pw ~* db=1 +@all (~* +memory|usage)",
    ] {
        server.run(line);
    }
    let memory = &server.analysis(&login("viewer:pw"))["memory"];
    assert_eq!(memory["largest"][0]["key"], "own");
    assert!(!memory.to_string().contains("secret"), "{memory}");
}

#[test]
#[ignore = "starts processes"]
fn the_page_needs_a_user_who_may_see_its_data() {
    let mut server = Monitored::start("");
    server.run("ACL SETUSER viewer on >p:w +info +slowlog|get");
    server.run("ACL SETUSER scraper on >pw +info");
    server.run("ACL SETUSER former off >pw +@all");
    server.run("ACL SETUSER default -slowlog");
    assert_eq!(server.get("/status.json", LOCAL).status, 401);
    server.run("ACL SETUSER default +@all");
    server.run("CONFIG SET requirepass secret");
    for path in PAGE_PATHS {
        let anonymous = server.get(path, LOCAL);
        assert_eq!(anonymous.status, 401);
        assert!(anonymous.head.contains("WWW-Authenticate: Basic"));
        for wrong in [
            "default:",
            "default:Secret",
            "secret",
            "x:secret",
            "former:pw",
        ] {
            assert_eq!(server.get(path, &login(wrong)).status, 401, "{wrong}");
        }
        assert_eq!(server.get(path, &login("scraper:pw")).status, 403);
        for right in ["default:secret", ":secret", "viewer:p:w"] {
            server.read(path, &login(right));
        }
    }
    let logged = ask(&mut server.client, "ACL LOG 1").to_string();
    assert!(
        logged.contains("HTTP") && logged.contains("former"),
        "{logged}"
    );
    assert!(count(&mut server.client, "stats", "acl_access_denied_auth") >= 4);

    server.read("/metrics", "");
    server.run("CONFIG SET http-metrics-auth yes");
    assert_eq!(server.get("/metrics", "").status, 401);
    server.read("/metrics", &login("scraper:pw"));
    server.read("/healthz", "");
    server.until_ready();
}

#[test]
#[ignore = "starts processes"]
fn renamed_commands_still_need_their_permissions() {
    let mut server = Monitored::start("--rename-command SLOWLOG SLOW");
    server.run("ACL SETUSER scraper on >pw +info");
    assert_eq!(server.get("/status.json", &login("scraper:pw")).status, 403);
    let removed = Monitored::by(|port| {
        Server::with_options(
            1,
            &[
                "--rename-command",
                "SLOWLOG",
                "",
                "--http-port",
                &port.to_string(),
            ],
        )
    });
    assert!(server.status()["slow"].is_array() && removed.status()["slow"].is_null());
}

#[test]
#[ignore = "starts processes"]
fn other_sites_cannot_use_the_page() {
    let mut server = Monitored::start("");
    let foreign = "Host: cache.test:9121\r\n";
    for path in PAGE_PATHS {
        assert_eq!(server.get(path, foreign).status, 403);
        assert_eq!(server.get(path, "").status, 403);
        let head = server.get(path, LOCAL).head;
        for part in [
            "default-src 'none'",
            "frame-ancestors 'none'",
            "nosniff",
            "no-store",
            "same-origin",
        ] {
            assert!(head.contains(part), "{head}");
        }
    }
    server.read("/metrics", foreign);
    for allowed in ["CACHE.test", "*"] {
        server.run(&format!("CONFIG SET http-hosts {allowed}"));
        server.read("/status.json", foreign);
    }
}

#[test]
#[ignore = "starts processes"]
fn the_page_gets_slow_commands_and_a_history() {
    let mut server = Monitored::start("--slowlog-log-slower-than 0");
    let key = ["<b>\"\u{e9}\n\u{202e}".as_bytes(), b"\xff"].concat();
    flush(server.client.queue_words(&[&b"GET"[..], &key]));
    let words = json!(["GET", "<b>\"\u{e9}\\x0a\\xe2\\x80\\xae\\xff"]);
    assert_eq!(server.status()["slow"][0]["words"], words);
    until("the charts show the commands", || {
        server.run("DEBUG SLEEP 0.02");
        let history = &server.status()["history"];
        let latest = |name: &str| history[name].as_array()?.last()?.as_f64();
        latest("commands") > Some(0.0)
            && latest("p99") > Some(10_000.0)
            && latest("used") > Some(0.0)
    });
}

#[test]
#[ignore = "starts processes"]
fn bad_requests_get_their_status() {
    let server = Monitored::start("");
    let long = format!("GET / HTTP/1.1\r\nCookie: {}\r\n\r\n", "a".repeat(16 << 10));
    for (request, status) in [
        (&b"*1\r\n$4\r\nPING\r\n"[..], 400),
        (b"\x16\x03\x01\xff\x00", 400),
        (b"POST /healthz HTTP/1.1\r\nContent-Length: 1\r\n\r\na", 405),
        (b"GET /dump.rdb HTTP/1.1\r\n\r\n", 404),
        (long.as_bytes(), 431),
        (b"GET /healthz?verbose HTTP/1.0\n\n", 200),
    ] {
        assert_eq!(server.send(request).status, status);
    }
    let head = server.send(b"HEAD /healthz HTTP/1.1\r\n\r\n");
    assert!(head.head.contains("Content-Length: 3\r\n") && head.body.is_empty());
}

#[test]
#[ignore = "starts processes"]
fn slow_connections_do_not_lock_out_a_probe() {
    let server = Monitored::start("");
    let begin = || {
        let mut socket = TcpStream::connect(server.http).ok()?;
        socket.write_all(b"GET /hea").ok().map(|()| socket)
    };
    let finish = |mut socket: TcpStream| {
        socket.write_all(b"lthz HTTP/1.1\r\n\r\n").ok()?;
        read_response(socket).filter(|response| response.status == 200)
    };
    until_some("a probe passes slow connections", || {
        let mut slow: Vec<_> = (0..200).map(|_| begin()).collect::<Option<_>>()?;
        finish(begin()?)?;
        assert!(finish(slow.remove(0)).is_none(), "the oldest has made room");
        // This one is still open, so the probe has not waited for a timeout.
        finish(slow.remove(100))
    });
}

#[test]
#[ignore = "starts processes"]
fn the_port_follows_its_parameters() {
    let other = |server: &Monitored| TcpStream::connect(("127.0.0.2", server.http.port()));
    assert!(other(&Monitored::start("")).is_err());
    let server = Monitored::by(|port| {
        Server::with_options(
            2,
            &["--http-port", &port.to_string(), "--http-bind", "127.0.0.2"],
        )
    });
    assert!(other(&server).is_ok() && TcpStream::connect(server.http).is_err());

    let (scene, taken) = (Scene::new("http-ports"), free_address());
    let _owner = TcpListener::bind(taken).expect("the port is free");
    let (file, port) = (scene.path("sentinel.conf"), taken.port());
    let lines = format!(
        "bind 127.0.0.1\nport {}\nhttp-port {port}\n",
        free_address().port()
    );
    fs::write(&file, lines).expect("the file can be written");
    for (more, message) in [
        (&["--cores", "1"], "correct http-port or http-bind"),
        (&["--with-sentinel", &file], "is the server's http-port"),
    ] {
        let options = [
            "--bind",
            "127.0.0.1",
            "--http-port",
            &port.to_string(),
            "--dir",
            &scene.path(""),
        ];
        let (status, output) = run_to_end(&[&options[..], more].concat());
        assert!(status == 1 && output.contains(message), "{output}");
    }
}
