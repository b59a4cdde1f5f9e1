//! Backup source: all primaries of a cluster. Their snapshots become one, which any server loads.
//!
//! Invariant: the keys of a slot come from one snapshot, of a node that had the whole slot from
//! before that snapshot's start until after it. Slots that were moving are fetched in another round.

use std::fs::File;
use std::io::{self, Seek};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::sleep;
use std::time::Duration;

use cluster::slots::{Slot, SlotSet};
use persistence::backup::draft::Draft;
use persistence::backup::inventory::Origin;
use persistence::snapshot::LoadFault;
use persistence::snapshot::merge::Merge;
use persistence::snapshot::reader::SnapshotReader;

use super::stream::{full_sync, receive_into, unwritten};
use super::{Brought, Source, origin};
use crate::core::clock::unix_now;
use crate::tools::client::{Address, Client, Credentials};
use crate::tools::cluster::primaries::{self, Primary};
use crate::tools::progress::ProgressLine;
use crate::tools::{complain, now};

/// Number of rounds in a row that may bring nothing. Their pauses add up to a minute, for a failover.
const MAX_EMPTY_ROUNDS: u32 = 6;
const POLL: Duration = Duration::from_millis(50);

/// Backup source for the cluster of a node.
pub(super) struct Cluster<'a> {
    pub(super) node: &'a Address,
    pub(super) credentials: &'a Credentials,
}

/// The snapshot of one primary, in a file without a name, and the slots to take from it.
struct Part {
    file: File,
    slots: SlotSet,
}

impl Source for Cluster<'_> {
    fn pour(
        &mut self,
        client: &mut Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, String> {
        let (origin, nodes) = (origin(client)?, primaries::nodes(client)?);
        let mut missing = nodes
            .iter()
            .fold(SlotSet::default(), |all, it| all.union(&it.slots));
        if missing.is_empty() {
            return Err(format!("{} knows no owner of any slot", self.node));
        }
        let unowned = SlotSet::all().difference(&missing);
        let (mut parts, mut empty_rounds) = (Vec::new(), 0);
        while !missing.is_empty() {
            let (before, mut why) = (
                missing.len(),
                "they are moving. redis-cli --cluster fix ends an interrupted move".to_owned(),
            );
            for result in self.round(&missing, draft.folder(), progress) {
                match result {
                    Ok(Part { file, slots }) if !slots.is_disjoint(&missing) => {
                        parts.push(Part {
                            file,
                            slots: slots.intersection(&missing),
                        });
                        missing = missing.difference(&slots);
                    }
                    Ok(_) => {}
                    Err(error) => why = error,
                }
            }
            empty_rounds = if missing.len() < before {
                0
            } else {
                empty_rounds + 1
            };
            let failure = format!("can't copy the slots {}: {why}", missing.text(","));
            if empty_rounds > MAX_EMPTY_ROUNDS {
                return Err(failure);
            } else if empty_rounds > 0 {
                progress.clear();
                complain(format_args!("{failure}. Trying again"));
                sleep(Duration::from_millis(500 << empty_rounds));
            }
        }
        let made = now();
        let mut left_out = merge(&parts, draft, progress)
            .map_err(|fault| format!("can't join the snapshots: {fault}"))?;
        left_out.extend(
            (!unowned.is_empty())
                .then(|| format!("the slots {}, which have no owner", unowned.text(","))),
        );
        Ok(Brought {
            origin: Origin { left_out, ..origin },
            made,
            refusal: None,
        })
    }
}

impl Cluster<'_> {
    /// Copies all owners of missing slots at once, so that their snapshots are of about the same time.
    fn round(
        &self,
        missing: &SlotSet,
        folder: &Path,
        progress: &mut ProgressLine,
    ) -> Vec<Result<Part, String>> {
        let all = match primaries::find(self.node, self.credentials) {
            Ok(all) => all,
            Err(why) => return vec![Err(why)],
        };
        let received = &AtomicU64::new(0);
        std::thread::scope(|scope| {
            let copy = |mut it: Primary| {
                scope.spawn(move || {
                    self.copy(&mut it, missing, folder, received)
                        .map_err(|why| format!("{}: {why}", it.address))
                })
            };
            let copies = Vec::from_iter(all.into_iter().map(copy));
            while copies.iter().any(|it| !it.is_finished()) {
                progress.show_server(&format!(
                    "snapshots, {} MiB",
                    received.load(Ordering::Relaxed) >> 20
                ));
                sleep(POLL);
            }
            copies
                .into_iter()
                .filter_map(|it| it.join().ok()?.transpose())
                .collect()
        })
    }

    fn copy(
        &self,
        primary: &mut Primary,
        missing: &SlotSet,
        folder: &Path,
        received: &AtomicU64,
    ) -> Result<Option<Part>, String> {
        let mut link = Client::connect(&primary.address, self.credentials)?;
        // Redis has no such list.
        let ended = primary.reports().unwrap_or_default();
        let (before, epoch) = primary.whole_slots()?;
        if before.is_disjoint(missing) {
            return Ok(None);
        }
        full_sync(&mut link)?;
        let (after, later_epoch) = primary.whole_slots()?;
        let mut moves = primary.reports().unwrap_or_default();
        moves.retain(|new| {
            !ended
                .iter()
                .any(|it| it.is_over() && it.field("name") == new.field("name"))
        });
        // A slot may also have left and returned, which takes a new epoch.
        let given = moves
            .iter()
            .filter(|it| matches!(it.field("state"), "failover-granted" | "success"));
        let ranges = given
            .flat_map(|it| it.field("slot_ranges").split(' '))
            .filter_map(SlotSet::parse);
        let slots = ranges.fold(before.intersection(&after), |rest, range| {
            rest.difference(&range)
        });
        if slots.is_disjoint(missing) || later_epoch != epoch && moves.is_empty() {
            return Ok(None);
        }
        let path = folder.join(primary.id.to_string());
        let mut file = File::create_new(&path).map_err(unwritten)?;
        std::fs::remove_file(path).map_err(unwritten)?;
        let mut counted = 0;
        receive_into(&mut link, &mut file, &mut |done, _| {
            _ = received.fetch_add(
                done - std::mem::replace(&mut counted, done),
                Ordering::Relaxed,
            )
        })?;
        Ok(Some(Part { file, slots }))
    }
}

impl Part {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn reader(&self) -> Result<SnapshotReader<&File>, LoadFault> {
        (&self.file).rewind()?;
        SnapshotReader::new(&self.file, self.size()?, 1, true)
    }
}

/// Writes the snapshot of the backup. Returns what it lacks.
fn merge(
    parts: &[Part],
    draft: &mut Draft<'_>,
    progress: &mut ProgressLine,
) -> Result<Vec<String>, LoadFault> {
    let versions = parts
        .iter()
        .map(|it| Ok(it.reader()?.version()))
        .collect::<Result<Vec<_>, LoadFault>>()?;
    let (mut done, all) = (0, parts.iter().map(Part::size).sum::<io::Result<u64>>()?);
    let mut file = draft.create("dump.rdb")?;
    let mut merge = Merge::begin(&mut file, &versions, unix_now())?;
    for part in parts {
        merge.add(
            part.reader()?,
            |key| part.slots.contains(Slot::of(key)),
            |read| progress.show("joining", done + read, all),
        )?;
        done += part.size()?;
        part.file.set_len(0)?;
    }
    let left_out = merge.finish()?;
    draft.keep(file)?;
    Ok(left_out)
}
