//! Client with permanent connections. Each connection sends a pipeline of commands with random keys, and the next one after all
//! replies have arrived.
//!
//! A measurement needs no new connections or processes, so it can be short. Servers can take turns several times a second, and
//! other processes disturb all of them equally.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use crate::Failure;
use crate::arrivals::Arrivals;
use crate::placement;
use crate::redis_benchmark::{Load, Seen};
use crate::running::Running;
use crate::sample::{Meter, Sample};
use crate::template::Template;

/// Longest time without any reply.
const PATIENCE: Duration = Duration::from_secs(60);

/// See the top of the file.
pub struct Pipelines<'a> {
    server: &'a Running,
    load: Load,
    arrivals: Arrivals,
    conns: Vec<Conn>,
    template: Template,
    /// Length of the replies to a pipeline in bytes.
    replies: usize,
    /// Number of requests of the last run.
    requests: f64,
    /// Buffer for replies.
    room: Vec<u8>,
}

struct Conn {
    stream: TcpStream,
    sent_at: Instant,
    /// Bytes of replies that have not arrived.
    missing: usize,
}

impl<'a> Pipelines<'a> {
    /// Connects to `server`, whose replies to the commands of `load` must all have the same length.
    ///
    /// # Errors
    /// The server does not accept, or refuses the command.
    pub fn new(server: &'a Running, load: Load) -> Result<Self, Failure> {
        let streams = (0..load.connections).map(|_| Ok(server.connect()?.into_stream()));
        Pipelines::over(streams.collect::<Result<_, Failure>>()?, server, load)
    }

    /// As [`Pipelines::new`], with connections that are distributed evenly over the cores of Darter.
    ///
    /// # Errors
    /// As [`Pipelines::new`] and [`placement::even`].
    pub fn on_all_cores(server: &'a Running, load: Load) -> Result<Self, Failure> {
        let streams = placement::even(server, load.connections as usize)?;
        Pipelines::over(streams, server, load)
    }

    fn over(streams: Vec<TcpStream>, server: &'a Running, load: Load) -> Result<Self, Failure> {
        let mut template = Template::new(&load);
        let replies = server.connect()?.length_of_replies(template.fill())?;
        let arrivals = Arrivals::new()?;
        let mut conns = Vec::new();
        for (number, stream) in streams.into_iter().enumerate() {
            arrivals.watch(&stream, number)?;
            conns.push(Conn {
                stream,
                sent_at: Instant::now(),
                missing: 0,
            });
        }
        Ok(Pipelines {
            server,
            load,
            arrivals,
            conns,
            template,
            replies,
            requests: 0.0,
            room: vec![0; 64 << 10],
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
        let mut latencies = Histogram::<u64>::new_with_bounds(1, 60_000_000_000, 3)?;
        let (meter, begun) = (Meter::start(self.server)?, Instant::now());
        let mut under_way = self.conns.len();
        let mut ready = Vec::new();
        for number in 0..self.conns.len() {
            self.send(number)?;
        }
        while under_way > 0 {
            self.arrivals.wait(Some(PATIENCE), &mut ready)?;
            if ready.is_empty() {
                return Err("replies are missing, or shorter than the first one".into());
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
        let elapsed = begun.elapsed();
        let (spent, others) = meter.stop()?;
        self.requests = latencies.len() as f64 * f64::from(self.load.pipeline);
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

    fn send(&mut self, number: usize) -> Result<(), Failure> {
        let request = self.template.fill();
        let conn = &mut self.conns[number];
        (conn.sent_at, conn.missing) = (Instant::now(), self.replies);
        // An empty socket buffer has room for a pipeline.
        Ok(conn.stream.write_all(request)?)
    }

    /// Returns the latency of the pipeline after its last reply.
    fn receive(&mut self, number: usize) -> Result<Option<Duration>, Failure> {
        let conn = &mut self.conns[number];
        match conn.stream.read(&mut self.room) {
            Ok(0) => Err("the server hung up".into()),
            Ok(count) if count > conn.missing || self.room[0] == b'-' => {
                Err("a reply is an error, or longer than the first one".into())
            }
            Ok(count) => {
                conn.missing -= count;
                Ok((conn.missing == 0).then(|| conn.sent_at.elapsed()))
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}
