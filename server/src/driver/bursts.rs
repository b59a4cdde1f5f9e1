//! Detects whether clients pipeline: whether they have recently sent several commands at once.
//!
//! While replies wait for the disk, a core ignores clients that send single commands: waking up for each costs more than
//! running them later. Pipelined commands are worth a wake-up, and they keep the core busy while the disk writes.
//!
//! With `appendfsync always` and pipelines of 16 SETs, that raises the rate from 1.7 to 2.3 times that of Redis 7.0.

use reports::info::stats::Counts;

/// Number of receptions evaluated together.
const SAMPLE: u64 = 32;
/// Average number of commands per reception from which clients count as pipelining.
const SEVERAL: u64 = 2;

/// Detects whether clients pipeline.
#[derive(Debug, Default)]
pub(super) struct Bursts {
    /// Counters at the start of the sample.
    commands: u64,
    reads: u64,
    are_usual: bool,
}

impl Bursts {
    /// True if clients pipeline. Expects to be called often, as a sample ends only here.
    pub(super) fn are_usual(&mut self, counted: &Counts) -> bool {
        let Counts {
            commands, reads, ..
        } = *counted;
        // CONFIG RESETSTAT may have reset the counters.
        let reads_here = reads.checked_sub(self.reads);
        if reads_here.is_none_or(|reads| reads >= SAMPLE) {
            let commands_here = commands.saturating_sub(self.commands);
            self.are_usual = reads_here.is_some_and(|reads| commands_here >= SEVERAL * reads);
            (self.commands, self.reads) = (commands, reads);
        }
        self.are_usual
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pipelining_is_detected_after_a_sample_and_ends_after_the_next() {
        let (mut bursts, mut counted) = (Bursts::default(), Counts::default());
        let mut after = |reads: u64, commands: u64| {
            counted.reads += reads;
            counted.commands += reads * commands;
            bursts.are_usual(&counted)
        };
        assert!(!after(SAMPLE, 1));
        assert!(!after(SAMPLE - 1, 16), "the sample is not complete");
        assert!(after(1, 16));
        assert!(after(SAMPLE - 1, 1));
        assert!(!after(SAMPLE, 1));
    }

    #[test]
    fn reset_counters_are_tolerated() {
        let (mut bursts, mut counted) = (Bursts::default(), Counts::default());
        (counted.reads, counted.commands) = (1000, 16000);
        assert!(bursts.are_usual(&counted));
        counted = Counts::default();
        assert!(!bursts.are_usual(&counted));
        (counted.reads, counted.commands) = (SAMPLE, 16 * SAMPLE);
        assert!(bursts.are_usual(&counted));
    }
}
