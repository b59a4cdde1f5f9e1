//! `/healthz` and `/readyz`. A restart helps a server that is not healthy. Clients should avoid one that is not ready.

use engine::command::error::CommandError;
use engine::time::SteadyMillis;
use runtime::threads::Threads;

/// Time in milliseconds without a turn of a core after which the server is not healthy. A restart may lose data, so this leaves
/// time for slow commands.
const FATAL_SILENCE: i64 = 60_000;
/// Pause of the HTTP thread in milliseconds that shows that the whole process was stopped. The thread runs every second.
const ABSENCE: i64 = 5_000;

/// The last turn of a core.
#[derive(Clone, Copy)]
pub struct Turn {
    /// Number of the core.
    pub core: usize,
    /// Time of the turn; 0 before the first.
    pub at: SteadyMillis,
}

/// The states that decide the probes. They are read without the help of a core.
pub struct Vitals {
    /// Of the active core that has not run for the longest time.
    pub oldest_turn: Turn,
    /// Time without a turn after which a core counts as hanging.
    pub hanging_millis: i64,
    /// True from the beginning of a shutdown.
    pub is_shutting_down: bool,
    /// True until the data of the start is there, and whenever clients get LOADING.
    pub is_loading: bool,
    /// The error that clients get because of a slow script.
    pub busy: Option<&'static str>,
    /// A sentence on each slow script, with its client and the way to end it.
    pub slow_scripts: Vec<String>,
    /// True on a restarted primary that serves nothing, because a replica has or may have newer data.
    pub may_lack_writes: bool,
    /// True on a node that has not been in a working cluster yet.
    pub awaits_cluster: bool,
    /// The error that clients get because of the disk or a lost primary.
    pub refusal: Option<CommandError>,
    /// True on a primary that refuses writes for lack of replicas. It stays ready, and warns.
    pub lacks_replicas: bool,
    /// True on a replica that has not joined its primary yet.
    pub is_syncing: bool,
}

/// The time during which the HTTP thread has run. Only then does the silence of a core count.
#[derive(Default)]
pub(super) struct Probes {
    runs_since: SteadyMillis,
    now: SteadyMillis,
}

impl Probes {
    /// Records a turn of the HTTP thread.
    pub(super) fn advance(&mut self, now: SteadyMillis) {
        if now.0 - self.now.0 >= ABSENCE {
            self.runs_since = now;
        }
        self.now = now;
    }

    /// Fails with the reason if the server is not healthy.
    pub(super) fn health(&self, threads: &Threads, vitals: &Vitals) -> Result<(), String> {
        match threads.are_ending() {
            // The cores have ended, but the last writes may still be on their way to the disk.
            true => Ok(()),
            false => self.check_cores(vitals.oldest_turn, FATAL_SILENCE),
        }
    }

    /// Fails with the reason if the server is not ready.
    pub(super) fn readiness(&self, vitals: &Vitals) -> Result<(), String> {
        if vitals.is_shutting_down {
            return Err("SHUTDOWN The server is shutting down".into());
        }
        // The role is known only after the first turns.
        if vitals.is_loading || vitals.oldest_turn.at == SteadyMillis(0) {
            return Err("LOADING Redis is loading the dataset in memory".into());
        }
        if let Some(error) = vitals.busy {
            return Err(error.into());
        }
        self.check_cores(vitals.oldest_turn, vitals.hanging_millis)?;
        if vitals.awaits_cluster {
            return Err("CLUSTERDOWN This node has not joined a working cluster yet".into());
        }
        if vitals.may_lack_writes {
            return Err(
                "OUTDATED This primary has restarted, and a replica may have newer data".into(),
            );
        }
        if let Some(refusal) = &vitals.refusal {
            return Err(refusal.line().into());
        }
        match vitals.is_syncing {
            true => Err("SYNCING This replica has not received its primary's data yet".into()),
            false => Ok(()),
        }
    }

    fn check_cores(&self, Turn { core, at }: Turn, most_millis: i64) -> Result<(), String> {
        let millis = self.now.0 - at.0.max(self.runs_since.0);
        match millis < most_millis {
            true => Ok(()),
            false => Err(format!(
                "HANGING Core {core} has not run for {} s",
                millis / 1000
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minute_of_silence_is_fatal_unless_the_whole_process_was_stopped() {
        let mut probes = Probes::default();
        let oldest = Turn {
            core: 1,
            at: SteadyMillis(100_000),
        };
        let mut check_at = |second: i64| {
            probes.advance(SteadyMillis(second * 1000));
            probes.check_cores(oldest, FATAL_SILENCE)
        };
        assert_eq!((100..160).try_for_each(&mut check_at), Ok(()));
        assert_eq!(
            check_at(160),
            Err("HANGING Core 1 has not run for 60 s".into())
        );
        assert_eq!(check_at(500), Ok(()));
    }
}
