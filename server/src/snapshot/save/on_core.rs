//! Methods of [`ServerCore`] for `save.rs`, which has the state and its invariants.

use super::{Saving, Then};
use crate::config::topic::memory::EvictionPolicy;
use crate::core::ServerCore;
use crate::core::clock::since_epoch;
use crate::core::exclusive::NO_CLIENT;
use crate::core::waiting::Waiting;
use crate::identity;
use crate::replication::position::Position;
use crate::snapshot::job::{Ended, Job, Outcome, Purpose};
use crate::snapshot::transfer::Transfer;
use crate::snapshot::writer;
use engine::order::{Exclusive, ShardId, ShardTask};
use engine::shard::Shard;
use engine::shard::context::Caller;
use persistence::rdb::format::Version;
use persistence::snapshot::chunk::{Chunk, Encoding, Usage};
use persistence::snapshot::header::Header;
use replication::primary::Content;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};

type Began = Box<dyn FnOnce(&mut ServerCore)>;

/// A snapshot between the request for its locks and its cut.
struct Beginning {
    job: Job,
    transfer: Arc<Transfer>,
    /// Replication position at the cut, if the server has a replication history.
    position: Option<Position>,
    began: Began,
    then: Then,
}

impl ServerCore {
    /// Starts a snapshot. Calls `began` after the cut, and `then` when the snapshot is complete or has failed. Returns false if
    /// another one is running.
    pub fn begin_save(
        &mut self,
        job: Job,
        began: impl FnOnce(&mut ServerCore) + 'static,
        then: impl FnOnce(&mut ServerCore, Ended) + 'static,
    ) -> bool {
        let most = self.settings.snapshot.snapshot_memory_limit;
        let most = most.of(self.settings.memory.maxmemory);
        let Some(transfer) = self.process.saves.claim(job.purpose, self.steady, most) else {
            return false;
        };
        let state = &self.process.replication;
        let has_history = job.purpose.is_dump() && state.primary().backlog().is_some();
        let mut beginning = Beginning {
            job,
            transfer,
            position: None,
            began: Box::new(began),
            then: Box::new(then),
        };
        match self.process.replication.following.is_replica() {
            true => self.pause_stream(|core, position| {
                beginning.position = position;
                core.lock_and_cut(beginning);
            }),
            false if has_history => self.lock_and_cut_history(beginning),
            false => self.lock_and_cut(beginning),
        }
        true
    }

    /// Cuts the data of a primary. With all keys locked, it first completes the replication stream, so that the position in the
    /// header matches the data.
    fn lock_and_cut_history(&mut self, mut beginning: Beginning) {
        self.lock_everything(NO_CLIENT, Caller::default(), |core, exclusive, _| {
            core.complete_log(move |core| {
                let is_last = beginning.job.purpose == Purpose::Final;
                let position = move |core: &mut ServerCore| core.own_position(is_last);
                let core_zero = std::iter::once(ShardId(0));
                core.ask(
                    core_zero,
                    Waiting::NoReply,
                    position,
                    move |core, _, found| {
                        beginning.position = found.first().copied();
                        core.cut(exclusive, beginning);
                    },
                );
            });
        });
    }

    fn lock_and_cut(&mut self, beginning: Beginning) {
        self.lock_everything(NO_CLIENT, Caller::default(), |core, exclusive, _| {
            core.cut(exclusive, beginning);
        });
    }

    /// Cuts every shard. The caller holds the locks of all keys.
    fn cut(&mut self, exclusive: Exclusive, mut beginning: Beginning) {
        let (sender, chunks) = mpsc::channel();
        let has_keys = beginning.job.content == Content::Everything;
        let cut = Cutting {
            has_keys,
            transfer: beginning.transfer.clone(),
            encoding: self.encoding(),
            at_cut: beginning.job.at_cut.take(),
            sender,
        };
        if beginning.job.purpose.keeps_locks() {
            let cores = self.process.all_cores();
            let task = move |core: &mut ServerCore| {
                let me = core.me();
                cut.clone().run(core.engine.shard(), me);
            };
            self.ask(cores, Waiting::NoReply, task, move |core, _, _| {
                core.start_writer(beginning, chunks, Some(exclusive));
            });
        } else {
            let task = |shard| {
                let cut = cut.clone();
                Some(ShardTask::new(move |on, _| cut.run(on, shard)))
            };
            self.unlock_everything(exclusive, task, move |core| {
                core.start_writer(beginning, chunks, None);
            });
        }
    }

    fn encoding(&self) -> Encoding {
        let usage = match self.settings.memory.maxmemory_policy {
            EvictionPolicy::AllkeysLru | EvictionPolicy::VolatileLru => Usage::Idle(self.now),
            EvictionPolicy::AllkeysLfu | EvictionPolicy::VolatileLfu => Usage::Frequency,
            _ => Usage::None,
        };
        Encoding {
            version: Version(self.settings.snapshot.rdb_version),
            compresses: self.settings.snapshot.rdbcompression,
            usage,
        }
    }

    /// Starts the writer thread after all shards have been cut.
    fn start_writer(
        &mut self,
        beginning: Beginning,
        chunks: mpsc::Receiver<Chunk>,
        locks: Option<Exclusive>,
    ) {
        let Beginning {
            job,
            transfer,
            position,
            began,
            then,
        } = beginning;
        self.statistics.counts.forks += u64::from(job.purpose.is_in_background());
        self.process.saves.was_cut(transfer.cut().keys());
        if self.process.replication.following.is_replica() && position.is_some() {
            self.resume_stream();
        }
        let header = self.header(&job, &transfer, position);
        let (process, me, for_thread) = (self.process.clone(), self.me(), transfer.clone());
        let work = move || {
            // The thread frees buffers that cores have allocated, so it reports its memory use after each chunk.
            let mut chunks = chunks.iter().inspect(|_| process.budget.note_thread());
            let (disk, destination) = (&*process.disk, job.destination);
            let outcome = writer::write(disk, destination, &header, &mut chunks, &for_thread);
            for_thread.end(outcome);
            process.wake(me);
        };
        if let Err(error) = self.process.writers.run(work) {
            tracing::warn!("Can't save in background: {error}");
            transfer.give_up();
            transfer.end(Outcome::Failed);
        }
        self.snapshot.saving.push(Saving {
            transfer,
            locks,
            then,
        });
        began(self);
    }

    fn header(&self, job: &Job, transfer: &Transfer, position: Option<Position>) -> Header {
        let since = since_epoch();
        let mut aux = vec![
            ("redis-ver", identity::REDIS_VERSION.to_owned()),
            ("redis-bits", usize::BITS.to_string()),
            ("ctime", since.as_secs().to_string()),
            ("used-mem", self.process.budget.total().to_string()),
            (
                "aof-base",
                u8::from(job.purpose == Purpose::Rewrite).to_string(),
            ),
        ];
        aux.extend(position.into_iter().flat_map(Position::aux));
        let functions = match job.content {
            Content::Nothing => Vec::new(),
            Content::Everything | Content::Functions => self.process.libraries.sources(),
        };
        Header {
            version: transfer.cut().version(self.settings.snapshot.rdb_version),
            aux,
            functions,
            databases: transfer.cut().databases(),
        }
    }

    /// Ends the snapshots of this core whose writer and walks have finished, and calls their callbacks.
    pub(crate) fn end_saves(&mut self) {
        if self.snapshot.saving.is_empty() {
            return;
        }
        let ended = |saving: &mut Saving| saving.transfer.outcome().is_some();
        let ended: Vec<Saving> = self.snapshot.saving.extract_if(.., ended).collect();
        for saving in ended {
            let Some(outcome) = saving.transfer.outcome() else {
                continue;
            };
            self.process.saves.ended(outcome, self.now, self.steady);
            let locks = saving.locks;
            (saving.then)(self, Ended { outcome, locks });
        }
    }
}

/// Work on each shard at the cut.
#[derive(Clone)]
struct Cutting {
    has_keys: bool,
    transfer: Arc<Transfer>,
    encoding: Encoding,
    at_cut: Option<crate::snapshot::job::AtCut>,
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
