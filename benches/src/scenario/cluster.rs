//! Cost of cluster mode: a node that owns all slots compared with a single server, and the processor time of an idle cluster.

use std::time::{Duration, Instant};

use super::throughput::side_by_side;
use super::{Plan, VALUE};
use crate::Failure;
use crate::contestant::Contestant;
use crate::machine;
use crate::processors::Processors;
use crate::running::{Running, free_port};
use crate::table::{Table, figure};

const SLOTS: usize = 16384;
const IDLE_NODES: usize = 20;
const IDLE: Duration = Duration::from_secs(10);
const TIME_TO_FORM: Duration = Duration::from_secs(60);

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let first = plan.contestants.first().ok_or("there is no server")?;
    let processor = Processors::one(0);
    let mut node = form(first, 1, 1, &processor)?.remove(0);
    node.name += " as a node";
    node.connect()?.load(plan.keys, &[b'x'; VALUE])?;
    let servers = [node, plan.loaded(first, 1, &processor)?];
    let title = "cluster: one shard on processor 0, client on processor 1";
    let requests = side_by_side(plan, title, &servers, &[1, 16])?;
    drop(servers);
    let title =
        format!("cluster: {IDLE_NODES} idle primaries, those of Darter with two shards each");
    let mut idle = Table::new(&title, &["server", "idle CPU ms/s"]);
    for contestant in &plan.contestants {
        let nodes = form(contestant, IDLE_NODES, 2, &Processors::first(2))?;
        let time = || -> Result<Duration, Failure> {
            nodes.iter().map(|it| machine::process_time(it.pid())).sum()
        };
        let before = time()?;
        std::thread::sleep(IDLE);
        let share = (time()? - before).as_secs_f64() / IDLE.as_secs_f64();
        idle.row(vec![contestant.name.clone(), figure(share * 1000.0)]);
    }
    Ok(requests.followed_by(idle))
}

/// Starts a cluster of `count` primaries, and waits until it serves.
pub(super) fn form(
    contestant: &Contestant,
    count: usize,
    shards: u16,
    processors: &Processors,
) -> Result<Vec<Running>, Failure> {
    form_of(&vec![(contestant, processors); count], shards)
}

/// The same with a program and processors for each primary.
pub(super) fn form_of(
    members: &[(&Contestant, &Processors)],
    shards: u16,
) -> Result<Vec<Running>, Failure> {
    let (mut nodes, count) = (Vec::<Running>::new(), members.len());
    for (number, (contestant, processors)) in members.iter().enumerate() {
        let node = start_node(contestant, shards, processors, nodes.first())?;
        let (first, end) = (SLOTS * number / count, SLOTS * (number + 1) / count);
        order(&node, &format!("ADDSLOTSRANGE {first} {}", end - 1))?;
        nodes.push(node);
    }
    nodes.iter().try_for_each(await_service)?;
    Ok(nodes)
}

/// Starts a node without slots, which joins the cluster of `member`.
pub(super) fn start_node(
    contestant: &Contestant,
    shards: u16,
    processors: &Processors,
    member: Option<&Running>,
) -> Result<Running, Failure> {
    let bus = free_port()?.to_string();
    let contestant = contestant.with(&["--cluster-enabled", "yes", "--cluster-port", &bus]);
    let node = Running::start(&contestant, shards, processors)?;
    if let Some(member) = member {
        order(
            member,
            &format!("MEET 127.0.0.1 {} {bus}", node.address.port()),
        )?;
    }
    Ok(node)
}

/// Waits until a node serves.
pub(super) fn await_service(node: &Running) -> Result<(), Failure> {
    let end = Instant::now() + TIME_TO_FORM;
    while !order(node, "INFO")?.contains("cluster_state:ok") {
        if Instant::now() > end {
            return Err(format!("the cluster of {} does not serve", node.name).into());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

/// Sends a subcommand of CLUSTER.
pub(super) fn order(node: &Running, line: &str) -> Result<String, Failure> {
    let words = std::iter::once("CLUSTER").chain(line.split(' '));
    let words: Vec<&[u8]> = words.map(str::as_bytes).collect();
    Ok(String::from_utf8(node.connect()?.ask(&words)?)?)
}
