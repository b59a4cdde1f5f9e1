//! Clients that don't wait for each other: requests arrive at random times (a Poisson process) on
//! random connections, whatever the server does.
//!
//! Latency counts from the time at which a request was due. The client never sleeps, so that its
//! own wake-ups are no part of the result.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use engine::random::Random;
use engine::resp::elements::{element_len, is_error};
use hdrhistogram::Histogram;
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};

use crate::Failure;
use crate::running::Running;
use crate::template::Template;

/// Time after the last request within which all replies must have arrived.
const PATIENCE: Duration = Duration::from_secs(30);

/// The connections to one server.
pub struct OpenLoop {
    template: Template,
    connections: Vec<Connection>,
    poll: OwnedFd,
    random: Random,
}

struct Connection {
    socket: TcpStream,
    /// The times at which the unanswered requests were due.
    due: VecDeque<Instant>,
    /// The start of an incomplete reply.
    input: Vec<u8>,
}

impl OpenLoop {
    /// Opens `count` connections for the single commands of `template`.
    ///
    /// # Errors
    /// The server does not accept them.
    pub fn connect(template: Template, count: usize, server: &Running) -> Result<Self, Failure> {
        let (poll, mut connections) = (epoll::create(epoll::CreateFlags::CLOEXEC)?, Vec::new());
        for index in 0..count as u64 {
            let socket = TcpStream::connect(server.address)?;
            socket.set_nodelay(true)?;
            epoll::add(
                &poll,
                &socket,
                epoll::EventData::new_u64(index),
                epoll::EventFlags::IN,
            )?;
            connections.push(Connection {
                socket,
                due: VecDeque::new(),
                input: Vec::new(),
            });
        }
        Ok(OpenLoop {
            template,
            connections,
            poll,
            random: Random::new(1),
        })
    }

    /// Offers `rate` requests per second for `length`. Returns their latencies in nanoseconds.
    ///
    /// # Errors
    /// A reply is an error, or is missing.
    pub fn offer(&mut self, rate: f64, length: Duration) -> Result<Histogram<u64>, Failure> {
        let (mut latencies, mut events, mut buffer) =
            (Histogram::new(3)?, Vec::with_capacity(8), vec![0; 16 << 10]);
        let (mut due, mut sent) = (Instant::now(), 0);
        let end = due + length;
        while due < end || latencies.len() < sent {
            let now = Instant::now();
            if due < end && due <= now {
                let index = self.random.below(self.connections.len() as u64) as usize;
                self.connections[index]
                    .socket
                    .write_all(self.template.fill())?;
                self.connections[index].due.push_back(due);
                due += Duration::from_secs_f64(-(1.0 - self.random.unit()).ln() / rate);
                sent += 1;
            } else if now > end + PATIENCE {
                return Err("replies are missing".into());
            }
            epoll::wait(
                &self.poll,
                spare_capacity(&mut events),
                Some(&Timespec::default()),
            )?;
            for event in events.drain(..) {
                self.connections[event.data.u64() as usize].receive(&mut buffer, &mut latencies)?;
            }
        }
        Ok(latencies)
    }
}

impl Connection {
    fn receive(
        &mut self,
        buffer: &mut [u8],
        latencies: &mut Histogram<u64>,
    ) -> Result<(), Failure> {
        let (received, now, mut start) = (self.socket.read(buffer)?, Instant::now(), 0);
        if received == 0 {
            return Err("the server has closed a connection".into());
        }
        self.input.extend_from_slice(&buffer[..received]);
        while let Some(len) = element_len(&self.input[start..]) {
            let reply = &self.input[start..][..len];
            let due = self.due.pop_front().filter(|_| !is_error(reply));
            let due = due.ok_or_else(|| format!("unexpected reply: {}", reply.escape_ascii()))?;
            latencies.record((now - due).as_nanos() as u64)?;
            start += len;
        }
        self.input.drain(..start);
        Ok(())
    }
}
