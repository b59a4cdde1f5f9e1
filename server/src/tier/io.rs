//! Runs the jobs of a core's tier: reads are passed to the kernel, and all else to threads. A write that allocates blocks would
//! need a thread of the kernel anyway.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::shard::Shard;
use engine::tier::{Done, Job};
use runtime::net::{NetOps, ReadEnd};
use std::fs::File;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};
use storage::tier::file::ShardFile;
use storage::tier::pool::Owner;

/// Number of reads in flight for commands, on a ring. The engine's default suits threads.
const RING_DEPTH: usize = 128;
/// The same with epoll, where each of them may need a thread after all.
const AIO_DEPTH: usize = 32;

/// The I/O of one core's tier.
pub(crate) struct TierIo {
    owner: Arc<Owner>,
    results: mpsc::Receiver<Done>,
    on_threads: usize,
    in_kernel: usize,
    /// The file from which the kernel reads. None if all reads need threads.
    kernel_file: Option<Arc<File>>,
}

impl TierIo {
    /// Gives `core` a tier in `file`.
    pub(crate) fn open(core: &mut ServerCore, file: ShardFile) -> Box<TierIo> {
        super::open(core, file.contents.clone());
        let (sender, results) = mpsc::channel();
        let process = &core.context.process;
        let is_direct = file.on_disk.as_ref().is_some_and(|it| it.is_direct);
        process.storage.tier.is_direct.store(is_direct, Relaxed);
        let owner = Owner {
            file: file.contents,
            results: sender,
            storage: process.storage.clone(),
            core: core.context.me(),
        };
        Box::new(TierIo {
            owner: Arc::new(owner),
            results,
            on_threads: 0,
            in_kernel: 0,
            kernel_file: file.on_disk.map(|it| it.file.clone()),
        })
    }

    /// Chooses the way of reading, once the core has its sockets.
    pub(crate) fn start(&mut self, context: &mut CoreContext, ops: &mut NetOps) {
        let Some(file) = &self.kernel_file else {
            return;
        };
        if let Err(error) = ops.prepare_reads(file) {
            self.kernel_file = None;
            if !context
                .process
                .storage
                .tier
                .reads_on_threads
                .swap(true, Relaxed)
            {
                tracing::info!(
                    "Cold values are read by threads, which is slower. Linux AIO is not available for tier-dir: {error}"
                );
            }
        } else if let Some(tier) = &mut context.engine.shard().tier {
            tier.set_depth(if ops.is_on_epoll() {
                AIO_DEPTH
            } else {
                RING_DEPTH
            });
        }
    }

    /// True while a job runs. Its end must wake the core at once.
    pub(crate) fn is_busy(&self) -> bool {
        self.on_threads + self.in_kernel > 0
    }

    /// Passes the results of finished jobs to the shard.
    #[inline(never)]
    pub(crate) fn finish_jobs(&mut self, context: &mut CoreContext, ops: &mut NetOps) {
        let shard = context.engine.shard();
        for end in ops.finished_reads() {
            self.in_kernel -= 1;
            match end {
                ReadEnd::Done(done) => shard.finish_job(done),
                ReadEnd::WouldBlock(read) => self.run_on_thread(shard, Job::Read(read)),
            }
        }
        while self.on_threads > 0
            && let Ok(done) = self.results.try_recv()
        {
            self.on_threads -= 1;
            shard.finish_job(done);
        }
    }

    /// Starts the jobs that the shard has.
    #[inline(never)]
    pub(crate) fn start_jobs(&mut self, context: &mut CoreContext, ops: &mut NetOps) {
        let shard = context.engine.shard();
        while let Some(tier) = &mut shard.tier
            && let Some(job) = tier.next_job()
        {
            match (job, &self.kernel_file) {
                (Job::Read(read), Some(file)) => {
                    self.in_kernel += 1;
                    ops.read_file(file.clone(), read);
                }
                (job, _) => self.run_on_thread(shard, job),
            }
        }
    }

    fn run_on_thread(&mut self, shard: &mut Shard, job: Job) {
        match self.owner.storage.tier.pool.submit(job, &self.owner) {
            None => self.on_threads += 1,
            Some(job) => shard.finish_job(job.run(&*self.owner.file)),
        }
    }
}
