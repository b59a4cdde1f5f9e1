//! The binary opens the stored data of all releases, and offers everything that the last release has offered.
//! `data/releases/README.md` describes the files.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::replicas::until;
use darter_tests::real::watched::Watcher;
use darter_tests::real::{Client, Reply, Scene, Server, free_address, named, tool};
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
    // Each release has these parts, so a missing one fails its test.
    let is_optional = !matches!(part, "dump.rdb" | "appendonlydir" | "backups");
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

/// Starts a server on the files in a subfolder, and waits until it has loaded them.
fn open(scene: &Scene, folder: &str, options: &[&str]) -> (Server, Client) {
    let server = Server::with_options(3, &[&["--dir", &scene.path(folder)], options].concat());
    let mut client = connect(server.address());
    until("the data is loaded", || {
        ask(&mut client, "DBSIZE").number().is_some()
    });
    (server, client)
}

/// The texts and numbers in a reply, with a space after each.
fn flattened(reply: &Reply) -> String {
    match reply {
        Reply::Array(Some(elements)) => elements.iter().map(flattened).collect(),
        _ if reply.is_null() => String::new(),
        _ => text(reply) + " ",
    }
}

/// Runs commands whose words are separated by `|`, and returns their flattened replies.
fn replies(client: &mut Client, commands: &[&str]) -> String {
    for command in commands {
        client.queue_words(&Vec::from_iter(command.split('|')));
    }
    flush(client).iter().map(flattened).collect()
}

fn assert_expected(scene: &Scene, folder: &str, found: &str) {
    let file = format!("{folder}/expected");
    assert_eq!(
        Vec::from_iter(found.split_whitespace()),
        Vec::from_iter(read(scene, &file).split_whitespace()),
        "{}",
        scene.path(&file)
    );
}

/// A command that asks a filter for the numbers of a range.
fn with_numbers(command: &str, numbers: std::ops::RangeInclusive<u32>) -> String {
    numbers.fold(command.to_owned(), |words, number| {
        format!("{words}|{number}")
    })
}

/// Sends a request to a port of the server that closes the connection after it.
fn exchange(address: SocketAddr, request: &str) -> String {
    let mut socket = TcpStream::connect(address).unwrap();
    socket.write_all(request.as_bytes()).unwrap();
    io::read_to_string(socket).unwrap()
}

#[test]
#[ignore = "starts the server"]
fn json_bloom_filters_and_memcached_items_are_loaded() {
    for scene in stored("newer") {
        let memcached = free_address();
        let options = ["--memcached-port", &memcached.port().to_string()];
        let (_server, mut client) = open(&scene, "newer", &options);
        let commands = [
            "JSON.GET|document",
            &with_numbers("BF.MEXISTS|seen", 41..=60),
            "BF.CARD|seen",
            "XRANGE|orders|-|+",
        ];
        let found = replies(&mut client, &commands) + &exchange(memcached, "get item\r\nquit\r\n");
        assert_expected(&scene, "newer", &found);
    }
}

#[test]
#[ignore = "starts the server"]
fn indexes_and_vector_sets_are_loaded() {
    let commands = [
        "FT.SEARCH|shelf|@title:rivers @year:[1990 2010]|SORTBY|year|RETURN|1|title",
        "FT.SEARCH|notes|@tag:{red}|NOCONTENT",
        "FT.SEARCH|notes|*=>[KNN 1 @v $q]|PARAMS|2|q|bbbbbbbb|NOCONTENT|DIALECT|2",
        "FT.SYNDUMP|books",
        "FT.SUGGET|words|riv",
        "VCARD|films",
        "VSIM|films|VALUES|3|1|0|0|COUNT|2",
        "VGETATTR|films|first",
    ];
    for scene in stored("search") {
        let (_server, mut client) = open(&scene, "search", &[]);
        assert_expected(&scene, "search", &replies(&mut client, &commands));
    }
}

#[test]
#[ignore = "starts the server"]
fn sketches_time_series_and_arrays_are_loaded() {
    let commands = [
        &with_numbers("CF.MEXISTS|seen", 21..=40),
        "CMS.QUERY|counts|a|b",
        "TOPK.LIST|top|WITHCOUNT",
        "TDIGEST.QUANTILE|times|0.5|0.99",
        "ARMGET|slots|7|8|100000",
        "FT.DICTDUMP|known",
        "TS.RANGE|raw|-|+",
        "TS.QUERYINDEX|room=hall",
        // The sample ends the open bucket of a rule.
        "TS.ADD|raw|300|1",
        "TS.RANGE|sums|-|+",
    ];
    for scene in stored("types") {
        let (_server, mut client) = open(&scene, "types", &[]);
        assert_expected(&scene, "types", &replies(&mut client, &commands));
    }
}

#[test]
#[ignore = "starts the server"]
fn the_annotated_files_of_a_primary_and_a_replica_are_loaded() {
    for role in ["primary", "replica"] {
        for scene in stored(role) {
            let (_server, mut client) = open(&scene, role, &["--appendonly", "yes"]);
            assert_expected(&scene, role, &replies(&mut client, &["MGET|a|b|c|d"]));
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn a_journal_of_full_size_is_applied() {
    for scene in stored("killed.tar.xz") {
        let mut unpacking = Command::new("python3");
        unpacking.args(["-m", "tarfile", "--extract"]);
        unpacking.args(["killed.tar.xz", "unpacked"].map(|name| scene.path(name)));
        assert!(unpacking.status().unwrap().success());
        let (_server, mut client) = open(&scene, "unpacked", &["--appendonly", "yes"]);
        assert_eq!(ask(&mut client, "DBSIZE"), Reply::Integer(300));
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

/// The commands, parameters, fields, metrics and flags of the binary, in the format of the list `earlier`.
fn offered(earlier: &str) -> BTreeSet<String> {
    let http = free_address();
    let server = Server::with_options(2, &["--http-port", &http.port().to_string()]);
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

    let metrics = exchange(http, "GET /metrics HTTP/1.0\r\n\r\n");
    let types = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE "));
    lines.extend(types.map(|name_and_type| format!("metric {name_and_type}")));

    let flags = Regex::new("--[a-z][a-z-]+").unwrap();
    for name in [
        "backup",
        "restore",
        "check",
        "import",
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
fn nothing_that_the_last_release_has_offered_is_removed() {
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
