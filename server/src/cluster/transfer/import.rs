//! The target's work: it runs the source's commands as a replica would, but logs them for its own file and replicas.
//!
//! Invariant: the first gap, refusal or error ends the import.

use super::{after_running_commands, fail, report};
use crate::cluster::core_state::node;
use crate::cluster::definitions;
use crate::core::ServerCore;
use bus::exchange::Asker;
use cluster::definitions::Fetch;
use cluster::machine::Progress;
use cluster::slots::{JobName, Slot, SlotSet};
use config::topic::append_only::AppendFsync;
use engine::command::args::OwnedArgs;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::key_arguments::found_at_all;
use engine::command::spec::Run;
use engine::command::table::table;
use engine::limits::Limits;
use engine::order::LogPosition;
use engine::order::core::Queued;
use engine::shard::DbIndex;
use replication::replica::{Unit, Units};
use std::sync::atomic::Ordering;
use storage::aof::state::Phase;
use storage::log::recorded::{Admitted, admit};
use storage::log::replay::queued;

pub(in crate::cluster) struct Import {
    pub(super) name: JobName,
    slots: SlotSet,
    stage: Stage,
    units: Units,
    received: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Old keys of the slots are being deleted.
    Clearing,
    Receiving,
    /// The append-only file is synced up to this position. Data may arrive meanwhile.
    Syncing(LogPosition),
    Complete,
}

fn import(core: &mut ServerCore, name: JobName) -> Option<&mut Import> {
    core.cluster
        .as_mut()?
        .import
        .as_mut()
        .filter(|it| it.name == name)
}

pub(super) fn begin(core: &mut ServerCore, name: JobName, slots: SlotSet) {
    let cluster = node(&mut core.cluster);
    cluster.lost.get_or_insert_default().extend(slots.iter());
    cluster.import = Some(Import {
        name,
        slots,
        stage: Stage::Clearing,
        units: Units::default(),
        received: 0,
    });
}

/// Ends the waits for the deletion and for the disk.
pub(super) fn advance(core: &mut ServerCore) {
    let cluster = node(&mut core.cluster);
    let Some(running) = &mut cluster.import else {
        return;
    };
    let (name, file) = (running.name, &core.context.process.storage.append_only);
    match running.stage {
        Stage::Clearing
            if cluster
                .lost
                .as_ref()
                .is_none_or(|it| it.is_disjoint(&running.slots)) =>
        {
            running.stage = Stage::Receiving;
            let reset =
                |core: &mut ServerCore| core.context.engine.shard().hidden.was_flushed = false;
            core.context
                .ask_each(reset, move |core, _| report(core, name, Progress::Cleared));
        }
        Stage::Syncing(below)
            if file.progress.reach().safe >= below || !is_file_synced(&core.context) =>
        {
            running.stage = Stage::Receiving;
            file.waiting.fetch_sub(1, Ordering::AcqRel);
            report_offset(core, name);
        }
        _ => {}
    }
}

fn is_file_synced(context: &crate::core::context::CoreContext) -> bool {
    context.process.storage.append_only.phase() == Phase::On
        && context.settings.append_only.appendfsync != AppendFsync::No
}

/// Handles CLUSTER IMPORTSLOTS: runs the commands that `bytes` completes, and then replies.
pub(crate) fn receive(
    core: &mut ServerCore,
    asker: Asker,
    name: JobName,
    offset: u64,
    bytes: &[u8],
) {
    let limits = core.context.engine.shard_ref().limits;
    let running = import(core, name).ok_or_else(|| "No such move runs on the target".to_owned());
    let commands = match running.and_then(|it| it.parse(offset, bytes, &limits)) {
        Ok(commands) if !commands.is_empty() => commands,
        other => return answer(core, asker, name, other.err()),
    };
    node(&mut core.cluster).importing += 1;
    core.context.apply_as_one(commands, move |core, replies| {
        node(&mut core.cluster).importing -= 1;
        let error = replies.iter().find_map(|reply| reply.strip_prefix(b"-"));
        let describe = |error: &[u8]| {
            format!(
                "A command has failed on the target: {}",
                String::from_utf8_lossy(error).trim_end()
            )
        };
        answer(core, asker, name, error.map(describe));
    });
}

fn answer(core: &mut ServerCore, asker: Asker, name: JobName, failure: Option<String>) {
    if let Some(why) = &failure {
        fail(core, name, why.clone());
    }
    core.context
        .tell_one(asker.core, move |core| match failure {
            None => core.reply_ok(asker.waiting),
            Some(why) => core.reply_to(asker.waiting, |_, _| {
                Err(CommandError::with(format!("ERR {why}")))
            }),
        });
}

impl Import {
    fn parse(&mut self, offset: u64, bytes: &[u8], limits: &Limits) -> Result<Vec<Queued>, String> {
        const MALFORMED: &str = "The data is no series of writes to the moving slots";
        if offset != self.received || matches!(self.stage, Stage::Clearing | Stage::Complete) {
            return Err(
                "The data has a gap, as the target has refused a part, for example for lack of memory"
                    .to_owned(),
            );
        }
        self.received += bytes.len() as u64;
        self.units.put(bytes);
        let mut commands = Vec::new();
        while let Some((unit, _)) = self.units.take_next().map_err(|_| MALFORMED)? {
            let Unit::Command(db @ DbIndex(0), args) = unit else {
                return Err(MALFORMED.to_owned());
            };
            let Admitted::Verbatim(id) = admit(&args, db, limits).map_err(|why| why.to_string())?
            else {
                return Err(MALFORMED.to_owned());
            };
            let row = table().row(id);
            let keys = found_at_all(row, &args);
            let is_write = row.flags.intersects(Flags::WRITE | Flags::MAY_REPLICATE)
                && !matches!(row.run, Run::Session(_) | Run::Script);
            if !is_write
                || keys.is_empty()
                || keys
                    .iter()
                    .any(|(at, _)| !self.slots.contains(Slot::of(args.at(*at))))
            {
                return Err(MALFORMED.to_owned());
            }
            commands.push(queued(id, db, OwnedArgs::copy(&args)));
        }
        // The positions of a command's words have 32 bits.
        match self.units.waiting() < i32::MAX as usize {
            true => Ok(commands),
            false => Err("A value is too large".to_owned()),
        }
    }
}

/// Carries out [`cluster::machine::Task::Flush`]. The replies have made the last changes as durable as those of a client. But the
/// keys before them may have been durable on the source for long.
pub(super) fn flush(core: &mut ServerCore, name: JobName, bytes: u64, is_final: bool) {
    let below = core.log.announce_log_end(&mut core.context);
    let Some(running) = import(core, name) else {
        return;
    };
    if running.received < bytes
        || is_final && (running.received > bytes || running.units.waiting() > 0)
    {
        fail(
            core,
            name,
            "The target has not received what the source has sent".to_owned(),
        );
    } else if is_final {
        running.stage = Stage::Complete;
        report_offset(core, name);
    } else {
        running.stage = Stage::Syncing(below);
        core.context
            .process
            .storage
            .append_only
            .waiting
            .fetch_add(1, Ordering::AcqRel);
    }
}

/// A primary copies the source's definitions before its first slots, so that its replicas have them with the keys. It looks again
/// in the last step, as clients load a library only on primaries with slots.
fn report_offset(core: &mut ServerCore, name: JobName) {
    let cluster = node(&mut core.cluster);
    let running = cluster
        .import
        .as_ref()
        .filter(|running| running.name == name);
    match running.and_then(|running| Fetch::for_first_slots(&cluster.view, &running.slots)) {
        Some(request) => {
            definitions::fetch(core, request, move |core| report_end_of_log(core, name))
        }
        None => report_end_of_log(core, name),
    }
}

fn report_end_of_log(core: &mut ServerCore, name: JobName) {
    after_running_commands(
        &mut core.context,
        |_| (),
        move |core| {
            let offset = core.context.process.replication.history().offset().0;
            let was_flushed =
                |core: &mut ServerCore| core.context.engine.shard_ref().hidden.was_flushed;
            core.context.ask_each(was_flushed, move |core, found| {
                match found.contains(&true) {
                    true => fail(core, name, "The target's data was flushed".to_owned()),
                    // A replica reports 0 until it is synchronised.
                    false if import(core, name).is_some_and(|it| it.received > 0) => {
                        report(core, name, Progress::Flushed(offset.max(1)));
                    }
                    false => report(core, name, Progress::Flushed(offset)),
                }
            });
        },
    );
}

pub(super) fn stop(core: &mut ServerCore) {
    if let Some(Import {
        stage: Stage::Syncing(_),
        ..
    }) = node(&mut core.cluster).import.take()
    {
        core.context
            .process
            .storage
            .append_only
            .waiting
            .fetch_sub(1, Ordering::AcqRel);
    }
}
