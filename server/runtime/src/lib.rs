//! Runtime of a core: its thread, sockets, sleep and memory. No other crate uses io_uring.
//!
//! - [`event_loop`]: one thread per shard, and its event loop.
//! - [`net`]: the sockets of a core.
//! - [`tls`]: the TLS session of a connection.
//! - [`mesh`]: ordered messages between cores.
//! - [`waiting`]: names the receiver of a reply that other cores or threads make.
//! - [`lending`]: a core runs the messages for a sleeping core instead of waking it.
//! - [`park`]: sleeping and waking.
//! - [`probe`]: checks before the start whether this machine allows io_uring.
//! - [`processors`]: the number of processors, and the pinning of threads.
//! - [`load`]: processor time of a thread, and the time that other programs take.
//! - [`run_delay`]: measures how long a core waits for a processor.
//! - [`allocator`]: the global allocator and its statistics.
//! - [`threads`]: state shared by all threads: [`allocations`], [`workers`], [`latency`] events, and a way to wake cores.
//! - [`read_mostly`], [`cutoff`]: tables that all cores read without a common lock, and the time from which a change counts.
//! - [`stopwatch`]: the cheapest clock for the duration of commands.
//! - [`random`]: random bytes of the operating system.
//! - [`code`]: releases the memory of code that is no longer needed.
//! - [`address_space`]: the limit of `ulimit -v`, under which the process reserves little.
//! - [`clock`], [`thread`]: the server's only ways to read the time, to start a thread and to wait for one.
//! - [`host`]: the disk with the server's data and configuration files, its process ID, and its exit.
//! - [`counted`]: atomics whose cache lines a simulated machine follows.
//! - `simulation`: a machine for tests, whose threads, clocks and sockets follow from a seed.

/// Returns the result of `$body` from the enclosing function if the calling thread is simulated.
/// Compiles to nothing without the feature `simulation`.
macro_rules! simulated {
    () => {
        #[cfg(feature = "simulation")]
        if $crate::simulation::current().is_some() {
            return;
        }
    };
    (|$machine:pat_param| $body:expr) => {
        #[cfg(feature = "simulation")]
        if let Some($machine) = $crate::simulation::current() {
            return $body;
        }
    };
}

/// As `simulated!`, but only for a thread of a process on a simulated host, which may not see the real machine at all.
macro_rules! on_host {
    (|$machine:pat_param, $process:pat_param| $body:expr) => {
        #[cfg(feature = "simulation")]
        if let Some(($machine, $process)) = $crate::simulation::current_process() {
            return $body;
        }
    };
}

pub mod address_space;
pub mod allocations;
pub mod allocator;
pub mod clock;
pub mod code;
pub mod control_group;
pub mod counted;
pub mod cutoff;
pub mod event_loop;
pub mod host;
pub mod huge_pages;
pub mod latency;
pub mod lending;
pub mod load;
pub mod mesh;
pub mod net;
pub mod park;
pub mod probe;
pub mod processors;
pub mod random;
pub mod read_mostly;
pub mod residency;
pub mod resource_limit;
pub mod run_delay;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod stopwatch;
pub mod thread;
pub mod threads;
pub mod tls;
pub mod waiting;
pub mod workers;
