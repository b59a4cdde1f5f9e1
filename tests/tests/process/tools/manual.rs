//! The repairs that docs/backup.md and its reference describe, with the commands of those pages.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use darter_tests::real::crowd::ask;
use darter_tests::real::replicas::{assert_same, follow, until};
use darter_tests::real::{Client, Scene, named, run_words};

use super::{expect, finish_second, loaded, run, start};
use crate::slot_moves::nodes::{Node, cluster, until_whole};

const PAGES: &str = concat!(
    include_str!("../../../../docs/backup.md"),
    include_str!("../../../../docs/reference/backup.md")
);
const TIMESTAMPS: &str = "--appendonly yes --aof-timestamp-enabled yes";

/// Runs the first block of commands after a heading, with values for its placeholders. The last command must succeed.
fn follow_steps(scene: &Scene, heading: &str, values: &[(&str, String)]) {
    let (_, section) = PAGES
        .split_once(&format!("# {heading}\n"))
        .expect("a page has the heading");
    let is_command = |line: &&str| line.starts_with("    ");
    let lines: Vec<&str> = section
        .lines()
        .skip_while(|line| !is_command(line))
        .take_while(is_command)
        .collect();
    let script = values
        .iter()
        .fold(lines.join("\n"), |script, (name, value)| {
            script.replace(name, value)
        });
    let programs = scene.path("programs");
    if fs::create_dir(&programs).is_ok() {
        symlink(named("darter").get_program(), format!("{programs}/darter"))
            .expect("the name is free");
    }
    let mut shell = Command::new("sh");
    shell.env(
        "PATH",
        format!("{programs}:{}", std::env::var("PATH").expect("it is set")),
    );
    let (status, said) = run_words(shell, &["-c", &script]);
    assert_eq!(status, 0, "{script}\n{said}");
}

/// Sends a write until the members of a new group acknowledge it.
fn write(client: &mut Client, address: std::net::SocketAddr, command: &str) {
    until(command, || {
        let is_done = client.ask(command).is_ok_and(|reply| reply.is_ok());
        if !is_done {
            *client = Client::connect(address).expect("the server runs");
        }
        is_done
    });
}

#[test]
#[ignore = "starts processes and redis-cli"]
fn a_flushall_is_undone_in_a_running_cluster() {
    let scene = Scene::new("undone-flush");
    let options = format!("{TIMESTAMPS} --replicas-before-reply 1");
    let mut nodes = cluster(["0 8191", "8192 16383", "replica 0", "replica 1"], &options);
    for (node, key) in nodes.iter_mut().zip(["b", "a"]) {
        write(
            &mut node.client,
            node.server.address(),
            &format!("SET {key} old"),
        );
        node.run("WAITAOF 1 0 0");
    }
    let before = finish_second();
    nodes[0].run("FLUSHALL; SET {b}later 1");
    nodes[1].run("FLUSHALL");
    for node in &nodes[..2] {
        let port = node.server.address().port().to_string();
        let values = [
            ("PORT", port),
            ("TIME", before.to_string()),
            ("/backups", scene.path("backups")),
        ];
        follow_steps(&scene, "Undoing a FLUSHALL", &values);
    }
    assert_eq!(nodes[0].say("MGET b {b}later"), "[\"old\", \"1\"]");
    assert_eq!(nodes[1].say("GET a"), "\"old\"");
    let [first, second, of_first, of_second] = &mut nodes;
    assert_same(&mut first.client, &mut of_first.client);
    assert_same(&mut second.client, &mut of_second.client);
}

#[test]
#[ignore = "starts processes"]
fn the_aof_of_a_member_is_cut() {
    let scene = Scene::new("cut-member");
    let member = |name: &str| {
        fs::create_dir_all(scene.path(name)).expect("the directory can be created");
        start(&format!(
            "{TIMESTAMPS} --replicas-before-reply 1 --dir {}",
            scene.path(name)
        ))
    };
    let (mut primary, mut client) = member("primary");
    let (replica, mut at_replica) = member("replica");
    follow(&mut at_replica, primary.address());
    write(&mut client, primary.address(), "SET orders 100");
    run(&mut client, "WAITAOF 1 0 0");
    let before = finish_second();
    run(&mut client, "FLUSHALL");
    drop(replica);
    fs::remove_dir_all(scene.path("replica")).expect("it exists");
    run(&mut client, "CONFIG SET shutdown-timeout 0");
    primary.terminate();
    until("the primary has ended", || !primary.is_alive());
    let values = [
        ("TIME", before.to_string()),
        ("/var/lib/darter", scene.path("primary")),
    ];
    follow_steps(&scene, "Cutting the AOF", &values);
    primary.restart();
    let mut client = loaded(&primary);
    let (_replica, mut at_replica) = member("replica");
    follow(&mut at_replica, primary.address());
    write(&mut client, primary.address(), "SET later 1");
    assert_same(&mut client, &mut at_replica);
    assert_eq!(ask(&mut at_replica, "GET orders").to_string(), "\"100\"");
}

#[test]
#[ignore = "starts processes and redis-cli"]
fn the_slots_of_a_lost_primary_are_restored_alone() {
    let scene = Scene::new("lost-primary");
    let [mut first, mut second, mut lost] = cluster(["0 5460", "5461 10922", "10923 16383"], "");
    let load = |node: &mut Node, result: &str| {
        let source = format!(
            "#!lua name=mine\nredis.register_function('f', function() return {result} end)"
        );
        let replies = node
            .client
            .queue_words(&["FUNCTION", "LOAD", "REPLACE", &source])
            .flush();
        assert!(replies.is_ok());
    };
    for (node, key) in [(&mut first, "b"), (&mut second, "c"), (&mut lost, "a")] {
        node.run(&format!("SET {key} old"));
        load(node, "1");
    }
    let (backups, address) = (scene.path("backups"), first.server.address());
    expect(
        &format!("backup {backups} --cluster --from {address}"),
        0,
        "whole",
    );
    first.run("SET b new");
    second.run("DEL c");
    [&mut first, &mut second]
        .into_iter()
        .for_each(|node| load(node, "2"));
    lost.server.kill();
    let mut new = Node::start(1, "");
    let values = [
        ("NODE_HOST", "127.0.0.1".to_owned()),
        ("NODE_BUS_PORT", first.bus_port.to_string()),
        ("NODE_PORT", address.port().to_string()),
        ("NODE", address.to_string()),
        ("NEW", new.server.address().to_string()),
        ("LOST_ID", lost.id.clone()),
        ("/backups", backups.clone()),
    ];
    follow_steps(&scene, "Restoring a lost primary", &values);
    assert_eq!(new.say("GET a"), "\"old\"");
    assert_eq!(first.say("GET b"), "\"new\"");
    assert_eq!(second.say("EXISTS c"), "0");
    let mut nodes = [first, second, new];
    until_whole(&mut nodes, 0);
    assert_eq!(nodes.each_mut().map(|node| node.say("FCALL f 0")), ["2"; 3]);
    expect(
        &format!("restore {backups} --server {address} --slots 15495"),
        1,
        "has keys",
    );
}
