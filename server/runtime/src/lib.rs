//! Runtime of a core: its thread, sockets, sleep and memory. No other crate uses io_uring.
//!
//! - [`event_loop`]: one thread per shard, and its event loop.
//! - [`net`]: the sockets of a core.
//! - [`tls`]: the TLS session of a connection.
//! - [`mesh`]: ordered messages between cores.
//! - `gathering`: number of events for which a sleeping core waits.
//! - `polling`: looks for events a little longer before sleep.
//! - [`lending`]: a core runs the messages for a sleeping core instead of waking it.
//! - [`park`]: sleeping and waking.
//! - [`probe`]: checks before the start whether this machine allows io_uring.
//! - [`processors`]: pinning of cores to processors.
//! - [`load`]: processor time of a thread, and the time that other programs leave.
//! - [`run_delay`]: measures how long a core waits for a processor.
//! - [`allocator`]: the global allocator and its statistics.
//! - [`code`]: releases the memory of code that is no longer needed.

pub mod allocator;
pub mod code;
pub mod event_loop;
mod gathering;
pub mod lending;
pub mod load;
pub mod mesh;
pub mod net;
pub mod park;
mod polling;
pub mod probe;
pub mod processors;
pub mod run_delay;
pub mod tls;
