//! Durations of system calls, wake-ups and cache misses, which the [timed scheduler](super::timed) adds to a thread's clock.

use std::time::Duration;

/// Costs in nanoseconds. `benches/benches/machine/costs.rs` measures all but the last.
#[derive(Clone, Copy, Debug, Default)]
pub struct Costs {
    /// Entering and leaving the kernel.
    pub system_call: f64,
    /// A send on a TCP socket, without its bytes.
    pub send: f64,
    /// A reception from a TCP socket, without its bytes.
    pub receive: f64,
    /// Each byte of a send or a reception.
    pub byte: f64,
    /// Opening and closing a TCP connection, for one of its ends.
    pub connection: f64,
    /// Waking another thread, for the caller.
    pub wake: f64,
    /// The processor time of falling asleep and waking up, for the thread itself.
    pub sleep: f64,
    /// The time from the start of a wake-up until the thread runs, on a processor that was idle.
    pub wake_delay: f64,
    /// Waiting for a cache line that another processor has written.
    pub miss: f64,
    /// Such a line if it is prefetched, including its way back.
    pub line: f64,
    /// The factor by which both take longer from another processor socket.
    pub other_socket: f64,
}

impl Costs {
    /// All durations multiplied by `factor`.
    pub fn times(self, factor: f64) -> Self {
        Costs {
            system_call: self.system_call * factor,
            send: self.send * factor,
            receive: self.receive * factor,
            byte: self.byte * factor,
            connection: self.connection * factor,
            wake: self.wake * factor,
            sleep: self.sleep * factor,
            wake_delay: self.wake_delay * factor,
            miss: self.miss * factor,
            line: self.line * factor,
            other_socket: self.other_socket,
        }
    }

    /// A send of this many bytes.
    pub fn send_of(&self, bytes: usize) -> f64 {
        self.send + self.byte * bytes as f64
    }

    /// A reception of this many bytes.
    pub fn receive_of(&self, bytes: usize) -> f64 {
        self.receive + self.byte * bytes as f64
    }

    /// Lines from any core of a machine with this many further sockets.
    pub(crate) fn transfer(&self, misses: usize, bytes: usize, further_sockets: usize) -> f64 {
        let far = further_sockets as f64;
        let mean_distance = (1.0 + far * self.other_socket) / (1.0 + far);
        mean_distance * (self.miss * misses as f64 + self.line * bytes.div_ceil(64) as f64)
    }
}

pub(super) fn span(nanos: f64) -> Duration {
    Duration::from_nanos(nanos as u64)
}
