//! `# CPU`: processor time of the process and of its cores.

use super::{Report, Text};
use engine::resp::fixed_point::FixedPoint;
use std::time::Duration;

/// Processor time.
#[derive(Clone, Copy, Debug, Default)]
pub struct CpuTime {
    /// Time in the kernel.
    pub(crate) system: Duration,
    /// Time in user space.
    pub(crate) user: Duration,
}

impl CpuTime {
    /// Processor time of the calling thread so far.
    pub fn of_thread() -> Self {
        Self::of(libc::RUSAGE_THREAD)
    }

    /// Processor time of all threads so far.
    pub(crate) fn of_process() -> Self {
        Self::of(libc::RUSAGE_SELF)
    }

    fn of(who: libc::c_int) -> Self {
        let (system, user) = runtime::load::system_and_user_time(who);
        CpuTime { system, user }
    }

    /// Adds another processor time.
    pub(crate) fn add(&mut self, other: CpuTime) {
        self.system += other.system;
        self.user += other.user;
    }

    /// Sum of kernel and user time.
    pub fn total(self) -> Duration {
        self.system + self.user
    }
}

/// Writes the processor times. The threads of all cores together are reported as Redis's main thread.
pub(super) fn write(report: &Report, text: &mut Text) {
    let mut of_cores = CpuTime::default();
    for core in &report.cores {
        of_cores.add(core.totals.cpu);
    }
    let times = [
        ("", CpuTime::of(libc::RUSAGE_SELF)),
        ("_children", CpuTime::of(libc::RUSAGE_CHILDREN)),
        ("_main_thread", of_cores),
    ];
    for (whose, time) in times {
        text.line(
            &format!("used_cpu_sys{whose}"),
            FixedPoint::new(time.system.as_secs_f64(), 6),
        )
        .counter(format_args!("redis_cpu_sys{whose}_seconds_total"));
        text.line(
            &format!("used_cpu_user{whose}"),
            FixedPoint::new(time.user.as_secs_f64(), 6),
        )
        .counter(format_args!("redis_cpu_user{whose}_seconds_total"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_is_measured() {
        let before = CpuTime::of_thread();
        let mut sum = 0_u64;
        while CpuTime::of_thread().total() < before.total() + Duration::from_millis(20) {
            sum = (0..100_000).fold(sum, |sum, number| std::hint::black_box(sum ^ number));
        }
        assert!(CpuTime::of(libc::RUSAGE_SELF).total() >= Duration::from_millis(20));
    }
}
