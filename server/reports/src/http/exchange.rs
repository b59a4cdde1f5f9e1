//! Requests of the HTTP thread to core 0, and the answers of core 0 and of the bus thread.

use super::analysis::traffic::CoreTraffic;
use super::analysis::walk::{SharedWalk, Walk};
use super::history::Readings;
use crate::info::Report;
use cluster::describe::Overview;
use config::Settings;
use engine::order::ShardId;
use parking_lot::Mutex;
use runtime::net::EventFd;
use runtime::threads::Threads;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};

/// Figures that core 0 collects from all cores. The values are bits of a set.
#[derive(Clone, Copy)]
pub enum Figures {
    /// All that INFO shows.
    Report = 1,
    /// The few counters behind the charts. Their cost does not grow with the number of idle clients.
    Readings = 2,
    /// The counts of all clients, at the start of an analysis.
    Traffic = 4,
    /// The same at its end, with the uses of keys.
    TrafficEnd = 8,
}

/// Message for the HTTP thread.
pub enum Answer {
    /// For [`Figures::Report`]. If the server answers as a cluster, [`Answer::Cluster`] follows.
    Report(Box<Report>),
    /// For [`Figures::Readings`].
    Readings(Readings),
    /// The state of the cluster.
    Cluster(Box<Overview>),
    /// For [`Figures::Traffic`] and [`Figures::TrafficEnd`].
    Traffic(Vec<CoreTraffic>),
    /// A walk that has ended.
    Walk(Box<Walk>),
}

/// Sends messages to the HTTP thread, and wakes it.
#[derive(Clone, Debug)]
pub struct Answers {
    sender: Sender<Answer>,
    pub(super) waker: EventFd,
}

impl Answers {
    /// Sends a message.
    pub fn send(&self, answer: Answer) {
        // Without a receiver the thread has ended, and has logged why.
        if self.sender.send(answer).is_ok() {
            self.waker.wake();
        }
    }

    /// Sends the state of the cluster.
    pub fn send_cluster(&self, overview: Overview) {
        self.send(Answer::Cluster(Box::new(overview)));
    }
}

/// State that the HTTP thread shares with core 0.
pub struct Exchange {
    /// Set of [`Figures`].
    requested: AtomicU8,
    /// Failed logins that INFO does not count yet.
    denied_logins: AtomicU64,
    /// True from CONFIG RESETSTAT until the thread knows of it.
    is_reset: AtomicBool,
    settings: Mutex<Arc<Settings>>,
    threads: Arc<Threads>,
    /// The way to the thread.
    pub answers: Answers,
    /// The walk of the running analysis.
    pub walk: SharedWalk,
}

impl Exchange {
    pub(super) fn new(
        settings: Arc<Settings>,
        threads: Arc<Threads>,
    ) -> io::Result<(Self, Receiver<Answer>)> {
        let (sender, receiver) = channel();
        let waker = EventFd::new()?;
        let exchange = Exchange {
            requested: AtomicU8::new(0),
            denied_logins: AtomicU64::new(0),
            is_reset: AtomicBool::new(false),
            settings: Mutex::new(settings),
            answers: Answers { sender, waker },
            walk: SharedWalk::new(threads.clone()),
            threads,
        };
        Ok((exchange, receiver))
    }

    /// The current configuration.
    pub(super) fn settings(&self) -> Arc<Settings> {
        self.settings.lock().clone()
    }

    pub(super) fn request(&self, figures: Figures) {
        self.requested.fetch_or(figures as u8, Ordering::Release);
        self.threads.wake(ShardId(0));
    }

    /// Replaces the configuration.
    pub fn configure(&self, settings: Arc<Settings>) {
        *self.settings.lock() = settings;
    }

    /// True if the thread waits for figures.
    #[inline]
    pub fn has_requests(&self) -> bool {
        self.requested.load(Ordering::Relaxed) != 0
    }

    /// Takes the requests. The result tells for each kind of figures whether it is among them.
    pub fn take_requests(&self) -> impl Fn(Figures) -> bool + use<> {
        let requested = self.requested.swap(0, Ordering::Acquire);
        move |figures| requested & figures as u8 != 0
    }

    /// Takes the number of failed logins that INFO does not count yet.
    pub fn take_denied_logins(&self) -> u64 {
        self.denied_logins.swap(0, Ordering::Relaxed)
    }

    /// Counts a failed login. Core 0 takes the count with the next request, within a second.
    pub(super) fn count_denied_login(&self) {
        self.denied_logins.fetch_add(1, Ordering::Relaxed);
    }

    /// Handles CONFIG RESETSTAT.
    pub fn reset_incidents(&self) {
        self.is_reset.store(true, Ordering::Relaxed);
    }

    pub(super) fn take_reset(&self) -> bool {
        self.is_reset.swap(false, Ordering::Relaxed)
    }
}
