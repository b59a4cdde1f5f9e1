//! The data of atomic moves, on core 0. The state machine decides about their steps, and about the owner of the slots.
//!
//! ```text
//!   source:  snapshot of the slots ──> commands ──┐
//!            log from the snapshot's cut ──> tail ─┴─> CLUSTER IMPORTSLOTS ──>  target: runs and logs them, in hidden slots
//! ```

mod export;
pub(crate) mod import;

use super::core_state::{node, tell_bus};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::log::shipping::complete_log;
use bus::exchange::ToBus;
use cluster::machine::{Progress, Task};
use cluster::slots::JobName;
use engine::order::ShardTask;
use engine::shard::Shard;
use engine::shard::context::Caller;
pub(super) use export::Export;
pub(crate) use export::tap_log;
pub(super) use import::Import;

/// Begins a task of the state machine.
pub(super) fn begin_task(core: &mut ServerCore, name: JobName, task: Task) {
    match task {
        Task::Export(slots, endpoint) => export::begin(core, name, slots, &endpoint),
        Task::FinishExport => export::finish(core, name),
        Task::Import(slots) => import::begin(core, name, slots),
        Task::Flush { bytes, is_final } => import::flush(core, name, bytes, is_final),
        Task::Stop => stop(core),
    }
}

fn stop(core: &mut ServerCore) {
    export::stop(core);
    import::stop(core);
}

/// Continues the running move.
pub(super) fn continue_transfer(core: &mut ServerCore) {
    export::send_tail(core);
    import::advance(core);
}

fn report(core: &ServerCore, name: JobName, progress: Progress) {
    tell_bus(&core.context, ToBus::Transfer(name, progress));
}

/// Ends the work for a move, unless it is over.
fn fail(core: &mut ServerCore, name: JobName, why: String) {
    let cluster = node(&mut core.cluster);
    let export = cluster.export.as_ref().map(|it| it.name);
    if export.or(cluster.import.as_ref().map(|it| it.name)) == Some(name) {
        stop(core);
        report(core, name, Progress::Failed(why));
    }
}

/// Waits until all running commands have ended and are in the merged log. `change` runs on each shard at that point.
fn after_running_commands(
    context: &mut CoreContext,
    change: fn(&mut Shard),
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    context.lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
        complete_log(&mut core.context, move |core| {
            let task = |_| Some(ShardTask::new(move |shard, _| change(shard)));
            core.context.unlock_everything(locks, task, then);
        });
    });
}
