//! Driver of sockets with epoll, for machines and containers that refuse io_uring.
//!
//! Operations are carried out when they are submitted; nearly all sends complete then. The others continue when epoll reports
//! the socket as ready.
//!
//! Invariants:
//! - A socket is registered once, for both directions and edge-triggered, because arming it for each operation would cost a
//!   system call each. So a socket reported as readable stays on the list `ready` until it is known to be empty.
//! - An event carries the number of its registration. So an event of a socket that was closed earlier in the same batch does
//!   not affect the next socket in the same slot.

use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::time::Duration;

use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::io::Errno;
use rustix::net::{RecvFlags, SendFlags, SocketFlags};

use super::aio::Aio;
use super::buffers::Buffers;
use super::kernel::{Completion, Operation, Span, Timeout};
use super::token::Token;

/// Largest number of events taken by one call; the rest follow with the next.
const EVENTS: usize = 512;
/// Connections that a listener accepts in one turn, so that existing clients are served, too.
const ACCEPTED_AT_ONCE: usize = 64;

/// Flags of completions, with the values that io_uring uses.
pub(super) const HAS_BUFFER: u32 = 1;
pub(super) const MORE: u32 = 1 << 1;
pub(super) const BUFFER_SHIFT: u32 = 16;

/// An epoll instance and its sockets.
pub(super) struct Poll {
    epoll: OwnedFd,
    /// Operations pushed since the last submission.
    orders: Vec<(Operation, Token)>,
    pushed: u64,
    /// Sockets by the index of their connection.
    sockets: Vec<Socket>,
    /// Active listeners by their index.
    listeners: Vec<Option<Listener>>,
    /// Indexes of sockets that may have input.
    ready: Vec<u32>,
    /// Empty list, reused for the next `ready`.
    spare: Vec<u32>,
    completions: Vec<Completion>,
    events: Vec<libc::epoll_event>,
    registrations: u32,
    /// True if the kernel accepts timeouts in nanoseconds (Linux 5.11).
    has_nanoseconds: bool,
    /// None unless files are read.
    aio: Option<Aio>,
    /// True if the last turn was interrupted, or lacked room for events or input.
    pub(super) has_left_work: bool,
}

#[derive(Clone, Copy)]
struct Listener {
    fd: RawFd,
    /// True if the operation ends with its first connection.
    is_once: bool,
}

#[derive(Clone, Copy)]
struct Socket {
    /// None if no socket is registered in this slot.
    fd: Option<RawFd>,
    registration: u32,
    /// True while a receive operation is armed.
    receives: bool,
    /// Largest number of bytes to read, if that operation ends with its first read.
    once: Option<u32>,
    /// True if there may be bytes to read, or the end of the stream.
    is_readable: bool,
    /// True if the peer has closed its sending side. The socket is then read until the end of the stream.
    has_hung_up: bool,
    /// True while the socket is on the list `ready`.
    is_listed: bool,
    /// Bytes of a patient send that wait for room in the socket.
    sends: Option<Span>,
}

impl Socket {
    const NONE: Socket = Socket {
        fd: None,
        registration: 0,
        receives: false,
        once: None,
        is_readable: false,
        has_hung_up: false,
        is_listed: false,
        sends: None,
    };
}

/// Source of an event, encoded in the 64 bits that epoll returns with it.
///
/// ```text
/// 63  62 61          32 31           0
/// | kind | registration |    index    |
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Socket { registration: u32, index: u32 },
    Listener(u32),
    Wake,
    FileReads,
}

/// Registration numbers are counted modulo this.
const REGISTRATIONS: u32 = 1 << 30;

impl Source {
    fn data(self) -> EventData {
        let bits = match self {
            Source::Socket {
                registration,
                index,
            } => u64::from(registration) << 32 | u64::from(index),
            Source::Listener(index) => 1 << 62 | u64::from(index),
            Source::Wake => 2 << 62,
            Source::FileReads => 3 << 62,
        };
        EventData::new_u64(bits)
    }

    fn from_bits(bits: u64) -> Source {
        let index = bits as u32;
        match bits >> 62 {
            0 => Source::Socket {
                registration: (bits >> 32) as u32,
                index,
            },
            1 => Source::Listener(index),
            2 => Source::Wake,
            _ => Source::FileReads,
        }
    }
}

impl Poll {
    /// # Errors
    /// Out of file descriptors or memory.
    pub(super) fn new() -> std::io::Result<Self> {
        Ok(Poll {
            epoll: epoll::create(CreateFlags::CLOEXEC)?,
            orders: Vec::new(),
            pushed: 0,
            sockets: Vec::new(),
            listeners: Vec::new(),
            ready: Vec::new(),
            spare: Vec::new(),
            completions: Vec::new(),
            events: vec![libc::epoll_event { events: 0, u64: 0 }; EVENTS],
            registrations: 0,
            has_nanoseconds: true,
            aio: None,
            has_left_work: false,
        })
    }

    /// Prepares for reads of files.
    ///
    /// # Errors
    /// As [`Aio::new`].
    pub(super) fn open_aio(&mut self) -> std::io::Result<()> {
        if self.aio.is_none() {
            let aio = Aio::new()?;
            self.register(
                aio.eventfd(),
                Source::FileReads,
                EventFlags::IN | EventFlags::ET,
            )?;
            self.aio = Some(aio);
        }
        Ok(())
    }

    pub(super) fn push(&mut self, operation: Operation, token: Token) {
        self.pushed += 1;
        self.orders.push((operation, token));
    }

    pub(super) fn pushed(&self) -> u64 {
        self.pushed
    }

    pub(super) fn submitted(&self) -> u64 {
        self.pushed - self.orders.len() as u64
    }

    pub(super) fn reap(&mut self, into: &mut Vec<Completion>) {
        into.append(&mut self.completions);
    }

    /// Carries out the pushed operations in order.
    pub(super) fn submit(&mut self) {
        self.submit_reads();
        let mut orders = std::mem::take(&mut self.orders);
        for (operation, token) in orders.drain(..) {
            self.obey(operation, token);
        }
        self.orders = orders;
    }

    /// Begins the reads of files together, and first: the disk then works while replies are sent.
    fn submit_reads(&mut self) {
        let Some(aio) = &mut self.aio else { return };
        self.orders.retain(|order| match *order {
            (
                Operation::ReadFile {
                    fd,
                    offset,
                    into,
                    len,
                },
                Token::ReadFile(index),
            ) => {
                // SAFETY: guaranteed by the caller of `Kernel::push`.
                unsafe { aio.push(index, fd, offset, into, len) };
                false
            }
            _ => true,
        });
        aio.submit(&mut self.completions);
    }

    /// Carries out the pushed operations, waits for events unless there are some already, and receives input.
    ///
    /// # Errors
    /// epoll itself fails.
    pub(super) fn enter(&mut self, timeout: Timeout, buffers: &mut Buffers) -> std::io::Result<()> {
        self.submit();
        let is_idle = self.completions.is_empty() && self.ready.is_empty();
        let timeout = match timeout {
            _ if !is_idle => Some(Duration::ZERO),
            Timeout::Zero => Some(Duration::ZERO),
            // epoll can't wait for several events: the first one ends the wait.
            Timeout::Bounded(_, span) => Some(span),
            Timeout::Endless => None,
        };
        let count = match self.wait(timeout) {
            Ok(count) => Some(count),
            // A signal ends the wait like a timeout. After SIGSTOP it hides all that has arrived meanwhile.
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => None,
            Err(error) => return Err(error),
        };
        self.has_left_work = count.is_none_or(|count| count == EVENTS);
        for at in 0..count.unwrap_or(0) {
            let event = self.events[at];
            let flags = EventFlags::from_bits_retain(event.events);
            match Source::from_bits(event.u64) {
                Source::Wake => self.complete(Token::Wake, 1, MORE),
                Source::FileReads => {
                    if let Some(aio) = &mut self.aio {
                        aio.reap(&mut self.completions)?;
                    }
                }
                Source::Listener(index) => self.accept(index),
                Source::Socket {
                    registration,
                    index,
                } => self.note(registration, index, flags),
            }
        }
        self.receive(buffers);
        Ok(())
    }

    /// Unregisters the socket in this slot before its descriptor is closed.
    pub(super) fn release(&mut self, index: u32) {
        let Some(socket) = self.sockets.get_mut(index as usize) else {
            return;
        };
        let is_listed = socket.is_listed;
        if let Some(fd) = std::mem::replace(socket, Socket::NONE).fd {
            self.unregister(fd);
        }
        self.sockets[index as usize].is_listed = is_listed;
    }

    fn complete(&mut self, token: Token, result: i32, flags: u32) {
        self.completions.push(Completion {
            token,
            result,
            flags,
        });
    }

    fn obey(&mut self, operation: Operation, token: Token) {
        match (operation, token) {
            (Operation::Watch(fd), _) => {
                // Each write to an eventfd is an edge, even if it is never read. Registering it twice does no harm.
                let flags = EventFlags::IN | EventFlags::ET;
                let _ = self.register(fd, Source::Wake, flags);
            }
            (Operation::Accept(fd) | Operation::AcceptOnce(fd), Token::Accept(index)) => {
                let is_once = matches!(operation, Operation::AcceptOnce(_));
                self.arm_accept(Listener { fd, is_once }, index)
            }
            (Operation::Receive(fd), Token::Receive(index)) => self.arm_receive(fd, index, None),
            (Operation::ReceiveOnce(fd, most), Token::Receive(index)) => {
                self.arm_receive(fd, index, Some(most))
            }
            (Operation::SendPrompt(fd, span), _) => match send(fd, span) {
                Ok(taken) if taken == span.len() => {}
                outcome => self.complete(token, result_of(outcome), 0),
            },
            (Operation::SendPatient(fd, span), Token::Send(index)) => match send(fd, span) {
                Err(Errno::AGAIN) => self.socket(index).sends = Some(span),
                outcome => self.complete(token, result_of(outcome), 0),
            },
            (Operation::ReadFile { .. }, _) => self.complete(token, -libc::EAGAIN, 0),
            (Operation::Cancel(token), _) => self.cancel(token),
            _ => debug_assert!(false, "{operation:?} is never pushed for {token:?}"),
        }
    }

    fn arm_accept(&mut self, listener: Listener, index: u32) {
        let place = index as usize;
        if self.listeners.len() <= place {
            self.listeners.resize(place + 1, None);
        }
        let mut flags = EventFlags::IN;
        flags.set(EventFlags::EXCLUSIVE, listener.is_once);
        match self.register(listener.fd, Source::Listener(index), flags) {
            Ok(()) => self.listeners[place] = Some(listener),
            Err(error) => self.complete(Token::Accept(index), -error.raw_os_error(), 0),
        }
    }

    fn arm_receive(&mut self, fd: RawFd, index: u32, once: Option<u32>) {
        if self.socket(index).fd.is_none() {
            self.registrations = (self.registrations + 1) % REGISTRATIONS;
            let registration = self.registrations;
            let source = Source::Socket {
                registration,
                index,
            };
            let flags = EventFlags::IN | EventFlags::OUT | EventFlags::RDHUP | EventFlags::ET;
            if let Err(error) = self.register(fd, source, flags) {
                return self.complete(Token::Receive(index), -error.raw_os_error(), 0);
            }
            let socket = self.socket(index);
            (socket.fd, socket.registration) = (Some(fd), registration);
        }
        let socket = self.socket(index);
        (socket.receives, socket.once) = (true, once);
        self.list_if_readable(index);
    }

    fn cancel(&mut self, token: Token) {
        let was_armed = match token {
            Token::Receive(index) => std::mem::take(&mut self.socket(index).receives),
            Token::Send(index) => self.socket(index).sends.take().is_some(),
            Token::Accept(index) => self.disarm_accept(index),
            Token::ReadFile(_) | Token::Wake | Token::Cancel => false,
        };
        if was_armed {
            self.complete(token, -libc::ECANCELED, 0);
        }
    }

    /// Stops accepting. Returns true if the listener was accepting.
    fn disarm_accept(&mut self, index: u32) -> bool {
        let armed = self.listeners.get_mut(index as usize);
        let Some(Listener { fd, .. }) = armed.and_then(Option::take) else {
            return false;
        };
        self.unregister(fd);
        true
    }

    /// The socket in this slot, which may be unregistered.
    fn socket(&mut self, index: u32) -> &mut Socket {
        let place = index as usize;
        if self.sockets.len() <= place {
            self.sockets.resize(place + 1, Socket::NONE);
        }
        &mut self.sockets[place]
    }

    fn list_if_readable(&mut self, index: u32) {
        let socket = self.socket(index);
        if socket.receives && socket.is_readable && !socket.is_listed {
            socket.is_listed = true;
            self.ready.push(index);
        }
    }

    /// Handles an event of the socket with this registration number.
    fn note(&mut self, registration: u32, index: u32, flags: EventFlags) {
        let socket = self.socket(index);
        let Some(fd) = socket.fd.filter(|_| socket.registration == registration) else {
            return;
        };
        let over = EventFlags::RDHUP | EventFlags::HUP | EventFlags::ERR;
        socket.has_hung_up |= flags.intersects(over);
        socket.is_readable |= flags.intersects(over | EventFlags::IN);
        if flags.intersects(EventFlags::OUT | EventFlags::HUP | EventFlags::ERR)
            && let Some(span) = socket.sends.take()
        {
            match send(fd, span) {
                Err(Errno::AGAIN) => socket.sends = Some(span),
                outcome => self.complete(Token::Send(index), result_of(outcome), 0),
            }
        }
        self.list_if_readable(index);
    }

    fn accept(&mut self, index: u32) {
        let Some(Some(Listener { fd, is_once })) = self.listeners.get(index as usize).copied()
        else {
            return;
        };
        for _ in 0..ACCEPTED_AT_ONCE {
            // SAFETY: the listener stays open until its operation has completed.
            let listener = unsafe { BorrowedFd::borrow_raw(fd) };
            match rustix::net::accept_with(listener, SocketFlags::CLOEXEC) {
                Ok(socket) => {
                    let fd = std::os::fd::IntoRawFd::into_raw_fd(socket);
                    if is_once {
                        self.disarm_accept(index);
                        return self.complete(Token::Accept(index), fd, 0);
                    }
                    self.complete(Token::Accept(index), fd, MORE);
                }
                Err(Errno::AGAIN) => return,
                Err(error) => {
                    // The listener decides when to accept again. As it is level-triggered, epoll would report it all the time
                    // until then.
                    self.disarm_accept(index);
                    return self.complete(Token::Accept(index), -error.raw_os_error(), 0);
                }
            }
        }
    }

    /// Reads one buffer from each readable socket, so that one that sends without pause does not delay others.
    fn receive(&mut self, buffers: &mut Buffers) {
        let next = std::mem::take(&mut self.spare);
        let mut ready = std::mem::replace(&mut self.ready, next);
        let mut first_unserved = None;
        for index in ready.drain(..) {
            let socket = &mut self.sockets[index as usize];
            socket.is_listed = false;
            let Some(fd) = socket.fd.filter(|_| socket.receives && socket.is_readable) else {
                continue;
            };
            let Some((buffer, room)) = buffers.take_or_grow() else {
                // All buffers hold input that the core has not processed yet. They are free again in the next turn.
                first_unserved.get_or_insert(self.ready.len());
                self.list_if_readable(index);
                continue;
            };
            let size = socket
                .once
                .map_or(room.len(), |most| room.len().min(most as usize));
            let room = &mut room[..size];
            // SAFETY: the socket stays open until its receive operation has completed.
            let source = unsafe { BorrowedFd::borrow_raw(fd) };
            let read = rustix::net::recv(source, room, RecvFlags::DONTWAIT).map(|(_, read)| read);
            let token = Token::Receive(index);
            if let Ok(read @ 1..) = read {
                // A partial read means that the socket is now empty.
                socket.is_readable = read == size || socket.has_hung_up;
                socket.receives = socket.once.is_none();
                let more = if socket.receives { MORE } else { 0 };
                let flags = more | HAS_BUFFER | u32::from(buffer) << BUFFER_SHIFT;
                self.complete(token, read as i32, flags);
            } else {
                buffers.put_back(buffer);
                match read {
                    Err(Errno::AGAIN) => socket.is_readable = false,
                    Err(Errno::INTR) => {}
                    over => {
                        socket.receives = false;
                        self.complete(token, result_of(over), 0);
                    }
                }
            }
            self.list_if_readable(index);
        }
        self.has_left_work |= first_unserved.is_some();
        self.ready.rotate_left(first_unserved.unwrap_or(0));
        self.spare = ready;
    }

    fn register(&self, fd: RawFd, source: Source, flags: EventFlags) -> Result<(), Errno> {
        // SAFETY: the caller of `push` keeps the descriptor open until the operation has completed.
        let target = unsafe { BorrowedFd::borrow_raw(fd) };
        match epoll::add(&self.epoll, target, source.data(), flags) {
            Err(Errno::EXIST) => Ok(()),
            outcome => outcome,
        }
    }

    fn unregister(&self, fd: RawFd) {
        // SAFETY: as in `register`.
        let target = unsafe { BorrowedFd::borrow_raw(fd) };
        // Fails if the descriptor is not registered, which is as good.
        let _ = epoll::delete(&self.epoll, target);
    }

    /// Waits for events and returns their number.
    fn wait(&mut self, timeout: Option<Duration>) -> std::io::Result<usize> {
        let epoll = self.epoll.as_raw_fd();
        let (events, room) = (self.events.as_mut_ptr(), self.events.len() as libc::c_int);
        if self.has_nanoseconds {
            let span = timeout.map(|span| libc::timespec {
                tv_sec: span.as_secs() as libc::time_t,
                tv_nsec: span.subsec_nanos().into(),
            });
            let span = span.as_ref().map_or(std::ptr::null(), std::ptr::from_ref);
            let mask = std::ptr::null::<libc::sigset_t>();
            // SAFETY: `events` has room for that number, and the timespec lives until the call returns. libc's function for it
            // is missing on older systems.
            let count = unsafe {
                libc::syscall(libc::SYS_epoll_pwait2, epoll, events, room, span, mask, 0)
            };
            match counted(count as libc::c_int) {
                Err(error) if is_unknown(&error) => self.has_nanoseconds = false,
                outcome => return outcome,
            }
        }
        let millis = timeout.map_or(-1, |span| {
            let millis = span.as_nanos().div_ceil(1_000_000);
            millis.min(i32::MAX as u128) as libc::c_int
        });
        // SAFETY: as above.
        counted(unsafe { libc::epoll_wait(epoll, events, room, millis) })
    }
}

/// Number of events from the result of the call.
fn counted(count: libc::c_int) -> std::io::Result<usize> {
    usize::try_from(count).map_err(|_| std::io::Error::last_os_error())
}

/// True if the kernel lacks the system call or a seccomp filter denies it.
fn is_unknown(error: &std::io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOSYS | libc::EPERM))
}

/// Sends the bytes that the socket accepts at once.
#[inline]
fn send(fd: RawFd, span: Span) -> Result<usize, Errno> {
    let (start, len) = match span {
        Span::Bytes(start, len) => (start, len),
        Span::Message(header, _) => return rustix::io::retry_on_intr(|| send_message(fd, header)),
    };
    // SAFETY: the socket and the bytes stay valid, and the bytes unchanged, until the operation has completed.
    let (socket, bytes) = unsafe {
        (
            BorrowedFd::borrow_raw(fd),
            std::slice::from_raw_parts(start, len as usize),
        )
    };
    let flags = SendFlags::NOSIGNAL | SendFlags::DONTWAIT;
    rustix::io::retry_on_intr(|| rustix::net::send(socket, bytes, flags))
}

#[inline(never)]
fn send_message(fd: RawFd, header: *const libc::msghdr) -> Result<usize, Errno> {
    // SAFETY: the socket, the header and all that it points to stay valid and unchanged until the operation has completed.
    let sent = unsafe { libc::sendmsg(fd, header, libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT) };
    let error = |_| Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO);
    usize::try_from(sent).map_err(error)
}

pub(super) fn result_of(outcome: Result<usize, Errno>) -> i32 {
    match outcome {
        Ok(count) => count as i32,
        Err(error) => -error.raw_os_error(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_are_encoded_without_loss() {
        for source in [
            Source::Wake,
            Source::Listener(7),
            Source::Socket {
                registration: REGISTRATIONS - 1,
                index: u32::MAX,
            },
        ] {
            assert_eq!(Source::from_bits(source.data().u64()), source);
        }
    }
}
