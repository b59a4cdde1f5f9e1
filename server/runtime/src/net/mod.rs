//! Sockets of one core, driven by io_uring or epoll.
//!
//! A [`Net`] belongs to one thread. Its owner calls [`Net::turn`], which submits the operations queued since the last turn and
//! passes completed ones to a callback, all in one system call. The callback queues further operations through [`NetOps`],
//! which are submitted with the next turn.
//!
//! Invariant: everything that the kernel uses (a buffer being sent, receive buffers, the descriptor of an armed operation)
//! stays valid until the operation has completed, even if the connection is closed meanwhile.

mod address;
mod aio;
mod blocking;
mod buffers;
mod connection;
mod direct;
mod encryption;
mod epoll;
mod event;
mod eventfd;
mod file_reads;
mod gather;
mod hearing;
mod id;
mod kernel;
mod listener;
mod operations;
mod outbox;
mod receive;
#[cfg(feature = "simulation")]
mod simulated;
mod slots;
pub mod socket;
#[cfg(test)]
mod tests;
/// The same tests with epoll.
#[cfg(test)]
#[path = "tests.rs"]
#[allow(clippy::duplicate_mod, reason = "each driver has to pass them")]
mod tests_on_epoll;
mod token;
mod turn;
mod uring;

pub use address::PeerAddr;
pub use blocking::BlockingStream;
pub use buffers::resident_receive_buffers;
pub use event::{CloseReason, NetEvent};
pub use eventfd::EventFd;
pub use file_reads::ReadEnd;
pub use hearing::HEARING_PERIOD;
pub use id::{ConnId, ListenerId};
pub use listener::{Accepting, ListenerKind};
pub use operations::{Detachment, NetOps, Stream, Traffic};
pub use turn::{Net, NetConfig, NetDriver, Wait};
