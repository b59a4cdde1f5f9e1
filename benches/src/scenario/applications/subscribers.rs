//! Subscribers that read and drop their messages.

use std::io::Read;
use std::net::TcpStream;

use rustix::event::{PollFd, PollFlags, poll};

use crate::Failure;
use crate::running::Running;

/// Subscribes `count` clients to `channel`. One thread reads for all of them, until the server ends.
pub(super) fn start(server: &Running, channel: &str, count: usize) -> Result<(), Failure> {
    let mut sockets = Vec::new();
    for _ in 0..count {
        let mut client = server.connect()?;
        client.run(&["SUBSCRIBE", channel])?;
        sockets.push(client.into_stream());
    }
    std::thread::spawn(move || drain(&sockets));
    Ok(())
}

fn drain(sockets: &[TcpStream]) {
    let mut buffer = vec![0; 256 << 10];
    let mut polled = Vec::from_iter(
        sockets
            .iter()
            .map(|socket| PollFd::new(socket, PollFlags::IN)),
    );
    while rustix::io::retry_on_intr(|| poll(&mut polled, None)).is_ok() {
        for (mut socket, polled) in sockets.iter().zip(&polled) {
            if !polled.revents().is_empty() && !matches!(socket.read(&mut buffer), Ok(1..)) {
                return;
            }
        }
    }
}
