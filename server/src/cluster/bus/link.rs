//! One connection of the bus, and the messages that wait for room in its socket.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Write};
use std::net::TcpStream;
use std::sync::Arc;

/// Largest number of messages in one system call.
const BATCH: usize = 64;

/// A connection that never blocks.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) stream: TcpStream,
    /// True until a connection that this node has requested is established.
    pub(super) is_connecting: bool,
    /// True while epoll reports room in the socket.
    pub(super) awaits_room: bool,
    queue: VecDeque<Arc<[u8]>>,
    /// Bytes of the first message that are sent.
    sent: usize,
    /// Bytes of all messages that are not sent.
    unsent: usize,
}

impl Link {
    pub(super) fn new(stream: TcpStream, is_connecting: bool) -> Self {
        Link {
            stream,
            is_connecting,
            awaits_room: is_connecting,
            queue: VecDeque::new(),
            sent: 0,
            unsent: 0,
        }
    }

    pub(super) fn unsent(&self) -> usize {
        self.unsent
    }

    /// Bytes of the messages that are not sent completely.
    pub(super) fn held(&self) -> usize {
        self.sent + self.unsent
    }

    pub(super) fn push(&mut self, message: Arc<[u8]>) {
        self.unsent += message.len();
        self.queue.push_back(message);
    }

    /// Sends as much as the socket takes.
    ///
    /// # Errors
    /// The connection is broken.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        while let Some(first) = self.queue.front() {
            let others = self.queue.iter().skip(1).take(BATCH - 1);
            let parts = std::iter::once(&first[self.sent..]).chain(others.map(|it| &it[..]));
            let parts: Vec<IoSlice<'_>> = parts.map(IoSlice::new).collect();
            match self.stream.write_vectored(&parts) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(len) => self.advance(len),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        self.queue.shrink_to(BATCH);
        Ok(())
    }

    fn advance(&mut self, len: usize) {
        self.unsent -= len;
        self.sent += len;
        while let Some(first) = self.queue.front().filter(|it| it.len() <= self.sent) {
            self.sent -= first.len();
            self.queue.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn messages_arrive_whole_and_in_order_through_a_full_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("there is a port");
        let stream = TcpStream::connect(listener.local_addr().expect("it has an address"));
        let mut link = Link::new(stream.expect("it listens"), false);
        link.stream.set_nonblocking(true).expect("it is a socket");
        let (mut peer, _) = listener.accept().expect("there is a connection");
        let mut expected = Vec::new();
        // The peer reads nothing yet, so the socket fills up.
        while link.unsent() < 1 << 20 {
            let message = vec![expected.len() as u8; 70_001];
            expected.extend_from_slice(&message);
            link.push(message.into());
            link.flush().expect("the connection works");
        }
        let (mut received, mut buffer) = (Vec::new(), vec![0; 50_000]);
        while received.len() < expected.len() {
            link.flush().expect("the connection works");
            let len = peer.read(&mut buffer).expect("the connection works");
            received.extend_from_slice(&buffer[..len]);
        }
        assert!(received == expected);
        assert_eq!(link.held(), 0);
    }
}
