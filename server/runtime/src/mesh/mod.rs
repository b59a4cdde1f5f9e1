//! The mesh: messages between cores. Each core has a ring to every core, itself included, and all cores process messages in one
//! order.
//!
//! ```text
//!   flush     raise own flag · barrier · stamp = clock + 1 · publish one block per receiver · lower flag · wake receivers
//!   receive   T = clock, above own last stamp · barrier · wait for raised flags · L = max(L, T)
//!             · take visible blocks · run messages stamped below L, ordered by (stamp, sender, place)
//! ```
//!
//! Proof of the order: a receiver that finds a flag down has read T before the flag's owner reads its next stamp, and the clock
//! never decreases, so that stamp is above T. A receiver that finds a flag up waits until that flush is visible. In both cases
//! all messages stamped below L are visible when the receiver reads the rings, and every core runs them in an order that does
//! not depend on the core. `tests/loom` checks this for all interleavings, and the stress test beside this file on real
//! threads.
//!
//! The rings carry messages, which are ordered, and replies, which are not. These are two types, because each has its own
//! payload; they share flushes, wake-ups and capacity.

mod atomics;
mod clock;
mod flags;
mod outbox;
mod port;
mod ring;

pub use clock::Clock;
#[cfg(not(loom))]
pub use clock::MonotonicClock;
pub use outbox::Outbox;
pub use port::{Mail, Port, Visible};

pub(crate) use flags::Flags;

use atomics::Arc;
use engine::order::ShardId;
use port::Ends;

/// Creates ports for `cores` cores, in the order of the cores. Up to `capacity` flushes (rounded up to a power of two) can be
/// in transit between any two cores; the next one has to wait for its receiver.
///
/// `wake` is called for every other core that was sent something, after a full barrier. It must wake the core if that is marked
/// as asleep. [`Port::has_mail`] is the other half of this protocol.
pub fn mesh<T: Send, R: Send, C: Clock + Clone, W: Fn(ShardId) + Clone>(
    cores: u16,
    capacity: usize,
    clock: C,
    wake: W,
) -> Vec<Port<T, R, C, W>> {
    let flags = Arc::new(Flags::new(cores));
    assemble(
        capacity,
        ShardId::first(cores)
            .map(|_| (flags.clone(), clock.clone(), wake.clone()))
            .collect(),
    )
}

/// Connects ports by rings, each with its own references to flags and clock. These must be the same for all ports, except in
/// tests that break a rule to see the order fail.
pub(crate) fn assemble<T: Send, R: Send, C: Clock, W: Fn(ShardId)>(
    capacity: usize,
    views: Vec<(Arc<Flags>, C, W)>,
) -> Vec<Port<T, R, C, W>> {
    let mut ends: Vec<Ends<T, R>> = views
        .iter()
        .map(|_| Ends {
            outgoing: Vec::new(),
            incoming: Vec::new(),
        })
        .collect();
    for sender in 0..views.len() {
        for receiver in 0..views.len() {
            let (outgoing, incoming) = ring::ring(capacity);
            ends[sender].outgoing.push(outgoing);
            ends[receiver].incoming.push(incoming);
        }
    }
    let ports = views.into_iter().zip(ends).zip((0..).map(ShardId));
    ports
        .map(|(((flags, clock, wake), ends), me)| Port::new(me, ends, flags, clock, wake))
        .collect()
}
