//! The clock that provides stamps.

use engine::order::Stamp;

/// A clock shared by all cores.
///
/// An implementation must guarantee:
/// - Successive readings never decrease, on whichever cores they happen.
/// - A reading is not reordered: it happens after the memory accesses written before it (with a full barrier between them), and
///   before those written after it.
pub trait Clock {
    /// The time in nanoseconds.
    fn now(&self) -> Stamp;
}

/// CLOCK_MONOTONIC: nanoseconds since boot, without the time the machine was suspended.
#[cfg(not(loom))]
#[derive(Clone, Copy, Debug, Default)]
pub struct MonotonicClock;

#[cfg(not(loom))]
impl Clock for MonotonicClock {
    #[inline]
    fn now(&self) -> Stamp {
        simulated!(|machine| Stamp(machine.read_stamp_clock().as_nanos() as u64));
        let in_place = InPlace::before();
        let time = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
        in_place.after();
        // Invariant: the kernel counts this clock up from 0, so both parts are positive.
        Stamp(time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64)
    }
}

/// Prevents reordering of a clock reading. Reading a processor's counter is no memory access, so memory fences do not order it:
/// on x86 a later load could happen first. On Arm the kernel's own code orders the counter in both directions.
#[cfg(not(loom))]
struct InPlace;

#[cfg(not(loom))]
impl InPlace {
    #[inline]
    fn before() -> Self {
        Self::wait();
        Self
    }

    #[inline]
    fn after(self) {
        Self::wait();
    }

    #[inline]
    fn wait() {
        #[cfg(target_arch = "x86_64")]
        {
            // SAFETY: every x86-64 processor has SSE2, of which this is a part; it touches no memory.
            unsafe { std::arch::x86_64::_mm_lfence() }
        }
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    #[test]
    fn the_clock_never_decreases() {
        let readings: Vec<Stamp> = (0..10_000).map(|_| MonotonicClock.now()).collect();
        assert!(readings.is_sorted());
        assert!(readings[0] < readings[9_999]);
    }
}
