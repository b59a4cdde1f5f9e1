//! The look at all that changes without an announcement: roles, slots, functions, indexes, consumer groups, and the writes of the
//! target's other clients.

use super::Session;
use crate::import::claim::Claim;
use crate::import::copier::Copier;
use crate::import::streams::Scope;
use crate::import::verdict::Verdict;
use crate::live::counters::{Counters, blocked_writers};
use crate::live::definitions::{Definitions, Detail};
use crate::live::side::Side;
use crate::live::{Result, Trouble};
use data::ordered::OrderedSet;
use runtime::clock::Instant;
use std::time::Duration;

/// The results of the last review.
pub(super) struct Review {
    /// The source's counters from before it.
    pub(super) counters: Counters,
    pub(super) began: Instant,
    pub(super) took: Duration,
    detail: Detail,
    source_definitions: Definitions,
    /// As they were read after the last change.
    target_definitions: Option<Definitions>,
    /// The target's reasons for refusing definitions.
    refusals: OrderedSet<String>,
    target_counters: Counters,
    foreign_writes: Option<ForeignWrites>,
    /// True if other clients write to a target that gets only some keys. That may be its usual work, so only the switch has a pass for it.
    pub(super) is_target_shared: bool,
}

/// The writes that the target has got from others. Only their changes matter.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ForeignWrites {
    of_keys: u64,
    /// A command is counted when it blocks. Only this number shows that it has later taken from a copied key.
    blocked: u64,
    /// The tool's own are among these, as a cluster passes them on. So they are counted anew after each.
    index_drops: u64,
}

impl Review {
    pub(super) fn new(source: &Side, target: &Side, counters: Counters) -> Review {
        Review {
            counters,
            began: Instant::now(),
            took: Duration::ZERO,
            detail: Detail::common_to(&[source, target]),
            source_definitions: Definitions::default(),
            target_definitions: None,
            refusals: OrderedSet::new(),
            target_counters: Counters::default(),
            foreign_writes: None,
            is_target_shared: false,
        }
    }

    /// False if the target hides its statistics.
    pub(super) fn sees_foreign_writes(&self) -> bool {
        self.target_counters.are_known
    }

    /// A line for each definition that can't be brought.
    pub(super) fn losses(&self) -> impl Iterator<Item = &String> {
        self.source_definitions.unread.iter().chain(&self.refusals)
    }

    fn count_foreign_writes(&mut self, target: &mut Side) -> Result<ForeignWrites> {
        self.target_counters = self.target_counters.read_again(target)?;
        Ok(ForeignWrites {
            of_keys: self
                .target_counters
                .key_writes()
                .wrapping_sub(target.writes),
            blocked: blocked_writers(target)?,
            index_drops: self.target_counters.index_drops(),
        })
    }

    /// True if another client has written to the target since the last call.
    pub(super) fn has_foreign_writes(&mut self, target: &mut Side) -> Result<bool> {
        let now = self.count_foreign_writes(target)?;
        Ok(self
            .foreign_writes
            .replace(now)
            .is_some_and(|before| before != now)
            && self.sees_foreign_writes())
    }

    fn read_target(&self, target: &mut Side) -> Result<Definitions> {
        Definitions::read_target(target, self.detail, &[&self.source_definitions])
    }

    /// Gives the target the source's definitions, if those of either side have changed.
    fn copy_definitions(
        &mut self,
        source: &mut Side,
        target: &mut Side,
        claim: &Claim,
    ) -> Result<()> {
        let definitions = Definitions::read(source, self.detail)?;
        let old = Definitions::read_target(
            target,
            self.detail,
            &[&definitions, &self.source_definitions],
        )?;
        if self.source_definitions == definitions && self.target_definitions.as_ref() == Some(&old)
        {
            return Ok(());
        }
        // The claim has looked at the source's first definitions. A later one may have the name of one that is the target's own.
        if self.target_definitions.is_some()
            && !target.selection.is_whole()
            && !claim.may_replace_definitions
        {
            let conflicts =
                definitions.conflicts(&old, &self.source_definitions, target, self.detail)?;
            if let Some(name) = conflicts.iter().next() {
                return Err(Trouble::Final(format!(
                    "the target has another version of {name}, and nothing is overwritten without --replace"
                )));
            }
        }
        self.refusals = definitions.replace(&old, target, self.detail)?;
        self.source_definitions = definitions;
        self.target_definitions = Some(self.read_target(target)?);
        let index_drops = self.count_foreign_writes(target)?.index_drops;
        self.foreign_writes = self.foreign_writes.map(|writes| ForeignWrites {
            index_drops,
            ..writes
        });
        Ok(())
    }

    /// Reads the definitions of both sides again, and adds to the verdict what is refused or hidden. Returns the names of what differs.
    pub(super) fn judge_definitions(
        &mut self,
        source: &mut Side,
        target: &mut Side,
        verdict: &mut Verdict,
    ) -> Result<OrderedSet<String>> {
        let definitions = Definitions::read(source, self.detail)?;
        let of_target = self.read_target(target)?;
        verdict.note_source(source, &definitions);
        verdict.lacking.extend(self.refusals.iter().cloned());
        verdict
            .unchecked
            .extend(of_target.unread.iter().chain(&of_target.unknown).cloned());
        Ok(definitions.differences(&of_target, self.detail))
    }

    pub(super) fn has_refusals(&self) -> bool {
        !self.refusals.is_empty()
    }
}

impl Session<'_> {
    pub(super) fn review(&mut self) -> Result<()> {
        let began = Instant::now();
        self.check_places()?;
        let Copier { source, target, .. } = &mut self.copier;
        if self.review.has_foreign_writes(target)? {
            if target.selection.is_whole() {
                self.progress.say(
                    "Another client has written to the target, so all keys are compared again",
                );
                self.feed.changes().needs_pass = true;
            } else {
                self.review.is_target_shared = true;
            }
        }
        self.review.copy_definitions(source, target, self.claim)?;
        let writes = self.counters.writes_since(&self.review.counters);
        if let Some(scope) = Scope::of(&writes, self.feed.way)
            && self.copier.notes.streams.knows(scope)
        {
            let began = Instant::now();
            self.copier.refresh_streams(scope)?;
            self.forecast.note_streams(began.elapsed());
        }
        self.review.counters = self.counters.clone();
        self.review.began = began;
        self.review.took = began.elapsed();
        Ok(())
    }

    /// Fails unless both sides still consist of the same primaries with the same slots, and the target is this tool's.
    pub(super) fn check_places(&mut self) -> Result<()> {
        for side in [&mut self.copier.source, &mut self.copier.target] {
            side.check_roles()?;
            side.check_layout()?;
        }
        self.claim.check(&mut self.copier.target)
    }
}
