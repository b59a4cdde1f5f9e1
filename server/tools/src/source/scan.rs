//! Backup source: SCAN and DUMP, for a server or cluster that allows no replication. Each key is whole, and of its own moment.

use super::stream::unwritten;
use super::{BackupOptions, Brought, Source, origin};
use crate::client::{Client, Credentials};
use crate::live::definitions::Definitions;
use crate::live::dump::{self, Dump};
use crate::live::losses::Losses;
use crate::live::scan::Scanner;
use crate::live::side::Side;
use crate::live::{Key, Result, Trouble};
use crate::login::Endpoint;
use crate::now;
use crate::progress::ProgressLine;
use persistence::backup::draft::Draft;
use persistence::rdb::format::Version;
use persistence::snapshot::merge::Merge;
use runtime::clock::unix_now;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::io::{BufWriter, Write};

pub(super) struct Scan<'a> {
    pub(super) wanted: &'a BackupOptions,
    pub(super) credentials: &'a Credentials,
}

impl Source for Scan<'_> {
    fn pour(
        &mut self,
        client: &mut Client,
        draft: &mut Draft<'_>,
        progress: &mut ProgressLine,
    ) -> Result<Brought, String> {
        let mut origin = origin(client).unwrap_or_default();
        let endpoint = Endpoint {
            address: self.wanted.address.clone(),
            credentials: self.credentials.clone(),
        };
        let mut side = Side::connect(&endpoint)?;
        if side.nodes().len() > 1 && !self.wanted.whole_cluster {
            return Err(
                "a cluster without replication is only copied as a whole: add --cluster".to_owned(),
            );
        }
        progress.say("The server allows no replication, so its keys are read one after the other, and not at one instant");
        origin.copied_from = Some(now().to_string());
        let mut losses = Losses::default();
        let definitions = Definitions::read(&mut side, &mut losses)?;
        if let Some(caveat) = definitions.caveat() {
            progress.say(caveat);
        }
        let mut file = BufWriter::new(draft.create("dump.rdb").map_err(unwritten)?);
        let mut snapshot =
            Merge::begin(&mut file, &[Version::V12], unix_now()).map_err(unwritten)?;
        snapshot
            .add_definitions(
                definitions.libraries.values().cloned().collect(),
                definitions.indexes,
            )
            .map_err(unwritten)?;
        copy_keys(&mut side, &mut snapshot, &mut losses, progress)?;
        side.check_layout()?;
        origin.left_out = snapshot.finish().map_err(unwritten)?;
        origin.left_out.extend(losses.lines());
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

fn copy_keys(
    side: &mut Side,
    snapshot: &mut Merge<impl Write>,
    losses: &mut Losses,
    progress: &mut ProgressLine,
) -> Result<()> {
    // SCAN may repeat a key, and a snapshot must not.
    let hashers = [RandomState::new(), RandomState::new()];
    let mut seen = HashSet::new();
    let mut scanner = Scanner::begin(side)?;
    let mut db = 0;
    while let Some(mut keys) = scanner.next(side)? {
        keys.retain(|key| seen.insert(hashers.each_ref().map(|hasher| hasher.hash_one(key))));
        let sorted = dump::sort_by_size(side, keys)?;
        for batch in sorted.all_batches() {
            dump::request(side, batch)?;
            for key @ Key { name, .. } in batch {
                if std::mem::replace(&mut db, key.db) != key.db {
                    snapshot.select(db).map_err(unwritten)?;
                }
                match dump::receive(side)? {
                    Dump::Missing => {}
                    Dump::Unreadable(what) => losses.add(what, Some(key)),
                    Dump::Value { payload, expiry } => snapshot
                        .add_dumped(name, expiry, &payload)
                        .map_err(|fault| Trouble::Final(format!("can't write {key}: {fault}")))?,
                }
            }
        }
        scanner.show("keys", progress);
    }
    Ok(())
}
