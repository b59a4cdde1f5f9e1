//! The real binary as a Sentinel: its configuration file, its commands, and the files that it must not touch.

use std::collections::BTreeSet;
use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::replicas::{info, until};
use darter_tests::real::watched::Watcher;
use darter_tests::real::{
    Cable, Client, Reply, Scene, Server, free_address, named, run_to_end, run_words,
};

/// Writes a configuration that monitors `server` as `group`, and returns its path.
fn configure(scene: &Scene, server: &Server) -> String {
    let file = scene.path("sentinel.conf");
    let port = server.address().port();
    // Programs save their working directory, which is deleted when a Sentinel of these tests ends.
    let dir = scene.folder().display();
    let lines = format!("# our group\nsentinel monitor group 127.0.0.1 {port} 1\ndir {dir}\n");
    fs::write(&file, lines).expect("the file can be written");
    file
}

fn append(file: &str, lines: &str) {
    let old = fs::read_to_string(file).expect("the file exists");
    fs::write(file, old + lines).expect("the file can be written");
}

fn texts(reply: &Reply) -> BTreeSet<String> {
    reply.elements().iter().map(Reply::to_string).collect()
}

/// True if the Sentinel has received INFO from the primary of its group.
fn knows_primary(client: &mut Client) -> bool {
    let fields = ask(client, "SENTINEL MASTER group").to_string();
    fields.contains("\"role-reported\", \"master\"") && !fields.contains("\"runid\", \"\"")
}

#[test]
#[ignore = "starts processes"]
fn redis_sentinel_and_ours_continue_with_the_same_file() {
    let (scene, server) = (Scene::new("sentinel-file"), Server::start(1));
    let file = configure(&scene, &server);
    let mut ids = Vec::new();
    for watcher in [
        Watcher::Darter,
        Watcher::Redis,
        Watcher::Darter,
        Watcher::Redis,
    ] {
        let sentinel = watcher.start(&file);
        let mut client = connect(sentinel.address());
        until("the primary is known", || knows_primary(&mut client));
        ids.push(ask(&mut client, "SENTINEL MYID").to_string());
        let quorum = format!("SENTINEL SET group quorum {}", ids.len() + 1);
        assert!(ask(&mut client, &quorum).is_ok());
        let text = fs::read_to_string(&file).expect("the file exists");
        let line = format!(
            "# our group\nsentinel monitor group 127.0.0.1 {} ",
            server.address().port()
        );
        assert!(text.starts_with(&line), "{watcher:?}: {text}");
        assert!(
            text.contains(&format!("{line}{}\n", ids.len() + 1)),
            "{text}"
        );
    }
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
}

/// Save points are on by default, and side-cars share the folder of their server.
#[test]
#[ignore = "starts processes"]
fn a_sentinel_leaves_the_files_of_a_server_alone() {
    let (scene, server) = (Scene::new("sentinel-files"), Server::start(1));
    let file = configure(&scene, &server);
    fs::create_dir(scene.path("appendonlydir")).expect("the folder is empty");
    let files = [
        "dump.rdb",
        "temp-1.rdb",
        "appendonlydir/appendonly.aof.manifest",
    ];
    for name in files {
        fs::write(scene.path(name), name).expect("the file can be written");
    }
    append(&file, "save 1 0\nappendonly yes\n");
    let mut sentinel = Watcher::Darter.start(&file);
    let mut client = connect(sentinel.address());
    until("the primary is known", || knows_primary(&mut client));
    let _ = client.ask("SHUTDOWN SAVE");
    until("the process has ended", || !sentinel.is_alive());
    for name in files {
        assert_eq!(
            fs::read_to_string(scene.path(name)).ok().as_deref(),
            Some(name)
        );
    }
    let names = ["appendonlydir", "dump.rdb", "sentinel.conf", "temp-1.rdb"];
    assert_eq!(scene.names(""), names);
    assert_eq!(scene.names("appendonlydir"), ["appendonly.aof.manifest"]);
}

#[test]
#[ignore = "starts processes"]
fn its_commands_are_those_of_redis_sentinel() {
    let (scene, server) = (Scene::new("sentinel-commands"), Server::start(1));
    let file = configure(&scene, &server);
    let [ours, theirs] = [Watcher::Darter, Watcher::Redis].map(|watcher| {
        let sentinel = watcher.start(&file);
        let mut client = connect(sentinel.address());
        assert_eq!(ask(&mut client, "COMMAND COUNT"), Reply::Integer(15));
        assert_eq!(info(&mut client, "server", "redis_mode"), "sentinel");
        for command in ["GET a", "CONFIG GET port", "MULTI", "DEBUG SLEEP 0"] {
            let reply = ask(&mut client, command).to_string();
            assert!(
                reply.starts_with("-ERR unknown command"),
                "{command}: {reply}"
            );
        }
        assert_eq!(
            ask(&mut client, "ROLE").to_string(),
            "[\"sentinel\", [\"group\"]]"
        );
        texts(&ask(&mut client, "COMMAND LIST"))
    });
    let newer: Vec<&String> = ours.difference(&theirs).collect();
    // Redis 7.2 has this subcommand, 7.0 has not.
    assert!(
        newer.is_empty() || newer == ["\"client|setinfo\""],
        "{newer:?}"
    );
    assert_eq!(theirs.difference(&ours).count(), 0, "{theirs:?}");
}

#[test]
#[ignore = "starts processes"]
fn a_wrong_start_is_explained() {
    let scene = Scene::new("sentinel-start");
    let file = scene.path("sentinel.conf");
    let lines = "port 0\nsentinel monitor group 127.0.0.1 6379 none\n";
    fs::write(&file, lines).expect("the file can be written");
    let sentinel = || named("/usr/bin/redis-sentinel");
    for (words, why) in [
        (&[][..], "needs a configuration file"),
        (&["/no/such/file"], "can't open config file '/no/such/file'"),
        (
            &[&*file],
            ">>> 'sentinel monitor group 127.0.0.1 6379 none'",
        ),
    ] {
        let (status, text) = run_words(sentinel(), words);
        assert!(
            status == 1 && text.contains(why),
            "{words:?}: {status} {text}"
        );
    }
    // Without the mode, the server would not monitor anything.
    let (status, text) = run_words(named("darter"), &[&file]);
    assert!(
        status == 1 && text.contains("start it with --sentinel"),
        "{text}"
    );
}

#[test]
#[ignore = "starts processes"]
fn paths_of_scripts_refer_to_the_configured_directory() {
    let (scene, server) = (Scene::new("sentinel-script"), Server::start(1));
    let file = configure(&scene, &server);
    std::os::unix::fs::symlink("/bin/true", scene.path("notify")).expect("the name is free");
    append(&file, "sentinel notification-script group ./notify\n");
    let sentinel = Watcher::Darter.start(&file);
    let fields = ask(&mut connect(sentinel.address()), "SENTINEL MASTER group");
    assert!(fields.to_string().contains("./notify"), "{fields}");
}

#[test]
#[ignore = "starts processes"]
fn confirmed_changes_survive_a_kill_during_the_next_save() {
    let (scene, server) = (Scene::new("sentinel-kills"), Server::start(1));
    let mut sentinel = Watcher::Darter.start(&configure(&scene, &server));
    let mut confirmed = 1;
    for round in 0..50 {
        let mut client = connect(sentinel.address());
        let fields = ask(&mut client, "SENTINEL MASTER group").to_string();
        let has = |quorum: u32| fields.contains(&format!("\"quorum\", \"{quorum}\""));
        assert!(
            has(confirmed) || has(confirmed + 1),
            "{confirmed}: {fields}"
        );
        // On a busy disk no further save may end before the kill.
        confirmed += 1;
        let first = format!("SENTINEL SET group quorum {confirmed}");
        assert!(ask(&mut client, &first).is_ok());
        let changes = std::thread::spawn(move || {
            let mut set = |quorum| client.ask(&format!("SENTINEL SET group quorum {quorum}"));
            while set(confirmed + 1).is_ok_and(|reply| reply.is_ok()) {
                confirmed += 1;
            }
            confirmed
        });
        std::thread::sleep(Duration::from_micros(round * 731));
        sentinel.kill();
        confirmed = changes.join().expect("the client does not panic");
        sentinel.restart();
    }
}

/// Process of the Sentinel at this address, if one answers.
fn process_at(address: SocketAddr) -> Option<Pid> {
    let Reply::Bulk(Some(text)) = Client::connect(address).ok()?.ask("INFO server").ok()? else {
        return None;
    };
    let text = String::from_utf8(text).ok()?;
    let id = text
        .lines()
        .find_map(|line| line.strip_prefix("process_id:"));
    Pid::from_raw(id?.parse().ok()?)
}

#[test]
#[ignore = "starts processes"]
fn a_server_follows_restarts_and_ends_its_sentinel() {
    let (scene, primary) = (Scene::new("sentinel-child"), Server::start(1));
    let (file, address) = (configure(&scene, &primary), free_address());
    append(
        &file,
        &format!("bind 127.0.0.1\nport {}\ndaemonize yes\n", address.port()),
    );
    let server = Server::with_options(1, &["--with-sentinel", &file]);
    let followed = info(&mut connect(server.address()), "replication", "master_port");
    assert_eq!(followed, primary.address().port().to_string());
    let (status, text) = run_to_end(&["--with-sentinel", &file]);
    assert!(
        status == 1 && text.contains("Address already in use"),
        "{text}"
    );

    let first = process_at(address).expect("the Sentinel runs");
    kill_process(first, Signal::KILL).expect("the signal is sent");
    until("a new Sentinel", || {
        process_at(address).is_some_and(|it| it != first)
    });
    // The save of its start may outlast its listener, and would replace the line below.
    assert!(ask(&mut connect(address), "SENTINEL FLUSHCONFIG").is_ok());
    server.kill();
    until("the Sentinel's end", || {
        TcpStream::connect(address).is_err()
    });

    append(&file, "sentinel parallel-syncs other 1\n");
    let (status, text) = run_to_end(&["--with-sentinel", &file]);
    assert!(
        status == 1 && text.contains(">>> 'sentinel parallel-syncs other 1'"),
        "{text}"
    );
}

/// The server starts before its Sentinel, which first names a former primary, like one that was set up anew.
#[test]
#[ignore = "starts processes"]
fn a_server_follows_late_and_newer_answers_of_its_sentinel() {
    let (scene, first, second) = (
        Scene::new("sentinel-late"),
        Server::start(1),
        Server::start(1),
    );
    let sentinel = Watcher::Darter.start(&configure(&scene, &first));
    let cable = Cable::new();
    let server = Server::with_options(1, &["--sentinels", "group", &cable.address().to_string()]);
    let mut client = connect(server.address());
    assert_eq!(info(&mut client, "replication", "role"), "master");
    let mut until_follows = |primary: &Server| {
        let port = primary.address().port().to_string();
        until("the named primary", || {
            ask(&mut client, "ROLE").to_string().contains(&port)
        });
    };
    cable.plug(sentinel.address());
    until_follows(&first);
    // The Sentinel itself would correct the replica after `failover-timeout`, three minutes.
    let (id, port) = ("a".repeat(40), second.address().port());
    let hello = format!(
        "127.0.0.1,{},{id},1,group,127.0.0.1,{port},1",
        free_address().port()
    );
    let publish = format!("PUBLISH __sentinel__:hello {hello}");
    assert_eq!(
        ask(&mut connect(sentinel.address()), &publish),
        Reply::Integer(1)
    );
    until_follows(&second);
}

#[test]
#[ignore = "starts processes"]
fn flags_configure_a_sentinel_whose_info_ends_with_its_groups() {
    let (scene, server) = (Scene::new("sentinel-flags"), Server::start(1));
    let (file, port) = (
        scene.path("sentinel.conf"),
        server.address().port().to_string(),
    );
    fs::write(&file, "user default on nopass ~* &* alldbs +@all\n").expect("it can be written");
    let mut command = named("darter");
    command.args([
        &file,
        "--sentinel",
        "monitor",
        "group",
        "127.0.0.1",
        &port,
        "1",
    ]);
    let mut sentinel = Server::run(command, &[]);
    for _ in 0..2 {
        let mut client = connect(sentinel.address());
        assert!(ask(&mut client, "SENTINEL FLUSHCONFIG").is_ok());
        let Reply::Bulk(Some(text)) = ask(&mut client, "INFO sentinel") else {
            panic!("INFO is a string");
        };
        let text = String::from_utf8_lossy(&text);
        let with_status: Vec<&str> = text.lines().filter(|it| it.contains("status")).collect();
        assert_eq!(with_status, Vec::from_iter(text.lines().next_back()));
        assert!(with_status[0].starts_with("master0:name=group,"), "{text}");
        assert_eq!(
            info(&mut client, "stats", "sentinel_last_save_status"),
            "ok"
        );
        sentinel.kill();
        sentinel.restart();
    }
}

/// A command that runs the rest of its arguments in new namespaces, as a container does.
fn contained(options: &[&str]) -> Command {
    let mut command = Command::new("unshare");
    command.arg("--map-root-user").args(options);
    command
}

#[test]
#[ignore = "starts processes"]
fn edits_of_a_mounted_file_count_and_the_rest_of_the_state_stays() {
    let (scene, server) = (Scene::new("sentinel-mounted"), Server::start(1));
    let file = configure(&scene, &server);
    append(
        &file,
        "sentinel auth-pass group hidden\nsentinel parallel-syncs group 2\n",
    );
    let start = || {
        let mount = r#"mount --bind "$1" "$1" && exec "$0" "$@""#;
        let mut command = contained(&["--mount", "sh", "-c", mount]);
        command
            .arg(named("darter").get_program())
            .args([&file, "--sentinel"]);
        let sentinel = Server::run(command, &[]);
        let saved = ask(
            &mut connect(sentinel.address()),
            "SENTINEL SET group quorum 7",
        );
        assert!(saved.is_ok(), "{saved}");
        sentinel
    };
    let say =
        |sentinel: &Server, command| ask(&mut connect(sentinel.address()), command).to_string();
    let (mut one, other) = (start(), start());
    let id = say(&one, "SENTINEL MYID");
    assert_ne!(id, say(&other, "SENTINEL MYID"));
    let state = fs::read_to_string(scene.path("sentinel.conf.state")).expect("it was saved");
    assert!(!state.contains("hidden"), "{state}");
    one.kill();
    append(&file, "sentinel parallel-syncs group 3\n");
    one.restart();
    assert_eq!(say(&one, "SENTINEL MYID"), id);
    let fields = say(&one, "SENTINEL MASTER group");
    let has = |field| fields.contains(field);
    assert!(
        has(r#""parallel-syncs", "3""#) && has(r#""quorum", "7""#),
        "{fields}"
    );
    // Its discovery would cause a save.
    other.kill();
    // An edit ends a change by a command for good, also if the edit is undone.
    assert!(say(&one, "SENTINEL SET group parallel-syncs 4").contains("OK"));
    for value in [5, 3] {
        one.kill();
        append(&file, &format!("sentinel parallel-syncs group {value}\n"));
        one.restart();
        let fields = say(&one, "SENTINEL MASTER group");
        let expected = format!(r#""parallel-syncs", "{value}""#);
        assert!(fields.contains(&expected), "{fields}");
        until("the state lacks the overridden change", || {
            let state = fs::read_to_string(scene.path("sentinel.conf.state"));
            !state.expect("it was saved").contains("parallel-syncs")
        });
    }
}

#[test]
#[ignore = "starts processes"]
fn as_process_one_a_sentinel_reaps_the_orphans_of_its_scripts() {
    let (scene, server) = (Scene::new("sentinel-orphans"), Server::start(1));
    let file = configure(&scene, &server);
    // The script ends before its child. The second call finds out whether the child of the first one is gone.
    let script = "#!/bin/sh\nif [ ! -e orphan ]; then sleep 0.1 & echo $! >orphan\n\
                  elif ! kill -0 $(cat orphan); then : >reaped; fi\n";
    fs::write(scene.path("notify"), script).expect("the file can be written");
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    fs::set_permissions(scene.path("notify"), mode).expect("the test owns it");
    append(&file, "sentinel notification-script group ./notify\n");
    let mut command = contained(&["--pid", "--fork", "--kill-child"]);
    command
        .arg(named("darter").get_program())
        .args([&file, "--sentinel"]);
    let sentinel = Server::run(command, &[]);
    let mut client = connect(sentinel.address());
    assert_eq!(info(&mut client, "server", "process_id"), "1");
    let has_line = || fs::read(scene.path("orphan")).is_ok_and(|text| text.ends_with(b"\n"));
    until("the first call", has_line);
    until("the orphan is reaped", || {
        assert!(ask(&mut client, "SENTINEL SET group quorum 1").is_ok());
        fs::exists(scene.path("reaped")).expect("the folder exists")
    });
}

#[test]
#[ignore = "starts processes"]
fn a_shutdown_during_a_save_leaves_no_temporary_file() {
    let (scene, server) = (Scene::new("sentinel-saving"), Server::start(1));
    let file = configure(&scene, &server);
    for _ in 0..10 {
        let mut sentinel = Watcher::Darter.start(&file);
        let (mut saver, mut client) = (connect(sentinel.address()), connect(sentinel.address()));
        for _ in 0..1000 {
            saver.queue("SENTINEL FLUSHCONFIG");
        }
        saver.send().expect("the Sentinel reads");
        assert!(saver.read().expect("the first save ends").is_ok());
        let _ = client.ask("SHUTDOWN");
        until("the process has ended", || !sentinel.is_alive());
        assert_eq!(scene.names(""), ["sentinel.conf"]);
    }
}
