//! Decides how resident memory is made to follow the data. Measurements go in, and a [`Verdict`] comes out.
//!
//! The **slack** is what the manual's formula leaves beside `maxmemory`. The more of it is in use, the more is done:
//!
//! | When | Then |
//! |---|---|
//! | gaps in pages exceed the tolerance | a round of compaction begins |
//! | gaps take further pages during the round | the round hurries, so as to end within the slack: most pages become free only at its end |
//! | nearly all of the slack is in use | unused pages return to the kernel at once |
//! | all of it | writers wait for the round |
//! | all of it, and rounds don't help | a part of `maxmemory` is withheld, so a cache evicts |
//!
//! Invariant: only gaps make writers wait or keys leave. Buffers have budgets of their own.

const MIB: u64 = 1 << 20;

/// The memory of the process.
pub trait Heap {
    /// Bytes of resident memory that no file backs.
    fn resident(&mut self) -> u64;
    /// Unused bytes in pages that are in use. Takes the allocator's locks.
    fn gaps(&mut self) -> u64;
    /// Returns all unused pages to the kernel.
    fn purge(&mut self);
}

/// The heap of this process.
pub struct OwnHeap;

impl Heap for OwnHeap {
    fn resident(&mut self) -> u64 {
        crate::allocator::anonymous_rss() as u64
    }

    fn gaps(&mut self) -> u64 {
        let figures = crate::allocator::figures();
        figures.active.saturating_sub(figures.allocated) as u64
    }

    fn purge(&mut self) {
        crate::allocator::purge();
    }
}

/// The state of compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rounds {
    /// No round may begin.
    Off,
    /// A round may begin.
    Ready,
    /// A round is running.
    Running,
}

/// The state of the server. Sizes are in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Facts {
    /// `maxmemory`, or 0.
    pub limit: u64,
    /// Memory that counts towards it.
    pub data: u64,
    /// Other allocated memory.
    pub buffers: u64,
    /// Number of cores.
    pub cores: u64,
    /// The state of compaction.
    pub rounds: Rounds,
}

impl Facts {
    /// Bytes of gaps that are not worth a round.
    pub fn tolerance(&self) -> u64 {
        self.data / 12 + (4 + self.cores) * MIB
    }

    /// The formula's allowance beside `base` bytes of data, less the program's code and what may be added between two measurements.
    fn slack(&self, base: u64) -> u64 {
        base / 32 * 7 + (16 + 3 * self.cores) * MIB
    }
}

/// Instructions for compaction, writers and eviction. They apply until resident memory is measured again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// True if a round begins.
    pub begins_round: bool,
    /// Percentage of the keys that the running round should have passed. It may exceed 100.
    pub due_percent: u64,
    /// True if writers wait.
    pub holds_writers: bool,
    /// Bytes of `maxmemory` that a cache leaves unused.
    pub withheld: u64,
}

/// Bytes of data, and of the gaps in their pages.
#[derive(Clone, Copy, Debug)]
struct Pages {
    data: u64,
    gaps: u64,
}

/// A round of compaction.
#[derive(Clone, Copy, Debug)]
struct Round {
    start: Pages,
    /// True if it may have missed many keys.
    is_disturbed: bool,
}

/// State kept between measurements of resident memory. Sizes are in bytes.
#[derive(Debug, Default)]
pub struct Residency {
    /// Size on top of which the slack lies: the limit, or the data if that is larger. It falls no faster than resident memory, so
    /// that neither deletions nor a lower limit stop writers.
    base: u64,
    /// Set until the first measurement after the round.
    round: Option<Round>,
    /// Gaps that the last round could not close.
    immovable: u64,
    /// Memory that was resident but not allocated when the gaps were last measured.
    last_unallocated: u64,
    withheld: u64,
}

impl Residency {
    /// Measures the heap, and decides.
    pub fn judge(&mut self, facts: Facts, heap: &mut dyn Heap) -> Verdict {
        let needed = facts.limit.max(facts.data - facts.data / 32);
        // The formula's first line covers only the usual buffers.
        let further_buffers = facts.buffers.saturating_sub(needed / 32 + 8 * MIB);
        let mut resident = heap.resident().saturating_sub(further_buffers);
        self.base = self
            .base
            .min(resident.saturating_sub(facts.slack(self.base) / 2))
            .max(needed);
        let slack = facts.slack(self.base);
        let has_limit = facts.limit > 0;
        if has_limit && resident > self.base + slack / 16 * 15 {
            heap.purge();
            resident = heap.resident().saturating_sub(further_buffers);
        }
        let is_critical = has_limit && resident >= self.base + slack;
        let too_much = resident.saturating_sub(facts.data + slack / 8 * 7);
        self.withheld = self.withheld.min(too_much).min(facts.limit / 2);

        let unallocated = (resident + further_buffers).saturating_sub(facts.data + facts.buffers);
        let has_news = unallocated > facts.tolerance()
            && unallocated.abs_diff(self.last_unallocated) > facts.tolerance() / 8;
        let mut verdict = Verdict::default();
        if has_news && facts.rounds == Rounds::Ready || is_critical || self.round.is_some() {
            self.last_unallocated = unallocated;
            let now = Pages {
                data: facts.data,
                gaps: heap.gaps(),
            };
            verdict.begins_round = facts.rounds != Rounds::Running && self.begin_round(facts, now);
            match self.round {
                Some(_) if is_critical => {
                    verdict.holds_writers = true;
                    verdict.due_percent = u64::MAX;
                }
                Some(round) => verdict.due_percent = self.due_percent(round.start, now, slack),
                None if is_critical => {
                    self.withheld = too_much
                        .min(now.gaps.saturating_sub(facts.tolerance()))
                        .min(facts.limit / 2)
                }
                None => {}
            }
        }
        verdict.withheld = self.withheld;
        verdict
    }

    /// Notes that keys have changed their cores, so that the running round proves nothing about the gaps that it leaves.
    pub fn disturb_round(&mut self) {
        if let Some(round) = &mut self.round {
            round.is_disturbed = true;
        }
    }

    /// Judges the last round, and begins another one if that is likely to help. Returns true if it has.
    fn begin_round(&mut self, facts: Facts, now: Pages) -> bool {
        let tolerance = facts.tolerance();
        if let Some(Round {
            start,
            is_disturbed,
        }) = self.round.take()
        {
            // Gaps that commands have left behind the round are not immovable.
            let change = start
                .gaps
                .abs_diff(now.gaps)
                .max(start.data.abs_diff(now.data));
            self.immovable = if change < tolerance / 8 && !is_disturbed {
                now.gaps
            } else {
                0
            };
        }
        self.immovable = self.immovable.min(now.gaps);
        if facts.rounds == Rounds::Off {
            self.immovable = 0;
            self.last_unallocated = 0;
        } else if now.gaps > tolerance.max(self.immovable + tolerance / 4) {
            self.round = Some(Round {
                start: now,
                is_disturbed: false,
            });
        }
        self.round.is_some()
    }

    /// A round should end when gaps have five eighths of the slack. The rest is for buffers, the allocator's records, and a late round.
    fn due_percent(&self, start: Pages, now: Pages, slack: u64) -> u64 {
        let used_slack = |pages: Pages| (pages.data + pages.gaps).saturating_sub(self.base);
        let room = (slack / 8 * 5)
            .saturating_sub(used_slack(start))
            .max(slack / 5);
        100 * used_slack(now).saturating_sub(used_slack(start)) / room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sizes are in MiB.
    #[derive(Default)]
    struct Model {
        allocated: u64,
        gaps: u64,
        unused: u64,
    }

    impl Heap for Model {
        fn resident(&mut self) -> u64 {
            (self.allocated + self.gaps + self.unused) * MIB
        }

        fn gaps(&mut self) -> u64 {
            self.gaps * MIB
        }

        fn purge(&mut self) {
            self.unused = 0;
        }
    }

    /// Its slack is 246 MiB, and its tolerance 91 MiB.
    const FULL: Facts = Facts {
        limit: 1024 * MIB,
        data: 1024 * MIB,
        buffers: 0,
        cores: 2,
        rounds: Rounds::Ready,
    };
    const RUNNING: Facts = Facts {
        rounds: Rounds::Running,
        ..FULL
    };

    fn judge(residency: &mut Residency, facts: Facts, gaps: u64) -> Verdict {
        residency.judge(
            facts,
            &mut Model {
                allocated: (facts.data + facts.buffers) / MIB,
                gaps,
                unused: 0,
            },
        )
    }

    #[test]
    fn growing_gaps_begin_a_round_then_hurry_it_and_then_stop_writers() {
        let residency = &mut Residency::default();
        assert_eq!(judge(residency, FULL, 80), Verdict::default());
        assert!(judge(residency, FULL, 96).begins_round);
        assert_eq!(
            judge(residency, RUNNING, 125),
            Verdict {
                due_percent: 50,
                ..Verdict::default()
            }
        );
        let verdict = judge(residency, RUNNING, 250);
        assert!(verdict.holds_writers && verdict.withheld == 0);
        assert_eq!(judge(residency, FULL, 30), Verdict::default());
    }

    #[test]
    fn immovable_gaps_cost_keys_for_as_long_as_they_last() {
        let residency = &mut Residency::default();
        assert!(judge(residency, FULL, 300).begins_round);
        let verdict = judge(residency, FULL, 300);
        assert!(!verdict.begins_round && !verdict.holds_writers);
        assert_eq!(verdict.withheld / MIB, 84);
        let smaller = Facts {
            data: 940 * MIB,
            ..FULL
        };
        assert_eq!(judge(residency, smaller, 300), verdict);
        assert_eq!(judge(residency, smaller, 200), Verdict::default());
    }

    #[test]
    fn a_round_that_has_missed_keys_is_repeated() {
        let residency = &mut Residency::default();
        assert!(judge(residency, FULL, 100).begins_round);
        residency.disturb_round();
        assert!(judge(residency, FULL, 100).begins_round);
        assert!(!judge(residency, FULL, 100).begins_round);
    }

    #[test]
    fn buffers_and_unused_pages_cost_no_keys() {
        let residency = &mut Residency::default();
        assert_eq!(
            judge(
                residency,
                Facts {
                    buffers: 900 * MIB,
                    ..FULL
                },
                50
            ),
            Verdict::default()
        );
        let heap = &mut Model {
            allocated: 1024,
            gaps: 0,
            unused: 500,
        };
        assert_eq!(residency.judge(FULL, heap), Verdict::default());
        assert_eq!(heap.unused, 0);
    }

    #[test]
    fn a_lower_limit_stops_no_writer() {
        let residency = &mut Residency::default();
        judge(residency, FULL, 0);
        let lower = Facts {
            limit: 100 * MIB,
            data: 100 * MIB,
            ..FULL
        };
        assert_eq!(
            judge(residency, lower, 924),
            Verdict {
                begins_round: true,
                ..Verdict::default()
            }
        );
    }
}
