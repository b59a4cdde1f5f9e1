//! Backup source: SCAN and DUMP, for a server or cluster that allows no replication. Each key is whole, and of its own moment.
//!
//! So an item that moves from a key which is not read yet to one which is, as by RENAME or LMOVE, is in neither. The backup is only
//! whole if the server's statistics show that it has run no write meanwhile.

use super::link::unwritten;
use super::{BackupOptions, Brought, DETACHED, Failure, Source, compatible_libraries, origin};
use crate::live::counters::Counters;
use crate::live::definitions::{Definitions, Detail};
use crate::live::dump::{self, Dump};
use crate::live::losses::Losses;
use crate::live::scan::Scanner;
use crate::live::seen::Seen;
use crate::live::selection::Selection;
use crate::live::side::{End, Side};
use crate::live::{Key, Result, Trouble};
use crate::now;
use crate::progress::ProgressLine;
use crate::reach::client::Client;
use crate::reach::identity::{Mode, Role};
use crate::reach::locator::Locator;
use data::resp::info::field;
use data::resp::value::Value;
use persistence::backup::draft::Draft;
use persistence::rdb::format::Version;
use persistence::snapshot::merge::Merge;
use runtime::clock::unix_now;
use std::io::{BufWriter, Write};

const MOVED_ITEMS: &str =
    "any keys or elements that were renamed or moved while the keys were read one after the other";

pub(super) struct Scan<'a> {
    pub(super) wanted: &'a BackupOptions,
}

impl Source for Scan<'_> {
    fn pour(
        &mut self,
        mut client: Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, Failure> {
        let mut origin = origin(&mut client).unwrap_or_default();
        let locator = Locator::new(self.wanted.endpoint.clone());
        let is_replica = client
            .identify()?
            .is_some_and(|server| server.role != Role::Primary);
        let side =
            if is_replica && !self.wanted.whole_cluster && Mode::of(&mut client)? == Mode::Single {
                Side::of_server(locator, client)
            } else {
                drop(client);
                Side::connect(&[locator], End::Source, &Selection::default())
            };
        let mut side = side?.for_reading(None)?;
        side.throttle.risks_evictions = self.wanted.risks_evictions;
        if side.nodes().len() > 1 && !self.wanted.whole_cluster {
            return Err(Failure::Other(
                "a cluster is copied key by key only as a whole: add --cluster".to_owned(),
            ));
        }
        progress.say("The keys are read one after the other, and not at one instant");
        origin.copied_from = Some(now().to_string());
        let counters = Counters::default().read_again(&mut side)?;
        let was_detached = is_detached(&mut side)?;
        let mut losses = Losses::default();
        let detail = Detail::common_to(&[&side]);
        let definitions = Definitions::read(&mut side, detail)?;
        let version = version_for(&mut side)?;
        let mut file = BufWriter::new(draft.create("dump.rdb").map_err(unwritten)?);
        let mut snapshot = Merge::begin(&mut file, &[version], unix_now(), compatible_libraries())
            .map_err(unwritten)?;
        snapshot
            .add_definitions(
                definitions.libraries.values().cloned().collect(),
                definitions.indexes,
                &definitions.dictionaries,
            )
            .map_err(unwritten)?;
        copy_keys(&mut side, &mut snapshot, &mut losses, self.wanted, progress)?;
        side.check_layout()?;
        origin.left_out = snapshot.finish().map_err(unwritten)?;
        if may_have_written(&mut side, &counters)? {
            if self.wanted.accepts_scan {
                origin.accepted_gaps.push(MOVED_ITEMS.to_owned());
            } else {
                origin.left_out.push(MOVED_ITEMS.to_owned());
                progress.say("The server got writes meanwhile, or hides that. --accept-scan lets such a backup count as complete");
            }
        }
        if was_detached || is_detached(&mut side)? {
            origin.left_out.push(DETACHED.to_owned());
        }
        origin
            .left_out
            .extend(losses.lines().into_iter().chain(definitions.unread));
        origin.left_out.extend(
            definitions
                .unknown
                .iter()
                .map(|what| format!("perhaps {what}")),
        );
        let file = file
            .into_inner()
            .map_err(|error| unwritten(error.into_error()))?;
        draft.keep(file).map_err(unwritten)?;
        Ok(Brought {
            origin,
            made: now(),
            fault: None,
        })
    }
}

/// False only if the statistics show that no server has run a write since they were `before`.
fn may_have_written(side: &mut Side, before: &Counters) -> Result<bool> {
    let after = before.read_again(side)?;
    Ok(!(before.are_known && after.are_known)
        || after.were_reset_since(before)
        || !after.writes_since(before).is_empty())
}

/// The first version from 12 on in which these servers load all state of their streams. Darter does so in any version.
fn version_for(side: &mut Side) -> Result<Version> {
    let mut needed = Version::V12;
    for node in side.nodes() {
        let info = side.info(node, "server")?.unwrap_or_default();
        if field(&info, "darter_version").is_some() {
            continue;
        }
        // A server counts the arguments before it checks permissions, so this works for any user.
        for (command, version) in [("XCFGSET", Version::V13), ("XNACK", Version::V14)] {
            if let Value::Error(why) = side.ask_node(node, &[command.as_bytes()])?
                && why.starts_with(b"ERR wrong number")
            {
                needed = needed.max(version);
            }
        }
    }
    Ok(needed)
}

/// True if one of the servers is a replica without a link. It may be empty, or of any age.
fn is_detached(side: &mut Side) -> Result<bool> {
    for node in side.nodes() {
        let info = side.info(node, "replication")?.unwrap_or_default();
        if field(&info, "master_link_status").is_some_and(|status| status != "up") {
            return Ok(true);
        }
    }
    Ok(false)
}

fn copy_keys(
    side: &mut Side,
    snapshot: &mut Merge<impl Write>,
    losses: &mut Losses,
    wanted: &BackupOptions,
    progress: &mut ProgressLine,
) -> Result<(), Failure> {
    // SCAN may repeat a key, and a snapshot must not.
    let mut seen = Seen::default();
    let mut scanner = Scanner::begin(side)?;
    let mut db = 0;
    let mut add = |key: &Key, dump: Dump| {
        if std::mem::replace(&mut db, key.db) != key.db {
            snapshot.select(db).map_err(unwritten)?;
        }
        match dump {
            Dump::Missing => {}
            Dump::Unreadable(what) if what == dump::NO_ROOM && wanted.avoids_backlog => {
                return Err(Failure::NoRoom(format!(
                    "the server has no room for the DUMP of {key}"
                )));
            }
            Dump::Unreadable(what) => losses.add(what, key),
            Dump::Value(dumped) => {
                dumped
                    .lacks
                    .iter()
                    .for_each(|what| losses.add((*what).to_owned(), key));
                let added = snapshot.add_dumped(&key.name, dumped.expiry, &dumped.payload);
                added
                    .map_err(|fault| format!("can't write {key}: {fault}"))
                    .map_err(Trouble::Final)?;
            }
        }
        Ok(())
    };
    while let Some(mut keys) = scanner.next(side)? {
        keys.retain(|key| seen.insert(key));
        let mut sorted = dump::sort_by_size(side, keys)?;
        while let Some(batch) = sorted.next_batch(side)? {
            for (dump, key) in dump::read_atomically(side, &batch)?
                .into_iter()
                .zip(&batch.keys)
            {
                add(key, dump)?;
            }
        }
        for large in sorted.large {
            add(&large.key.clone(), dump::read_large(side, large)?)?;
        }
        scanner.show("keys", progress);
    }
    side.look_at_memory_now()?;
    if let evicted @ 1.. = side.throttle.displaced_keys() {
        progress.say(format_args!(
            "The source is full, and has evicted {evicted} keys while they were read"
        ));
    }
    Ok(())
}
