//! Starting the real binary: unsupported options, low limits, and the visible properties of the process.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::bytes;
use darter_tests::real::harm::{filtered, killed_after, limited};
use darter_tests::real::replicas::{count, follow, info, until, until_linked};
use darter_tests::real::watched::Watcher;
use darter_tests::real::{
    Client, Reply, Scene, Server, free_address, named, run_to_end, run_words, tool,
};

fn read(scene: &Scene, name: &str) -> String {
    std::fs::read_to_string(scene.path(name)).unwrap_or_default()
}

fn parameter(client: &mut Client, name: &str) -> String {
    let reply = ask(client, &format!("CONFIG GET {name}"));
    let value = reply.elements().get(1).cloned();
    String::from_utf8(bytes(value.unwrap_or_else(|| panic!("{reply}")))).expect("UTF-8")
}

/// Contents of a file of the server in `/proc`.
fn of_process(client: &mut Client, file: &str) -> String {
    let id = info(client, "server", "process_id");
    std::fs::read_to_string(format!("/proc/{id}/{file}")).expect("the process runs")
}

#[test]
#[ignore = "starts processes"]
fn unsupported_features_prevent_the_start() {
    for (options, why) in [
        (&["--tls-port", "6390"][..], "No tls-cert-file configured!"),
        (
            &["--tls-replication", "yes"],
            "No tls-cert-file configured!",
        ),
        (&["--tls-cluster", "yes"], "No tls-cert-file configured!"),
        (&["--loadmodule", "/m.so"], "can't load modules"),
    ] {
        let (status, text) = run_to_end(options);
        assert!(
            status == 1 && text.contains(why),
            "{options:?}: {status} {text}"
        );
    }
}

#[test]
#[ignore = "starts processes"]
fn redis_check_programs_are_supported() {
    for name in ["redis-check-rdb", "/usr/bin/redis-check-aof"] {
        let (status, text) = run_words(named(name), &["/no/such/file"]);
        assert_eq!((status, &text), (2, &tool(&["check", "/no/such/file"]).1));
    }
}

#[test]
#[ignore = "starts processes"]
fn a_log_that_is_cut_short_is_repaired_if_the_operator_agrees() {
    let scene = Scene::new("repair");
    let (path, whole) = (scene.path("log.aof"), "*1\r\n$4\r\nPING\r\n");
    let begun = format!("{whole}*1\r\n$5\r\nMULTI\r\n{whole}");
    for (answer, status, left) in [("", 1, &*begun), ("n\n", 1, &*begun), ("y\n", 0, whole)] {
        std::fs::write(&path, &begun).expect("there is room");
        let mut command = named("redis-check-aof");
        command.args(["--fix", &path]).stdin(Stdio::piped());
        let mut process = command.stdout(Stdio::null()).spawn().expect("it runs");
        let mut input = process.stdin.take().expect("it is a pipe");
        input.write_all(answer.as_bytes()).expect("it reads");
        drop(input);
        let ended = process.wait().expect("it ends");
        assert_eq!(ended.code(), Some(status), "{answer:?}");
        assert_eq!(read(&scene, "log.aof"), left, "{answer:?}");
    }
}

#[test]
#[ignore = "starts processes"]
fn check_names_the_repair_of_a_log_that_ends_in_zeros() {
    let scene = Scene::new("zeros");
    let path = scene.path("log.aof");
    std::fs::write(&path, "*1\r\n$4\r\nPING\r\n\0\0\0\0").expect("there is room");
    let (status, text) = tool(&["check", &path]);
    assert_eq!(status, 1);
    assert!(
        text.contains("--fix` truncates it to its first 14 bytes"),
        "{text}"
    );
}

#[test]
#[ignore = "starts processes"]
fn the_soft_limit_of_open_files_is_raised() {
    let command = limited(&["--nofile=64:2000"]);
    let server = Server::by(command, 2, &["--maxclients", "300"]);
    let mut clients: Vec<Client> = (0..200).map(|_| connect(server.address())).collect();
    for client in &mut clients {
        assert_eq!(ask(client, "PING"), Reply::Simple("PONG".into()));
    }
    assert_eq!(parameter(&mut clients[0], "maxclients"), "300");
}

#[test]
#[ignore = "starts processes"]
fn maxclients_is_reduced_to_the_hard_limit() {
    let scene = Scene::new("files");
    let log = scene.path("log");
    let command = limited(&["--nofile=256:256"]);
    let server = Server::by(command, 2, &["--logfile", &log]);
    let mut client = connect(server.address());
    let most = parameter(&mut client, "maxclients");
    let number: u32 = most.parse().expect("the limit is a number");
    assert!((150..256).contains(&number), "{most}");
    assert!(read(&scene, "log").contains(&format!("reduced to {most}")));
    let refused = ask(&mut client, "CONFIG SET maxclients 5000").to_string();
    assert!(refused.contains(&format!("try with {most}")), "{refused}");
    assert_eq!(parameter(&mut client, "maxclients"), most);
    assert!(ask(&mut client, "CONFIG SET maxclients 100").is_ok());
    let (status, text) = run_words(limited(&["--nofile=40:40"]), &["--port", "0"]);
    assert!(status == 1 && text.contains("ulimit -n"), "{status} {text}");
}

#[test]
#[ignore = "starts processes"]
fn many_cores_need_little_locked_memory() {
    let command = limited(&["--memlock=2097152:2097152"]);
    let server = Server::by(command, 24, &[]);
    let mut client = connect(server.address());
    for key in 0..100 {
        assert!(ask(&mut client, &format!("SET {key} 1")).is_ok());
    }
    assert_eq!(ask(&mut client, "DBSIZE"), Reply::Integer(100));
}

#[test]
#[ignore = "starts processes"]
fn the_server_survives_a_system_call_filter() {
    let scene = Scene::new("filter");
    let options = ["--logfile", &scene.path("log"), "--server_cpulist", "0"];
    let server = Server::by(filtered(scene.folder()), 2, &options);
    let mut client = connect(server.address());
    assert!(ask(&mut client, "SET key value").is_ok());
    assert!(ask(&mut client, "SAVE").is_ok());
    assert_eq!(
        count(&mut client, "persistence", "rdb_changes_since_last_save"),
        0
    );
    let log = read(&scene, "log");
    assert_eq!(log.matches("A system call filter").count(), 1, "{log}");
}

#[test]
#[ignore = "starts processes"]
fn the_title_of_the_process_names_its_address() {
    let server = Server::with_options(1, &[]);
    let mut client = connect(server.address());
    let title = of_process(&mut client, "cmdline");
    let wanted = format!(" {}\0", server.address());
    assert!(title.ends_with(&wanted), "{title:?}");
    assert!(ask(&mut client, "CONFIG SET proc-title-template main-{port}").is_ok());
    let wanted = format!("main-{}\0", server.address().port());
    assert_eq!(of_process(&mut client, "cmdline"), wanted);
    let server = Server::with_options(1, &["--set-proc-title", "no"]);
    let title = of_process(&mut connect(server.address()), "cmdline");
    assert!(title.contains("\0--set-proc-title\0no\0"), "{title:?}");
}

#[test]
#[ignore = "starts processes"]
fn the_out_of_memory_score_follows_the_role() {
    let options = [
        "--oom-score-adj",
        "yes",
        "--oom-score-adj-values",
        "10 20 30",
    ];
    let base = std::fs::read_to_string("/proc/self/oom_score_adj").expect("the file exists");
    let base: i32 = base.trim().parse().expect("the value is a number");
    let server = Server::with_options(2, &options);
    let mut client = connect(server.address());
    let mut check = |command: &str, wanted: i32| {
        assert!(ask(&mut client, command).is_ok(), "{command}");
        let score = of_process(&mut client, "oom_score_adj");
        assert_eq!(score.trim(), wanted.to_string(), "{command}");
    };
    check("SET a 1", base + 10);
    check("REPLICAOF 127.0.0.1 1", base + 20);
    check("REPLICAOF NO ONE", base + 10);
    check("CONFIG SET oom-score-adj absolute", 10);
    check("CONFIG SET oom-score-adj no", base);
}

#[test]
#[ignore = "starts processes"]
fn redis_reads_what_config_rewrite_writes() {
    let scene = Scene::new("rewrite");
    let file = scene.path("redis.conf");
    std::fs::write(&file, "maxmemory 100mb\n").expect("the file can be written");
    // The file must be the first argument, before all options.
    let mut command = named("darter");
    command.arg(&file);
    let server = Server::run(command, &["--hz", "20"]);
    let mut client = connect(server.address());
    assert!(ask(&mut client, "CONFIG REWRITE").is_ok());
    let text = read(&scene, "redis.conf");
    for own in ["cores", "rdb-version", "pubsub-gather-ms"] {
        assert!(!text.contains(own), "{text}");
    }
    let mut command = Command::new("redis-server");
    command.arg(&file);
    // The file contains the directory of the first server, which only exists while that runs.
    let redis = Server::run(command, &["--dir", &scene.path("")]);
    assert_eq!(parameter(&mut connect(redis.address()), "hz"), "20");
}

#[test]
#[ignore = "starts processes"]
fn a_replica_gets_no_older_file_if_the_path_changes_during_its_snapshot() {
    let options = [
        "--enable-protected-configs",
        "yes",
        "--enable-debug-command",
        "yes",
    ];
    for (away, back) in [
        ("dbfilename other.rdb", "dbfilename dump.rdb"),
        ("dir other", "dir .."),
    ] {
        let servers = [(); 2].map(|()| Server::with_options(2, &options));
        let [mut primary, mut replica] = servers.each_ref().map(|server| connect(server.address()));
        let other = PathBuf::from(parameter(&mut primary, "dir")).join("other");
        std::fs::create_dir(&other).expect("the directory can be created");
        let slow = format!("CONFIG SET {away} repl-diskless-sync no rdb-key-save-delay 100000");
        for command in ["SAVE", "DEBUG POPULATE 10000", slow.as_str()] {
            assert!(ask(&mut primary, command).is_ok(), "{command}");
        }
        let folder = PathBuf::from(parameter(&mut primary, "dir"));
        let temp = folder.join(format!(
            "temp-{}.rdb",
            info(&mut primary, "server", "process_id")
        ));
        let port = servers[0].address().port();
        ask(&mut replica, &format!("REPLICAOF 127.0.0.1 {port}"));
        until("the snapshot is being written", || temp.exists());
        assert!(
            ask(
                &mut primary,
                &format!("CONFIG SET {back} rdb-key-save-delay 0")
            )
            .is_ok()
        );
        until_linked(&mut replica);
        assert_eq!(
            ask(&mut replica, "DBSIZE"),
            Reply::Integer(10_000),
            "{back}"
        );
        assert!(!temp.exists(), "{back}");
    }
}

#[test]
#[ignore = "starts processes"]
fn snapshots_for_replicas_are_deleted_without_persistence() {
    let options = ["--rdb-del-sync-files", "yes", "--repl-diskless-sync", "no"];
    let options = [&options[..], &["--save", ""]].concat();
    let servers = [(); 2].map(|()| Server::with_options(2, &options));
    let [mut primary, mut replica] = servers.each_ref().map(|server| connect(server.address()));
    assert!(ask(&mut primary, "SET key value").is_ok());
    follow(&mut replica, servers[0].address());
    assert_eq!(ask(&mut replica, "DBSIZE"), Reply::Integer(1));
    for client in [&mut primary, &mut replica] {
        let file = PathBuf::from(parameter(client, "dir")).join("dump.rdb");
        assert!(!file.exists(), "{}", file.display());
    }
}

/// Starts a server that is killed after this number of steps, or else when it serves. Returns true in the first case.
fn is_killed_while_starting(scene: &Scene, steps: usize, options: &[&str]) -> bool {
    let (fault, address) = (scene.folder().join("fault"), free_address());
    let mut command = killed_after(steps, scene.folder(), &fault);
    command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string()]);
    command.args(["--cluster-port", &free_address().port().to_string()]);
    let mut process = command
        .args(options)
        .stdout(Stdio::null())
        .spawn()
        .expect("it starts");
    until("the server serves, or is killed", || {
        let reply = Client::connect(address).and_then(|mut client| client.ask("DBSIZE"));
        fault.exists() || reply.is_ok_and(|reply| reply.number().is_some())
    });
    process
        .kill()
        .and_then(|()| process.wait())
        .expect("it ends");
    fault.exists()
}

#[test]
#[ignore = "starts processes"]
fn a_first_start_can_be_killed_at_any_step() {
    let source = Scene::new("first-snapshot");
    let server = Server::with_options(1, &["--dir", &source.path("")]);
    for command in ["SET a 1", "SAVE"] {
        assert!(ask(&mut connect(server.address()), command).is_ok());
    }
    for (feature, has_snapshot) in [
        ("--appendonly", false),
        ("--appendonly", true),
        ("--cluster-enabled", false),
    ] {
        for steps in 0.. {
            let scene = Scene::new("first-start");
            if has_snapshot {
                std::fs::copy(source.path("dump.rdb"), scene.path("dump.rdb"))
                    .expect("there is room");
            }
            let options = ["--dir", &scene.path(""), feature, "yes"];
            if !is_killed_while_starting(&scene, steps, &options) {
                assert!(steps > 1, "{feature} has written no file");
                break;
            }
            let (status, text) = tool(&["check", &scene.path("")]);
            assert_ne!(status, 1, "{text}");
            let bus = ["--cluster-port", &free_address().port().to_string()];
            let server = Server::with_options(2, &[&options[..], &bus].concat());
            let mut client = connect(server.address());
            until("the load ends", || {
                info(&mut client, "persistence", "loading") == "0"
            });
            assert_eq!(
                ask(&mut client, "DBSIZE").number(),
                Some(has_snapshot.into()),
                "{feature} {steps}"
            );
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn sigterm_does_not_cut_a_crash_report_short() {
    let scene = Scene::new("crash-report");
    let mut server = Server::with_options(1, &["--logfile", &scene.path("log")]);
    let id = info(&mut connect(server.address()), "server", "process_id");
    assert_eq!(run_words(Command::new("kill"), &["-ABRT", &id]).0, 0);
    until("the report begins", || {
        read(&scene, "log").contains("BUG REPORT START")
    });
    server.terminate();
    until("the server ends", || !server.is_alive());
    let log = read(&scene, "log");
    assert!(
        log.contains("on_fault") && log.contains("BUG REPORT END"),
        "{log}"
    );
}

#[test]
#[ignore = "starts processes"]
fn a_lost_manifest_is_logged_even_without_appendonly() {
    let scene = Scene::new("lost-manifest");
    let options = ["--dir", &scene.path(""), "--logfile", "log"];
    let start = |has_log| {
        let server = Server::with_options(1, &[&options[..], &["--appendonly", has_log]].concat());
        ask(&mut connect(server.address()), "PING");
        read(&scene, "log").contains("no manifest")
    };
    assert!(!start("yes") && !start("no"));
    std::fs::remove_file(scene.path("appendonlydir/appendonly.aof.manifest")).expect("it exists");
    assert!(start("no"));
}

/// The events in a log of `log-format json`. A line that is still being written is left out.
fn events(scene: &Scene, name: &str) -> Vec<serde_json::Value> {
    let log = read(scene, name);
    let lines = log
        .split_inclusive('\n')
        .filter(|line| line.ends_with('\n'));
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|why| panic!("{why}: {line}"));
    lines.map(parse).collect()
}

/// Waits for an event whose message begins with this text.
fn event(scene: &Scene, name: &str, beginning: &str) -> serde_json::Value {
    let is_wanted = |event: &serde_json::Value| {
        event["message"]
            .as_str()
            .is_some_and(|message| message.starts_with(beginning))
    };
    let find = || events(scene, name).into_iter().find(is_wanted);
    until(beginning, || find().is_some());
    find().expect("the log only grows")
}

#[test]
#[ignore = "starts processes"]
fn a_json_log_has_only_objects_and_names_peers_clients_and_files() {
    let scene = Scene::new("json-log");
    let start = |name: &str| {
        let log = scene.path(name);
        let options = [
            "--logfile",
            &log,
            "--log-format",
            "json",
            "--always-show-logo",
            "yes",
            "--appendonly",
            "yes",
            "--io-backend",
            "epoll",
        ];
        Server::with_options(3, &options)
    };
    let (primary, mut replica) = (start("primary"), start("replica"));
    let started = event(&scene, "primary", "Cores: ");
    assert!(
        started["cores"].as_u64() >= Some(3) && started["network"] == "epoll",
        "{started}"
    );
    assert!(event(&scene, "primary", "Creating AOF incr file")["file"].is_string());

    follow(&mut connect(replica.address()), primary.address());
    let connecting = event(&scene, "replica", "Connecting to MASTER");
    assert_eq!(connecting["peer"], primary.address().to_string());
    assert_eq!(connecting["role"], "replica");
    let synced = event(&scene, "primary", "Synchronization with replica");
    assert_eq!(synced["peer"], replica.address().to_string());

    let loaded = event(&scene, "replica", "Done loading RDB");
    assert!(loaded["file"].is_string(), "{loaded}");
    let mut operator = connect(replica.address());
    assert!(ask(&mut operator, "REPLICAOF NO ONE").is_ok());
    assert_eq!(
        event(&scene, "replica", "MASTER MODE")["client"].as_i64(),
        ask(&mut operator, "CLIENT ID").number()
    );

    let mut client = connect(primary.address());
    ask(
        &mut client,
        r#"EVAL redis.log(3,'a'..string.char(10,34,92)) 0"#,
    );
    assert_eq!(event(&scene, "primary", "a\n")["message"], "a\n\"\\");
    let id = ask(&mut client, "CLIENT ID").number();
    assert!(client.ask("POST / HTTP/1.1").is_err());
    let attack = event(&scene, "primary", "Possible SECURITY ATTACK");
    assert_eq!(
        (attack["client"].as_i64(), &attack["level"]),
        (id, &"warning".into())
    );

    let pid = connecting["pid"].to_string();
    assert_eq!(run_words(Command::new("kill"), &["-ABRT", &pid]).0, 0);
    until("the crash", || !replica.is_alive());
    event(&scene, "replica", "launch::crash::on_fault");
    event(&scene, "replica", "=== DARTER BUG REPORT END");
}

#[test]
#[ignore = "starts processes"]
fn the_format_of_the_log_changes_at_run_time() {
    let scene = Scene::new("logfmt");
    let server = Server::with_options(1, &["--logfile", &scene.path("log")]);
    let mut client = connect(server.address());
    let set = "CONFIG SET log-format logfmt log-timestamp-format milliseconds";
    assert!(ask(&mut client, set).is_ok());
    ask(&mut client, "EVAL redis.log(2,'text') 0");
    let line = r#"(?m)^pid=\d+ role=primary timestamp="\d{13}" level=notice message="text"$"#;
    let log = read(&scene, "log");
    assert!(regex::Regex::new(line).unwrap().is_match(&log), "{log}");
    assert!(!ask(&mut client, "CONFIG SET log-format xml").is_ok());
}

#[test]
#[ignore = "starts processes"]
fn a_failed_start_writes_only_json_and_its_reason_once() {
    let scene = Scene::new("json-failure");
    std::fs::write(scene.path("bad"), "nonsense\n").expect("there is room");
    std::fs::create_dir(scene.path("aof")).expect("there is room");
    std::fs::copy(scene.path("bad"), scene.path("aof/appendonly.aof.manifest")).expect("it exists");
    let node = format!(
        "--cluster-enabled yes --cluster-config-file bad --bind 127.0.0.1 --port {} --cluster-port {}",
        free_address().port(),
        free_address().port()
    );
    for (options, reason, file) in [
        ("--dbfilename bad", "Fatal error", Some("bad")),
        ("--dbfilename bad --logfile log", "Fatal error", Some("bad")),
        (
            "--dbfilename bad --loglevel nothing",
            "Fatal error",
            Some("bad"),
        ),
        (
            "--appendonly yes --appenddirname aof",
            "manifest",
            Some("aof"),
        ),
        ("--aclfile bad", "ACL", Some("bad")),
        (&node, "cluster config", Some("bad")),
        ("--rename-command nothing other", "No such command", None),
    ] {
        let dir = scene.path("");
        let mut words = vec!["--dir", &dir, "--log-format", "json"];
        words.extend(options.split(' '));
        let (status, output) = run_to_end(&words);
        std::fs::write(scene.path("output"), &output).expect("there is room");
        let mut found = events(&scene, "output");
        found.retain(|event| event["message"].to_string().contains(reason));
        assert_eq!((status, found.len()), (1, 1), "{options}: {output}");
        assert_eq!(found[0]["file"].as_str(), file, "{options}: {output}");
    }
}

#[test]
#[ignore = "starts processes"]
fn the_json_log_of_a_sentinel_names_peers_and_scripts() {
    let scene = Scene::new("json-sentinel");
    let server = Server::start(1);
    let script = scene.path("notify");
    std::fs::write(&script, "#!/bin/sh\necho one\necho two >&2\nexit 2\n").expect("there is room");
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    std::fs::set_permissions(&script, mode).expect("the test owns it");
    let lines = format!(
        "log-format json\nlogfile {}\nsentinel monitor group 127.0.0.1 {} 1\nsentinel notification-script group {script}\n",
        scene.path("log"),
        server.address().port()
    );
    std::fs::write(scene.path("sentinel.conf"), lines).expect("there is room");
    let _sentinel = Watcher::Darter.start(&scene.path("sentinel.conf"));

    let monitored = event(&scene, "log", "+monitor");
    assert_eq!(monitored["peer"], server.address().to_string());
    assert_eq!(monitored["role"], "sentinel");
    let output = format!("Output of the script {script}: one\ntwo");
    for beginning in [&output, "Script ", "-script-error"] {
        assert_eq!(event(&scene, "log", beginning)["file"], script);
    }
}

#[test]
#[ignore = "starts processes"]
fn soak_the_json_log_of_a_cluster_names_the_node_that_is_missing() {
    let scene = Scene::new("json-cluster");
    let start = |name: &str, bus: u16| {
        let log = scene.path(name);
        let options = format!(
            "--log-format json --cluster-enabled yes --cluster-port {bus} --cluster-node-timeout 1000"
        );
        let options = options.split(' ').chain(["--logfile", &log]);
        Server::with_options(1, &Vec::from_iter(options))
    };
    let bus = free_address().port();
    let owner = start("owner", bus);
    let other = start("other", free_address().port());
    let mut client = connect(owner.address());
    assert!(ask(&mut client, "CLUSTER ADDSLOTSRANGE 0 16383").is_ok());
    let id = String::from_utf8(bytes(ask(&mut client, "CLUSTER MYID"))).expect("UTF-8");
    let mut client = connect(other.address());
    let meet = format!("CLUSTER MEET 127.0.0.1 {} {bus}", owner.address().port());
    assert!(ask(&mut client, &meet).is_ok());
    event(&scene, "other", "Cluster state changed: ok");

    owner.kill();
    assert_eq!(
        event(&scene, "other", "The cluster has been down")["node"],
        id
    );
}
