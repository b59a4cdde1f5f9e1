//! Client with permanent connections. Each connection sends a pipeline of commands with random keys, and the next one after all
//! replies have arrived.
//!
//! A measurement needs no new connections or processes, so it can be short. Servers can take turns several times a second, and
//! other processes disturb all of them equally.

use std::io::{BufRead, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use rustls::ClientConnection;

use crate::Failure;
use crate::arrivals::Arrivals;
use crate::redis_benchmark::{Load, Seen};
use crate::replies::Replies;
use crate::running::Running;
use crate::sample::{Meter, Sample};
use crate::template::Template;
use crate::tls::TlsPort;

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
    session: Option<Box<ClientConnection>>,
    sent_at: Instant,
    replies: Replies,
}

impl Conn {
    /// As [`Replies::consume`], for the bytes of the socket.
    fn consume(&mut self, mut bytes: &[u8]) -> Result<bool, Failure> {
        let Some(session) = &mut self.session else {
            return self.replies.consume(bytes);
        };
        let mut is_complete = false;
        while !bytes.is_empty() && session.read_tls(&mut bytes)? > 0 {
            session.process_new_packets()?;
            let mut reader = session.reader();
            while let Ok(plain @ [_, ..]) = reader.fill_buf() {
                is_complete = self.replies.consume(plain)?;
                let len = plain.len();
                reader.consume(len);
            }
        }
        Ok(is_complete)
    }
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
        Pipelines::by(None, template, connections, server)
    }

    /// As [`Pipelines::of`], by the TLS port if there is one.
    ///
    /// # Errors
    /// The server does not accept.
    pub fn by(
        tls: Option<&TlsPort>,
        template: Template,
        connections: usize,
        server: &'a Running,
    ) -> Result<Self, Failure> {
        let arrivals = Arrivals::new()?;
        let mut conns = Vec::new();
        for number in 0..connections {
            let (stream, session) = match tls.map(TlsPort::connect).transpose()? {
                None => (server.connect()?.into_stream(), None),
                Some(mut tls) => {
                    tls.flush()?;
                    (tls.sock, Some(Box::new(tls.conn)))
                }
            };
            arrivals.watch(&stream, number)?;
            // A write waits if the pipeline is longer than the socket's buffer. Reads follow readiness, so they never wait.
            stream.set_nonblocking(false)?;
            stream.set_write_timeout(Some(PATIENCE))?;
            conns.push(Conn {
                stream,
                session,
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
        let Some(session) = &mut conn.session else {
            return Ok(conn.stream.write_all(request)?);
        };
        session.writer().write_all(request)?;
        while session.wants_write() {
            session.write_tls(&mut conn.stream)?;
        }
        Ok(())
    }

    /// Returns the latency of the pipeline after its last reply.
    fn receive(&mut self, number: usize) -> Result<Option<Duration>, Failure> {
        let conn = &mut self.conns[number];
        let count = conn.stream.read(&mut self.room)?;
        if count == 0 {
            return Err("the server hung up".into());
        }
        let is_complete = conn.consume(&self.room[..count])?;
        Ok(is_complete.then(|| conn.sent_at.elapsed()))
    }
}
