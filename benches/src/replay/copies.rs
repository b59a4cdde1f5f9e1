//! Replays recordings side by side on one thread, each in a database of its own.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use super::tally::{Failures, Tally};
use super::{Action, Recording, Step};
use crate::Failure;
use crate::arrivals::Arrivals;
use crate::client::append_request;

/// Longest time without any reply.
const PATIENCE: Duration = Duration::from_secs(30);
/// Each connection begins with a SELECT, which the recording lacks.
const OWN_REPLIES: usize = 1;

/// The clients of one server.
pub struct Copies<'a> {
    server: SocketAddr,
    arrivals: Arrivals,
    players: Vec<Player<'a>>,
    /// Buffer for replies.
    room: Vec<u8>,
}

struct Player<'a> {
    steps: &'a [Step],
    /// Number of steps that have begun.
    taken: usize,
    connections: Vec<Connection>,
    failures: Failures,
}

struct Connection {
    /// None after it was closed.
    stream: Option<TcpStream>,
    tally: Tally,
}

impl Player<'_> {
    fn last_step(&self) -> Option<&Step> {
        self.steps[..self.taken].last()
    }

    fn has_all_replies(&self) -> bool {
        let has = |connection: usize, total| {
            self.connections[connection].tally.replies >= OWN_REPLIES + total
        };
        self.last_step().is_none_or(|step| {
            has(step.connection, 0)
                && step
                    .replies
                    .iter()
                    .all(|received| has(received.connection, received.total))
        })
    }
}

impl<'a> Copies<'a> {
    /// The server must be empty, and have a database for each recording.
    ///
    /// # Errors
    /// Out of file descriptors.
    pub fn new(server: SocketAddr, recordings: &'a [Recording]) -> Result<Self, Failure> {
        let player = |recording: &'a Recording| Player {
            steps: &recording.steps,
            taken: 0,
            connections: Vec::new(),
            failures: Failures::default(),
        };
        Ok(Copies {
            server,
            arrivals: Arrivals::new()?,
            players: recordings.iter().map(player).collect(),
            room: vec![0; 128 << 10],
        })
    }

    /// Goes on until the first copy has taken this many steps. Each further copy takes one more: if all sent the same command at
    /// the same time, the server's caches would be warmer than in real use.
    ///
    /// # Errors
    /// A connection breaks, or the replies differ from the recorded ones in their number, errors or nulls.
    pub fn play_until(&mut self, steps: usize) -> Result<(), Failure> {
        let copies = self.players.len();
        let mut is_playing = Vec::new();
        for copy in 0..copies {
            is_playing.push(self.advance(copy, steps + copy)?);
        }
        let mut ready = Vec::new();
        while is_playing.contains(&true) {
            self.arrivals.wait(Some(PATIENCE), &mut ready)?;
            if ready.is_empty() {
                return Err("replies are missing".into());
            }
            for token in &ready {
                let copy = token % copies;
                self.receive(copy, token / copies)?;
                is_playing[copy] = is_playing[copy] && self.advance(copy, steps + copy)?;
            }
        }
        Ok(())
    }

    /// Takes the steps that are due. Returns false when the copy has completed `end` steps.
    fn advance(&mut self, copy: usize, end: usize) -> Result<bool, Failure> {
        while self.players[copy].has_all_replies() {
            let player = &self.players[copy];
            if player.taken < end {
                self.take_step(copy)?;
                continue;
            }
            let recorded = player
                .last_step()
                .map(|step| step.failures)
                .unwrap_or_default();
            if player.failures.errors > recorded.errors || player.failures.nulls > recorded.nulls {
                return Err(format!(
                    "the replay has {:?}, the recording {recorded:?}",
                    player.failures
                )
                .into());
            }
            return Ok(false);
        }
        Ok(true)
    }

    fn take_step(&mut self, copy: usize) -> Result<(), Failure> {
        let copies = self.players.len();
        let player = &mut self.players[copy];
        let step = &player.steps[player.taken];
        player.taken += 1;
        match &step.action {
            Action::Open => {
                let mut stream = TcpStream::connect(self.server)?;
                stream.set_nodelay(true)?;
                self.arrivals
                    .watch(&stream, step.connection * copies + copy)?;
                // A long write must wait. Reads follow readiness, so they never do.
                stream.set_nonblocking(false)?;
                let mut select = Vec::new();
                append_request(&mut select, &["SELECT", &copy.to_string()]);
                stream.write_all(&select)?;
                player.connections.push(Connection {
                    stream: Some(stream),
                    tally: Tally::default(),
                });
            }
            Action::Send(bytes) => {
                let stream = player.connections[step.connection].stream.as_mut();
                stream
                    .ok_or("a write to a closed connection")?
                    .write_all(bytes)?;
            }
            Action::Close => player.connections[step.connection].stream = None,
        }
        Ok(())
    }

    fn receive(&mut self, copy: usize, connection: usize) -> Result<(), Failure> {
        let player = &mut self.players[copy];
        let Connection {
            stream: Some(stream),
            tally,
        } = &mut player.connections[connection]
        else {
            return Ok(());
        };
        match stream.read(&mut self.room)? {
            0 => Err("the server hung up".into()),
            count => tally.consume(&self.room[..count], &mut player.failures),
        }
    }
}
