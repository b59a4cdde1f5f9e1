//! A node without data in a cluster of real redis-servers. All agree on the nodes, their slots and failures, and read each
//! other's nodes.conf.
//!
//! `CLUSTER_PEERS="redis-server /opt/redis-7.2/redis-server"` names the programs, one server each (default: redis-server twice).

use std::fs;
use std::process::Command;
use std::time::Duration;

use cluster::describe;
use cluster::file::NodesFile;
use cluster::machine::{Order, Settings};
use cluster::nodes::{Address, Endpoint};
use darter_tests::real::live_node::LiveNode;
use darter_tests::real::{Client, Reply, Scene, Server, free_address};

const PATIENCE: Duration = Duration::from_secs(30);
const NODE_TIMEOUT: i64 = 2000;

fn programs() -> Vec<String> {
    let given = std::env::var("CLUSTER_PEERS").unwrap_or_default();
    let mut programs: Vec<String> = given.split_whitespace().map(str::to_owned).collect();
    while programs.len() < 2 {
        programs.push("redis-server".to_owned());
    }
    programs
}

/// A redis-server with cluster mode.
struct Peer {
    server: Server,
    bus_port: u16,
    scene: Scene,
}

impl Peer {
    /// Starts `program`, with `file` as its nodes.conf if there is one.
    fn start(program: &str, file: Option<&str>) -> Self {
        let bus_port = free_address().port();
        let scene = Scene::new(&format!("peer-{bus_port}"));
        if let Some(file) = file {
            fs::write(scene.path("nodes.conf"), file).expect("the file can be written");
        }
        let mut command = Command::new(program);
        command.args(["--cluster-enabled", "yes", "--dir", &scene.path("")]);
        command.args(["--cluster-port", &bus_port.to_string()]);
        command.args(["--cluster-node-timeout", &NODE_TIMEOUT.to_string()]);
        let server = Server::run(command, &["--cluster-require-full-coverage", "no"]);
        Peer {
            server,
            bus_port,
            scene,
        }
    }

    /// The order that introduces our node to this server.
    fn meet(&self) -> Order {
        Order::Meet(Endpoint {
            address: Address::parse(b"127.0.0.1"),
            port: self.server.address().port(),
            tls_port: 0,
            bus_port: self.bus_port,
        })
    }

    fn ask(&self, command: &str) -> String {
        let reply =
            Client::connect(self.server.address()).and_then(|mut client| client.ask(command));
        match reply.expect("the server replies") {
            Reply::Bulk(Some(text)) => String::from_utf8_lossy(&text).into_owned(),
            reply => reply.to_string(),
        }
    }

    /// The lines of CLUSTER NODES that all nodes must agree on.
    fn nodes(&self) -> Vec<String> {
        agreed(&self.ask("CLUSTER NODES"))
    }

    fn stored(&self) -> NodesFile {
        let text = fs::read(self.scene.path("nodes.conf")).expect("the file exists");
        NodesFile::parse(&text, false).expect("the file is good")
    }
}

fn start_peers() -> Vec<Peer> {
    programs()
        .iter()
        .map(|program| Peer::start(program, None))
        .collect()
}

fn start_node() -> LiveNode {
    let mut settings = Settings::of_port(free_address().port());
    settings.node_timeout = NODE_TIMEOUT;
    settings.require_full_coverage = false;
    LiveNode::start(settings, free_address().port())
}

/// Removes what differs from node to node: the flag "myself", times, and the state of links. Sorts the lines.
fn agreed(text: &str) -> Vec<String> {
    let line = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (flags, epoch, slots) = (words[2].replace("myself,", ""), words[6], &words[8..]);
        format!(
            "{} {} {flags} {} {epoch} {}",
            words[0],
            words[1],
            words[3],
            slots.join(" ")
        )
    };
    let mut lines: Vec<String> = text.lines().map(line).collect();
    lines.sort_unstable();
    lines
}

fn ours(node: &mut LiveNode) -> Vec<String> {
    agreed(&describe::nodes(&node.overview(), false))
}

/// Waits until our node and all peers report the same.
fn wait_for_agreement(
    node: &mut LiveNode,
    peers: &[Peer],
    is_expected: impl Fn(&[String]) -> bool,
) {
    let is_same = |node: &mut LiveNode| {
        let lines = ours(node);
        is_expected(&lines) && peers.iter().all(|peer| peer.nodes() == lines)
    };
    let agrees = node.run_until(PATIENCE, is_same);
    let theirs: Vec<Vec<String>> = peers.iter().map(Peer::nodes).collect();
    assert!(agrees, "ours {:#?}\ntheirs {theirs:#?}", ours(node));
}

#[test]
#[ignore = "starts redis-servers"]
fn a_node_and_redis_servers_agree() {
    let (mut node, peers) = (start_node(), start_peers());
    let count = peers.len();

    // Our node introduces itself to one server, and is introduced to the others by gossip.
    for peer in &peers[1..] {
        let (to, bus_port) = (peer.server.address().port(), peer.bus_port);
        let reply = peers[0].ask(&format!("CLUSTER MEET 127.0.0.1 {to} {bus_port}"));
        assert_eq!(reply, "+OK");
    }
    assert_eq!(node.order(peers[0].meet()), Ok("OK".to_owned()));
    wait_for_agreement(&mut node, &peers, |lines| lines.len() == count + 1);

    // Slots of a server, and then of our node.
    assert_eq!(
        peers[0].ask("CLUSTER ADDSLOTSRANGE 0 9000 9005 9010"),
        "+OK"
    );
    let words: [&[u8]; 3] = [b"addslotsrange", b"10000", b"16383"];
    let order = Order::parse(&words)
        .expect("it changes something")
        .expect("it is valid");
    assert_eq!(node.order(order), Ok("OK".to_owned()));
    wait_for_agreement(&mut node, &peers, |lines| {
        let has = |slots: &str| lines.iter().any(|line| line.ends_with(slots));
        has(" 0-9000 9005-9010") && has(" 10000-16383")
    });

    // Each reads the other's file.
    for peer in &peers {
        assert_eq!(peer.ask("CLUSTER SAVECONFIG"), "+OK");
        assert_eq!(peer.stored().nodes.len(), count + 1);
    }
    assert_eq!(node.order(Order::SaveConfig), Ok("OK".to_owned()));
    let file = node.file.clone();
    for program in &programs() {
        let twin = Peer::start(program, Some(&file));
        let text = twin.ask("CLUSTER NODES");
        assert!(
            text.contains("myself,master") && text.contains(" 10000-16383"),
            "{text}"
        );
        assert_eq!(text.lines().count(), count + 1, "{program}: {text}");
    }
    assert!(node.received > 0, "messages were read and written again");
}

#[test]
#[ignore = "starts redis-servers"]
fn a_killed_server_fails_and_returns() {
    let (mut node, mut peers) = (start_node(), start_peers());
    let count = peers.len();
    for (number, peer) in peers.iter().enumerate() {
        assert_eq!(node.order(peer.meet()), Ok("OK".to_owned()));
        let start = 4000 * number;
        let reply = peer.ask(&format!("CLUSTER ADDSLOTSRANGE {start} {}", start + 3999));
        assert_eq!(reply, "+OK");
    }
    let words: [&[u8]; 3] = [b"addslotsrange", b"16000", b"16383"];
    let order = Order::parse(&words)
        .expect("it changes something")
        .expect("it is valid");
    assert_eq!(node.order(order), Ok("OK".to_owned()));
    wait_for_agreement(&mut node, &peers, |lines| {
        lines.len() == count + 1 && lines.iter().all(|line| line.contains("-"))
    });

    let mut last = peers.pop().expect("there are two servers");
    last.server.kill();
    // The majority consists of our node and the servers that are left.
    wait_for_agreement(&mut node, &peers, |lines| {
        lines
            .iter()
            .filter(|line| line.contains(" master,fail "))
            .count()
            == 1
    });
    last.server.restart();
    peers.push(last);
    wait_for_agreement(&mut node, &peers, |lines| {
        lines.iter().all(|line| !line.contains("fail"))
    });
}
