//! Snapshots from the view of the core that started them: locks, cut, start of the writer thread, and end.

use crate::balance::spread_for_snapshot;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::log::shipping::complete_log;
use crate::replication::lifecycle::versions::count_unrecorded_writes;
use crate::replication::replica::link::{pause_stream, resume_stream};
use config::identity;
use engine::order::{Exclusive, ShardId, ShardTask};
use engine::search::schema;
use engine::shard::Shard;
use engine::shard::context::Caller;
use persistence::snapshot::chunk::{Chunk, Encoding};
use persistence::snapshot::header::Header;
use replication::position::Position;
use replication::primary::Content;
use replication::version::Counter;
use runtime::clock::since_epoch;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use storage::snapshot::job::{AtCut, Destination, Ended, Job, Purpose};
use storage::snapshot::transfer::Transfer;
use storage::snapshot::writer;

type Then = Box<dyn FnOnce(&mut ServerCore, Ended)>;

/// A snapshot that this core started.
pub struct Saving {
    transfer: Arc<Transfer>,
    locks: Option<Exclusive>,
    then: Then,
}

type Began = Box<dyn FnOnce(&mut ServerCore)>;

/// A snapshot between the request for its locks and its cut.
struct Beginning {
    job: Job,
    transfer: Arc<Transfer>,
    /// Replication position at the cut, if the server has a replication history.
    position: Option<Position>,
    /// Version of the data at the cut, if the server keeps one and the snapshot has all data.
    counter: Option<Counter>,
    /// Sources of the function libraries at the cut.
    functions: Vec<Vec<u8>>,
    began: Began,
    then: Then,
}

/// The right to make the one snapshot that may run at a time. It has to be passed to [`begin_save`].
#[must_use = "no other snapshot can begin until this one has ended"]
pub struct Claim {
    purpose: Purpose,
    transfer: Arc<Transfer>,
}

/// Claims the next snapshot. Any core may do so at any time, so no earlier check tells whether this will succeed.
///
/// # Errors
/// The purpose of the snapshot that is running.
pub fn claim_snapshot(context: &CoreContext, purpose: Purpose) -> Result<Claim, Purpose> {
    let limit = context.settings.snapshot.snapshot_memory_limit;
    // Under the locks of all keys nothing changes, so only the buffers of a slow disk could exceed the limit.
    let most = match purpose.keeps_locks() {
        true => 0,
        false => limit.of(context.settings.memory.maxmemory.bytes()),
    };
    let transfer = context
        .process
        .storage
        .saves
        .claim(purpose, context.steady, most)?;
    Ok(Claim { purpose, transfer })
}

/// Calls `then` with a claim as soon as no other snapshot runs, at the end of this tick at the earliest.
pub fn claim_when_free(
    context: &mut CoreContext,
    purpose: Purpose,
    then: impl FnOnce(&mut CoreContext, Claim) + 'static,
) {
    context.when_free(move |core| match claim_snapshot(&core.context, purpose) {
        Ok(claim) => then(&mut core.context, claim),
        Err(_) => claim_when_free(&mut core.context, purpose, then),
    });
}

/// Starts a snapshot. Calls `began` after the cut, and `then` when the snapshot is complete or has failed.
pub fn begin_save(
    context: &mut CoreContext,
    claim: Claim,
    job: Job,
    began: impl FnOnce(&mut ServerCore) + 'static,
    then: impl FnOnce(&mut ServerCore, Ended) + 'static,
) {
    assert_eq!(claim.purpose, job.purpose, "the claim is for this job");
    let transfer = claim.transfer;
    if let Destination::Slots(slots, _) = &job.destination {
        transfer.slots.get_or_init(|| slots.clone());
    }
    let beginning = Beginning {
        job,
        transfer,
        position: None,
        counter: None,
        functions: Vec::new(),
        began: Box::new(began),
        then: Box::new(then),
    };
    spread_for_snapshot(context, |context| prepare_cut(context, beginning));
}

fn prepare_cut(context: &mut CoreContext, mut beginning: Beginning) {
    let state = &context.process.replication;
    let purpose = beginning.job.purpose;
    let has_position = purpose.is_dump() && state.primary().backlog().is_some();
    let has_version = purpose != Purpose::Slots && state.history().version().is_some();
    if state.following.is_replica() {
        pause_stream(context, |core, position| {
            beginning.position = position;
            lock_and_cut(&mut core.context, beginning);
        });
    } else if has_position || has_version {
        lock_and_cut_history(context, beginning, has_position);
    } else {
        lock_and_cut(context, beginning);
    }
}

/// Cuts the data of a primary. With all keys locked, it first completes the replication stream, so that the position and the version in
/// the header match the data.
fn lock_and_cut_history(context: &mut CoreContext, mut beginning: Beginning, has_position: bool) {
    context.lock_everything(NO_CLIENT, Caller::default(), move |core, exclusive, _| {
        complete_log(&mut core.context, move |core| {
            let is_last = beginning.job.purpose == Purpose::Final;
            let position = move |core: &mut ServerCore| {
                count_unrecorded_writes(core);
                has_position.then(|| own_position(core, is_last))
            };
            core.context
                .ask_one(ShardId(0), position, move |core, found| {
                    beginning.position = found;
                    cut_snapshot(&mut core.context, exclusive, beginning);
                });
        });
    });
}

fn lock_and_cut(context: &mut CoreContext, beginning: Beginning) {
    context.lock_everything(NO_CLIENT, Caller::default(), |core, exclusive, _| {
        cut_snapshot(&mut core.context, exclusive, beginning);
    });
}

/// Cuts every shard. The caller holds the locks of all keys.
fn cut_snapshot(context: &mut CoreContext, exclusive: Exclusive, mut beginning: Beginning) {
    // The keys are outdated or incomplete during a full sync. They must not replace the file that it loads.
    if beginning.job.purpose.is_dump() && context.process.storage.loading.keeps_clients() {
        beginning.transfer.give_up();
    }
    if beginning.job.form.content != Content::Nothing {
        beginning.functions = context.process.scripting.libraries.sources();
    }
    let (sender, chunks) = mpsc::channel();
    let has_keys = beginning.job.form.content == Content::Everything;
    if has_keys && beginning.job.purpose != Purpose::Slots {
        beginning.counter = context.process.replication.history().counter();
    }
    let cut = Cutting {
        has_keys,
        transfer: beginning.transfer.clone(),
        encoding: beginning.job.encoding(&context.settings, context.now),
        at_cut: beginning.job.at_cut.take(),
        sender,
    };
    if beginning.job.purpose.keeps_locks() {
        let task = move |core: &mut ServerCore| {
            let me = core.context.me();
            cut.clone().run(core.context.engine.shard(), me);
        };
        context.ask_each(task, move |core, _| {
            start_writer(core, beginning, chunks, Some(exclusive));
        });
    } else {
        let task = |shard| {
            let cut = cut.clone();
            Some(ShardTask::new(move |on, _| cut.run(on, shard)))
        };
        context.unlock_everything(exclusive, task, move |core| {
            start_writer(core, beginning, chunks, None);
        });
    }
}

/// Starts the writer thread after all shards have been cut.
fn start_writer(
    core: &mut ServerCore,
    beginning: Beginning,
    chunks: mpsc::Receiver<Chunk>,
    locks: Option<Exclusive>,
) {
    let Beginning {
        job,
        transfer,
        position,
        counter,
        functions,
        began,
        then,
    } = beginning;
    let context = &mut core.context;
    context.statistics.counts.forks += u64::from(job.purpose.is_in_background());
    context.process.storage.saves.was_cut(transfer.cut().keys());
    // After its last snapshot a replica must acknowledge no more writes.
    let is_paused = context.process.replication.following.is_replica() && position.is_some();
    let mut header = snapshot_header(context, &job, &transfer, position, functions);
    header
        .aux
        .extend(counter.map(|counter| (Counter::AUX_FIELD, counter.to_string())));
    if is_paused && job.purpose != Purpose::Final {
        resume_stream(context);
    }
    let (storage, me) = (&context.process.storage, context.me());
    writer::start(storage, job, header, chunks, &transfer, me);
    core.snapshot.saving.push(Saving {
        transfer,
        locks,
        then,
    });
    began(core);
}

fn snapshot_header(
    context: &CoreContext,
    job: &Job,
    transfer: &Transfer,
    position: Option<Position>,
    functions: Vec<Vec<u8>>,
) -> Header {
    let since = since_epoch();
    let mut aux = vec![
        ("redis-ver", identity::redis_version().to_owned()),
        ("redis-bits", usize::BITS.to_string()),
        ("ctime", since.as_secs().to_string()),
        (
            "used-mem",
            context.process.threads.allocations.total().to_string(),
        ),
        (
            "aof-base",
            u8::from(job.purpose == Purpose::Rewrite).to_string(),
        ),
    ];
    let source = context
        .process
        .replication
        .following
        .json_source(&context.settings);
    aux.push((
        storage::log::json_source::AUX_FIELD,
        source.name().to_owned(),
    ));
    aux.extend(position.into_iter().flat_map(Position::aux));
    if context.process.cluster.is_some() && job.form.content == Content::Everything {
        let version = transfer.cut().catalog.version();
        aux.push((schema::Version::AUX_FIELD, version.to_string()));
    }
    let dictionaries = match job.form.content {
        Content::Everything => transfer.cut().catalog.dictionaries().clone(),
        Content::Nothing | Content::Functions => schema::WordLists::default(),
    };
    Header {
        version: transfer
            .cut()
            .version(job.version(&context.settings), job.form.backlens),
        aux,
        functions,
        indexes: transfer
            .cut()
            .catalog
            .all()
            .filter(|_| job.form.content == Content::Everything)
            .map(|it| it.definition.clone())
            .collect(),
        dictionaries,
        databases: transfer.cut().databases(),
    }
}

/// Ends the snapshots of this core whose writer and walks have finished, and calls their callbacks.
pub(crate) fn end_saves(core: &mut ServerCore) {
    if core.snapshot.saving.is_empty() {
        return;
    }
    let ended = |saving: &mut Saving| saving.transfer.outcome().is_some();
    let ended: Vec<Saving> = core.snapshot.saving.extract_if(.., ended).collect();
    for saving in ended {
        let Some(outcome) = saving.transfer.outcome() else {
            continue;
        };
        let saves = &core.context.process.storage.saves;
        saves.ended(outcome, core.context.now, core.context.steady);
        let locks = saving.locks;
        (saving.then)(core, Ended { outcome, locks });
    }
}

/// Work on each shard at the cut.
#[derive(Clone)]
struct Cutting {
    has_keys: bool,
    transfer: Arc<Transfer>,
    encoding: Encoding,
    at_cut: Option<AtCut>,
    sender: Sender<Chunk>,
}

impl Cutting {
    fn run(self, shard: &mut Shard, me: ShardId) {
        if self.has_keys {
            self.transfer
                .begin_on(shard, me, self.encoding, &self.sender);
        }
        if let Some(at_cut) = &self.at_cut {
            at_cut(shard, me);
        }
    }
}

/// On core 0: the position of a primary's data. With `is_last` the stream ends there.
fn own_position(core: &mut ServerCore, is_last: bool) -> Position {
    let state = &core.context.process.replication;
    let history = match is_last {
        true => state.end_history(),
        false => state.history().clone(),
    };
    Position {
        id: history.id(),
        offset: history.offset(),
        // Without a selected database the stream continues with a SELECT, so any value will do.
        db: core.log.selected_in_log().unwrap_or_default(),
        origin: core.replication.origin(&core.context),
    }
}
