//! `/healthz` and `/readyz`. A restart helps a server that is not healthy. Clients should avoid one that is not ready.

use engine::time::SteadyMillis;

use crate::core::hanging::{SILENCE, Turns};
use crate::core::process::Process;
use crate::core::shutdown;
use crate::replication::refusals::{MASTERDOWN, is_stale};
use crate::snapshot::refusal::{CANNOT_SAVE, cannot_save};
use config::Settings;

/// Time in milliseconds without a turn of a core after which the server is not healthy. A restart may lose data, so this leaves
/// time for slow commands.
const FATAL_SILENCE: i64 = 60_000;
/// Pause of the HTTP thread in milliseconds that shows that the whole process was stopped. The thread runs every second.
const ABSENCE: i64 = 5_000;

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
    pub(super) fn health(&self, process: &Process) -> Result<(), String> {
        match process.threads.are_ending() {
            // The cores have ended, but the last writes may still be on their way to the disk.
            true => Ok(()),
            false => self.check_cores(&process.turns, FATAL_SILENCE),
        }
    }

    /// Fails with the reason if the server is not ready.
    pub(super) fn readiness(&self, process: &Process, settings: &Settings) -> Result<(), String> {
        let following = &process.replication.following;
        if process.shutdown.state() != shutdown::State::Running {
            return Err("SHUTDOWN The server is shutting down".into());
        }
        // The role is known only after the first turns.
        let is_starting = following.is_starting() || process.turns.oldest().1 == SteadyMillis(0);
        if is_starting || process.loading.keeps_clients() {
            return Err("LOADING Redis is loading the dataset in memory".into());
        }
        if let Some(script) = process.busy.origin() {
            return Err(script.busy().into());
        }
        self.check_cores(&process.turns, SILENCE)?;
        if process.cluster.as_ref().is_some_and(|it| !it.has_served()) {
            return Err("CLUSTERDOWN This node has not joined a working cluster yet".into());
        }
        let aof = &process.append_only;
        let refusals = [
            cannot_save(process, settings).then_some(CANNOT_SAVE),
            aof.refusal().filter(|_| aof.has_failed_write()),
            is_stale(process, settings).then_some(MASTERDOWN),
        ];
        if let Some(refusal) = refusals.iter().flatten().next() {
            return Err(refusal.line().into());
        }
        match following
            .report()
            .is_some_and(|link| !link.was_joined || link.awaits_listing)
        {
            true => Err("SYNCING This replica has not received its primary's data yet".into()),
            false => Ok(()),
        }
    }

    fn check_cores(&self, turns: &Turns, most_millis: i64) -> Result<(), String> {
        let (core, last) = turns.oldest();
        let millis = self.now.0 - last.0.max(self.runs_since.0);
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
    use engine::order::ShardId;

    #[test]
    fn a_minute_of_silence_is_fatal_unless_the_whole_process_was_stopped() {
        let (turns, mut probes) = (Turns::new(2), Probes::default());
        turns.note(ShardId(1), SteadyMillis(100_000));
        let mut check_at = |second: i64| {
            turns.note(ShardId(0), SteadyMillis(second * 1000));
            probes.advance(SteadyMillis(second * 1000));
            probes.check_cores(&turns, FATAL_SILENCE)
        };
        assert_eq!((100..160).try_for_each(&mut check_at), Ok(()));
        assert_eq!(
            check_at(160),
            Err("HANGING Core 1 has not run for 60 s".into())
        );
        assert_eq!(check_at(500), Ok(()));
    }
}
