//! Runs the jobs of a core's tier: reads are passed to the kernel, and all else to threads. A write that allocates blocks would
//! need a thread of the kernel anyway.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::shard::Shard;
use engine::tier::{Job, JobResult, TierFiles};
use runtime::net::{NetOps, ReadEnd};
use std::fs::File;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};
use storage::tier::file::PartitionFile;
use storage::tier::pool::Owner;

/// Number of reads in flight for commands, on a ring. The engine's default suits threads.
const RING_DEPTH: usize = 128;
/// The same with epoll, where each of them may need a thread after all.
const AIO_DEPTH: usize = 32;

/// The I/O of one core's tier.
pub(crate) struct TierIo {
    owner: Arc<Owner>,
    results: mpsc::Receiver<JobResult>,
    on_threads: usize,
    in_kernel: usize,
    /// By partition: the file from which the kernel reads. Empty if all reads need threads.
    kernel_files: Vec<Arc<File>>,
}

impl TierIo {
    /// Gives `core` a tier in the files of the partitions.
    pub(crate) fn open(core: &mut ServerCore, files: &[PartitionFile]) -> Box<TierIo> {
        let contents: TierFiles = files.iter().map(|file| file.contents.clone()).collect();
        super::open(core, contents.clone());
        let on_disk = files.iter().map_while(|file| file.on_disk.as_ref());
        let (sender, results) = mpsc::channel();
        let process = &core.context.process;
        let is_direct = on_disk.clone().any(|disk| disk.is_direct);
        process.storage.tier.is_direct.store(is_direct, Relaxed);
        let owner = Owner {
            files: contents,
            results: sender,
            storage: process.storage.clone(),
            core: core.context.me(),
        };
        Box::new(TierIo {
            owner: Arc::new(owner),
            results,
            on_threads: 0,
            in_kernel: 0,
            kernel_files: on_disk.map(|disk| disk.file.clone()).collect(),
        })
    }

    /// Chooses the way of reading, once the core has its sockets.
    pub(crate) fn start(&mut self, context: &mut CoreContext, ops: &mut NetOps) {
        // All files are in one directory, so any of them shows what the kernel allows.
        let Some(file) = self.kernel_files.get(context.me().index()) else {
            return;
        };
        if let Err(error) = ops.prepare_reads(file) {
            self.kernel_files.clear();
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
            match job {
                Job::Read(read) if !self.kernel_files.is_empty() => {
                    self.in_kernel += 1;
                    ops.read_file(self.kernel_files[read.partition.index()].clone(), read);
                }
                job => self.run_on_thread(shard, job),
            }
        }
    }

    fn run_on_thread(&mut self, shard: &mut Shard, job: Job) {
        match self.owner.storage.tier.pool.submit(job, &self.owner) {
            None => self.on_threads += 1,
            Some(job) => shard.finish_job(job.run(&self.owner.files)),
        }
    }
}
