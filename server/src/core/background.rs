//! Blocking work on other threads. The core continues with the result when a thread is done.

use super::ServerCore;
use super::context::CoreContext;
use super::process::Process;
use crate::snapshot::save::end_saves;
use parking_lot::Mutex;
use runtime::thread::{Point, may_interrupt};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

type Then = Box<dyn FnOnce(&mut ServerCore)>;
type Poll = Box<dyn FnMut() -> Option<Then>>;

/// Work for which a core waits.
#[derive(Default)]
pub struct Awaited {
    threads: Vec<Poll>,
    /// Work that starts when no snapshot is in progress.
    when_free: VecDeque<Then>,
}

impl Awaited {
    pub(super) fn is_empty(&self) -> bool {
        self.threads.is_empty() && self.when_free.is_empty()
    }
}

impl CoreContext {
    /// Runs `work` on another thread, then calls `then` on this core with the result, or with the error of a thread that can't be
    /// created. `then` never runs before this function has returned.
    pub(crate) fn on_thread<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&Process) -> T + Send + 'static,
        then: impl FnOnce(&mut ServerCore, io::Result<T>) + 'static,
    ) {
        // A channel would generate much more code for each type of result.
        let result = Arc::new(Mutex::new(None));
        let (process, me, of_thread) = (self.process.clone(), self.me(), result.clone());
        let work = move || {
            process.threads.allocations.note_thread();
            let done = work(&process);
            *of_thread.lock() = Some(Ok(done));
            process.threads.wake(me);
        };
        if let Err(error) = self.process.threads.workers.run(work) {
            *result.lock() = Some(Err(error));
            self.process.threads.wake(me);
        }
        let mut then = Some(then);
        self.tasks.background.threads.push(Box::new(move || {
            let result = result.lock().take()?;
            let then = then.take()?;
            Some(Box::new(move |core: &mut ServerCore| then(core, result)) as Then)
        }));
    }

    /// Runs `work` as soon as no snapshot is in progress, at the end of this tick at the earliest.
    pub(crate) fn when_free(&mut self, work: impl FnOnce(&mut ServerCore) + 'static) {
        self.tasks.background.when_free.push_back(Box::new(work));
    }

    /// True if work waits for the end of a snapshot. This core has to poll for that end, as only the core that started the
    /// snapshot is notified.
    pub(crate) fn awaits_turn(&self) -> bool {
        !self.tasks.background.when_free.is_empty()
    }
}

impl ServerCore {
    /// Handles the results of finished threads, and starts work that has waited for the end of a snapshot.
    pub(super) fn finish_file_work(&mut self) {
        end_saves(self);
        let context = &mut self.context;
        if context.tasks.background.is_empty() {
            return;
        }
        let mut done = Vec::new();
        context
            .tasks
            .background
            .threads
            .retain_mut(|poll| match poll() {
                Some(then) => {
                    done.push(then);
                    false
                }
                None => true,
            });
        done.into_iter().for_each(|then| then(self));
        while self.context.process.storage.saves.running().is_none()
            && let Some(work) = self.context.tasks.background.when_free.pop_front()
        {
            may_interrupt(Point::BeforeClaim);
            work(self);
        }
    }
}

/// Logs that the thread of [`CoreContext::on_thread`] can't be created, and returns the result of one that has run.
pub(crate) fn thread_result<T>(result: io::Result<T>) -> Option<T> {
    result
        .inspect_err(|error| tracing::warn!("Can't start a thread: {error}"))
        .ok()
}
