//! States of the tier that an operator should know of.

/// A reason why the tier can't make room in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// Writes to its disk fail.
    Failing,
    /// Its files are near their limit.
    Full,
    /// Too little of the memory in use can move to it.
    KeysFillMemory,
}

impl Trouble {
    /// Its value of `tier_status`.
    pub fn name(self) -> &'static str {
        match self {
            Trouble::Failing => "failing",
            Trouble::Full => "full",
            Trouble::KeysFillMemory => "keys_fill_memory",
        }
    }

    /// For the log and the status page.
    pub const fn description(self) -> &'static str {
        match self {
            Trouble::Failing => "The disk of tier-dir takes no writes",
            Trouble::Full => "The values in tier-dir have reached 80 % of tier-max-size",
            Trouble::KeysFillMemory => {
                "Memory is full of keys and values that can't move to tier-dir"
            }
        }
    }
}
