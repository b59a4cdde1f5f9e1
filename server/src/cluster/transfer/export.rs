//! The source's work: a snapshot of the slots, then the tail in rounds that get shorter, then the rest while the slots are paused.

use super::{after_running_commands, fail, report};
use crate::cluster::core_state::{end_script_grace, node};
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use crate::snapshot::save::{begin_save, claim_snapshot};
use bus::transfer::{Link, Tail};
use cluster::machine::Progress;
use cluster::nodes::Endpoint;
use cluster::slots::{JobName, SlotSet};
use engine::order::ShardId;
use engine::shard::{DbIndex, Shard};
use parking_lot::Mutex;
use persistence::log::Batch;
use persistence::snapshot::chunk::Chunk;
use persistence::snapshot::commands::CommandMaker;
use runtime::clock::Instant;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use storage::snapshot::job::{Destination, Job, Outcome, Purpose};

/// A round of this duration shows that the pause will be short.
const SHORT_ROUND: Duration = Duration::from_millis(5);
/// Size in bytes below which rounds need not get any smaller. Their duration then depends on the distance to the target.
const SMALL_ROUND: usize = 512 << 10;
/// Number of times that a script can be undone and queued again: for the locks of its keys, and for all locks.
const SCRIPT_RESTARTS: usize = 2;

pub(in crate::cluster) struct Export {
    pub(super) name: JobName,
    /// Address of the target, for the log.
    peer: String,
    stage: Stage,
    /// The mark of the cut, until the log has reached it.
    mark: Option<u64>,
    tail: Tail,
    link: Arc<Mutex<Link>>,
    /// True while a thread uses the link.
    is_sending: bool,
    /// Bytes of the tail that this thread has.
    round_bytes: usize,
    is_stopped: Arc<AtomicBool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Contains the size of the last round.
    CatchingUp(usize),
    Following,
    /// The tail is complete.
    Closed,
    Sent,
}

impl Export {
    /// Bytes of the writes that the target has not confirmed.
    pub(in crate::cluster) fn memory(&self) -> usize {
        self.tail.size() + self.round_bytes
    }

    /// True if a round can begin.
    pub(in crate::cluster) fn has_work(&self) -> bool {
        !self.is_sending
            && match self.stage {
                Stage::CatchingUp(_) | Stage::Closed => true,
                Stage::Following => !self.tail.commands.is_empty(),
                Stage::Sent => false,
            }
    }
}

fn export(core: &mut ServerCore, name: JobName) -> Option<&mut Export> {
    node(&mut core.cluster)
        .export
        .as_mut()
        .filter(|it| it.name == name)
}

pub(super) fn begin(core: &mut ServerCore, name: JobName, slots: SlotSet, endpoint: &Endpoint) {
    let certificates = core.context.process.tls.certificates.clone();
    let link = Link::new(
        certificates,
        core.context.settings.clone(),
        name,
        slots.clone(),
        endpoint,
    );
    let mark = core.context.process.storage.append_only.next_mark();
    node(&mut core.cluster).export = Some(Export {
        name,
        peer: link.target(),
        stage: Stage::CatchingUp(usize::MAX),
        mark: Some(mark),
        tail: Tail::new(slots.clone()),
        is_sending: true,
        round_bytes: 0,
        is_stopped: link.is_stopped.clone(),
        link: Arc::new(Mutex::new(link)),
    });
    core.context
        .when_free(move |core| send_snapshot(core, name, slots, mark));
}

fn send_snapshot(core: &mut ServerCore, name: JobName, slots: SlotSet, mark: u64) {
    let Some(running) = export(core, name) else {
        return;
    };
    let (link, mut maker) = (running.link.clone(), CommandMaker::default());
    let is_stopped = running.is_stopped.clone();
    let send = move |chunk: &Chunk| {
        let mut link = link.lock();
        if let Err(fault) = maker.take(chunk, &mut *link) {
            link.fault = Some(format!("A value can't be converted: {fault}"));
        }
        link.fault.is_none()
    };
    let job = Job {
        purpose: Purpose::Slots,
        destination: Destination::Slots(slots.clone(), Box::new(send)),
        form: Default::default(),
        at_cut: Some(Arc::new(move |shard: &mut Shard, me| {
            // The move may have been stopped while the snapshot waited for its cores.
            shard.log.set_tapped(!is_stopped.load(Ordering::Relaxed));
            if me == ShardId(0) {
                shard.log.mark(mark);
            }
        })),
    };
    match claim_snapshot(&core.context, Purpose::Slots) {
        Ok(claim) => begin_save(
            &mut core.context,
            claim,
            job,
            |_| (),
            move |core, ended| end_snapshot(core, name, ended.outcome),
        ),
        Err(_) => core
            .context
            .when_free(move |core| send_snapshot(core, name, slots, mark)),
    }
}

fn end_snapshot(core: &mut ServerCore, name: JobName, outcome: Outcome) {
    let Some(running) = export(core, name) else {
        return;
    };
    let why = match outcome {
        Outcome::Saved => return running.is_sending = false,
        Outcome::TooLarge => "The copy needs more than snapshot-memory-limit or tier-max-size",
        Outcome::Failed | Outcome::GivenUp => "The snapshot of the slots was aborted",
    };
    let fault = running.link.lock().fault.clone();
    fail(core, name, fault.unwrap_or_else(|| why.to_owned()));
}

/// Adds a batch of the merged log to the tail of the running export, if there is one.
#[inline]
pub(crate) fn tap_log(core: &mut ServerCore, batch: &Batch) {
    let Some(running) = core.cluster.as_mut().and_then(|it| it.export.as_mut()) else {
        return;
    };
    let start = match batch
        .marks
        .iter()
        .find(|(mark, _)| Some(*mark) == running.mark)
    {
        Some((_, at)) => *at,
        None if running.mark.is_some() => return,
        None => 0,
    };
    running.mark = None;
    let limit = core
        .context
        .settings
        .memory
        .client_output_buffer_limit
        .replica
        .hard;
    let (name, result) = (
        running.name,
        running
            .tail
            .add(&batch.bytes.contiguous(start..batch.bytes.len())),
    );
    let why = match result {
        Err(why) => why,
        Ok(()) if limit == 0 || running.memory() as u64 <= limit => return,
        Ok(()) => "The writes during the copy exceed client-output-buffer-limit for replicas. Move fewer slots at a time".to_owned(),
    };
    tracing::warn!(peer = running.peer, "Move {name}: {why}");
    fail(core, name, why);
}

/// Begins the next round, if there is a reason for one.
pub(super) fn send_tail(core: &mut ServerCore) {
    let Some(running) = node(&mut core.cluster)
        .export
        .as_mut()
        .filter(|it| it.has_work())
    else {
        return;
    };
    let (name, stage, link) = (running.name, running.stage, running.link.clone());
    let commands = std::mem::take(&mut running.tail.commands);
    let (size, began) = (commands.len(), Instant::now());
    (running.is_sending, running.round_bytes) = (true, size);
    let end = move |core: &mut ServerCore, result: std::io::Result<Result<u64, String>>| {
        let Some(running) = export(core, name) else {
            return;
        };
        (running.is_sending, running.round_bytes) = (false, 0);
        let result = result.unwrap_or_else(|error| Err(format!("Can't start a thread: {error}")));
        match (result, stage) {
            (Err(why), _) => fail(core, name, why),
            (Ok(bytes), Stage::CatchingUp(last))
                if began.elapsed() < SHORT_ROUND || (last..SMALL_ROUND).contains(&size) =>
            {
                running.stage = Stage::Following;
                report(core, name, Progress::CaughtUp(bytes));
            }
            (Ok(_), Stage::CatchingUp(_)) => running.stage = Stage::CatchingUp(size),
            (Ok(bytes), Stage::Closed) => {
                running.stage = Stage::Sent;
                report(core, name, Progress::Sent(bytes));
            }
            (Ok(_), Stage::Following | Stage::Sent) => {}
        }
    };
    core.context
        .on_thread(move |_| link.lock().complete(&commands), end);
}

/// Closes the tail after the last command that was admitted before the pause.
pub(super) fn finish(core: &mut ServerCore, name: JobName) {
    await_commands(core, name, SCRIPT_RESTARTS);
}

fn await_commands(core: &mut ServerCore, name: JobName, restarts: usize) {
    if export(core, name).is_none() {
        return;
    }
    // A core answers after it has taken the view and has sent its earlier commands, so these precede the locks.
    let answer = move |core: &mut ServerCore| {
        if restarts == 0 {
            end_script_grace(core);
        }
        let paused = &node(&mut core.cluster).view.paused;
        core.context
            .engine
            .slots_of_waiting_scripts()
            .any(|slot| paused.contains(slot))
    };
    core.context.ask_each(answer, move |core, await_values| {
        after_running_commands(
            &mut core.context,
            |_| (),
            move |core| match restarts {
                0 => close_tail(core, name),
                // A script that waits for a cold value has its restarts before it.
                _ if await_values.contains(&true) => await_commands(core, name, SCRIPT_RESTARTS),
                _ => await_commands(core, name, restarts - 1),
            },
        );
    });
}

/// Ends the tail with a new copy of the stale keys.
fn close_tail(core: &mut ServerCore, name: JobName) {
    let Some(running) = export(core, name) else {
        return;
    };
    let keys = running.tail.close();
    if keys.is_empty() {
        return running.stage = Stage::Closed;
    }
    let reads = keys
        .iter()
        .flat_map(|key| ["dump", "pexpiretime"].map(|it| own_command(it, DbIndex(0), &[key])));
    core.context
        .apply_as_one(reads.collect(), move |core, replies| {
            let Some(running) = export(core, name) else {
                return;
            };
            for (key, [dump, expiry]) in keys.iter().zip(replies.as_chunks().0) {
                if let Err(why) = running.tail.add_copy(key, dump, expiry) {
                    return fail(core, name, why);
                }
            }
            running.stage = Stage::Closed;
        });
}

pub(super) fn stop(core: &mut ServerCore) {
    if let Some(running) = node(&mut core.cluster).export.take() {
        running.is_stopped.store(true, Ordering::Relaxed);
        core.context
            .process
            .storage
            .saves
            .give_up(|purpose| purpose == Purpose::Slots);
        after_running_commands(
            &mut core.context,
            |shard| shard.log.set_tapped(false),
            |_| (),
        );
    }
}
