//! A TCP connection whose calls block, for threads that may wait.

use std::cell::Cell;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// An established connection without Nagle's delay.
#[derive(Debug)]
pub struct BlockingStream {
    socket: TcpStream,
    read_timeout: Cell<Duration>,
}

impl BlockingStream {
    /// Connects to `address`. `timeout` limits that, and then each read and each write.
    ///
    /// # Errors
    /// The connection is refused, or the time is over.
    pub fn connect(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        let stream = BlockingStream {
            socket: connect(address, timeout)?,
            read_timeout: timeout.into(),
        };
        // Only the delay of small writes depends on it.
        let _ = stream.socket.set_nodelay(true);
        stream.set_timeouts(timeout, timeout)?;
        Ok(stream)
    }

    /// Sets the longest wait of each read and each write.
    ///
    /// # Errors
    /// A time is zero.
    pub fn set_timeouts(&self, reads: Duration, writes: Duration) -> io::Result<()> {
        self.socket.set_read_timeout(Some(reads))?;
        self.read_timeout.set(reads);
        self.socket.set_write_timeout(Some(writes))
    }

    /// The socket, for its options. A simulated network carries no bytes that are written to it directly.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }
}

fn connect(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    on_host!(|machine, process| {
        super::simulated::connect_and_wait(&machine, &process, address, timeout)
    });
    TcpStream::connect_timeout(&address, timeout)
}

impl Read for BlockingStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        on_host!(|machine, _| {
            let timeout = self.read_timeout.get();
            super::simulated::wait_and_read(&machine, &self.socket, buffer, timeout)
        });
        self.socket.read(buffer)
    }
}

impl Write for BlockingStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        on_host!(|machine, _| super::simulated::write(&machine, &self.socket, bytes));
        self.socket.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
