//! Clock for the duration of commands: the processor's time stamp counter if it runs evenly on all cores, otherwise the
//! kernel's monotonic clock. The length of its unit is measured by comparison with the kernel's clock, see [`Rate`].

use std::sync::OnceLock;

use crate::clock::{Instant, is_simulated, nanos};
use engine::shard::meter::Clock;

/// Returns the cheapest reliable clock of this machine.
pub fn clock() -> Clock {
    if is_counter_even() { counter } else { nanos }
}

/// Name of the clock in INFO.
pub fn name(rate: &Rate) -> String {
    if is_counter_even() {
        format!("X86 TSC @ {:.0} ticks/us", 1000.0 / rate.nanos_per_unit())
    } else {
        "POSIX clock_gettime".to_owned()
    }
}

#[cfg(target_arch = "x86_64")]
fn counter() -> u64 {
    // SAFETY: every x86-64 processor has this instruction, and no known kernel forbids it to programs.
    unsafe { std::arch::x86_64::_rdtsc() }
}

#[cfg(not(target_arch = "x86_64"))]
fn counter() -> u64 {
    nanos()
}

/// True if the kernel itself uses the counter as its clock source. It does so only if the counter runs evenly on all cores.
fn is_counter_even() -> bool {
    static EVEN: OnceLock<bool> = OnceLock::new();
    const SOURCE: &str = "/sys/devices/system/clocksource/clocksource0/current_clocksource";
    !is_simulated()
        && *EVEN.get_or_init(|| {
            let kernel = std::fs::read_to_string(SOURCE).unwrap_or_default();
            cfg!(target_arch = "x86_64") && kernel.trim() == "tsc"
        })
}

/// Length of the clock's unit. Both clocks are read at the start, and again for each calculation of the
/// first second. Then it is fixed, as exported totals of time must never fall.
#[derive(Debug)]
pub struct Rate {
    began: Instant,
    clock_began: u64,
    fixed: OnceLock<f64>,
}

impl Rate {
    /// Reads both clocks for the first time.
    pub fn begin() -> Self {
        Rate {
            began: Instant::now(),
            clock_began: clock()(),
            fixed: OnceLock::new(),
        }
    }

    /// Nanoseconds per unit.
    pub fn nanos_per_unit(&self) -> f64 {
        if let Some(fixed) = self.fixed.get() {
            return *fixed;
        }
        let (units, elapsed) = (
            clock()().wrapping_sub(self.clock_began).max(1),
            self.began.elapsed(),
        );
        let rate = elapsed.as_nanos() as f64 / units as f64;
        match elapsed.as_secs() {
            0 => rate,
            _ => *self.fixed.get_or_init(|| rate),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_fixed_after_a_second() {
        let mut rate = Rate::begin();
        rate.began = rate.began - Duration::from_secs(1);
        let first = rate.nanos_per_unit();
        std::thread::yield_now();
        assert_eq!(rate.nanos_per_unit().to_bits(), first.to_bits());
    }
    use std::time::Duration;

    #[test]
    fn the_unit_is_found() {
        let rate = Rate::begin();
        std::thread::sleep(Duration::from_millis(20));
        let before = clock()();
        std::thread::sleep(Duration::from_millis(50));
        let nanos = (clock()() - before) as f64 * rate.nanos_per_unit();
        assert!((45e6..500e6).contains(&nanos), "{nanos}");
        assert!(!name(&rate).is_empty());
    }
}
