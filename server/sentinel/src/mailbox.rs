//! Events that threads report to the core.

use parking_lot::Mutex;

use cluster::sentinel::Event;

/// Events of finished work, in the order in which they were reported.
#[derive(Debug, Default)]
pub(crate) struct Mailbox(Mutex<Vec<Event>>);

impl Mailbox {
    pub(crate) fn put(&self, event: Event) {
        let mut events = self.0.lock();
        events.push(event);
    }

    pub(crate) fn take(&self) -> Vec<Event> {
        let mut events = self.0.lock();
        std::mem::take(&mut events)
    }
}
