//! A proxy that passes on one write of a program at a time, and notes which replies each write causes.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::{RecvFlags, recv};

use super::tally::{Failures, Tally};
use super::{Action, Received, Recording, Step};
use crate::Failure;
use crate::arrivals::Arrivals;
use crate::client::Client;
use crate::processors::joined;
use crate::running::Running;

/// Redis reads this many bytes of a client in one turn of its loop.
const MAX_STEP_BYTES: usize = 16 << 10;
/// New connections, and the end of the program's work, are noticed within this time.
const POLL_PERIOD: Duration = Duration::from_millis(1);

/// The proxy in front of a server with a single thread.
pub struct Recorder<'a> {
    server: &'a Running,
    control: Client,
    listener: TcpListener,
    arrivals: Arrivals,
    open: BTreeMap<usize, Relay>,
    opened: usize,
    failures: Failures,
    recording: Recording,
}

struct Relay {
    program: TcpStream,
    server: TcpStream,
    tally: Tally,
}

impl<'a> Recorder<'a> {
    /// Listens on a free port of the loopback address.
    ///
    /// # Errors
    /// A socket can't be opened.
    pub fn new(server: &'a Running) -> Result<Self, Failure> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        Ok(Recorder {
            server,
            control: server.connect()?,
            listener,
            arrivals: Arrivals::new()?,
            open: BTreeMap::new(),
            opened: 0,
            failures: Failures::default(),
            recording: Recording::default(),
        })
    }

    /// The address for the program.
    ///
    /// # Errors
    /// The system does not tell it.
    pub fn address(&self) -> Result<SocketAddr, Failure> {
        Ok(self.listener.local_addr()?)
    }

    /// All that was recorded so far.
    pub fn recording(&self) -> &Recording {
        &self.recording
    }

    /// Serves the program while `work` runs on another thread.
    ///
    /// # Errors
    /// The work fails, or a connection to the server breaks.
    pub fn during<T: Send>(
        &mut self,
        work: impl FnOnce() -> Result<T, Failure> + Send,
    ) -> Result<T, Failure> {
        std::thread::scope(|scope| {
            let thread = scope.spawn(work);
            let mut ready = Vec::new();
            while !thread.is_finished() {
                self.accept()?;
                self.arrivals.wait(Some(POLL_PERIOD), &mut ready)?;
                self.pass_replies()?;
                for &connection in &ready {
                    self.pass_request(connection)?;
                }
            }
            joined(thread)
        })
    }

    fn accept(&mut self) -> Result<(), Failure> {
        let program = match self.listener.accept() {
            Err(why) if why.kind() == std::io::ErrorKind::WouldBlock => return Ok(()),
            accepted => accepted?.0,
        };
        program.set_nodelay(true)?;
        self.arrivals.watch(&program, self.opened)?;
        program.set_nonblocking(false)?;
        let mut server = self.server.connect()?;
        server.ask(&[b"PING"])?;
        let relay = Relay {
            program,
            server: server.into_stream(),
            tally: Tally::default(),
        };
        self.open.insert(self.opened, relay);
        self.note(self.opened, Action::Open);
        self.opened += 1;
        Ok(())
    }

    fn note(&mut self, connection: usize, action: Action) {
        self.recording.steps.push(Step {
            connection,
            action,
            replies: Vec::new(),
            failures: self.failures,
        });
    }

    fn pass_request(&mut self, connection: usize) -> Result<(), Failure> {
        let relay = self
            .open
            .get_mut(&connection)
            .ok_or("input on a closed connection")?;
        match available(&relay.program)? {
            None => return Ok(()),
            Some(bytes) if bytes.is_empty() => {
                self.open.remove(&connection);
                self.note(connection, Action::Close);
            }
            Some(bytes) => {
                relay.server.write_all(&bytes)?;
                self.note(connection, Action::Send(bytes));
            }
        }
        // The first reply may overtake the other replies of the same turn of the server's loop.
        self.control.ask(&[b"PING"])?;
        self.control.ask(&[b"PING"])?;
        self.pass_replies()
    }

    fn pass_replies(&mut self) -> Result<(), Failure> {
        let Some(step) = self.recording.steps.last_mut() else {
            return Ok(());
        };
        for (&connection, relay) in &mut self.open {
            while let Some(bytes) = available(&relay.server)? {
                if bytes.is_empty() {
                    return Err("the server hung up".into());
                }
                relay.tally.consume(&bytes, &mut self.failures)?;
                relay.program.write_all(&bytes)?;
                step.replies.push(Received {
                    connection,
                    total: relay.tally.replies,
                });
            }
        }
        step.failures = self.failures;
        Ok(())
    }
}

/// Reads without waiting. The bytes are empty at the end of the stream.
fn available(stream: &TcpStream) -> Result<Option<Vec<u8>>, Failure> {
    let mut room = [0; MAX_STEP_BYTES];
    match recv(stream, &mut room, RecvFlags::DONTWAIT) {
        Ok((count, _)) => Ok(Some(room[..count].to_vec())),
        Err(Errno::AGAIN) => Ok(None),
        Err(why) => Err(why.into()),
    }
}
