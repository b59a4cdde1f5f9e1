//! An import on one set of connections. It works in rounds, of which the first has a pass over all keys, until a switch succeeds.
//!
//! Invariant: the feed listens before the first key is read. So a key that differs is ahead of the pass, announced, put off, or
//! was changed by a command that the counters show. The switch does not rely on that alone: it checks the result.

mod forecast;
mod review;
mod switching;

use super::claim::Claim;
use super::comparison::{Notes, missing, only_on_target};
use super::copier::Copier;
use super::feed::{Feed, Way};
use super::proof::Depth;
use super::resting::REST;
use super::snapshot;
use super::streams::Scope;
use super::switch::Switch;
use super::verdict::Verdict;
use crate::live::Result;
use crate::live::census::count_keys;
use crate::live::counters::Counters;
use crate::live::scan::Scanner;
use crate::live::side::Side;
use crate::progress::ProgressLine;
use crate::source::Failure;
use data::ordered::OrderedSet;
use forecast::Forecast;
use review::Review;
use runtime::clock::Instant;
use std::time::Duration;
use switching::{Attempt, Setbacks};

const PAUSE: Duration = Duration::from_millis(100);
/// Least time between two passes, and between two looks at what the source does not announce.
const REVIEW: Duration = Duration::from_secs(1);

pub(super) struct Session<'s> {
    copier: Copier,
    feed: Feed,
    switch: &'s Switch,
    claim: &'s mut Claim,
    /// The kinds of losses that the user was told.
    told_losses: &'s mut OrderedSet<String>,
    progress: ProgressLine,
    /// True during an attempt at the switch.
    is_switching: bool,
    setbacks: Setbacks,
    /// None if the switch has to compare the names of all keys, as their counts can't be.
    depth: Option<Depth>,
    /// The source's counters at the start of this round.
    counters: Counters,
    /// The source's number of evicted keys at the start of the session.
    first_evictions: u64,
    last_pass: Option<Pass>,
    review: Review,
    forecast: Forecast,
}

/// A pass that is done.
struct Pass {
    /// The counters from before it.
    counters: Counters,
    began: Instant,
    took: Duration,
}

/// The comparison by which a pass over all keys decides whether a key must be copied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Compared {
    /// The target is empty.
    Nothing,
    Names,
    Values,
}

/// The counts from one pass over all keys.
#[derive(Default)]
struct Findings {
    /// Number of the keys that the source has listed.
    keys: u64,
    differences: usize,
    /// Number of keys that the source counts, but no client can reach.
    strays: u64,
}

impl<'s> Session<'s> {
    /// `first_counters` are the source's from before the tool has read any key.
    pub(super) fn begin(
        mut source: Side,
        mut target: Side,
        first_counters: Counters,
        switch: &'s Switch,
        claim: &'s mut Claim,
        told_losses: &'s mut OrderedSet<String>,
    ) -> Result<Self> {
        let feed = Feed::open(&mut source)?;
        let counters = first_counters.read_again(&mut source)?;
        let mut session = Session {
            depth: Depth::common_to(&mut source, &mut target)?,
            review: Review::new(&source, &target, counters.clone()),
            copier: Copier::new(source, target),
            feed,
            switch,
            claim,
            told_losses,
            progress: ProgressLine::new(),
            is_switching: false,
            setbacks: Setbacks::default(),
            first_evictions: first_counters.evictions,
            counters,
            last_pass: None,
            forecast: Forecast::default(),
        };
        session.review()?;
        session.tell_losses();
        Ok(session)
    }

    /// Says how the keys are copied. If snapshots suit, they take the place of the first pass.
    pub(super) fn begin_copy(&mut self, may_ask_for_snapshot: &mut bool) -> Result<()> {
        let Copier { source, target, .. } = &mut self.copier;
        let began = Instant::now();
        let keys = count_keys(source)?;
        let suits = keys >= snapshot::MIN_KEYS * source.nodes().len() as u64
            && source.throttle.allows_snapshot()
            && source.selection.is_whole()
            && !source.is_pool()
            && !source.features.is_dragonfly
            && count_keys(target)? == 0
            && std::mem::take(may_ask_for_snapshot);
        let first = match suits
            .then(|| source.open(0))
            .transpose()?
            .map(snapshot::request)
        {
            Some(Ok(pipe)) => Some(pipe),
            Some(Err(Failure::Other(why))) => {
                self.progress.say(format_args!("No snapshot: {why}"));
                None
            }
            Some(Err(Failure::NoReplication | Failure::NoSnapshot(_) | Failure::NoRoom(_)))
            | None => None,
        };
        let reader = if first.is_some() {
            "from a snapshot"
        } else {
            "with SCAN and DUMP"
        };
        let part = if source.selection.filters_names() {
            "the matching ones of "
        } else {
            ""
        };
        let way = self.feed.way.name();
        self.progress.say(format_args!(
            "Copying {part}{keys} keys {reader}, and following changes by {way}"
        ));
        if let Some(first) = first
            && snapshot::copy_all(&mut self.copier, first, keys, &mut self.progress)?
        {
            self.last_pass = Some(Pass {
                counters: self.counters.clone(),
                began,
                took: began.elapsed(),
            });
            self.forecast.note_snapshot(began.elapsed());
        }
        Ok(())
    }

    pub(super) fn end(self) -> (Copier, Feed) {
        (self.copier, self.feed)
    }

    /// Runs rounds until a switch has succeeded. Returns its verdict, and the source's counters of that moment.
    pub(super) fn follow_until_switch(&mut self) -> Result<(Verdict, Counters)> {
        // The writes that hold up the switch. As long as there are any, busy values keep their rests.
        let mut writes = Vec::new();
        // If only some keys are copied, the other ones may have writers that never stop. Only an attempt tells them apart.
        let mut next_attempt = None;
        loop {
            let is_requested = self.switch.is_requested();
            let is_due = next_attempt.is_some_and(|time| time <= Instant::now());
            if is_requested && (writes.is_empty() || is_due) {
                let began = Instant::now();
                self.is_switching = true;
                match self.try_switch()? {
                    Attempt::Done(verdict, counters) => return Ok((verdict, counters)),
                    Attempt::Again(found) => writes = found,
                }
                self.is_switching = false;
                if !self.copier.source.selection.is_whole() {
                    next_attempt = Some(Instant::now() + REVIEW.max(began.elapsed()));
                }
            } else {
                let earlier = self.counters.clone();
                self.round()?;
                if is_requested {
                    writes = self.counters.writes_since(&earlier);
                }
            }
            self.tell_losses();
            self.tell_state(&writes)?;
            if !self.switch.is_requested() || !writes.is_empty() {
                std::thread::sleep(PAUSE);
            }
        }
    }

    fn round(&mut self) -> Result<()> {
        self.counters = self.counters.read_again(&mut self.copier.source)?;
        let is_due = |pass: &Pass| {
            // A pass beside writers is of no use to a switch that waits for them.
            self.has_missed_changes(pass, &self.counters)
                && pass.began.elapsed() > pass.took + REVIEW
                && !self.switch.is_requested()
        };
        if self.last_pass.as_ref().is_none_or(is_due) {
            self.pass_over_values()?;
        }
        self.copy_backlog()?;
        if self.review.began.elapsed() > REVIEW + self.review.took * REST {
            self.review()?;
        }
        self.copier.target.settle()
    }

    /// True if keys may have changed between the start of a pass and the `counters`, and the feed does not name them.
    fn has_missed_changes(&self, pass: &Pass, counters: &Counters) -> bool {
        let changes = self.feed.changes();
        let writes = counters.writes_since(&pass.counters);
        changes.needs_pass
            || writes.iter().any(|name| self.feed.way.misses_keys_of(name))
            || Scope::of(&writes, self.feed.way)
                .is_some_and(|scope| !self.copier.notes.streams.knows(scope))
            || counters.were_reset_since(&pass.counters)
            || match self.feed.way {
                Way::Tracking => false,
                Way::Events => {
                    counters.was_configured_since(&pass.counters)
                        || counters.evictions != pass.counters.evictions && !changes.hears_evictions
                }
                Way::Passes => !writes.is_empty() || !counters.are_known,
            }
    }

    /// True if a switch that began now would have to compare all values.
    fn needs_pass(&self) -> bool {
        let Some(pass) = self
            .last_pass
            .as_ref()
            .filter(|pass| !self.has_missed_changes(pass, &self.counters))
        else {
            return true;
        };
        // A proxy may accept tracking, and never send anything.
        let is_feed_unproven = !self.counters.writes_since(&pass.counters).is_empty()
            && !self.feed.changes().has_heard;
        self.feed.way == Way::Passes
            || !self.counters.are_known
            || !self.review.sees_foreign_writes()
            || self.review.is_target_shared
            || is_feed_unproven
    }

    /// Copies all keys that differ, and deletes those that the source lacks. None if it gave way to the switch.
    fn pass_over_values(&mut self) -> Result<Option<Findings>> {
        let began = Instant::now();
        let counters = self.counters.clone();
        self.feed.changes().needs_pass = false;
        self.copier.notes = Notes::new(&self.copier.source);
        self.last_pass = None;
        let compared = if count_keys(&mut self.copier.target)? > 0 {
            Compared::Values
        } else {
            Compared::Nothing
        };
        let findings = self.pass(compared)?;
        if findings.is_some() {
            self.review.counters = counters.clone();
            self.forecast.note_pass(compared, began.elapsed());
            self.last_pass = Some(Pass {
                counters,
                began,
                took: began.elapsed(),
            });
        }
        Ok(findings)
    }

    fn pass(&mut self, compared: Compared) -> Result<Option<Findings>> {
        let mut findings = Findings::default();
        let mut scanner = Scanner::begin(&mut self.copier.source)?;
        while let Some(keys) = scanner.next(&mut self.copier.source)? {
            if let Some(key) = keys.first() {
                self.copier.admit_database(key.db)?;
            }
            findings.keys += keys.len() as u64;
            let keys = match compared {
                Compared::Nothing => keys,
                Compared::Names => missing(&mut self.copier.target, keys)?,
                Compared::Values => self.copier.comparison().differing(keys)?,
            };
            findings.differences += keys
                .iter()
                .filter(|key| !self.copier.notes.losses.may_have(key))
                .count();
            self.copier.copy(keys)?;
            scanner.show(
                if compared == Compared::Nothing {
                    "copying"
                } else {
                    "comparing"
                },
                &mut self.progress,
            );
            if !self.goes_on()? {
                return Ok(None);
            }
        }
        findings.strays = scanner.strays;
        let mut scanner = Scanner::begin(&mut self.copier.target)?;
        while compared != Compared::Nothing
            && let Some(keys) = scanner.next(&mut self.copier.target)?
        {
            for surplus in only_on_target(&mut self.copier.source, &mut self.copier.target, keys)? {
                findings.differences += usize::from(surplus.is_alive);
                self.copier.delete(&surplus.key)?;
            }
            scanner.show("looking for deleted keys", &mut self.progress);
            if !self.goes_on()? {
                return Ok(None);
            }
        }
        Ok(Some(findings))
    }

    /// Runs between two batches of a pass. Returns false if the switch would need another pass after this one, so that it is of no use.
    fn goes_on(&mut self) -> Result<bool> {
        self.copy_announced()?;
        if self.is_switching || !self.switch.is_requested() {
            return Ok(true);
        }
        let now = self.counters.read_again(&mut self.copier.source)?;
        let has_unannounced_writes = now
            .writes_since(&self.counters)
            .iter()
            .any(|name| self.feed.way.misses_keys_of(name));
        Ok(self.feed.way != Way::Passes && now.are_known && !has_unannounced_writes)
    }

    /// Copies the keys that the feed has named until now.
    fn copy_backlog(&mut self) -> Result<()> {
        let mut left = self.feed.changes().len();
        loop {
            self.progress.show_server("following");
            let copied = self.copy_announced()?;
            left = left.saturating_sub(copied);
            if left == 0 || copied == 0 {
                return Ok(());
            }
            if !self.switch.is_requested() {
                self.tell_state(&[])?;
            }
        }
    }

    /// Copies a batch of the keys that the feed has named, and those whose rests are over. Returns the number of the names.
    fn copy_announced(&mut self) -> Result<usize> {
        self.claim.check(&mut self.copier.target)?;
        let heard = self.feed.heard_until()?;
        let oldest = match self.feed.way {
            Way::Passes => self
                .last_pass
                .as_ref()
                .filter(|pass| self.has_missed_changes(pass, &self.counters))
                .map(|pass| pass.began),
            _ => self.feed.changes().oldest(),
        };
        self.progress.annotate(format_args!(
            "lag {:.1} s",
            oldest.unwrap_or(heard).min(heard).elapsed().as_secs_f64()
        ));
        let rested = self.copier.resting.take_due();
        self.copier.copy_changed(rested)?;
        let began = Instant::now();
        let announced = self
            .feed
            .changes()
            .take(self.copier.source.throttle.batch_keys());
        if announced.is_empty() {
            return Ok(0);
        }
        let keys = self.copier.keys_named(&announced)?;
        self.copier.copy_changed(keys)?;
        self.forecast
            .note_announced(announced.len(), began.elapsed());
        Ok(announced.len())
    }

    fn tell_losses(&mut self) {
        let mut lines = self.copier.notes.losses.news(self.told_losses);
        lines.extend(
            self.review
                .losses()
                .filter(|line| self.told_losses.insert((*line).clone()))
                .cloned(),
        );
        for line in lines {
            self.progress.say(format_args!("Can't bring {line}"));
        }
    }
}
