//! Threads for work that would block a core, such as waiting for the disk or another server, or reading a whole file.
//!
//! A thread that has finished its job waits for the next one until the process ends. Deliberately no thread ends earlier:
//! memory that it frees while it ends would not be counted, see [`super::allocations`].

use parking_lot::Mutex;
use std::io;
use std::sync::mpsc::{SendError, Sender, channel};
use std::sync::{Arc, Weak};

use super::allocations;
use crate::processors;

type Job = Box<dyn FnOnce() + Send>;
type Idle = Mutex<Vec<Sender<Job>>>;

/// A pool of threads, which grows when none is idle.
#[derive(Debug, Default)]
pub struct Workers {
    idle: Arc<Idle>,
    /// Nice value of the threads, from 0 to 19. Threads with 19 have the lowest priority.
    niceness: i32,
}

impl Workers {
    /// Creates a pool of low-priority threads, which yield to the cores and to client programs on the same machine.
    pub fn nice() -> Workers {
        Workers {
            // With this value the threads still get a tenth of a processor while the cores are busy. Data that waits for them
            // takes memory.
            niceness: 10,
            ..Workers::default()
        }
    }

    /// Runs `job` on a thread of the pool, which runs nothing else meanwhile.
    ///
    /// # Errors
    /// The system can't create another thread.
    pub fn run(&self, job: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let mut job: Job = Box::new(job);
        while let Some(worker) = pop(&self.idle) {
            match worker.send(job) {
                Ok(()) => return Ok(()),
                Err(SendError(back)) => job = back,
            }
        }
        let (idle, niceness) = (Arc::downgrade(&self.idle), self.niceness);
        let begin = move || {
            processors::yield_to_others(niceness);
            work(job, &idle)
        };
        crate::thread::spawn("darter-files", begin).map(drop)
    }
}

fn pop(idle: &Idle) -> Option<Sender<Job>> {
    idle.lock().pop()
}

fn work(mut job: Job, idle: &Weak<Idle>) {
    loop {
        job();
        allocations::publish_again();
        let (sender, jobs) = channel();
        let Some(idle) = idle.upgrade() else { return };
        idle.lock().push(sender);
        drop(idle);
        // The channel closes when the process ends and drops the list of idle threads.
        let Ok(next) = crate::thread::receive(&jobs) else {
            return;
        };
        job = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread::{ThreadId, current};

    fn thread_of_a_job(workers: &Workers) -> ThreadId {
        let (sender, id) = channel();
        let job = move || sender.send(current().id()).expect("the test listens");
        workers.run(job).expect("there are threads");
        id.recv().expect("the job runs")
    }

    #[test]
    fn a_thread_does_one_job_after_the_other() {
        let workers = Workers::default();
        let first = thread_of_a_job(&workers);
        while workers.idle.lock().is_empty() {
            std::thread::yield_now();
        }
        assert_eq!(thread_of_a_job(&workers), first);
    }

    #[test]
    fn jobs_do_not_wait_for_each_other() {
        let workers = Workers::default();
        let (release, is_released) = channel::<()>();
        let job = move || assert!(is_released.recv().is_err(), "it only ends");
        workers.run(job).expect("there are threads");
        thread_of_a_job(&workers);
        drop(release);
    }
}
