//! Runs redis-benchmark as a child process and parses its output.

use std::process::{Child, Command, Stdio};

use crate::Failure;
use crate::processors::Processors;
use crate::running::Running;

/// Test of redis-benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Test {
    /// GET of one key.
    Get,
    /// SET of one key.
    Set,
    /// MSET of ten keys.
    Mset,
    /// Another test that is built into redis-benchmark.
    Named(&'static str),
    /// Another command: its name in tables and its arguments, in which `__rand_int__` becomes 12 digits.
    Command(&'static str, &'static str),
}

impl Test {
    /// Name for redis-benchmark and in tables.
    pub fn name(self) -> &'static str {
        match self {
            Test::Get => "get",
            Test::Set => "set",
            Test::Mset => "mset",
            Test::Named(name) | Test::Command(name, _) => name,
        }
    }

    /// Arguments that select the test, to be placed after all options.
    fn words(self) -> Vec<&'static str> {
        match self {
            Test::Command(_, words) => words.split(' ').collect(),
            test => vec!["-t", test.name()],
        }
    }
}

/// Parameters of a load.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// Command to send.
    pub test: Test,
    /// Number of requests in progress per connection.
    pub pipeline: u32,
    /// Number of connections.
    pub connections: u32,
    /// Number of different keys. With 0, redis-benchmark leaves the placeholder in its one key.
    pub keys: u64,
    /// Size of a value in bytes.
    pub value: usize,
}

/// Results of redis-benchmark. Latencies are in milliseconds and refer to a whole pipeline.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Seen {
    /// Requests per second.
    pub rate: f64,
    /// Median latency.
    pub p50: f64,
    /// 99th percentile.
    pub p99: f64,
    /// 99.9th percentile.
    pub p999: f64,
}

impl Load {
    /// Sends `requests` requests to `server` and waits for the results. The connections are shared by the server's clients: a
    /// single client can't saturate two shards, and a server with idle time handles requests in smaller batches.
    ///
    /// # Errors
    /// redis-benchmark is missing, fails, or prints unexpected output.
    pub fn run(&self, server: &Running, requests: u64) -> Result<Seen, Failure> {
        let clients = &server.clients;
        let children: Vec<Child> = clients
            .iter()
            .map(|place| self.start(server, requests, clients.len() as u32, place))
            .collect::<Result<_, _>>()?;
        let seen: Vec<Result<Seen, Failure>> = children
            .into_iter()
            .map(|child| finish(server, child))
            .collect();
        Ok(Seen::together(
            &seen.into_iter().collect::<Result<Vec<_>, _>>()?,
        ))
    }

    /// Starts one of `clients` processes, which share the connections and the requests.
    fn start(
        &self,
        server: &Running,
        requests: u64,
        clients: u32,
        place: &Processors,
    ) -> Result<Child, Failure> {
        let mut command = Command::new("redis-benchmark");
        for (option, value) in [
            ("-p", server.address.port().to_string()),
            ("-n", requests.div_ceil(u64::from(clients)).to_string()),
            ("-c", self.connections.div_ceil(clients).to_string()),
            ("-P", self.pipeline.to_string()),
            ("-d", self.value.to_string()),
        ] {
            command.args([option, &value]);
        }
        if self.keys > 0 {
            command.args(["-r", &self.keys.to_string()]);
        }
        command
            .args(self.test.words())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let child = place.spawn(&mut command);
        child.map_err(|why| format!("redis-benchmark: {why}").into())
    }
}

impl Seen {
    /// Combines the results of simultaneous clients: sum of the rates, mean of each latency.
    fn together(seen: &[Seen]) -> Seen {
        let sum = |figure: fn(&Seen) -> f64| seen.iter().map(figure).sum::<f64>();
        let mean = |figure| sum(figure) / seen.len() as f64;
        Seen {
            rate: sum(|seen| seen.rate),
            p50: mean(|seen| seen.p50),
            p99: mean(|seen| seen.p99),
            p999: mean(|seen| seen.p999),
        }
    }
}

/// Waits for the results of a client.
fn finish(server: &Running, client: Child) -> Result<Seen, Failure> {
    let output = client.wait_with_output()?;
    if !output.status.success() {
        return Err(format!(
            "redis-benchmark against {} failed: {}",
            server.name, output.status
        )
        .into());
    }
    let text = String::from_utf8_lossy(&output.stdout);
    parse(&text).ok_or_else(|| format!("redis-benchmark printed no figures:\n{text}").into())
}

fn parse(text: &str) -> Option<Seen> {
    // The tests of LRANGE first print the figures of an LPUSH that fills their list.
    let text = text.rsplit("======").next()?;
    let rate = text
        .split("throughput summary:")
        .nth(1)?
        .split_ascii_whitespace()
        .next()?
        .parse()
        .ok()?;
    let mut after_head = text
        .lines()
        .skip_while(|line| !line.trim_start().starts_with("avg "))
        .skip(1);
    let summary: Vec<f64> = after_head
        .next()?
        .split_ascii_whitespace()
        .map_while(|word| word.parse().ok())
        .collect();
    // Columns: avg min p50 p95 p99 max.
    let [_, _, p50, _, p99, _] = summary[..] else {
        return None;
    };
    Some(Seen {
        rate,
        p50,
        p99,
        p999: percentile(text, 99.9)?,
    })
}

/// The first latency of the distribution at or above `percent`.
fn percentile(text: &str, percent: f64) -> Option<f64> {
    let lines = text
        .split("Latency by percentile distribution:")
        .nth(1)?
        .lines();
    lines
        .filter_map(|line| {
            let (share, rest) = line.split_once("% <= ")?;
            let latency: f64 = rest.split_ascii_whitespace().next()?.parse().ok()?;
            Some((share.trim().parse::<f64>().ok()?, latency))
        })
        .find(|(share, _)| *share >= percent)
        .map(|(_, latency)| latency)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_parsed() {
        let text = "====== LPUSH ======\n  throughput summary: 1.00 requests per second\n\
            ====== GET ======\n  100000 requests completed in 1.00 seconds\n\n\
            Latency by percentile distribution:\n0.000% <= 0.1 milliseconds (cumulative count 1)\n\
            99.805% <= 2.5 milliseconds (cumulative count 9)\n99.902% <= 3.5 milliseconds (cumulative count 10)\n\
            100.000% <= 9.5 milliseconds (cumulative count 11)\n\nCumulative distribution of latencies:\n\
            99.999% <= 0.103 milliseconds (cumulative count 0)\n\nSummary:\n\
            \x20 throughput summary: 33909.80 requests per second\n  latency summary (msec):\n\
            \x20         avg       min       p50       p95       p99       max\n\
            \x20       1.052     0.120     0.671     4.063     5.983    15.287\n";
        assert_eq!(
            parse(text),
            Some(Seen {
                rate: 33909.80,
                p50: 0.671,
                p99: 5.983,
                p999: 3.5
            })
        );
        assert_eq!(parse("Could not connect"), None);
    }
}
