//! An attempt at the switch: the tool copies all that is left, and then checks both sides.
//!
//! ```text
//!   source's counters and counts ─> backlog, put-off values, a pass if needed ─> target's counts, source's counts, sample, definitions
//!     ─> the source ran a write meanwhile ────> again, when the writers have stopped
//!     ─> a check has failed ──────────────────> again, with a pass over all values. What still fails after passes is in the verdict
//!     ─> the verdict
//! ```

use super::{Compared, Findings, REVIEW, Session};
use crate::import::copier::Copier;
use crate::import::feed::Way;
use crate::import::proof::{Census, describe_sample, differing_sample};
use crate::import::streams::Scope;
use crate::import::verdict::Verdict;
use crate::live::Result;
use crate::live::counters::Counters;
use runtime::clock::Instant;

/// Number of passes after which a failed check, or writes without any effect that a pass could find, go into the verdict.
const MAX_PASSES: u32 = 3;

pub(super) enum Attempt {
    /// With the source's last counters.
    Done(Verdict, Counters),
    /// With the names of the writes that the source has run meanwhile.
    Again(Vec<String>),
}

/// The passes in a row after which an attempt has failed.
#[derive(Default)]
pub(super) struct Setbacks {
    failed_checks: u32,
    /// Passes that have found no difference, although the source ran writes. A service may run writes of its own that change no key.
    writes_without_effect: u32,
}

impl Session<'_> {
    pub(super) fn try_switch(&mut self) -> Result<Attempt> {
        self.feed.confirm(&mut self.copier.source)?;
        self.counters = self.counters.read_again(&mut self.copier.source)?;
        let before = self.take_source_census()?;
        self.feed.catch_up()?;
        self.review()?;
        let has_compared_values = self.needs_pass();
        let findings = match self.depth {
            _ if has_compared_values => self.pass_over_values()?,
            None => self.pass(Compared::Names)?,
            Some(_) => None,
        };
        self.copy_all_changes()?;
        let mut verdict = Verdict::default();
        let mut doubts = self.check(before, findings.as_ref(), &mut verdict)?;
        // The checks have taken time, in which keys may have been evicted, or a server replaced.
        let after = self.counters.read_again(&mut self.copier.source)?;
        let mut writes = after.writes_since(&self.counters);
        self.feed.catch_up()?;
        if !writes.is_empty() && self.spared_selection(&after, &writes)? {
            writes.clear();
        }
        self.copy_all_changes()?;
        self.check_places()?;
        let is_decided = self.judge_foreign_writes(has_compared_values, &mut verdict)?
            & self.judge_source_writes(&writes, findings.as_ref(), &mut verdict);
        if !is_decided {
            return Ok(Attempt::Again(writes));
        }
        if self.feed.changes().needs_pass
            || after.were_reset_since(&self.counters)
            || self.copier.resting.put_off_time().is_some()
        {
            return Ok(Attempt::Again(Vec::new()));
        }
        if after.evictions != self.counters.evictions && self.feed.way != Way::Tracking {
            doubts.push("the source evicts keys".to_owned());
        }
        if let Some(doubt) = doubts.first() {
            self.setbacks.failed_checks += u32::from(has_compared_values);
            if self.setbacks.failed_checks < MAX_PASSES {
                self.progress
                    .say(format_args!("The switch compares all keys, as {doubt}"));
                self.feed.changes().needs_pass = true;
                return Ok(Attempt::Again(Vec::new()));
            }
        }
        verdict.unchecked.extend(
            doubts
                .iter()
                .map(|doubt| format!("all keys were compared {MAX_PASSES} times, but {doubt}")),
        );
        self.note_blind_spots(&after, &mut verdict);
        Ok(Attempt::Done(verdict, after))
    }

    /// True if only some keys are copied, and the source's `writes` since the last copies have changed none of them. The writers of
    /// the other keys go on.
    fn spared_selection(&mut self, after: &Counters, writes: &[String]) -> Result<bool> {
        let is_any_unannounced = self
            .last_pass
            .as_ref()
            .is_none_or(|pass| self.has_missed_changes(pass, after));
        if self.copier.source.selection.is_whole() || is_any_unannounced {
            return Ok(false);
        }
        let announced = self.feed.changes().take(usize::MAX);
        let suspects = self
            .copier
            .suspects(&announced, Scope::of(writes, self.feed.way))?;
        let is_spared = self.copier.changed(&suspects)?.is_empty();
        announced
            .iter()
            .for_each(|key| self.feed.changes().add(key.db, &key.name));
        Ok(is_spared)
    }

    /// Returns false if writes of the target's other clients call for another attempt.
    fn judge_foreign_writes(
        &mut self,
        has_compared_values: bool,
        verdict: &mut Verdict,
    ) -> Result<bool> {
        if !self.review.has_foreign_writes(&mut self.copier.target)? {
            return Ok(true);
        }
        if has_compared_values && !self.copier.target.selection.is_whole() {
            verdict.unchecked.insert(
                "the writes that other clients sent to the target during the last pass".to_owned(),
            );
            return Ok(true);
        }
        self.progress
            .say("The switch compares all keys, as another client writes to the target: stop it");
        self.feed.changes().needs_pass = true;
        std::thread::sleep(REVIEW);
        Ok(false)
    }

    /// Returns false if these writes of the source call for another attempt.
    fn judge_source_writes(
        &mut self,
        writes: &[String],
        findings: Option<&Findings>,
        verdict: &mut Verdict,
    ) -> bool {
        if writes.is_empty() {
            return true;
        }
        let had_no_effect =
            self.feed.way == Way::Passes && findings.is_some_and(|found| found.differences == 0);
        self.setbacks.writes_without_effect = if had_no_effect {
            self.setbacks.writes_without_effect + 1
        } else {
            0
        };
        verdict.late_writes = writes.to_vec();
        self.setbacks.writes_without_effect >= MAX_PASSES
    }

    fn take_source_census(&mut self) -> Result<Option<Census>> {
        self.depth
            .map(|depth| Census::take(&mut self.copier.source, depth))
            .transpose()
    }

    /// Copies the backlog, and all values that are put off.
    fn copy_all_changes(&mut self) -> Result<()> {
        self.copy_backlog()?;
        // The copy of a value may put off a related one.
        for _ in 0..2 {
            let put_off = self.copier.resting.take_all();
            self.copier.copy_changed(put_off)?;
        }
        self.copier.target.settle()
    }

    /// Runs the checks, and fills in the verdict as far as they decide it. Returns a line for each one that has failed. `before` is the
    /// source's census from before the last copies, and `findings` are those of a pass since then.
    fn check(
        &mut self,
        before: Option<Census>,
        findings: Option<&Findings>,
        verdict: &mut Verdict,
    ) -> Result<Vec<String>> {
        let mut doubts = Vec::new();
        verdict.keys = findings.map_or(0, |found| found.keys);
        if let Some((before, depth)) = before.zip(self.depth) {
            let Copier {
                source,
                target,
                notes,
                ..
            } = &mut self.copier;
            let copy = Census::take(target, depth)?;
            let after = Census::take(source, depth)?;
            let has_duplicates = source.duplicates().is_some_and(|keys| !keys.is_empty());
            let allowance = if has_duplicates {
                u64::MAX
            } else {
                notes.losses.max_keys()
            };
            doubts.extend(match findings {
                Some(found) => {
                    let unreachable = found.strays + notes.lapsed_hashes;
                    copy.lasting_mismatch(&before, &after, allowance.saturating_add(unreachable))
                }
                None => copy.mismatch(&before, &after, allowance),
            });
            verdict.keys = copy.keys();
        }
        doubts.extend(describe_sample(&differing_sample(&mut self.copier)?));
        let differing = self.review.judge_definitions(
            &mut self.copier.source,
            &mut self.copier.target,
            verdict,
        )?;
        if self.review.has_refusals() {
            // No pass would mend that.
            verdict.lacking.extend(differing);
        } else {
            doubts.extend(differing.iter().map(|what| format!("{what} differs")));
        }
        Ok(doubts)
    }

    /// Runs the checks of a switch only to learn their time.
    pub(super) fn rehearse_checks(&mut self) -> Result<()> {
        let began = Instant::now();
        let before = self.take_source_census()?;
        self.check(before, None, &mut Verdict::default())?;
        self.forecast.note_checks(began.elapsed());
        Ok(())
    }

    fn note_blind_spots(&self, counters: &Counters, verdict: &mut Verdict) {
        verdict.lacking.extend(self.copier.notes.losses.lines());
        verdict.evicted_keys = counters.evictions.saturating_sub(self.first_evictions);
        if !counters.are_known {
            verdict.note_unknown_writes("source");
        }
        if !self.review.sees_foreign_writes() {
            verdict.note_unknown_writes("target");
        }
    }
}
