//! Gives a query its [read view](crate::shared::ReadView), once the index has all earlier writes.

use std::collections::BTreeSet;
use std::sync::Arc;

use data::time::UnixMillis;

use super::task::{ShardWork, Work};
use super::{DROPPED, Job, Progress, Readiness, Scene};
use crate::error::Result;
use crate::plan::Output;
use crate::shared::{Beginning, Delay, EarlierWrites, Keeping, OpenView, ReadView, Reading};
use crate::{Budget, Patience};

const STARVED: &str = "OOM The index is incomplete, as memory is full. Raise maxmemory, delete keys, or drop an index";

/// Most hashes with expired fields that one task reports again.
const REFRESHED_KEYS: usize = 64;

#[derive(Clone, Copy, Default, PartialEq)]
enum Stage {
    #[default]
    Start,
    /// Earlier commands may have yet to write.
    Settling(EarlierWrites),
    /// The inbox has them all.
    Settled,
    /// A task has found that its shard waits for the disk.
    Resting,
}

#[derive(Default)]
pub(super) struct Admission {
    stage: Stage,
    open: Option<OpenView>,
    /// True if the view has to keep all originals, as an earlier attempt has lacked one.
    keeps_all: bool,
    /// The keys of the rows that those attempts were loading.
    pub likely_keys: BTreeSet<Vec<u8>>,
    /// The time of the first view. Fields that expire later must not keep the query waiting.
    began: Option<UnixMillis>,
    /// For FT.INFO: the share of the existing keys that the index had read before these updates.
    pub scanned_share: Option<f32>,
    /// True while it waits for scans.
    pub is_early: bool,
}

/// The index, locked for one step.
pub(super) struct Admitted<'a> {
    pub reading: Reading<'a>,
    pub view: Arc<ReadView>,
    pub beginning: Beginning,
}

/// The index, or the work that has to come first.
pub(super) type Entry<'a> = std::result::Result<Admitted<'a>, Progress>;

impl Admission {
    /// The admission of a query that begins again, as a document has changed before it was loaded.
    pub(super) fn keeping_all(likely_keys: BTreeSet<Vec<u8>>) -> Admission {
        Admission {
            likely_keys,
            keeps_all: true,
            ..Admission::default()
        }
    }

    /// Lets the shards keep originals, as the query takes long enough to meet writes.
    pub(super) fn expect_changes(&self) {
        if let Some(open) = &self.open {
            open.keep(Keeping::Cheap);
        }
    }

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
        let shared = &job.shared;
        if self.stage == Stage::Resting {
            self.stage = Stage::Start;
            return Ok(Err(Progress::Pause));
        }
        let is_new = self.open.is_none();
        let now = *self.began.get_or_insert(scene.now);
        let open = self
            .open
            .get_or_insert_with(|| OpenView::new(shared, &job.plan, now));
        if is_new && self.keeps_all {
            // A write that is running now keeps nothing, so the view needs a position from a later tick.
            open.prefer(self.likely_keys.clone());
            open.keep(Keeping::All);
            return Ok(Err(Progress::Pause));
        }
        let view = open.view.clone();
        if self.stage == Stage::Start {
            self.take_position(job, &view, scene);
        }
        let wait = match scene.access.patience {
            Patience::Brief => Progress::Pause,
            Patience::None | Patience::Transaction => Progress::Yield,
        };
        if let Stage::Settling(earlier) = self.stage {
            if !shared.hidden_writes().have_ended(earlier, scene.access) {
                return Ok(Err(wait));
            }
            self.stage = Stage::Settled;
        }
        let reading = match shared.read(&view, scene.access, budget) {
            Ok(reading) => reading,
            Err(Delay::Dropped) => return Err(DROPPED.into()),
            Err(Delay::Spent) => return Ok(Err(Progress::Made)),
            Err(Delay::Locked | Delay::Unsettled) => return Ok(Err(wait)),
        };
        let beginning = *view.beginning().expect("a read begins the view");
        if self.is_early || beginning.has_expired_fields {
            return Ok(Err(self.complete_index(job, &reading, now)));
        }
        Ok(Ok(Admitted {
            reading,
            view,
            beginning,
        }))
    }

    fn take_position(&mut self, job: &Job, view: &ReadView, scene: &Scene<'_>) {
        let shared = &job.shared;
        let mut earlier = shared.hidden_writes().before(scene.time);
        if self.keeps_all {
            earlier.position = earlier.position.max(scene.time);
        }
        self.is_early = shared.is_scanning() && !awaited_scans(job).is_empty();
        self.scanned_share = shared
            .is_scanning()
            .then(|| shared.scanned_share())
            .flatten();
        // A scan or a hidden write ends after it has sent its updates, so their position is read last.
        view.set_position(shared.last_position().max(earlier.position));
        self.stage = Stage::Settling(earlier);
    }

    /// Gives up a view that lacks existing keys or shows expired fields, and lets the shards report those.
    fn complete_index(&mut self, job: &Job, reading: &Reading<'_>, now: UnixMillis) -> Progress {
        self.stage = Stage::Start;
        self.open = None;
        let work = if self.is_early {
            self.began = None;
            Some(awaited_scans(job))
                .filter(|partitions| !partitions.is_empty())
                .map(Work::Scan)
        } else {
            let keys = Vec::from_iter(
                reading
                    .contents
                    .alarms
                    .due(now)
                    .take(REFRESHED_KEYS)
                    .map(Vec::from),
            );
            (!keys.is_empty()).then_some(Work::Refresh { keys, now })
        };
        work.map_or(Progress::Made, |work| {
            Progress::ShardWork(ShardWork::new(job, work))
        })
    }
}

fn awaited_scans(job: &Job) -> Vec<data::key::partition::Partition> {
    match job.plan.output {
        Output::Info => Vec::new(),
        _ => job.shared.awaited_scans(&job.plan.searched_fields()),
    }
}
