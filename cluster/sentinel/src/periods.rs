//! Periods and timeouts, in milliseconds, that `SENTINEL DEBUG` can change.

/// Times of the whole Sentinel. Each is above 0.
#[derive(Clone, Debug)]
pub(super) struct Periods {
    /// Between two INFO requests to a server.
    pub(super) info: i64,
    /// Between two PINGs, and between two attempts to connect.
    pub(super) ping: i64,
    /// Between two requests for the opinion of another Sentinel.
    pub(super) ask: i64,
    /// Between two hello messages.
    pub(super) publish: i64,
    /// `down-after-milliseconds` of new groups.
    pub(super) default_down_after: i64,
    /// `failover-timeout` of new groups.
    pub(super) default_failover_timeout: i64,
    /// Longest pause of the process that has no effect.
    pub(super) tilt_trigger: i64,
    /// Time without decisions after a longer pause.
    pub(super) tilt: i64,
    /// Longest time until a replica follows its new primary.
    pub(super) replica_reconf: i64,
    /// Age of a connection from which on it is replaced if it is silent.
    pub(super) min_reconnect: i64,
    /// Longest duration of an election.
    pub(super) election: i64,
    /// Longest duration of a script.
    pub(super) script_run: i64,
    /// Pause before the first repetition of a script.
    pub(super) script_retry: i64,
}

impl Default for Periods {
    fn default() -> Self {
        Periods {
            info: 10_000,
            ping: 1000,
            ask: 1000,
            publish: 2000,
            default_down_after: 30_000,
            default_failover_timeout: 180_000,
            tilt_trigger: 2000,
            tilt: 30_000,
            replica_reconf: 10_000,
            min_reconnect: 15_000,
            election: 10_000,
            script_run: 60_000,
            script_retry: 30_000,
        }
    }
}

impl Periods {
    /// All times with their names, in the order of the reply to `SENTINEL DEBUG`.
    pub(super) fn named(&mut self) -> [(&'static str, &mut i64); 13] {
        [
            ("INFO-PERIOD", &mut self.info),
            ("PING-PERIOD", &mut self.ping),
            ("ASK-PERIOD", &mut self.ask),
            ("PUBLISH-PERIOD", &mut self.publish),
            ("DEFAULT-DOWN-AFTER", &mut self.default_down_after),
            (
                "DEFAULT-FAILOVER-TIMEOUT",
                &mut self.default_failover_timeout,
            ),
            ("TILT-TRIGGER", &mut self.tilt_trigger),
            ("TILT-PERIOD", &mut self.tilt),
            ("SLAVE-RECONF-TIMEOUT", &mut self.replica_reconf),
            ("MIN-LINK-RECONNECT-PERIOD", &mut self.min_reconnect),
            ("ELECTION-TIMEOUT", &mut self.election),
            ("SCRIPT-MAX-RUNTIME", &mut self.script_run),
            ("SCRIPT-RETRY-DELAY", &mut self.script_retry),
        ]
    }
}
