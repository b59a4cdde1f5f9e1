//! Limits the length of a step. Work is counted instead of timed, so a simulation can repeat it.

/// Work that a step may still do. A unit is about a nanosecond.
#[derive(Clone, Copy, Debug)]
pub struct Budget(usize);

impl Budget {
    /// Even the smallest budget lets a step advance.
    pub fn new(units: usize) -> Budget {
        Budget(units.max(1))
    }

    /// Counts work.
    #[inline]
    pub fn spend(&mut self, units: usize) {
        self.0 = self.0.saturating_sub(units);
    }

    /// Counts bytes that are written to new memory, such as a reply. With its share of a page fault a byte takes about a unit,
    /// so the budget also limits the scratch memory that a step adds.
    #[inline]
    pub fn spend_on_memory(&mut self, bytes: usize) {
        self.spend(bytes);
    }

    /// Ends the step.
    pub fn spend_all(&mut self) {
        self.0 = 0;
    }

    /// True if the step has to end.
    #[inline]
    pub fn is_spent(self) -> bool {
        self.0 == 0
    }

    /// The units that are left.
    pub fn left(self) -> usize {
        self.0
    }
}
