//! Groups with `replicas-before-reply` that heal by themselves: replicas are replaced, or the parameter changes on one server at a time.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use darter_tests::real::crowd::connect;
use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::{info, until, until_linked, until_ok};
use darter_tests::real::{Client, Scene, Server, free_address};

use crate::acknowledged_writes::{order, say, until_counted};

/// A server whose configuration file can change between its starts.
struct Node {
    server: Server,
    scene: Scene,
    bus_port: u16,
    page: SocketAddr,
    /// Lines of the file, without `replicas-before-reply`.
    lines: String,
}

impl Node {
    fn start(name: &str, copies: usize, lines: &str) -> Node {
        let (bus_port, page) = (free_address().port(), free_address());
        let scene = Scene::new(&format!("healing-{name}-{bus_port}"));
        let (dir, log) = (scene.folder().display(), scene.path("log"));
        let lines = format!(
            "dir {dir}\nlogfile {log}\nappendonly yes\nrepl-diskless-sync-delay 0\nshutdown-timeout 1\n\
             replicas-before-reply-timeout 1000\ncluster-port {bus_port}\nhttp-port {}\n{lines}\n",
            page.port()
        );
        let file = scene.path("darter.conf");
        fs::write(&file, format!("{lines}replicas-before-reply {copies}\n")).unwrap();
        let server = Server::with_options(1, &["--include", &file]);
        Node {
            server,
            scene,
            bus_port,
            page,
            lines,
        }
    }

    fn in_cluster(copies: usize) -> Node {
        Node::start(
            "cluster",
            copies,
            "cluster-enabled yes\ncluster-node-timeout 3000",
        )
    }

    fn say(&self, command: &str) -> String {
        say(&self.server, command).to_string()
    }

    fn id(&self) -> String {
        String::from_utf8(bytes(say(&self.server, "CLUSTER MYID"))).unwrap()
    }

    fn join(&self, primary: &Node) {
        let port = primary.server.address().port();
        order(
            &self.server,
            &format!("CLUSTER MEET 127.0.0.1 {port} {}", primary.bus_port),
        );
        let command = format!("CLUSTER REPLICATE {}", primary.id());
        until("the nodes know each other", || self.say(&command) == "+OK");
    }

    fn stop(&mut self) {
        self.server.terminate();
        until("the server has ended", || !self.server.is_alive());
    }

    fn restart_with(&mut self, copies: usize) {
        self.stop();
        let lines = format!("{}replicas-before-reply {copies}\n", self.lines);
        fs::write(self.scene.path("darter.conf"), lines).unwrap();
        self.server.restart();
    }

    /// Starts a killed node at its address, without its data and its ID.
    fn restart_empty(&mut self) {
        until("the server has ended", || !self.server.is_alive());
        for entry in fs::read_dir(self.scene.folder()).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                fs::remove_dir_all(path).unwrap();
            } else if !path.ends_with("darter.conf") {
                fs::remove_file(path).unwrap();
            }
        }
        self.server.restart();
    }

    /// Waits until the reply to a write has this text, and returns the reply.
    fn until_reply_has(&self, text: &str) -> String {
        let mut reply = String::new();
        until_ok(|| {
            let answer = Client::connect(self.server.address())
                .and_then(|mut client| client.ask("SET probe 1"));
            reply = answer.map_or_else(|error| error.to_string(), |reply| reply.to_string());
            reply.contains(text).then_some(()).ok_or(reply.clone())
        });
        reply
    }

    fn until_writable_with_all_data(&self) {
        self.until_reply_has("+OK");
        assert_eq!(say(&self.server, "GET orders").number(), Some(1));
    }

    fn until_page_and_log_have(&self, text: &str) {
        until("the status page has the remedy", || {
            let (mut page, mut socket) = (String::new(), TcpStream::connect(self.page).unwrap());
            let request =
                b"GET /status.json HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
            socket.write_all(request).unwrap();
            socket.read_to_string(&mut page).unwrap();
            page.contains(text)
        });
        until("the log has the remedy", || {
            fs::read_to_string(self.scene.path("log"))
                .unwrap()
                .contains(text)
        });
    }
}

/// A primary with all slots and the key `orders`, and its two replicas.
fn shard() -> [Node; 3] {
    let nodes = [1; 3].map(Node::in_cluster);
    order(&nodes[0].server, "CLUSTER ADDSLOTSRANGE 0 16383");
    nodes[1..]
        .iter()
        .for_each(|replica| replica.join(&nodes[0]));
    until_counted(&nodes[0].server, 2);
    nodes[0].until_reply_has("+OK");
    until("the write", || {
        Client::connect(nodes[0].server.address())
            .and_then(|mut client| client.ask("SET orders 1"))
            .is_ok_and(|reply| reply.is_ok())
    });
    nodes
}

/// The same without a cluster. `copies` is the parameter of all three.
fn group(copies: usize) -> [Node; 3] {
    let primary = Node::start("group", copies, "");
    let line = format!("replicaof 127.0.0.1 {}", primary.server.address().port());
    let [one, other] = [copies; 2].map(|copies| Node::start("group", copies, &line));
    for replica in [&one, &other] {
        until_linked(&mut connect(replica.server.address()));
    }
    if copies > 0 {
        until_counted(&primary.server, 2);
    }
    until("the write", || {
        Client::connect(primary.server.address())
            .and_then(|mut client| client.ask("SET orders 1"))
            .is_ok_and(|reply| reply.is_ok())
    });
    [primary, one, other]
}

#[test]
#[ignore = "starts processes"]
fn forgotten_replicas_are_replaced_also_after_a_kill_of_the_primary() {
    let [mut primary, one, other] = shard();
    for replica in [one, other] {
        let id = replica.id();
        drop(replica);
        order(&primary.server, &format!("CLUSTER FORGET {id}"));
    }
    order(&primary.server, "CLUSTER SAVECONFIG");
    primary.server.kill();
    primary.server.restart();
    let new = [1; 2].map(Node::in_cluster);
    new.iter().for_each(|replica| replica.join(&primary));
    primary.until_writable_with_all_data();
    until_counted(&primary.server, 2);
}

#[test]
#[ignore = "starts processes"]
fn new_nodes_at_the_addresses_of_lost_replicas_replace_them() {
    let [mut primary, mut one, mut other] = shard();
    // After its kill the primary can't ask for a fence.
    for node in [&primary, &one, &other] {
        node.server.kill();
    }
    primary.server.restart();
    for replica in [&mut one, &mut other] {
        replica.restart_empty();
        replica.join(&primary);
    }
    primary.until_writable_with_all_data();
}

#[test]
#[ignore = "starts processes"]
fn replicas_that_nobody_has_forgotten_are_replaced_and_can_no_longer_take_over() {
    let [mut primary, mut one, mut other] = shard();
    one.stop();
    other.stop();
    primary.restart_with(1);
    let new = Node::in_cluster(1);
    new.join(&primary);
    primary.until_writable_with_all_data();
    // The old replicas learn of the fence on the bus, but can't follow.
    order(&primary.server, "ACL SETUSER default -psync");
    one.server.restart();
    other.server.restart();
    let port = format!("@{}", primary.bus_port);
    until("the old replica has saved the fence", || {
        let file = fs::read_to_string(one.scene.path("nodes.conf")).unwrap_or_default();
        file.contains("fence:") && file.contains(&port)
    });
    until_ok(|| {
        let reply = one.say("CLUSTER FAILOVER TAKEOVER");
        assert_ne!(reply, "+OK");
        reply
            .contains("has gone on without this replica")
            .then_some(())
            .ok_or(reply)
    });
}

#[test]
#[ignore = "starts processes"]
fn a_killed_primary_names_the_absent_members_and_the_commands_that_give_them_up() {
    let [mut primary, one, other] = shard();
    let mut commands = [&one, &other].map(|node| format!("CLUSTER FORGET {}", node.id()));
    commands.sort();
    drop((one, other));
    primary.server.kill();
    primary.server.restart();
    let new = Node::in_cluster(1);
    new.join(&primary);
    let remedy = commands.join(" and ");
    assert!(primary.until_reply_has(&remedy).starts_with("-NOREPLICAS "));
    primary.until_page_and_log_have(&remedy);
    commands
        .iter()
        .for_each(|command| order(&primary.server, command));
    primary.until_writable_with_all_data();
}

#[test]
#[ignore = "starts processes"]
fn the_last_replica_says_what_it_waits_for() {
    let [primary, one, other] = shard();
    // Two more primaries vote.
    order(&primary.server, "CLUSTER DELSLOTS 0 1");
    let voters = [1; 2].map(Node::in_cluster);
    for (slot, voter) in voters.iter().enumerate() {
        order(&voter.server, &format!("CLUSTER ADDSLOTS {slot}"));
        let port = primary.server.address().port();
        order(
            &voter.server,
            &format!("CLUSTER MEET 127.0.0.1 {port} {}", primary.bus_port),
        );
    }
    for node in voters.iter().chain([&one]) {
        until("the cluster has three primaries", || {
            let state = node.say("CLUSTER INFO");
            state.contains("cluster_size:3") && state.contains("cluster_known_nodes:5")
        });
    }
    let offset = |node: &Node| {
        info(
            &mut connect(node.server.address()),
            "replication",
            "master_repl_offset",
        )
    };
    until("the replica has all writes", || {
        offset(&one) == offset(&primary)
    });
    let lost = [primary.id(), other.id()];
    drop((other, primary));
    one.until_page_and_log_have(
        "send CLUSTER FAILOVER FORCE to the replica with the highest offset",
    );
    order(&one.server, "CLUSTER FAILOVER FORCE");
    for id in lost {
        until("the replica is the primary", || {
            one.say(&format!("CLUSTER FORGET {id}")) == "+OK"
        });
    }
    let new = Node::in_cluster(1);
    new.join(&one);
    one.until_writable_with_all_data();
}

#[test]
#[ignore = "starts processes"]
fn writes_go_on_while_a_rolling_restart_switches_the_parameter_off() {
    for mut nodes in [group(1), shard()] {
        for replica in [2, 1] {
            nodes[replica].restart_with(0);
            let address = nodes[replica].server.address();
            until("the replica is a member again", || {
                let state =
                    Client::connect(address).and_then(|mut client| client.ask("INFO replication"));
                state.is_ok_and(|state| state.to_string().contains("member_report"))
            });
            until_counted(&nodes[0].server, 2);
            nodes[0].until_writable_with_all_data();
        }
        nodes[0].restart_with(0);
        nodes[0].until_writable_with_all_data();
        for replica in &nodes[1..] {
            until("the replica follows, and is no member", || {
                let state = replica.say("INFO replication");
                state.contains("master_link_status:up") && !state.contains("member_report")
            });
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn members_follow_a_primary_that_is_the_first_to_restart_without_the_parameter() {
    for mut nodes in [group(1), shard()] {
        nodes[0].restart_with(0);
        nodes[0].until_writable_with_all_data();
        until("the group has ended", || {
            !nodes[0].say("INFO replication").contains("member_report")
        });
        order(&nodes[0].server, "SET later 2");
        let offset = |node: &Node| {
            info(
                &mut connect(node.server.address()),
                "replication",
                "master_repl_offset",
            )
        };
        for replica in &nodes[1..] {
            until("the replica has the write", || {
                offset(replica) == offset(&nodes[0])
            });
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn a_cluster_goes_on_when_the_parameter_is_lowered_for_a_lost_replica() {
    let [primary, _replica, lost] = shard();
    order(&primary.server, "CONFIG SET replicas-before-reply 2");
    until("the list needs two copies", || {
        primary.say("INFO replication").contains(" 2 2 +")
    });
    drop(lost);
    primary.until_reply_has(
        "replicas-before-reply is 2, but the number of members that follow this primary is 1",
    );
    order(&primary.server, "CONFIG SET replicas-before-reply 1");
    primary.until_writable_with_all_data();
}

#[test]
#[ignore = "starts processes"]
fn the_primary_may_be_the_first_or_the_last_to_change_the_parameter() {
    let nodes = group(0);
    for (copies, turns) in [
        (1, [0, 1, 2]),
        (2, [0, 2, 1]),
        (1, [1, 2, 0]),
        (0, [2, 1, 0]),
    ] {
        for index in turns {
            order(
                &nodes[index].server,
                &format!("CONFIG SET replicas-before-reply {copies}"),
            );
            nodes[0].until_writable_with_all_data();
        }
    }
}

/// The chart's script `shrink` takes the votes from its last pods in this way.
#[test]
#[ignore = "starts processes"]
fn a_member_that_leaves_with_its_name_in_capitals_is_not_invited_back() {
    let [primary, guest, _member] = group(1);
    let port = primary.server.address().port();
    let lines = format!("replicaof 127.0.0.1 {port}\nreplica-announce-ip localhost");
    let leaving = Node::start("group", 1, &lines);
    until_counted(&primary.server, 3);
    order(
        &leaving.server,
        "CONFIG SET replica-announce-ip LOCALHOST replicas-before-reply 0",
    );
    let online = format!(
        "ip=LOCALHOST,port={},state=online",
        leaving.server.address().port()
    );
    until("the replica is back", || {
        primary.say("INFO replication").contains(&online)
    });
    // The invitation of another replica shows that the primary has looked at all of them.
    order(&guest.server, "CONFIG SET replicas-before-reply 0");
    let log = || fs::read_to_string(primary.scene.path("log")).unwrap();
    let invitation = |node: &Node| {
        format!(
            ":{} lacks replicas-before-reply",
            node.server.address().port()
        )
    };
    until("the other replica is invited", || {
        log().contains(&invitation(&guest))
    });
    assert!(!log().contains(&invitation(&leaving)));
}

#[test]
#[ignore = "starts processes"]
fn a_promoted_replica_without_the_parameter_is_followed_by_members() {
    let [primary, guest, member] = group(1);
    order(&guest.server, "CONFIG SET replicas-before-reply 0");
    until("the replica is a member again", || {
        guest.say("INFO replication").contains("member_report")
    });
    until_counted(&primary.server, 2);
    let port = guest.server.address().port();
    order(&primary.server, &format!("FAILOVER TO 127.0.0.1 {port}"));
    guest.until_writable_with_all_data();
    order(&member.server, &format!("REPLICAOF 127.0.0.1 {port}"));
    until("the group has ended", || {
        !guest.say("INFO replication").contains("member_report")
    });
    order(&guest.server, "SET later 2");
    for replica in [&primary, &member] {
        until("the replica has the write", || {
            say(&replica.server, "GET later").number() == Some(2)
        });
    }
}

#[test]
#[ignore = "starts processes"]
fn without_a_cluster_replicas_at_new_addresses_need_the_remedy_that_the_error_names() {
    let [primary, one, other] = group(1);
    drop((one, other));
    let new = Node::start(
        "group",
        1,
        &format!("replicaof 127.0.0.1 {}", primary.server.address().port()),
    );
    let remedy =
        "send CONFIG SET replicas-before-reply 0 to each server of the group, and then set it back";
    assert!(
        primary
            .until_reply_has(remedy)
            .contains("may have elected another primary")
    );
    primary.until_page_and_log_have(remedy);
    for copies in [0, 1] {
        for node in [&new, &primary] {
            order(
                &node.server,
                &format!("CONFIG SET replicas-before-reply {copies}"),
            );
        }
    }
    primary.until_writable_with_all_data();
}
