//! A node without data in a cluster of real redis-servers. All agree on the nodes, their slots and failures, and read each
//! other's nodes.conf.
//!
//! `CLUSTER_PEERS="redis-server /opt/redis-7.2/redis-server"` names the programs, one server each (default: redis-server twice).
//! `CLUSTER_PORTS=24500` is the first of a hundred ports (default: by process id).

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use cluster::describe;
use cluster::file::NodesFile;
use cluster::machine::{Order, Settings};
use cluster::nodes::{Address, Endpoint};
use darter_tests::cluster::LiveNode;
use darter_tests::real::{Client, Reply};

const PATIENCE: Duration = Duration::from_secs(30);
const NODE_TIMEOUT: i64 = 2000;
/// Distance of the bus ports from the client ports.
const BUS: u16 = 50;

fn first_port() -> u16 {
    let given = std::env::var("CLUSTER_PORTS")
        .ok()
        .and_then(|port| port.parse().ok());
    given.unwrap_or(12_000 + std::process::id() as u16 % 100 * 100)
}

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
    process: Child,
    address: SocketAddr,
    folder: PathBuf,
}

impl Peer {
    fn start(program: &str, port: u16, file: Option<&str>) -> Self {
        let folder = std::env::temp_dir().join(format!("darter-peer-{port}"));
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("the folder can be created");
        if let Some(file) = file {
            fs::write(folder.join("nodes.conf"), file).expect("the file can be written");
        }
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let process = spawn(program, port, &folder);
        let mut peer = Peer {
            process,
            address,
            folder,
        };
        peer.wait();
        peer
    }

    fn wait(&mut self) {
        let end = Instant::now() + PATIENCE;
        while TcpStream::connect(self.address).is_err() {
            let ended = self.process.try_wait().ok().flatten();
            let log = fs::read_to_string(self.folder.join("log")).unwrap_or_default();
            assert!(ended.is_none() && Instant::now() < end, "{ended:?}: {log}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn ask(&self, command: &str) -> String {
        let reply = Client::connect(self.address).and_then(|mut client| client.ask(command));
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
        let text = fs::read(self.folder.join("nodes.conf")).expect("the file exists");
        NodesFile::parse(&text, false).expect("the file is good")
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn spawn(program: &str, port: u16, folder: &PathBuf) -> Child {
    let log = fs::File::create(folder.join("log")).expect("the log can be written");
    let mut command = Command::new(program);
    command.args([
        "--bind",
        "127.0.0.1",
        "--port",
        &port.to_string(),
        "--save",
        "",
    ]);
    command.args([
        "--cluster-enabled",
        "yes",
        "--cluster-port",
        &(port + BUS).to_string(),
    ]);
    command.args(["--cluster-node-timeout", &NODE_TIMEOUT.to_string()]);
    command.args(["--cluster-require-full-coverage", "no"]);
    command
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(log)
        .stderr(Stdio::null());
    command
        .spawn()
        .unwrap_or_else(|error| panic!("{program}: {error}"))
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
    let (first, programs) = (first_port(), programs());
    let mut peers: Vec<Peer> = Vec::new();
    for (number, program) in programs.iter().enumerate() {
        peers.push(Peer::start(program, first + number as u16, None));
    }
    let count = peers.len();
    let port = first + count as u16;
    let mut settings = Settings::of_port(port);
    settings.node_timeout = NODE_TIMEOUT;
    settings.require_full_coverage = false;
    let mut node = LiveNode::start(settings, port + BUS);

    // Our node introduces itself to one server, and is introduced to the others by gossip.
    for peer in &peers[1..] {
        let (to, bus_port) = (peer.address.port(), peer.address.port() + BUS);
        let reply = peers[0].ask(&format!("CLUSTER MEET 127.0.0.1 {to} {bus_port}"));
        assert_eq!(reply, "+OK");
    }
    let endpoint = Endpoint {
        address: Address::parse(b"127.0.0.1"),
        port: first,
        tls_port: 0,
        bus_port: first + BUS,
    };
    assert_eq!(node.order(Order::Meet(endpoint)), Ok("OK".to_owned()));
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
    for (number, program) in programs.iter().enumerate() {
        let twin = Peer::start(program, first + 20 + number as u16, Some(&file));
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
    let first = first_port() + 10;
    let programs = programs();
    let mut peers: Vec<Peer> = Vec::new();
    for (number, program) in programs.iter().enumerate() {
        peers.push(Peer::start(program, first + number as u16, None));
    }
    let (count, port) = (peers.len(), first + programs.len() as u16);
    let mut settings = Settings::of_port(port);
    settings.node_timeout = NODE_TIMEOUT;
    settings.require_full_coverage = false;
    let mut node = LiveNode::start(settings, port + BUS);
    for (number, peer) in peers.iter().enumerate() {
        let endpoint = Endpoint {
            address: Address::parse(b"127.0.0.1"),
            port: peer.address.port(),
            tls_port: 0,
            bus_port: peer.address.port() + BUS,
        };
        assert_eq!(node.order(Order::Meet(endpoint)), Ok("OK".to_owned()));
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
    last.process.kill().expect("the server runs");
    last.process.wait().expect("the server ends");
    // The majority consists of our node and the servers that are left.
    wait_for_agreement(&mut node, &peers, |lines| {
        lines
            .iter()
            .filter(|line| line.contains(" master,fail "))
            .count()
            == 1
    });
    let program = programs.last().expect("there are two servers");
    last.process = spawn(program, last.address.port(), &last.folder);
    last.wait();
    peers.push(last);
    wait_for_agreement(&mut node, &peers, |lines| {
        lines.iter().all(|line| !line.contains("fail"))
    });
}
