//! The owner's end of a link: the command FORWARD, and the gate that applies
//! [`cluster::forwarding::owner`].

use super::class::Class;
use super::core_state::address_of_primary;
use super::{permissions, subscribers, transaction};
use crate::commands::call::{Answered, Call, Handler};
use crate::commands::cluster::scan::scan_by_slots;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::process::Process;
use crate::log::shipping::ask_all_and_merge_log;
use crate::scripting::cache::Retention;
use crate::sessions::Connection;
use crate::sessions::admitted::may_restart;
use crate::sessions::database_number::database_number;
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use crate::sessions::lifecycle::TOO_MANY_CLIENTS;
use crate::sessions::socket::Admission;
use crate::sessions::transaction::watch::end_watch;
use crate::sessions::users::{admit_command, note_wrong_password};
use acl::key_scope::KeyScope;
use bus::exchange::Asker;
use bus::settings::tls_between_servers;
use cluster::commands::scan::slot_of_cursor;
use cluster::forwarding::owner::{Owner, Request, Role, Verdict};
use cluster::forwarding::wire::{RESUMED, Refusal, welcome};
use cluster::routing::each_key;
use cluster::slots::Slot;
use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Route, ScriptBy};
use engine::command::listing::{is_script, listed};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::table::{CommandId, table};
use engine::command::traits::Traits;
use engine::resp::reply::{Protocol, ReplyWriter};
use lua::Sha;
use peers::link_login::{Grant, may_run};
use replication::lifecycle::Service;
use runtime::clock::Instant;
use runtime::net::{ConnId, PeerAddr};
use runtime::waiting::Waiting;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// FORWARD request [argument ..]; see [`cluster::forwarding::wire`].
pub(crate) const FORWARD: Command = Command {
    head: Head::server("forward", Route::Refused)
        .with(Traits::ROUTINE)
        .with(Traits::PRIVATE)
        .known_as(Known::Forward),
    arity: Arity::AtLeast(2),
    flags: Flags::ADMIN
        .union(Flags::NOSCRIPT)
        .union(Flags::NO_MULTI)
        .union(Flags::LOADING)
        .union(Flags::STALE)
        .union(Flags::ALLOW_BUSY)
        .union(Flags::SKIP_MONITOR)
        .union(Flags::SKIP_SLOWLOG),
    acl: Acl::empty(),
    keys: &[],
    tips: &[],
    docs: Docs::new(
        "server",
        "1.0.0",
        "O(1)",
        "Controls a connection by which another server forwards commands",
    )
    .arguments(&[
        Argument::new("request", ArgumentKind::String),
        Argument::new("argument", ArgumentKind::String)
            .optional()
            .multiple(),
    ])
    .internal(),
    run: Run::Session(&Handler(forward)),
    subcommands: &[],
};

/// Refuses the commands of a link that this server can't run now, and skips those that follow. It precedes the check of
/// permissions, as the link's user need not be allowed to run FORWARD: the link's [`Grant`] stands for that.
pub(crate) const LINK: Gate = Gate {
    when: When::Client(|client| client.forwarding.is_link()),
    check,
};

pub(super) const NO_REPLY: Stop = Stop::Answered(b"");

/// Accepts the other end of a link of this server to itself.
pub(crate) fn accept_own(core: &mut ServerCore, conn: ConnId, address: PeerAddr) {
    core.accept(conn, address.clone(), address, None);
    if let Some(client) = core.context.connections.get_mut(conn) {
        client.forwarding.begin_own_link();
        // The greeting may be longer than a request before a login.
        client.set_user(client.login.user().clone(), true);
    }
}

/// True for a link with commands that [`accept_own`] has not accepted: that reports no descriptor.
fn is_from_other_server(client: &Connection) -> bool {
    client.forwarding.is_link() && !client.forwarding.is_feed() && client.socket.descriptor >= 0
}

/// Counts the end of a link.
pub(super) fn forget_link(context: &CoreContext, client: &Connection) {
    if is_from_other_server(client) {
        context
            .process
            .links
            .incoming
            .fetch_sub(1, Ordering::Relaxed);
    }
}

/// Blocks a thread of a former primary until the other servers have turned to its successor, and closed their links. If the
/// process ended before, they could not know that it has refused their last writes.
pub(crate) fn await_end_of_links(process: &Process) {
    let end = Instant::now() + Duration::from_secs(3);
    while process.links.incoming.load(Ordering::Relaxed) > 0 && Instant::now() < end {
        runtime::thread::sleep(Duration::from_millis(10));
    }
}

fn forward(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let link = call.connection.forwarding.link().copied();
    match (link, args.len()) {
        (None, 6..) if args.is(1, "open") => open(call, args, reply),
        (None, 2) if args.is(1, "primary") => {
            let primary = &call.core.context.settings.replication.replicaof;
            reply.array(if primary.is_some() { 2 } else { 0 });
            if let Some(primary) = primary {
                reply.bulk(primary.host.as_bytes());
                reply.integer(primary.port.into());
            }
            Ok(Answered::Now)
        }
        (Some(_), 3..) if args.is(1, "scan") => {
            let (scan, args) = (listed(b"scan").ok_or(CommandError::SYNTAX)?, args.skip(1));
            admit_command(&mut call.core.context, call.connection, scan, &args)?;
            scan_by_slots(call, &args)
        }
        (Some(_), 3) if args.is(1, "abandon") => {
            let id = u64::try_from(integer(args.at(2))?).or(Err(CommandError::SYNTAX))?;
            abandon(&mut call.core.context, id, call.waiting);
            Ok(Answered::Later)
        }
        (Some(_), 2) if args.is(1, "slots") => {
            let cluster = call.core.cluster.as_ref().ok_or(CommandError::SYNTAX)?;
            let (view, age) = (
                &cluster.view,
                call.core.context.steady.0 - cluster.slots_changed_at.0,
            );
            reply.array(3);
            reply.count(view.mine.len());
            reply.integer(if view.claiming.is_empty() { age } else { 0 });
            reply.count(view.migrating.len() + view.importing.len());
            Ok(Answered::Now)
        }
        (Some(_), 2) if args.is(1, "receipt") && call.core.cluster.is_some() => {
            let asker = Asker {
                core: call.core.context.me(),
                waiting: call.waiting,
            };
            call.core
                .pubsub
                .request_receipt(&mut call.core.context, asker);
            Ok(Answered::Later)
        }
        (Some(_), 2) if args.is(1, "offset") => {
            ask_all_and_merge_log(
                &mut call.core.context,
                call.waiting,
                |_| (),
                |core, _, reply| {
                    let history = core.context.process.replication.history();
                    reply.simple(&format!("{} {}", history.id(), history.offset().0));
                    Ok(())
                },
            );
            Ok(Answered::Later)
        }
        _ => Err(CommandError::SYNTAX),
    }
}

/// FORWARD ABANDON: holds the asking link until no core has the link with this ID.
fn abandon(context: &mut CoreContext, id: u64, waiting: Waiting) {
    let has_link = move |core: &mut ServerCore| find_link(&core.context, id).is_some();
    context.ask_each(has_link, move |core, found| {
        if found.contains(&true) {
            // The link may move to a core that has answered already, so all are asked again.
            core.context.await_each(
                move |core| close_if_settled(core, id),
                move |core| abandon(&mut core.context, id, waiting),
            );
        } else {
            core.reply_to(waiting, |_, _| Ok(()));
        }
    });
}

fn find_link(context: &CoreContext, id: u64) -> Option<ConnId> {
    let client = context.connections.find(id)?;
    client.forwarding.is_link().then_some(client.conn)
}

/// Closes a link if this core serves it. Returns false while its running command could still follow later commands of other links.
fn close_if_settled(core: &mut ServerCore, id: u64) -> bool {
    let context = &core.context;
    let Some(link) = find_link(context, id).and_then(|conn| context.connections.get(conn)) else {
        return true;
    };
    if may_restart(context, link) || link.transaction.is_running() {
        return false;
    }
    let conn = link.conn;
    core.kill(conn);
    true
}

/// FORWARD OPEN; see [`peers::link_login`].
fn open(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let (context, client) = (&mut call.core.context, &mut *call.connection);
    let db = database_number(args.at(4), context.settings.general.databases)?;
    if call.core.cluster.is_some() && db.0 != 0 {
        return Err(CommandError::DB_OUT_OF_RANGE);
    }
    let (name, users) = (args.at(2), &context.users);
    let login = users.users.find(name).and_then(|user| {
        let grant = match client.forwarding.is_link() {
            // Only a link of this server to itself is one before its greeting.
            true => None,
            false => Some(Grant::new(client.login.user(), user, &args.skip(6), users)?),
        };
        Some((user.clone(), grant))
    });
    let Some((user, grant)) = login else {
        note_wrong_password(context, client, args, name);
        let name = printed(name);
        return Err(CommandError::with(format!(
            "WRONGPASS user '{name}' is missing there, is disabled, or has other passwords"
        )));
    };
    if client.socket.admission == Some(Admission::Priority) {
        if !context
            .process
            .claim_ordinary_place(&context.settings.network)
        {
            context.statistics.counts.rejected_connections += 1;
            context.close_when_sent(client);
            return Err(CommandError::new(TOO_MANY_CLIENTS));
        }
        client.socket.admission = Some(Admission::Ordinary);
    }
    client.forwarding.begin_link(grant);
    if is_from_other_server(client) {
        context
            .process
            .links
            .incoming
            .fetch_add(1, Ordering::Relaxed);
    }
    client.set_user(user, true);
    client.set_protocol(if args.is(3, "3") {
        Protocol::Resp3
    } else {
        Protocol::Resp2
    });
    client.db = db;
    client.options.serve_as_link(args.is(5, "1"));
    let history = context.process.replication.history().id();
    let node = call
        .core
        .cluster
        .as_ref()
        .and_then(|cluster| cluster.view.me);
    reply.simple(&welcome(
        &context.process.instance.run_id,
        client.id,
        history,
        node,
    ));
    Ok(Answered::Now)
}

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let (is_control, is_queued) = (candidate.command.is(Known::Forward), candidate.is_queued());
    let changes_login = candidate.row().flags.contains(Flags::NO_AUTH);
    let (context, client) = (&candidate.core.context, &mut *candidate.connection);
    let grant = client.forwarding.grant();
    let is_revoked = grant.is_some_and(|it| !it.is_valid(client.login.user(), &context.users));
    let Some(link) = client.forwarding.link() else {
        // The greeting of a link to this very server.
        return Err(Stop::Admitted);
    };
    let request = match (is_control, is_queued) {
        (true, _) if candidate.args.is(1, "resume") => Request::Resume,
        (true, false) if candidate.args.at(1) == b"SCRIPTS" => Request::Scripts,
        (false, false) => Request::Command,
        _ => Request::Other,
    };
    let has_scripts = match link.admit(request, is_revoked) {
        Verdict::Resumed => return Err(Stop::Answered(RESUMED)),
        Verdict::Skip => return Err(NO_REPLY),
        Verdict::Refuse(refusal) => return Err(refuse(candidate, &refusal)),
        // The grant was for one login. After AUTH, HELLO or RESET this is an ordinary client.
        _ if changes_login => {
            candidate.core.pubsub.remote.remove(context, client.conn);
            forget_link(context, client);
            client.forwarding = Default::default();
            client.update_gates();
            return Ok(());
        }
        _ if is_queued => return Ok(()),
        _ if is_control => return Err(control(candidate)),
        Verdict::Pass { has_scripts } => has_scripts,
    };
    if Class::of(candidate.command) == Class::Wait {
        // The client's writes have come by other links.
        candidate.connection.replication.note_write();
    }
    if matches!(
        Class::of(candidate.command),
        Class::Local | Class::Subscription
    ) && candidate.row().keys.is_empty()
    {
        // It is meant for this very server, in any role.
        return Ok(());
    }
    let no_script = || (!has_scripts && candidate.any(lacks_script)).then_some(Refusal::NoScript);
    match obstacle(candidate).or_else(no_script) {
        Some(refusal) => Err(refuse(candidate, &refusal)),
        None => permissions::check_scope(candidate),
    }
}

/// Handles FORWARD on a link.
fn control(candidate: &mut Candidate<'_>) -> Stop {
    let (core, client, args) = (
        &mut *candidate.core,
        &mut *candidate.connection,
        candidate.args,
    );
    match args.at(1) {
        b"MULTI" => client.begin_queue(),
        b"ASKING" => client.cluster.ask(),
        b"UNWATCH" => end_watch(&mut core.context, client),
        b"CANCEL" if args.len() > 2 && args.is(2, "beyond") => {
            client
                .forwarding
                .replace_scope(Some(KeyScope::read(&args.skip(3))));
        }
        // It has had its effect by waiting behind a blocked command.
        b"CANCEL" => {}
        b"CACHING" => _ = client.tracked.as_mut().map(|it| it.set_caching(true)),
        b"PING" => return subscribers::ping(candidate),
        b"LISTEN" => return subscribers::listen(candidate).unwrap_or(CommandError::SYNTAX.into()),
        b"SCRIPTS" => {
            let runs_scripts = [&b"evalsha"[..], b"evalsha_ro"]
                .into_iter()
                .any(|name| may_run(client.login.user(), client.db, &[name, b"", b"0"]));
            for text in args.skip(2).iter().filter(|_| runs_scripts) {
                // The command that names the script reports that it is missing.
                let _ = core
                    .scripting
                    .pool
                    .borrow_mut()
                    .load(text, Retention::Evictable);
            }
        }
        b"SCAN" | b"OFFSET" => {
            let slot = args.get(2).and_then(|cursor| slot_of_cursor(cursor).ok());
            let process = &core.context.process;
            let has_data = process.replication.life.service() == Service::Serving
                && !process.storage.loading.is_under_way();
            let refusal = state_of(core).obstacle_for_all_keys(slot, has_data);
            return refusal.map_or(Stop::Admitted, |refusal| refuse(candidate, &refusal));
        }
        _ => return Stop::Admitted,
    }
    NO_REPLY
}

fn lacks_script(core: &ServerCore, command: CommandId, args: &Args<'_>) -> bool {
    table().row(command).script_by() == Some(ScriptBy::Digest)
        && Sha::parse(args.at(1))
            .is_some_and(|sha| core.context.process.scripting.cache.get(sha).is_none())
}

/// True if a command, or one of a transaction, has to run at the owner of the data.
pub(super) fn is_needed(candidate: &Candidate<'_>) -> bool {
    candidate.any(|core, command, _| Class::of(command).needs_owner(core.cluster.is_some()))
}

/// The state of this server from which its refusals follow.
#[inline]
pub(super) fn state_of(core: &ServerCore) -> Owner<'_> {
    let settings = &core.context.settings;
    Owner {
        role: match core.context.process.replication.following.is_replica() {
            true => Role::Replica(address_of_primary(settings)),
            false => Role::Primary,
        },
        view: core.cluster.as_ref().map(|cluster| &**cluster.view),
        tls: tls_between_servers(settings),
    }
}

/// A reason not to run a command here that the gates of the main port don't know.
#[inline]
pub(super) fn obstacle(candidate: &Candidate<'_>) -> Option<Refusal> {
    let refusal = state_of(candidate.core).obstacle(|needs_whole| {
        candidate.for_each(|command, args| {
            if is_script(command) || Class::of(command) == Class::Watch {
                each_key(command, args, |key| needs_whole(Slot::of(key)));
            }
        });
    });
    refusal.or_else(|| transaction::broken_watch(candidate))
}

/// Refuses a command of a link.
pub(super) fn refuse(candidate: &mut Candidate<'_>, refusal: &Refusal) -> Stop {
    let reply = fence(&mut candidate.core.context, candidate.connection, refusal);
    candidate.connection.reply_now(&reply);
    NO_REPLY
}

/// Skips the next commands of a link, and ends all that the refused one has begun. Returns the
/// reply to that one.
pub(super) fn fence(
    context: &mut CoreContext,
    link: &mut Connection,
    refusal: &Refusal,
) -> Vec<u8> {
    link.cluster = Default::default();
    link.forwarding.replace_scope(None);
    link.end_queue();
    end_watch(context, link);
    let state = link.forwarding.link();
    state.map_or_else(Vec::new, |state| state.refuse(refusal))
}

/// Refuses the blocked commands of links that have sent more, which can only be FORWARD CANCEL.
pub(super) fn cancel_waits(core: &mut ServerCore) {
    let is_cancelled = |it: &&Connection| {
        it.blocked.is_some() && it.forwarding.is_link() && it.input.unparsed() > 0
    };
    let links = core.context.connections.iter().filter(is_cancelled);
    for conn in links.map(|link| link.conn).collect::<Vec<_>>() {
        core.refuse_any_wait(conn, CommandError::new("UNBLOCKED the wait was cancelled"));
    }
}
