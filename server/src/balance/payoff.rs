//! Checks that further cores pay. Spreading keys makes commands dearer, by a factor that depends on the commands and on the
//! machine, and clients on the same processors lose what the server takes. Neither can be known before.

use super::policy::{Measurement, Roles};
use engine::time::SteadyMillis;

/// Milliseconds after a change in which clients still move.
const SETTLING_TIME: i64 = 200;
/// Milliseconds after it at which the rates are compared.
const TRIAL_TIME: i64 = 500;
/// Milliseconds for which the rate of a failed trial counts. So trials take at most a fortieth of the time.
const MEMORY_TIME: i64 = 20_000;
/// Factor by which rates differ without a cause.
const NOISE: f64 = 0.97;
/// Factor by which a rate rises only with other commands or clients.
const OTHER_LOAD: f64 = 1.25;

/// The mean of the last few periods under the same roles.
#[derive(Clone, Copy, Debug)]
struct Yield {
    /// Commands a second.
    rate: f64,
    /// Work in units of one processor.
    work: f64,
}

#[derive(Debug, Default)]
enum Stage {
    #[default]
    Open,
    /// Cores were added to `former`, which had the yield `before`.
    Trial {
        former: Roles,
        before: Yield,
        since: SteadyMillis,
    },
    /// More cores would not raise these rates.
    Failed {
        rates: std::ops::Range<f64>,
        since: SteadyMillis,
    },
}

/// The measured effect of the last growth.
#[derive(Debug, Default)]
pub(super) struct Payoff {
    stage: Stage,
    recent: Option<(Roles, Yield)>,
}

impl Payoff {
    /// Takes the load of a period. Returns the former roles if they have done more with less work.
    pub(super) fn observe(
        &mut self,
        now: SteadyMillis,
        current: &Roles,
        load: &Measurement,
    ) -> Option<Roles> {
        let mut after = Yield {
            rate: load.rate,
            work: load.work,
        };
        match (self.recent.take(), &self.stage) {
            (Some((former, before)), _) if former.cores() < current.cores() => {
                self.begin_trial(now, former, before)
            }
            (_, Stage::Trial { since, .. }) if now.0 - since.0 < SETTLING_TIME => {}
            // The idle periods before a load say nothing about its rate.
            (Some((roles, mean)), _) if roles == *current && after.work < 1.5 * mean.work => {
                after.rate = 0.8 * mean.rate + 0.2 * after.rate;
                after.work = 0.8 * mean.work + 0.2 * after.work;
            }
            _ => {}
        }
        self.recent = Some((current.clone(), after));
        match std::mem::take(&mut self.stage) {
            Stage::Trial {
                former,
                before,
                since,
            } if now.0 - since.0 >= TRIAL_TIME => {
                let has_lost = after.rate < NOISE * before.rate && after.work > before.work;
                if has_lost && former.cores() < current.cores() {
                    let rates = after.rate..OTHER_LOAD * before.rate;
                    self.stage = Stage::Failed { rates, since: now };
                    return Some(former);
                }
            }
            stage => self.stage = stage,
        }
        None
    }

    /// Growth in several steps is compared with the best of them.
    fn begin_trial(&mut self, now: SteadyMillis, former: Roles, before: Yield) {
        match &mut self.stage {
            Stage::Trial {
                before: best,
                since,
                ..
            } if best.rate > before.rate => *since = now,
            stage => {
                *stage = Stage::Trial {
                    former,
                    before,
                    since: now,
                }
            }
        }
    }

    /// True if more cores have lately done less for a load like the present one.
    pub(super) fn advises_against_more(&self, now: SteadyMillis) -> bool {
        let (Stage::Failed { rates, since }, Some((_, recent))) = (&self.stage, &self.recent)
        else {
            return false;
        };
        let age = now.0 - since.0;
        age < SETTLING_TIME || age < MEMORY_TIME && rates.contains(&recent.rate)
    }
}
