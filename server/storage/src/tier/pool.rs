//! The threads that run the tier's jobs for all cores. Each kind of job has threads of its own, so
//! that reads go on while writes hang, and don't wait for the encoding of large values.

use crate::Storage;
use config::resources::available_threads;
use engine::order::ShardId;
use engine::tier::{Job, JobResult, TierFiles};
use parking_lot::Mutex;
use runtime::thread::Condvar;
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock, mpsc};

/// Number of threads that the pool may have however few the cores are.
const USUAL_THREADS: u64 = 12;

/// The files, and the way back for the results of a core's jobs.
pub struct Owner {
    /// The files on which the jobs run.
    pub files: TierFiles,
    /// Receives the finished jobs.
    pub results: mpsc::Sender<JobResult>,
    /// The state of the server that the core belongs to.
    pub storage: Arc<Storage>,
    /// The core to wake after each job.
    pub core: ShardId,
}

/// Threads are started as jobs need them, and kept until the process ends. The engine bounds the
/// jobs of each shard, and so the queues.
#[derive(Default)]
pub struct Pool {
    reads: Arc<Lane>,
    writes: Arc<Lane>,
    computations: Arc<Lane>,
    max_threads: OnceLock<u64>,
}

#[derive(Default)]
struct Lane {
    queue: Mutex<Queue>,
    has_job: Condvar,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<(Job, Arc<Owner>)>,
    threads: u64,
    idle: usize,
}

impl Pool {
    /// Queues a job. Returns it if the system allows no thread for it.
    pub fn submit(&self, job: Job, owner: &Arc<Owner>) -> Option<Job> {
        let max_threads = self.max_threads.get_or_init(|| {
            let wanted = USUAL_THREADS.max(owner.storage.threads.cores.into());
            wanted.min(available_threads() / 4)
        });
        let (lane, max_threads) = match job {
            Job::Read(_) | Job::ReadPiece(..) => (&self.reads, max_threads / 2),
            Job::Write(..) | Job::Discard(_) => (&self.writes, max_threads / 4),
            Job::Compute(_) => (&self.computations, max_threads / 4),
        };
        let mut queue = lane.queue.lock();
        if queue.jobs.len() >= queue.idle && queue.threads < max_threads.max(1) {
            let lane = lane.clone();
            let thread = runtime::thread::spawn("darter-tier", move || lane.work());
            queue.threads += u64::from(thread.is_ok());
        }
        if queue.threads == 0 {
            return Some(job);
        }
        queue.jobs.push_back((job, owner.clone()));
        drop(queue);
        lane.has_job.notify_one();
        None
    }
}

impl Lane {
    fn work(&self) {
        loop {
            let mut queue = self.queue.lock();
            let Some((job, owner)) = queue.jobs.pop_front() else {
                queue.idle += 1;
                self.has_job.wait(&mut queue);
                queue.idle -= 1;
                continue;
            };
            drop(queue);
            let done = job.run(&owner.files);
            owner.storage.threads.allocations.note_thread();
            if owner.results.send(done).is_ok() {
                owner.storage.threads.wake(owner.core);
            }
        }
    }
}
