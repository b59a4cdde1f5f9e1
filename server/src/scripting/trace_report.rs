//! Publishes the side effects of this core's scripts: in the statistics, to monitoring clients, and in the ACL log.

use super::traces::{Calls, CountedBy, DeniedTo, Observed, Outcome};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::monitoring::identify;
use crate::monitoring::monitor::show_script_command;
use crate::sessions::Connection;
use crate::sessions::users::note_denied;
use engine::order::ShardId;
use reports::info::statistics::Statistics;
use reports::records::audit;
use reports::records::identity::ClientIdentity;
use runtime::net::ConnId;

/// Publishes the side effects of scripts that have ended. `served` is the connection whose command is running, if any.
#[inline]
pub(crate) fn publish_script_traces(core: &mut ServerCore, served: Option<&mut Connection>) {
    if !core.scripting.pool.borrow_mut().traces().is_empty() {
        publish(core, served);
    }
}

#[inline(never)]
fn publish(core: &mut ServerCore, mut served: Option<&mut Connection>) {
    let mut pool = core.scripting.pool.borrow_mut();
    for calls in pool.traces().calls.drain(..) {
        count_calls(&mut core.context.statistics, &calls);
    }
    if pool.traces().is_empty() {
        return;
    }
    let traces = std::mem::take(pool.traces());
    drop(pool);
    for observed in traces.observed {
        publish_observed(core, served.as_deref_mut(), observed);
    }
    for (denied, times) in traces.denied {
        record_denial(&mut core.context, served.as_deref(), denied, times);
    }
}

/// Passes the reports on a script to MONITOR and the log. If one of them names the client, its core has to do that.
fn publish_observed(
    core: &mut ServerCore,
    mut served: Option<&mut Connection>,
    observed: Observed,
) {
    let needs_client = !observed.audited.is_empty()
        || observed.warning.is_some()
        || !observed.key_uses.is_empty()
        || core
            .monitoring
            .observers
            .filters
            .iter()
            .any(|filter| filter.needs_client());
    let client = match observed.client.filter(|_| needs_client) {
        Some(origin) if ShardId(origin.core) != core.context.me() => {
            let task = move |core: &mut ServerCore| publish_observed(core, None, observed);
            return core.context.tell_one(ShardId(origin.core), task);
        }
        Some(origin) => identify(&core.context, served.as_deref(), origin.connection),
        None => ClientIdentity::default(),
    };
    for call in &observed.monitored {
        show_script_command(core, served.as_deref_mut(), &client, call);
    }
    for (call, outcome) in &observed.audited {
        call.log(outcome, &client);
    }
    if observed.has_further_audited {
        audit::log_further_calls(&client);
    }
    core.monitoring
        .sample_script(observed.key_uses, client.clone());
    if let Some(warning) = observed.warning {
        core.context
            .process
            .scripting
            .busy
            .name_client(observed.client, &client);
        warning.log(observed.client.and(Some(&client)));
    }
}

/// Records an ACL denial. This is done on the core of the client, which can describe it.
pub(crate) fn record_denial(
    context: &mut CoreContext,
    served: Option<&Connection>,
    denied: DeniedTo,
    times: u64,
) {
    let Some(origin) = denied.client else {
        return;
    };
    let conn = ConnId::from_bits(origin.connection);
    if ShardId(origin.core) != context.me() {
        let task = move |core: &mut ServerCore| {
            record_denial(&mut core.context, None, denied.clone(), times)
        };
        return context.tell_one(ShardId(origin.core), task);
    }
    match served.filter(|served| served.conn == conn) {
        Some(served) => note_denied(context, served, denied.what, times),
        None => {
            if let Some(connection) = context.connections.take(conn) {
                note_denied(context, &connection, denied.what, times);
                context.connections.put(connection);
            }
        }
    }
}

/// Counts calls of one command by a script, all with the same outcome.
fn count_calls(statistics: &mut Statistics, calls: &Calls) {
    let times = calls.times;
    if let Some(command) = calls.command {
        let counts = &mut statistics.by_command[command.index()];
        match calls.outcome {
            Outcome::Done => counts.calls += times,
            Outcome::Failed(_) => {
                counts.calls += times;
                counts.failed += times;
            }
            Outcome::Rejected(_) => counts.rejected += times,
        }
    }
    match &calls.outcome {
        Outcome::Rejected(_) => {}
        Outcome::Done | Outcome::Failed(_) => statistics.counts.commands += times,
    }
    if let Outcome::Failed(CountedBy::Reply(reply)) | Outcome::Rejected(CountedBy::Reply(reply)) =
        &calls.outcome
    {
        statistics.count_errors_like(reply, times);
    }
}
