//! One client for Redis's protocol and memcached's, so that all servers get the same load.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::VALUE;
use crate::Failure;
use crate::client::spread;
use crate::scenario::memcached::connect;

/// The port of a server, by its protocol.
#[derive(Clone, Copy)]
pub(super) enum Port {
    Redis(u16),
    Memcached(u16),
}

/// Results of reads. Times are in microseconds.
pub(super) struct Reads {
    pub(super) rate: f64,
    pub(super) p50: f64,
    pub(super) p99: f64,
    /// Share of the keys that the server has lost.
    pub(super) missing: f64,
}

/// Bytes that no server can compress.
fn value(number: u64) -> impl Iterator<Item = u8> {
    (0..VALUE as u64 / 8).flat_map(move |word| {
        spread(number << 8 | word, u64::MAX)
            .wrapping_pow(3)
            .to_le_bytes()
    })
}

impl Port {
    fn connect(self) -> std::io::Result<TcpStream> {
        let (Port::Redis(port) | Port::Memcached(port)) = self;
        connect(port).and_then(|socket| socket.set_nodelay(true).map(|()| socket))
    }

    /// Sets keys, with a pause after each pipeline. Returns their number per second.
    pub(super) fn fill(
        self,
        numbers: impl Iterator<Item = u64>,
        pause: Duration,
    ) -> Result<f64, Failure> {
        let (mut socket, numbers, began) =
            (self.connect()?, Vec::from_iter(numbers), Instant::now());
        for pipeline in numbers.chunks(256) {
            let (mut requests, mut expected) = (Vec::with_capacity(300 * VALUE), String::new());
            for number in pipeline {
                expected += match self {
                    Port::Redis(_) => write!(
                        requests,
                        "*3\r\n$3\r\nSET\r\n$16\r\nkey:{number:012}\r\n${VALUE}\r\n"
                    )
                    .map(|()| "+OK\r\n"),
                    Port::Memcached(_) => write!(requests, "set key:{number:012} 0 0 {VALUE}\r\n")
                        .map(|()| "STORED\r\n"),
                }?;
                requests.extend(value(*number).chain(*b"\r\n"));
            }
            socket.write_all(&requests)?;
            let mut replies = vec![0; expected.len()];
            socket.read_exact(&mut replies)?;
            if replies != expected.as_bytes() {
                return Err(format!("unexpected reply: {}", replies.escape_ascii()).into());
            }
            std::thread::sleep(pause);
        }
        Ok(numbers.len() as f64 / began.elapsed().as_secs_f64())
    }

    /// Returns true if the reply has a value.
    fn receive(self, socket: &mut TcpStream) -> Result<bool, Failure> {
        let (whole, missing): (usize, &[u8]) = match self {
            Port::Redis(_) => ("$1024\r\n\r\n".len() + VALUE, b"$-1\r\n"),
            Port::Memcached(_) => (
                "VALUE key:000000000000 0 1024\r\n\r\nEND\r\n".len() + VALUE,
                b"END\r\n",
            ),
        };
        let (mut reply, mut len) = ([0; 2 * VALUE], 0);
        while len < whole && reply[..len] != *missing {
            len += Some(socket.read(&mut reply[len..])?)
                .filter(|read| *read > 0)
                .ok_or("the server closed the connection")?;
        }
        Ok(len == whole)
    }

    /// Reads the next keys of `numbers` for some time, one at a time on each connection.
    pub(super) fn read(
        self,
        connections: usize,
        numbers: &mut impl Iterator<Item = u64>,
        length: Duration,
    ) -> Result<Reads, Failure> {
        let mut sockets = (0..connections)
            .map(|_| self.connect().map(|socket| (socket, None::<Instant>)))
            .collect::<Result<Vec<_>, _>>()?;
        let (began, mut times, mut missing) = (Instant::now(), Vec::new(), 0);
        while began.elapsed() < length || times.is_empty() {
            for ((socket, sent), number) in sockets.iter_mut().zip(numbers.by_ref()) {
                if let Some(sent) = sent {
                    missing += u32::from(!self.receive(socket)?);
                    times.push(sent.elapsed());
                }
                let head = if matches!(self, Port::Redis(_)) {
                    "*2\r\n$3\r\nGET\r\n$16\r\n"
                } else {
                    "get "
                };
                *sent = Some(Instant::now());
                socket.write_all(format!("{head}key:{number:012}\r\n").as_bytes())?;
            }
        }
        let rate = times.len() as f64 / began.elapsed().as_secs_f64();
        times.sort_unstable();
        let [p50, p99] =
            [50, 99].map(|percent| times[times.len() * percent / 100].as_secs_f64() * 1e6);
        Ok(Reads {
            rate,
            p50,
            p99,
            missing: f64::from(missing) / times.len() as f64,
        })
    }
}
