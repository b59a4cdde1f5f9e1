//! Limits how many commands of one client run on other cores at the same time, by the size of its recent replies.
//!
//! The size of a reply is known only when the command has run, and then the reply already takes memory on this core. So a
//! client with large replies, or with replies of unknown size, gets a low limit, and one with small replies soon gets
//! thousands.

/// Maximum memory in bytes for the replies of a client's unanswered commands, by their estimated size.
const BUDGET: usize = 32 << 20;
/// Minimum number of commands that may run at the same time, however large the replies are.
const FEWEST: usize = 8;
/// Maximum number of commands that may run at the same time.
const MOST: usize = 4096;
/// Estimated reply size of a new client, in bytes.
const AT_FIRST: u32 = 512 << 10;

/// Estimated reply size of a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expectation {
    /// Size in bytes of the largest recent reply. It decays by an eighth with each smaller reply.
    largest: u32,
}

impl Default for Expectation {
    fn default() -> Self {
        Expectation { largest: AT_FIRST }
    }
}

impl Expectation {
    /// Updates the estimate with a reply of `len` bytes.
    #[inline]
    pub(crate) fn learn(&mut self, len: usize) {
        self.largest = (len.min(BUDGET) as u32).max(self.largest - self.largest / 8);
    }

    /// Maximum number of commands that may run on other cores at the same time.
    #[inline]
    pub(crate) fn most_under_way(&self) -> usize {
        (BUDGET / self.largest.max(1) as usize).clamp(FEWEST, MOST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_replies_earn_room_and_large_ones_lose_it() {
        let mut expectation = Expectation::default();
        assert_eq!(expectation.most_under_way(), 64);
        (0..64).for_each(|_| expectation.learn(5));
        assert_eq!(expectation.most_under_way(), MOST);
        expectation.learn(1 << 20);
        assert_eq!(expectation.most_under_way(), 32);
        expectation.learn(100 << 20);
        assert_eq!(expectation.most_under_way(), FEWEST);
    }
}
