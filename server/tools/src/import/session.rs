//! An import on one set of connections. It works in rounds; the first has a pass over all keys, and the last is the switch.
//!
//! Invariant: the feed listens before the first key is read. So a key that differs is ahead of the pass, announced, put off, or
//! was changed by a command that the counters show.

use super::changes::ANY_DB;
use super::claim::{self, Claim};
use super::comparison::missing;
use super::copier::{Copier, REST};
use super::counters::{Counters, changes_any_key, has_no_event};
use super::feed::{Feed, Way};
use super::snapshot;
use super::streams::{Scope, Streams};
use super::switch::Switch;
use crate::live::definitions::Definitions;
use crate::live::losses::Losses;
use crate::live::scan::Scanner;
use crate::live::side::Side;
use crate::live::{Key, Result};
use crate::progress::ProgressLine;
use data::ordered::{ColdSort, OrderedSet};
use runtime::clock::Instant;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(100);
/// Least time between two passes, and between two looks at what the source does not announce.
const REVIEW: Duration = Duration::from_secs(1);
/// Least time between two lines about the state.
const REMINDER: Duration = Duration::from_secs(10);

pub(super) struct Session<'s> {
    copier: Copier<'s>,
    feed: Feed,
    switch: &'s Switch,
    claim: &'s mut Claim,
    /// True in a round that began after the user's request.
    is_switching: bool,
    progress: ProgressLine,
    /// The databases that have had keys on the source. The target has them all.
    databases: OrderedSet<u32>,
    /// The source's definitions, as they were last sent.
    definitions: Option<Definitions>,
    /// The counters at the start of this round.
    counters: Counters,
    /// The writes that the target had got from others at the last review.
    foreign_writes: Option<u64>,
    last_pass: Option<Work>,
    /// The expected time of a pass that compares. That takes about twice as long as a copy, and four times as long as a snapshot.
    pass_time: Duration,
    last_review: Work,
    told: Option<Told>,
}

/// A pass or a review that is done.
struct Work {
    /// The counters from before it.
    counters: Counters,
    began: Instant,
    took: Duration,
}

/// The last message about the switch, kept so that it is not repeated.
struct Told {
    at: Instant,
    was_switching: bool,
    switch_seconds: u64,
}

impl<'s> Session<'s> {
    pub(super) fn begin(
        mut source: Side,
        target: Side,
        switch: &'s Switch,
        claim: &'s mut Claim,
        losses: &'s mut Losses,
    ) -> Result<Self> {
        let feed = Feed::open(&mut source)?;
        let counters = Counters::default().read_again(&mut source)?;
        let mut session = Session {
            copier: Copier::new(source, target, losses),
            feed,
            switch,
            claim,
            foreign_writes: None,
            is_switching: false,
            progress: ProgressLine::new(),
            databases: OrderedSet::new(),
            definitions: None,
            last_pass: None,
            pass_time: Duration::ZERO,
            last_review: Work {
                counters: counters.clone(),
                began: Instant::now(),
                took: Duration::ZERO,
            },
            counters,
            told: None,
        };
        session.review()?;
        if let Some(caveat) = session.definitions.as_ref().and_then(Definitions::caveat) {
            session.progress.say(caveat);
        }
        session.tell_losses();
        session.copy_snapshots()?;
        Ok(session)
    }

    /// Says how the keys are copied. If snapshots suit, they take the place of the first pass.
    fn copy_snapshots(&mut self) -> Result<()> {
        let Copier { source, target, .. } = &mut self.copier;
        let (keys, began) = (source.count_keys()?, Instant::now());
        // A slow reader would keep the source's fork alive.
        let suits = self.feed.way == Way::Stream
            && !source.is_rate_limited()
            && keys >= snapshot::MIN_KEYS * source.nodes().len() as u64
            && target.count_keys()? == 0;
        let reader = if suits {
            "from a snapshot"
        } else {
            "with SCAN and DUMP"
        };
        self.progress.say(format_args!(
            "Copying {keys} keys {reader}, and following changes by {}",
            self.feed.way.name()
        ));
        if suits && snapshot::copy_all(&mut self.copier, &mut self.progress)? {
            self.databases
                .extend(self.copier.target.databases()?.keys().copied());
            self.last_pass = Some(Work {
                counters: self.counters.clone(),
                began,
                took: began.elapsed(),
            });
            self.pass_time = 4 * began.elapsed();
        }
        Ok(())
    }

    /// Returns the source, the target and the feed.
    pub(super) fn end(self) -> (Side, Side, Feed) {
        (self.copier.source, self.copier.target, self.feed)
    }

    /// Runs rounds until both sides are equal after the user's request. Returns the counters of that moment.
    pub(super) fn follow_until_switch(&mut self) -> Result<Counters> {
        loop {
            self.is_switching = self.switch.is_requested();
            let differences = self.round()?;
            self.tell_losses();
            let mut writes = Vec::new();
            if self.is_switching {
                let after = self.counters.read_again(&mut self.copier.source)?;
                writes = after.writes_since(&self.counters);
                // A service may run writes of its own, which change no key, in any longer span of time.
                let is_quiet =
                    writes.is_empty() || differences == Some(0) && self.feed.way == Way::Passes;
                if is_quiet
                    && self.copier.put_off_time().is_none()
                    && !self.feed.changes().needs_pass
                {
                    return Ok(after);
                }
            }
            self.tell_state(&writes);
            std::thread::sleep(PAUSE);
        }
    }

    /// Returns the number of differences if it had a whole pass.
    fn round(&mut self) -> Result<Option<usize>> {
        if self.is_switching {
            self.feed.confirm(&mut self.copier.source)?;
        }
        self.counters = self.counters.read_again(&mut self.copier.source)?;
        if self.is_switching {
            self.feed.catch_up()?;
        }
        let is_due = self
            .last_pass
            .as_ref()
            .is_none_or(|pass| match self.is_switching {
                true => self.has_missed_changes(pass) || self.may_miss_changes(pass),
                false => self.has_missed_changes(pass) && pass.began.elapsed() > pass.took + REVIEW,
            });
        let differences = if is_due { self.pass()? } else { None };
        let batches = self
            .feed
            .changes()
            .len()
            .div_ceil(self.copier.source.batch_keys());
        for _ in 0..batches.max(1) {
            self.progress.show_server("following");
            self.copy_announced()?;
        }
        if self.is_switching
            || self.last_review.began.elapsed() > REVIEW + self.last_review.took * REST
        {
            self.review()?;
        }
        self.copier.copy_put_off(self.is_switching)?;
        self.copier.target.settle()?;
        Ok(differences)
    }

    /// True if keys may have changed since the start of a pass, and the feed does not name them.
    fn has_missed_changes(&self, pass: &Work) -> bool {
        let (changes, writes) = (
            self.feed.changes(),
            self.counters.writes_since(&pass.counters),
        );
        let has_run = |is_kind: fn(&str) -> bool| writes.iter().any(|name| is_kind(name));
        changes.needs_pass
            || has_run(changes_any_key)
            || Scope::of(&writes, self.feed.way)
                .is_some_and(|scope| !self.copier.streams.knows(scope))
            || self.counters.were_reset_since(&pass.counters)
            || match self.feed.way {
                Way::Stream | Way::Tracking => false,
                Way::Events => {
                    has_run(has_no_event)
                        || self.counters.was_configured_since(&pass.counters)
                        || self.counters.evictions != pass.counters.evictions
                            && !changes.hears_evictions
                }
                Way::Passes => !writes.is_empty() || !self.counters.are_known,
            }
    }

    /// True if only a pass can show that nothing was missed.
    fn may_miss_changes(&self, pass: &Work) -> bool {
        let writes = self.counters.writes_since(&pass.counters);
        match self.feed.way {
            Way::Stream => false,
            Way::Passes => true,
            // A proxy may accept tracking, and never send anything.
            Way::Tracking | Way::Events => {
                !self.counters.are_known || !writes.is_empty() && !self.feed.changes().has_heard
            }
        }
    }

    /// Copies all keys that differ, and deletes those that the source lacks. Returns their number, or None if it gave way to the switch.
    fn pass(&mut self) -> Result<Option<usize>> {
        let began = Instant::now();
        self.feed.changes().needs_pass = false;
        self.copier.streams = Streams::default();
        let compares = self.copier.target.count_keys()? > 0;
        let mut differences = 0;
        let mut scanner = Scanner::begin(&mut self.copier.source)?;
        while let Some(keys) = scanner.next(&mut self.copier.source)? {
            if let Some(key) = keys.first() {
                self.admit_database(key.db)?;
            }
            let keys = if compares {
                self.copier.differing(keys)?
            } else {
                keys
            };
            differences += keys.len();
            self.copier.copy(keys)?;
            scanner.show(
                if compares { "comparing" } else { "copying" },
                &mut self.progress,
            );
            self.copy_announced()?;
            if self.gives_way() {
                return Ok(None);
            }
        }
        let mut scanner = Scanner::begin(&mut self.copier.target)?;
        while compares && let Some(keys) = scanner.next(&mut self.copier.target)? {
            for key in missing(&mut self.copier.source, keys)? {
                differences += 1;
                self.copier.delete(&key)?;
            }
            scanner.show("looking for deleted keys", &mut self.progress);
            self.copy_announced()?;
            if self.gives_way() {
                return Ok(None);
            }
        }
        self.last_review.counters = self.counters.clone();
        self.last_pass = Some(Work {
            counters: self.counters.clone(),
            began,
            took: began.elapsed(),
        });
        self.pass_time = began.elapsed() * if compares { 1 } else { 2 };
        Ok(Some(differences))
    }

    /// True if the running pass is of no use, as the switch needs one that begins after the writers have stopped.
    fn gives_way(&self) -> bool {
        self.feed.way == Way::Passes && !self.is_switching && self.switch.is_requested()
    }

    /// The check must precede the writes: in a pipeline, those after a refused SELECT would go to another database.
    fn admit_database(&mut self, db: u32) -> Result<()> {
        if self.databases.insert(db) {
            claim::check_database(&mut self.copier.target, db)?;
        }
        Ok(())
    }

    /// Copies a batch of the keys that the feed has named.
    fn copy_announced(&mut self) -> Result<()> {
        self.claim.check(&mut self.copier.target)?;
        let heard = self.feed.heard_until()?;
        let oldest = match (self.feed.way, &self.last_pass) {
            (Way::Passes, pass) => pass
                .as_ref()
                .filter(|pass| self.has_missed_changes(pass))
                .map(|pass| pass.began),
            _ => self.feed.changes().oldest(),
        };
        self.progress.annotate(format_args!(
            "lag {:.1} s",
            oldest.unwrap_or(heard).min(heard).elapsed().as_secs_f64()
        ));
        let announced = self.feed.changes().take(self.copier.source.batch_keys());
        if announced.is_empty() {
            return Ok(());
        }
        for db in self.copier.source.databases()?.keys() {
            self.admit_database(*db)?;
        }
        let mut keys = Vec::new();
        for key in announced {
            let databases = self
                .databases
                .iter()
                .filter(|db| key.db == ANY_DB || key.db == **db);
            keys.extend(databases.map(|db| Key {
                db: *db,
                name: key.name.clone(),
            }));
        }
        keys.cold_sort_by_key(|key| key.db);
        self.copier.copy(keys)
    }

    /// Looks at all that changes without an announcement: roles, slots, functions, indexes and consumer groups.
    fn review(&mut self) -> Result<()> {
        let began = Instant::now();
        let Copier {
            source,
            target,
            losses,
            ..
        } = &mut self.copier;
        for side in [&mut *source, &mut *target] {
            side.check_roles()?;
            side.check_layout()?;
        }
        self.claim.check(target)?;
        let foreign = Counters::default()
            .read_again(target)?
            .key_writes()
            .wrapping_sub(target.writes);
        if self
            .foreign_writes
            .replace(foreign)
            .is_some_and(|before| before != foreign)
        {
            self.progress
                .say("Another client has written to the target, so all keys are compared again");
            self.feed.changes().needs_pass = true;
        }
        let definitions = Definitions::read(source, losses)?;
        if self.definitions.as_ref() != Some(&definitions) {
            definitions.replace(
                &Definitions::read(target, &mut Losses::default())?,
                target,
                losses,
            )?;
            self.definitions = Some(definitions);
        }
        let writes = self.counters.writes_since(&self.last_review.counters);
        if let Some(scope) = Scope::of(&writes, self.feed.way)
            && self.copier.streams.knows(scope)
        {
            self.copier.refresh_streams(scope)?;
        }
        self.last_review = Work {
            counters: self.counters.clone(),
            began,
            took: began.elapsed(),
        };
        Ok(())
    }

    fn tell_losses(&mut self) {
        for line in self.copier.losses.news() {
            self.progress.say(format_args!("Can't bring {line}"));
        }
    }

    /// Tells the user what to do next, unless that was just said. `writes` are those that hold up the switch.
    fn tell_state(&mut self, writes: &[String]) {
        let Some(pass) = &self.last_pass else { return };
        let needs_pass = self.has_missed_changes(pass) || self.may_miss_changes(pass);
        let time = self.copier.put_off_time().unwrap_or_default()
            + self.last_review.took
            + if needs_pass {
                self.pass_time
            } else {
                Duration::ZERO
            };
        let switch_seconds = time.as_secs() + 1;
        let is_news = self.told.as_ref().is_none_or(|told| {
            told.was_switching != self.is_switching
                || told.at.elapsed() > REMINDER
                    && (self.is_switching
                        || told.switch_seconds.abs_diff(switch_seconds) > told.switch_seconds / 4)
        });
        if !is_news || self.switch.is_requested() && writes.is_empty() {
            return;
        }
        self.switch.offer();
        self.progress.say(match self.is_switching {
            true => format!("The switch waits, as the source still runs {}: stop those writers", writes.join(", ").to_uppercase()),
            false => format!(
                "Ready to switch, which takes {}about {switch_seconds} s. Stop the writers, then press Enter or run: kill -USR1 {}",
                if needs_pass { "one pass of " } else { "" }, std::process::id()),
        });
        self.told = Some(Told {
            at: Instant::now(),
            was_switching: self.is_switching,
            switch_seconds,
        });
    }
}
