//! Corrections of the role after the start, on core 0, by later answers of the Sentinels: see [`peers::named_primary`].

use crate::core::context::CoreContext;
use crate::core::process::Process;
use crate::replication::replica::role::{Requester, change_role};
use config::topic::replication::Primary;
use peers::login::{Login, shown};
use peers::named_primary::{Answer, Inquiry, Named, leads_here};
use replication::lifecycle::{Census, Service};
use runtime::waiting::Waiting;

/// Begins the corrections, after the data is loaded.
pub(super) fn begin_corrections(context: &mut CoreContext, mut inquiry: Inquiry) {
    if let Some(named) = inquiry.begin_watch() {
        check_address(context, named);
    }
    ask_again(context, inquiry);
}

fn ask_again(context: &mut CoreContext, inquiry: Inquiry) {
    let settings = context.settings.clone();
    let work = move |_: &Process| (inquiry.ask_again(&settings), inquiry);
    context.on_thread(work, |core, result| {
        let (answer, mut inquiry) = match result {
            Ok(asked) => asked,
            Err(error) => return tracing::warn!("Can't ask the Sentinels again: {error}"),
        };
        let replication = &core.context.process.replication;
        // The role may have changed since the last answer, for example because the named address has turned out to be this server's.
        let is_fetching = replication.life.lock().cycle().is_fetching();
        inquiry.role = core
            .context
            .settings
            .replication
            .replicaof
            .clone()
            .filter(|_| !is_fetching);
        let is_overruled = replication.guard.lock().is_ordered;
        match answer {
            Some(answer) if is_overruled => {
                replication.life.lock().census = Some(answer.named.census);
            }
            Some(answer) => take_answer(&mut core.context, &mut inquiry, answer),
            None => {}
        }
        let replication = &core.context.process.replication;
        let is_replica = replication.following.is_replica();
        // Whoever has set the role, a comparison needs the census. A replica without a link since its start compares when it is promoted.
        let needs_census = replication.life.service() != Service::Serving
            || is_replica && !replication.life.lock().cycle().is_confirmed();
        let may_be_named = inquiry.is_early() || is_replica && inquiry.is_primary_failing();
        if needs_census || may_be_named && !is_overruled {
            ask_again(&mut core.context, inquiry);
        } else {
            record_answer(&core.context, None);
        }
    });
}

fn record_answer(context: &CoreContext, census: Option<Census>) {
    let replication = &context.process.replication;
    replication.guard.lock().is_primary_failing = census
        .as_ref()
        .is_some_and(|census| census.may_be_promoting);
    replication.life.lock().census = census;
}

fn take_answer(context: &mut CoreContext, inquiry: &mut Inquiry, answer: Answer) {
    record_answer(context, Some(answer.named.census.clone()));
    // FAILOVER sets the role, unless it is aborted.
    if context.process.replication.failover().is_under_way() {
        return;
    }
    // A replica that has had a link is promoted by the Sentinels, or not at all.
    let may_lead = !context
        .process
        .replication
        .life
        .lock()
        .cycle()
        .is_confirmed();
    if inquiry.take_answer(&answer, may_lead) {
        follow_named(context, inquiry.role.clone());
        if !answer.is_own {
            check_address(context, answer.named);
        }
    }
    if inquiry.is_named_by_majority() {
        super::lifecycle::named(context);
    }
}

fn follow_named(context: &mut CoreContext, primary: Option<Primary>) {
    if primary.is_some() {
        super::lifecycle::demoted(context);
    }
    change_role(
        context,
        primary,
        Requester::feature("sentinels"),
        Waiting::NoReply,
    );
}

/// Makes this server a primary if the address of its primary turns out to be its own.
fn check_address(context: &mut CoreContext, named: Named) {
    let login = Login::of(&context.settings, &context.process.tls.certificates);
    let (settings, primary) = (context.settings.clone(), named.primary.clone());
    let work =
        move |process: &Process| leads_here(&named, &login, &process.instance.run_id, &settings);
    context.on_thread(work, move |core, result| {
        let is_own = match result {
            Ok(is_own) => is_own,
            Err(error) => {
                return tracing::warn!(
                    peer = shown(&primary),
                    "Can't check the address of the primary: {error}"
                );
            }
        };
        let follows = core.context.settings.replication.replicaof.as_ref() == Some(&primary);
        if is_own && follows {
            let primary = shown(&primary);
            tracing::info!(peer = %primary, "{primary} is this server, so it becomes the primary");
            follow_named(&mut core.context, None);
        }
    });
}
