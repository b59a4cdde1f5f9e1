//! Gate of `plain-port`: decides whether a command runs here, becomes a job, or waits for earlier jobs.

use super::class::Class;
use super::client_state::{client_id, sender};
use super::core_state::current;
use super::{owner, parts, permissions, publishers, subscribers, transaction};
use crate::core::ServerCore;
use crate::scripting::cache::Retention;
use crate::sessions::Hold;
use crate::sessions::gates::flags::WRITES;
use crate::sessions::gates::{Candidate, Gate, Stop, When};
use acl::check::{Occasion, admit};
use cluster::forwarding::owner::is_transient;
use cluster::forwarding::wire::{add_last_ids, long_cursor, write_args, write_control};
use cluster::forwarding::{Command, Decision, Event, Goal, JobKind, LocalRead, Sender};
use cluster::routing::{Kind, each_key};
use cluster::slots::Slot;
use config::identity::reports_redis_8;
use engine::command::args::{Args, OwnedArgs};
use engine::command::cursor;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Known, ScriptBy};
use engine::command::scan_options;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::command::timeout::Timeout;
use engine::command::traits::Traits;
use engine::order::block::Client;
use engine::resp::command::write_words;
use runtime::net::ConnId;
use storage::replication::replica::following::ReplicationRole;

/// Forwards the commands whose data this server does not own.
pub(crate) const PLAIN: Gate = Gate {
    when: When::Client(|client| client.forwarding.is_plain()),
    check,
};

const NO_CLUSTER: CommandError =
    CommandError::new("ERR This instance has cluster support disabled");
const CHANGING_OWNER: CommandError = CommandError::new("the slot is changing its owner");
const PAUSED: CommandError = CommandError::new("the owner has paused its clients");
const ROLE_OF_PRIMARY: &[u8] = b"*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n";

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let (class, is_cluster) = (
        Class::of(candidate.command),
        candidate.core.cluster.is_some(),
    );
    if is_cluster {
        Kind::of(candidate.command).check(candidate.args, reports_redis_8)?;
    }
    let (state, context) = current(candidate.core);
    state.catch_up(context, candidate.connection);
    let may_follow = class == Class::Subscription && candidate.row().flags.contains(Flags::PUBSUB);
    if !may_follow && *candidate.connection.forwarding.unconfirmed() > 0 {
        return Err(Stop::Hold(Hold::Forwarding));
    }
    if is_cluster
        && (matches!(class, Class::Exec | Class::Publish)
            || matches!(candidate.row().run, Run::Script))
    {
        publishers::keep_order(candidate)?;
    }
    match class {
        Class::Cluster => Err(NO_CLUSTER.into()),
        Class::Refused => Err(only_on_main_port(candidate.command, "").into()),
        _ if candidate.is_queued() => transaction::queue(candidate, class),
        Class::Independent => Ok(()),
        Class::Role => Err(Stop::Answered(ROLE_OF_PRIMARY)),
        Class::ByKey | Class::Cursor => route(candidate),
        Class::Publish | Class::Search if !is_cluster => route(candidate),
        Class::Exec => transaction::exec(candidate),
        _ => {
            after_all_jobs(candidate)?;
            match class {
                Class::Watch => transaction::watch(candidate),
                Class::Scan => Err(scan(candidate)),
                Class::Wait => parts::wait(candidate),
                Class::Everywhere(merge) => parts::everywhere(candidate, merge),
                // Every node serves every sharded channel.
                Class::Subscription if is_cluster && !candidate.row().keys.is_empty() => {
                    Err(Stop::Admitted)
                }
                Class::Local if candidate.command.is(Known::ConfigSet) => {
                    parts::configure(candidate)
                }
                _ => Ok(()),
            }
        }
    }
}

/// The error for a command that `plain-port` does not serve under a `condition`.
pub(super) fn only_on_main_port(command: CommandId, condition: &str) -> CommandError {
    let name = table().full_name(command);
    CommandError::with(format!(
        "ERR '{name}' is not available on plain-port{condition}. Use the main port"
    ))
}

/// Holds a command until the client's jobs are answered.
pub(super) fn after_all_jobs(candidate: &Candidate<'_>) -> Result<(), Stop> {
    match candidate.connection.forwarding.has_jobs() {
        true => Err(Stop::Hold(Hold::Forwarding)),
        false => Ok(()),
    }
}

/// Adds the slots of a command, or of a transaction, to `goal`.
#[inline]
pub(super) fn with_keys(candidate: &Candidate<'_>, mut goal: Goal) -> Goal {
    if candidate.core.cluster.is_some() {
        candidate.for_each(|command, args| each_key(command, args, |key| goal.add(Slot::of(key))));
    }
    goal
}

/// Decides about a command or a transaction that runs on one server.
pub(super) fn route(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let (goal, writes) = (
        with_keys(candidate, Goal::Primary),
        candidate.has_any(WRITES),
    );
    if timeout_of(candidate.command, candidate.args).is_some() {
        after_all_jobs(candidate)?;
    }
    let reads_here = candidate.core.context.settings.plain.local_reads
        && !writes
        && may_read_here(candidate, &goal);
    candidate.connection.cluster.reads_replicas = reads_here;
    let client = client_id(candidate.connection.conn);
    let (state, _) = current(candidate.core);
    match state.machine.route(client, &goal, writes, reads_here) {
        Decision::Here if reads_here || owner::obstacle(candidate).is_none() => Ok(()),
        Decision::Here | Decision::Forward => Err(forward(candidate, goal)),
        Decision::Hold => Err(Stop::Hold(Hold::Forwarding)),
        Decision::SeveralNodes => Err(parts::split(candidate)),
    }
}

/// True if this replica serves a command that does not write.
fn may_read_here(candidate: &mut Candidate<'_>, goal: &Goal) -> bool {
    let row = candidate.row();
    let is_suitable = row.flags.contains(Flags::READONLY)
        && !matches!(Class::of(candidate.command), Class::Cursor | Class::Search)
        && !matches!(row.run, Run::Script)
        && timeout_of(candidate.command, candidate.args).is_none()
        && !transaction::is_watching(candidate.connection);
    let (state, context) = current(candidate.core);
    if !is_suitable || context.process.replication.following.role() != ReplicationRole::Connected {
        return false;
    }
    let sender = sender(candidate.connection);
    let decision = state.machine.local_read(sender.client, goal);
    if decision == LocalRead::TooEarly {
        state.handle(context, Event::ReadTooEarly(sender, context));
    }
    decision == LocalRead::Allowed
}

/// The timeout of a command that may block on keys.
fn timeout_of(command: CommandId, args: &Args<'_>) -> Option<Timeout> {
    let Run::Blocking(waits) = table().row(command).run else {
        return None;
    };
    (waits.timeout)(args)
        .ok()
        .filter(|timeout| *timeout != Timeout::None)
}

/// A job for the client's next reply.
pub(super) fn job_for(candidate: &Candidate<'_>, request: Vec<u8>, goal: Goal) -> Command {
    Command {
        place: candidate.connection.pipeline.next_place(),
        request,
        goal,
        kind: JobKind::Ordinary,
        writes: candidate.has_any(WRITES),
    }
}

/// The start of a request, which limits its searches, and lets the owner track its keys if the client caches the reply.
#[inline]
pub(super) fn preface(candidate: &Candidate<'_>) -> Vec<u8> {
    let mut request = Vec::new();
    permissions::write_scope(candidate, &mut request);
    if candidate
        .connection
        .tracked
        .as_ref()
        .is_some_and(|it| it.remembers())
    {
        write_control(&mut request, "CACHING");
    }
    request
}

/// Passes the command to the machine, as this event.
#[inline]
pub(super) fn submit<'a>(
    candidate: &'a mut Candidate<'_>,
    event: impl FnOnce(Sender<'a>) -> Event<'a>,
) -> Stop {
    let (state, context) = current(candidate.core);
    state.submit(context, candidate.connection, event);
    Stop::Forwarded
}

/// Makes a job of a command or a transaction.
pub(super) fn forward(candidate: &mut Candidate<'_>, goal: Goal) -> Stop {
    let (class, mut request) = (Class::of(candidate.command), preface(candidate));
    if class == Class::Exec {
        write_control(&mut request, "MULTI");
    }
    candidate.for_each(|command, args| {
        keep_script(candidate.core, command, args);
        write_args(&mut request, args);
    });
    let mut job = job_for(candidate, request, goal);
    let (core, client) = (&mut *candidate.core, &mut *candidate.connection);
    if class == Class::Exec {
        write_words(&mut job.request, &[candidate.args.at(0)]);
        let queued = client.end_queue().map_or(0, |queue| queue.commands.len());
        let is_watched = client.forwarding.watches();
        job.kind = JobKind::Exec { queued, is_watched };
    } else if class == Class::Watch {
        job.kind = JobKind::Watch;
    } else if let Some(timeout) = timeout_of(candidate.command, candidate.args) {
        job.kind = JobKind::Blocking;
        core.sessions.begin_wait_for_owner(client, timeout);
    }
    // A later command that a gate refuses could end the watch too early.
    if job.kind.needs_watch() {
        client.hold = Hold::Forwarding;
    }
    submit(candidate, |sender| Event::Forward(sender, job))
}

/// Applies a command to this server's cache of scripts, too, from which any later owner gets them.
pub(super) fn keep_script(core: &ServerCore, command: CommandId, args: &Args<'_>) {
    let row = table().row(command);
    let (text, retention) = match row.known() {
        _ if row.script_by() == Some(ScriptBy::Text) => (args.at(1), Retention::Evictable),
        Some(Known::ScriptLoad) => (args.at(2), Retention::Permanent),
        // The owner refuses other arguments.
        Some(Known::ScriptFlush)
            if args.len() == 2
                || args.len() == 3 && (args.is(2, "sync") || args.is(2, "async")) =>
        {
            return core.context.process.scripting.cache.flush();
        }
        _ => return,
    };
    // The owner reports a script that does not compile.
    let _ = core.scripting.pool.borrow_mut().load(text, retention);
}

fn scan(candidate: &mut Candidate<'_>) -> Stop {
    let (number, goal) = match scan_options::cursor(candidate.args.at(1))
        .map(|it| (it, cursor::slot(it)))
    {
        Ok((number, Some(slot))) if candidate.core.cluster.is_some() => (number, Goal::Slot(slot)),
        Ok((number, Some(_))) => (number, Goal::Primary),
        _ => return CommandError::new("ERR invalid cursor").into(),
    };
    let (number, mut request) = (long_cursor(number).to_string(), Vec::new());
    let mut words: Vec<&[u8]> = vec![b"FORWARD", b"SCAN", number.as_bytes()];
    words.extend(candidate.args.iter().skip(2));
    write_words(&mut request, &words);
    let job = Command {
        kind: JobKind::Scan,
        ..job_for(candidate, request, goal)
    };
    submit(candidate, |sender| Event::Forward(sender, job))
}

/// Revises the decision of all gates about a command of `plain-port` or of a link. Neither gets an error that soon passes.
pub(crate) fn revise(
    candidate: &mut Candidate<'_>,
    decision: Result<(), Stop>,
) -> Result<(), Stop> {
    let (class, is_link) = (
        Class::of(candidate.command),
        candidate.connection.forwarding.is_link(),
    );
    let error = match &decision {
        Ok(()) | Err(Stop::Admitted)
            if class == Class::Subscription && !is_link && !candidate.is_queued() =>
        {
            subscribers::delay_reply(candidate);
            return Ok(());
        }
        Ok(())
            if class == Class::Exec
                && !is_link
                && candidate.any(|_, it, _| Class::of(it) == Class::Subscription) =>
        {
            subscribers::delay_reply(candidate);
            return Ok(());
        }
        Ok(()) if class == Class::Watch => {
            transaction::note_watch(candidate);
            return Ok(());
        }
        Err(Stop::Admitted) => return Ok(()),
        // On a link the hold would delay other slots, and for a client it would ignore `plain-timeout`.
        Err(Stop::Hold(Hold::Cluster)) => &CHANGING_OWNER,
        // A pause may end with the process, which would leave the command in doubt.
        Err(Stop::Hold(Hold::Pause))
            if is_link && !transaction::is_watching(candidate.connection) =>
        {
            &PAUSED
        }
        Err(Stop::Redirect(error)) if is_link => error,
        Err(Stop::Error(error) | Stop::Redirect(error)) if is_transient(error) => error,
        Ok(()) if !is_link && class != Class::Publish && candidate.has_any(WRITES) => {
            let (state, context) = current(candidate.core);
            state.handle(
                context,
                Event::WroteHere(client_id(candidate.connection.conn)),
            );
            return decision;
        }
        _ => return decision,
    };
    if is_link {
        let refusal = owner::state_of(candidate.core).refusal_for(error);
        return Err(owner::refuse(candidate, &refusal));
    }
    match class {
        Class::Independent => Ok(()),
        Class::Exec if transaction::is_watching(candidate.connection) => {
            Err(transaction::abort(candidate))
        }
        _ if class != Class::Wait && owner::is_needed(candidate) => {
            let goal = with_keys(candidate, Goal::Primary);
            Err(forward(candidate, goal))
        }
        _ => decision,
    }
}

/// Keeps the words of a blocked command, in which IDs have replaced `$`, for [`revise_wait`].
pub(crate) fn note_waited(core: &mut ServerCore, client: Client, words: OwnedArgs) {
    if let Some(connection) = core
        .context
        .connections
        .get_mut(ConnId::from_bits(client.connection))
    {
        connection.pending.block(words);
    }
}

/// Handles a command that was blocked on this server, which no longer owns its data. Returns its reply, unless it waits on.
pub(crate) fn revise_wait(
    core: &mut ServerCore,
    conn: ConnId,
    error: &CommandError,
) -> Option<Vec<u8>> {
    let mut client = core.context.connections.take(conn)?;
    let mut reply = None;
    if client.pipeline.depth() == 1 && client.out.is_empty() {
        client.replication.forget_unconfirmed();
    }
    if client.forwarding.is_link() {
        let refusal = owner::state_of(core).refusal_for(error);
        let mut line = owner::fence(&mut core.context, &mut client, &refusal);
        if let Some(command) = client.last_command
            && table().row(command).has(Traits::BLOCK_OPTION)
        {
            let args = client.pending.args();
            let mut streams = 0;
            each_key(command, &args, |_| streams += 1);
            add_last_ids(&mut line, &args.skip(args.len() - streams));
        }
        reply = Some(line);
    } else if let (Some(command), Some(blocked)) = (client.last_command, &mut client.blocked) {
        if Class::of(command) == Class::Wait {
            reply = Some(parts::unconfirmed(command).to_vec());
        } else if let Err(refusal) = admit(
            client.login.user(),
            client.db,
            command,
            &client.pending.args(),
            Occasion::Called,
        ) {
            // The permission was withdrawn during the wait, which the next owner can't know.
            reply = Some(format!("-{}\r\n", refusal.error.line()).into_bytes());
        } else {
            let (args, mut goal, mut request) = (client.pending.args(), Goal::Primary, Vec::new());
            if core.cluster.is_some() {
                each_key(command, &args, |key| goal.add(Slot::of(key)));
            }
            write_args(&mut request, &args);
            blocked.await_owner();
            let job = Command {
                place: blocked.place(),
                request,
                goal,
                kind: JobKind::Blocking,
                writes: table().row(command).flags.intersects(WRITES),
            };
            let (state, context) = current(core);
            // It may have come from another core while it was blocked.
            state.catch_up(context, &mut client);
            state.submit(context, &mut client, |it| Event::Displaced(it, job));
            // The client may have closed its sending side meanwhile.
            core.context.make_ready(conn);
        }
    }
    core.context.connections.put(client);
    reply
}
