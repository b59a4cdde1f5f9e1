//! Requests of the HTTP thread to core 0, and the answers of core 0 and of the bus thread.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

use cluster::describe::Overview;
use engine::order::ShardId;
use parking_lot::Mutex;
use runtime::net::EventFd;

use super::analysis::traffic::CoreTraffic;
use super::analysis::walk::{SharedWalk, Walk};
use super::history::CoreReading;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::process::Process;
use crate::info::Report;
use crate::info::collect::{core_metrics, info_report};
use acl::log::Reason;
use config::Settings;
use std::sync::atomic::AtomicBool;

/// Figures that core 0 collects from all cores. The values are bits of a set.
#[derive(Clone, Copy)]
pub(super) enum Figures {
    /// All that INFO shows.
    Report = 1,
    /// The few counters behind the charts. Their cost does not grow with the number of clients.
    Readings = 2,
    /// The counts of all clients, at the start of an analysis.
    Traffic = 4,
    /// The same at its end, with the uses of keys.
    TrafficEnd = 8,
}

/// Message for the HTTP thread.
pub(super) enum Answer {
    Report(Box<Report>),
    Readings(Vec<CoreReading>),
    Cluster(Box<Overview>),
    Traffic(Vec<CoreTraffic>),
    Walk(Box<Walk>),
}

/// Sends messages to the HTTP thread, and wakes it.
#[derive(Clone, Debug)]
pub(crate) struct Answers {
    sender: Sender<Answer>,
    pub(super) waker: EventFd,
}

impl Answers {
    pub(super) fn send(&self, answer: Answer) {
        // Without a receiver the thread has ended, and has logged why.
        if self.sender.send(answer).is_ok() {
            self.waker.wake();
        }
    }

    /// Sends the state of the cluster.
    pub(crate) fn send_cluster(&self, overview: Overview) {
        self.send(Answer::Cluster(Box::new(overview)));
    }
}

/// State that the HTTP thread shares with core 0.
pub(crate) struct Exchange {
    /// Set of [`Figures`].
    requested: AtomicU8,
    /// Failed logins that INFO does not count yet.
    denied_logins: AtomicU64,
    /// True from CONFIG RESETSTAT until the thread knows of it.
    is_reset: AtomicBool,
    settings: Mutex<Arc<Settings>>,
    pub(super) answers: Answers,
    pub(super) walk: SharedWalk,
}

impl Exchange {
    pub(super) fn new(settings: Arc<Settings>) -> io::Result<(Self, Receiver<Answer>)> {
        let (sender, receiver) = channel();
        let waker = EventFd::new()?;
        let exchange = Exchange {
            requested: AtomicU8::new(0),
            denied_logins: AtomicU64::new(0),
            is_reset: AtomicBool::new(false),
            settings: Mutex::new(settings),
            answers: Answers { sender, waker },
            walk: SharedWalk::new(),
        };
        Ok((exchange, receiver))
    }

    /// The current configuration.
    pub(super) fn settings(&self) -> Arc<Settings> {
        self.settings.lock().clone()
    }

    pub(super) fn request(&self, process: &Process, figures: Figures) {
        self.requested.fetch_or(figures as u8, Ordering::Release);
        process.threads.wake(ShardId(0));
    }

    /// Counts a failed login. Core 0 takes the count with the next request, within a second.
    pub(super) fn count_denied_login(&self) {
        self.denied_logins.fetch_add(1, Ordering::Relaxed);
    }

    /// Handles CONFIG RESETSTAT.
    pub(crate) fn reset_incidents(&self) {
        self.is_reset.store(true, Ordering::Relaxed);
    }

    pub(super) fn take_reset(&self) -> bool {
        self.is_reset.swap(false, Ordering::Relaxed)
    }
}

/// Passes a new configuration to the HTTP thread, if there is one.
pub(crate) fn configure(context: &CoreContext) {
    if let Some(exchange) = context.process.http.get() {
        *exchange.settings.lock() = context.settings.clone();
    }
}

/// Begins to collect the requested figures.
#[inline]
pub(super) fn serve_requests(core: &mut ServerCore) {
    if let Some(exchange) = core.context.process.http.get()
        && core.context.me() == ShardId(0)
        && exchange.requested.load(Ordering::Relaxed) != 0
    {
        collect(&exchange.clone(), &mut core.context);
    }
}

#[cold]
fn collect(exchange: &Exchange, context: &mut CoreContext) {
    let requested = exchange.requested.swap(0, Ordering::Acquire);
    let denied = exchange.denied_logins.swap(0, Ordering::Relaxed);
    context.statistics.denied(Reason::Auth, denied);
    if requested & Figures::Report as u8 != 0 {
        let answers = exchange.answers.clone();
        context.ask_each(
            |core| core_metrics(core, true),
            move |core, cores| answers.send(Answer::Report(Box::new(info_report(core, cores)))),
        );
    }
    if requested & (Figures::Traffic as u8 | Figures::TrafficEnd as u8) != 0 {
        let (answers, is_end) = (
            exchange.answers.clone(),
            requested & Figures::TrafficEnd as u8 != 0,
        );
        context.ask_each(
            move |core| CoreTraffic::take(core, is_end),
            move |_, cores| answers.send(Answer::Traffic(cores)),
        );
    }
    if requested & Figures::Readings as u8 != 0 {
        let answers = exchange.answers.clone();
        context.ask_each(
            |core| {
                core.balance.meter.report(&mut core.context);
                CoreReading::take(&core.context)
            },
            move |_, cores| answers.send(Answer::Readings(cores)),
        );
    }
}
