//! Events of a run in the order of their times.

use std::collections::BTreeMap;

/// Future events. Those of the same time are in the order in which they were added.
#[derive(Clone, Debug)]
pub(crate) struct Queue<E> {
    events: BTreeMap<(i64, u64), E>,
    added: u64,
}

impl<E> Queue<E> {
    pub(crate) fn new() -> Self {
        Queue {
            events: BTreeMap::new(),
            added: 0,
        }
    }

    /// Number of events that were ever added.
    pub(crate) fn added(&self) -> u64 {
        self.added
    }

    pub(crate) fn push(&mut self, time: i64, event: E) {
        self.added += 1;
        self.events.insert((time, self.added), event);
    }

    /// Takes the next event with its time, unless it comes after `end`.
    pub(crate) fn pop_until(&mut self, end: i64) -> Option<(i64, E)> {
        let next = self.events.first_entry()?;
        let (time, _) = *next.key();
        (time <= end).then(|| (time, next.remove()))
    }

    /// Moves the selected events of the time `from` to the time `to`. They keep their order.
    pub(crate) fn reschedule(&mut self, from: i64, to: i64, is_selected: impl Fn(&E) -> bool) {
        let range = (from, 0)..(from + 1, 0);
        let selected = self.events.extract_if(range, |_, event| is_selected(event));
        for ((_, number), event) in selected.collect::<Vec<_>>() {
            self.events.insert((to, number), event);
        }
    }
}
