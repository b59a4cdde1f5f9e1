//! Lets a query read its index once that agrees with the keys as they were at the query's start.

use data::time::UnixMillis;

use super::task::{ShardWork, Work};
use super::{DROPPED, Job, Progress, Readiness, Scene};
use crate::error::Result;
use crate::plan::Output;
use crate::shared::{Delay, EarlierLocks, Reading};
use crate::{Budget, Patience};

const STARVED: &str = "OOM The index is incomplete, as memory is full. Raise maxmemory, delete keys, or drop an index";
/// Most hashes with expired fields that one task reports again.
const REFRESHED_KEYS: usize = 64;

#[derive(Clone, Copy, Default, PartialEq)]
enum Stage {
    #[default]
    Start,
    /// Commands that were answered already may have yet to write.
    Settling(EarlierLocks),
    /// The index has to apply the updates up to a position.
    Updating {
        position: u64,
    },
    /// A task has found that its shard waits for the disk.
    Resting,
    Admitted,
}

#[derive(Default)]
pub(super) struct Admission {
    stage: Stage,
    /// The time of the first attempt. Fields that expire later must not keep the query waiting.
    began: Option<UnixMillis>,
    /// For FT.INFO: the share of the existing keys that the index had read before these updates.
    pub scanned_share: Option<f32>,
    /// True while it waits for scans.
    pub is_early: bool,
}

/// The contents, or what has to happen first.
pub(super) type Entry<'a> = std::result::Result<Reading<'a>, Progress>;

impl Admission {
    /// Takes the result of one of its tasks.
    pub(super) fn note(&mut self, readiness: Readiness) -> Result {
        match readiness {
            Readiness::Ready | Readiness::Behind => {}
            Readiness::Waiting => self.stage = Stage::Resting,
            Readiness::Starved => return Err(STARVED.into()),
        }
        Ok(())
    }

    /// Locks the contents for one step.
    pub(super) fn read<'a>(
        &mut self,
        job: &'a Job,
        scene: &Scene<'_>,
        budget: &mut Budget,
    ) -> Result<Entry<'a>> {
        let Job { plan, shared, .. } = job;
        let awaited_scans = || match plan.output {
            Output::Info => Vec::new(),
            _ => shared.awaited_scans(&plan.searched_fields()),
        };
        let wait = match scene.access.patience {
            Patience::Brief => Progress::Pause,
            Patience::None | Patience::Transaction => Progress::Yield,
        };
        if self.stage == Stage::Start {
            self.stage = Stage::Settling(shared.locks().so_far());
        }
        if let Stage::Settling(earlier) = self.stage {
            if !shared.locks().have_ended(earlier, scene.access) {
                return Ok(Err(wait));
            }
            // A scan ends after it has sent its last update, so the position is read second.
            self.is_early = shared.is_scanning() && !awaited_scans().is_empty();
            self.scanned_share = shared
                .is_scanning()
                .then(|| shared.scanned_share())
                .flatten();
            self.stage = Stage::Updating {
                position: shared.last_position(),
            };
        }
        let position = match self.stage {
            Stage::Updating { position } => position,
            Stage::Start | Stage::Settling(_) | Stage::Admitted => 0,
            Stage::Resting => {
                self.stage = Stage::Start;
                return Ok(Err(Progress::Pause));
            }
        };
        let reading = match shared.read(position, scene.access, budget) {
            Ok(reading) => reading,
            Err(Delay::Dropped) => return Err(DROPPED.into()),
            Err(Delay::Spent) => return Ok(Err(Progress::Made)),
            Err(Delay::Locked | Delay::Unsettled) => return Ok(Err(wait)),
        };
        if self.stage == Stage::Admitted {
            return Ok(Ok(reading));
        }
        let now = *self.began.get_or_insert(scene.now);
        let keys = Vec::from_iter(
            reading
                .contents
                .alarms
                .due(now)
                .take(REFRESHED_KEYS)
                .map(Vec::from),
        );
        self.stage = Stage::Start;
        let work = if self.is_early {
            match awaited_scans() {
                partitions if partitions.is_empty() => return Ok(Err(Progress::Made)),
                partitions => Work::Scan(partitions),
            }
        } else if !keys.is_empty() {
            Work::Refresh { keys, now }
        } else {
            self.stage = Stage::Admitted;
            return Ok(Ok(reading));
        };
        Ok(Err(Progress::ShardWork(ShardWork::new(job, work))))
    }
}
