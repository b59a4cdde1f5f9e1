//! TLS on a blocking socket.

use runtime::net::BlockingStream;
use runtime::tls::Session;
use std::io::{self, Cursor, ErrorKind, Read, Write};
use tls::io_error;

/// Largest number of bytes in one read or write of the socket.
const PIECE: usize = 64 << 10;

/// An established connection. Errors of TLS itself have the kind `Other`.
#[derive(Debug)]
pub(crate) struct Encrypted {
    pub(crate) socket: BlockingStream,
    session: Box<Session>,
    /// Decrypted bytes.
    unread: Cursor<Vec<u8>>,
    /// The error of a record that followed `unread`. It is reported when those bytes are read.
    failure: Option<io::Error>,
}

impl Encrypted {
    /// Runs the handshake.
    pub(crate) fn new(socket: BlockingStream, session: Box<Session>) -> io::Result<Self> {
        let mut new = Encrypted {
            socket,
            session,
            unread: Cursor::default(),
            failure: None,
        };
        loop {
            new.send(&[])?;
            if new.session.is_established() {
                return Ok(new);
            }
            if !new.receive()? {
                return Err(io::Error::other(
                    "the peer has closed the connection during the TLS handshake",
                ));
            }
        }
    }

    fn send(&mut self, plain: &[u8]) -> io::Result<()> {
        let mut wire = Vec::with_capacity(Session::sealed_len(plain.len()));
        self.session.seal(plain, &mut wire).map_err(io_error)?;
        self.socket.write_all(&wire)
    }

    /// Replaces `unread` by the next bytes, which may be none. Returns false at the end of the stream.
    fn receive(&mut self) -> io::Result<bool> {
        if let Some(error) = self.failure.take() {
            return Err(error);
        }
        if self.session.has_peer_closed() {
            return Ok(false);
        }
        let mut wire = [0; PIECE];
        let len = loop {
            match self.socket.read(&mut wire) {
                // After SIGSTOP, a read with a timeout ends like this even if bytes have arrived.
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                outcome => break outcome?,
            }
        };
        self.unread.set_position(0);
        self.unread.get_mut().clear();
        if let Err(error) = self.session.open(&mut wire[..len], self.unread.get_mut()) {
            if self.unread.get_ref().is_empty() {
                return Err(io_error(error));
            }
            // Redis ends a snapshot that its child has sent with a record that can't be decrypted.
            self.failure = Some(io_error(error));
        }
        Ok(len > 0)
    }
}

impl Read for Encrypted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let len = self.unread.read(buffer)?;
            if len > 0 || buffer.is_empty() || !self.receive()? {
                return Ok(len);
            }
        }
    }
}

impl Write for Encrypted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(PIECE)];
        self.send(piece).map_err(|error| match error.kind() {
            // In TLS 1.3 a server refuses our certificate after our part of the handshake. Its alert says more.
            ErrorKind::BrokenPipe | ErrorKind::ConnectionReset => {
                self.receive().err().unwrap_or(error)
            }
            _ => error,
        })?;
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Encrypted {
    fn drop(&mut self) {
        // Sends close_notify or the alert, but does not wait for a peer that has stopped reading.
        if self.socket.socket().set_nonblocking(true).is_ok() {
            let _ = self.socket.write(&self.session.close());
        }
    }
}
