//! The rules for the number of cores and their roles, without clocks or files.
//!
//! 1. The processor time that serving clients and holding keys have taken is the **demand**.
//! 2. When the serving cores or the holders are busy, the server takes the fewest cores on which that demand leaves room.
//! 3. When it has fitted on clearly fewer cores for two seconds, the server takes those.
//! 4. When further cores have [lowered the rate](super::payoff), the server gives them back.
//!
//! For example, 6 serving cores and 2 holders are each busy 90 % of the time. So serving takes 5.4 processors and holding 1.8,
//! which at a use of 70 % makes 8 serving cores and 3 holders.

use engine::time::SteadyMillis;
use std::ops::Range;

/// Share of their time for which cores work after a change.
const TARGET_USE: f64 = 0.7;
/// Share of their time from which cores are busy.
pub(super) const BUSY: f64 = 0.85;
/// Share of their time from which cores hide the demand, as requests queue.
const SATURATED: f64 = 0.95;
/// Factor by which such a demand is assumed to be higher.
const HIDDEN_DEMAND: f64 = 4.0;
/// Number of holders at which messages double the cost of serving, if each core does both. They grow with its square.
const DOUBLING_HOLDERS: f64 = 64.0;
/// Factor by which a change has to lower the use of the busiest core, or the number of cores. Noise stays above it.
const CLEAR_GAIN: f64 = 0.88;
/// Milliseconds over which the highest demand has to fit on fewer cores.
const CALM_TIME: i64 = 2000;
/// Share of the commands' time in scripts with all locks from which one core holds all keys. Such scripts run one at a time, and
/// take several times as long on several shards.
const MOSTLY_SERIAL: f64 = 0.25;

/// The roles of the cores, apart from those for isolated partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Roles {
    /// Number of cores that hold partitions. They are the first ones.
    pub(super) holders: u16,
    /// The cores that serve clients. They begin at 0, or after the holders.
    pub(super) serving: Range<u16>,
}

impl Roles {
    pub(super) fn cores(&self) -> u16 {
        self.holders.max(self.serving.end)
    }

    /// True if the holders have no clients.
    pub(super) fn are_separate(&self) -> bool {
        self.serving.start > 0
    }
}

/// The choices that the machine and the configuration leave.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Number of partitions to be dealt, which is also that of the cores.
    pub(super) partitions: u16,
    /// Number of processors that other programs leave.
    pub(super) processors: u16,
    /// `holding-cores`, if it is set.
    pub(super) holders: Option<u16>,
}

impl Limits {
    /// The fewest holders that are as good as `most`: pipelines wait for the holder with the most partitions.
    fn even_holders(&self, most: u16) -> u16 {
        let even = self.partitions.div_ceil(self.partitions.div_ceil(most));
        self.holders.unwrap_or(even)
    }

    /// The roles for a fixed number of serving cores. Holders get no clients if they are at most half as many.
    pub(super) fn fixed_roles(&self, serving: u16) -> Roles {
        let holders = self.even_holders(serving);
        let first = if 2 * holders <= serving { holders } else { 0 };
        Roles {
            holders,
            serving: first..self.partitions.min(first + serving),
        }
    }

    /// The share of its time for which the busiest core would work.
    fn peak(&self, roles: &Roles, demand: Demand) -> f64 {
        let fullest =
            f64::from(self.partitions.div_ceil(roles.holders)) / f64::from(self.partitions);
        let holding = demand.holding * fullest;
        let serving = demand.serving / roles.serving.len() as f64;
        match roles.are_separate() {
            true => serving.max(holding),
            false => {
                holding
                    + serving * (1.0 + (f64::from(roles.holders - 1) / DOUBLING_HOLDERS).powi(2))
            }
        }
    }

    /// The best roles for this number of cores.
    fn divide(&self, cores: u16, demand: Demand) -> Roles {
        let together = Roles {
            holders: self.even_holders(cores),
            serving: 0..cores,
        };
        let separate = (1..cores)
            .filter(|holders| self.even_holders(*holders) == *holders)
            .map(|holders| Roles {
                holders,
                serving: holders..cores,
            });
        separate.fold(together, |best, next| {
            match self.peak(&next, demand) < self.peak(&best, demand) {
                true => next,
                false => best,
            }
        })
    }

    /// The fewest cores that stay within the target, or that do as well as all would.
    fn fit(&self, demand: Demand) -> Roles {
        let most = self.processors.min(self.partitions);
        let all = self.divide(most, demand);
        let target = match self.holders {
            // More serving cores would only wait for the fixed holders.
            Some(_) => TARGET_USE.max(self.peak(&all, demand)),
            None => TARGET_USE,
        };
        let mut fewer = (1..most).map(|cores| self.divide(cores, demand));
        fewer
            .find(|roles| self.peak(roles, demand) <= target)
            .unwrap_or(all)
    }
}

/// Work in units of one processor.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Demand {
    /// Sockets, parsing and replies.
    pub(super) serving: f64,
    /// Commands on keys.
    pub(super) holding: f64,
}

impl Demand {
    fn times(self, factor: f64) -> Self {
        Demand {
            serving: factor * self.serving,
            holding: factor * self.holding,
        }
    }
}

/// The factor for the holders' demand while core 0 also merges the log, from its use and the mean use of all holders. Pipelines wait
/// for core 0, and further holders take keys off it. That gains little once the log is most of its work.
pub(super) fn weight_of_holders(first: f64, mean: f64) -> f64 {
    const MOST: f64 = 3.0;
    (first / mean.max(f64::EPSILON)).clamp(1.0, MOST)
}

/// The load of the last period.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Measurement {
    pub(super) demand: Demand,
    /// All work in units of one processor. Unlike the demand, it is not [weighted](weight_of_holders).
    pub(super) work: f64,
    /// Mean share of their time for which the serving cores have worked, or the holders if theirs is higher. Waits for a
    /// processor are left out of that time.
    pub(super) busy: f64,
    /// Number of clients that have sent anything lately. Further cores would have none.
    pub(super) clients: u16,
    /// Commands a second.
    pub(super) rate: f64,
    /// Work in commands, in units of one processor.
    pub(super) commands: f64,
    /// Work that scripts with all locks take if several cores hold the keys.
    pub(super) serial: f64,
}

/// Chooses the roles of the cores.
#[derive(Debug, Default)]
pub(super) struct Policy {
    /// The highest demand since `calm_since`.
    highest: Demand,
    calm_since: SteadyMillis,
    /// The work in scripts with all locks less its tolerated share, summed over the last dozens of periods.
    serial_excess: f64,
    payoff: super::payoff::Payoff,
}

impl Policy {
    /// Returns the roles that the cores should have, or None if this period calls for no decision.
    pub(super) fn decide(
        &mut self,
        now: SteadyMillis,
        current: &Roles,
        load: Measurement,
        mut limits: Limits,
    ) -> Option<Roles> {
        let demand = load.demand;
        self.highest.serving = self.highest.serving.max(demand.serving);
        self.highest.holding = self.highest.holding.max(demand.holding);
        let excess = load.serial - MOSTLY_SERIAL * load.commands;
        self.serial_excess = 0.95 * self.serial_excess + excess;
        // One period is enough to keep the keys together, but not to gather them.
        if self.serial_excess > 0.0 || excess > 0.0 && current.holders == 1 {
            limits.holders.get_or_insert(1);
        }
        let is_allowed = |roles: &Roles| {
            roles.serving.end <= limits.processors
                && roles.cores() <= limits.partitions
                && limits
                    .holders
                    .is_none_or(|holders| holders == roles.holders)
        };
        let better = self.payoff.observe(now, current, &load).filter(is_allowed);
        let wanted = if !is_allowed(current) {
            Some(limits.fit(self.highest))
        } else if better.is_some() {
            better
        } else if load.busy >= BUSY {
            let factor = if load.busy >= SATURATED {
                HIDDEN_DEMAND
            } else {
                1.0
            };
            limits.processors = limits.processors.min(load.clients.max(current.cores()));
            if self.payoff.advises_against_more(now) {
                limits.processors = limits.processors.min(current.cores());
            }
            let more = limits.fit(demand.times(factor));
            // Another division of the same cores has to be clearly better, or noise would keep changing it.
            let margin = if more.cores() > current.cores() {
                1.0
            } else {
                CLEAR_GAIN
            };
            (limits.peak(&more, demand) < margin * limits.peak(current, demand)).then_some(more)
        } else if now.0 - self.calm_since.0 >= CALM_TIME {
            let fewer = limits.fit(self.highest);
            (f64::from(fewer.cores()) < CLEAR_GAIN * f64::from(current.cores())).then_some(fewer)
        } else {
            return None;
        };
        self.calm_since = now;
        self.highest = demand;
        wanted.or_else(|| Some(current.clone()))
    }
}

#[cfg(test)]
mod tests;
