//! Chooses the number of cores that serve active clients: as few as their load allows.
//!
//! A wake-up costs as much as fifty commands. So one busy core serves clients with less work than several that sleep between their
//! requests. The other cores keep their shards, and are mostly borrowed.
//!
//! Each core with active clients reports its load. The report may change the number, which clients then follow by a
//! [handover](super::handover).

mod policy;

use super::core_state::CoreSessions;
use crate::core::clock::steady_now;
use crate::core::context::CoreContext;
use config::Settings;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use parking_lot::Mutex;
use policy::{Load, PERIOD, Policy};
use runtime::event_loop::{Demand, available_cores};
use runtime::load::{OwnProcessors, ThreadTimes};
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::time::Duration;

/// State shared by all cores.
pub struct Balance {
    cores: u16,
    /// Result of the policy, for readers without the lock.
    serving: AtomicU16,
    next_ticket: AtomicU32,
    policy: Mutex<Policy>,
    processors: OwnProcessors,
}

impl Balance {
    /// Creates the state on a thread that is not pinned.
    pub fn new(cores: u16) -> Self {
        let policy = Policy::new(cores, available_cores());
        Balance {
            cores,
            serving: AtomicU16::new(policy.serving()),
            next_ticket: AtomicU32::new(0),
            policy: Mutex::new(policy),
            processors: OwnProcessors::of_thread(),
        }
    }

    /// Number of cores that serve active clients. They are those with the lowest numbers.
    #[inline]
    pub(crate) fn serving(&self, settings: &Settings) -> u16 {
        match settings.threads.local_client_shards {
            0 => self.serving.load(Ordering::Relaxed),
            fixed => fixed.min(self.cores),
        }
    }

    /// Returns a number for an active client. Consecutive numbers spread clients evenly over any number of cores.
    pub(super) fn take_ticket(&self) -> u32 {
        self.next_ticket.fetch_add(1, Ordering::Relaxed)
    }

    fn report(&self, core: ShardId, load: Load) -> Demand {
        let mut policy = self.policy.lock();
        policy.report(core, load, || self.processors.time_left());
        self.serving.store(policy.serving(), Ordering::Relaxed);
        policy.demand(core, load)
    }
}

/// Measures the load of one core.
#[derive(Debug, Default)]
pub(crate) struct LoadMeter {
    /// True if an active client has sent something since the last reading.
    pub(super) has_active_client: bool,
    /// Time in loans for scripts with all locks since the last reading.
    serial: Duration,
    /// Time and result of the last reading.
    last: Option<(SteadyMillis, ThreadTimes)>,
    /// Result of the last report, and the time until which it holds.
    demand: Option<(Demand, SteadyMillis)>,
}

impl LoadMeter {
    /// Counts a loan for scripts with all locks.
    pub(crate) fn add_serial(&mut self, lasted: Duration) {
        self.serial += lasted;
    }

    #[inline]
    fn is_due(&self, now: SteadyMillis) -> bool {
        self.has_active_client && self.last.is_none_or(|(at, _)| now.0 - at.0 >= PERIOD)
    }

    /// Takes a reading. Returns the load since the one before.
    fn read(&mut self, now: SteadyMillis, times: ThreadTimes) -> Option<Load> {
        self.has_active_client = false;
        let serial = std::mem::take(&mut self.serial);
        let (since, before) = self.last.replace((now, times))?;
        let share = |now_at: Duration, before| {
            let part = now_at.saturating_sub(before);
            part.div_duration_f64(now.since(since))
        };
        let waiting = times.waiting.zip(before.waiting);
        Some(Load {
            since,
            until: now,
            running: (share(times.running, before.running) - share(times.polling, before.polling))
                .max(0.0),
            waiting: waiting.map_or(0.0, |(total, before)| share(total, before)),
            serial: share(serial, Duration::ZERO),
        })
    }
}

impl CoreSessions {
    /// Demand for processors, as this core's last report has found it.
    #[inline]
    pub(crate) fn demand(&self, context: &CoreContext) -> Demand {
        let known = self
            .load
            .demand
            .filter(|(_, until)| context.steady < *until);
        known.map_or(Demand::Unknown, |(demand, _)| demand)
    }

    /// Reports the load of this core's thread, if that is due. Must run on that thread.
    #[inline]
    pub(crate) fn report_load(&mut self, context: &mut CoreContext) {
        if self.load.is_due(context.steady) {
            self.read_load(context);
        }
    }

    #[cold]
    fn read_load(&mut self, context: &mut CoreContext) {
        // The time of this tick is that of its start, and the tick itself may have taken long.
        if let Some(load) = self.load.read(steady_now(), ThreadTimes::now())
            && context.settings.threads.local_client_shards == 0
        {
            let demand = context.process.balance.report(context.me(), load);
            self.load.demand = Some((demand, SteadyMillis(load.until.0 + 2 * PERIOD)));
        }
    }
}
