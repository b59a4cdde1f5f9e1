//! DEBUG RELOAD: saves all data to a file and loads it again, while all other commands wait.

use super::save::{Claim, begin_save, claim_when_free};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use engine::command::error::CommandError;
use engine::order::Exclusive;
use engine::shard::context::Caller;
use persistence::snapshot::LoadFault;
use persistence::snapshot::batch::Duplicates;
use runtime::waiting::Waiting;
use std::sync::Arc;
use storage::snapshot::job::{Ended, Job, Outcome, Purpose};
use storage::snapshot::load::{Brought, load};

const CANNOT_LOAD: CommandError =
    CommandError::new("ERR Error trying to load the RDB dump, check server logs.");

/// Options of DEBUG RELOAD.
#[derive(Clone, Copy, Debug)]
pub struct Reload {
    /// True if the data is saved before the load.
    pub saves: bool,
    /// True if all keys are deleted before the load.
    pub flushes: bool,
    /// Handling of keys that exist already.
    pub duplicates: Duplicates,
}

/// Runs DEBUG RELOAD, and replies to its client, `waiting`.
pub(crate) fn reload_data(context: &mut CoreContext, reload: Reload, waiting: Waiting) {
    if reload.saves {
        context.process.storage.saves.give_up(Purpose::is_dump);
        return claim_when_free(context, Purpose::Reload, move |context, claim| {
            save_and_load(context, claim, reload, waiting)
        });
    }
    context.lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
        empty_and_load(&mut core.context, reload, locks, waiting);
    });
}

fn save_and_load(context: &mut CoreContext, claim: Claim, reload: Reload, waiting: Waiting) {
    let job = Job::dump(Purpose::Reload, &context.settings);
    let then = move |core: &mut ServerCore, ended: Ended| {
        let Some(locks) = ended.locks else { return };
        if ended.outcome == Outcome::Saved {
            return empty_and_load(&mut core.context, reload, locks, waiting);
        }
        core.context.unlock_everything(
            locks,
            |_| None,
            move |core| {
                core.reply_to(waiting, |_, _| Err(CommandError::new("ERR")));
            },
        );
    };
    begin_save(context, claim, job, |_| (), then);
}

fn empty_and_load(context: &mut CoreContext, reload: Reload, locks: Exclusive, waiting: Waiting) {
    let empty = move |core: &mut ServerCore| {
        if reload.flushes {
            core.context.process.scripting.libraries.flush();
            core.context.engine.shard().flush_all(core.context.now);
        }
    };
    context.ask_each(empty, move |core, _| {
        load_again(core, reload, locks, waiting);
    });
}

fn load_again(core: &mut ServerCore, reload: Reload, locks: Exclusive, waiting: Waiting) {
    let settings = Arc::clone(&core.context.settings);
    let work = move |process: &crate::core::process::Process| {
        let path = settings.snapshot.dbfilename.as_path();
        load(&process.loader(&settings), path, reload.duplicates)
    };
    core.context
        .on_thread(work, move |core, result| match result {
            Ok(result) => core.context.unlock_everything(
                locks,
                |_| None,
                move |core| reloaded(&mut core.context, result, waiting),
            ),
            Err(error) => {
                tracing::warn!(
                    file = %core.context.settings.snapshot.dbfilename,
                    "Can't load: {error}"
                );
                core.context.unlock_everything(locks, |_| None, |_| ());
                core.reply_to(waiting, |_, _| Err(CANNOT_LOAD));
            }
        });
}

fn reloaded(context: &mut CoreContext, result: Result<Brought, LoadFault>, waiting: Waiting) {
    let file = &context.settings.snapshot.dbfilename;
    let result = match result {
        Ok(_) => {
            tracing::warn!(%file, "DB reloaded by DEBUG RELOAD");
            Ok(())
        }
        Err(fault) => {
            tracing::warn!(%file, "{fault}");
            Err(CANNOT_LOAD)
        }
    };
    answer_loaded(context, waiting, result);
}

/// Replies to the client that requested a reload. Also resets the number of unsaved changes, as the data equals the file.
pub(crate) fn answer_loaded(
    context: &mut CoreContext,
    waiting: Waiting,
    result: Result<(), CommandError>,
) {
    let changes = |core: &mut ServerCore| core.context.engine.shard_ref().changed_elements();
    context.ask_all(waiting, changes, move |core, changes, reply| {
        let saves = &core.context.process.storage.saves;
        saves.set_unchanged(changes.iter().sum());
        reply.ok();
        result
    });
}
