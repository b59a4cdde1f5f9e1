//! Cores: one thread per shard, with its sockets and its event loop.
//!
//! Each iteration of the loop is a turn of the sockets (submit, reap, events) followed by the task's tick. A core whose task
//! parks sleeps until an event of a socket, a message of another core, or the task's deadline.

use super::address_space;
use super::allocator;
use super::lending::{Owner, Peers};
use super::net::{Net, NetConfig, NetDriver, NetEvent, NetOps, Wait};
use super::park::Waker;
use super::probe::{self, SHORT_RING, StartError};
use super::processors;
use super::thread::{self, Point};
use crate::clock::Instant;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;

/// Period in which the sockets free unused memory.
const RELEASE_PERIOD: Duration = Duration::from_millis(200);

/// Longest time for which a core polls before it sleeps: about what a sleep and its wake-up take.
const LONGEST_POLL: Duration = Duration::from_micros(50);

/// Number of a core and its shard, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct CoreId(pub u16);

/// Work of a core. All methods run on the core's own thread.
pub trait CoreTask: Send + Sized + 'static {
    /// Called before the first turn, to open listeners.
    fn on_start(&mut self, ops: &mut NetOps) {
        let _ = ops;
    }

    /// Handles an event of a socket.
    fn on_event(&mut self, ops: &mut NetOps, event: NetEvent<'_>);

    /// Called after the events of a turn. `now` is read once per tick.
    fn tick(&mut self, ops: &mut NetOps, now: Instant, peers: &Peers<Self>) -> Next;

    /// True if the events since the last tick changed nothing that a tick would handle. After a tick that returned
    /// [`Next::Park`], the core then skips ticks until the deadline, as if it slept.
    fn is_settled(&self) -> bool {
        false
    }

    /// True if another core has sent something. The core calls this between announcing that it sleeps and sleeping, so it must
    /// check the queues themselves.
    fn has_mail(&self) -> bool;

    /// Counts time that the core has spent in [`Next::Poll`] or [`Next::Spin`], which is no work.
    fn count_polling(&mut self, _span: Duration) {}
}

/// Action of a core after a tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Continue without waiting: there is more to do.
    Again,
    /// Sleep until an event or the deadline.
    Park(Option<Instant>),
    /// As `Park`, but stay awake for a moment first, as mail is about to arrive. Its sender then needs no system call.
    Poll(Instant),
    /// Sleep until another core or thread wakes this one, or until the deadline. Events of sockets don't wake it.
    Doze(Instant),
    /// As `Doze`, but keep the processor. The deadline has to be near.
    Spin(Instant),
    /// Sleep until this number of socket events, or until the deadline. All messages of other cores count as one event.
    Gather(u32, Instant),
    /// End the core. Buffers passed to `send` are submitted once more, but not waited for.
    Stop,
}

/// System interface for the sockets of all cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backend {
    /// io_uring, or epoll on each core for which the kernel refuses it.
    Auto,
    /// The given driver, without a fallback.
    Only(NetDriver),
}

/// Number and settings of the cores.
#[derive(Clone, Debug)]
pub struct CoreSpec {
    wakers: Arc<[Waker]>,
    /// Settings of each core's sockets, except for the driver.
    pub net: NetConfig,
    /// Choice between io_uring and epoll.
    pub backend: Backend,
    /// Processors to which the cores are pinned in turn, starting again from the first if there are more cores. If empty, the
    /// system places the cores; see [`super::processors`].
    pub processors: Vec<usize>,
    /// Number of empty turns before a core sleeps.
    pub spin: u32,
    /// Called on the thread of a running core that has failed. Whoever waits for that core would wait for ever.
    pub on_failure: fn(&CoreError),
}

impl CoreSpec {
    /// Default settings for `cores` cores, at least one.
    ///
    /// # Errors
    /// No file descriptors are left.
    pub fn new(cores: u16) -> std::io::Result<Self> {
        let wakers = (0..cores.max(1))
            .map(|_| Waker::new())
            .collect::<Result<Vec<_>, _>>()?;
        let mut net = NetConfig::default();
        let affordable =
            address_space::room_for_buffers() / (wakers.len() * net.buffer_bytes) as u64;
        net.buffers_most = 1
            << affordable
                .clamp(net.buffers_first.into(), net.buffers_most.into())
                .ilog2();
        Ok(CoreSpec {
            wakers: wakers.into(),
            net,
            backend: Backend::Auto,
            processors: Vec::new(),
            spin: 2,
            on_failure: |_| {},
        })
    }

    /// Number of cores.
    pub fn cores(&self) -> usize {
        self.wakers.len()
    }

    /// Wakers of all cores by core ID, for the mesh, which is built before the cores run.
    pub fn wakers(&self) -> &[Waker] {
        &self.wakers
    }
}

/// Number of processors available to this process: those of its affinity mask, or fewer by `server_cpulist` or a quota.
pub fn available_cores() -> usize {
    simulated!(|machine| machine.available_processors());
    processors::count()
}

/// Handles of the running cores.
pub struct CoreHandles<T> {
    peers: Arc<Peers<T>>,
    threads: Vec<JoinHandle<()>>,
    news: mpsc::Receiver<News>,
    stopper: Stopper,
    on_epoll: usize,
}

/// Stops all cores; may be used from any thread.
#[derive(Clone, Debug)]
pub struct Stopper {
    stop: Arc<AtomicBool>,
    wakers: Arc<[Waker]>,
}

impl Stopper {
    /// Makes every core end after its current tick.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::SeqCst);
        for waker in &*self.wakers {
            waker.wake();
        }
    }
}

/// Failure of a core.
#[derive(Debug)]
pub struct CoreError {
    /// The core that failed.
    pub core: CoreId,
    /// Error or panic message, in one line.
    pub cause: String,
}

impl std::fmt::Display for CoreError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "core {} failed: {}", self.core.0, self.cause)
    }
}

impl std::error::Error for CoreError {}

#[derive(Debug)]
enum News {
    Running(Sockets),
    Ended(Result<(), CoreError>),
}

/// Driver of a core's sockets.
#[derive(Debug)]
enum Sockets {
    OnRing,
    /// epoll. Holds the reason if io_uring was tried first.
    OnEpoll(Option<String>),
}

/// Starts a thread for each core of `spec`, creates its task there, and returns once all of them run.
///
/// # Errors
/// This machine refuses something the cores need, or a core failed during its start. Then no core is left running.
pub fn run_cores<T: CoreTask>(
    mut spec: CoreSpec,
    make: impl Fn(CoreId) -> T + Send + Clone + 'static,
) -> Result<CoreHandles<T>, StartError> {
    let (entries, mut refused) = find_room(&spec)?;
    spec.net.driver = entries.map_or(NetDriver::Epoll, |_| NetDriver::IoUring);
    spec.net.entries = entries.unwrap_or(spec.net.entries);
    let mut processors = spec.processors.iter().copied().cycle();
    let peers = Arc::new(Peers::new(spec.wakers()));
    let (sender, news) = mpsc::channel();
    let starting = Arc::new(AtomicUsize::new(spec.cores()));
    let stopper = Stopper {
        stop: Arc::new(AtomicBool::new(false)),
        wakers: spec.wakers.clone(),
    };
    let mut handles = CoreHandles {
        peers: peers.clone(),
        threads: Vec::new(),
        news,
        stopper,
        on_epoll: 0,
    };
    for index in 0..spec.cores() {
        let core_thread = CoreThread {
            core: CoreId(index as u16),
            processor: processors.next(),
            spec: spec.clone(),
            stop: handles.stopper.stop.clone(),
            news: sender.clone(),
            starting: starting.clone(),
        };
        let (make, peers) = (make.clone(), peers.clone());
        let run = move || core_thread.run_and_report(make, &peers);
        match thread::spawn_joinable(&format!("darter-{index}"), Box::new(run)) {
            Ok((_, handle)) => handles.threads.extend(handle),
            Err(error) => {
                handles.abandon();
                return Err(StartError::Thread(error));
            }
        }
    }
    drop(sender);
    // Every core reports that it runs before it reports its end.
    let mut running = 0;
    while running < spec.cores() {
        match thread::receive(&handles.news) {
            Ok(News::Running(sockets)) => {
                running += 1;
                if let Sockets::OnEpoll(why) = sockets {
                    handles.on_epoll += 1;
                    refused = refused.or(why);
                }
            }
            Ok(News::Ended(Ok(()))) => {}
            Ok(News::Ended(Err(error))) => {
                handles.abandon();
                return Err(StartError::Core(error));
            }
            Err(mpsc::RecvError) => break,
        }
    }
    if let Some(why) = refused {
        let warn = spec.net.warn;
        warn(&format!(
            "{why}. Until then {} of {} cores use epoll, a little slower; `io-backend epoll` silences this",
            handles.on_epoll,
            spec.cores()
        ));
    }
    Ok(handles)
}

/// Chooses the number of entries of each ring. None if no core gets a ring, with the reason unless epoll was requested.
///
/// # Errors
/// io_uring is required, but not available.
fn find_room(spec: &CoreSpec) -> Result<(Option<u32>, Option<String>), StartError> {
    simulated!(|_| Ok((Some(spec.net.entries), None)));
    match (spec.backend, || {
        probe::check(spec.cores(), spec.net.entries)
    }) {
        (Backend::Only(NetDriver::Epoll), _) => Ok((None, None)),
        (Backend::Only(NetDriver::IoUring), check) => Ok((Some(check()?), None)),
        (Backend::Auto, check) => match check() {
            Ok(entries) => Ok((Some(entries), None)),
            // The limit suffices for the rings of some cores.
            Err(StartError::Memlock { .. }) => Ok((Some(spec.net.entries.min(SHORT_RING)), None)),
            Err(why) => Ok((None, Some(why.to_string()))),
        },
    }
}

impl<T> CoreHandles<T> {
    /// The tasks of the cores, which other threads can borrow.
    pub fn peers(&self) -> Arc<Peers<T>> {
        self.peers.clone()
    }

    /// Handle to stop the cores from another thread.
    pub fn stopper(&self) -> Stopper {
        self.stopper.clone()
    }

    /// Waits until all cores have ended. If one fails, the others are stopped.
    ///
    /// # Errors
    /// The first error or panic of a core.
    pub fn join(self) -> Result<(), CoreError> {
        let mut outcome = Ok(());
        while let Ok(news) = thread::receive(&self.news) {
            if let News::Ended(Err(error)) = news {
                self.stopper.stop();
                outcome = outcome.and(Err(error));
            }
        }
        for thread in self.threads {
            // Its panic, if any, was already reported.
            let _ = thread.join();
        }
        outcome
    }

    fn abandon(self) {
        self.stopper.stop();
        // The caller reports the error that led here.
        let _ = self.join();
    }
}

/// Parameters of a core's thread.
struct CoreThread {
    core: CoreId,
    processor: Option<usize>,
    spec: CoreSpec,
    stop: Arc<AtomicBool>,
    news: mpsc::Sender<News>,
    /// Number of cores that have no task yet.
    starting: Arc<AtomicUsize>,
}

impl CoreThread {
    fn run_and_report<T: CoreTask>(self, make: impl Fn(CoreId) -> T, peers: &Peers<T>) {
        // A simulated core's panic is not caught, so that the test fails at once.
        simulated!(|_| self.run(make, peers).expect("simulated sockets don't fail"));
        let outcome = std::panic::catch_unwind(AssertUnwindSafe(|| self.run(make, peers)));
        let cause = match outcome {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(panic) => Some(format!("panic: {}", panic_text(&*panic))),
        };
        let ended = cause.map_or(Ok(()), |cause| {
            Err(CoreError {
                core: self.core,
                cause,
            })
        });
        if let Err(error) = &ended
            && self.starting.load(Ordering::Acquire) == 0
        {
            (self.spec.on_failure)(error);
        }
        // The receiver is gone if the handles were dropped.
        let _ = self.news.send(News::Ended(ended));
    }

    /// Creates the sockets, on io_uring if possible.
    fn net(&self) -> std::io::Result<(Net, Sockets)> {
        let mut config = self.spec.net.clone();
        let mut refused = None;
        if config.driver == NetDriver::IoUring {
            match probe::patiently(|| Net::new(&config)) {
                Ok(net) => return Ok((net, Sockets::OnRing)),
                Err(error) if self.spec.backend == Backend::Auto => {
                    refused = Some(self.explain(error).to_string());
                }
                Err(error) => return Err(self.explain(error)),
            }
        }
        config.driver = NetDriver::Epoll;
        Ok((Net::new(&config)?, Sockets::OnEpoll(refused)))
    }

    fn run<T: CoreTask>(
        &self,
        make: impl Fn(CoreId) -> T,
        peers: &Peers<T>,
    ) -> std::io::Result<()> {
        self.use_processor_and_arena();
        let (mut net, sockets) = self.net()?;
        let waker = self.spec.wakers[usize::from(self.core.0)].clone();
        net.ops().watch(waker.eventfd());
        let mut task = make(self.core);
        task.on_start(net.ops());
        let _ = self.news.send(News::Running(sockets));
        self.await_others();
        let (spin, now) = (self.spec.spin, Instant::now());
        EventLoop {
            net,
            owner: Owner::new(peers, self.core, task),
            peers,
            lends: self.spec.cores() > 1 || crate::clock::is_simulated(),
            waker,
            stop: &self.stop,
            spin,
            idle: 0,
            now,
            rest: None,
            polls_since: None,
        }
        .drive()
    }

    /// Keeps a core from serving clients until all cores have started. Their figures would be missing.
    fn await_others(&self) {
        self.starting.fetch_sub(1, Ordering::Release);
        while self.starting.load(Ordering::Acquire) > 0 && !self.stop.load(Ordering::Relaxed) {
            // Most servers begin with core 0 alone, and the polls of many others would slow the start.
            thread::sleep(Duration::from_micros(if self.core.0 == 0 {
                200
            } else {
                2000
            }));
        }
    }

    fn explain(&self, error: std::io::Error) -> std::io::Error {
        std::io::Error::other(probe::explain(error, self.spec.cores()).to_string())
    }

    fn use_processor_and_arena(&self) {
        simulated!(|machine| machine.running().core.set(Some(self.core)));
        if let Some(processor) = self.processor
            && let Err(error) = processors::stay_on(processor)
        {
            // The core can run on any processor.
            let warn = self.spec.net.warn;
            warn(&format!(
                "Core {} can't be pinned to processor {processor}: {error}",
                self.core.0
            ));
        }
        allocator::use_own_arena();
    }
}

struct EventLoop<'a, T> {
    net: Net,
    owner: Owner<'a, T>,
    peers: &'a Peers<T>,
    /// True if there are other cores that could borrow the task, or a simulation that looks at the task.
    lends: bool,
    waker: Waker,
    stop: &'a AtomicBool,
    spin: u32,
    /// Number of consecutive turns without events.
    idle: u32,
    /// End of the last turn.
    now: Instant,
    /// Result of the last tick if the core may sleep after it.
    rest: Option<Next>,
    /// The time at which the core has begun to poll.
    polls_since: Option<Instant>,
}

impl<T: CoreTask> EventLoop<'_, T> {
    #[inline(never)]
    fn drive(mut self) -> std::io::Result<()> {
        let mut wait = Wait::No;
        let mut next_release = self.now + RELEASE_PERIOD;
        while !self.stop.load(Ordering::Relaxed) {
            let happened = self.turn(wait)?;
            self.idle = if happened == 0 {
                self.idle.saturating_add(1)
            } else {
                0
            };
            let now = Instant::now();
            self.net.note_end_of_turn(now);
            let before = std::mem::replace(&mut self.now, now);
            if now >= next_release {
                self.net.release_unused();
                next_release = now + RELEASE_PERIOD;
            }
            let rest = self.rest.filter(|rest| self.is_resting(*rest));
            let next = match rest {
                Some(rest) => rest,
                None => {
                    self.end_polling(if happened == 0 { now } else { before });
                    self.waker.begin_tick();
                    self.owner.task().tick(self.net.ops(), now, self.peers)
                }
            };
            thread::may_interrupt(Point::AfterTick);
            self.rest = matches!(next, Next::Park(_) | Next::Poll(_)).then_some(next);
            wait = match next {
                Next::Stop => break,
                Next::Again => Wait::No,
                Next::Park(_) if self.idle < self.spin => Wait::No,
                Next::Park(until) => Wait::Until(until),
                // The turn that sends the replies of the tick is work.
                Next::Poll(_) if rest.is_none() => Wait::No,
                Next::Poll(until) => self.poll(until),
                Next::Spin(until) => self.spin(until)?,
                Next::Doze(until) => self.doze(until)?,
                Next::Gather(least, until) => {
                    Wait::Gather(least, until.saturating_duration_since(now))
                }
            };
        }
        self.turn(Wait::No).map(drop)
    }

    /// True if a tick would find nothing new: no event that concerns it, no message, and the deadline is not reached.
    fn is_resting(&mut self, rest: Next) -> bool {
        let is_early = match rest {
            Next::Park(until) => until.is_none_or(|until| self.now < until),
            Next::Poll(until) => self.now < until,
            _ => false,
        };
        let task = self.owner.task();
        is_early && task.is_settled() && !self.waker.is_notified() && !task.has_mail()
    }

    /// Lets a moment pass, in which others can borrow the task. Turns into a sleep after [`LONGEST_POLL`].
    fn poll(&mut self, until: Instant) -> Wait {
        if self.now - *self.polls_since.get_or_insert(self.now) < LONGEST_POLL {
            self.owner.lend(true);
            thread::spin_briefly();
            return Wait::No;
        }
        self.end_polling(self.now);
        self.rest = Some(Next::Park(Some(until)));
        Wait::Until(Some(until))
    }

    #[inline]
    fn end_polling(&mut self, end: Instant) {
        if let Some(since) = self.polls_since.take() {
            self.owner.task().count_polling(end - since);
        }
    }

    /// Sends the replies of the tick, and then polls for mail without watching the sockets.
    fn spin(&mut self, until: Instant) -> std::io::Result<Wait> {
        self.owner.lend(false);
        self.net.submit()?;
        let began = Instant::now();
        let mut now = began;
        while now < until && !self.waker.is_notified() && !self.owner.task().has_mail() {
            self.owner.lend(false);
            thread::spin_briefly();
            now = Instant::now();
        }
        self.owner.task().count_polling(now - began);
        Ok(Wait::No)
    }

    /// Sleeps without watching the sockets. Their events are kept for the next turn.
    fn doze(&mut self, until: Instant) -> std::io::Result<Wait> {
        self.net.submit()?;
        let has_mail = || {
            let has_mail = self.owner.task().has_mail();
            self.owner.lend(false);
            has_mail || self.stop.load(Ordering::Relaxed)
        };
        let span = until.saturating_duration_since(self.now);
        self.waker.doze(span, has_mail);
        Ok(Wait::No)
    }

    fn turn(&mut self, wait: Wait) -> std::io::Result<usize> {
        let EventLoop {
            net,
            owner,
            waker,
            stop,
            ..
        } = self;
        let asleep = match wait {
            Wait::No => None,
            Wait::Until(_) | Wait::Gather(..) => {
                waker.fall_asleep(|| owner.task().has_mail() || stop.load(Ordering::Relaxed))
            }
        };
        let wait = if asleep.is_some() { wait } else { Wait::No };
        if self.lends {
            owner.lend(self.rest.is_some());
        }
        net.collect(wait)?;
        drop(asleep);
        Ok(net.report(&mut |ops, event| owner.task().on_event(ops, event)))
    }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> &str {
    if let Some(text) = panic.downcast_ref::<&str>() {
        text
    } else {
        panic
            .downcast_ref::<String>()
            .map_or("without a message", String::as_str)
    }
}
