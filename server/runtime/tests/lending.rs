//! Loans between real threads: core 0 hands numbered jobs to core 1, and runs them itself whenever it may.

use runtime::allocator::thread_allocated;
use runtime::clock::Instant;
use runtime::event_loop::{CoreId, CoreSpec, CoreTask, Next, run_cores};
use runtime::lending::{Peers, Taking};
use runtime::net::{NetEvent, NetOps};
use runtime::park::Waker;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

/// Bytes that each job allocates and keeps: a size class of the allocator.
const BLOCK: usize = 4096;

#[derive(Default)]
struct Counts {
    sent: AtomicU64,
    done: AtomicU64,
    loans: AtomicU64,
    /// Growth of each core's memory from its first to its last tick.
    grown: [AtomicI64; 2],
}

struct Worker {
    core: usize,
    jobs: u64,
    /// Result of a loan. With [`Loan::WorkLeft`], only a tick of the owner reports the job as done.
    loan: Loan,
    counts: Arc<Counts>,
    other: Waker,
    kept: Vec<Vec<u8>>,
    allocated: Option<i64>,
}

impl Worker {
    fn work(&mut self) {
        let sent = self.counts.sent.load(SeqCst) as usize;
        self.kept.resize_with(sent, || vec![1; BLOCK]);
    }

    fn report(&self) {
        self.counts.done.store(self.kept.len() as u64, SeqCst);
        self.other.wake();
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loan {
    Complete,
    WorkLeft,
    Refused,
}

impl CoreTask for Worker {
    fn on_event(&mut self, _ops: &mut NetOps, _event: NetEvent<'_>) {}

    fn tick(&mut self, _ops: &mut NetOps, _now: Instant, peers: &Peers<Self>) -> Next {
        let before = *self.allocated.get_or_insert_with(thread_allocated);
        if self.core == 1 {
            self.work();
            self.report();
        }
        if self.counts.done.load(SeqCst) == self.jobs {
            self.counts.grown[self.core].store(thread_allocated() - before, SeqCst);
            self.other.notify();
            return Next::Stop;
        }
        if self.core == 0 && self.has_mail() {
            // Most jobs meet the other core at any point of its loop. Some are sure to find it asleep.
            let job = self.counts.sent.load(SeqCst);
            while job.is_multiple_of(16) && !self.other.is_asleep() {
                std::thread::sleep(Duration::from_micros(50));
            }
            self.counts.sent.store(job + 1, SeqCst);
            match peers.borrow(CoreId(1), Taking::Resting) {
                Some(mut lent) if self.loan != Loan::Refused => {
                    self.counts.loans.fetch_add(1, SeqCst);
                    lent.with(Worker::work);
                    if self.loan == Loan::Complete {
                        lent.with(|lender| lender.report());
                    }
                    lent.give_back(self.loan == Loan::WorkLeft);
                }
                _ => self.other.wake(),
            }
        }
        Next::Park(None)
    }

    fn has_mail(&self) -> bool {
        let sent = self.counts.sent.load(SeqCst);
        match self.core {
            0 => self.counts.done.load(SeqCst) == sent,
            _ => sent > self.kept.len() as u64,
        }
    }
}

/// Runs all jobs. No core has a deadline, so a lost wake-up would make this hang.
fn run(jobs: u64, loan: Loan) -> Arc<Counts> {
    let (spec, counts) = (CoreSpec::new(2).unwrap(), Arc::new(Counts::default()));
    let (wakers, shared) = (spec.wakers().to_vec(), counts.clone());
    let make = move |core: CoreId| Worker {
        core: core.0.into(),
        jobs,
        loan,
        counts: shared.clone(),
        other: wakers[1 - usize::from(core.0)].clone(),
        kept: Vec::with_capacity(jobs as usize),
        allocated: None,
    };
    run_cores(spec, make).unwrap().join().unwrap();
    counts
}

#[test]
fn no_job_is_lost_and_its_memory_counts_for_the_owner() {
    const JOBS: u64 = 5000;
    for loan in [Loan::Complete, Loan::WorkLeft, Loan::Refused] {
        let counts = run(JOBS, loan);
        assert_eq!(counts.loans.load(SeqCst) > 0, loan != Loan::Refused);
        let blocks = counts
            .grown
            .each_ref()
            .map(|it| it.load(SeqCst) / BLOCK as i64);
        assert_eq!(blocks, [0, JOBS as i64], "{loan:?}");
    }
}
