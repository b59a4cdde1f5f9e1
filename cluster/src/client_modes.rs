//! Modes of a cluster client.

/// Modes that a client sets by READONLY and ASKING.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientCluster {
    /// True after READONLY: a replica serves the client's reads instead of redirecting them.
    pub reads_replicas: bool,
    /// True if ASKING applies to the next command.
    is_asking: bool,
    /// True if it applied to the last one.
    was_asking: bool,
}

impl ClientCluster {
    /// Handles ASKING.
    pub fn ask(&mut self) {
        self.is_asking = true;
    }

    /// Begins a command. Returns true if ASKING applies to it. With `lasts` it applies to the next one, too.
    #[inline]
    pub fn begin_command(&mut self, lasts: bool) -> bool {
        self.was_asking = self.is_asking;
        self.is_asking &= lasts;
        self.was_asking
    }

    /// Begins a command, unless ASKING applies to it. Returns true if it has begun.
    #[inline]
    pub fn begin_without_asking(&mut self) -> bool {
        !self.is_asking && !self.begin_command(false)
    }

    /// Restores the state before the last command, which is held back and will begin again.
    pub fn repeat_command(&mut self) {
        self.is_asking = self.was_asking;
    }
}
