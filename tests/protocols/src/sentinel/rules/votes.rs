//! Rules 1 and 2: votes, epochs, leaders and announced addresses.

use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::failure::Rule;
use crate::sentinel::ids::Id;
use crate::sentinel::redis::Hello;

impl Around {
    /// One of our Sentinels gives or repeats a vote.
    pub(in crate::sentinel) fn voted(
        &mut self,
        sentinel: usize,
        group: usize,
        epoch: u64,
        candidate: Id,
    ) {
        let votes = &mut self.record(sentinel).votes;
        let mut known = votes
            .iter()
            .filter(|(of, at, _)| (*of, *at) == (group, epoch));
        match known.next() {
            Some((_, _, other)) if *other != candidate => {
                let other = *other;
                let what = format_args!(
                    "Sentinel {sentinel} votes in epoch {epoch} for {other:?} and {candidate:?}"
                );
                self.fail(Rule::Votes, what);
            }
            Some(_) => {}
            None => {
                votes.push((group, epoch, candidate));
                self.figures.votes += 1;
            }
        }
    }

    /// One of our Sentinels sends an epoch.
    pub(in crate::sentinel) fn epoch_sent(&mut self, sentinel: usize, epoch: u64) {
        let record = self.record(sentinel);
        let last = record.epoch;
        record.epoch = last.max(epoch);
        if epoch < last {
            let what =
                format_args!("the epoch of Sentinel {sentinel} falls from {last} to {epoch}");
            self.fail(Rule::Votes, what);
        }
    }

    /// One of our Sentinels sends a hello.
    pub(in crate::sentinel) fn hello_sent(&mut self, sentinel: usize, hello: &Hello) {
        self.epoch_sent(sentinel, hello.epoch);
        let record = self.record(sentinel);
        record.id = Some(hello.id);
        let Some(group) = record.groups.get_mut(hello.group) else {
            self.fail(Rule::Protocol, format_args!("hello of an unknown group"));
            return;
        };
        let last = group.config_epoch;
        group.config_epoch = last.max(hello.config_epoch);
        if hello.config_epoch < last {
            let epoch = hello.config_epoch;
            let what = format_args!(
                "the config epoch of Sentinel {sentinel} falls from {last} to {epoch}"
            );
            self.fail(Rule::Votes, what);
        }
        self.announced(sentinel, hello.group, hello.config_epoch, hello.primary);
    }

    fn announced(&mut self, sentinel: usize, group: usize, epoch: u64, primary: Address) {
        if self.rules.is_disputed(group, epoch) {
            return;
        }
        let mut known = self.rules.addresses.iter();
        let known = known.find(|(of, at, _)| (*of, *at) == (group, epoch));
        match known.map(|(_, _, known)| *known) {
            Some(other) if other != primary => {
                let what = format_args!(
                    "Sentinel {sentinel} announces {primary} in config epoch {epoch}, which has {other}"
                );
                self.fail(Rule::Leaders, what);
            }
            Some(_) => {}
            None => self.rules.addresses.push((group, epoch, primary)),
        }
    }

    /// One of our Sentinels leads a failover. `known` is the number of Sentinels that it knows, itself included.
    pub(in crate::sentinel) fn elected(&mut self, sentinel: usize, group: usize, known: usize) {
        let quorum = self.settings.quorum;
        let total = self.settings.sentinels.len();
        let record = self.record(sentinel);
        let epoch = match &record.groups[group] {
            // A forced failover may repeat its election without an event. It leads in the epoch of its last saved vote.
            group if group.is_forced => group.leader_epoch,
            group => group.failover_epoch,
        };
        let (support, is_forced) = {
            let group = &record.groups[group];
            let votes = group.support.iter().filter(|(at, _)| *at == epoch);
            (1 + votes.count(), group.is_forced)
        };
        let needed = (known / 2 + 1).max(quorum);
        self.figures.elections += 1;
        if is_forced && support < needed {
            self.rules.forced(group, epoch);
            return;
        }
        let mut leaders = self.rules.leaders.iter();
        let other = leaders.find(|(of, at, who)| (*of, *at) == (group, epoch) && *who != sentinel);
        match other.map(|(_, _, who)| *who) {
            // Sentinels that don't know each other count different majorities.
            Some(_) if known < total || self.rules.has_forgotten => self.rules.forced(group, epoch),
            Some(other) if !self.rules.is_disputed(group, epoch) => {
                let what = format_args!("Sentinels {other} and {sentinel} lead in epoch {epoch}");
                self.fail(Rule::Leaders, what);
            }
            _ => {}
        }
        self.rules.leaders.push((group, epoch, sentinel));
        if support < needed {
            let what = format_args!(
                "Sentinel {sentinel} leads in epoch {epoch} with {support} votes of {needed}"
            );
            self.fail(Rule::Promotion, what);
        }
    }

    /// One of our Sentinels receives the answer of another one.
    pub(in crate::sentinel) fn answer_received(
        &mut self,
        sentinel: usize,
        from: usize,
        group: usize,
        is_down: bool,
        vote: Option<(Id, u64)>,
    ) {
        let now = self.now;
        let peer = from - self.settings.first_sentinel();
        let record = self.record(sentinel);
        let id = record.id;
        let group = &mut record.groups[group];
        group.answers[peer] = (now, is_down);
        if let Some((candidate, epoch)) = vote
            && id.is_none_or(|id| id == candidate)
            && !group.support.contains(&(epoch, from))
        {
            group.support.push((epoch, from));
        }
    }

    /// A file of one of our Sentinels is on disk.
    pub(in crate::sentinel) fn file_written(&mut self, sentinel: usize, lines: &[String]) {
        let groups = self.settings.groups;
        for line in lines {
            let mut words = line.split(' ');
            let Some(name) = words.next().filter(|name| name.ends_with("-epoch")) else {
                continue;
            };
            let values: Vec<&str> = words.collect();
            let (group, value) = match values[..] {
                [value] => (0, value),
                [group, value] => {
                    let group = group.strip_prefix('g').and_then(|it| it.parse().ok());
                    (group.unwrap_or(groups), value)
                }
                _ => (groups, ""),
            };
            let (true, Ok(epoch)) = (group < groups, value.parse::<u64>()) else {
                self.fail(
                    Rule::File,
                    format_args!("Sentinel {sentinel} writes '{line}'"),
                );
                continue;
            };
            let record = self.record(sentinel);
            let last = match name {
                "current-epoch" => &mut record.file_epoch,
                "config-epoch" => &mut record.groups[group].file_config_epoch,
                _ => &mut record.groups[group].leader_epoch,
            };
            let before = *last;
            *last = before.max(epoch);
            if epoch < before {
                let what = format_args!(
                    "{name} in the file of Sentinel {sentinel} falls from {before} to {epoch}"
                );
                self.fail(Rule::Votes, what);
            }
        }
    }
}
