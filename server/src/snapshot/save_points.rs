//! Automatic snapshots: at save points (`save`: a number of changes within a number of seconds), and those that BGSAVE SCHEDULE
//! has postponed.

use super::refusal::cannot_save;
use super::save::{Claim, begin_save, claim_snapshot};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::order::ShardId;
use storage::snapshot::job::{Ended, Job, Outcome, Purpose};

/// Starts a snapshot if one is scheduled or a save point is reached. Every core reports its changes here; core 0 decides.
pub(super) fn check_save_points(context: &mut CoreContext) {
    publish_changes(context);
    if context.me() != ShardId(0) || context.process.storage.loading.is_under_way() {
        return;
    }
    if context.process.storage.saves.is_due() {
        if let Ok(claim) = claim_snapshot(context, Purpose::Background) {
            save_in_background(context, claim, |_| ());
        }
        return;
    }
    if !context.process.storage.saves.may_try(context.steady) {
        return;
    }
    let changes = context.process.storage.saves.changes();
    let seconds = seconds_since_save(context);
    let points = &context.settings.snapshot.save.0;
    let reached = points
        .iter()
        .find(|point| changes >= point.changes && seconds > point.seconds as i64);
    // While writes are refused, no change could reach a save point.
    let is_due = reached.is_some() || cannot_save(&context.process, &context.settings);
    if is_due && let Ok(claim) = claim_snapshot(context, Purpose::Background) {
        match reached {
            Some(point) => tracing::info!(
                "{} changes in {} seconds. Saving...",
                point.changes,
                point.seconds
            ),
            None => {
                tracing::info!("The last snapshot has failed, so writes are refused. Saving...")
            }
        }
        save_in_background(context, claim, |_| ());
    }
}

pub(super) fn publish_changes(context: &CoreContext) {
    let changes = context.engine.shard_ref().changed_elements();
    context
        .process
        .storage
        .saves
        .note_changes(context.me(), changes);
}

fn seconds_since_save(context: &CoreContext) -> i64 {
    match context.process.storage.saves.last().ended {
        Some(at) => (context.steady.0 - at.0) / 1000,
        None => context.process.instance.started.elapsed().as_secs() as i64,
    }
}

/// Starts a background snapshot, and calls `began` after its cut.
pub(crate) fn save_in_background(
    context: &mut CoreContext,
    claim: Claim,
    began: impl FnOnce(&mut ServerCore) + 'static,
) {
    let job = Job::dump(Purpose::Background, &context.settings);
    let began = |core: &mut ServerCore| {
        tracing::info!(
            "Background saving started by pid {}",
            runtime::host::process_id()
        );
        began(core);
    };
    begin_save(
        context,
        claim,
        job,
        began,
        |_, Ended { outcome, .. }| match outcome {
            Outcome::Saved => tracing::info!("Background saving terminated with success"),
            Outcome::Failed | Outcome::TooLarge => tracing::warn!("Background saving error"),
            Outcome::GivenUp => tracing::warn!("Background saving terminated by signal 10"),
        },
    )
}
