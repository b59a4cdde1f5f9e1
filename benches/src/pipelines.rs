//! Client with permanent connections. Each connection sends a pipeline of commands with random keys, and the next one after all
//! replies have arrived.
//!
//! A measurement needs no new connections or processes, so it can be short. Servers can take turns several times a second, and
//! other processes disturb all of them equally.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use crate::Failure;
use crate::arrivals::Arrivals;
use crate::redis_benchmark::{Load, Seen};
use crate::replies::Replies;
use crate::running::Running;
use crate::sample::{Meter, Sample};
use crate::template::Template;

/// Longest time without any reply.
const PATIENCE: Duration = Duration::from_secs(60);

/// See the top of the file.
pub struct Pipelines<'a> {
    server: &'a Running,
    arrivals: Arrivals,
    conns: Vec<Conn>,
    template: Template,
    /// Number of requests of the last run.
    requests: f64,
    /// Buffer for replies.
    room: Vec<u8>,
}

struct Conn {
    stream: TcpStream,
    sent_at: Instant,
    replies: Replies,
}

impl<'a> Pipelines<'a> {
    /// Connects to `server`. No reply to the commands of `load` may be a null.
    ///
    /// # Errors
    /// The server does not accept.
    pub fn new(server: &'a Running, load: Load) -> Result<Self, Failure> {
        Pipelines::of(Template::new(&load), load.connections as usize, server)
    }

    /// As [`Pipelines::new`], for any commands.
    ///
    /// # Errors
    /// The server does not accept.
    pub fn of(
        template: Template,
        connections: usize,
        server: &'a Running,
    ) -> Result<Self, Failure> {
        let arrivals = Arrivals::new()?;
        let mut conns = Vec::new();
        for number in 0..connections {
            let stream = server.connect()?.into_stream();
            arrivals.watch(&stream, number)?;
            // A write waits if the pipeline is longer than the socket's buffer. Reads follow readiness, so they never wait.
            stream.set_nonblocking(false)?;
            stream.set_write_timeout(Some(PATIENCE))?;
            conns.push(Conn {
                stream,
                sent_at: Instant::now(),
                replies: Replies::default(),
            });
        }
        Ok(Pipelines {
            server,
            arrivals,
            conns,
            template,
            requests: 0.0,
            room: vec![0; 128 << 10],
        })
    }

    /// Number of requests of the last run.
    pub fn requests(&self) -> f64 {
        self.requests
    }

    /// Sends requests for `length` and then waits for the last replies.
    ///
    /// # Errors
    /// A connection breaks, or nothing was answered.
    pub fn run(&mut self, length: Duration) -> Result<Sample, Failure> {
        let (meter, begun) = (Meter::start(self.server)?, Instant::now());
        let latencies = self.exchange(length)?;
        let elapsed = begun.elapsed();
        let (spent, others) = meter.stop()?;
        let millis = |share| latencies.value_at_quantile(share) as f64 / 1e6;
        Ok(Sample {
            seen: Seen {
                rate: self.requests / elapsed.as_secs_f64(),
                p50: millis(0.5),
                p99: millis(0.99),
                p999: millis(0.999),
            },
            cpu: spent.as_secs_f64() * 1e6 / self.requests,
            others,
        })
    }

    /// As [`Pipelines::run`], but returns only the latencies of the pipelines, in nanoseconds.
    ///
    /// # Errors
    /// A connection breaks, or a reply is missing, an error or a null.
    pub fn exchange(&mut self, length: Duration) -> Result<Histogram<u64>, Failure> {
        let mut latencies = Histogram::<u64>::new_with_bounds(1, 60_000_000_000, 3)?;
        let begun = Instant::now();
        let mut under_way = self.conns.len();
        let mut ready = Vec::new();
        for number in 0..self.conns.len() {
            self.send(number)?;
        }
        while under_way > 0 {
            self.arrivals.wait(Some(PATIENCE), &mut ready)?;
            if ready.is_empty() {
                return Err("replies are missing".into());
            }
            let is_over = begun.elapsed() >= length;
            for &number in &ready {
                if let Some(latency) = self.receive(number)? {
                    latencies.saturating_record(latency.as_nanos() as u64);
                    match is_over {
                        true => under_way -= 1,
                        false => self.send(number)?,
                    }
                }
            }
        }
        self.requests = latencies.len() as f64 * self.template.length() as f64;
        Ok(latencies)
    }

    fn send(&mut self, number: usize) -> Result<(), Failure> {
        let conn = &mut self.conns[number];
        conn.replies.expect(self.template.length());
        let request = self.template.fill();
        conn.sent_at = Instant::now();
        Ok(conn.stream.write_all(request)?)
    }

    /// Returns the latency of the pipeline after its last reply.
    fn receive(&mut self, number: usize) -> Result<Option<Duration>, Failure> {
        let conn = &mut self.conns[number];
        let count = conn.stream.read(&mut self.room)?;
        if count == 0 {
            return Err("the server hung up".into());
        }
        let is_complete = conn.replies.consume(&self.room[..count])?;
        Ok(is_complete.then(|| conn.sent_at.elapsed()))
    }
}
