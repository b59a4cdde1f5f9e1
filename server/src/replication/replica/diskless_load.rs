//! `repl-diskless-load`: loads a snapshot of the primary while it arrives, into a staging area of each shard. It replaces the
//! present data once it is complete. If it never is, the present data stays.
//!
//! Meanwhile clients can read the present data if it belongs to the same history, as it is only slightly outdated then.
//!
//! Invariant: the staging areas are empty when a snapshot begins. The link requests no snapshot while another one is being
//! loaded.

use std::sync::Arc;

use engine::order::ShardTask;
use engine::shard::Shard;
use engine::shard::context::Caller;
use persistence::snapshot::LoadFault;
use persistence::snapshot::batch::Duplicates;
use replication::replica::Known;

use crate::aof::state::Phase;
use crate::core::ServerCore;
use crate::core::exclusive::NO_CLIENT;
use crate::core::process::Process;
use crate::core::waiting::Waiting;
use crate::replication::replica::load::log_transfer;
use crate::replication::replica::store::Incoming;
use crate::scripting::library::{Library, Restore};
use crate::snapshot::load::{Brought, load_keys};
use crate::snapshot::loading::{Began, Place};

/// Loaded snapshot, ready to replace the present data.
struct Loaded {
    brought: Brought,
    libraries: Vec<Arc<Library>>,
}

impl ServerCore {
    /// Starts to load a snapshot that is arriving.
    pub(super) fn load_beside(
        &mut self,
        attempt: u64,
        known: Known,
        size: Option<u64>,
        incoming: Incoming,
    ) {
        log_transfer(size, "parser");
        let serves = known.id == self.process.replication.history().id();
        tracing::info!("MASTER <-> REPLICA sync: Loading DB in memory");
        let began = Began::now(size.unwrap_or(0));
        self.process.loading.begin(began, Place::Stage { serves });
        let settings = Arc::clone(&self.settings);
        let work = move |process: &Process| {
            let size = size.unwrap_or(u64::MAX);
            let source = incoming.reader(process);
            let brought = load_keys(process, &settings, source, size, Duplicates::Replace)?;
            let libraries = brought.libraries()?;
            Ok(Loaded { brought, libraries })
        };
        let then = move |core: &mut ServerCore, result| core.loaded_beside(attempt, result);
        if let Err(error) = self.on_thread(work, then) {
            tracing::warn!("Can't start a thread: {error}");
            self.clear_stages(attempt);
        }
    }

    fn loaded_beside(&mut self, attempt: u64, result: Result<Loaded, LoadFault>) {
        match result {
            Ok(loaded) => self.take_stages(attempt, loaded),
            Err(fault) => {
                tracing::warn!("Internal error in RDB reading from the MASTER: {fault}");
                self.with_followed(attempt, |_, followed| followed.note_load_fault(&fault));
                self.clear_stages(attempt);
            }
        }
    }

    /// Drops the data loaded so far, and keeps the present data.
    fn clear_stages(&mut self, attempt: u64) {
        let clear = |core: &mut ServerCore| core.engine.shard().clear_stage();
        let cores = self.process.all_cores();
        self.ask(
            cores,
            Waiting::NoReply,
            clear,
            move |core, _, _: Vec<()>| {
                core.process.loading.end();
                core.with_followed(attempt, |core, followed| {
                    followed.arriving = None;
                    core.part_from_primary(followed, "The MASTER's data can't be loaded");
                });
            },
        );
    }

    fn take_stages(&mut self, attempt: u64, loaded: Loaded) {
        if self.process.append_only.phase() != Phase::Off {
            // The log belongs to the old history. It restarts with a base file of the loaded data.
            self.turn_log(false);
        }
        self.lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
            let followed = core
                .replication
                .followed
                .as_mut()
                .filter(|it| it.attempt == attempt);
            let Some(known) = followed.and_then(|followed| followed.arriving.take()) else {
                // The link was closed or the role changed meanwhile, so this snapshot is obsolete.
                return core.unlock_everything(
                    locks,
                    |_| None,
                    move |core| {
                        core.restart_log();
                        core.clear_stages(attempt);
                    },
                );
            };
            let libraries = &core.process.libraries;
            if let Err(error) = libraries.restore(loaded.libraries, Restore::Flush) {
                tracing::warn!("Failed creating the functions library: {}", error.line());
            }
            core.replace_history(Some(known));
            let take = |_| {
                Some(ShardTask::new(|shard: &mut Shard, now| {
                    shard.take_stage(now)
                }))
            };
            core.unlock_everything(locks, take, move |core| {
                core.process.loading.end();
                core.restart_log();
                core.follow_loaded(true, true, loaded.brought.position.db());
            });
        });
    }
}
