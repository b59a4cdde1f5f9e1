//! Corrections of the role after the start, on core 0.
//!
//! The first answer may be missing or old: a Sentinel may start slowly, and one that was set up anew names the first primary of the
//! group until it hears of later ones. So the server keeps asking for a while, until a client or a Sentinel sets its role.

use super::{Inquiry, Login, Named, PAUSE, Peer, ask_all, is_named, names_another, shown};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::process::Process;
use crate::core::waiting::Waiting;
use crate::replication::replica::role::change_role;
use config::topic::replication::Primary;
use replication::restart::Standing;
use runtime::clock::Instant;
use std::time::Duration;

/// Pause between two questions to the Sentinels.
const PERIOD: Duration = Duration::from_millis(500);
/// Time after the first answer in which the Sentinels are asked again.
const WATCH: Duration = Duration::from_secs(60);
/// Longest wait for the primary's run ID. If the address leads here, this server answers at once.
const RUN_ID_TIMEOUT: Duration = Duration::from_secs(10);

/// Begins the corrections, after the data is loaded.
pub(in crate::replication) fn begin(context: &mut CoreContext, mut inquiry: Inquiry) {
    inquiry.answered = Instant::now();
    if let Some(primary) = inquiry.role.clone() {
        // Without an answer this is the primary of the configuration.
        let configured = Named {
            epoch: 0,
            primary,
            is_failing: false,
            replicas: 0,
            listed: Vec::new(),
        };
        check_address(context, inquiry.named.clone().unwrap_or(configured));
    }
    ask_again(context, inquiry);
}

fn ask_again(context: &mut CoreContext, inquiry: Inquiry) {
    let settings = context.settings.clone();
    let work = move |_: &Process| {
        runtime::thread::sleep(PERIOD);
        let answer = ask_all(&inquiry.sentinels).ok();
        let is_own = answer
            .as_ref()
            .is_some_and(|named| inquiry.is_news(named) && is_named(named, &settings));
        (inquiry, answer, is_own)
    };
    let then = |core: &mut ServerCore,
                (mut inquiry, answer, is_own): (Inquiry, Option<Named>, bool)| {
        let replication = &core.context.process.replication;
        let is_overruled = replication.guard.is_ordered()
            || replication.failover().is_under_way()
            || core.context.settings.replication.replicaof != inquiry.role;
        if let Some(named) = answer.filter(|_| !is_overruled) {
            take_answer(&mut core.context, &mut inquiry, named, is_own);
        }
        let replication = &core.context.process.replication;
        let is_undecided = match replication.following.is_replica() {
            true => inquiry.is_primary_failing(),
            false => matches!(
                replication.guard.standing(),
                Standing::Waiting | Standing::Outdated
            ),
        };
        let is_early = inquiry.named.is_none() || inquiry.answered.elapsed() < WATCH;
        match !is_overruled && (is_early || is_undecided) {
            true => ask_again(&mut core.context, inquiry),
            false => replication.guard.record_answer(0, false),
        }
    };
    if let Err(error) = context.on_thread(work, then) {
        tracing::warn!("Can't ask the Sentinels again: {error}");
    }
}

/// `is_own` is true if the answer is news, and names this server.
fn take_answer(context: &mut CoreContext, inquiry: &mut Inquiry, named: Named, is_own: bool) {
    let guard = &context.process.replication.guard;
    guard.record_answer(named.replicas, named.is_failing);
    let role = (!is_own).then(|| named.primary.clone());
    // A replica that has had a link is promoted by the Sentinels, or not at all.
    let may_take = role.is_some() || guard.standing() != Standing::Trusted;
    if inquiry.is_news(&named) && role != inquiry.role && may_take {
        let (primary, group) = (shown(&named.primary), inquiry.group());
        tracing::info!("Sentinel names {primary} as the primary of {group}");
        inquiry.role.clone_from(&role);
        follow_named(context, role);
        if !is_own {
            check_address(context, named.clone());
        }
    }
    match &inquiry.named {
        Some(known) if known.epoch > named.epoch => return,
        Some(_) => {}
        None => inquiry.answered = Instant::now(),
    }
    inquiry.named = Some(named);
}

fn follow_named(context: &mut CoreContext, primary: Option<Primary>) {
    change_role(context, primary, "sentinels".to_owned(), Waiting::NoReply);
}

/// Makes this server a primary if the address of its primary turns out to be its own.
fn check_address(context: &mut CoreContext, named: Named) {
    let login = Login::of(&context.settings, &context.process.tls.certificates);
    let (settings, primary) = (context.settings.clone(), named.primary.clone());
    let work = move |process: &Process| {
        let leads_here =
            run_id_of(&named.primary, &login).is_some_and(|id| id == process.instance.run_id);
        if leads_here && names_another(&named, &settings) {
            tracing::warn!(
                "{} leads to this server, which announces another name. It stays a replica, as the name server may be out of date",
                shown(&named.primary)
            );
            return false;
        }
        leads_here
    };
    let then = move |core: &mut ServerCore, is_own: bool| {
        let follows = core.context.settings.replication.replicaof.as_ref() == Some(&primary);
        if is_own && follows {
            tracing::info!(
                "{} is this server, so it becomes the primary",
                shown(&primary)
            );
            follow_named(&mut core.context, None);
        }
    };
    if let Err(error) = context.on_thread(work, then) {
        tracing::warn!("Can't check the address of the primary: {error}");
    }
}

/// Asks a server for its run ID, again after each error. None if it does not answer in time.
fn run_id_of(primary: &Primary, login: &Login) -> Option<String> {
    let end = Instant::now() + RUN_ID_TIMEOUT;
    while Instant::now() < end {
        let info =
            Peer::connect(primary, login).and_then(|mut peer| peer.ask(&[b"INFO", b"server"]));
        let text = info.ok().and_then(|info| Some(info.text()?.to_vec()));
        let text = String::from_utf8_lossy(&text.unwrap_or_default()).into_owned();
        if let Some(id) = text.lines().find_map(|line| line.strip_prefix("run_id:")) {
            return Some(id.to_owned());
        }
        runtime::thread::sleep(PAUSE);
    }
    None
}
