//! Memory usage at one moment, for INFO, MEMORY STATS and MEMORY DOCTOR.

use super::metrics::Metrics;
use super::ratio::part;
use crate::core::process::Process;
use engine::time::SteadyMillis;
use parking_lot::Mutex;
use runtime::allocator::{self, Figures};
use runtime::clock::steady_now;

/// Time in milliseconds for which a sample is used, as in Redis.
const SAMPLE_LIFE: i64 = 100;

/// The last figures of the allocator and the kernel. Reading them takes 15 us for each core.
#[derive(Default)]
pub(crate) struct LastSample(Mutex<Option<Sample>>);

#[derive(Clone, Copy)]
struct Sample {
    time: SteadyMillis,
    used: usize,
    figures: Figures,
    rss: usize,
    machine: u64,
}

impl LastSample {
    /// A recent sample, whose ratios to `used` are right to about 1 %.
    fn get(&self, used: usize) -> Sample {
        let (mut last, time) = (self.0.lock(), steady_now());
        last.take_if(|it| time.0 - it.time.0 >= SAMPLE_LIFE || it.used.abs_diff(used) > used / 100);
        *last.get_or_insert_with(|| {
            let system = rustix::system::sysinfo();
            Sample {
                time,
                used,
                figures: allocator::figures(),
                rss: allocator::rss(),
                machine: system.totalram as u64 * u64::from(system.mem_unit.max(1)),
            }
        })
    }

    pub(crate) fn forget(&self) {
        *self.0.lock() = None;
    }
}

/// Memory usage. All figures are in bytes.
pub(crate) struct Usage {
    /// Allocated memory.
    pub(crate) used: usize,
    pub(crate) figures: Figures,
    pub(crate) rss: usize,
    /// Allocated memory at the end of the start-up.
    pub(crate) start: usize,
    pub(crate) peak: usize,
    /// Buffers and state of clients.
    pub(crate) clients: usize,
    /// Messages that wait on the links of the cluster bus.
    pub(crate) bus: usize,
    /// Hash tables of keys, without their entries.
    pub(crate) tables: usize,
    /// Physical memory of the machine.
    pub(crate) machine: u64,
}

impl Usage {
    /// Measures the memory and updates the peak.
    pub(crate) fn measure(process: &Process, sum: &Metrics) -> Self {
        let used = process.used_memory() as usize;
        process.memory.saw(used);
        let (start, peak) = process.memory.start_and_peak();
        let Sample {
            figures,
            rss,
            machine,
            ..
        } = process.memory_sample.get(used);
        Usage {
            used,
            figures,
            rss,
            start: start.max(process.ledger.reserve() as usize),
            peak,
            clients: sum.gauges.client_bytes as usize,
            bus: process.cluster.as_ref().map_or(0, |bus| bus.unsent()),
            tables: sum.all_databases().table_bytes as usize,
            machine,
        }
    }

    /// Allocated memory.
    pub(crate) fn used(&self) -> usize {
        self.used
    }

    /// Allocated memory that is not data: start-up, clients and hash tables.
    pub(crate) fn overhead(&self) -> usize {
        (self.start + self.clients + self.tables).min(self.used())
    }

    /// Allocated memory for data.
    pub(crate) fn dataset(&self) -> usize {
        self.used() - self.overhead()
    }

    /// Data as a percentage of the memory allocated since the start-up.
    pub(crate) fn dataset_percent(&self) -> f64 {
        (part(self.dataset(), self.used().saturating_sub(self.start)) * 100.0).min(100.0)
    }

    /// Allocated memory as a percentage of the peak.
    pub(crate) fn peak_percent(&self) -> f64 {
        part(self.used(), self.peak) * 100.0
    }
}
