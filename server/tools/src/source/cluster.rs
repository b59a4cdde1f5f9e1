//! Backup source: all primaries of a cluster. Their snapshots become one, which any server loads.
//!
//! Invariant: the keys of a slot come from one snapshot, of a node that had the whole slot from
//! before that snapshot's start until after it, and to which no primary knew a successor. Slots for which that is
//! not certain are fetched in another round.

use super::link::{Link, Request, unwritten};
use super::{BackupOptions, Brought, Failure, Source, check_room, compatible_libraries, origin};
use crate::progress::ProgressLine;
use crate::reach::client::{Client, text_of};
use crate::reach::nodes::nodes;
use crate::reach::primaries::{Finder, Primary};
use crate::{complain, now};
use cluster::nodes::{NodeId, NodeInfo};
use cluster::slots::{Slot, SlotSet};
use data::ordered::OrderedMap;
use parking_lot::Mutex;
use persistence::backup::draft::Draft;
use persistence::disk::{Disk, DiskFile};
use persistence::snapshot::LoadFault;
use persistence::snapshot::merge::Merge;
use persistence::snapshot::reader::SnapshotReader;
use runtime::clock::unix_now;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::sleep;
use std::time::Duration;

/// Number of rounds in a row that may bring nothing. Their pauses add up to a minute, for a failover.
const MAX_EMPTY_ROUNDS: u32 = 6;
/// Number of snapshots of one node that may fail on their way. Each costs the node a fork.
const MAX_CUT_SNAPSHOTS: u32 = 2;
const POLL: Duration = Duration::from_millis(50);

/// Backup source for the cluster of a node.
pub(super) struct Cluster<'a> {
    pub(super) wanted: &'a BackupOptions,
}

/// The snapshot of one primary, in a temporary file of the draft, and the slots to take from it.
struct Part {
    path: PathBuf,
    size: u64,
    slots: SlotSet,
}

impl Source for Cluster<'_> {
    fn pour(
        &mut self,
        mut client: Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, Failure> {
        let mut origin = origin(&mut client)?;
        origin.copied_from = Some(now().to_string());
        let mut copying = Copying {
            finder: Finder::new(&mut client, &self.wanted.endpoint.credentials)?,
            wanted: self.wanted,
            owned: slots_of(&nodes(&mut client)?.required()?),
            cut_snapshots: Mutex::default(),
            copied: SlotSet::default(),
            parts: Vec::new(),
        };
        if copying.owned.is_empty() {
            return Err(Failure::Other(format!(
                "{} knows no owner of any slot",
                client.address()
            )));
        }
        let mut empty_rounds = 0;
        while !copying.missing().is_empty() {
            let why = match copying.round(draft, progress) {
                Ok(()) => {
                    empty_rounds = 0;
                    continue;
                }
                Err(Failure::Other(why)) => why,
                Err(refusal) => return Err(refusal),
            };
            empty_rounds += 1;
            let failure = format!(
                "can't copy the slots {}: {why}",
                copying.missing().text(",")
            );
            if empty_rounds > MAX_EMPTY_ROUNDS
                || copying
                    .cut_snapshots
                    .lock()
                    .values()
                    .any(|count| *count == MAX_CUT_SNAPSHOTS)
            {
                return Err(Failure::Other(failure));
            }
            progress.clear();
            complain(format_args!("{failure}. Trying again"));
            sleep(Duration::from_millis(500 << empty_rounds));
        }
        let made = now();
        origin.left_out = merge(&copying.parts, draft, progress)
            .map_err(|fault| format!("can't join the snapshots: {fault}"))?;
        let unowned = SlotSet::all().difference(&copying.owned);
        if !unowned.is_empty() {
            origin.set_unowned_slots(unowned.text(","));
        }
        Ok(Brought {
            origin,
            made,
            fault: None,
        })
    }
}

fn slots_of<'n>(nodes: impl IntoIterator<Item = &'n NodeInfo>) -> SlotSet {
    nodes
        .into_iter()
        .fold(SlotSet::default(), |all, node| all.union(&node.slots))
}

/// Progress of a backup.
struct Copying<'a> {
    finder: Finder<'a>,
    wanted: &'a BackupOptions,
    /// The slots for which any node has named an owner. A single node may not know them all.
    owned: SlotSet,
    /// The slots of `parts`, each of which is in one of them.
    copied: SlotSet,
    parts: Vec<Part>,
    /// The number of each node's snapshots that did not arrive.
    cut_snapshots: Mutex<OrderedMap<NodeId, u32>>,
}

impl Copying<'_> {
    fn missing(&self) -> SlotSet {
        self.owned.difference(&self.copied)
    }

    fn primaries_with_room(&mut self) -> Result<Vec<Primary>, Failure> {
        let mut all = self.finder.primaries()?;
        for primary in &mut all {
            let info = primary.client.info_section("default")?.required();
            check_room(&primary.address, &info.unwrap_or_default(), self.wanted)?;
        }
        Ok(all)
    }

    /// Copies all owners of missing slots at once, so that their snapshots are of about the same time.
    ///
    /// # Errors
    /// No slot was copied.
    fn round(&mut self, draft: &Draft<'_>, progress: &mut ProgressLine) -> Result<(), Failure> {
        let all = self.primaries_with_room()?;
        let claims: Vec<NodeInfo> = all
            .iter()
            .flat_map(|primary| primary.view.clone())
            .collect();
        self.owned = self.owned.union(&slots_of(&claims));
        let round = &Round {
            finder: &self.finder,
            cut_snapshots: &self.cut_snapshots,
            missing: self.missing(),
            claims,
            disk: draft.disk(),
            folder: draft.folder(),
            earlier_parts: self.parts.len(),
            received: AtomicU64::new(0),
        };
        let results: Vec<_> = std::thread::scope(|scope| {
            let copy = |mut primary: Primary| {
                scope.spawn(move || {
                    round.copy(&mut primary).map_err(|failure| match failure {
                        Failure::Other(why) => {
                            Failure::Other(format!("{}: {why}", primary.address))
                        }
                        refusal => refusal,
                    })
                })
            };
            let copies = Vec::from_iter(all.into_iter().map(copy));
            while copies.iter().any(|copy| !copy.is_finished()) {
                let mebibytes = round.received.load(Ordering::Relaxed) >> 20;
                progress.show_server(&format!("snapshots, {mebibytes} MiB"));
                sleep(POLL);
            }
            copies
                .into_iter()
                .filter_map(|copy| copy.join().ok()?.transpose())
                .collect()
        });
        let earlier_parts = self.parts.len();
        let mut why = Failure::Other(
            "they are moving. redis-cli --cluster fix ends an interrupted move".to_owned(),
        );
        for result in results {
            match result {
                Ok(Part { path, size, slots }) if !slots.is_subset(&self.copied) => {
                    let slots = slots.difference(&self.copied);
                    self.copied = self.copied.union(&slots);
                    self.parts.push(Part { path, size, slots });
                }
                Ok(unused) => draft.disk().remove(&unused.path).map_err(unwritten)?,
                Err(error) => why = error,
            }
        }
        (self.parts.len() > earlier_parts).then_some(()).ok_or(why)
    }
}

/// State shared by the threads that fetch snapshots in one attempt to get the missing slots.
struct Round<'r> {
    finder: &'r Finder<'r>,
    cut_snapshots: &'r Mutex<OrderedMap<NodeId, u32>>,
    missing: SlotSet,
    /// The nodes as each primary saw them at the start of the round.
    claims: Vec<NodeInfo>,
    disk: &'r dyn Disk,
    folder: &'r Path,
    /// Tells the files of this round from those of the others.
    earlier_parts: usize,
    /// Number of bytes of all snapshots so far.
    received: AtomicU64,
}

impl Round<'_> {
    /// Copies the missing slots of a primary. None if it has none for certain.
    fn copy(&self, primary: &mut Primary) -> Result<Option<Part>, Failure> {
        let link = self.finder.connect(primary.id)?;
        let ended = primary.reports_if_any()?;
        let migrations = Migrations::of(&mut primary.client)?;
        let (before, epoch) = primary.whole_slots()?;
        // A primary that was replaced may not know it yet.
        let is_successor = |node: &&NodeInfo| node.id != primary.id && node.config_epoch > epoch;
        let superseded = slots_of(self.claims.iter().filter(is_successor));
        let wanted = before.intersection(&self.missing).difference(&superseded);
        if wanted.is_empty() {
            return Ok(None);
        }
        let mut link = Link::open(link, Request::SnapshotOnly)?;
        let (after, later_epoch) = primary.whole_slots()?;
        let mut moves = primary.reports_if_any()?;
        moves.retain(|new| {
            !ended
                .iter()
                .any(|old| old.is_over() && old.field("name") == new.field("name"))
        });
        // A slot may also have left and returned: by an atomic move, key by key, or in another way that takes a new epoch.
        let given = moves
            .iter()
            .filter(|report| matches!(report.field("state"), "failover-granted" | "success"));
        let ranges = given
            .flat_map(|report| report.field("slot_ranges").split(' '))
            .filter_map(SlotSet::parse);
        let slots = ranges.fold(wanted.intersection(&after), |rest, range| {
            rest.difference(&range)
        });
        let later = Migrations::of(&mut primary.client)?;
        let keys_may_have_returned =
            later.sent != migrations.sent && later.received != migrations.received;
        if slots.is_empty() || keys_may_have_returned || later_epoch != epoch && moves.is_empty() {
            return Ok(None);
        }
        let path = self
            .folder
            .join(format!("{}-{}", self.earlier_parts, primary.id));
        let mut file = PartFile(self.disk.create(&path).map_err(unwritten)?);
        let mut size = 0;
        let received = link.receive_snapshot(&mut file, &mut |done, _| {
            self.received.fetch_add(done - size, Ordering::Relaxed);
            size = done;
        });
        if let Err(why) = received.and_then(|()| file.0.close().map_err(unwritten)) {
            *self.cut_snapshots.lock().entry(primary.id).or_default() += 1;
            self.disk.remove(&path).map_err(unwritten)?;
            return Err(Failure::Other(why));
        }
        Ok(Some(Part { path, size, slots }))
    }
}

/// A node's statistics of the commands that move single keys. Only their changes matter.
struct Migrations {
    sent: Option<String>,
    received: Option<String>,
}

impl Migrations {
    fn of(client: &mut Client) -> Result<Migrations, String> {
        let info = text_of(client.ask(&["INFO", "commandstats"])?)?;
        let statistics = |name| data::resp::info::field(&info, name).map(str::to_owned);
        Ok(Migrations {
            sent: statistics("cmdstat_migrate"),
            received: statistics("cmdstat_restore-asking"),
        })
    }
}

struct PartFile(Box<dyn DiskFile>);

impl io::Write for PartFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Part {
    fn reader(&self, disk: &dyn Disk) -> Result<SnapshotReader<Box<dyn Read + Send>>, LoadFault> {
        SnapshotReader::new(disk.open(&self.path)?, self.size, 1, true)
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
        .map(|it| Ok(it.reader(draft.disk())?.version()))
        .collect::<Result<Vec<_>, LoadFault>>()?;
    let (mut done, all) = (0, parts.iter().map(|part| part.size).sum());
    let mut file = draft.create("dump.rdb")?;
    let mut merge = Merge::begin(&mut file, &versions, unix_now(), compatible_libraries())?;
    for part in parts {
        merge.add(
            part.reader(draft.disk())?,
            |key| part.slots.contains(Slot::of(key)),
            |read| progress.show("joining", done + read, all),
        )?;
        done += part.size;
        draft.disk().remove(&part.path)?;
    }
    let left_out = merge.finish()?;
    draft.keep(file)?;
    Ok(left_out)
}
