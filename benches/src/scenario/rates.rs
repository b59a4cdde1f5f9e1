//! Highest rates of GET and SET with one processor for the server and one for the client. The client only sends prepared
//! pipelines and compares the replies with the expected ones, so that it is seldom the limit.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::memcached::connect;
use super::{CONNECTIONS, Plan, VALUE};
use crate::Failure;
use crate::chart::Chart;
use crate::processors::Processors;
use crate::running::Running;
use crate::sample::median;
use crate::table::{Table, figure};

#[derive(Clone, Copy)]
enum Protocol {
    Redis,
    Memcached,
}

#[derive(Clone, Copy)]
enum Operation {
    Get,
    Set,
}

/// Requests that are sent together, and their replies.
#[derive(Default)]
struct Pipeline {
    requests: String,
    replies: String,
    count: usize,
}

impl Pipeline {
    fn new(protocol: Protocol, operation: Operation, keys: &[String]) -> Self {
        let value = "x".repeat(VALUE);
        let mut requests = String::new();
        let mut replies = String::new();
        for key in keys {
            let len = key.len();
            match (protocol, operation) {
                (Protocol::Redis, Operation::Get) => {
                    requests += &format!("*2\r\n$3\r\nGET\r\n${len}\r\n{key}\r\n");
                    replies += &format!("${VALUE}\r\n{value}\r\n");
                }
                (Protocol::Redis, Operation::Set) => {
                    requests +=
                        &format!("*3\r\n$3\r\nSET\r\n${len}\r\n{key}\r\n${VALUE}\r\n{value}\r\n");
                    replies += "+OK\r\n";
                }
                (Protocol::Memcached, Operation::Get) => {
                    replies += &format!("VALUE {key} 0 {VALUE}\r\n{value}\r\n")
                }
                (Protocol::Memcached, Operation::Set) => {
                    requests += &format!("set {key} 0 0 {VALUE}\r\n{value}\r\n");
                    replies += "STORED\r\n";
                }
            }
        }
        // memcached answers one `get` with many keys several times faster than many `get`s, so its clients send that.
        if let (Protocol::Memcached, Operation::Get) = (protocol, operation) {
            requests = format!("get {}\r\n", keys.join(" "));
            replies += "END\r\n";
        }
        Pipeline {
            requests,
            replies,
            count: keys.len(),
        }
    }
}

/// Pipelines of `depth` requests that name each key once, by protocol.
fn pipelines(keys: &[String], operation: Operation, depth: u32) -> [Vec<Pipeline>; 2] {
    [Protocol::Redis, Protocol::Memcached].map(|protocol| {
        keys.chunks(depth as usize)
            .map(|keys| Pipeline::new(protocol, operation, keys))
            .collect()
    })
}

struct Server {
    protocol: Protocol,
    sockets: Vec<TcpStream>,
    running: Running,
}

impl Server {
    /// Keeps one pipeline under way on each socket, until there are no more or `limit` has passed. Returns the requests a second.
    fn drive<'p>(
        &self,
        pipelines: impl Iterator<Item = &'p Pipeline>,
        limit: Duration,
    ) -> Result<f64, Failure> {
        let nothing = Pipeline::default();
        let mut under_way = vec![&nothing; self.sockets.len()];
        let began = Instant::now();
        let mut pipelines = pipelines.take_while(|_| began.elapsed() < limit);
        let mut replies = Vec::new();
        let mut answered = 0;
        loop {
            for (mut socket, pipeline) in self.sockets.iter().zip(&mut under_way) {
                replies.resize(pipeline.replies.len(), 0);
                socket
                    .read_exact(&mut replies)
                    .map_err(|why| format!("{}: {why}", self.running.name))?;
                if replies != pipeline.replies.as_bytes() {
                    return Err(format!(
                        "{} replied {}",
                        self.running.name,
                        replies.escape_ascii()
                    )
                    .into());
                }
                answered += pipeline.count;
                *pipeline = pipelines.next().unwrap_or(&nothing);
                socket.write_all(pipeline.requests.as_bytes())?;
            }
            if under_way.iter().all(|pipeline| pipeline.count == 0) {
                return Ok(answered as f64 / began.elapsed().as_secs_f64());
            }
        }
    }
}

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let processors = Processors::allowed()?.each();
    let [for_servers, .., for_client] = &processors[..] else {
        return Err("the scenario rates needs two processors".into());
    };
    let mut servers = Vec::new();
    for contestant in &plan.contestants {
        let running = Running::start(contestant, 1, for_servers)?;
        servers.push(Server {
            protocol: if contestant.is_memcached() {
                Protocol::Memcached
            } else {
                Protocol::Redis
            },
            sockets: (0..CONNECTIONS)
                .map(|_| connect(running.address.port()))
                .collect::<Result<_, _>>()?,
            running,
        });
    }
    let chart = for_client.run(|| measure(plan, &servers))?;
    if let Some(path) = &plan.chart {
        std::fs::write(path, chart.svg())?;
    }
    let columns = Vec::from_iter(
        ["load"]
            .into_iter()
            .chain(chart.series.iter().map(String::as_str)),
    );
    let mut table = Table::new(&chart.title, &columns);
    for (load, rates) in chart.groups {
        table.row(
            [load]
                .into_iter()
                .chain(rates.into_iter().map(figure))
                .collect(),
        );
    }
    Ok(table)
}

fn measure(plan: &Plan, servers: &[Server]) -> Result<Chart, Failure> {
    let mut keys = Vec::from_iter((0..plan.keys).map(|number| format!("key:{number:012}")));
    let filling = pipelines(&keys, Operation::Set, 128);
    for server in servers {
        server.drive(filling[server.protocol as usize].iter(), Duration::MAX)?;
    }
    // In the order of their creation, the keys would lie side by side in a server's memory.
    let mut random = engine::random::Random::new(1);
    keys.sort_by_cached_key(|_| random.next_u64());
    let mut groups = Vec::new();
    for depth in plan.pipelines(&[1, 16, 128]) {
        for (name, operation) in [("GET", Operation::Get), ("SET", Operation::Set)] {
            let load = pipelines(&keys, operation, depth);
            let rounds = plan.in_turns(servers, |server| {
                server.drive(load[server.protocol as usize].iter().cycle(), plan.length)
            })?;
            groups.push((
                format!("{name}, {depth} at a time"),
                rounds
                    .into_iter()
                    .map(|rates| median(rates) / 1e6)
                    .collect(),
            ));
        }
    }
    Ok(Chart {
        title: format!(
            "Million requests a second on one processor: {} keys, {CONNECTIONS} connections",
            plan.keys
        ),
        reference: "1 million".to_owned(),
        series: servers
            .iter()
            .map(|server| server.running.name.clone())
            .collect(),
        groups,
    })
}
