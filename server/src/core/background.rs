//! Blocking work on other threads. The core continues with the result when a thread is done.

use super::ServerCore;
use super::context::CoreContext;
use super::process::Process;
use crate::snapshot::save::end_saves;
use std::collections::VecDeque;
use std::sync::mpsc;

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
    /// Runs `work` on another thread, then calls `then` on this core with the result. Fails if no thread can be created.
    pub(crate) fn on_thread<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&Process) -> T + Send + 'static,
        then: impl FnOnce(&mut ServerCore, T) + 'static,
    ) -> std::io::Result<()> {
        let (sender, result) = mpsc::channel();
        let (process, me) = (self.process.clone(), self.me());
        let work = move || {
            process.threads.allocations.note_thread();
            let _ = sender.send(work(&process));
            process.threads.wake(me);
        };
        self.process.threads.workers.run(work)?;
        let mut then = Some(then);
        self.tasks.background.threads.push(Box::new(move || {
            let result = result.try_recv().ok()?;
            let then = then.take()?;
            Some(Box::new(move |core: &mut ServerCore| then(core, result)) as Then)
        }));
        Ok(())
    }

    /// As [`CoreContext::on_thread`], but `then` also gets the error of a thread that can't be created.
    pub(crate) fn on_thread_or_fail<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&Process) -> std::io::Result<T> + Send + 'static,
        then: impl FnOnce(&mut ServerCore, std::io::Result<T>) + 'static,
    ) {
        let then = std::rc::Rc::new(std::cell::Cell::new(Some(then)));
        let call = move |core: &mut ServerCore, result| {
            if let Some(then) = then.take() {
                then(core, result);
            }
        };
        if let Err(error) = self.on_thread(work, call.clone()) {
            let mut failure = Some((call, error));
            self.tasks.background.threads.push(Box::new(move || {
                let (call, error) = failure.take()?;
                Some(Box::new(move |core: &mut ServerCore| call(core, Err(error))) as Then)
            }));
            self.process.threads.wake(self.me());
        }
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
            work(self);
        }
    }
}
