//! A blocking connection to another server, for threads that may wait: command-line tools and MIGRATE.

use crate::encrypted::Encrypted;
use data::resp::command::request;
use data::resp::value::Value;
use data::resp::value_reader::{ValueLimits, ValueReader};
use runtime::net::BlockingStream;
use runtime::tls::Session;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// Longest line accepted by [`BlockingPeer::line`], in bytes.
const LONGEST_LINE: u64 = 64 << 10;

/// Options of a connection.
#[derive(Clone, Copy, Debug)]
pub struct PeerOptions {
    /// Longest wait for the connection, for each read and for each write.
    pub timeout: Duration,
    /// Size of the receive buffer in bytes.
    pub buffer: usize,
    /// Limits of a reply.
    pub limits: ValueLimits,
}

/// A connection whose reads and writes block the thread.
#[derive(Debug)]
pub struct BlockingPeer {
    socket: BufReader<Socket>,
    replies: ValueReader,
}

#[derive(Debug)]
enum Socket {
    Tcp(BlockingStream),
    Tls(Encrypted),
    Unix(UnixStream),
}

/// A second handle of a connection, with which another thread can end it.
#[derive(Debug)]
pub enum Closer {
    /// With or without TLS.
    Tcp(TcpStream),
    /// A unix socket.
    Unix(UnixStream),
}

impl Closer {
    /// Tells the server that nothing more is sent, after which it closes the connection. Bytes that have arrived stay readable.
    pub fn close(&self) {
        // The only error is that the connection has ended already.
        let _ = match self {
            Closer::Tcp(stream) => stream.shutdown(Shutdown::Write),
            Closer::Unix(stream) => stream.shutdown(Shutdown::Write),
        };
    }
}

impl BlockingPeer {
    /// Connects to the first address that accepts, with TLS if there is a session.
    ///
    /// # Errors
    /// The reason why the last address failed.
    pub fn connect(
        addresses: &[SocketAddr],
        session: Option<Box<Session>>,
        peer_options: PeerOptions,
    ) -> io::Result<Self> {
        let mut last = io::Error::from(ErrorKind::NotFound);
        for address in addresses {
            match BlockingStream::connect(*address, peer_options.timeout) {
                Ok(stream) => {
                    let socket = match session {
                        Some(session) => Socket::Tls(Encrypted::new(stream, session)?),
                        None => Socket::Tcp(stream),
                    };
                    return Self::new(socket, peer_options);
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Connects to a unix socket.
    ///
    /// # Errors
    /// There is no server at `path`.
    pub fn connect_unix(path: &Path, peer_options: PeerOptions) -> io::Result<Self> {
        Self::new(Socket::Unix(UnixStream::connect(path)?), peer_options)
    }

    fn new(socket: Socket, peer_options: PeerOptions) -> io::Result<Self> {
        socket.set_timeout(peer_options.timeout, peer_options.timeout)?;
        Ok(BlockingPeer {
            socket: BufReader::with_capacity(peer_options.buffer, socket),
            replies: ValueReader::new(peer_options.limits),
        })
    }

    /// Sets the longest wait for each read and each write.
    ///
    /// # Errors
    /// A time is zero.
    pub fn set_timeout(&self, reads: Duration, writes: Duration) -> io::Result<()> {
        self.socket.get_ref().set_timeout(reads, writes)
    }

    /// A handle that ends this connection.
    ///
    /// # Errors
    /// The process has no free file descriptor.
    pub fn closer(&self) -> io::Result<Closer> {
        match self.socket.get_ref() {
            Socket::Tcp(stream) | Socket::Tls(Encrypted { socket: stream, .. }) => {
                stream.socket().try_clone().map(Closer::Tcp)
            }
            Socket::Unix(stream) => stream.try_clone().map(Closer::Unix),
        }
    }

    /// Sends a command.
    ///
    /// # Errors
    /// The connection is lost or full.
    pub fn send(&mut self, words: &[&[u8]]) -> io::Result<()> {
        self.write_all(&request(words))
    }

    /// Reads the next reply, and no byte beyond it.
    ///
    /// # Errors
    /// The connection is lost or silent. `InvalidData`: the server does not speak Redis's protocol, or a reply exceeds its
    /// limits.
    pub fn reply(&mut self) -> io::Result<Value> {
        loop {
            let bytes = match self.socket.fill_buf() {
                Ok([]) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(bytes) => bytes,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            };
            let mut rest = bytes;
            let reply = self.replies.read(&mut rest);
            let used = bytes.len() - rest.len();
            self.socket.consume(used);
            match reply {
                Ok(Some(reply)) => return Ok(reply),
                Ok(None) => {}
                Err(fault) => return Err(io::Error::new(ErrorKind::InvalidData, fault)),
            }
        }
    }

    /// Reads a line that is no reply, and returns it without its end.
    ///
    /// # Errors
    /// The connection is lost or silent, or the line is too long.
    pub fn line(&mut self) -> io::Result<String> {
        let mut line = Vec::new();
        (&mut self.socket)
            .take(LONGEST_LINE)
            .read_until(b'\n', &mut line)?;
        if line.pop() != Some(b'\n') {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(String::from_utf8_lossy(line.trim_ascii_end()).into_owned())
    }

    /// Bytes that follow the last reply or line.
    pub fn stream(&mut self) -> &mut impl BufRead {
        &mut self.socket
    }
}

impl Write for BlockingPeer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.socket.get_mut() {
            Socket::Tcp(stream) => stream.write(bytes),
            Socket::Tls(stream) => stream.write(bytes),
            Socket::Unix(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Socket::Tcp(stream) => stream.read(buffer),
            Socket::Tls(stream) => stream.read(buffer),
            Socket::Unix(stream) => stream.read(buffer),
        }
    }
}

impl Socket {
    fn set_timeout(&self, reads: Duration, writes: Duration) -> io::Result<()> {
        match self {
            Socket::Tcp(stream) | Socket::Tls(Encrypted { socket: stream, .. }) => {
                stream.set_timeouts(reads, writes)
            }
            Socket::Unix(stream) => stream
                .set_read_timeout(Some(reads))
                .and_then(|()| stream.set_write_timeout(Some(writes))),
        }
    }
}
