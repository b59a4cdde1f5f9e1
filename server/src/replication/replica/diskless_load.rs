//! `repl-diskless-load`: loads a snapshot of the primary while it arrives, into a staging area of each shard. It replaces the
//! present data once it is complete. If it never is, the present data stays.
//!
//! Meanwhile clients can read the present data if it belongs to the same history, as it is only slightly outdated then.
//!
//! Invariant: the staging areas are empty when a snapshot begins. The link requests no snapshot while another one is being
//! loaded.

use super::link::history::replace_history;
use super::link::with_followed;
use super::load::{follow_loaded, log_transfer, part_from_primary, restart_log, take_arriving};
use super::primary_address;
use crate::aof::rewrite::switch_log;
use crate::core::ServerCore;
use crate::core::background::thread_result;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::core::process::Process;
use engine::order::ShardTask;
use engine::shard::Shard;
use engine::shard::context::Caller;
use lua::{Library, Restore};
use persistence::snapshot::LoadFault;
use persistence::snapshot::batch::Duplicates;
use replication::replica::Known;
use std::sync::Arc;
use storage::aof::state::Phase;
use storage::replication::replica::store::Incoming;
use storage::snapshot::job::Purpose;
use storage::snapshot::load::{Brought, load_keys};
use storage::snapshot::loading::{Began, Destination};

/// Loaded snapshot, ready to replace the present data.
struct Loaded {
    brought: Brought,
    libraries: Vec<Arc<Library>>,
}

/// Starts to load a snapshot that is arriving.
pub(super) fn load_beside(
    context: &mut CoreContext,
    attempt: u64,
    known: Known,
    size: Option<u64>,
    incoming: Incoming,
) {
    log_transfer(context, size, "parser");
    let serves = known.id == context.process.replication.history().id();
    tracing::info!(
        peer = primary_address(context),
        "MASTER <-> REPLICA sync: Loading DB in memory"
    );
    let began = Began::now(size.unwrap_or(0));
    let loading = &context.process.storage.loading;
    loading.begin(began, Destination::Stage { serves });
    loading.set_peer(primary_address(context));
    let settings = Arc::clone(&context.settings);
    let work = move |process: &Process| {
        let size = size.unwrap_or(u64::MAX);
        let source = incoming.reader(&process.threads);
        let brought = load_keys(
            &process.loader(&settings),
            source,
            size,
            Duplicates::Replace,
        )?;
        let libraries = brought.libraries()?;
        Ok(Loaded { brought, libraries })
    };
    context.on_thread(work, move |core, result| match thread_result(result) {
        Some(result) => loaded_beside(core, attempt, result),
        None => clear_stages(&mut core.context, attempt),
    });
}

fn loaded_beside(core: &mut ServerCore, attempt: u64, result: Result<Loaded, LoadFault>) {
    match result {
        Ok(loaded) => take_stages(&mut core.context, attempt, loaded),
        Err(fault) => {
            tracing::warn!(
                peer = primary_address(&core.context),
                "Internal error in RDB reading from the MASTER: {fault}"
            );
            with_followed(core, attempt, |_, followed| {
                followed.note_load_fault(&fault)
            });
            clear_stages(&mut core.context, attempt);
        }
    }
}

/// Drops the data loaded so far, and keeps the present data.
fn clear_stages(context: &mut CoreContext, attempt: u64) {
    let clear = |core: &mut ServerCore| core.context.engine.shard().clear_stage();
    context.ask_each(clear, move |core, _| {
        core.context.process.storage.loading.end();
        with_followed(core, attempt, |core, followed| {
            followed.arriving = None;
            part_from_primary(core, followed, "The MASTER's data can't be loaded");
        });
    });
}

fn take_stages(context: &mut CoreContext, attempt: u64, loaded: Loaded) {
    if context.process.storage.append_only.phase() != Phase::Off {
        // The log belongs to the old history. It restarts with a base file of the loaded data.
        switch_log(context, false);
    }
    context.lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
        let Some(known) = take_arriving(core, attempt) else {
            // The link was closed or the role changed meanwhile, so this snapshot is obsolete.
            return core.context.unlock_everything(
                locks,
                |_| None,
                move |core| {
                    restart_log(&mut core.context);
                    clear_stages(&mut core.context, attempt);
                },
            );
        };
        let saves = &core.context.process.storage.saves;
        saves.give_up(|purpose| purpose == Purpose::Background);
        let libraries = &core.context.process.scripting.libraries;
        if let Err(error) = libraries.restore(loaded.libraries, Restore::Flush) {
            tracing::warn!(
                peer = primary_address(&core.context),
                "Failed creating the functions library: {}",
                error.line()
            );
        }
        let following = &core.context.process.replication.following;
        following.set_json_source(loaded.brought.author.of_stream());
        super::load::take_counter(&core.context, &loaded.brought, Some(known));
        replace_history(&mut core.context, Some(known));
        let take = |_| {
            Some(ShardTask::new(|shard: &mut Shard, now| {
                shard.take_stage(now);
                // The snapshot on the disk still has the former data, so the save points have to replace it.
                let keys: usize = shard.databases().map(|(_, database)| database.len()).sum();
                shard.changes += 1 + keys as u64;
            }))
        };
        core.context.unlock_everything(locks, take, move |core| {
            core.context.process.storage.loading.end();
            restart_log(&mut core.context);
            follow_loaded(core, true, true, loaded.brought.position.db());
        });
    });
}
