//! Applies the stream of the primary, on core 0.
//!
//! A unit is a command or a transaction. Units are submitted in the order of the stream; those of one tick share a timestamp. A
//! unit does not wait until earlier ones have finished on all shards: all request their locks in the same order, and a client
//! that reads a locked key waits for the lock. So readers always see a prefix of the stream. Only scripts, and commands that
//! run outside shards (FUNCTION), wait until all earlier units have run.
//!
//! Invariants:
//! - Bytes in `sent` are submitted, but the replication offset does not include them before the flush at the end of the tick.
//! - A unit is submitted only if this server can run all of it. The first that it can't run is not in `sent`, and ends applying
//!   until a snapshot has replaced the data.
//! - For the commands applied, an expired key exists until the primary deletes it.

use super::as_client::show_stream;
use super::link::history::replace_history;
use super::primary_address;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::replication::core_state::CoreReplication;
use crate::replication::members::guests::take_invitation;
use crate::scripting::cross_shard::NextCommands;
use crate::sessions::Connection;
use config::topic::replication::PropagationError;
use engine::command::args::{Args, OwnedArgs};
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::listing::is_script;
use engine::command::table::{CommandId, table};
use engine::order::ExecReply;
use engine::order::block::Client;
use engine::order::core::{Queued, Request, Submitted};
use engine::order::runs::OpenRun;
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use engine::shard::waiting::Descriptor;
use engine::user_data::UserData;
use engine::value::json::Source;
use replication::members::Notice;
use replication::replica::under_way::{Tag, UnderWay};
use replication::replica::{Unit, Units, is_write};
use runtime::net::ConnId;
use runtime::waiting::Waiting;
use std::collections::VecDeque;
use storage::log::json_source::warn_of_rounding;
use storage::log::recorded::{Admitted, Refusal, admit, admit_for_run, database_of};
use storage::log::replay::{is_session, queued};
use storage::replication::members::on_replica::learn_members;
use storage::replication::replica::durable::Durable;

/// Connection number for the replies to applied units; no client has it. The place in the pipeline is a `Tag`, with the command
/// and the size of the unit.
pub(super) const STREAM: u64 = u64::MAX - 2;

/// True if a reply belongs to an applied unit.
#[inline]
pub fn is_stream(client: Client) -> bool {
    client.connection == STREAM
}

/// Part of a unit that waits until all earlier units have run.
enum Step {
    /// A script, or a command that runs outside shards.
    Alone(CommandId, DbIndex, OwnedArgs),
    /// Commands of a transaction, and its size in bytes.
    Exec(Vec<Queued>, usize),
}

/// Progress in running the primary's stream.
#[derive(Default)]
pub struct Applying {
    units: Units,
    /// True from the arrival of bytes until no complete unit is left.
    has_input: bool,
    waiting: VecDeque<Step>,
    /// True if the next unit is a command that waits until all earlier ones have run.
    awaits_earlier: bool,
    /// True while no unit may follow the last one; see [`NextCommands::MustWait`].
    awaits_transaction: bool,
    under_way: UnderWay,
    sent: Vec<u8>,
    /// Number of submitted writes that the version of the data does not include yet.
    uncounted: u64,
    /// True if an acknowledgement must be sent, as the primary requested one or the interval has passed.
    tells: bool,
    /// True if the stream comes from a group of which this server is a member. Replies there wait for its acknowledgements, so it
    /// sends them without a request.
    pub(super) is_member: bool,
    /// Last command received.
    pub(super) last: Option<CommandId>,
    /// The command or snapshot of the primary whose effect the data lacks, if there is one.
    pub(super) refusal: Option<Refusal>,
    /// Progress of the applied stream in the append-only file.
    pub(super) durable: Durable,
}

impl Applying {
    /// Sets the database in which the following commands run.
    pub fn select(&mut self, db: DbIndex) {
        self.units.select(db);
    }

    /// Bytes that were received but not submitted.
    pub fn waiting_bytes(&self) -> usize {
        self.units.waiting()
    }

    /// Bytes that were submitted, but are not included in the replication offset yet.
    pub fn sent_bytes(&self) -> usize {
        self.sent.len()
    }

    /// Bytes of the buffers and submitted commands that hold the stream until it has run.
    pub fn memory(&self) -> u64 {
        (self.units.allocated() + self.sent.capacity()) as u64 + self.under_way.bytes()
    }

    /// Database selected after the last submitted unit.
    pub fn db(&self) -> DbIndex {
        self.units.db()
    }

    /// Adds received bytes of the stream.
    pub fn put(&mut self, bytes: &[u8]) {
        self.has_input = true;
        self.units.put(bytes);
    }

    /// True if received units may still wait to be submitted.
    pub(super) fn is_behind(&self) -> bool {
        self.has_input && self.refusal.is_none()
    }

    /// True if all complete units that were received have run. Units from a refused command on don't count, as they never run.
    pub(super) fn has_run_all(&self) -> bool {
        !self.is_behind() && self.has_run_submitted()
    }

    /// True if every unit in the replication offset or in `sent` has run.
    pub(super) fn has_run_submitted(&self) -> bool {
        self.has_submitted_all() && self.under_way.is_empty()
    }

    /// Drops the bytes that were not submitted: the next connection brings them again.
    pub fn forget_rest(&mut self) {
        self.durable = Durable::default();
        (self.has_input, self.awaits_earlier) = (false, false);
        self.units.forget_rest();
    }

    /// Requests that an acknowledgement be sent at the end of the tick.
    pub fn tell(&mut self) {
        self.tells = true;
    }

    /// True if every unit in the replication offset or in `sent` is with its shards.
    pub(super) fn has_submitted_all(&self) -> bool {
        self.waiting.is_empty()
    }

    /// True if no more units may be submitted at present.
    pub fn is_full(&self) -> bool {
        self.under_way.is_full()
            || self.awaits_earlier
            || self.awaits_transaction
            || !self.waiting.is_empty()
    }

    /// Keeps the buffer from [`Applying::take_sent`] while more of the stream waits, as a new one would need new pages.
    pub fn reuse(&mut self, mut buffer: Vec<u8>) {
        if self.sent.is_empty() && self.waiting_bytes() >= buffer.capacity() / 2 {
            buffer.clear();
            self.sent = buffer;
        }
    }

    /// Returns the bytes submitted since the last call, and true if an acknowledgement must be sent.
    pub fn take_sent(&mut self) -> (Vec<u8>, bool) {
        let tells = std::mem::take(&mut self.tells) || self.is_member && !self.sent.is_empty();
        (std::mem::take(&mut self.sent), tells)
    }
}

impl CoreReplication {
    /// Counts commands of a run that have succeeded.
    pub(crate) fn applied_run(&mut self, count: u64) {
        if let Some(followed) = &mut self.followed {
            followed.applying.under_way.end_short(count);
        }
    }

    /// Handles the reply to a unit of the stream. `place` is the [`Tag`] of its request.
    pub(crate) fn applied(&mut self, context: &mut CoreContext, place: u32, reply: &[u8]) {
        let refusal = check_applied(context, Tag::from_bits(place).command.into(), reply);
        self.end_unit(place, refusal);
    }

    /// Handles the replies to the commands of a transaction of the stream.
    pub(crate) fn applied_pieces(
        &mut self,
        context: &mut CoreContext,
        place: u32,
        pieces: &[ExecReply],
    ) {
        let mut refusal = None;
        for piece in pieces {
            if let ExecReply::Reply(command, reply) = piece {
                refusal = refusal.or(check_applied(context, command.index(), reply));
            }
        }
        self.end_unit(place, refusal);
    }

    fn end_unit(&mut self, place: u32, refusal: Option<Refusal>) {
        if let Some(followed) = &mut self.followed {
            let applying = &mut followed.applying;
            applying.under_way.end(Tag::from_bits(place));
            applying.refusal = applying.refusal.take().or(refusal);
        }
    }
}

/// Submits the complete units that have arrived, up to the limit of [`UnderWay`].
///
/// # Errors
/// The stream is malformed.
pub(super) fn apply_units(
    core: &mut ServerCore,
    applying: &mut Applying,
    primary: Option<&mut Connection>,
) -> Result<(), String> {
    let (db, first) = (applying.db(), applying.sent.len());
    let result = submit_units(core, applying);
    if (core.monitoring.is_active || core.monitoring.samples_keys())
        && let Some(primary) = primary
    {
        show_stream(core, primary, db, &applying.sent[first..]);
    }
    if applying.uncounted > 0 {
        let writes = std::mem::take(&mut applying.uncounted);
        core.context
            .process
            .replication
            .history()
            .count_writes(writes, applying.sent.len());
    }
    result
}

fn submit_units(core: &mut ServerCore, applying: &mut Applying) -> Result<(), String> {
    loop {
        applying.awaits_earlier &= !applying.under_way.is_empty();
        applying.awaits_transaction &= !applying.under_way.is_empty();
        let is_held =
            !apply_waiting(core, applying) || applying.is_full() || core.context.is_paused();
        if is_held || applying.refusal.is_some() {
            return Ok(());
        }
        submit_run(&mut core.context, applying);
        let (units, waiting) = (&mut applying.units, &mut applying.waiting);
        let (under_way, refusal) = (&mut applying.under_way, &mut applying.refusal);
        let selected = units.db();
        let next = units.take_next();
        let next = next.map_err(|damage| format!("Protocol error from the primary: {damage}"))?;
        let Some((unit, bytes)) = next else {
            applying.has_input = false;
            return Ok(());
        };
        let size = bytes.len();
        let has_write = match &unit {
            Unit::Command(_, words) => is_write(words),
            Unit::Exec(queue) => queue.iter().any(|queued| is_write(&queued.words.as_args())),
            Unit::Asked | Unit::Notice(_) | Unit::Version(_) | Unit::Nothing => false,
        };
        let admitted = match unit {
            Unit::Nothing => Ok(()),
            Unit::Version(counter) => {
                applying.uncounted = 0;
                core.context
                    .process
                    .replication
                    .history()
                    .set_counter(counter);
                Ok(())
            }
            Unit::Notice(Notice::Invitation(name)) => {
                take_invitation(&mut core.context, name);
                Ok(())
            }
            Unit::Notice(notice) if applying.is_member => {
                learn_members(&core.context.process.replication, notice);
                Ok(())
            }
            Unit::Asked | Unit::Notice(_) => {
                applying.tells = true;
                applying.durable.request();
                Ok(())
            }
            Unit::Command(db, words) => admit(&words, db, &core.context.engine.shard_ref().limits)
                .map(|admitted| {
                    let (id, words) = match &admitted {
                        Admitted::Verbatim(id) => (*id, words),
                        Admitted::Translated(id, words) => (*id, words.as_args()),
                        Admitted::Nothing => return,
                    };
                    applying.last = Some(id);
                    warn_of_rounding(json_source(&core.context), &words);
                    let relates_many = core.context.engine.relates_many(id, &words);
                    match runs_alone(id) {
                        is_alone if (is_alone || relates_many) && !under_way.is_empty() => {
                            applying.awaits_earlier = true
                        }
                        true => waiting.push_back(Step::Alone(id, db, OwnedArgs::copy(&words))),
                        false => *refusal = submit_of_stream(core, under_way, db, id, &words, size),
                    }
                }),
            Unit::Exec(queue) => plan_exec(&mut core.context, waiting, queue, size),
        };
        match admitted {
            // The offset must not include it yet, as snapshots and acknowledgements would claim its effect.
            Ok(()) if applying.awaits_earlier => units.put_back(size),
            Ok(()) => {
                applying.sent.extend_from_slice(bytes);
                applying.uncounted += u64::from(has_write);
            }
            Err(refused) => {
                // Snapshots record the database at the offset, which is that before the unit.
                units.select(selected);
                log_failure(&mut core.context, &refused.command, refused.reason());
                *refusal = Some(refused);
            }
        }
    }
}

/// Submits the parts of units that waited for earlier ones. Returns false if one still has to wait.
fn apply_waiting(core: &mut ServerCore, applying: &mut Applying) -> bool {
    while let Some(step) = applying.waiting.pop_front() {
        match step {
            Step::Exec(queue, size) => {
                let tag = Tag::new(exec(), size);
                applying.under_way.begin(tag);
                let request = stream_request(&core.context, tag, DbIndex(0));
                let next = core
                    .scripting
                    .submit_exec(&mut core.context, request, queue, None);
                applying.awaits_transaction = next == NextCommands::MustWait;
            }
            step if !applying.under_way.is_empty() => {
                applying.waiting.push_front(step);
                return false;
            }
            Step::Alone(id, db, args) if is_script(id) => {
                let tag = Tag::new(id, 0);
                applying.under_way.begin(tag);
                let request = stream_request(&core.context, tag, db);
                core.scripting.run_under_all_locks(
                    &mut core.context,
                    request,
                    vec![queued(id, db, args)],
                    false,
                    None,
                );
            }
            Step::Alone(id, db, args) => {
                let refusal = answer_stream(core, id, db, &args);
                applying.refusal = applying.refusal.take().or(refusal);
            }
        }
    }
    true
}

/// Splits a transaction of the stream: writes, scripts, messages and changes of functions form one transaction. Other commands
/// follow it, and change no data: the offset includes them while they wait.
///
/// # Errors
/// One of its commands can't run here. None of them runs then.
fn plan_exec(
    context: &mut CoreContext,
    waiting: &mut VecDeque<Step>,
    queue: Vec<replication::replica::Queued>,
    size: usize,
) -> Result<(), Refusal> {
    let (mut data, mut alone) = (Vec::with_capacity(queue.len()), Vec::new());
    for replication::replica::Queued { db, words } in queue {
        let (id, words) = match admit(&words.as_args(), db, &context.engine.shard_ref().limits)? {
            Admitted::Verbatim(id) => (id, words),
            Admitted::Translated(id, words) => (id, words),
            Admitted::Nothing => continue,
        };
        warn_of_rounding(json_source(context), &words.as_args());
        match is_session(id) && !table().row(id).flags.contains(Flags::WRITE) {
            true => alone.push(Step::Alone(id, db, words)),
            false => data.push(queued(id, db, words)),
        }
    }
    let commands = data.iter().filter_map(|queued| queued.command);
    commands.for_each(|id| context.statistics.called(id));
    if !data.is_empty() {
        waiting.push_back(Step::Exec(data, size));
    }
    waiting.extend(alone);
    Ok(())
}

/// Submits the next commands as long as they can be part of a run, which most can.
fn submit_run(context: &mut CoreContext, applying: &mut Applying) {
    let Applying {
        units,
        under_way,
        last,
        uncounted,
        ..
    } = applying;
    let (db, source, limits) = (
        units.db(),
        json_source(context),
        context.engine.shard_ref().limits,
    );
    let request = stream_request(context, Tag::from_bits(0), db);
    let mut run = OpenRun::new(request);
    let taken = units.take_while(|words, bytes| {
        let Some(command) =
            admit_for_run(last, words, bytes.len(), db, &limits).filter(|_| !under_way.is_full())
        else {
            return false;
        };
        warn_of_rounding(source, words);
        context.statistics.called(command);
        under_way.begin(Tag::new(command, 0));
        *uncounted += u64::from(is_write(words));
        context.engine.add_recorded(&mut run, command, words);
        true
    });
    context.engine.end_run(&mut run);
    applying.sent.extend_from_slice(taken);
}

/// Submits a command that runs on shards. Returns its refusal if it ran at once, and failed at a limit of this server.
fn submit_of_stream(
    core: &mut ServerCore,
    under_way: &mut UnderWay,
    db: DbIndex,
    id: CommandId,
    words: &Args<'_>,
    size: usize,
) -> Option<Refusal> {
    let context = &mut core.context;
    context.statistics.called(id);
    let mut reply = Vec::new();
    let tag = Tag::new(id, size);
    under_way.begin(tag);
    let request = stream_request(context, tag, database_of(id, db));
    let queue = || vec![queued(id, db, OwnedArgs::copy(words))];
    if may_wait(id) {
        context.engine.submit_exec(request, queue(), None);
        return None;
    }
    match context.engine.submit(request, id, words, &mut reply) {
        Submitted::Done => {
            under_way.end(tag);
            return check_applied(context, id.index(), &reply);
        }
        Submitted::NeedsAllLocks | Submitted::NeedsKeyLocks => {
            core.scripting
                .run_under_all_locks(context, request, queue(), false, None);
        }
        Submitted::Pending | Submitted::Waiting(_) | Submitted::PendingAlone => {}
    }
    None
}

fn json_source(context: &CoreContext) -> Source {
    context
        .process
        .replication
        .following
        .json_source(&context.settings)
}

fn stream_request(context: &CoreContext, tag: Tag, db: DbIndex) -> Request {
    let place = tag.to_bits();
    Request {
        client: Client {
            connection: STREAM,
            place,
        },
        caller: Caller::applying_from(json_source(context)).without_replies(),
        db,
        socket: Descriptor::NONE,
        must_travel: true,
        now: context.now,
    }
}

/// Executes a command of the stream that runs outside shards, for example FUNCTION LOAD.
fn answer_stream(
    core: &mut ServerCore,
    id: CommandId,
    db: DbIndex,
    args: &OwnedArgs,
) -> Option<Refusal> {
    let mut connection = Connection::without_socket(&core.context, ConnId::from_bits(STREAM));
    // These commands use no keys, so the stream may have selected a database that does not exist here.
    if db.0 < core.context.settings.general.databases {
        connection.db = db;
    }
    let mut reply = Vec::new();
    let args = args.as_args();
    core.call_session(&mut connection, id, &args, Waiting::NoReply, &mut reply);
    check_applied(&mut core.context, id.index(), &reply)
}

/// Reports a reply that is an error. Returns a refusal if the command failed at a limit of this server.
#[inline]
fn check_applied(context: &mut CoreContext, command: usize, reply: &[u8]) -> Option<Refusal> {
    let error = reply.strip_prefix(b"-")?;
    let name = table()
        .ids()
        .nth(command)
        .map_or_else(String::new, |id| table().full_name(id).to_string());
    log_failure(
        context,
        &name,
        &String::from_utf8_lossy(error.trim_ascii_end()),
    );
    let refusal = Refusal::after(&name, error, context.settings.replication.read_only)?;
    // The offset includes the command, so no server may take this data for a part of the primary's history.
    replace_history(context, None);
    Some(refusal)
}

/// Logs and counts that a command failed here which succeeded on the primary. Ends the process if
/// `propagation-error-behavior` says so; as in Redis, not on a writable replica, whose clients may have caused the error.
#[cold]
pub(crate) fn log_failure(context: &mut CoreContext, name: &str, error: &str) {
    // An error may quote arguments.
    let error = UserData(error);
    tracing::warn!(
        peer = primary_address(context),
        "== CRITICAL == This replica is sending an error to its master: '{error}' after processing the command '{name}'"
    );
    context.statistics.counts.unexpected_errors += 1;
    let wanted = &context.settings.replication;
    if wanted.read_only && wanted.propagation_error_behavior != PropagationError::Ignore {
        tracing::warn!("The process ends, as propagation-error-behavior says");
        runtime::host::exit(1);
    }
}

/// Command under which a whole transaction is counted: EXEC.
fn exec() -> CommandId {
    table().id_of(Known::Exec).expect("EXEC is a command")
}

/// True if a command must wait until all earlier units have run.
fn runs_alone(id: CommandId) -> bool {
    is_session(id) || is_script(id)
}

/// True if the command can block a client. Applied from the stream it must not block, so it runs as in a transaction.
fn may_wait(id: CommandId) -> bool {
    table().row(id).flags.contains(Flags::BLOCKING)
}
