//! Waits for input on many connections with a single thread.

use std::mem::MaybeUninit;
use std::net::TcpStream;
use std::time::Duration;

use rustix::event::{Timespec, epoll};

use crate::Failure;

/// Largest number of connections reported by one call.
const TOGETHER: usize = 256;

/// An epoll instance that waits for input on many connections.
pub struct Arrivals {
    epoll: rustix::fd::OwnedFd,
}

impl Arrivals {
    /// An instance without connections.
    ///
    /// # Errors
    /// Out of file descriptors.
    pub fn new() -> Result<Self, Failure> {
        Ok(Arrivals {
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
        })
    }

    /// Adds a connection under this number, and makes it non-blocking.
    ///
    /// # Errors
    /// The connection was added before.
    pub fn watch(&self, stream: &TcpStream, number: usize) -> Result<(), Failure> {
        stream.set_nonblocking(true)?;
        let data = epoll::EventData::new_u64(number as u64);
        Ok(epoll::add(
            &self.epoll,
            stream,
            data,
            epoll::EventFlags::IN,
        )?)
    }

    /// Waits at most this long for input, and puts the numbers of the readable connections into `ready`.
    ///
    /// # Errors
    /// A signal interrupted the wait.
    pub fn wait(&mut self, most: Option<Duration>, ready: &mut Vec<usize>) -> Result<(), Failure> {
        let most = most.map(Timespec::try_from).transpose()?;
        let mut room = [MaybeUninit::uninit(); TOGETHER];
        let (events, _) = epoll::wait(&self.epoll, &mut room, most.as_ref())?;
        ready.clear();
        ready.extend(events.iter().map(|event| event.data.u64() as usize));
        Ok(())
    }
}
