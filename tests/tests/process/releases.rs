//! The binary opens what earlier releases have stored, and offers everything that they have offered. `data/releases/README.md`
//! describes the files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::replicas::until;
use darter_tests::real::watched::Watcher;
use darter_tests::real::{Reply, Scene, Server, free_address, named, tool};
use regex::Regex;

fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn releases(kind: &str) -> Vec<PathBuf> {
    entries(
        &Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("data/releases")
            .join(kind),
    )
}

fn copy(from: &Path, to: &Path) {
    if from.is_file() {
        return fs::write(to, fs::read(from).unwrap()).unwrap();
    }
    fs::create_dir_all(to).unwrap();
    for entry in entries(from) {
        copy(&entry, &to.join(entry.file_name().unwrap()));
    }
}

/// A copy of the stored files of each release that has `part`. The name of its folder contains the release.
fn stored(part: &str) -> Vec<Scene> {
    let copy_of = |release: PathBuf| {
        let scene = Scene::new(&format!(
            "{part}-{}",
            release.file_name().unwrap().display()
        ));
        copy(&release, scene.folder());
        scene
    };
    let mut releases = releases("stored");
    // Only clusters, Sentinels and the journal came after the first release. Any other missing part fails its test.
    let is_optional = matches!(part, "cluster" | "sentinel" | "killed");
    releases.retain(|release| release.is_dir() && (!is_optional || release.join(part).exists()));
    assert!(!releases.is_empty(), "no release has {part}");
    releases.into_iter().map(copy_of).collect()
}

fn read(scene: &Scene, name: &str) -> String {
    fs::read_to_string(scene.path(name)).unwrap()
}

fn text(reply: &Reply) -> String {
    match reply {
        Reply::Simple(text) => text.clone(),
        Reply::Bulk(Some(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        other => other.to_string(),
    }
}

/// Starts a server with `arguments` in a subfolder. Its data must have the digest in the file `digest`.
fn assert_loads(scene: &Scene, folder: &str, arguments: &[&str], shards: u16, digest: &str) {
    let (mut command, folder) = (named("darter"), scene.path(folder));
    command.args(arguments);
    let server = Server::by(
        command,
        shards,
        &["--dir", &folder, "--enable-debug-command", "yes"],
    );
    let mut client = connect(server.address());
    until("the data is loaded", || {
        ask(&mut client, "DBSIZE").number().is_some()
    });
    let found = text(&ask(&mut client, "DEBUG DIGEST"));
    assert_eq!(
        found,
        read(scene, digest).trim(),
        "{folder}, {shards} shards"
    );
    assert_eq!(
        ask(&mut client, "FCALL answer 0"),
        Reply::Integer(42),
        "{folder}"
    );
}

fn assert_succeeds(words: &[&str]) {
    let (status, output) = tool(words);
    assert_eq!(status, 0, "{words:?}: {output}");
}

#[test]
#[ignore = "starts the server"]
fn snapshots_are_loaded() {
    for shards in [1, 3] {
        for scene in stored("dump.rdb") {
            assert_succeeds(&["check", &scene.path("dump.rdb")]);
            assert_loads(&scene, "", &[], shards, "digest.rdb");
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn append_only_files_are_loaded_with_the_rewritten_configuration() {
    for shards in [1, 3] {
        for scene in stored("appendonlydir") {
            assert_succeeds(&["check", &scene.path("appendonlydir")]);
            assert_loads(&scene, "", &[&scene.path("my.conf")], shards, "digest.aof");
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn the_journal_of_a_killed_server_is_applied() {
    for shards in [1, 3] {
        for scene in stored("killed") {
            assert_loads(
                &scene,
                "killed",
                &["--appendonly", "yes"],
                shards,
                "digest.killed",
            );
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn backups_are_restored() {
    for scene in stored("backups") {
        assert_succeeds(&[
            "restore",
            &scene.path("backups"),
            "--into",
            &scene.path("restored"),
        ]);
        assert_loads(
            &scene,
            "restored",
            &["--appendonly", "yes"],
            2,
            "digest.aof",
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn a_cluster_node_keeps_its_id_its_epoch_and_its_slots() {
    for scene in stored("cluster") {
        let (folder, bus_port) = (scene.path("cluster"), free_address().port().to_string());
        let options = [
            "--dir",
            &folder,
            "--cluster-enabled",
            "yes",
            "--cluster-port",
            &bus_port,
        ];
        let server = Server::with_options(2, &options);
        let nodes = text(&ask(&mut connect(server.address()), "CLUSTER NODES"));
        let words: Vec<&str> = nodes.split(' ').collect();
        let found = format!("{} {} {}", words[0], words[6], words[8..].join(" "));
        assert_eq!(
            found.trim(),
            read(&scene, "cluster/expected").trim(),
            "{folder}"
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn a_sentinel_keeps_its_id_and_its_group() {
    for scene in stored("sentinel") {
        // The Sentinel connects to its primary, whose stored port may belong to another program here.
        let expected = read(&scene, "sentinel/expected");
        let old = expected
            .lines()
            .find_map(|line| line.strip_prefix("port\t"))
            .unwrap();
        let (old, new) = (
            Regex::new(&format!(r"\b{old}\b")).unwrap(),
            free_address().port().to_string(),
        );
        let file = scene.path("sentinel/sentinel.conf");
        fs::write(
            &file,
            &*old.replace_all(&read(&scene, "sentinel/sentinel.conf"), &new),
        )
        .unwrap();

        let sentinel = Watcher::Darter.start(&file);
        let mut client = connect(sentinel.address());
        let mut found = vec![text(&ask(&mut client, "SENTINEL MYID"))];
        for pair in ask(&mut client, "SENTINEL MASTER stored")
            .elements()
            .chunks(2)
        {
            found.push(format!("{}\t{}", text(&pair[0]), text(&pair[1])));
        }
        for line in old.replace_all(&expected, &new).lines() {
            assert!(
                found.iter().any(|it| it == line),
                "{file}: no {line:?} in {found:?}"
            );
        }
    }
}

fn add_commands(descriptions: &Reply, lines: &mut BTreeSet<String>) {
    for row in descriptions.elements().iter().map(Reply::elements) {
        lines.insert(format!("command {} {}", text(&row[0]), row[1]));
        add_commands(&row[9], lines);
    }
}

/// The commands, parameters and fields of the binary, in the format of the list `earlier`.
fn offered(earlier: &str) -> BTreeSet<String> {
    let server = Server::start(2);
    let (mut client, mut lines) = (connect(server.address()), BTreeSet::new());
    add_commands(&ask(&mut client, "COMMAND INFO"), &mut lines);

    // Hidden parameters match no pattern, so each is requested by name.
    let mut request = vec!["CONFIG", "GET"];
    request.extend(
        earlier
            .lines()
            .filter_map(|line| line.strip_prefix("parameter ")),
    );
    for pair in flush(client.queue_words(&request))[0].elements().chunks(2) {
        lines.insert(format!("parameter {}", text(&pair[0])));
    }

    let info = text(&ask(&mut client, "INFO everything"));
    let fields = info.lines().filter_map(|line| line.split_once(':'));
    lines.extend(fields.map(|(name, _)| format!("info {name}")));

    let flags = Regex::new("--[a-z][a-z-]+").unwrap();
    for name in [
        "backup",
        "restore",
        "check",
        "cluster drain",
        "cluster rebalance",
    ] {
        let (_, help) = tool(&name.split(' ').chain(["--help"]).collect::<Vec<_>>());
        lines.extend(
            flags
                .find_iter(&help)
                .map(|flag| format!("flag {name} {}", flag.as_str())),
        );
    }
    lines
}

#[test]
#[ignore = "starts the server"]
fn no_command_parameter_field_or_flag_is_removed() {
    let lists = releases("offered");
    assert!(!lists.is_empty());
    for list in lists {
        let earlier = fs::read_to_string(&list).unwrap();
        let now = offered(&earlier);
        let removed: Vec<&str> = earlier
            .lines()
            .filter(|line| !now.contains(*line))
            .collect();
        assert!(removed.is_empty(), "{}: {removed:?}", list.display());
    }
}
