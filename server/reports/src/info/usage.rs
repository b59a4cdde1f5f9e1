//! Memory usage at one moment, for INFO, MEMORY STATS and MEMORY DOCTOR.

use super::metrics::Metrics;
use super::ratio::part;
use engine::time::SteadyMillis;
use parking_lot::Mutex;
use runtime::allocator::{self, Figures};
use runtime::clock::steady_now;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Time in milliseconds for which a sample is used, as in Redis.
const SAMPLE_LIFE: i64 = 100;

/// Memory use after the start, and its peak, in bytes.
#[derive(Default)]
pub struct MemoryMarks {
    start: AtomicUsize,
    peak: AtomicUsize,
    /// The last figures of the allocator and the kernel. Reading them takes 15 us for each core.
    sample: Mutex<Option<Sample>>,
}

#[derive(Clone, Copy)]
struct Sample {
    time: SteadyMillis,
    used: usize,
    figures: Figures,
    rss: usize,
    anonymous: usize,
    receive_buffers: usize,
    machine: u64,
}

impl MemoryMarks {
    /// Adds the memory that the calling thread has taken for the start. Each thread reports its own before it serves clients, whose
    /// data would otherwise count as a fixed cost.
    pub fn thread_started(&self) {
        let used = allocator::thread_allocated().max(0) as usize;
        self.saw(self.start.fetch_add(used, Ordering::Relaxed) + used);
    }

    /// Raises the peak to the current memory use, if that is higher.
    #[inline]
    pub fn saw(&self, used: usize) {
        self.peak.fetch_max(used, Ordering::Relaxed);
    }

    /// Measures the memory and updates the peak. Of the `used` bytes, `reserve` count as a fixed cost in any case, and `bus` wait
    /// on the links of the cluster bus.
    pub fn measure(&self, used: usize, reserve: usize, bus: usize, sum: &Metrics) -> Usage {
        self.saw(used);
        let sample = self.sample(used);
        Usage {
            used,
            figures: sample.figures,
            rss: sample.rss,
            anonymous: sample.anonymous,
            core_buffers: sample.receive_buffers + sum.gauges.spare_bytes as usize,
            start: self.start.load(Ordering::Relaxed).max(reserve),
            peak: self.peak.load(Ordering::Relaxed),
            clients: sum.gauges.client_bytes as usize,
            bus,
            tables: sum.all_databases().table_bytes as usize,
            machine: sample.machine,
        }
    }

    /// A recent sample, whose ratios to `used` are right to about 1 %.
    fn sample(&self, used: usize) -> Sample {
        let (mut last, time) = (self.sample.lock(), steady_now());
        last.take_if(|it| time.0 - it.time.0 >= SAMPLE_LIFE || it.used.abs_diff(used) > used / 100);
        *last.get_or_insert_with(|| {
            let system = rustix::system::sysinfo();
            let resident = allocator::resident();
            Sample {
                time,
                used,
                figures: allocator::figures(),
                rss: resident.all,
                anonymous: resident.anonymous(),
                receive_buffers: runtime::net::resident_receive_buffers(),
                machine: system.totalram as u64 * u64::from(system.mem_unit.max(1)),
            }
        })
    }

    /// Makes the next measurement read the allocator again.
    pub fn forget_sample(&self) {
        *self.sample.lock() = None;
    }
}

/// Memory usage. All figures are in bytes.
pub struct Usage {
    /// Allocated memory.
    pub(crate) used: usize,
    pub(crate) figures: Figures,
    pub(crate) rss: usize,
    /// The part of it that no file backs.
    pub(crate) anonymous: usize,
    /// Allocated memory at the end of the start-up.
    pub(crate) start: usize,
    pub(crate) peak: usize,
    /// Buffers and state of clients.
    pub(crate) clients: usize,
    /// Buffers that the cores keep for receiving, messages, replies and compression.
    pub(crate) core_buffers: usize,
    /// Messages that wait on the links of the cluster bus.
    pub(crate) bus: usize,
    /// Hash tables of keys, without their entries.
    pub(crate) tables: usize,
    /// Physical memory of the machine.
    pub(crate) machine: u64,
}

impl Usage {
    /// Allocated memory that is not data: start-up, clients and hash tables.
    pub(crate) fn overhead(&self) -> usize {
        (self.start + self.clients + self.tables).min(self.used)
    }

    /// Allocated memory for data.
    pub(crate) fn dataset(&self) -> usize {
        self.used - self.overhead()
    }

    /// Data as a percentage of the memory allocated since the start-up.
    pub(crate) fn dataset_percent(&self) -> f64 {
        (part(self.dataset(), self.used.saturating_sub(self.start)) * 100.0).min(100.0)
    }

    /// Allocated memory as a percentage of the peak.
    pub(crate) fn peak_percent(&self) -> f64 {
        part(self.used, self.peak) * 100.0
    }
}
