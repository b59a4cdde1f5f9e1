//! Each connection of a tool may reach another server.

use darter_tests::real::crowd::ask;
use darter_tests::real::replicas::follow;
use darter_tests::real::{Scene, free_address};

use super::balancer::Balancer;
use super::{expect, keys_of_backup, run, start};
use crate::slot_moves::nodes::{Node, cluster};

/// Two primaries with the keys `b` and `a`.
fn two_nodes(options: &str) -> [Node; 2] {
    let mut nodes = cluster(["0 8191", "8192 16383"], options);
    nodes[0].run("SET b 1");
    nodes[1].run("SET a 1");
    nodes
}

#[test]
#[ignore = "starts processes"]
fn a_cluster_is_copied_whichever_connection_reaches_another_server() {
    let (nodes, scene) = (two_nodes(""), Scene::new("odd-connection"));
    let [mut stranger] = cluster(["0 16383"], "");
    stranger.run("SET strange 1");
    let usual = nodes[0].server.address();
    for (kind, other) in [("node", &nodes[1]), ("stranger", &stranger)] {
        // The first connection decides which cluster is meant.
        for odd in usize::from(kind == "stranger")..6 {
            let other = other.server.address();
            let balancer = Balancer::at(
                free_address(),
                move |number| if number == odd { other } else { usual },
            );
            let name = format!("{kind}-{odd}");
            let line = format!(
                "backup {} --cluster --from {}",
                scene.path(&name),
                balancer.address
            );
            expect(&line, 0, "whole and verified");
            assert_eq!(keys_of_backup(&scene, &name), ["a", "b"], "{name}");
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn nodes_that_announce_the_balancer_are_copied_and_restored() {
    let (address, scene) = (free_address(), Scene::new("announced-balancer"));
    let mut nodes = two_nodes(&format!("--cluster-announce-port {}", address.port()));
    let servers = nodes.each_ref().map(|node| node.server.address());
    let _balancer = Balancer::at(address, move |number| servers[number / 3 % 2]);
    let backups = scene.path("backups");
    expect(
        &format!("backup {backups} --cluster --from {address}"),
        0,
        "whole",
    );
    assert_eq!(keys_of_backup(&scene, "backups"), ["a", "b"]);
    nodes[1].run("FLUSHALL");
    expect(
        &format!("restore {backups} --server {address}"),
        1,
        "has keys",
    );
    nodes[0].run("FLUSHALL");
    expect(
        &format!("restore {backups} --server {address}"),
        0,
        "2 keys",
    );
    assert_eq!(nodes.each_mut().map(|node| node.say("DBSIZE")), ["1", "1"]);
    expect(
        &format!("restore {backups} --into {}", scene.path("data")),
        0,
        "different times, between",
    );
}

#[test]
#[ignore = "starts processes"]
fn tools_for_one_node_take_no_other_for_it() {
    let (mut nodes, scene) = (two_nodes(""), Scene::new("one-node"));
    let servers = nodes.each_ref().map(|node| node.server.address());
    let balancer = Balancer::in_turn(servers);
    let address = balancer.address;
    let line = format!("backup {} --from {address}", scene.path("backups"));
    expect(&line, 3, "the slots 8192-16383,");
    expect(
        &format!("cluster drain {address}"),
        1,
        "leads to several nodes",
    );
    expect(&format!("check --from {address}"), 2, "leads to several");
    nodes[0].run(&format!(
        "CLUSTER MIGRATESLOTS SLOTSRANGE 0 9 NODE {}",
        nodes[1].id
    ));
    assert_eq!(nodes[0].outcome(), "success");
    expect(&format!("cluster rebalance {address}"), 0, "10 slots moved");
}

#[test]
#[ignore = "starts processes"]
fn a_primary_is_told_from_its_replica_and_from_a_stranger() {
    let scene = Scene::new("balanced-group");
    let (primary, mut at_primary) = start("");
    let (replica, mut at_replica) = start("--replica-read-only no");
    let (stranger, _) = start("");
    run(&mut at_primary, "SET a 1");
    follow(&mut at_replica, primary.address());
    let group = || Balancer::in_turn([replica.address(), primary.address()]);
    let mixed = Balancer::in_turn([stranger.address(), primary.address()]);
    let backups = scene.path("backups");
    expect(
        &format!("backup {backups} --from {}", mixed.address),
        1,
        "different data",
    );
    let balancer = group();
    expect(
        &format!("backup {backups} --from {}", balancer.address),
        0,
        "a replica",
    );
    run(&mut at_primary, "FLUSHALL; WAIT 1 0");
    let restore = |address| format!("restore {backups} --server {address}");
    expect(&restore(mixed.address), 1, "several primaries");
    expect(&restore(replica.address()), 1, "is a replica");
    let balancer = group();
    expect(&restore(balancer.address), 0, "1 key is restored");
    assert_eq!(ask(&mut at_primary, "EXISTS a").number(), Some(1));
}

#[test]
#[ignore = "starts processes"]
fn the_plain_port_of_a_node_gives_no_whole_backup() {
    let (plain, scene) = (free_address(), Scene::new("plain-backup"));
    let mut nodes = two_nodes("");
    nodes[0].run(&format!("CONFIG SET plain-port {}", plain.port()));
    for option in ["", "--files", "--cluster"] {
        let line = format!("backup {} --from {plain} {option}", scene.path("backups"));
        expect(&line, 1, "plain-port");
    }
    expect(&format!("check --from {plain}"), 2, "plain-port");
}
