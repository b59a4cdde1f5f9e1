//! DEBUG LOADAOF: deletes all data and loads it again from the append-only folder.
//!
//! ```text
//!   wait for rewrites ─> take all locks ─> write the whole log ─> stop recording, delete all data ─> replay ─> record again
//! ```

use crate::core::ServerCore;
use crate::core::background::thread_result;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::core::process::Process;
use crate::log::shipping::complete_log;
use crate::sessions::admitted::{Stopped, close_gate};
use crate::snapshot::reload::answer_loaded;
use engine::command::error::CommandError;
use engine::order::{Exclusive, ShardId, ShardTask};
use engine::shard::Shard;
use engine::shard::context::Caller;
use runtime::waiting::Waiting;
use std::sync::Arc;
use std::sync::mpsc::channel;
use storage::aof::load;
use storage::aof::orders::Order;

/// Reloads all data, then replies to `waiting`. Waits for a first base that is being written: before it is complete, the
/// folder does not contain the data that is about to be deleted. If the folder cannot be loaded, the process exits, as it
/// does at a start.
pub(crate) fn reload_log(core: &mut ServerCore, waiting: Waiting) {
    let wait = |process: &Process| process.storage.append_only.wait_for_first_base();
    on_thread_for(core, waiting, wait, move |core| {
        reload_without_rewrites(&mut core.context, waiting)
    });
}

/// Prevents further rewrites: during a reload they would contain no data, but replace the files that are being read. Core 0
/// sets the flag itself, as it is the core that begins rewrites.
fn reload_without_rewrites(context: &mut CoreContext, waiting: Waiting) {
    let announce = |core: &mut ServerCore| core.context.process.storage.loading.announce();
    context.ask_one(ShardId(0), announce, move |core, _| {
        let wait = |process: &Process| process.storage.append_only.wait_for_rewrite();
        on_thread_for(core, waiting, wait, move |core| {
            close_gate(
                &mut core.context,
                Stopped::All,
                |_| (),
                move |core| reload_whole_log(&mut core.context, waiting),
            )
        });
    });
}

fn on_thread_for(
    core: &mut ServerCore,
    waiting: Waiting,
    wait: impl FnOnce(&Process) + Send + 'static,
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    core.context.on_thread(wait, move |core, result| {
        if thread_result(result).is_some() {
            return then(core);
        }
        core.context.process.storage.loading.end();
        core.reply_to(waiting, |_, _| Err(CommandError::new("ERR")));
    });
}

fn reload_whole_log(context: &mut CoreContext, waiting: Waiting) {
    let settings = Arc::clone(&context.settings);
    let work = move |process: &Process| {
        let (done, is_done) = channel();
        process.storage.append_only.order(Order::Sync { done });
        // Returns at once if there is no writer thread.
        let _ = runtime::thread::receive(&is_done);
        process.storage.append_only.order(Order::CountAnew);
        let manifest = load::manifest(&process.storage, &settings)?.unwrap_or_default();
        load::load_files(
            &process.loader(&settings),
            &manifest,
            &mut load::LogEnd::default(),
        )
    };
    context.lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
        complete_log(&mut core.context, move |core| {
            empty_and_replay(&mut core.context, locks, work, waiting)
        });
    });
}

fn empty_and_replay(
    context: &mut CoreContext,
    locks: Exclusive,
    work: impl FnOnce(&Process) -> Result<(), String> + Send + 'static,
    waiting: Waiting,
) {
    let then = move |core: &mut ServerCore, result: std::io::Result<Result<(), String>>| {
        let result = result.unwrap_or_else(|error| Err(format!("Can't start a thread: {error}")));
        if let Err(why) = result {
            tracing::warn!(file = %core.context.settings.append_only.appenddirname, "{why}");
            runtime::host::exit(1);
        }
        record_again(&mut core.context, waiting);
    };
    let empty = |_| {
        Some(ShardTask::new(|shard: &mut Shard, now| {
            shard.log.suspend();
            shard.flush_all(now);
        }))
    };
    context.process.scripting.libraries.flush();
    context.unlock_everything(locks, empty, move |core| core.context.on_thread(work, then));
}

fn record_again(context: &mut CoreContext, waiting: Waiting) {
    context.lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
        let record = |_| Some(ShardTask::new(|shard: &mut Shard, _| shard.log.resume()));
        core.context.unlock_everything(locks, record, move |core| {
            core.context.process.storage.loading.end();
            tracing::info!(
                file = %core.context.settings.append_only.appenddirname,
                "Append Only File loaded by DEBUG LOADAOF"
            );
            answer_loaded(&mut core.context, waiting, Ok(()));
        });
    });
}
