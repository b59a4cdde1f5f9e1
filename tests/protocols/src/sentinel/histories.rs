//! Data of the simulated servers. Only its origin matters here, so it is a position in a tree of histories: a server has every
//! write up to this position, and nothing else.
//!
//! ```text
//!   history 0  ────────┬─────>
//!   history 1          └─────>      starts at a position of history 0, when a replica is promoted there
//! ```

/// A history and the number of writes up to a point of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HistoryPosition {
    pub(super) history: u32,
    pub(super) offset: u64,
}

/// For each history, the position at which it branches off another one.
#[derive(Debug, Default)]
pub(super) struct Histories(Vec<Option<HistoryPosition>>);

impl Histories {
    /// Starts a history without data of others, at this offset.
    pub(super) fn begin(&mut self, offset: u64) -> HistoryPosition {
        self.add(None, offset)
    }

    /// Starts a history that continues from `position`.
    pub(super) fn branch(&mut self, position: HistoryPosition) -> HistoryPosition {
        self.add(Some(position), position.offset)
    }

    fn add(&mut self, parent: Option<HistoryPosition>, offset: u64) -> HistoryPosition {
        self.0.push(parent);
        HistoryPosition {
            history: self.0.len() as u32 - 1,
            offset,
        }
    }

    /// True if a server at `at` has the write at `position`.
    pub(super) fn has(&self, mut at: HistoryPosition, position: HistoryPosition) -> bool {
        loop {
            if at.history == position.history {
                return position.offset <= at.offset;
            }
            let Some(parent) = self.0[at.history as usize] else {
                return false;
            };
            at = HistoryPosition {
                history: parent.history,
                offset: parent.offset.min(at.offset),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_branch_has_what_its_parent_had_there() {
        let mut histories = Histories::default();
        let old = histories.begin(0);
        let at = |position: HistoryPosition, offset| HistoryPosition { offset, ..position };
        let new = histories.branch(at(old, 5));
        assert!(histories.has(at(new, 9), at(old, 5)));
        assert!(!histories.has(at(new, 9), at(old, 6)));
        assert!(!histories.has(at(old, 9), at(new, 6)));
        let other = histories.begin(100);
        assert!(!histories.has(other, at(old, 1)));
    }
}
