//! Cores that wake each other: no message is slept through, whoever is how fast.

use runtime::clock::Instant;
use runtime::event_loop::{CoreId, CoreSpec, CoreTask, Next, run_cores};
use runtime::lending::Peers;
use runtime::net::{NetEvent, NetOps};
use runtime::park::Waker;
use rustix::thread::{CpuSet, sched_getaffinity};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A ring of cores that pass a growing number on: core i waits for its box to change.
struct Relay {
    boxes: Arc<Vec<AtomicU64>>,
    core: usize,
    next: Waker,
    seen: u64,
    last: u64,
}

impl Relay {
    fn inbox(&self) -> u64 {
        self.boxes[self.core].load(Ordering::Acquire)
    }
}

impl CoreTask for Relay {
    fn on_event(&mut self, _ops: &mut NetOps, _event: NetEvent<'_>) {}

    fn tick(&mut self, _ops: &mut NetOps, _now: Instant, _: &Peers<Self>) -> Next {
        let number = self.inbox();
        if number != self.seen {
            self.seen = number;
            let next = (self.core + 1) % self.boxes.len();
            self.boxes[next].store(number + 1, Ordering::Release);
            self.next.wake();
        }
        if self.seen >= self.last {
            Next::Stop
        } else {
            Next::Park(None)
        }
    }

    fn has_mail(&self) -> bool {
        self.inbox() != self.seen
    }
}

fn relay(cores: u16, spin: u32, last: u64) {
    let mut spec = CoreSpec::new(cores).unwrap();
    spec.spin = spin;
    let boxes: Arc<Vec<AtomicU64>> = Arc::new((0..cores).map(|_| AtomicU64::new(0)).collect());
    let wakers = spec.wakers().to_vec();
    let first = (boxes.clone(), wakers[0].clone());
    let make = move |core: CoreId| {
        let core = usize::from(core.0);
        let next = wakers[(core + 1) % wakers.len()].clone();
        Relay {
            boxes: boxes.clone(),
            core,
            next,
            seen: 0,
            last,
        }
    };
    let handles = run_cores(spec, make).unwrap();
    first.0[0].store(1, Ordering::Release);
    first.1.wake();
    handles.join().unwrap();
}

#[test]
fn no_message_is_slept_through() {
    relay(2, 0, 20_000);
    relay(2, 2, 10_000);
    relay(4, 1, 10_000);
}

/// Parks to a deadline.
struct Clock {
    start: Instant,
    ticks: u32,
}

impl CoreTask for Clock {
    fn on_event(&mut self, _ops: &mut NetOps, _event: NetEvent<'_>) {}

    fn tick(&mut self, _ops: &mut NetOps, now: Instant, _: &Peers<Self>) -> Next {
        self.ticks += 1;
        let end = self.start + Duration::from_millis(200);
        if now < end {
            return Next::Park(Some(end));
        }
        assert!(now < end + Duration::from_millis(150), "woken late");
        assert!(self.ticks < 60, "{} ticks in one sleep", self.ticks);
        Next::Stop
    }

    fn has_mail(&self) -> bool {
        false
    }
}

#[test]
fn a_deadline_ends_the_sleep() {
    let make = move |_| Clock {
        start: Instant::now(),
        ticks: 0,
    };
    run_cores(CoreSpec::new(1).unwrap(), make)
        .unwrap()
        .join()
        .unwrap();
}

/// Ends at once.
struct Hasty;

impl CoreTask for Hasty {
    fn on_event(&mut self, _ops: &mut NetOps, _event: NetEvent<'_>) {}

    fn tick(&mut self, _ops: &mut NetOps, _now: Instant, _: &Peers<Self>) -> Next {
        Next::Stop
    }

    fn has_mail(&self) -> bool {
        false
    }
}

#[test]
fn a_core_that_cannot_be_made_is_a_start_error() {
    let refused = run_cores(CoreSpec::new(2).unwrap(), |core: CoreId| -> Hasty {
        assert!(core.0 != 1, "no such shard");
        Hasty
    });
    let text = refused
        .map(drop)
        .expect_err("core 1 cannot start")
        .to_string();
    assert!(
        text.contains("core 1") && text.contains("no such shard"),
        "{text}"
    );
}

#[test]
fn cores_stay_on_the_processors_they_are_given() {
    let own = sched_getaffinity(None).unwrap();
    let last = (0..CpuSet::MAX_CPU).rfind(|processor| own.is_set(*processor));
    let last = last.expect("this test runs somewhere");
    let mut spec = CoreSpec::new(2).unwrap();
    spec.processors = vec![last];
    let make = move |_| {
        let given = sched_getaffinity(None).unwrap();
        assert!(given.count() == 1 && given.is_set(last), "{given:?}");
        Hasty
    };
    run_cores(spec, make).unwrap().join().unwrap();
}
